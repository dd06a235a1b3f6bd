// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include <perdure/ring.hpp>
#include <perdure/wal.hpp>
#ifdef WITH_SNAPSHOT
#include <perdure/snapshot/file.hpp>
#endif

#include <boost/asio/io_context.hpp>

#include <cstdio>

int main()
{
    perdure::hash_ring const ring{"one", "two", "three"};
    std::printf("user:1 is on %s\n", ring.node_for("user:1").c_str());
#ifdef WITH_SNAPSHOT
    perdure::save("test_package.snapshot", 42);
    std::printf("loaded %d\n", perdure::load<int>("test_package.snapshot"));
#endif

    boost::asio::io_context io;
    perdure::wal log(io, {.directory = "test_package.log"});
    log.open();
    bool appended = false;
    log.async_append(perdure::as_bytes("record"),
                     [&](perdure::error_code ec, perdure::position) { appended = !ec; });
    io.run();
    return appended ? 0 : 1;
}
