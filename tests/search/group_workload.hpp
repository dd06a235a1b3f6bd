// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SEARCH_GROUP_WORKLOAD_HPP
#define PERDURE_TESTS_SEARCH_GROUP_WORKLOAD_HPP

#include "search/group_programs.hpp"
#include "search/model.hpp"

#include <algorithm>
#include <array>
#include <cstdint>
#include <iterator>
#include <map>
#include <optional>
#include <string>

namespace search {

/// The commands and queries that users give to a group, and the promise that they are linearizable.
class group_workload {
public:
    /// A member or a client, while its loop runs.
    struct target {
        machine& host;
        ledger_access& ledger;
        bool is_client = false;
    };

    group_workload(run const& r, cluster& c, perdure::session_options const& sessions)
        : cluster_(c), sessions_(sessions), model_(r, {.unreadable = true})
    {
    }

    /// Runs before each result is judged. If it returns false, there need not be one history.
    std::function<bool()> has_one_history;
    bool allows_foreign_results = false;
    /// Commands that members get from now on have at least this `apply_version`.
    std::uint64_t version = 1;

    void execute(target const& to, random_stream& random) { execute(to, model_.next(random)); }
    /// A command that no limit refuses.
    void execute_small(target const& to, random_stream& random, done_function const& done)
    {
        for (;;)
            if (auto const c = model_.next(random);
                c.index() == 0 && std::get<0>(c).text.size() < 2'000)
                return execute(to, c, done);
    }

    /// A user numbers its commands. It repeats the last one until that has a final answer, and sometimes afterwards.
    void execute_numbered(target const& to, random_stream& random)
    {
        auto& u = users_[random.below(users_.size())];
        // A user's first command counts as new once its session and its tombstone are gone.
        auto const is_remembered =
            sessions_.clients > 10 || (sessions_.keys > 10 && sessions_.keys_for >= 1h);
        auto const may_repeat = u.last && (is_remembered || u.number.sequence != 1);
        if (!u.last || (!may_repeat && !u.is_answered))
            u = {{++last_user_, 1}, model_.next(random)};
        else if (u.is_answered && (!may_repeat || random.chance(0.7)))
            u = {{u.number.client, u.number.sequence + 1}, model_.next(random)};
        give(to, u.number, *u.last, [&u, id = id_of(*u.last)](error_code ec) {
            if (!u.last || id_of(*u.last) != id)
                return;
            if (!ec || ec == errc::result_forgotten)
                u.is_answered = true;
            else if (ec == errc::session_expired || ec == errc::too_large ||
                     ec == errc::apply_threw)
                u = {};
        });
    }

    /// Repeats the last key only for as long as the group promises to remember it.
    void execute_with_key(target const& to, random_stream& random)
    {
        if (to.is_client && sessions_.keys_for < 1h)
            return; // The client itself repeats it for longer.
        auto const now = cluster_.simulator().now();
        if (!keyed_ || now - keyed_since_ >= sessions_.keys_for / 2 || random.chance(0.4)) {
            keyed_ = model_.next(random);
            keyed_since_ = now;
        }
        give(to, text("key ", id_of(*keyed_)), *keyed_, [](error_code) {});
    }

    void query(
        target const& to, done_function const& done = [](error_code) {})
    {
        to.ledger.query_length(to.host.handler<std::uint64_t>(
            "query",
            [this, done, &host = to.host, before = seen_](error_code ec, std::uint64_t packed) {
                if (!ec && has_one_history()) {
                    auto const length = accept(packed).place;
                    reached("queries");
                    require(length >= before, "a query misses acknowledged commands; ", host.name,
                            " has ", length, " of ", before);
                }
                done(ec);
            }));
    }

    /// A member's `age` says which commands its state must have. Its clock may drift.
    void check_age(perdure::replicated_status const& s, books const& state,
                   std::string const& where)
    {
        if (s.age < 0s || s.applied != s.chosen || !has_one_history())
            return;
        auto const later = seen_at_.lower_bound(cluster_.simulator().now() - 2 * s.age);
        if (later == seen_at_.begin())
            return;
        reached("stale reads");
        auto const needed = std::prev(later)->second;
        require(state.history.size() >= needed, "a state is older than its age; ", where, " has ",
                state.history.size(), " of ", needed);
    }

    void observe(books const& state, std::string const& where) { model_.observe(state, where); }

private:
    struct user {
        perdure::client_command number{};
        std::optional<command> last{};
        bool is_answered = false;
    };

    void execute(
        target const& to, command const& c, done_function const& done = [](error_code) {})
    {
        give(to, {}, c, [this, done, id = id_of(c)](error_code ec) {
            auto const no_effect = {
                errc::unavailable, errc::overloaded,          errc::too_large,  errc::cannot_encode,
                errc::closed,      errc::unsupported_version, errc::apply_threw};
            if (std::ranges::any_of(no_effect, [&](errc e) { return ec == e; }))
                model_.refused(id);
            done(ec);
        });
    }

    void give(target const& to, identity const& who, command const& c, done_function const& done)
    {
        auto const id = id_of(c);
        auto const before = who.index() == 0 ? seen_ : 0;
        auto const least = who.index() == 0 && !to.is_client ? version : 1;
        auto const judge = [this, id, before, least, done](error_code ec, std::uint64_t packed) {
            if (!ec && has_one_history()) {
                auto const result = accept(packed);
                model_.acknowledged(id, result.place);
                require(result.place > before,
                        "a command misses acknowledged commands; it has place ", result.place,
                        " of ", before);
                require(result.version >= least,
                        "a command has the effect of an old apply_version");
            }
            done(ec);
        };
        to.ledger.execute(who, c, to.host.handler<std::uint64_t>(text("command ", id), judge));
    }

    ledger_result accept(std::uint64_t packed)
    {
        auto const result = ledger_result::unpack(packed);
        require(!result.is_foreign || allows_foreign_results,
                "another group has answered a client");
        seen_at_[cluster_.simulator().now()] = seen_ = std::max(seen_, result.place);
        return result;
    }

    cluster& cluster_;
    perdure::session_options const& sessions_;
    model model_;
    std::uint64_t seen_ = 0;                    ///< The longest history that a result has shown.
    std::map<duration, std::uint64_t> seen_at_; ///< Its values over time.
    std::array<user, 3> users_{};
    std::uint64_t last_user_ = 0;
    std::optional<command> keyed_;
    duration keyed_since_{};
};

} // namespace search

#endif
