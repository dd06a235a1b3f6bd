// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_ANY_COORDINATION_HPP
#define PERDURE_REPLICATED_ANY_COORDINATION_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/error.hpp>
#include <perdure/replicated/coordination_lease.hpp>
#include <perdure/replicated/coordination_state.hpp>
#include <perdure/replicated/detail/coordination/coordination_service.hpp>
#include <perdure/world/detail/ask.hpp>
#include <perdure/world/detail/explained.hpp>
#include <perdure/world/detail/last_token.hpp>
#include <perdure/world/detail/owned_engine.hpp>

#include <boost/asio/deferred.hpp>
#include <boost/asio/error.hpp>

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

namespace perdure {

/** Shared settings, locks and leader election: the common interface of basic_coordination and
 *  basic_etcd.
 *
 *      asio::awaitable<void> lead(perdure::any_coordination& group); // takes either
 *
 *  @par Thread safety  As that of the derived class.
 */
class any_coordination {
    using service = detail::coordination_service;

public:
    // -- values

    /// Reads a key (a linearizable read). Completes with (error_code, coordinated_value). The
    /// revision is 0 if the key does not exist.
    template <class Token = asio::deferred_t>
    [[nodiscard]] auto async_get(std::string_view key, Token&& token = {})
    {
        return detail::ask<coordinated_value>(
            service_,
            [key = std::string(key)](service& s, auto caller) mutable {
                s.get(std::move(key), std::move(caller));
            },
            std::forward<Token>(token));
    }

    /// Reads all values whose keys begin with `prefix` (a range read). Completes with (error_code,
    /// coordinated_values).
    template <class Token = asio::deferred_t>
    [[nodiscard]] auto async_list(std::string_view prefix, Token&& token = {})
    {
        return async_watch(prefix, 0, std::forward<Token>(token));
    }

    /** Sets a key's value unconditionally.
     *
     *  @param with                a lease. The value is erased when the lease ends.
     *  @par Completion signature  void(error_code, std::uint64_t): the value's revision.
     *  @par Errors                lease_expired: that lease has ended; nothing was changed.
     */
    template <asio::completion_token_for<void(error_code, std::uint64_t)> Token = asio::deferred_t>
    [[nodiscard]] auto async_set(std::string_view key, std::string_view value,
                                 coordination_lease const& with = {}, Token&& token = {})
    {
        return async_compare_and_swap(key, coordination_command::any, value, with,
                                      std::forward<Token>(token));
    }
    /// The same without a lease.
    template <
        detail::token_instead_of<coordination_lease const&, void(error_code, std::uint64_t)> Token>
    [[nodiscard]] auto async_set(std::string_view key, std::string_view value, Token&& token)
    {
        return async_set(key, value, coordination_lease(), std::forward<Token>(token));
    }

    /** Sets a key's value if it still has the revision `seen`. With 0, the key must not exist yet.
     *
     *  @par Completion signature  void(error_code, std::uint64_t): the new revision; 0 if the
     *                             revision differed, and nothing was changed.
     */
    template <asio::completion_token_for<void(error_code, std::uint64_t)> Token = asio::deferred_t>
    [[nodiscard]] auto
    async_compare_and_swap(std::string_view key, std::uint64_t seen, std::string_view value,
                           coordination_lease const& with = {}, Token&& token = {})
    {
        coordination_command c;
        c.key = key;
        c.value = value;
        c.seen = seen;
        c.lease = with.epoch();
        return change(std::move(c), std::forward<Token>(token));
    }
    /// The same without a lease.
    template <
        detail::token_instead_of<coordination_lease const&, void(error_code, std::uint64_t)> Token>
    [[nodiscard]] auto async_compare_and_swap(std::string_view key, std::uint64_t seen,
                                              std::string_view value, Token&& token)
    {
        return async_compare_and_swap(key, seen, value, coordination_lease(),
                                      std::forward<Token>(token));
    }

    /** Erases a key's value if it still has the revision `seen`.
     *
     *  @par Completion signature  void(error_code, std::uint64_t): the revision of that change; 0:
     *                             there was no such value.
     */
    template <asio::completion_token_for<void(error_code, std::uint64_t)> Token = asio::deferred_t>
    [[nodiscard]] auto async_erase(std::string_view key,
                                   std::uint64_t seen = coordination_command::any,
                                   Token&& token = {})
    {
        coordination_command c;
        c.what = coordination_command::kind::erase;
        c.key = key;
        c.seen = seen;
        return change(std::move(c), std::forward<Token>(token));
    }
    /// The same for any revision.
    template <detail::token_instead_of<std::uint64_t, void(error_code, std::uint64_t)> Token>
    [[nodiscard]] auto async_erase(std::string_view key, Token&& token)
    {
        return async_erase(key, coordination_command::any, std::forward<Token>(token));
    }

    /** Watches a prefix: waits until a key under it has changed after the revision `after`, and
     *  returns all values under it. With 0, it does not wait.
     *
     *      for (perdure::coordinated_values now;;) {
     *          now = co_await shared.async_watch("settings/", now.revision);
     *          use(now.values);
     *      }
     *
     *  The latest state is never missed, but intermediate states may be. It may complete without a
     *  change, after a restart for example.
     *
     *  @par Completion signature        void(error_code, coordinated_values)
     *  @par Per-operation cancellation  terminal, partial, total: the wait ends.
     */
    template <
        asio::completion_token_for<void(error_code, coordinated_values)> Token = asio::deferred_t>
    [[nodiscard]] auto async_watch(std::string_view prefix, std::uint64_t after = 0,
                                   Token&& token = {})
    {
        return detail::ask<coordinated_values>(
            service_,
            [prefix = std::string(prefix), after](service& s, auto caller) mutable {
                s.watch(std::move(prefix), after, std::move(caller));
            },
            std::forward<Token>(token));
    }
    /// The same after revision 0, so it does not wait.
    template <detail::token_instead_of<std::uint64_t, void(error_code, coordinated_values)> Token>
    [[nodiscard]] auto async_watch(std::string_view prefix, Token&& token)
    {
        return async_watch(prefix, 0, std::forward<Token>(token));
    }

    // -- leases

    /** Acquires a lease to which values can be bound. They are erased when the lease ends, for
     *  example because this process has died.
     *
     *  @param time                the time to live: how long others wait for a silent holder; from
     *                             100 ms to a day.
     *  @par Completion signature  void(error_code, coordination_lease)
     */
    template <
        asio::completion_token_for<void(error_code, coordination_lease)> Token = asio::deferred_t>
    [[nodiscard]] auto async_lease(std::chrono::nanoseconds time = default_time, Token&& token = {})
    {
        return acquire(std::nullopt, {}, time, std::forward<Token>(token));
    }
    /// The same with default_time.
    template <
        detail::token_instead_of<std::chrono::nanoseconds, void(error_code, coordination_lease)>
            Token>
    [[nodiscard]] auto async_lease(Token&& token)
    {
        return async_lease(default_time, std::forward<Token>(token));
    }

    /** Acquires a distributed lock, and waits if it is held. Waiters get the lock in the order
     *  of their requests.
     *
     *  @param time                      as async_lease
     *  @par Completion signature        void(error_code, coordination_lease)
     *  @par Errors                      invalid_argument: the name is empty.
     *  @par Per-operation cancellation  terminal, partial, total: the wait ends. Its place in the
     *                                   queue is given up later, at the latest when it is first.
     */
    template <
        asio::completion_token_for<void(error_code, coordination_lease)> Token = asio::deferred_t>
    [[nodiscard]] auto async_lock(std::string_view name,
                                  std::chrono::nanoseconds time = default_time, Token&& token = {})
    {
        return acquire(name, {}, time, std::forward<Token>(token));
    }
    /// The same with default_time.
    template <
        detail::token_instead_of<std::chrono::nanoseconds, void(error_code, coordination_lease)>
            Token>
    [[nodiscard]] auto async_lock(std::string_view name, Token&& token)
    {
        return async_lock(name, default_time, std::forward<Token>(token));
    }

    /// Leader election: as async_lock, but others can see the holder. async_elected reports `who`
    /// to them, an address for example.
    template <
        asio::completion_token_for<void(error_code, coordination_lease)> Token = asio::deferred_t>
    [[nodiscard]] auto async_elect(std::string_view office, std::string_view who,
                                   std::chrono::nanoseconds time = default_time, Token&& token = {})
    {
        return acquire(office, who, time, std::forward<Token>(token));
    }
    /// The same with default_time.
    template <
        detail::token_instead_of<std::chrono::nanoseconds, void(error_code, coordination_lease)>
            Token>
    [[nodiscard]] auto async_elect(std::string_view office, std::string_view who, Token&& token)
    {
        return async_elect(office, who, default_time, std::forward<Token>(token));
    }

    /// Looks up the leader of the election `office`. Completes with (error_code,
    /// coordinated_value). The result's value is the leader's `who`, and its lease is the epoch.
    /// Its revision is 0 if there is no leader.
    template <class Token = asio::deferred_t>
    [[nodiscard]] auto async_elected(std::string_view office, Token&& token = {})
    {
        return detail::ask<coordinated_value>(
            service_,
            [office = std::string(office)](service& s, auto caller) mutable {
                s.elected(std::move(office), std::move(caller));
            },
            std::forward<Token>(token));
    }

    /// The default time to live of leases.
    static constexpr std::chrono::nanoseconds default_time = std::chrono::seconds(10);

    /// Gives the engine to a sharded state that keeps its map here.
    friend std::shared_ptr<service> service_of(any_coordination const& c)
    {
        return c.service_.shared();
    }

protected:
    /// Takes the service that a derived class has made.
    explicit any_coordination(std::shared_ptr<service> s) : service_(std::move(s)) {}
    any_coordination(any_coordination&&) = default;
    any_coordination& operator=(any_coordination&&) = default;
    ~any_coordination() = default;

private:
    template <class Token>
    auto change(coordination_command c, Token&& token)
    {
        return detail::ask<std::uint64_t>(
            service_,
            [c = std::move(c)](service& s, auto caller) mutable {
                s.change(std::move(c), std::move(caller));
            },
            std::forward<Token>(token));
    }

    template <class Token>
    auto acquire(std::optional<std::string_view> name, std::string_view who,
                 std::chrono::nanoseconds time, Token&& token)
    {
        return detail::ask<coordination_lease>(
            service_,
            [is_lock = name.has_value(), queue = std::string(name.value_or(std::string_view())),
             who = std::string(who), time](service& s, auto caller) mutable {
                if (is_lock && queue.empty()) // It would be a plain lease, which excludes nobody.
                    return caller->complete_all(
                        detail::explained(
                            asio::error::invalid_argument,
                            "the name of a lock or an election, which must not be empty"),
                        coordination_lease());
                s.lease(std::move(queue), std::move(who), time, std::move(caller));
            },
            std::forward<Token>(token));
    }

    detail::owned_engine<service> service_;
};

} // namespace perdure

#include <perdure/detail/restore_qt_macros.hpp>

#endif
