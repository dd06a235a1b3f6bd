// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TRANSACTION_REPLICATED_TRANSACTIONS_HPP
#define PERDURE_TRANSACTION_REPLICATED_TRANSACTIONS_HPP

#include <perdure/fwd.hpp>
#include <perdure/replicated/group_member.hpp>
#include <perdure/replicated/options.hpp>
#include <perdure/replicated/replicated.hpp>
#include <perdure/transaction/commit_log.hpp>
#include <perdure/transaction/detail/decision_store.hpp>
#include <perdure/transaction/detail/transaction_engine.hpp>
#include <perdure/transaction/options.hpp>
#include <perdure/transaction/transactions.hpp>
#include <perdure/world/detail/any_world.hpp>
#include <perdure/world/detail/world_edge.hpp>

#include <memory>
#include <string>
#include <utility>

namespace perdure {

/** Transactions that a group decides, so that nothing waits for a machine that is gone.
 *
 *      perdure::replicated_transactions money(io, {.directory = "money", .self = 1, .members = {{1, "10.0.0.1:7002"}, ...},
 *          .network = {.security = perdure::secret("bank.secret")}});
 *      money.add("a", bank_a);                                            // see replicated_transactional
 *
 *  Every member has one, adds the same participants by the same names, and may begin transactions,
 *  concurrently. If a member is lost, any other one finishes its transactions. As
 *  basic_transactions, but for these:
 *
 *  - `async_open` waits until a majority is there.
 *  - An id happens once, whichever members it is given to. If it ends with an error, give it again,
 *    to any of them.
 *  - A prepared change that is older than `silence_max`, and whose transaction is not decided, is
 *    aborted. So is that transaction, even if its coordinator still lives.
 *  - An aborted transaction needs the group, too: once the abort is reported, no earlier try with
 *    the same id can be committed any more.
 *
 *  @par Cost           as basic_transactions, where the decision costs a round trip, and concurrent
 *                      syncs on a majority of disks.
 *  @par Blocking       while there is no majority.
 *  @par Thread safety  async_ functions: any thread. All others, and destruction: on its executor, which
 *                      must be a strand if several threads run the loop.
 */
template <class World>
class basic_replicated_transactions : public basic_transactions<World>, public group_member {
public:
    /// The replicated state that holds the decisions.
    using group_type = basic_replicated<commit_log, commit_command, detail::any_world>;

    /// @param options  its directory and storage are not used. @throws std::invalid_argument naming field, value and rule.
    template <world_source<World> Source>
    basic_replicated_transactions(Source&& source, replicated_options group,
                                  transaction_options const& options = {})
        : basic_transactions<World>(
              make(detail::erase_source<World>(source).with(detail::streams_of<World>(source)),
                   std::move(group), options)),
          group_member(group_of(this->group()).group)
    {
        this->inside()->starts = group_of(this->group()).group->starts;
    }

    /// The group itself. Leave its state to the transactions.
    group_type& group() const noexcept
    {
        return *static_cast<group_type*>(this->inside()->store().owner());
    }

private:
    static auto make(detail::any_world const& world, replicated_options group,
                     transaction_options const& options)
    {
        auto name = std::to_string(group.self);
        if (group.storage.type.empty())
            group.storage.type = detail::decisions_type;
        auto const owner = std::make_shared<group_type>(world, std::move(group));
        auto store = std::make_unique<detail::decision_store>(group_of(*owner).state, true, owner);
        return std::make_shared<detail::transaction_engine>(world, options, std::move(store),
                                                            std::move(name));
    }
};

} // namespace perdure

#endif
