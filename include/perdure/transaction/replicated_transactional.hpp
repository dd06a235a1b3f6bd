// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TRANSACTION_REPLICATED_TRANSACTIONAL_HPP
#define PERDURE_TRANSACTION_REPLICATED_TRANSACTIONAL_HPP

#include <perdure/fwd.hpp>
#include <perdure/replicated/group_member.hpp>
#include <perdure/replicated/replicated.hpp>
#include <perdure/transaction/transactional.hpp>

#include <cstdint>
#include <utility>

namespace perdure {

/** A replicated state whose changes can be part of transactions: its prepared changes survive the
 *  loss of a machine.
 *
 *      perdure::replicated_transactional<account, long> a(io, {.directory = "a", .self = 1, .members = {{1, "10.0.0.1:7001"}, ...},
 *          .network = {.security = perdure::secret("bank.secret")}});
 *
 *  Every member has one. Transactions may be coordinated beside any of them, and by several at a
 *  time. As basic_transactional in all else.
 *
 *  @par Thread safety  async_ functions: any thread. All others: on its executor.
 */
template <class State, class Change, class World>
class basic_replicated_transactional final
    : public detail::state_in_transactions<
          State, Change,
          basic_replicated<prepared_state<State, Change>, prepared_command<Change>, World>>,
      public group_member {
public:
    /// As basic_replicated.
    template <world_source<World> Source>
    basic_replicated_transactional(Source&& source, replicated_options options)
        : basic_replicated_transactional::state_in_transactions(std::forward<Source>(source),
                                                                std::move(options)),
          group_member(group_of(this->store()).group)
    {
    }

private:
    std::uint64_t identity() const override { return group_of(this->store()).group->identity(); }
};

} // namespace perdure

#endif
