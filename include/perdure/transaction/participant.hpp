// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TRANSACTION_PARTICIPANT_HPP
#define PERDURE_TRANSACTION_PARTICIPANT_HPP

#include <perdure/error.hpp>
#include <perdure/transaction/commit_log.hpp>
#include <perdure/transaction/detail/change_fingerprint.hpp>

#include <any>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <utility>
#include <vector>

namespace perdure {

namespace detail {
class participant_links;

/// A server's limit on prepared transactions, which its participants share.
struct server_places {
    std::uint64_t server = 0;
    std::size_t count = 0; ///< 0: no limit is known.
};

/// See transaction_result.
struct refusal_details {
    std::string cause{}, sqlstate{};
    bool lacks_place = false; ///< The server's places were all taken.
};
} // namespace detail

/** A participant in transactions (resource manager): a state of this process (see transactional),
 *  or something elsewhere that can prepare, such as a database.
 *
 *  Each function calls its callback once, later, on the executor of the transactions. An error
 *  means that the outcome is unknown. The coordinator then asks for its in-doubt transactions
 *  later, and repeats the decisions.
 *
 *  While a callback runs, the coordinator may call the participant again. If you store a callback,
 *  move it to a local variable before you call it.
 *
 *  For PostgreSQL: `PREPARE TRANSACTION`, `COMMIT PREPARED` or `ROLLBACK PREPARED`, and
 *  `SELECT gid FROM pg_prepared_xacts`. A key that it does not know any more was told before, or an
 *  operator has decided: see postgresql_database.
 *
 *  @par Thread safety  its functions are called on the executor of the transactions.
 */
class transaction_participant {
public:
    transaction_participant() = default;
    transaction_participant(transaction_participant const&) = delete;
    transaction_participant& operator=(transaction_participant const&) = delete;
    virtual ~transaction_participant() = default;

    /// Prepares all these changes: promises to make all or none, according to the decision. It is
    /// called once for each key.
    virtual void prepare(std::string const& key, std::vector<std::any> changes,
                         std::function<void(error_code, vote)> voted) = 0;
    /// Carries out the decision, and succeeds if the key is unknown. The bool is false if an
    /// operator had decided otherwise.
    virtual void decide(std::string const& key, bool commit,
                        std::function<void(error_code, bool)> done) = 0;
    /** Whether it supports one-phase commit when it is the only participant. If so, `prepare` makes
     *  the changes at once for a key of which commit_log::is_single is true, and votes yes when
     *  they are made. in_doubt() lists that key until the participant is told to commit. After an
     *  error, the participant must either be unable to make further changes, or have made none.
     */
    virtual bool decides_alone() const { return false; }
    /// Reports the keys that it has prepared and whose decision it has not heard. Keys of other
    /// coordinators may be among them.
    virtual void in_doubt(std::function<void(error_code, std::vector<std::string>)> told) = 0;
    /** Identifies the storage that gave the answer whose callback is running: a random number that
     *  is stored with the promises. The coordinator refuses answers from other storage than before,
     *  such as an empty directory. With 0, it trusts the participant's name alone.
     */
    virtual std::uint64_t identity() const { return 0; }
    /** Whether it needs lock ordering. Return true if `prepare` waits for the locks of other
     *  transactions. Such participants prepare one after the other, in the order of their names, so
     *  that transactions cannot deadlock between them. All others prepare at once.
     */
    virtual bool prepares_in_order() const { return false; }

private:
    friend class detail::participant_links;
    /// See detail::surplus_reservations.
    virtual std::uint64_t doubtful_refusals() const { return 0; }
    virtual detail::change_fingerprint fingerprint_of_change(std::any const&) const { return {}; }
    virtual detail::server_places places_of_server() const { return {}; }
    /// Explains the vote against a transaction whose callback is running.
    virtual detail::refusal_details details_of_refusal() const { return {}; }
};

/// One participant's change in a transaction. It has a constructor, so that every compiler handles
/// it correctly inside a co_await expression.
/// @par Thread safety  Distinct objects: safe. Shared objects: safe to read.
class transaction_part {
public:
    /// `change` is of the type that this participant takes.
    transaction_part(transaction_participant& by, std::any change)
        : by_(&by), change_(std::move(change))
    {
    }

    transaction_participant& by() const noexcept { return *by_; } ///< The participant.
    std::any const& change() const noexcept { return change_; }   ///< The change.

private:
    transaction_participant* by_;
    std::any change_;
};

} // namespace perdure

#endif
