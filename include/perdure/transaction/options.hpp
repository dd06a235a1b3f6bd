// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TRANSACTION_OPTIONS_HPP
#define PERDURE_TRANSACTION_OPTIONS_HPP

#include <perdure/durable/options.hpp>
#include <perdure/durable/report.hpp>
#include <perdure/error.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <ostream>
#include <string>
#include <string_view>
#include <vector>

namespace perdure {

namespace detail {
inline std::string participant_error(error_code ec)
{
    // The usual message speaks of a majority, which a database does not have. See explained().
    std::string_view const explanation = ec.location().file_name();
    if (auto const end = explanation.rfind(" -- ");
        ec == errc::unavailable && end != explanation.npos)
        return std::string(explanation.substr(0, end));
    return ec == errc::wrong_log ? "it has another disk than before" : ec.message();
}
} // namespace detail

/// Options of a coordinator of transactions.
struct transaction_options {
    /// Holds two directories, `log` and `snapshots`. One object at a time has it open.
    std::string directory{};
    /// The timeout for participants. One that has not voted within this time aborts the
    /// transaction. One that has not confirmed the decision within it is told again later. It also
    /// limits the wait for a server's prepared transactions. The longest duration is no limit.
    /// Too high: reservations stay long while a participant is away.
    /// Too low: slow participants abort transactions.
    std::chrono::nanoseconds silence_max = std::chrono::seconds(10);
    /// How many committed transactions are remembered by id after all participants have confirmed
    /// them, so that they do not happen twice. The last 10 000 are kept as texts, and older ones as
    /// hashes. With its fingerprint, a hash takes 16 to 48 bytes. In a group, the texts include aborted ids, and a transaction
    /// is aborted if all texts are replaced while it runs.
    /// Too high: memory and snapshots grow. Too low: a late repetition commits again.
    std::uint64_t ids_kept = 1'000'000;
    durable_options storage{}; ///< How decisions are kept; its directory is filled in.
    /// Called on the executor when this coordinator finds that an operator has decided a
    /// participant's change against the decision (a heuristic decision). Repair that participant.
    std::function<void(std::string const& participant, std::string const& id)> on_contradiction{};
    /// Set it for the first opening after you have copied the directory back from a backup. Earlier
    /// promises without a decision then stay in doubt: see transaction_report::lost. A group that
    /// perdure has restored does not need it.
    bool restored = false;
};

/// The outcome of a transaction.
struct transaction_result {
    bool committed = false; ///< The changes happen everywhere.
    /// If it is aborted: the first participant that voted no, or did not vote.
    std::string refused_by{};
    error_code reason{}; ///< That participant's error, or errc::timed_out; none if it voted no.
    std::vector<std::string>
        late{}; ///< Participants that have not confirmed the decision. They are told again.
    /// Participants where an operator had decided otherwise (a heuristic decision). Repair their
    /// states.
    std::vector<std::string> contradicted{};
    /// The changes happen nowhere. After an error, neither this nor `committed` may be set: the
    /// outcome is unknown, so commit the same id again.
    bool aborted = false;
    /// Why a database refused, for people: usually its error message. Otherwise it is empty.
    std::string cause{};
    /// The SQLSTATE of the statement that failed, such as "42P01" for an unknown table. It is empty
    /// if none failed, as when a statement found nothing to change.
    std::string sqlstate{};

    explicit operator bool() const noexcept { return committed; }

    /// On one line: "committed", "aborted, since b refused", "unknown".
    friend std::ostream& operator<<(std::ostream& out, transaction_result const& r)
    {
        out << (r.committed ? "committed" : r.aborted ? "aborted" : "unknown");
        if (!r.refused_by.empty())
            out << ", since " << r.refused_by << (r.aborted ? " refused" : " gave no answer");
        if (!r.cause.empty())
            out << ": " << r.cause;
        else if (r.reason)
            out << ": " << detail::participant_error(r.reason);
        for (auto const& name : r.late)
            out << "; " << name << " may not know";
        for (auto const& name : r.contradicted)
            out << "; " << name << " did otherwise";
        return out;
    }
};

/// The transactions of one coordinator since it was constructed. Giving an id again counts only if that starts a new transaction.
struct transaction_counters {
    std::uint64_t committed = 0; ///< Transactions that took effect.
    std::uint64_t aborted = 0;   ///< Transactions that had no effect.
    std::uint64_t unknown = 0;   ///< Transactions that ended with an error; they may be committed.
    std::uint64_t running = 0;   ///< Transactions that are running now.
    std::uint64_t contradicted = 0; ///< Prepared changes that an operator had decided otherwise.
};

/// The result of resolving in-doubt transactions.
struct transaction_report {
    std::size_t committed = 0; ///< Prepared changes that were committed.
    std::size_t aborted = 0;   ///< Prepared changes that were aborted.
    /// A participant that could not be asked or told.
    struct silent {
        std::string participant{}; ///< The participant's name.
        error_code reason{}; ///< Its error; errc::timed_out; errc::wrong_log for another disk.
    };
    /// These participants may still be in doubt. The coordinator asks them again by itself.
    std::vector<silent> silent{};
    /// Prepared changes of transactions that other members of a group may still decide.
    std::size_t under_way = 0;
    /// Unacknowledged commits: committed transactions that some participant may not know of.
    std::size_t untold = 0;
    durable_report storage{}; ///< The recovery of the decision log, when it was opened.
    /// As transaction_result::contradicted, with one entry for each prepared change. It includes
    /// those that were found in the background since the last report, and those of cancelled waits.
    std::vector<std::string> contradicted{};
    /// The keys of prepared changes that are newer than the decision log, because that was restored
    /// from a backup. They stay in doubt until you decide them by hand.
    std::vector<std::string> lost{};

    /// On one line.
    friend std::ostream& operator<<(std::ostream& out, transaction_report const& r)
    {
        out << r.committed << " changes in doubt were committed, " << r.aborted << " aborted";
        for (auto const& s : r.silent)
            out << "; " << s.participant << " is silent: " << detail::participant_error(s.reason);
        for (auto const& name : r.contradicted)
            out << "; " << name << " did otherwise";
        for (auto const& key : r.lost)
            out << "; decide " << key << " by hand, because it is newer than the decisions";
        if (r.under_way != 0)
            out << "; under way on other members: " << r.under_way;
        return r.untold == 0 ? out : out << "; transactions that are not over: " << r.untold;
    }
};

} // namespace perdure

#endif
