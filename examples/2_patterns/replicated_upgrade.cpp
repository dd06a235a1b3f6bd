// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* Three processes count together, and are upgraded one by one meanwhile. In the second release,
 * each command also carries a reason.
 *
 *   g++ -DRELEASE=1 ... -o first; g++ -DRELEASE=2 ... -o second
 *   first 1 & first 2 & first 3 &      then stop one after the other, and start `second` in its place
 *
 * replicated_upgrade.sh does so. Each prints lines such as `count 17, 0 with a reason`.
 */

#include <perdure/replicated.hpp>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/signal_set.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/serialization/version.hpp>

#include <cstdlib>
#include <exception>
#include <iostream>
#include <string>

#ifndef RELEASE
#define RELEASE 2
#endif

struct add {
    long by = 0;
#if RELEASE == 2
    std::string why;
#endif
    void serialize(auto& archive, [[maybe_unused]] unsigned version)
    {
        archive& by;
#if RELEASE == 2
        if (version >= 1)
            archive& why;
        else // Without this, a command with a reason is refused until all members are upgraded.
            perdure::unsaved(archive, why);
#endif
    }
};
#if RELEASE == 2
BOOST_CLASS_VERSION(add, 1)
#endif

struct counter {
    long value = 0, with_a_reason = 0;
    long apply(add const& a)
    {
#if RELEASE == 2
        with_a_reason += !a.why.empty();
#endif
        return value += a.by;
    }
    void serialize(auto& archive, unsigned) { archive& value& with_a_reason; }
};

namespace asio = boost::asio;

asio::awaitable<void> count(asio::io_context& io, perdure::member_id self)
{
    perdure::replicated<counter, add> total(
        io, {.directory = "counter-" + std::to_string(self),
             .self = self,
             .members = {{1, "127.0.0.1:7021"}, {2, "127.0.0.1:7022"}, {3, "127.0.0.1:7023"}}});
    co_await total.async_open();
    bool stopping = false;
    asio::signal_set signals(io, SIGINT, SIGTERM);
    signals.async_wait([&](boost::system::error_code ec, int) {
        if (!ec) // After an exception, the wait is cancelled and `stopping` is gone.
            stopping = true;
    });
    for (asio::steady_timer pause(io); !stopping;) {
#if RELEASE == 2
        add const one{1, "it is upgraded"};
#else
        add const one{1};
#endif
        auto const now = co_await total.async_execute(one);
        std::cout << "count " << now << ", " << total.state().with_a_reason << " with a reason"
                  << std::endl;
        pause.expires_after(std::chrono::milliseconds(50));
        co_await pause.async_wait(asio::deferred);
    }
    co_await total.async_close(); // The others continue without a pause.
}

int main(int argc, char** argv)
{
    asio::io_context io;
    auto const self = argc == 2 ? std::atoi(argv[1]) : 1;
    asio::co_spawn(io, count(io, static_cast<perdure::member_id>(self)),
                   [&](std::exception_ptr const& e) {
                       io.stop();
                       if (e)
                           std::rethrow_exception(e);
                   });
    io.run();
}
