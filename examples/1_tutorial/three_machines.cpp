// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The counter on three machines, which share a secret. Make it once, and copy it to the others:
//
//   (umask 077; openssl rand -hex 32 > counter.secret)
//   three_machines 1 10.0.0.1 10.0.0.2 10.0.0.3        # 2 and 3 on the other machines

#include <perdure/replicated.hpp>
#include <perdure/secret.hpp>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/deferred.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>

#include <chrono>
#include <exception>
#include <iostream>
#include <string>
#include <vector>

namespace {

struct counter {
    long value = 0;
    long apply(long by) { return value += by; }
    void serialize(auto& archive, unsigned) { archive& value; }
};

boost::asio::awaitable<void> count(boost::asio::io_context& io, perdure::member_id self,
                                   std::vector<std::string> hosts)
{
    //[ group
    perdure::replicated<counter, long> total(
        io, {.directory = "counter",
             .self = self, // 1, 2 or 3
             .members = {{1, hosts[0] + ":7001"}, {2, hosts[1] + ":7001"}, {3, hosts[2] + ":7001"}},
             .network = {.security = perdure::secret("counter.secret")}});
    co_await total.async_open(); // needs only this machine's disk
    //]
    while (true) {
        // The command is on two disks when this returns. Without a majority, it throws after 10 s.
        long const value = co_await total.async_execute(1);
        std::cout << "count " << value << std::endl;
        boost::asio::steady_timer pause(io, std::chrono::milliseconds(200));
        co_await pause.async_wait(boost::asio::deferred);
    }
}

} // namespace

int main(int argc, char** argv)
try {
    std::string const self = argc == 5 ? argv[1] : "";
    if (self != "1" && self != "2" && self != "3") {
        std::cerr << "usage: three_machines 1|2|3 HOST1 HOST2 HOST3\n";
        return 2;
    }
    boost::asio::io_context io;
    boost::asio::co_spawn(
        io, count(io, static_cast<perdure::member_id>(std::stoi(self)), {argv + 2, argv + 5}),
        [](std::exception_ptr const& error) {
            if (error)
                std::rethrow_exception(error);
        });
    io.run();
} catch (std::exception const& error) {
    std::cerr << error.what() << '\n';
    return 1;
}
