// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_NAME_LOOKUPS_HPP
#define PERDURE_WORLD_DETAIL_NAME_LOOKUPS_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/fifo.hpp>
#include <perdure/error.hpp>
#include <perdure/world/detail/any_streams.hpp>
#include <perdure/world/detail/file_job.hpp>
#include <perdure/world/detail/flusher.hpp>
#include <perdure/world/detail/run_on.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/execution_context.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/prefer.hpp>

#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <system_error>
#include <utility>

namespace perdure::detail {

/* The host names that are being looked up in an execution context.
 *
 * The system may take many seconds for a name, and cannot be stopped. So each name has a thread
 * meanwhile, and holds up no other. Concurrent requests for one name share a lookup, so there are
 * never more threads than names.
 *
 * It is a template so that only programs that look up names compile it.
 */
template <class = void>
class name_lookups final : public asio::execution_context::service {
public:
    using key_type = name_lookups;
    inline static asio::execution_context::id id;

    explicit name_lookups(asio::execution_context& context)
        : service(context), threads_(asio::use_service<flusher>(context))
    {
    }

    void add(asio::any_io_executor const& home, std::string const& host, std::string const& port,
             std::unique_ptr<resolve_operation> o)
    {
        name const n(host, port);
        // The request may join another one's lookup, so it must keep its own executor busy.
        o->executor = asio::prefer(o->executor, asio::execution::outstanding_work.tracked);
        std::unique_lock lock(mutex_);
        if (shut_down_)
            return; // Nothing can complete any more.
        auto& l = in_flight_[n];
        l.waiting.push_back(std::move(o));
        if (l.thread)
            return;
        auto const thread = l.thread = threads_.make_lane({});
        lock.unlock();
        try {
            file_job_initiation<nothing>{thread, {}, home}(
                [this, n](error_code ec, endpoints const& found) { ended(n, ec, found); },
                [n](nothing&, error_code& ec) { return ask_system(n, ec); });
        } catch (std::system_error const& e) { // No thread could be started.
            ended(n, e.code(), {});
        }
    }

private:
    using name = std::pair<std::string, std::string>; // Host and port.
    using endpoints = resolve_operation::result_type;
    struct nothing {}; // Such a job needs no files.
    struct lookup {
        std::shared_ptr<lane> thread;
        fifo<std::unique_ptr<resolve_operation>> waiting;
    };

    static endpoints ask_system(name const& n, error_code& ec)
    {
        asio::io_context here;
        auto const found = asio::ip::tcp::resolver(here).resolve(n.first, n.second, ec);
        return {found.begin(), found.end()};
    }

    void ended(name const& n, error_code ec, endpoints const& found)
    {
        std::unique_lock lock(mutex_);
        auto l = std::move(in_flight_.extract(n).mapped());
        lock.unlock();
        for (auto& o : l.waiting) {
            o->result = endpoints(found);
            auto const executor = o->executor;
            run_on(executor, [o = std::move(o), ec]() mutable { o.release()->complete(ec); });
        }
    }

    void shutdown() override
    {
        std::unique_lock lock(mutex_);
        shut_down_ = true;
        auto const dropped = std::exchange(in_flight_, {});
        lock.unlock(); // Destroying a handler may start another lookup.
        for (auto const& [unused, l] : dropped)
            if (l.thread)
                l.thread->stop(); // The thread refers to its lane until it stops.
    }

    flusher& threads_;
    std::mutex mutex_;
    std::map<name, lookup> in_flight_;
    bool shut_down_ = false;
};

template <class World>
void look_up(World const& world, std::string const& host, std::string const& port,
             std::unique_ptr<resolve_operation> o)
{
    asio::any_io_executor const home = world.get_executor();
    asio::use_service<name_lookups<>>(asio::query(home, asio::execution::context))
        .add(home, host, port, std::move(o));
}

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
