// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include "support/sanitized.hpp"
#include <perdure/world/system_world.hpp>

#include <boost/asio/io_context.hpp>
#include <boost/asio/thread_pool.hpp>

#include <chrono>
#include <fcntl.h>
#include <sys/wait.h>
#include <utility>

namespace asio = boost::asio;
using perdure::error_code;
using perdure::system_world;
using files = system_world::files;

// Exit codes tell how the child fared, since its own checks would be lost.
TEST_CASE("fork: after notify_fork file jobs go on in the parent and work in the child",
          "[world][asio]")
{
    asio::io_context io;
    system_world const world(io);
    int completed = 0;
    int aborted = 0;
    auto const done = [&](error_code ec) {
        ++completed;
        aborted += ec == asio::error::operation_aborted;
    };
    world.async_file_job([](files&, error_code&) {}, done);
    io.run();
    REQUIRE(completed == 1);

    io.notify_fork(asio::execution_context::fork_prepare);
    // Initiated while nothing may run: they are the parent's.
    world.async_file_job([](files&, error_code&) {}, done);
    world.async_file_job([](files&, error_code&) {}, done);
    pid_t const child = ::fork();
    if (child == 0) {
        io.notify_fork(asio::execution_context::fork_child);
        io.restart();
        io.run();
        if (completed != 3 || aborted != 2)
            ::_exit(1);
        world.async_file_job([](files&, error_code&) {}, done);
        io.restart();
        io.run();
        ::_exit(completed == 4 && aborted == 2 ? 0 : 2);
    }
    io.notify_fork(asio::execution_context::fork_parent);
    io.restart();
    io.run();
    CHECK(completed == 3);
    CHECK(aborted == 0);
    int status = -1;
    REQUIRE(::waitpid(child, &status, 0) == child);
    CHECK(status == 0);
}

TEST_CASE("fork: the parent's jobs on a borrowed pool go on", "[world][asio]")
{
    asio::thread_pool pool(1);
    asio::io_context io;
    system_world const world(io, pool.get_executor());
    int completed = 0;
    auto const done = [&](error_code ec) { completed += !ec; };
    for (int i = 0; i < 100; ++i)
        world.async_file_job([](files&, error_code&) {}, done);
    io.notify_fork(asio::execution_context::fork_prepare);
    world.async_file_job([](files&, error_code&) {}, done);
    io.notify_fork(asio::execution_context::fork_parent);
    io.run();
    CHECK(completed == 101);
}

TEST_CASE("fork: long jobs work in the child, although the parent has started their threads",
          "[world][asio]")
{
    if (sanitized) {
        WARN("skipped: sanitizers allow no new threads in the child of a process with threads");
        return;
    }
    asio::io_context io;
    auto const world = perdure::detail::erase(system_world(io)).apart();
    auto const runs_a_job = [&] {
        bool has_run = false;
        world.file_job([](perdure::detail::any_files&, error_code&) {},
                       [&](error_code ec) { has_run = !ec; });
        io.restart();
        io.run_for(std::chrono::seconds(30));
        return has_run;
    };
    REQUIRE(runs_a_job());

    io.notify_fork(asio::execution_context::fork_prepare);
    pid_t const child = ::fork();
    if (child == 0) {
        io.notify_fork(asio::execution_context::fork_child);
        ::_exit(runs_a_job() ? 0 : 1);
    }
    io.notify_fork(asio::execution_context::fork_parent);
    int status = -1;
    REQUIRE(::waitpid(child, &status, 0) == child);
    CHECK(status == 0);
}

TEST_CASE("fork: the parent keeps a job whose World is gone", "[world][asio]")
{
    asio::io_context blocking;
    asio::io_context io;
    bool has_run = false;
    system_world(io, blocking.get_executor())
        .async_file_job([](files&, error_code&) {}, [&](error_code ec) { has_run = !ec; });
    io.notify_fork(asio::execution_context::fork_prepare);
    blocking.run();
    io.notify_fork(asio::execution_context::fork_parent);
    blocking.restart();
    blocking.run();
    io.run();
    CHECK(has_run);
}

TEST_CASE("fork: a started program inherits no socket, so it cannot block a restart",
          "[world][asio]")
{
    asio::io_context io;
    system_world const world(io);
    auto const here = asio::ip::address_v4::loopback();
    error_code ec;
    system_world::datagram_socket datagrams(world);
    datagrams.open({here, 0}, ec);
    system_world::acceptor acceptor(world);
    acceptor.open({here, 0}, ec);
    REQUIRE(!ec);
    system_world::stream client(world);
    system_world::stream server(world);
    client.async_connect(acceptor.local_endpoint(ec), [](error_code) {});
    acceptor.async_accept([&](error_code, system_world::stream s) { server = std::move(s); });
    io.run();
    for (int const socket : {datagrams.native_handle(), acceptor.native_handle(),
                             client.native_handle(), server.native_handle()})
        CHECK(::fcntl(socket, F_GETFD) == FD_CLOEXEC);
}
