// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_REPLICATED_GROUP_GROUP_EXAMPLES_HPP
#define PERDURE_TESTS_REPLICATED_GROUP_GROUP_EXAMPLES_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/durable/archive_command_codec.hpp>
#include <perdure/durable/detail/durable_image.hpp>
#include <perdure/durable/detail/durable_types_of.hpp>
#include <perdure/replicated/detail/consensus/log_point.hpp>
#include <perdure/replicated/detail/consensus/log_record.hpp>
#include <perdure/replicated/detail/consensus/message_codec.hpp>
#include <perdure/replicated/detail/group/admin/admin_message.hpp>
#include <perdure/replicated/detail/group/network/group_message.hpp>
#include <perdure/replicated/detail/group/versions/group_settings.hpp>

/// One of each that members of a group send and store, with other numbers in all fields.
namespace group_examples {

using namespace perdure;
using perdure::detail::entry_kind;
using perdure::detail::log_entry;
using perdure::detail::log_point;
using perdure::detail::log_record;
using perdure::detail::message;
using perdure::detail::message_kind;
using perdure::detail::shared_bytes;

inline log_entry entry()
{
    return {.proposed = {7, 2},
            .kind = entry_kind::command,
            .from = {.disk = 0xd2, .number = 5, .boot = 3},
            .bytes = shared_bytes::copy(as_bytes("add"))};
}

inline message accept()
{
    message m;
    m.kind = message_kind::accept;
    m.from = 2;
    m.disk = 0xd2;
    m.group = 0x99;
    m.attempt = {7, 2};
    m.chosen = 11;
    m.first = 12;
    m.entries = {entry()};
    return m;
}

inline log_record record()
{
    return {.disk = 0xd2,
            .boot = 3,
            .promised = {8, 1},
            .accepted = {7, 2},
            .chosen = 11,
            .length = 12,
            .first = 12,
            .entries = {entry()}};
}

inline log_point point()
{
    log_point p;
    p.index = 12;
    p.proposed = {7, 2};
    p.members = {.group = 0x99,
                 .index = 1,
                 .sizes = {},
                 .members = {{.id = 1, .disk = 0xd1, .address = "a:1"},
                             {.id = 2, .disk = 0xd2, .role = member_role::observer}}};
    p.applied = {{.disk = 0xd2, .boot = 3, .number = 5}};
    return p;
}

inline perdure::detail::group_message::forwarded_change change()
{
    return {.number = 4,
            .request = {.what = perdure::detail::change_request::kind::add,
                        .who = 3,
                        .role = member_role::voter,
                        .address = "c:1"}};
}

struct numbers {
    std::vector<std::uint32_t> all{1, 2};
    void apply(std::uint32_t const& n) { all.push_back(n); }
    void serialize(auto& archive, unsigned) { archive& all; }
};

/// Of snapshots of `numbers`.
inline detail::durable_codec codec(bool of_group)
{
    return {detail::types_of<numbers, std::uint32_t, archive_command_codec<std::uint32_t>>(),
            {},
            of_group ? detail::snapshot_layout::of_member() : detail::snapshot_layout()};
}

/// The bytes of one. @param resume  only a group's has it
inline std::vector<std::byte> snapshot(std::vector<std::byte> resume,
                                       detail::any_state const& state)
{
    detail::durable_image image;
    auto const of = codec(!resume.empty());
    image.resume = std::move(resume);
    image.saved = &state;
    image.complete = 13;
    memory_sink sink;
    of.encode(image, sink);
    return sink.release();
}

inline perdure::detail::admin_message::request admin_request()
{
    return {.number = 7,
            .what = perdure::detail::admin_message::command::add,
            .who = 4,
            .role = perdure::member_role::observer,
            .address = "d:1"};
}

inline perdure::detail::admin_message::answer admin_answer()
{
    perdure::detail::admin_message::report r{.release = 3001,
                                             .apply_version = 2,
                                             .snapshot = 5,
                                             .certificate_expires = 6,
                                             .snapshot_error = "e"};
    r.status = {.self = 1,
                .leader = 2,
                .why_no_leader = "w",
                .chosen = 9,
                .applied = 8,
                .no_space = true,
                .identity = 3};
    r.status.members = {{.id = 2,
                         .address = "b:1",
                         .reachable = true,
                         .length = 7,
                         .lag = 2,
                         .differs = 4,
                         .can_stop = true}};
    return {.number = 7, .reason = "r", .state = r};
}

inline perdure::detail::group_settings settings()
{
    return {.versions = {.apply = 2}, .limits = {3, 4, 5, 6}};
}
inline perdure::detail::announcement announcement()
{
    return {.reads = {.apply = 2}, .group = 0x99, .limits = settings().limits};
}

} // namespace group_examples

#endif
