// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_PROCESS_END_HPP
#define PERDURE_DETECTOR_PROCESS_END_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/error.hpp>
#include <perdure/world/detail/system.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/async_result.hpp>
#include <boost/asio/compose.hpp>
#include <boost/asio/deferred.hpp>
#include <boost/asio/post.hpp>
#if defined(_WIN32)
#include <boost/asio/windows/object_handle.hpp>
#else
#include <boost/asio/posix/stream_descriptor.hpp>
#endif

#include <memory>
#include <utility>

namespace perdure {

namespace detail {

#if defined(_WIN32)
using process_object = asio::windows::object_handle;
#else
struct process_object : asio::posix::stream_descriptor {
    using basic_stream_descriptor::basic_stream_descriptor;
    template <class Handler>
    void async_wait(Handler&& handler)
    {
        basic_stream_descriptor::async_wait(wait_read, std::forward<Handler>(handler));
    }
};
#endif

struct process_end {
    std::shared_ptr<process_object> process;
    int pid;

    void operator()(auto& self)
    {
        error_code ec;
        auto const handle = open_process(pid, ec);
        if (!ec)
            process->assign(handle, ec);
        if (!ec) {
            auto& p = *process;
            return p.async_wait(std::move(self));
        }
        if (ec == boost::system::errc::no_such_process)
            ec = {}; // It had ended before.
        auto const on = process->get_executor();
        asio::post(on, [done = std::move(self), ec]() mutable { done.complete(ec); });
    }
    void operator()(auto& self, error_code ec) { self.complete(ec); }
};

} // namespace detail

/** Waits until the process `pid` on this machine has ended. It need not be a child process. The
 *  system reports that within a millisecond, much sooner than heartbeats can.
 *
 *  On Linux 5.3 or newer. A process that its parent has not waited for has ended, too.
 *
 *  @par Completion signature        void(error_code)
 *  @par Errors                      the system's errors, such as a lack of descriptors;
 *                                   operation_aborted
 *  @par Per-operation cancellation  terminal, partial, total.
 */
template <asio::completion_token_for<void(error_code)> Token = asio::deferred_t>
[[nodiscard]] auto async_process_end(asio::any_io_executor const& on, int pid, Token&& token = {})
{
    return asio::async_compose<Token, void(error_code)>(
        detail::process_end{std::make_shared<detail::process_object>(on), pid}, token, on);
}

} // namespace perdure

#include <perdure/detail/restore_qt_macros.hpp>

#endif
