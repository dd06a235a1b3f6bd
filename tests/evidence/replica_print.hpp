// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_EVIDENCE_REPLICA_PRINT_HPP
#define PERDURE_TESTS_EVIDENCE_REPLICA_PRINT_HPP

#include <perdure/bytes.hpp>
#include <perdure/replicated/detail/consensus/replica_core.hpp>

#include <cstddef>
#include <cstdint>
#include <cstring>
#include <map>
#include <ranges>
#include <type_traits>
#include <vector>

/* A fingerprint of everything that a replica holds, so that an exploration can tell whether it has met a state before.
 *
 * The replica has no function for that, so this file names its private members. An explicit instantiation may do so. If a class gets
 * another member, its size no longer fits the list, and the file does not compile.
 */
namespace test::print {

using namespace perdure;
using perdure::detail::applied_commands;
using perdure::detail::command_queue;
using perdure::detail::command_source;
using perdure::detail::election;
using perdure::detail::follower_progress;
using perdure::detail::following;
using perdure::detail::leadership;
using perdure::detail::log_entry;
using perdure::detail::log_point;
using perdure::detail::member_report;
using perdure::detail::message;
using perdure::detail::outbox;
using perdure::detail::outgoing_message;
using perdure::detail::pulse;
using perdure::detail::read_queue;
using perdure::detail::replica_effects;
using perdure::detail::replicated_log;
using perdure::detail::shared_bytes;

class printer;

// Defined by the instantiations of `fields`.
void put(printer&, detail::replica_core const&);
void put(printer&, detail::replica_state const&);
void put(printer&, detail::replica_heartbeats const&);
void put(printer&, detail::replica_elections const&);
void put(printer&, detail::replica_membership const&);
void put(printer&, detail::ballot_runs const&);
void put(printer&, detail::catch_up_streams const&);
void put(printer&, replicated_log const&);
void put(printer&, outbox const&);
void put(printer&, pulse const&);
void put(printer&, election const&);
void put(printer&, leadership const&);
void put(printer&, following const&);
void put(printer&, command_queue const&);
void put(printer&, read_queue const&);
void put(printer&, detail::discovery const&);
void put(printer&, detail::log_retention const&);
void put(printer&, detail::append_queue const&);
void put(printer&, detail::disk_watch const&);
void put(printer&, detail::catch_up const&);
void put(printer&, detail::member_gate const&);
void put(printer&, detail::command_forwarder const&);
void put(printer&, after_write<outgoing_message> const&);

class printer {
public:
    template <class... T>
    std::uint64_t of(T const&... values)
    {
        size_ = 0;
        (*this)(values...);
        return xxh3_64(bytes_.data(), size_);
    }
    template <class... T>
    void operator()(T const&... values)
    {
        (add(values), ...);
    }

private:
    template <class T>
    void add(T const& v)
    {
        if constexpr (requires { put(*this, v); }) {
            put(*this, v);
        } else if constexpr (std::has_unique_object_representations_v<T>) {
            static_assert(!std::is_pointer_v<T>);
            raw(&v, sizeof v);
        } else if constexpr (std::ranges::range<T>) {
            add(std::ranges::size(v));
            for (auto const& element : v)
                add(element);
        } else if constexpr (requires { v.has_value(); }) {
            add(v.has_value());
            if (v)
                add(*v);
        } else {
            add_struct(v);
        }
    }
    void add(shared_bytes const& b)
    {
        add(b.size());
        raw(b.view().data(), b.size());
    }
    void add(detail::entry_store const& entries)
    {
        add(entries.size());
        for (std::size_t i = 0; i != entries.size(); ++i)
            raw(entries[i].data(), entries[i].encoded().size());
    }
    // These follow from the rest, or never change. A step has given its effects out.
    void add(replica_options const&) {}
    void add(quorum_system const&) {}
    void add(replica_effects const&) {}
    void add(detail::replica_invariants const&) {}
    void add(detail::byte_arena const&) {}
    void add(detail::member_connections const&) {} // The exploration reports none.
    void add(std::map<log_index, log_entry> const&) {}

    // A structured binding names all members of a struct, or does not compile.
    template <class T>
    void add_struct(T const& v)
    {
        auto& io = *this;
        if constexpr (std::is_same_v<T, message>) {
            message::fields(io, v);
            io(v.entries, v.batch.decoded());
        } else if constexpr (std::is_same_v<T, member_report>) {
            auto const& [a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p, q, s, t, u, w] = v;
            io(a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p, q, s, t, u, w);
        } else if constexpr (std::is_same_v<T, follower_progress>) {
            auto const& [a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p, q] = v;
            io(a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p, q);
        } else if constexpr (std::is_same_v<T, detail::read_response>) {
            io(v.id);
            T::fields(io, v);
        } else if constexpr (requires { v.filled; }) { // The outbox's hard state.
            auto const& [a, b, c, d, e, f, g] = v;
            io(a, b, c, d, e, f, g);
        } else if constexpr (requires { v.window; }) { // A stream of catch_up_streams.
            auto const& [a, b, c, d, e, f] = v;
            io(a, b, c, d, e, f);
        } else if constexpr (std::is_same_v<T, configuration>) {
            auto const& [a, b, c, d, e] = v;
            io(a, b, c, d, e);
        } else if constexpr (one_of<T, log_entry, log_point, configured_member>) {
            auto const& [a, b, c, d] = v;
            io(a, b, c, d);
        } else if constexpr (one_of<T, command_source, applied_commands> ||
                             requires { v.withdrawn; }) {
            auto const& [a, b, c] = v;
            io(a, b, c);
        } else {
            auto const& [a, b] = v;
            io(a, b);
        }
    }
    template <class T, class... Others>
    static constexpr bool one_of = (std::is_same_v<T, Others> || ...);

    void raw(void const* data, std::size_t n)
    {
        if (bytes_.size() - size_ < n)
            bytes_.resize(2 * (size_ + n));
        if (n != 0)
            std::memcpy(bytes_.data() + size_, data, n);
        size_ += n;
    }

    std::vector<std::byte> bytes_ = std::vector<std::byte>(4096);
    std::size_t size_ = 0;
};

/// The size of a class with members of these types.
template <class... Member>
constexpr std::size_t size_with()
{
    std::size_t size = 0;
    ((size = (size + alignof(Member) - 1) / alignof(Member) * alignof(Member) + sizeof(Member)),
     ...);
    return size;
}

template <class T, auto... Member>
struct fields {
    static_assert(sizeof(T) -
                          size_with<std::remove_cvref_t<decltype(std::declval<T>().*Member)>...>() <
                      alignof(T),
                  "list all members of this class, in their order");
    friend void put(printer& to, T const& v) { to(v.*Member...); }
};

using held = after_write<outgoing_message>;
template struct fields<held, &held::message_, &held::change_>;
using rl = replicated_log;
template struct fields<rl, &rl::disk_, &rl::boot_, &rl::promised_, &rl::accepted_, &rl::chosen_,
                       &rl::base_, &rl::base_ballot_, &rl::entries_, &rl::last_lost_,
                       &rl::snapshot_, &rl::snapshot_ballot_, &rl::first_unwritten_, &rl::changed_,
                       &rl::begins_anew_, &rl::rewrites_at_once_, &rl::rewritten_,
                       &rl::rewrite_until_, &rl::part_is_due_, &rl::trim_is_due_, &rl::has_gap_>;
template struct fields<outbox, &outbox::self_, &outbox::group_, &outbox::change_,
                       &outbox::silent_until_, &outbox::last_rewrite_, &outbox::written_,
                       &outbox::in_flight_, &outbox::stored_, &outbox::held_, &outbox::next_>;
template struct fields<pulse, &pulse::reports_, &pulse::initial_round_, &pulse::round_>;
template struct fields<election, &election::timeout_, &election::first_timeout_, &election::random_,
                       &election::leader_, &election::quorum_contact_,
                       &election::unreachable_since_, &election::turn_, &election::leased_to_,
                       &election::leased_until_>;
using aq = detail::append_queue;
template struct fields<aq, &aq::queued_, &aq::filtered_, &aq::filtered_bytes_, &aq::end_,
                       &aq::pending_, &aq::pending_bytes_, &aq::pending_max_, &aq::queued_max_>;
using dw = detail::disk_watch;
template struct fields<dw, &dw::timed_, &dw::began_, &dw::delay_, &dw::is_stalled_,
                       &dw::is_blocked_>;
using ls = leadership;
template struct fields<ls, &ls::phase_, &ls::ballot_, &ls::transferred_by_, &ls::followers_,
                       &ls::highest_commit_, &ls::best_log_, &ls::best_first_, &ls::best_entries_,
                       &ls::inherited_, &ls::to_append_, &ls::transfer_target_,
                       &ls::transfer_index_, &ls::due_for_all_, &ls::has_transferred_,
                       &ls::owes_commit_, &ls::holds_entries_, &ls::leased_since_>;
template struct fields<following, &following::message_bytes_, &following::owes_promise_,
                       &following::owes_accepted_, &following::has_prepare_,
                       &following::candidate_log_, &following::snapshot_in_flight_,
                       &following::next_source_>;
using cq = command_queue;
template struct fields<cq, &cq::commands_, &cq::in_flight_, &cq::sent_, &cq::bytes_,
                       &cq::in_flight_bytes_, &cq::applied_, &cq::last_ticket_, &cq::expired_>;
using dc = detail::discovery;
template struct fields<dc, &dc::timeout_, &dc::listens_until_, &dc::founds_from_, &dc::calls_>;
template struct fields<read_queue, &read_queue::rounds_, &read_queue::last_ticket_,
                       &read_queue::requested_, &read_queue::confirmed_, &read_queue::as_of_,
                       &read_queue::last_shared_ticket_, &read_queue::first_shared_round_,
                       &read_queue::shared_round_, &read_queue::responses_>;
using lr = detail::log_retention;
template struct fields<lr, &lr::previous_snapshot_, &lr::reclaims_until_, &lr::overdue_until_,
                       &lr::readable_, &lr::ballots_, &lr::waits_for_member_, &lr::is_unfinished_>;
using cu = detail::catch_up;
template struct fields<cu, &cu::source_, &cu::source_ticks_, &cu::next_source_,
                       &cu::supplied_ticks_, &cu::streamer_, &cu::streamed_ticks_,
                       &cu::applied_at_tick_, &cu::fruitless_ticks_, &cu::unknown_peer_,
                       &cu::is_backlogged_, &cu::held_request_>;
using cf = detail::command_forwarder;
template struct fields<cf, &cf::has_caught_up_, &cf::last_route_, &cf::relay_,
                       &cf::applied_at_tick_, &cf::stalled_ticks_, &cf::expected_by_,
                       &cf::was_dropped_>;
using br = detail::ballot_runs;
template struct fields<br, &br::runs_, &br::last_>;
template struct fields<detail::catch_up_streams, &detail::catch_up_streams::streams_>;
using mg = detail::member_gate;
template struct fields<mg, &mg::members_, &mg::scanned_>;
using rs = detail::replica_state;
template struct fields<rs, &rs::options, &rs::random, &rs::started_at, &rs::log, &rs::retention,
                       &rs::outbox, &rs::disk, &rs::applied, &rs::quorum, &rs::gate, &rs::exclusion,
                       &rs::connections, &rs::heartbeats, &rs::last_heartbeat, &rs::election,
                       &rs::role, &rs::delay, &rs::follower, &rs::catch_up, &rs::streams,
                       &rs::discovery, &rs::commands, &rs::reads>;
using rh = detail::replica_heartbeats;
template struct fields<rh, &rh::next_heartbeat_, &rh::last_tick_, &rh::ticks_>;
using re = detail::replica_elections;
template struct fields<re, &re::no_campaign_before_, &re::transfer_deadline_, &re::transferred_by_,
                       &re::holes_>;
using rm = detail::replica_membership;
template struct fields<rm, &rm::is_member_, &rm::was_just_removed_, &rm::recent_commit_indexes_,
                       &rm::first_settings_>;
using r = detail::replica_core;
template struct fields<r, &r::s_, &r::heartbeat_timer_, &r::elections_, &r::membership_,
                       &r::invariants_, &r::forwarder_, &r::command_memory_, &r::effects_,
                       &r::starts_at_snapshot_>;

} // namespace test::print

#endif
