// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "data.hpp"
#include <perdure/detector/detail/heartbeat_codec.hpp>

#include <array>
#include <chrono>
#include <cstdint>

namespace {

using std::chrono::microseconds;

std::array<perdure::heartbeat, 3> const sent = {
    {{42, 1, 1'700'000'000'000'000, 7, microseconds(250'000), false, {}},
     {42, 2, 3, 4, microseconds(0xffffffff), true, perdure::work_progress{1'000'000, 9}},
     {0, ~std::uint64_t{0}, 1, 0, microseconds(0), false, perdure::work_progress{0, 0}}}};

// Not a real code: enough to tell keys apart.
struct toy_key {
    static constexpr std::size_t tag_size = 8;
    std::uint64_t key = 0;
    void sign(std::span<std::byte const> message, std::span<std::byte> tag) const
    {
        std::uint64_t h = key;
        for (auto const b : message)
            h = (h ^ std::to_integer<std::uint64_t>(b)) * 0x100000001b3;
        for (auto& b : tag) {
            b = static_cast<std::byte>(h);
            h >>= 8;
        }
    }
};

// With and without a tag.
template <class Use>
void each(std::string const& directory, Use use)
{
    for (std::size_t i = 0; i != sent.size(); ++i)
        for (auto const& keys : {perdure::authentication(), perdure::authentication(toy_key{5})})
            use(directory + "/heartbeat-" + std::to_string(i) + '-' +
                    std::to_string(keys.tag_size()),
                sent[i], keys);
}

} // namespace

void write(std::string const& directory)
{
    each(directory, [](auto const& path, auto const& h, auto const& keys) {
        std::array<std::byte, perdure::detail::heartbeat_size_written_max> room;
        write_file(path, perdure::detail::encode_heartbeat(h, keys, room));
    });
}

void read(std::string const& directory)
{
    each(directory, [](auto const& path, auto const& h, auto const& keys) {
        perdure::error_code ec;
        auto const heard = perdure::detail::decode_heartbeat(read_file(path), keys, ec);
        expect(!ec, path + ": " + ec.message());
        expect(heard == h, path + " has other values");
    });
}
