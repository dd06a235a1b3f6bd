// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TRANSACTION_POSTGRESQL_HPP
#define PERDURE_TRANSACTION_POSTGRESQL_HPP

// Needs libpq 14 or newer: link perdure::transaction_postgresql.

#include <perdure/bytes/hash.hpp>
#include <perdure/detail/bad_value.hpp>
#include <perdure/transaction/detail/postgresql_connections.hpp>
#include <perdure/transaction/participant.hpp>
#include <perdure/world/detail/explained.hpp>
#include <perdure/world/detail/world_edge.hpp>

#include <boost/system/errc.hpp>

#include <any>
#include <charconv>
#include <chrono>
#include <cmath>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <limits>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

namespace perdure {

/// Options of a postgresql_database.
struct postgresql_options {
    /// The connection string of libpq: "hostaddr=10.0.0.4 dbname=bank user=app". With a `host`
    /// instead of a `hostaddr`, the name lookup blocks the loop.
    std::string connection{};
    /// The most connections that are open at once. Each transaction needs one until it is prepared,
    /// and again when it is decided. At least 1. One is kept for decisions. With only 1, a change
    /// that waits for the locks of another transaction holds up its decision.
    std::size_t connections = 8;
    /// The timeout. If the database is silent for this long, perdure reconnects, and the outcome of
    /// the request is unknown. It must be positive; the longest duration is no limit.
    std::chrono::nanoseconds silence_max = std::chrono::seconds(10);
    /// Called with the reason, usually the database's error message, when it refuses a transaction.
    std::function<void(std::string const&)> on_refusal{};
};

/** A PostgreSQL database that takes part in transactions: its changes happen with those of other
 *  databases and states, or not at all.
 *
 *      perdure::postgresql_database bank(io, {.connection = "hostaddr=10.0.0.4 dbname=bank"});
 *      money.add("bank", bank);
 *      co_await money.async_commit("order-17", bank.change("UPDATE account SET cents = cents - $1 WHERE name = $2 AND cents >= $1", 500, "ann"),
 *                                  shop.change(500));
 *
 *  An UPDATE, DELETE or INSERT that finds nothing to change refuses the transaction, as an error
 *  does; after a transient error, such as a deadlock, the result's reason is errc::unavailable. The
 *  rows that a transaction has changed stay locked until it is decided.
 *
 *  The server needs `max_prepared_transactions` to be at least the number of connections. Its
 *  default is 0.
 *
 *  @par Thread safety  use it from the executor that it was given, which is that of the
 *                      transactions.
 */
class postgresql_database final : public transaction_participant {
public:
    /// On an execution context or an executor. Connects when it is needed. @throws std::invalid_argument naming field, value and rule.
    template <detail::real_source Source>
    postgresql_database(Source&& where, postgresql_options options)
        : give_up_("SET LOCAL lock_timeout = " + std::to_string(lock_timeout(options.silence_max))),
          on_refusal_(std::move(options.on_refusal)),
          connections_(std::make_shared<detail::postgresql_connections>(
              detail::executor_of_source(std::forward<Source>(where)), options.connection,
              checked(options).connections, options.silence_max))
    {
    }
    ~postgresql_database() override { connections_->stop(); }

    /** A change for a transaction: one statement, with a value for each $1, $2 in it.
     *
     *  Values are texts, numbers, `bool`, and std::optional of these, of which an empty one is
     *  NULL, as `nullptr` is. A text with a NUL refuses the transaction, since PostgreSQL has none.
     */
    template <class... Values>
    transaction_part change(std::string statement, Values const&... values)
    {
        return {*this, detail::sql_statement{std::move(statement), {text(values)...}}};
    }

    /// @cond
    void prepare(std::string const& key, std::vector<std::any> changes,
                 std::function<void(error_code, vote)> voted) override
    {
        std::vector<detail::sql_statement> all{{"BEGIN"}, {give_up_}};
        for (auto& c : changes)
            all.push_back(std::any_cast<detail::sql_statement>(std::move(c)));
        all.push_back({which_database});
        // From version 10 on, a transaction's outcome can be queried by its number.
        all.push_back({"SELECT CASE WHEN current_setting('server_version_num')::int >= 100000 "
                       "THEN txid_current() END"});
        all.push_back({.text = "PREPARE TRANSACTION ", .key = key});
        connections_->change(std::move(all), [this, key, voted = std::move(voted)](
                                                 error_code ec, detail::sql_answer const& a) {
            auto const refuse = [&](std::string const& why) {
                if (on_refusal_)
                    on_refusal_(why);
            };
            if (!a.error.empty())
                refuse(a.error);
            identity_ = 0; // A refusal promises nothing.
            if (ec || !a.error.empty())
                return voted(!ec && is_passing(a.state) ? errc::unavailable : ec, vote::no);
            if (a.last != "PREPARE TRANSACTION") {
                refuse("a statement ended the transaction");
                return voted({}, vote::no);
            }
            if (a.idle == 0) {
                if (!a.rows.back().empty())
                    promised_[key] = a.rows.back();
                identify(a.rows[a.rows.size() - 2]);
                return voted({}, vote::yes);
            }
            refuse("a statement found nothing to change");
            decide(key, false, [voted](error_code failed, bool) { voted(failed, vote::no); });
        });
    }
    void decide(std::string const& key, bool commit,
                std::function<void(error_code, bool)> done) override
    {
        std::vector<detail::sql_statement> const all{
            {.text = commit ? "COMMIT PREPARED " : "ROLLBACK PREPARED ", .key = key}};
        connections_->ask(all, [this, key, commit, done = std::move(done)](
                                   error_code ec, detail::sql_answer const& a) {
            bool const gone = a.state == "42704"; // It was told before, or an operator has decided.
            if (ec || (!a.error.empty() && !gone))
                return done(ec ? ec : error_of(a), true);
            if (gone)
                return look_back(key, commit, done);
            promised_.erase(key);
            identity_ = 0; // It had the key, so it is the database that promised.
            done({}, true);
        });
    }
    void in_doubt(std::function<void(error_code, std::vector<std::string>)> told) override
    {
        std::vector<detail::sql_statement> all;
        all.push_back({fails_on_a_standby});
        all.push_back({which_database});
        // A prepared change that an operator has rolled back stays in doubt until its decision
        // arrives.
        std::vector<std::string> promised;
        for (auto const& [key, number] : promised_) {
            all.push_back({fate, {number}});
            promised.push_back(key);
        }
        // These names are shared by all databases of a server, so each ends with its database's
        // name.
        all.push_back({"SELECT left(gid, -length(mark)) FROM pg_prepared_xacts, (SELECT '@' || "
                       "current_database()) AS own(mark) WHERE right(gid, length(mark)) = mark "
                       "AND database = current_database()"});
        connections_->ask(std::move(all), [this, promised, told = std::move(told)](
                                              error_code ec, detail::sql_answer const& a) {
            if (ec || !a.error.empty())
                return told(ec ? ec : error_of(a), {});
            auto const listed = a.rows.begin() + static_cast<std::ptrdiff_t>(1 + promised.size());
            std::vector<std::string> keys(listed, a.rows.end());
            for (std::size_t i = 0; i != promised.size(); ++i) {
                if (a.rows[1 + i] == "aborted")
                    keys.push_back(promised[i]);
                else if (a.rows[1 + i] != "in progress")
                    promised_.erase(promised[i]);
            }
            identify(a.rows[0]);
            told({}, keys);
        });
    }
    std::uint64_t identity() const override { return identity_; }
    /// @endcond

private:
    /// The server's identifier is drawn by initdb, and its physical standbys share it.
    static constexpr char const* which_database =
        "SELECT system_identifier || '/' || current_database() FROM pg_control_system()";

    void identify(std::string const& database)
    {
        identity_ = xxh3_64(database.data(), database.size());
    }

    /// The database does not know a key. Finds out which database that is, and how the change ended.
    void look_back(std::string const& key, bool commit, std::function<void(error_code, bool)> done)
    {
        std::vector<detail::sql_statement> all;
        all.push_back({fails_on_a_standby});
        all.push_back({which_database});
        if (auto const promised = promised_.find(key); promised != promised_.end())
            all.push_back({fate, {promised->second}});
        connections_->ask(std::move(all), [this, key, commit, done = std::move(done)](
                                              error_code ec, detail::sql_answer const& a) {
            if (ec || !a.error.empty())
                return done(ec ? ec : error_of(a), true);
            promised_.erase(key);
            identify(a.rows[0]);
            done({}, a.rows.size() == 1 || a.rows[1] != (commit ? "aborted" : "committed"));
        });
    }

    /// Queries a transaction's outcome by its number; NULL if it is too old. A database that was
    /// set back may not have reached that number.
    static constexpr char const* fate =
        "SELECT CASE WHEN $1::bigint < txid_current() THEN txid_status($1::bigint) "
        "ELSE 'aborted' END";

    /// Returns no row. A standby lists no prepared transactions although it has them, so perdure would forget their decisions.
    static constexpr char const* fails_on_a_standby =
        "SELECT 1 WHERE CASE WHEN pg_is_in_recovery() THEN txid_current() < 0 END";

    /// Whether an error is transient, such as a deadlock, a lock timeout or a server that stops.
    static bool is_passing(std::string_view state)
    {
        static constexpr std::string_view classes = "40 53 55 57 58";
        static constexpr std::string_view no_prepared_transactions = "55000";
        return state == detail::read_only ||
               (state.size() == 5 && state != no_prepared_transactions &&
                classes.find(state.substr(0, 2)) != classes.npos);
    }
    /// The error code for a failed statement that does not depend on the user's changes.
    static error_code error_of(detail::sql_answer const& a)
    {
        if (a.error.empty())
            return {};
        // Without the message, which may contain a transaction's key: see explained().
        if (a.state == "42501")
            return detail::explained(make_error_code(boost::system::errc::permission_denied),
                                     "PostgreSQL lets only the user who prepared a transaction, or "
                                     "a superuser, end it; connect as that user");
        return detail::explained(errc::unavailable, "PostgreSQL failed a statement with SQLSTATE " +
                                                        a.state + "; see the server's log");
    }

    /// In milliseconds; 0: none.
    static std::int64_t lock_timeout(std::chrono::nanoseconds silence_max)
    {
        auto const half = silence_max / std::chrono::milliseconds(2) + 1;
        return half > (std::numeric_limits<std::int32_t>::max)() ? 0 : half;
    }

    static postgresql_options const& checked(postgresql_options const& o)
    {
        detail::option_check const require{"postgresql_options::"};
        require(o.connections != 0, "connections", 0, "at least 1");
        require(o.silence_max.count() > 0, "silence_max", "not positive",
                "a database needs time to answer");
        return o;
    }

    using value = std::optional<std::string>;

    static value text(std::nullptr_t) { return {}; }
    static value text(char const* t) { return t ? value(t) : value(); }
    static value text(std::string_view t) { return value(t); }
    template <class T>
    static value text(std::optional<T> const& t)
    {
        return t ? text(*t) : value();
    }
    static value text(std::integral auto n)
    {
        if constexpr (std::same_as<decltype(n), bool>)
            return n ? "true" : "false";
        else if constexpr (std::same_as<decltype(n), char>)
            return std::string(1, n);
        else
            return std::to_string(n);
    }
    static value text(std::floating_point auto n)
    {
        if (std::isnan(n))
            return "NaN"; // Only C++ would print a sign for NaN.
        char digits[64];
        // The shortest digits of a float would give another value in a column of doubles.
        std::common_type_t<decltype(n), double> const exact = n;
        return std::string(digits, std::to_chars(digits, digits + sizeof digits, exact).ptr);
    }

    /// Sets a lock timeout below ours, so that the database cannot prepare after we have given up.
    std::string give_up_;
    std::function<void(std::string const&)> on_refusal_;
    /// The database's transaction numbers, by the keys of prepared changes whose end this object
    /// has not seen.
    std::map<std::string, std::string> promised_;
    std::uint64_t identity_ = 0; ///< Of the last answer; 0 if that needs no check.
    std::shared_ptr<detail::postgresql_connections> connections_;
};

} // namespace perdure

#endif
