// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_ADMIN_ADMIN_MESSAGE_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_ADMIN_ADMIN_MESSAGE_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/detail/fields.hpp>
#include <perdure/replicated/configuration.hpp>
#include <perdure/replicated/detail/group/network/group_message.hpp>
#include <perdure/replicated/status.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

// The messages between perdure-ctl and a member, as docs/formats/admin.md describes them. Decoding
// starts after the first byte.

namespace perdure::detail::admin_message {

inline constexpr std::uint8_t version = 1;
inline constexpr std::size_t text_bytes_max = 1024;
inline constexpr std::size_t members_max = 1024;
inline constexpr std::size_t problems_max = 64;

enum class command : std::uint8_t {
    status = 1,
    can_stop,
    add,
    remove,
    hand_over,
    snapshot,
    backup,
    backup_part,
    skip,
    skipped,
    confirm
};

enum class outcome : std::uint8_t {
    done = 0,
    refused,     ///< It cannot be done, or would cost the quorum. It had no effect.
    forbidden,   ///< The caller lacks the right. It had no effect.
    unsupported, ///< The member does not know the version or the command. It had no effect.
    unfinished,  ///< It may have begun. A retry is safe.
    failed,      ///< The member reported an error.
};

struct request {
    std::uint8_t version = admin_message::version;
    std::uint64_t number = 0; ///< The caller chooses it, and the answer repeats it.
    command what = command::status;
    member_id who = 0;                     ///< can_stop, add, remove, hand_over
    member_role role = member_role::voter; ///< add
    std::string address{};                 ///< add
    std::uint64_t file = 0;                ///< backup_part: the id of a snapshot or pack.
    bool is_pack = false;                  ///< backup_part
    std::uint64_t offset = 0;              ///< backup_part, skipped
    log_index at = 0;                      ///< skip, confirm. For skipped, the lowest of interest.

    /// A status that first tests the group.
    static request probe() { return {.who = 1}; }
    bool is_probe() const noexcept { return what == command::status && who != 0; }

    static void fields(auto& io, auto& r)
    {
        io(r.version, r.number, r.what, r.who, r.role, r.address);
        if (r.what == command::backup_part)
            io(r.file, r.is_pack, r.offset);
        else if (r.what >= command::skip && r.what <= command::confirm)
            io(r.at, r.offset);
    }
};

/// A member's report on itself and its group.
struct report {
    replicated_status status{};
    std::uint32_t release = 0;      ///< Of perdure: 1 000 000 major + 1 000 minor + patch.
    std::uint8_t apply_version = 0; ///< Of the program's first state.
    log_index snapshot = 0;         ///< The last entry of its newest snapshot; 0: it has none.
    std::int64_t certificate_expires = 0;  ///< Seconds since 1970; 0: it has no certificate.
    std::string snapshot_error{};          ///< Why its last snapshot failed; empty if it did not.
    std::set<std::uint32_t> needed_keys{}; ///< Of its log and snapshots; empty if unknown.
};

struct answer {
    std::uint64_t number = 0;
    outcome result = outcome::done;
    std::string reason{};          ///< For people: the thing, the cause and the remedy.
    std::optional<report> state{}; ///< Only in the answer to `status`.
    /// For `backup` a backup_list, for `backup_part` the bytes, and for `skipped` a skipped_part.
    std::vector<std::byte> data{};
};

/// A part of the record of a command whose skip is not confirmed.
struct skipped_part {
    static constexpr std::size_t bytes_max = 1 << 18;

    log_index at = 0; ///< 0: there is no further one.
    std::uint64_t size = 0;
    std::span<std::byte const> bytes{};
};

inline std::vector<std::byte> encode(skipped_part const& part)
{
    auto bytes = encode_fields(part.at, part.size);
    byte_writer(bytes).bytes(part.bytes);
    return bytes;
}
inline std::optional<skipped_part> decode_skipped_part(std::span<std::byte const> bytes)
{
    byte_reader in(bytes);
    skipped_part const part{in.u64(), in.u64(), in.bytes(in.remaining())};
    return in.ok() ? std::optional(part) : std::nullopt;
}

/// The files that a member holds for a caller's backup.
struct backup_list {
    struct file {
        std::uint64_t id = 0;
        bool is_pack = false;
        std::uint64_t size = 0;
        static void fields(auto& io, auto& f) { io(f.id, f.is_pack, f.size); }
    };
    log_index last = 0;                ///< The last entry that the snapshot holds.
    std::vector<file> files{};         ///< The packs that the snapshot needs, and then itself.
    std::vector<std::byte> manifest{}; ///< The state's, with the group's id in place of the log's.
};

inline std::vector<std::byte> encode(backup_list const& list)
{
    auto bytes = encode_fields(list.last, static_cast<std::uint32_t>(list.files.size()));
    byte_writer out(bytes);
    for (auto const& f : list.files)
        put_fields(out, f);
    out.sized_bytes(list.manifest);
    return bytes;
}
inline std::optional<backup_list> decode_backup_list(std::span<std::byte const> bytes)
{
    byte_reader in(bytes);
    backup_list list{.last = in.u64()};
    for (auto count = in.u32(); count != 0 && in.ok(); --count)
        list.files.push_back(get_fields<backup_list::file>(in));
    auto const manifest = in.sized_bytes(in.remaining());
    list.manifest.assign(manifest.begin(), manifest.end());
    if (!in.ok() || list.files.empty() || list.files.back().is_pack)
        return std::nullopt;
    return list;
}

/// A member_status without its address.
template <class Status>
struct member_fields {
    Status m;
    static void fields(auto& io, auto& f)
    {
        io(f.m.id, f.m.role, f.m.reachable, f.m.length, f.m.lag, f.m.differs, f.m.older,
           f.m.can_stop, f.m.caught_up);
    }
};

inline void report_fields(auto&& io, auto& r)
{
    io(r.status.self, r.status.leader, r.status.identity, r.status.chosen, r.status.applied,
       r.status.no_space, r.release, r.apply_version, r.snapshot, r.certificate_expires);
}

inline std::vector<std::byte> encode(request const& r)
{
    return encode_fields(group_message::kind::admin_request, r);
}
/// If the request has another version, only its version and number are read.
inline std::optional<request> decode_request(std::span<std::byte const> bytes)
{
    byte_reader in(bytes);
    request const head{.version = in.u8(), .number = in.u64()};
    if (head.version != version)
        return in.ok() ? std::optional(head) : std::nullopt;
    return decode_fields<request>(bytes);
}

/// Texts and lists are truncated at their limits.
inline std::vector<std::byte> encode(answer const& a)
{
    auto bytes = encode_fields(group_message::kind::admin_answer, version, a.number, a.result);
    byte_writer out(bytes);
    auto const text = [&out](std::string_view t) { out.sized_text(t.substr(0, text_bytes_max)); };
    text(a.reason);
    out.u8(a.state ? 1 : 0);
    if (!a.state && !a.data.empty())
        out.sized_bytes(a.data);
    if (!a.state)
        return bytes;
    report_fields(field_writer<byte_writer>{out}, *a.state);
    text(a.state->status.why_no_leader);
    text(a.state->snapshot_error);
    std::span members(a.state->status.members);
    if (members.size() > members_max)
        members = members.first(members_max);
    out.u32(static_cast<std::uint32_t>(members.size()));
    for (auto const& m : members) {
        put_fields(out, member_fields<member_status const&>{m});
        text(m.address);
    }
    std::span problems(a.state->status.problems);
    problems = problems.first((std::min)(problems.size(), problems_max));
    std::span unproved(a.state->status.unproved_peers);
    unproved = unproved.first((std::min)(unproved.size(), members_max));
    auto const& keys = a.state->needed_keys;
    // Each of the four lists at the end is there if it has news, or a later one has.
    bool const has_unproved = !unproved.empty() || !keys.empty();
    bool const has_round_trips = std::ranges::any_of(members, &member_status::late) || has_unproved;
    if (!problems.empty() || has_round_trips)
        out.u32(static_cast<std::uint32_t>(problems.size()));
    for (auto const& p : problems) {
        field_writer<byte_writer>{out}(p.kind, p.member, std::int64_t{p.lasted.count()});
        text(p.text);
        text(p.remedy);
    }
    if (has_round_trips)
        for (auto const& m : members)
            field_writer<byte_writer>{out}(m.late, std::int64_t{m.round_trip.count()});
    if (has_unproved)
        out.u32(static_cast<std::uint32_t>(unproved.size()));
    for (auto const& p : unproved) {
        field_writer<byte_writer>{out}(p.peer, p.connected);
        text(p.address);
    }
    if (!keys.empty())
        out.u32(static_cast<std::uint32_t>(keys.size()));
    for (auto const id : keys)
        out.u32(id);
    return bytes;
}
inline void read_round_trips(byte_reader& in, std::span<member_status> members)
{
    for (auto& m : members) {
        std::int64_t round_trip = 0;
        field_reader{in}(m.late, round_trip);
        m.round_trip = std::chrono::nanoseconds(round_trip);
    }
}
/// If the answer has another version, only its number is read, and the outcome is `unsupported`.
inline std::optional<answer> decode_answer(std::span<std::byte const> bytes)
{
    byte_reader in(bytes);
    bool const is_readable = in.u8() == version;
    answer a{.number = in.u64(), .result = outcome::unsupported};
    if (is_readable) {
        a.result = static_cast<outcome>(in.u8());
        a.reason = in.sized_text(text_bytes_max);
    }
    if (is_readable && in.boolean()) {
        auto& r = a.state.emplace();
        report_fields(field_reader{in}, r);
        r.status.why_no_leader = in.sized_text(text_bytes_max);
        r.snapshot_error = in.sized_text(text_bytes_max);
        auto count = in.u32();
        if (count > members_max)
            return std::nullopt;
        for (; count != 0 && in.ok(); --count) {
            r.status.members.push_back(get_fields<member_fields<member_status>>(in).m);
            r.status.members.back().address = in.sized_text(text_bytes_max);
        }
        count = in.remaining() == 0 ? 0 : in.u32();
        if (count > problems_max)
            return std::nullopt;
        for (; count != 0 && in.ok(); --count) {
            auto& p = r.status.problems.emplace_back();
            std::int64_t lasted = 0;
            field_reader{in}(p.kind, p.member, lasted);
            p.lasted = std::chrono::nanoseconds(lasted);
            p.text = in.sized_text(text_bytes_max);
            p.remedy = in.sized_text(text_bytes_max);
        }
        if (in.remaining() != 0)
            read_round_trips(in, r.status.members);
        count = in.remaining() == 0 ? 0 : in.u32();
        if (count > members_max)
            return std::nullopt;
        for (; count != 0 && in.ok(); --count) {
            auto& p = r.status.unproved_peers.emplace_back();
            field_reader{in}(p.peer, p.connected);
            p.address = in.sized_text(text_bytes_max);
            p.is_unproved = true;
        }
        for (count = in.remaining() == 0 ? 0 : in.u32(); count != 0 && in.ok(); --count)
            r.needed_keys.insert(in.u32());
    } else if (is_readable && in.remaining() != 0) {
        auto const data = in.sized_bytes(in.remaining());
        a.data.assign(data.begin(), data.end());
    }
    return in.ok() ? std::optional(std::move(a)) : std::nullopt;
}

} // namespace perdure::detail::admin_message

#endif
