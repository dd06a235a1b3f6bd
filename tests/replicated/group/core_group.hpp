// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_REPLICATED_GROUP_CORE_GROUP_HPP
#define PERDURE_TESTS_REPLICATED_GROUP_CORE_GROUP_HPP

#include "support/catch.hpp"
#include <perdure/replicated/detail/group/group_core.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <utility>
#include <vector>

// Three cores of members, with the disks and the network that a test controls.
namespace test::cores {

using namespace perdure;
using namespace std::chrono_literals;
using detail::change_request;
using perdure::detail::encode_message;
using perdure::detail::follower_progress;
using perdure::detail::message;
using perdure::detail::message_kind;

inline constexpr std::chrono::milliseconds election_timeout{100};
inline constexpr std::chrono::seconds patience{2};

inline replicated_options options_of(member_id self, std::size_t bytes_kept,
                                     std::chrono::nanoseconds spare_delay)
{
    replicated_options o;
    o.directory = "member";
    o.self = self;
    o.members = {{1, "one:1"}, {2, "two:1"}, {3, "three:1"}};
    o.consensus.election_timeout = election_timeout;
    o.patience = patience;
    o.spare_delay = spare_delay;
    if (spare_delay != 0ms)
        o.consensus.message_bytes = 5'000;
    o = detail::checked(std::move(o));
    o.consensus.bytes_waiting_max = 10'000;
    o.consensus.bytes_kept = bytes_kept;
    return o;
}

/// A core, and all that its effects have done.
struct member {
    member(member_id self, std::size_t bytes_kept, std::chrono::nanoseconds spare_delay)
        : options(options_of(self, bytes_kept, spare_delay))
    {
    }

    replicated_options options;
    detail::group_core core{options, 1000 * std::uint64_t{options.self}};

    std::shared_ptr<detail::process_heartbeats> heartbeats =
        std::make_shared<detail::process_heartbeats>();

    bool is_cut_off = false, disk_stalls = false, disk_is_full = false, is_never_idle = false;
    position written = 0, syncing = 0, appended = 0, trimmed = 0;
    std::chrono::milliseconds sync_time{0};
    time_point synced_at{};
    std::size_t messages_sent = 0, fetches = 0;
    bool has_closed = false;
    std::vector<error_code> commands; ///< The outcomes of its own.
    std::map<std::uint64_t, error_code> changes;
    std::uint64_t confirmed_reads = 0, overdue_reads = 0;
    std::optional<detail::group_effects::failure> failed;
    std::vector<std::shared_ptr<detail::entry_scan>> reads; ///< Only a test ends them.
};

/// Three members with a leader. Messages and writes take one millisecond.
class group {
public:
    /// @param shares_heartbeats  as on shared connections
    explicit group(bool shares_heartbeats = false, std::size_t bytes_kept = 1 << 24,
                   std::chrono::nanoseconds spare_delay = 0ms)
    {
        for (member_id id = 1; id <= 3; ++id) {
            auto& core = members_.emplace_back(id, bytes_kept, spare_delay).core;
            core.on_program({}, {});
            core.on_recovered(now, {});
            core.on_listening(shares_heartbeats ? members_.back().heartbeats : nullptr);
        }
        for (auto& m : members_)
            for (auto const& peer : members_)
                if (&peer != &m)
                    m.core.on_connected(peer.options.self, now);
        run(1s);
        REQUIRE(at(1).core.consensus().leader(now) != 0);
    }

    member& at(member_id id) { return members_.at(id - 1); }
    member& leader() { return at(at(1).core.consensus().leader(now)); }
    member& follower() { return at(leader().options.self % 3 + 1); }

    error_code propose(member& m, std::size_t size = 10)
    {
        error_code ec;
        m.core.propose(std::vector<std::byte>(size), now, ec);
        return ec;
    }

    void run(std::chrono::nanoseconds time)
    {
        for (auto const end = now + time; now < end; now += 1ms) {
            for (auto const& [from, to, bytes] : std::exchange(network_, {}))
                if (delays_changes && bytes[0] == std::byte{4})
                    delayed_.push_back({from, to, bytes});
                else if (to <= members_.size() && !at(to).is_cut_off)
                    at(to).core.receive(from, static_cast<detail::group_message::kind>(bytes[0]),
                                        std::span(bytes).subspan(1), now);
            for (auto& m : members_)
                step(m);
        }
    }

    /// One step of a member, whose messages take no time.
    void step_and_deliver(member& from)
    {
        for (auto const& m : from.core.step(now, false).consensus) {
            std::vector<std::byte> bytes;
            encode_message(m.message, bytes);
            at(m.to).core.receive(m.message.from, detail::group_message::kind::consensus, bytes,
                                  now);
        }
    }
    void lose_messages() { network_.clear(); }
    /// The change requests that were held back arrive.
    void deliver_delayed()
    {
        REQUIRE(!delayed_.empty());
        network_.insert(network_.end(), delayed_.begin(), delayed_.end());
    }

    time_point now{1h};
    bool delays_changes = false;

private:
    struct packet {
        member_id from, to;
        std::vector<std::byte> bytes;
    };

    void send(member& from, member_id to, std::vector<std::byte> bytes)
    {
        ++from.messages_sent;
        if (!from.is_cut_off)
            network_.push_back({from.options.self, to, std::move(bytes)});
    }

    void step(member& m)
    {
        if (m.syncing == m.written) {
            m.syncing = m.appended;
            m.synced_at = now + m.sync_time;
        }
        if (!m.disk_stalls && m.written != m.syncing && now >= m.synced_at) {
            m.core.on_written({}, m.written + 1, static_cast<std::size_t>(m.syncing - m.written));
            m.written = m.syncing;
        }
        auto const& todo = m.core.step(now, m.disk_is_full);
        for (auto& other : members_) {
            if (&other == &m)
                continue;
            if (todo.idle && !m.is_never_idle)
                other.core.on_idle(m.options.self, *todo.idle, now);
            other.heartbeats->on_response(m.options.self, now, now);
        }
        for (auto const& c : todo.control)
            send(m, c.to, c.bytes);
        for (auto const& c : todo.consensus) {
            auto bytes = detail::group_message::begin(detail::group_message::kind::consensus);
            encode_message(c.message, bytes);
            send(m, c.to, std::move(bytes));
        }
        m.appended += todo.records.size();
        m.fetches += todo.fetch != 0 ? 1 : 0;
        m.trimmed = (std::max)(m.trimmed, todo.trim);
        m.reads.insert(m.reads.end(), todo.reads.begin(), todo.reads.end());
        for (auto const& [number, ec] : todo.changes)
            CHECK(m.changes.emplace(number, ec).second);
        for (auto const& d : todo.decided)
            if (d.awaited)
                m.commands.push_back(d.ec);
        m.overdue_reads = (std::max)(m.overdue_reads, todo.overdue_reads);
        m.confirmed_reads = (std::max)(m.confirmed_reads, todo.confirmed_reads);
        m.core.on_reads_done(todo.confirmed_reads);
        if (todo.failed)
            CHECK(!std::exchange(m.failed, todo.failed));
        if (todo.closes)
            CHECK(!std::exchange(m.has_closed, true));
    }

    std::deque<member> members_;
    std::vector<packet> network_, delayed_;
};

using outcomes = std::vector<error_code>;

/// A message that names this member, its disk and its promise, and this commit index.
inline message message_of(member const& m, message_kind kind, log_index chosen)
{
    auto const& log = m.core.consensus().log();
    return {.kind = kind,
            .from = m.options.self,
            .disk = log.disk(),
            .group = m.core.identity(),
            .attempt = log.promised(),
            .length = chosen,
            .chosen = chosen};
}

inline follower_progress progress_of(member const& m, member const& seen_by)
{
    auto const* const f =
        seen_by.core.consensus().lead().find(m.options.self, m.core.consensus().log().disk());
    REQUIRE(f);
    return *f;
}

} // namespace test::cores

#endif
