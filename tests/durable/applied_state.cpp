// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include <perdure/durable/archive_command_codec.hpp>
#include <perdure/durable/detail/applied_state.hpp>
#include <perdure/durable/detail/command_record.hpp>
#include <perdure/durable/detail/durable_types_of.hpp>
#include <perdure/snapshot/slices.hpp>

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace {

using namespace perdure;

struct assignment {
    std::uint64_t key = 0, value = 0;
    void serialize(auto& archive, unsigned) { archive& key& value; }
};
struct table {
    static constexpr bool replay_is_idempotent = true;
    std::map<std::uint64_t, std::uint64_t> values{};
    std::uint64_t apply(assignment const& a) { return std::exchange(values[a.key], a.value); }
    void serialize(auto& archive, unsigned) { archive& values; }
    auto slices() const { return ordered_slices(values, 1); }
    void load_slices(portable_iarchive& ar) { load_slices_of(ar, values); }
};
using codec = archive_command_codec<assignment>;
using table_command = detail::command_of<table, assignment, codec>;

struct program {
    detail::durable_types types = detail::types_of<table, assignment, codec>();
    detail::applied_state<detail::durable_types> state{types, {}};

    std::map<std::uint64_t, std::uint64_t> const& shown() const
    {
        return static_cast<detail::state_of<table> const&>(state.value()).value.values;
    }
    /// A snapshot as of before `next` that has effects of the records before `complete`.
    void load(std::map<std::uint64_t, std::uint64_t> values, position next, position complete)
    {
        detail::durable_image image;
        auto loaded = std::make_shared<detail::state_of<table>>();
        loaded->value.values = std::move(values);
        image.loaded = std::move(loaded);
        image.sliced = true;
        image.complete = complete;
        state.load(std::move(image), next);
    }
    /// @returns what the command came to.
    std::pair<error_code, std::uint64_t> apply(position at, assignment const& a)
    {
        table_command given;
        given.command = a;
        error_code ec, refused;
        auto const record = detail::encode_command(types, given, {}, 0, nullptr, ec);
        table_command done;
        char const* reason = "";
        state.apply_record(done, at, record, ec, reason, refused);
        CHECK(!refused);
        return {ec, std::get<1>(done.result)};
    }
};

} // namespace

TEST_CASE("applied state: what a snapshot in slices held is shown once it is whole", "[durable]")
{
    program p;
    CHECK(p.apply(1, {7, 70}) == std::pair(error_code(), std::uint64_t(0)));

    // Of the records 3 to 5, the slices saw the second.
    p.load({{7, 71}, {8, 84}}, 3, 6);
    CHECK_FALSE(p.state.whole());
    CHECK(p.state.reached() == 2);
    CHECK(p.state.shown() == 1);
    CHECK(p.shown() == std::map<std::uint64_t, std::uint64_t>{{7, 70}});

    CHECK(p.apply(3, {8, 83}).first == errc::result_forgotten); // It would be 84, which came later.
    CHECK(p.apply(4, {8, 84}).first == errc::result_forgotten);
    CHECK(p.shown() == std::map<std::uint64_t, std::uint64_t>{{7, 70}});
    CHECK(p.apply(5, {9, 95}).first == errc::result_forgotten);

    CHECK(p.state.whole());
    CHECK(p.state.shown() == 5);
    CHECK(p.shown() == std::map<std::uint64_t, std::uint64_t>{{7, 71}, {8, 84}, {9, 95}});
    CHECK(p.apply(6, {9, 96}) == std::pair(error_code(), std::uint64_t(95)));
}

TEST_CASE("applied state: a newer snapshot takes the place of one that is not whole", "[durable]")
{
    program p;
    p.load({{1, 1}}, 3, 9);
    p.load({{1, 2}}, 5, 5);
    CHECK(p.state.whole());
    CHECK(p.state.shown() == 4);
    CHECK(p.shown() == std::map<std::uint64_t, std::uint64_t>{{1, 2}});
}

TEMPLATE_TEST_CASE("commands of bytes have the archive's form, and no other is read", "[durable]",
                   std::string, std::vector<std::byte>, std::vector<char>,
                   std::vector<unsigned char>)
{
    using bytes_codec = archive_command_codec<TestType>;
    for (std::size_t const size : {0U, 1U, 700U}) {
        TestType command;
        while (command.size() != size)
            command.push_back(static_cast<typename TestType::value_type>(command.size() + 200));
        std::vector<std::byte> bytes;
        detail::append_byte_command(bytes, command);
        CHECK(bytes == bytes_codec::encode(command)); // That one uses the archive.
        CHECK((bytes_codec::decode(bytes) == command));
        CHECK(!bytes_codec::decode(bytes, 2).has_value());
        CHECK(!bytes_codec::decode(std::span(bytes).first(bytes.size() - 1)).has_value());
        bytes.emplace_back();
        CHECK(!bytes_codec::decode(bytes).has_value());
    }
}
