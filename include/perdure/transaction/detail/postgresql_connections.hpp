// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TRANSACTION_DETAIL_POSTGRESQL_CONNECTIONS_HPP
#define PERDURE_TRANSACTION_DETAIL_POSTGRESQL_CONNECTIONS_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/error.hpp>
#include <perdure/transaction/detail/postgresql_statements.hpp>
#include <perdure/world/detail/explained.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/posix/stream_descriptor.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/redirect_error.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/system/errc.hpp>

#include <algorithm>
#include <charconv>
#include <chrono>
#include <cstddef>
#include <deque>
#include <exception>
#include <functional>
#include <libpq-fe.h>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure::detail {

/// Whether libpq's errors may quote a part of the password in this connection string. They quote the
/// text that it cannot parse, and the host, port and database, which a stray '@' or '/' shifts.
inline bool may_reveal_password(std::string const& connection)
{
    auto* const options = PQconninfoParse(connection.c_str(), nullptr);
    if (options == nullptr)
        return true;
    PQconninfoFree(options);
    auto const scheme = connection.find("://");
    if (scheme == connection.npos)
        return false;
    if (!connection.starts_with("postgres://") && !connection.starts_with("postgresql://"))
        return true; // A URI in the place of a value.
    auto const at = connection.rfind('@');
    return at != connection.npos && at != connection.find_first_of("@/", scheme + 3);
}

/// The SQLSTATE of a server that takes no changes: it is a standby, or became one.
inline constexpr std::string_view read_only = "25006";

/// One connection of libpq, whose socket the event loop watches.
class postgresql_connection : public std::enable_shared_from_this<postgresql_connection> {
public:
    using wait_type = asio::posix::stream_descriptor::wait_type;

    explicit postgresql_connection(asio::any_io_executor const& e) : socket_(e), silence_(e) {}
    postgresql_connection(postgresql_connection const&) = delete;
    postgresql_connection& operator=(postgresql_connection const&) = delete;
    ~postgresql_connection() { close(); }

    bool is_open() const noexcept { return pg_ != nullptr; }
    void close()
    {
        silence_.cancel();
        start(nullptr);
    }

    /// Sets a deadline, `d` from now, for all further waits.
    void limit(std::chrono::nanoseconds d)
    {
        silence_.expires_after(std::chrono::duration_cast<clock::duration>(d));
        limit_until(silence_.expiry());
    }
    /// Marks the connection as idle, and cancels the deadline.
    void rest()
    {
        silence_.cancel();
        rests_since_ = clock::now();
    }
    /// Whether it was idle long enough to have ended unnoticed. A server takes longer than this to
    /// restart.
    bool has_rested() const
    {
        return is_open() && clock::now() - rests_since_ > std::chrono::milliseconds(100);
    }

    /** Connects to the first host that accepts. Each host gets its share of the time, at most
     *  `connect_timeout`.
     *
     *  In non-blocking mode, libpq leaves that timeout to its caller, and cannot move on from a
     *  silent host.
     */
    asio::awaitable<error_code> open(std::string const& where, std::string& why)
    {
        start(PQconnectStart(where.c_str()));
        if (!pg_)
            co_return make_error_code(boost::system::errc::not_enough_memory);
        std::unique_ptr<PQconninfoOption, void (*)(PQconninfoOption*)> const options(
            PQconninfo(pg_), PQconninfoFree);
        auto const hosts = PQstatus(pg_) == CONNECTION_BAD ? 1 : count_hosts(options.get());
        auto const end = silence_.expiry();
        error_code ec;
        for (std::size_t host = 0; host != hosts; ++host) {
            if (hosts != 1)
                start(connect_to(host, options.get()));
            limit_until(end_of_host(options.get(), end, hosts - host));
            ec = co_await connect();
            if (!pg_) // It was closed meanwhile.
                co_return asio::error::operation_aborted;
            if (!ec)
                break;
            why += PQerrorMessage(pg_);
        }
        if (ec && may_reveal_password(where))
            why =
                "The reason is not shown, because libpq may have misread a password in that text. "
                "Put the password in single quotes, or in a URI write its @ and / as %40 and %2F";
        limit_until(end);
        if (ec)
            co_return explained(ec, "cannot connect to PostgreSQL; check the server and "
                                    "postgresql_options::connection. " +
                                        why);
        why.clear();
        // Otherwise libpq prints notices.
        PQsetNoticeReceiver(
            pg_, [](void*, PGresult const*) {}, nullptr);
        PQsetnonblocking(pg_, 1);
        PQenterPipelineMode(pg_);
        auto const questions = sql_session::questions(PQbackendPID(pg_));
        sql_answer found;
        ec = co_await ask(questions, found);
        why = found.error;
        if (ec || found.rows.size() != questions.size())
            co_return explained(ec ? ec : make_error_code(errc::unavailable),
                                "cannot read the settings of a new PostgreSQL session. " + why);
        session_ = {found.rows[0], found.rows[1], found.rows[2], found.rows[3]};
        co_return error_code();
    }
    sql_session const& session() const noexcept { return session_; }

    /// Sends the statements as one batch. After an error their outcome is unknown.
    asio::awaitable<error_code> ask(sql_batch const& all, sql_answer& answer)
    {
        if (refuse(all, answer))
            co_return error_code();
        for (auto const& s : all) {
            std::vector<char const*> values(s.values.size());
            std::ranges::transform(s.values, values.begin(),
                                   [](auto const& v) { return v ? v->c_str() : nullptr; });
            if (PQsendQueryParams(pg_, s.text.c_str(), static_cast<int>(values.size()), nullptr,
                                  values.data(), nullptr, nullptr, 0) == 0)
                co_return asio::error::connection_reset;
        }
        PQpipelineSync(pg_);
        for (int left = PQflush(pg_); left != 0; left = PQflush(pg_)) {
            if (left < 0)
                co_return asio::error::connection_reset;
            if (auto const ec = co_await wait_to_send())
                co_return ec;
        }
        for (std::size_t answered = 0;;) {
            while (skip_copied_rows() || PQisBusy(pg_) != 0) {
                if (auto const ec = co_await wait(wait_type::wait_read))
                    co_return ec;
                if (PQconsumeInput(pg_) == 0)
                    co_return asio::error::connection_reset;
            }
            if (PQstatus(pg_) == CONNECTION_BAD)
                co_return asio::error::connection_reset;
            std::unique_ptr<PGresult, void (*)(PGresult*)> const r(PQgetResult(pg_), PQclear);
            if (!r)
                continue;
            auto const status = PQresultStatus(r.get());
            if (status == PGRES_PIPELINE_SYNC)
                co_return error_code();
            if (status == PGRES_COPY_IN) { // The server fails it at the next statement.
                answer.error = "COPY FROM STDIN has no input here; use INSERT";
                close();
                co_return error_code();
            }
            // An error of libpq itself proves nothing about the statement.
            if (status == PGRES_FATAL_ERROR && !PQresultErrorField(r.get(), PG_DIAG_SQLSTATE))
                co_return asio::error::connection_reset;
            copies_ = status == PGRES_COPY_OUT;
            if (!copies_)
                note(*r, answered < all.size() && all[answered++].is_users, answer);
        }
    }
    /// Whether a transaction is left that failed.
    bool is_within() const { return pg_ && PQtransactionStatus(pg_) != PQTRANS_IDLE; }

private:
    using clock = std::chrono::steady_clock;

    void start(PGconn* pg)
    {
        if (socket_.is_open())
            socket_.release(); // It is libpq's.
        PQfinish(std::exchange(pg_, pg));
        copies_ = false;
    }

    void limit_until(clock::time_point end)
    {
        late_ = false;
        silence_.expires_at(end);
        silence_.async_wait([weak = weak_from_this()](error_code ec) {
            auto const self = weak.lock();
            if (!self || ec || clock::now() < self->silence_.expiry())
                return;
            self->late_ = true;
            self->wake();
        });
    }

    // -- hosts, which are lists in the options "host", "hostaddr" and "port"

    static std::string_view value_of(PQconninfoOption const* options, std::string_view name)
    {
        for (; options && options->keyword; ++options)
            if (options->keyword == name && options->val)
                return options->val;
        return {};
    }
    static std::size_t count_hosts(PQconninfoOption const* options)
    {
        auto const addresses = value_of(options, "hostaddr");
        auto const list = addresses.empty() ? value_of(options, "host") : addresses;
        return 1 + static_cast<std::size_t>(std::ranges::count(list, ','));
    }
    /// The deadline for one host, if `hosts` are left to try.
    static clock::time_point end_of_host(PQconninfoOption const* options, clock::time_point end,
                                         std::size_t hosts)
    {
        auto const now = clock::now();
        auto const part = (end - now) / static_cast<clock::rep>(hosts);
        int seconds = 0;
        auto const said = value_of(options, "connect_timeout");
        std::from_chars(said.data(), said.data() + said.size(), seconds);
        std::chrono::seconds const timeout(seconds);
        return now + (seconds > 0 ? (std::min<clock::duration>)(part, timeout) : part);
    }
    static PGconn* connect_to(std::size_t host, PQconninfoOption const* options)
    {
        std::map<std::string_view, std::string> one;
        for (auto const* o = options; o->keyword; ++o) {
            std::string_view const name = o->keyword;
            std::string_view value = o->val ? o->val : "";
            // One port may do for all.
            if (name == "host" || name == "hostaddr" || name == "port") {
                for (auto i = host; i != 0 && value.find(',') != value.npos; --i)
                    value.remove_prefix(value.find(',') + 1);
                value = value.substr(0, value.find(','));
            }
            one.emplace(name, value);
        }
        std::vector<char const*> names, values;
        for (auto const& [name, value] : one) {
            names.push_back(name.data());
            values.push_back(value.c_str());
        }
        names.push_back(nullptr);
        values.push_back(nullptr);
        return PQconnectStartParams(names.data(), values.data(), 0);
    }
    asio::awaitable<error_code> connect()
    {
        auto next = PGRES_POLLING_WRITING;
        while (pg_ && PQstatus(pg_) != CONNECTION_BAD && next != PGRES_POLLING_OK) {
            if (socket_.is_open())
                socket_.release();
            socket_.assign(PQsocket(pg_)); // Another one for each address that it tries.
            if (auto const ec = co_await wait(
                    next == PGRES_POLLING_READING ? wait_type::wait_read : wait_type::wait_write))
                co_return ec;
            next = PQconnectPoll(pg_);
        }
        if (PQstatus(pg_) != CONNECTION_OK)
            co_return asio::error::connection_refused;
        co_return error_code();
    }

    // -- statements

    static bool has_nul(sql_statement const& s)
    {
        auto const in = [](std::string const& t) { return t.find('\0') != t.npos; };
        return in(s.text) ||
               std::ranges::any_of(s.values, [&](auto const& v) { return v && in(*v); });
    }

    /// Whether a batch must not be sent. The answer then has the reason.
    static bool refuse(sql_batch const& all, sql_answer& answer)
    {
        for (auto const& s : all) {
            if (has_nul(s)) { // Libpq would cut the text at the NUL.
                answer.state = "22021";
                answer.error = "a text has a NUL, which PostgreSQL cannot store: in '" +
                               s.text.substr(0, s.text.find('\0')) + "' or its values";
                return true;
            }
            if (s.is_users && ends_transaction(s.text)) {
                answer.error = "a statement ended the transaction";
                return true;
            }
        }
        return false;
    }

    /// Discards the output of COPY TO STDOUT. Returns true if more must be received.
    bool skip_copied_rows()
    {
        while (copies_) {
            char* row = nullptr;
            int const size = PQgetCopyData(pg_, &row, 1);
            PQfreemem(row);
            if (size == 0)
                return true;
            copies_ = size > 0;
        }
        return false;
    }

    static void note(PGresult& r, bool is_users, sql_answer& answer)
    {
        switch (PQresultStatus(&r)) {
        case PGRES_FATAL_ERROR:
            answer.state = text(PQresultErrorField(&r, PG_DIAG_SQLSTATE));
            answer.error = text(PQresultErrorField(&r, PG_DIAG_MESSAGE_PRIMARY));
            if (answer.error.empty())
                answer.error = "SQLSTATE " + answer.state;
            // A lack of memory has the same state, and messages may be translated.
            answer.lacks_place = answer.state == "53200" &&
                                 text(PQresultErrorField(&r, PG_DIAG_SOURCE_FILE)) == "twophase.c";
            break;
        case PGRES_TUPLES_OK:
            for (int row = 0; !is_users && row != PQntuples(&r); ++row)
                for (int column = 0; column != PQnfields(&r); ++column)
                    answer.rows.emplace_back(PQgetvalue(&r, row, column));
            [[fallthrough]]; // A change with RETURNING answers by rows, too.
        case PGRES_COMMAND_OK:
            answer.last = PQcmdStatus(&r);
            answer.idle += answer.last.ends_with(" 0") && !answer.last.starts_with("SELECT") &&
                           !answer.last.starts_with("FETCH");
            break;
        default:
            break;
        }
    }
    static std::string text(char const* t) { return t ? t : ""; }

    asio::awaitable<error_code> wait(wait_type what)
    {
        error_code ec;
        co_await socket_.async_wait(what, asio::redirect_error(asio::use_awaitable, ec));
        co_return late_ ? make_error_code(errc::timed_out) : ec;
    }
    /// Waits until the socket is writable, and reads meanwhile. A server may accept nothing until
    /// its output is read.
    asio::awaitable<error_code> wait_to_send()
    {
        sends_ = true;
        socket_.async_wait(wait_type::wait_read, [weak = weak_from_this()](error_code ec) {
            if (auto const self = weak.lock(); self && !ec && self->sends_)
                self->wake();
        });
        auto const ec = co_await wait(wait_type::wait_write);
        sends_ = false;
        if (!pg_ || (ec && ec != asio::error::operation_aborted))
            co_return ec;
        wake(); // Ends the other wait.
        co_return PQconsumeInput(pg_) == 0 ? asio::error::connection_reset : error_code();
    }
    void wake()
    {
        error_code ignored;
        socket_.cancel(ignored);
    }

    PGconn* pg_ = nullptr;
    asio::posix::stream_descriptor socket_;
    asio::steady_timer silence_;
    clock::time_point rests_since_{};
    bool late_ = false;
    bool sends_ = false;
    bool copies_ = false; ///< COPY TO STDOUT is running.
    sql_session session_;
};

/// A pool of connections to one database, and the jobs that wait for it.
class postgresql_connections : public std::enable_shared_from_this<postgresql_connections> {
public:
    using handler = std::function<void(error_code, sql_answer const&)>;
    /// Makes the statements, once their connection is known.
    using script = std::function<sql_batch(sql_session const&)>;

    postgresql_connections(asio::any_io_executor e, std::string where, std::size_t most,
                           std::chrono::nanoseconds silence_max)
        : executor_(std::move(e)), where_(std::move(where)), most_(most), silence_max_(silence_max)
    {
    }

    /// Calls f later, unless it is stopped before.
    void ask(script statements, handler f)
    {
        jobs_.push_back(std::make_shared<job>(job{std::move(statements), std::move(f)}));
        start_work();
    }
    /// The same for statements that may wait for locks. They leave one of several connections free,
    /// because only a decision releases those locks.
    void change(std::string const& key, script statements, handler f)
    {
        changes_.push_back(std::make_shared<job>(job{std::move(statements), std::move(f), key}));
        start_work();
    }
    /// If a change has not started, ends it with an empty answer, calls f after that, and returns true.
    bool withdraw(std::string const& key, std::function<void()> f)
    {
        auto const at =
            std::ranges::find_if(changes_, [&](auto const& j) { return j->key == key; });
        if (at == changes_.end())
            return false;
        asio::post(executor_, [self = shared_from_this(), j = *at, f = std::move(f)] {
            if (!self->stopped_)
                j->done({}, j->answer);
            if (!self->stopped_)
                f();
        });
        changes_.erase(at);
        return true;
    }
    void stop()
    {
        stopped_ = true;
        jobs_.clear();
        changes_.clear();
        idle_.clear();
        for (auto const& c : busy_)
            c->close();
    }

private:
    using connection_ptr = std::shared_ptr<postgresql_connection>;
    struct job {
        script statements;
        handler done;
        std::string key{}; ///< Of a change.
        sql_answer answer{};
    };
    using job_ptr = std::shared_ptr<job>;

    bool may_change() const
    {
        return !changes_.empty() && (changing_ == 0 || changing_ + 1 < most_);
    }

    void start_work()
    {
        while (busy_.size() < most_ && (!jobs_.empty() || may_change())) {
            if (idle_.empty())
                idle_.push_back(std::make_shared<postgresql_connection>(executor_));
            auto const c = idle_.back();
            idle_.pop_back();
            busy_.insert(c);
            bool const is_change = jobs_.empty();
            auto& queue = is_change ? changes_ : jobs_;
            auto const j = queue.front();
            queue.pop_front();
            if (is_change)
                ++changing_;
            asio::co_spawn(executor_, run(*c, *j),
                           [self = shared_from_this(), c, j, is_change](std::exception_ptr const& e,
                                                                        error_code ec) {
                               if (is_change)
                                   --self->changing_;
                               self->finish(c, *j, e ? make_error_code(errc::unavailable) : ec);
                           });
        }
    }

    asio::awaitable<error_code> run(postgresql_connection& c, job& j)
    {
        sql_batch batch;
        sql_answer ignored;
        if (c.has_rested()) { // Checks that the connection is still alive.
            c.limit(silence_max_ / 4);
            if (co_await c.ask(batch, ignored))
                c.close();
        }
        c.limit(silence_max_);
        error_code ec;
        if (!c.is_open() && !stopped_)
            ec = co_await c.open(where_, j.answer.error);
        if (ec || stopped_)
            co_return ec;
        batch = j.statements(c.session());
        ec = co_await c.ask(batch, j.answer);
        if (!ec && c.is_within()) {
            batch.assign(1, sql_statement{"ROLLBACK"});
            c.session().append_reset(batch); // A rollback keeps the session's locks.
            auto const failed = co_await c.ask(batch, ignored);
            if (failed || !ignored.error.empty())
                c.close();
        }
        co_return ec;
    }

    /// Returns the connection first, because the handler may throw.
    void finish(connection_ptr const& c, job const& j, error_code ec)
    {
        busy_.erase(c);
        c->rest();
        if (stopped_)
            return;
        if (ec || j.answer.state == read_only) // Another host may take changes.
            c->close();
        if (c->is_open())
            idle_.push_back(c);
        // Later, so that a decision which the handler sends can overtake the waiting changes.
        asio::post(executor_, [self = shared_from_this()] { self->start_work(); });
        j.done(ec, j.answer);
    }

    asio::any_io_executor executor_;
    std::string where_;
    std::size_t most_;
    std::chrono::nanoseconds silence_max_;
    std::deque<job_ptr> jobs_;
    std::deque<job_ptr> changes_; ///< They start after all of jobs_.
    std::size_t changing_ = 0;    ///< Connections that run one of those.
    std::vector<connection_ptr> idle_;
    std::set<connection_ptr> busy_;
    bool stopped_ = false;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
