// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_LOG_CONSUMER_HPP
#define PERDURE_WAL_LOG_CONSUMER_HPP

#include <perdure/detail/bad_value.hpp>
#include <perdure/fwd.hpp>
#include <perdure/wal/detail/read/consumer_file.hpp>
#include <perdure/wal/log_tailer.hpp>

#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <utility>

namespace perdure {

/// Which log a basic_log_consumer reads, and under which name.
struct log_consumer_options {
    /// The log's wal_options::directory. If it is missing or has no log yet, the consumer waits for one.
    std::string directory{};
    /// 1 to 64 of a-z, 0-9, '_' and '-'. Each name has its own place, and gets every record.
    std::string name{};
    /// A place that you have stored in your own transaction. It wins over the committed one, which
    /// then only decides what the log may delete. async_next() commits it, once the log has confirmed it.
    std::optional<reader_place> after{};
    /// As in log_tailer_options.
    /// Too high: records arrive late where the system does not wake the reader.
    /// Too low: an idle or busy reader takes more processor time.
    std::chrono::milliseconds poll_interval{10};
    log_packing packing{}; ///< As in log_tailer_options.
    std::string type{};    ///< As in log_tailer_options.
};

/// @throws std::invalid_argument that names the field, its value and the rule.
inline void validate(log_consumer_options const& o)
{
    detail::option_check const require{"log_consumer_options::"};
    require(!o.directory.empty(), "directory", "empty", "name the directory of a log");
    require(detail::is_consumer_name(o.name), "name", '\'' + o.name + '\'',
            detail::consumer_name_rule);
}

/** A tailer with a name and a committed place (an offset), in the writer's process or in another.
 *
 *      log_consumer orders(io, {.directory = "outbox", .name = "mailer"});
 *      co_await orders.async_open();
 *      for (;;) {
 *          co_await orders.async_next();
 *          for (auto const& record : orders.records())
 *              co_await send(record.bytes);
 *          co_await orders.async_commit();
 *      }
 *
 *  After a restart it continues after its last commit, so it gets each record at least once. For
 *  exactly once, store place() together with the records' effect, and pass it as `after`.
 *
 *  From its first opening on, the log keeps the records after its place, even while neither side
 *  runs. `perdure-inspect consumers` removes a consumer that you no longer need.
 *
 *  It must be able to write `consumers/NAME.place` in the log's directory, and to create that file
 *  unless wal_options::consumers declares it.
 *
 *  @par Destroying     frees the name, once the operations that were started have ended.
 *  @par Thread safety  from get_executor().
 */
template <class World>
class basic_log_consumer : public basic_log_tailer<World> {
    using core = typename basic_log_tailer<World>::core;
    using place_file = detail::consumer_file<detail::any_files>;

public:
    /// On an execution context, an executor or a World. It reads nothing yet.
    /// @throws std::invalid_argument, see validate.
    template <world_source<World> Source>
    basic_log_consumer(Source&& where, log_consumer_options options)
        : basic_log_tailer<World>(std::forward<Source>(where), tailer_options(options)),
          name_(std::move(options.name)),
          after_(options.after)
    {
        this->me_->may_read = false;
    }

    /** Takes the name, and finds its place. A new name begins with the oldest record in the files.
     *
     *  It waits until the log's directory exists, and prints a line to standard error after 5 s.
     *  The first async_next() compares the place with the log. Before the opening, it fails with closed.
     *
     *  @par Completion signature        void(error_code)
     *  @par Errors                      locked: another object has the name. checksum_mismatch: the
     *                                   place is damaged. already_open, unsupported_version, the
     *                                   system's, or for a new name no_space and those of async_next().
     *                                   You may try again.
     *  @par Per-operation cancellation  terminal, partial, total: until it has found the directory.
     *  @par Executor                    the handler's associated executor, else get_executor().
     */
    template <asio::completion_token_for<void(error_code)> Token = asio::deferred_t>
    [[nodiscard]] auto async_open(Token&& token = {})
    {
        return asio::async_initiate<Token, void(error_code)>(
            detail::initiation(this->me_.shared(),
                               [](auto handler, std::shared_ptr<core> me, request wanted) {
                                   auto ex = me->executor_of(handler);
                                   opening<decltype(handler)>{
                                       {std::move(me), std::move(handler), std::move(ex)},
                                       std::move(wanted)}();
                               }),
            token, request{file_, name_, after_});
    }

    /** Stores a place durably, and lets the log delete the records up to it. It needs no disk space,
     *  except on a file system that copies on write. It may run beside async_next().
     *
     *  @par Completion signature        void(error_code)
     *  @par Errors                      closed: it is not open. no_such_file_or_directory: its file was
     *                                   removed or replaced, so open a new object. The system's: either
     *                                   place may count after a restart, and you may commit again.
     *  @par Per-operation cancellation  terminal, partial, total: before it has begun.
     *  @par Executor                    the handler's associated executor, else get_executor().
     */
    template <asio::completion_token_for<void(error_code)> Token = asio::deferred_t>
    [[nodiscard]] auto async_commit(reader_place const& place, Token&& token = {})
    {
        return this->me_->world.async_file_job(
            [shared = file_, place](detail::any_files& files, error_code& ec) mutable {
                auto const file = std::exchange(shared, {});
                if (file->is_open())
                    file->commit(place, ec);
                else
                    ec = errc::closed;
                if (!ec)
                    file->check_name(files, ec);
            },
            std::forward<Token>(token));
    }
    /// The same for place(), and so for all records that were read. Not while another call is under way.
    template <asio::completion_token_for<void(error_code)> Token = asio::deferred_t>
    [[nodiscard]] auto async_commit(Token&& token = {})
    {
        return async_commit(this->place(), std::forward<Token>(token));
    }

private:
    static log_tailer_options tailer_options(log_consumer_options const& o)
    {
        validate(o);
        return {o.directory, std::nullopt, o.poll_interval, o.packing, o.type, o.after};
    }

    struct request {
        std::weak_ptr<place_file> file;
        std::string name;
        std::optional<reader_place> after;
    };

    // Opens the consumer, and tries again after a pause while the directory is missing.
    template <class Handler>
    struct opening : detail::log_operation<core, Handler> {
        using detail::log_operation<core, Handler>::me;
        request wanted;

        // The beginning, or the end of a pause.
        void operator()(error_code const& paused = {})
        {
            if (paused)
                return this->finish(paused);
            auto& c = *me; // This operation owns it, and outlives the job.
            auto job = [&c, shared = wanted.file.lock(), wanted = wanted](detail::any_files& files,
                                                                          error_code& ec) mutable {
                auto const file = std::exchange(shared, {});
                if (!file)
                    ec = asio::error::operation_aborted;
                else if (file->is_open())
                    ec = errc::already_open;
                else if (c.find_directory(files))
                    open(files, c, *file, wanted, ec);
                return c.has_directory;
            };
            c.world.async_file_job(std::move(job), std::move(*this));
        }
        void operator()(error_code ec, bool has_directory)
        {
            if (!has_directory)
                ec = this->unless_cancelled(ec);
            if (ec || has_directory)
                return this->finish(ec);
            auto& c = *me;
            c.report_absence();
            c.timer.expires_after(c.poll_interval);
            c.timer.async_wait(std::move(*this));
        }
    };

    static void open(detail::any_files& files, core& c, place_file& file, request const& wanted,
                     error_code& ec)
    {
        take_name(files, c.tail, file, wanted.name, wanted.after, ec);
        c.may_read = !ec;
        if (ec)
            return file.close();
        if (wanted.after != c.tail.place() || wanted.after->last <= file.place().last)
            return;
        // The program commits only after a record, but on a full volume no record comes before the
        // log may delete some. An unconfirmed place might free records that nobody has read.
        c.on_confirmed = [weak = wanted.file, after = *wanted.after, stored = file.place()] {
            error_code failed;
            if (auto const f = weak.lock(); f && f->place() == stored)
                f->commit(after, failed);
            return !failed;
        };
    }

    static void take_name(detail::any_files& files, detail::log_tail& tail, place_file& file,
                          std::string const& name, std::optional<reader_place> const& after,
                          error_code& ec)
    {
        auto const& directory = tail.directory();
        std::optional<reader_place> oldest;
        file.lock(files, directory, name, ec);
        if (ec == boost::system::errc::no_such_file_or_directory) {
            oldest = tail.oldest_place(files, ec);
            if (ec)
                return;
            detail::create_consumer(files, directory, name, after.value_or(*oldest), ec);
            if (!ec)
                file.lock(files, directory, name, ec);
        }
        if (!ec)
            file.read(ec);
        if (!ec && after && after->last < file.place().last) // The log must keep more again.
            file.commit(*after, ec);
        ec = detail::explained(ec,
                               '\'' + detail::consumer_path(directory, name) + '\'' +
                                   (ec == errc::checksum_mismatch ? detail::how_to_continue : ""));
        if (ec || after)
            return;
        // A trim from before this opening may be under way, so a new name takes what it then finds.
        if (file.place() != oldest || oldest == reader_place())
            tail.resume_after(file.place());
        else
            tail.expect(*oldest);
    }

    std::string name_;
    std::optional<reader_place> after_;
    // Jobs share it only until they have run, so a successor's opening finds the name free.
    std::shared_ptr<place_file> file_ = std::make_shared<place_file>();
};

} // namespace perdure

#endif
