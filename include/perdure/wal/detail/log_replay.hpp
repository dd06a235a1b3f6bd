// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_LOG_REPLAY_HPP
#define PERDURE_WAL_DETAIL_LOG_REPLAY_HPP

#include <perdure/wal/detail/directory_source.hpp>
#include <perdure/wal/detail/log_engine.hpp>
#include <perdure/wal/log_reader.hpp>
#include <perdure/world/detail/run_on.hpp>

#include <boost/asio/error.hpp>

#include <memory>
#include <utility>

namespace perdure::detail {

/// Reads a log off the loop, a piece at a time, and shows each piece on the loop.
template <class Log>
class log_replay : public std::enable_shared_from_this<log_replay<Log>> {
public:
    log_replay(std::shared_ptr<Log> log, position from, std::unique_ptr<record_visitor> visitor,
               log_engine::position_handler handler, asio::any_io_executor executor)
        : log_(std::move(log)),
          visitor_(std::move(visitor)),
          handler_(std::move(handler)),
          executor_(std::move(executor)),
          reader_(log_->chain(), from, log_->packing())
    {
    }

    void step()
    {
        auto job = [reader = &reader_, directory = log_->directories()](any_files& files,
                                                                        error_code& ec) {
            directory_source source(files, directory);
            return reader->advance(source, ec);
        };
        log_->world().file_job(
            std::move(job),
            [self = this->shared_from_this()](error_code ec, bool more) { self->read(ec, more); });
    }

    void finish(error_code ec)
    {
        run_on(executor_, [h = std::move(handler_), ec, at = reader_.next_position()]() mutable {
            h(ec, at);
        });
    }

private:
    void read(error_code ec, bool more)
    {
        if (log_->is_stopped()) // The objects that the visitor uses may be gone too.
            return finish(asio::error::operation_aborted);
        if (!more || ec)
            return finish(ec);
        reader_.visit(
            [this](position p, std::span<std::byte const> record) { visitor_->visit(p, record); });
        step();
    }

    std::shared_ptr<Log> log_;
    std::unique_ptr<record_visitor> visitor_;
    log_engine::position_handler handler_;
    asio::any_io_executor executor_;
    log_reader reader_;
};

} // namespace perdure::detail

#endif
