// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "replicated/consensus/records.hpp"
#include "replicated/group/group_examples.hpp"
#include "support/catch.hpp"
#include "support/hex.hpp"
#include <perdure/durable/detail/commands/command_forms.hpp>
#include <perdure/durable/detail/commands/common_forms.hpp>
#include <perdure/replicated/detail/group/log/damaged_tail.hpp>
#include <perdure/replicated/detail/group/shared_log/shared_log_format.hpp>

#include <span>
#include <vector>

using namespace perdure;
using perdure::detail::decode_log_point;
using perdure::detail::decode_log_record;
using perdure::detail::decode_message;
using perdure::detail::encode_message;
using perdure::detail::shared_bytes;
using test::encode_log_record;
namespace group = perdure::detail::group_message;

namespace {

/// All bytes count: a shorter or changed one is refused or means something else.
template <class Decode>
void refuses_parts(std::vector<std::byte> const& whole, Decode decode)
{
    for (std::size_t n = 0; n != whole.size(); ++n) {
        CAPTURE(n);
        error_code ec;
        decode(std::span(whole).first(n), ec);
        CHECK(ec);
    }
    auto later = whole;
    later[0] = std::byte{2};
    error_code ec;
    decode(std::span<std::byte const>(later), ec);
    CHECK(ec == errc::unsupported_version);
}

auto const read_message = [](std::span<std::byte const> b, error_code& ec) {
    return decode_message(shared_bytes::copy(b), ec);
};

} // namespace

TEST_CASE("group format: the bytes of version 1.0", "[replicated][core]")
{
    std::vector<std::byte> sent;
    encode_message(group_examples::accept(), sent);
    CHECK(hex(sent) ==
          "01007b0006000002000000d200000000000000990000000000000007000000000000000200000000"
          "000000000000000000000000000000000000000b000000000000000c000000000000000000000000"
          "00000000000000000000000000000000000000000000000000000000000000000000000000000000"
          "0000000000000001000000210001070000000000000002000000d200000000000000030000000500"
          "00000000000003000000616464");
    refuses_parts(sent, read_message);

    auto const record = encode_log_record(group_examples::record());
    CHECK(hex(record) ==
          "01005100d20000000000000003000000080000000000000001000000070000000000000002000000"
          "0b000000000000000c000000000000000c0000000000000000000000000000000000000000000000"
          "000000000001000000210001070000000000000002000000d2000000000000000300000005000000"
          "0000000003000000616464");
    refuses_parts(record, decode_log_record);

    auto const point = encode(group_examples::point());
    CHECK(hex(point) ==
          "01000c00000000000000070000000000000002000000450000009900000000000000010000000000"
          "00000000000000000000020000000d0001000000d1000000000000000103000000613a310d000200"
          "0000d2000000000000000300000000010000001400d2000000000000000300000005000000000000"
          "00");
    refuses_parts(point, decode_log_point);

    perdure::detail::state_of<group_examples::numbers> const state;
    CHECK(hex(group_examples::snapshot(point, state)) ==
          "79000000" + hex(point) + hex(group_examples::snapshot({}, state)));
    CHECK(hex(group::encode(group::snapshot_ask{7, 262144})) ==
          "02070000000000000000000400000000000101");
    CHECK(hex(group::encode(group::checked_part{9, 4, {7, 5, 2, as_bytes("ate")}})) ==
          "10090000000000000004000000070000000000000005000000000000000200000000000000617465");
    CHECK(hex(group::encode(group_examples::change())) ==
          "04040000000000000001030000000103000000633a31");
    CHECK(hex(group::encode_refusal(4)) == "050400000000000000");

    perdure::detail::command_forms forms{
        .apply = 2, .version = 3, .alternatives = 1, .names = {"a"}, .classes = {{"bc", 4}}};
    auto const bytes = perdure::detail::encode(forms);
    CHECK(hex(bytes) == "0203000100000001000000010000006101000000020000006263"
                        "04000000");
    for (std::size_t n = 0; n != bytes.size(); ++n)
        CHECK_FALSE(perdure::detail::decode_command_forms(std::span(bytes).first(n)));
    forms.beside.push_back({.version = 2, .name = "de"});
    auto const two = perdure::detail::encode(forms);
    CHECK(hex(two) ==
          hex(bytes) + "010000000200000064650f00000001020001000000000000000000000000000000");
    for (std::size_t n = bytes.size() + 1; n != two.size(); ++n)
        CHECK_FALSE(perdure::detail::decode_command_forms(std::span(two).first(n)));
    CHECK(perdure::detail::decode_command_forms(two) == forms);
}

TEST_CASE("group format: the settings of version 1.1", "[replicated][core]")
{
    using perdure::detail::decode_announcement;
    using perdure::detail::decode_group_settings;
    std::string const limits = "1800030000000400000005000000000000000600000000000000";
    std::string const first = "0f000000010100010000000000000000000000";
    std::string const second = "0f000000020100010000000000000000000000";

    auto settings = encode(group_examples::settings());
    CHECK(hex(settings) == "01" + limits + second);
    for (std::size_t n = 0; n != settings.size(); ++n)
        CHECK_FALSE(decode_group_settings(std::span(settings).first(n)));

    auto members = group_examples::point().members;
    auto const without = hex(encode(members));
    members.settings = settings;
    CHECK(hex(encode(members)) == without + "2e000000" + hex(settings));
    error_code ec;
    CHECK(decode_configuration(encode(members), ec) == members);

    settings.push_back(std::byte{9}); // Of a later minor version.
    CHECK(decode_group_settings(settings) == group_examples::settings());
    settings.front() = std::byte{2};
    CHECK_FALSE(decode_group_settings(settings));

    auto const announced = encode(group_examples::announcement());
    CHECK(hex(announced) == second + first + "9900000000000000" + limits + "01");
    CHECK(group::decode_group(announced) == 0x99);
    for (std::size_t n = 0; n != announced.size(); ++n)
        CHECK_FALSE(decode_announcement(std::span(announced).first(n)));
}

TEST_CASE("group format: what a later minor version adds is skipped", "[replicated][core]")
{
    std::vector<std::byte> sent;
    encode_message(group_examples::accept(), sent);
    auto later = sent;
    later[1] = std::byte{1};
    std::size_t const fields = load_little<std::uint16_t>(&later[2]);
    store_little(&later[2], static_cast<std::uint16_t>(fields + 3));
    later.insert(later.begin() + 4 + static_cast<std::ptrdiff_t>(fields), 3, std::byte{9});
    error_code ec;
    auto const m = read_message(later, ec);
    CHECK(!ec);
    sent.clear();
    encode_message(m, sent);
    std::vector<std::byte> known;
    encode_message(group_examples::accept(), known);
    CHECK(sent == known);
}

TEST_CASE("group format: the bytes of a shared log, version 1", "[replicated][core]")
{
    detail::stream_batch const batch{.has_damaged_tail = true,
                                     .stream = 0x1122334455667788,
                                     .first = 3,
                                     .next = 9,
                                     .at = 5,
                                     .replaces = 70,
                                     .count = 2,
                                     .group = "shard"};
    std::vector const records{as_bytes("add"), as_bytes("")};
    std::vector<std::byte> record, again;
    encode(batch, records, record);
    CHECK(hex(record) ==
          "01000188776655443322110300000000000000090000000000000005000000000000004600000000"
          "000000020000000500000073686172640300000061646400000000");
    refuses_parts(record, detail::decode_stream_batch);
    error_code ec;
    encode(detail::decode_stream_batch(record, ec), {}, again);
    CHECK(again == record);

    auto binding = encode(detail::log_binding{{0xa1, 0xb2}, batch.stream});
    CHECK(hex(binding) ==
          "50455244555245420100a100000000000000b200000000000000887766554433221121b4e712");
    CHECK(encode(detail::decode_log_binding(binding, ec)) == binding);
    binding.resize(binding.size() - 4);
    binding[8] = std::byte{2};
    byte_writer(binding).u32(crc32c(binding));
    detail::decode_log_binding(binding, ec);
    CHECK(ec == errc::unsupported_version);

    CHECK(hex(detail::shared_tail_note{70}.encoded()) == "46000000000000009b014d25");
}
