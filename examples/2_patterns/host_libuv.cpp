// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* A libuv program watches a peer, and counts its departures in a durable state. perdure runs on a
 * loop_thread, and wakes libuv when it has a result. Neither loop polls. Prints
 *
 *   node 2 is up
 *   node 2 is down
 *   departures on disk: 1
 *
 * The count grows with each run.
 */

#include <perdure/detector/heartbeats.hpp>
#include <perdure/durable.hpp>
#include <perdure/world/loop_thread.hpp>

#include <boost/asio/post.hpp>

#include <cstdlib>
#include <functional>
#include <iostream>
#include <mutex>
#include <stdexcept>
#include <utility>
#include <uv.h>
#include <vector>

namespace asio = boost::asio;

/// Takes results from perdure's thread to libuv's.
class mailbox {
public:
    explicit mailbox(uv_loop_t* loop)
    {
        wake_.data = this;
        auto const woken = [](uv_async_t* a) { static_cast<mailbox*>(a->data)->deliver(); };
        if (int const failed = uv_async_init(loop, &wake_, woken))
            throw std::runtime_error(uv_strerror(failed));
    }
    void close() { uv_close(reinterpret_cast<uv_handle_t*>(&wake_), nullptr); }

    /// A handler that calls `f(ec, results...)` on libuv's thread.
    //[ bridge
    auto to(auto f)
    {
        return [this, f](perdure::error_code ec, auto const&... results) {
            std::lock_guard const lock(mutex_);
            ready_.emplace_back([=] { f(ec, results...); });
            uv_async_send(&wake_);
        };
    }
    //]

private:
    void deliver() // libuv may merge several wake-ups into one.
    {
        std::unique_lock lock(mutex_);
        auto const all = std::exchange(ready_, {});
        lock.unlock();
        for (auto const& f : all)
            f();
    }

    uv_async_t wake_{};
    std::mutex mutex_;
    std::vector<std::function<void()>> ready_;
};

struct counter {
    long value = 0;
    long apply(long by) { return value += by; }
    void serialize(auto& archive, unsigned) { archive& value; }
};

perdure::heartbeats::options_type node(perdure::node_id self)
{
    auto const here = asio::ip::address_v4::loopback();
    return {.cluster = perdure::id_of("libuv"),
            .node = self,
            .peers = {{1, {here, 7161}}, {2, {here, 7162}}}};
}

void exit_on(perdure::error_code ec)
{
    if (!ec)
        return;
    std::cerr << ec.what() << '\n';
    std::_Exit(1);
}

/// Its functions run on libuv's thread.
struct service {
    mailbox back{uv_default_loop()};
    perdure::loop_thread loop;
    perdure::durable<counter, long> departures{loop.get_executor(), {.directory = "departures"}};
    perdure::heartbeats self{loop.get_executor(), node(1)};
    perdure::heartbeats peer{loop.get_executor(), node(2)}; // Usually in another process.
    perdure::loop_thread::join_guard joins{loop};           // In case of an exception.

    void start()
    {
        asio::post(loop.get_executor(), [this] { // Only async_ functions work on any thread.
            self.open();
            peer.open();
        });
        departures.async_open(back.to([this](perdure::error_code ec, auto const&) {
            exit_on(ec);
            watch();
        }));
    }
    void watch()
    {
        self.async_wait_event(back.to([this](perdure::error_code ec, perdure::peer_event const& e) {
            exit_on(ec);
            if (e.change == perdure::peer_change::down)
                return count(e.node);
            if (e.change == perdure::peer_change::up) {
                std::cout << "node " << e.node << " is up\n";
                asio::post(loop.get_executor(), [this] { peer.leave(); });
            }
            watch();
        }));
    }
    void count(perdure::node_id gone)
    {
        std::cout << "node " << gone << " is down\n";
        departures.async_execute(1, back.to([this](perdure::error_code ec, long sum) {
            exit_on(ec);
            std::cout << "departures on disk: " << sum << '\n';
            stop();
        }));
    }
    void stop()
    {
        departures.async_close(back.to([this](perdure::error_code ec) {
            exit_on(ec);
            loop.join(); // After this, no handler uses the mailbox.
            back.close();
        }));
    }
};

int main()
{
    service s;
    s.start();
    uv_run(uv_default_loop(), UV_RUN_DEFAULT);
    return uv_loop_close(uv_default_loop());
}
