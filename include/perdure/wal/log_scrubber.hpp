// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_LOG_SCRUBBER_HPP
#define PERDURE_WAL_LOG_SCRUBBER_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/bad_value.hpp>
#include <perdure/fwd.hpp>
#include <perdure/wal/basic_wal.hpp>
#include <perdure/wal/detail/format/directory_source.hpp>
#include <perdure/wal/detail/read/log_operation.hpp>
#include <perdure/wal/detail/repair/scrub.hpp>
#include <perdure/wal/detail/write/log_view.hpp>
#include <perdure/world/detail/initiation.hpp>
#include <perdure/world/detail/owned_engine.hpp>

#include <boost/asio/associated_cancellation_slot.hpp>
#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/bind_executor.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/cancellation_type.hpp>
#include <boost/asio/post.hpp>
#include <boost/assert.hpp>

#include <chrono>
#include <memory>
#include <utility>

namespace perdure {

/// How fast a scrubber reads.
struct scrub_options {
    /// How fast it reads. At least 1 KiB a second.
    /// Too high: the scrub slows the log's writes. Too low: damage is found late.
    std::uint64_t bytes_per_second = 4u * 1024 * 1024;
};

/** Reads what a log wrote long ago and verifies it, slowly, so that bits that rotted are found while
 *  other copies of them exist, and not when they are needed.
 *
 *      basic_log_scrubber scrubber(log, {.bytes_per_second = 1 << 20});
 *      auto report = co_await scrubber.async_pass();
 *      if (!report.damages.empty()) ...   // fetch report.suspect() from another copy
 *
 *  A pass reads the segments before the one that was in use when it began. It repairs nothing: the log goes on, and a replay
 *  of the damaged records will say acknowledged_data_lost. Reads go through the system's cache: what is
 *  cached there is verified in the cache, not on the disk, so let a pass take longer than pages stay.
 *
 *  @par Destroying     ends a pass under way with operation_aborted. Scrubber, log and loop may go in
 *                      any order.
 *  @par Thread safety  from the log's executor.
 */
template <class World>
class basic_log_scrubber {
public:
    using executor_type = typename detail::executor_of_world<World>::type;

    /// @throws std::invalid_argument for a rate below 1 KiB a second.
    explicit basic_log_scrubber(basic_wal<World>& log, scrub_options options = {})
        : me_(std::make_shared<core>(log.engine_.shared(), options))
    {
        if (options.bytes_per_second < 1024)
            detail::throw_bad_value("scrub_options::bytes_per_second", options.bytes_per_second,
                                    "at least 1024");
    }
    basic_log_scrubber(basic_log_scrubber&&) noexcept = default;
    basic_log_scrubber& operator=(basic_log_scrubber&&) noexcept = default;

    executor_type get_executor() const { return detail::unerased<executor_type>(me_->log->executor()); }

    /** One pass.
     *
     *  @par Completion signature        void(error_code, scrub_report): what was found, also with an
     *                                   error, up to there.
     *  @par Errors                      closed; or the system's. Damage is not one: it is reported.
     *                                   A missing segment and an I/O error count as damage.
     *  @par Per-operation cancellation  terminal, partial, total: the pass ends.
     *  @par Executor                    the handler's associated executor, else get_executor().
     *  Precondition: no other pass is under way.
     */
    template <asio::completion_token_for<void(error_code, scrub_report)> Token = asio::deferred_t>
    [[nodiscard]] auto async_pass(Token&& token = {})
    {
        return asio::async_initiate<Token, void(error_code, scrub_report)>(
            detail::initiation(
                me_.shared(),
                [](auto handler, std::shared_ptr<core> me) {
                    BOOST_ASSERT(!me->busy && "one pass at a time");
                    me->busy = true;
                    me->pass = detail::scrub_pass();
                    auto ex = basic_wal<World>::executor_of(handler, *me->log);
                    auto const pump = me->log->executor();
                    asio::post(pump,
                               step<decltype(handler)>{{me, std::move(handler), std::move(ex)}});
                }),
            token);
    }

private:
    static constexpr std::size_t chunk = 256 * 1024;

    struct core {
        std::shared_ptr<detail::log_engine> log;
        detail::log_view<detail::any_world> view{*log};
        scrub_options options;
        detail::any_world::timer timer;
        detail::scrub_pass pass;
        bool busy = false;
        bool stopped = false;

        core(std::shared_ptr<detail::log_engine> of, scrub_options o)
            : log(std::move(of)), options(o), timer(view.world())
        {
        }

        asio::any_io_executor const& executor() const noexcept { return log->executor(); }

        void abandon()
        {
            stopped = true;
            timer.cancel();
        }
    };

    // Reads a piece, waits as long as it may take, and begins anew.
    template <class Handler>
    struct step : detail::log_operation<core, Handler> {
        using detail::log_operation<core, Handler>::me;

        void operator()(error_code ec = {})
        {
            ec = this->unless_cancelled(ec);
            if (!ec && !me->log->is_open())
                ec = errc::closed;
            if (ec || !me->pass.begin(me->view.chain()))
                return finish(ec);
            auto& world = me->view.world();
            // This step owns the pass, and outlives the job.
            auto job = [pass = &me->pass, directory = me->view.directory()](
                           detail::any_files& files, error_code& read_ec) {
                detail::directory_source source(files, directory);
                return pass->read(source, chunk, read_ec);
            };
            auto const pump = me->log->executor();
            world.async_file_job(std::move(job), asio::bind_executor(pump, std::move(*this)));
        }
        // So many bytes were read.
        void operator()(error_code ec, std::size_t n)
        {
            ec = this->unless_stopped(ec);
            // A segment that was trimmed meanwhile is not missed.
            if (ec && ec != asio::error::operation_aborted && me->log->is_open() &&
                (me->pass.give_up(me->view.chain()) || me->pass.report_unreadable(ec)))
                ec = {};
            ec = this->unless_cancelled(ec);
            if (ec)
                return finish(ec);
            auto& timer = me->timer;
            timer.expires_after(std::chrono::nanoseconds(static_cast<std::int64_t>(
                1e9 * static_cast<double>(n) /
                static_cast<double>(me->options.bytes_per_second))));
            auto const pump = me->log->executor();
            timer.async_wait(asio::bind_executor(pump, std::move(*this)));
        }

        void finish(error_code ec)
        {
            auto report = me->pass.report();
            detail::log_operation<core, Handler>::finish(ec, std::move(report));
        }
    };

    detail::owned_engine<core> me_;
};

} // namespace perdure

#include <perdure/detail/restore_qt_macros.hpp>

#endif
