// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* Moves a counter to another machine. A backup copies its log while it counts, and the other
 * machine continues from that copy. Here the storage is a directory; docs/backup.md shows S3.
 * Prints
 *
 *   the old machine: 1000
 *   backed up to position 1000, ...
 *   the new machine: 1001
 */

#include <perdure/backup.hpp>
#include <perdure/snapshot/directory_backend.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>

#include <exception>
#include <filesystem>
#include <iostream>
#include <random>

struct counter {
    long value = 0;
    long apply(long const& by) { return value += by; }
    void serialize(auto& archive, unsigned) { archive& value; }
};

auto far_away()
{
    return perdure::directory_backend(perdure::posix_files<>(), "far-away");
}

boost::asio::awaitable<void> count(boost::asio::io_context& io)
{
    perdure::durable<counter, long> total(io, {.directory = "old-machine"});
    co_await total.async_open();
    perdure::backup copy(io, total, far_away());
    co_await copy.async_open();
    while (total.state().value != 1000)
        co_await total.async_execute(1);
    std::cout << "the old machine: " << total.state().value << '\n';
    co_await copy.async_reach(total.applied());
    std::cout << copy.status() << '\n';
}

boost::asio::awaitable<void> go_on(boost::asio::io_context& io)
{
    perdure::durable<counter, long> total(io, {.directory = "new-machine"});
    co_await total.async_open();
    std::cout << "the new machine: " << co_await total.async_execute(1) << '\n';
}

int main()
{
    for (auto const* const directory : {"old-machine", "new-machine", "far-away"})
        std::filesystem::remove_all(directory);
    auto const run = [](auto work) {
        boost::asio::io_context io;
        boost::asio::co_spawn(io, work(io), [&](std::exception_ptr const& e) {
            if (e)
                std::rethrow_exception(e);
            io.stop();
        });
        io.run();
    };
    run(count);

    auto storage = far_away();
    perdure::error_code ec;
    perdure::restore_backup(storage, "new-machine", {}, std::random_device()(), ec);
    if (ec) {
        std::cout << "cannot be restored: " << ec.message() << '\n';
        return 1;
    }
    run(go_on);
}
