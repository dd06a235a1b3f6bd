// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* Keeps accounts in HDFS, by its REST interface. hdfs.sh starts a small one and kills its parts meanwhile.
 *
 *     snapshots_in_hdfs NAMENODE PORT DIRECTORY [--check]
 *
 * Saves and reports a snapshot every 200 ms until it is killed. With --check, it tests in a
 * separate directory whether the back end meets the requirements of perdure::snapshot_backend.
 */

#include "hdfs_backend.hpp"
#include <perdure/snapshot.hpp>
#include <perdure/snapshot/conformance.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/json/src.hpp>
#include <boost/serialization/vector.hpp>

#include <exception>
#include <iostream>
#include <string>

namespace {

struct accounts {
    std::uint64_t changes = 0;
    std::vector<std::uint64_t> balances = std::vector<std::uint64_t>(1 << 20);
    void serialize(auto& archive, unsigned) { archive& changes& balances; }

    /// A change depends only on its number, so a test can check any copy.
    void change()
    {
        ++changes;
        for (auto& b : balances)
            b = b * 6364136223846793005U + changes;
    }
};

boost::asio::awaitable<void> serve(boost::asio::io_context& io, perdure::snapshot_store& store)
{
    auto found = store.load_newest<accounts>();
    accounts state = found.value.value_or(accounts());
    accounts expected;
    while (expected.changes != state.changes)
        expected.change();
    if (expected.balances != state.balances)
        throw std::runtime_error("the snapshot is not what was saved");
    std::cout << "loaded " << state.changes << std::endl;
    state.change();
    for (boost::asio::steady_timer pause(io);;) {
        try {
            co_await store.async_save(state);
            std::cout << "saved " << state.changes << std::endl;
            state.change();
        } catch (boost::system::system_error const& e) {
            std::cerr << e.what() << '\n'; // The next turn tries again.
        }
        pause.expires_after(std::chrono::milliseconds(200));
        co_await pause.async_wait(boost::asio::use_awaitable);
    }
}

} // namespace

int main(int argc, char** argv)
try {
    if (argc < 4) {
        std::cerr << "snapshots_in_hdfs NAMENODE PORT DIRECTORY [--check]\n";
        return 2;
    }
    hdfs::server_options const where{.host = argv[1], .port = argv[2]};
    if (argc > 4) {
        auto const report =
            perdure::check_snapshot_backend([&] { return hdfs::backend(where, argv[3]); });
        std::cout << report << '\n';
        return report.conforms() ? 0 : 1;
    }
    boost::asio::io_context io;
    // There is one such process; where several may be started, take over only when the others are known to be gone.
    perdure::snapshot_store store(io, hdfs::backend(where, argv[3], true), {.type = "accounts"});
    boost::asio::co_spawn(io, serve(io, store), [](std::exception_ptr const& e) {
        if (e)
            std::rethrow_exception(e);
    });
    io.run();
} catch (std::exception const& e) {
    std::cerr << e.what() << '\n';
    return 1;
}
