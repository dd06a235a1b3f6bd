// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_WRITE_LOG_REPLAY_HPP
#define PERDURE_WAL_DETAIL_WRITE_LOG_REPLAY_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/wal/detail/format/directory_source.hpp>
#include <perdure/wal/detail/read/log_reader.hpp>
#include <perdure/wal/detail/recover/log_reading.hpp>
#include <perdure/wal/detail/write/log_engine.hpp>
#include <perdure/wal/detail/write/unproven_end.hpp>
#include <perdure/world/detail/run_on.hpp>

#include <boost/asio/error.hpp>

#include <algorithm>
#include <cstddef>
#include <memory>
#include <span>
#include <utility>

namespace perdure::detail {

/* Reads a log off the loop, a piece at a time, and passes each piece to a visitor on the loop. A
 * hold keeps trims away from the records that it has yet to read.
 */
template <class Log>
class log_replay : public std::enable_shared_from_this<log_replay<Log>> {
public:
    log_replay(std::shared_ptr<Log> log, position from, std::unique_ptr<record_visitor> visitor,
               log_engine::position_handler handler, asio::any_io_executor executor)
        : log_(std::move(log)),
          visitor_(std::move(visitor)),
          handler_(std::move(handler)),
          executor_(std::move(executor)),
          cuts_(log_->locked()->keeping().cuts()),
          unwritten_(log_->unwritten()),
          unproven_(unwritten_ ? unproven_end(unwritten_->log())
                               : unproven_end(log_->locked()->writing())),
          reader_(log_->chain(), from, log_->options().packing),
          next_(from)
    {
    }

    void start()
    {
        error_code ec;
        if (!log_->refuses_to_read(next_, ec))
            hold_ = log_->hold(next_, "replay", ec);
        if (ec)
            finish(ec);
        else
            read();
    }

private:
    // Completes the handler if the visitor throws. The exception continues to the loop.
    struct abort_guard {
        log_replay* of;
        ~abort_guard()
        {
            if (of)
                of->finish(asio::error::operation_aborted);
        }
    };

    void read()
    {
        log_->world().file_job(
            [this, directory = log_->directory()](any_files& files, error_code& ec) {
                return read_piece(files, directory, ec);
            },
            [self = this->shared_from_this()](error_code ec, bool more) {
                self->pass_on(ec, more);
            });
    }

    // Off the loop. Returns false at the end.
    bool read_piece(any_files& files, std::string const& directory, error_code& ec)
    {
        directory_source source(files, directory);
        reader_.seek(source);
        if (reader_.advance(source, ec))
            return true;
        unproven_.judge(reader_, ec);
        if (ec || !unwritten_ || next_ > unwritten_->log().last)
            return false;
        salvaged_ = unwritten_->salvaged(files, next_, ec);
        // Recovery has read these records, so only the system's cache held them.
        if (ec == errc::checksum_mismatch)
            ec = make_error_code(boost::system::errc::resource_unavailable_try_again);
        return true;
    }

    void pass_on(error_code ec, bool more)
    {
        uncut_ = log_->locked()->keeping().last_uncut(cuts_);
        if (more && !ec) {
            abort_guard guard{this};
            reader_.visit([this](position at, std::span<std::byte const> r) { visit(at, r); });
            std::span<std::byte const> rest(salvaged_.bytes);
            for (auto const& e : salvaged_.extents)
                visit(e.at, std::exchange(rest, rest.subspan(e.size)).first(e.size));
            guard.of = nullptr;
        }
        if (log_->is_stopped())
            return finish(asio::error::operation_aborted);
        if (next_ > uncut_ && next_ - 1 > uncut_)
            return finish(errc::log_truncated);
        if (!ec)
            next_ = (std::max)({next_, reader_.next_position(), salvaged_.last + 1});
        if (next_ > uncut_) { // The rest is cut off, so an error in reading it does not count.
            next_ = uncut_ + 1;
            return finish({});
        }
        if (!more || ec || !visitor_->wants_more())
            return finish(ec);
        log_->move_hold(hold_, next_);
        read();
    }

    void visit(position at, std::span<std::byte const> record)
    {
        // The objects that the visitor uses may be gone with the log, even by its own doing.
        if (log_->is_stopped() || at > uncut_)
            return;
        visitor_->visit(at, record);
        next_ = at + 1;
    }

    void finish(error_code ec)
    {
        if (hold_ != 0)
            log_->release(hold_);
        run_on(executor_, [h = std::move(handler_), ec, at = next_]() mutable { h(ec, at); });
    }

    std::shared_ptr<Log> log_;
    std::unique_ptr<record_visitor> visitor_;
    log_engine::position_handler handler_;
    asio::any_io_executor executor_;
    std::size_t cuts_;             // The number of truncations that reader_'s chain reflects.
    position uncut_ = ~position{}; // The last position that later ones have left.
    std::shared_ptr<log_reading<any_files>> unwritten_; // Only between the steps of an opening.
    unproven_end unproven_;
    log_reader reader_;
    record_copies salvaged_;
    position next_; // After the last record that was passed on.
    log_holds::id hold_ = 0;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
