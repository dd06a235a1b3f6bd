// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_REPLICATED_CONSENSUS_GROUP_OPTIONS_HPP
#define PERDURE_TESTS_REPLICATED_CONSENSUS_GROUP_OPTIONS_HPP

#include <perdure/replicated/detail/consensus/replica_core.hpp>

#include <chrono>
#include <cstdint>

namespace test {

using namespace perdure;
using namespace std::chrono_literals;
using std::chrono::nanoseconds;

/// Mistakes that a driver or another implementation could make. Tests inject them from outside.
enum class planted {
    nothing,
    reply_before_disk, ///< Storage says "on disk" as soon as it is asked to write.
    majority_less_one, ///< Every acceptance counts for a second member.
    stale_promise,     ///< A promise of an earlier ballot counts for the present one.
    reused_ballot,     ///< A restart forgets what was promised.
    old_ballot_counts, ///< An acceptance at an earlier ballot counts at the present one.
    unsettled_read,    ///< A leader answers reads before it knows what was chosen before it.
    unconfirmed_read,  ///< An answer to an earlier question counts for a later one.
    empty_disk_votes,  ///< A disk that was wiped keeps its name.
    lost_is_absent,    ///< Records that cannot be read are passed over in silence.
    new_numbers,       ///< Commands that are sent again are new commands.
    fast_clock,        ///< Clocks differ by more than the leases allow for.
};

struct group_options {
    std::uint64_t seed = 1;
    unsigned members = 3;
    replica_options core{.bytes_under_way = std::size_t{1} << 20,
                         .message_bytes = std::size_t{256} << 10};
    perdure::detail::delay_limits delays{.spare_entries = 5ms}; ///< Those of a `replicated` state.
    bool reads_disk = true;                                     ///< Not so with a shared log.
    double read_failure = 0;
    nanoseconds delay_min = 200us;
    nanoseconds delay_tail = 300us; ///< Mean of the random part.
    double loss = 0;
    double duplication = 0;
    bool long_segments = false; ///< Trimming leaves old records, up to all of them.
    double late = 0; ///< Of messages that take as long as it takes members to restart, and longer.
    nanoseconds disk_min = 500us;
    nanoseconds disk_tail = 500us;
    std::uint64_t snapshot_every = 200; ///< Commands.
    double clock_drift = 0;             ///< A clock runs up to half of it faster or slower.
    double crash_on_send = 0; ///< Of a member that has just sent a message of Paxos, for a moment.
    /// Members call a process that has ended, and hear from its system that nobody is there.
    bool calls = false;
    nanoseconds fetch_tail{0}; ///< Mean of the time that a snapshot is under way.
    planted mistake = planted::nothing;
};

} // namespace test

#endif
