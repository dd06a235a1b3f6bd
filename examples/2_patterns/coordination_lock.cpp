// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// One of several processes writes the nightly report. If it freezes and resumes later, the archive
// refuses its late writes.

#include <perdure/replicated/coordination.hpp>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>

#include <iostream>
#include <string>
#include <string_view>

// The resource that the lock protects. It refuses writes from earlier holders (fencing).
class archive {
public:
    bool write(std::string_view report, std::uint64_t epoch)
    {
        if (epoch < newest_epoch_)
            return false;
        newest_epoch_ = epoch;
        report_ = report;
        return true;
    }

private:
    std::uint64_t newest_epoch_ = 0;
    std::string report_;
};

//[ lock
boost::asio::awaitable<void> run(boost::asio::io_context& io)
{
    // A group of one. With three machines, each lists all three.
    perdure::coordination shared(
        io, {.directory = "locks", .self = 1, .members = {{1, "127.0.0.1:0"}}});
    co_await shared.async_open();
    archive reports;

    auto lock = co_await shared.async_lock("nightly report");
    auto const epoch = lock.epoch();
    std::cout << "first holder: " << reports.write("all is well", epoch) << '\n';
    lock = {}; // Releases the lock. A frozen holder would lose it after ten seconds.

    lock = co_await shared.async_lock("nightly report");
    std::cout << "second holder: " << reports.write("still well", lock.epoch()) << '\n';
    std::cout << "first holder, late: " << reports.write("old news", epoch) << '\n';
    co_await shared.async_close();
}
//]

int main()
{
    boost::asio::io_context io;
    boost::asio::co_spawn(io, run(io), [](std::exception_ptr const& e) {
        if (e)
            std::rethrow_exception(e);
    });
    io.run();
}
