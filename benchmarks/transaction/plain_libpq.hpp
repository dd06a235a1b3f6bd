// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BENCHMARKS_TRANSACTION_PLAIN_LIBPQ_HPP
#define PERDURE_BENCHMARKS_TRANSACTION_PLAIN_LIBPQ_HPP

#include <array>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdio>
#include <cstdlib>
#include <fcntl.h>
#include <initializer_list>
#include <libpq-fe.h>
#include <string>
#include <thread>
#include <unistd.h>
#include <vector>

namespace benchmark {

/* Ordered two-phase commit, written directly on libpq. Each thread has a connection to both
 * databases. It prepares one after the other, appends the decision to a
 * file, syncs that, and commits both concurrently.
 */
class plain_libpq {
public:
    enum class style {
        usual,   ///< One call for each statement, with parameters.
        batched, ///< One text up to the prepare, with the values pasted in.
        /// One pipeline, with parameters, timeouts and a reset of the session. perdure promises these,
        /// so this form is its limit.
        guarded
    };

    plain_libpq(std::string const& a, std::string const& b, std::size_t threads,
                std::string const& file)
        : connections_(threads),
          decisions_(::open(file.c_str(), O_WRONLY | O_CREAT | O_APPEND, 0600))
    {
        require(decisions_ >= 0, "cannot create the file of decisions");
        for (auto& both : connections_)
            both = {PQconnectdb(a.c_str()), PQconnectdb(b.c_str())};
    }
    plain_libpq(plain_libpq const&) = delete;
    plain_libpq& operator=(plain_libpq const&) = delete;
    ~plain_libpq()
    {
        for (auto const& both : connections_)
            for (auto* const c : both)
                PQfinish(c);
        ::close(decisions_);
    }

    /// Transfers a second. Callers beyond the number of threads would wait for a thread.
    double rate(style how, int transfers, std::size_t callers, int rows) const
    {
        auto const from = std::chrono::steady_clock::now();
        std::atomic<int> next{0};
        std::vector<std::thread> threads;
        for (std::size_t i = 0; i != callers && i != connections_.size(); ++i)
            threads.emplace_back([&, i] {
                for (int n = next++; n < transfers; n = next++)
                    transfer(how, connections_[i], std::to_string(n), n % rows);
            });
        for (auto& t : threads)
            t.join();
        return transfers /
               std::chrono::duration<double>(std::chrono::steady_clock::now() - from).count();
    }

private:
    static void require(bool holds, char const* problem)
    {
        if (holds)
            return;
        std::fprintf(stderr, "the peer failed: %s\n", problem);
        std::_Exit(1);
    }
    static void send(PGconn* c, std::string const& statements)
    {
        bool const is_sent = PQsendQuery(c, statements.c_str()) != 0;
        require(is_sent, PQerrorMessage(c));
    }
    static void wait(PGconn* c)
    {
        while (auto* const r = PQgetResult(c)) {
            auto const status = PQresultStatus(r);
            require(status == PGRES_COMMAND_OK || status == PGRES_TUPLES_OK,
                    PQresultErrorMessage(r));
            PQclear(r);
        }
    }

    static void send_change(PGconn* c, std::string const& cents, std::string const& row)
    {
        std::array const values{cents.c_str(), row.c_str()};
        require(PQsendQueryParams(c, "UPDATE account SET cents = cents + $1 WHERE id = $2", 2,
                                  nullptr, values.data(), nullptr, nullptr, 0) != 0,
                "cannot send a change");
    }
    static void add_to_pipeline(PGconn* c, std::initializer_list<char const*> statements)
    {
        for (auto const* const s : statements)
            require(PQsendQueryParams(c, s, 0, nullptr, nullptr, nullptr, nullptr, 0) != 0, s);
    }

    static void prepare_guarded(PGconn* c, std::string const& name, std::string const& cents,
                                std::string const& row)
    {
        auto const before = {"BEGIN", "SET LOCAL lock_timeout = 5001",
                             "SET LOCAL statement_timeout = 10001"};
        auto const last = "PREPARE TRANSACTION " + name;
        auto const after = {
            "SET CONSTRAINTS ALL IMMEDIATE", "SET SESSION AUTHORIZATION DEFAULT", "RESET ALL",
            "SELECT pg_advisory_unlock_all(), set_config('role', 'none', false), txid_current()",
            last.c_str()};
        PQenterPipelineMode(c);
        add_to_pipeline(c, before);
        send_change(c, cents, row);
        add_to_pipeline(c, after);
        PQpipelineSync(c);
        for (auto left = before.size() + 1 + after.size(); left != 0; --left)
            wait(c);
        PQclear(PQgetResult(c));
        require(PQexitPipelineMode(c) != 0, "results are left in the pipeline");
    }

    static void prepare(style how, PGconn* c, std::string const& name, std::string const& cents,
                        std::string const& row)
    {
        if (how == style::guarded)
            return prepare_guarded(c, name, cents, row);
        if (how == style::batched) {
            send(c, "BEGIN; UPDATE account SET cents = cents + " + cents + " WHERE id = " + row +
                        "; PREPARE TRANSACTION " + name);
            return wait(c);
        }
        send(c, "BEGIN");
        wait(c);
        send_change(c, cents, row);
        wait(c);
        send(c, "PREPARE TRANSACTION " + name);
        wait(c);
    }

    void transfer(style how, std::array<PGconn*, 2> const& both, std::string const& id,
                  int row) const
    {
        auto const name = [&](PGconn* c) { return (c == both[0] ? "'a" : "'b") + id + '\''; };
        for (auto* const c : both)
            prepare(how, c, name(c), c == both[0] ? "-1" : "1", std::to_string(row));
        auto const line = id + '\n';
        require(::write(decisions_, line.data(), line.size()) > 0 && ::fdatasync(decisions_) == 0,
                "cannot write a decision");
        for (auto* const c : both)
            send(c, "COMMIT PREPARED " + name(c));
        for (auto* const c : both)
            wait(c);
    }

    std::vector<std::array<PGconn*, 2>> connections_;
    int decisions_;
};

} // namespace benchmark

#endif
