// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "data.hpp"
#include "directory_client.hpp"
#include <perdure/snapshot/codec.hpp>
#include <perdure/snapshot/detail/store/catalogue.hpp>
#include <perdure/snapshot/object_backend.hpp>

#include <filesystem>

namespace {

using perdure::error_code;

constexpr perdure::bytes_codec codec;
using backend = perdure::object_backend<directory_client>;

perdure::detail::snapshot_catalogue<backend> open(std::string const& directory,
                                                  perdure::snapshot_options how)
{
    // The owner that wrote them is gone without a word.
    perdure::object_backend_options options;
    options.part_bytes = 1000;
    options.take_over = true;
    return {backend(directory_client(directory), options), std::move(how)};
}

// Three snapshots, of which the last two are kept.
std::vector<std::byte> content(std::uint64_t position)
{
    std::vector<std::byte> bytes(30'000);
    for (std::size_t i = 0; i != bytes.size(); ++i)
        bytes[i] = static_cast<std::byte>((i / 100 * position) ^ i);
    return bytes;
}

std::vector<std::pair<std::string, perdure::snapshot_options>> kinds()
{
    perdure::snapshot_options whole;
    whole.type = "bytes";
    auto shared = whole;
    shared.incremental.enabled = true;
    shared.incremental.chunk_size = 4096;
    return {{"whole", whole}, {"shared", shared}};
}

void check_newest(perdure::detail::snapshot_catalogue<backend>& c, std::uint64_t position)
{
    perdure::snapshot_report report;
    error_code ec;
    std::vector<std::byte> loaded;
    auto const info = c.load_newest(
        codec.id(), [](std::uint32_t version) { return codec.reads(version); },
        [&](perdure::detail::snapshot_content const& found, error_code&) {
            perdure::segmented_source source(found.bytes());
            codec.decode(source, loaded);
        },
        report, ec);
    expect(!ec, ec.message());
    expect(info.position == position, "the newest is of position " + std::to_string(info.position));
    expect(loaded == content(position), "the bytes are others");
}

void save(perdure::detail::snapshot_catalogue<backend>& c, std::uint64_t position)
{
    error_code ec;
    auto writer = c.begin(position, codec.id(), codec.version(), ec);
    expect(!ec, "beginning: " + ec.message());
    writer->append(content(position), ec);
    c.publish(*writer, ec);
    expect(!ec, "publishing: " + ec.message());
}

} // namespace

void write(std::string const& directory)
{
    for (auto const& [name, how] : kinds()) {
        std::filesystem::create_directories(directory + '/' + name);
        auto c = open(directory + '/' + name, how);
        for (std::uint64_t position = 1; position <= 3; ++position)
            save(c, position);
    }
}

void read(std::string const& directory)
{
    for (auto const& [name, how] : kinds()) {
        auto c = open(directory + '/' + name, how);
        check_newest(c, 3);
        save(c, 4);
        check_newest(c, 4);
    }
}
