// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include <perdure/wal.hpp>

#include <boost/asio/io_context.hpp>

#include <cstdint>

/// An ordinary program: counts its runs in a log. Returns their number, or 0 after an error.
std::uint64_t count()
{
    boost::asio::io_context io;
    perdure::wal_options options;
    options.directory = "runs";
    perdure::wal log(io, options);
    log.open();
    perdure::position runs = 0;
    log.async_append(perdure::as_bytes("run"),
                     [&](perdure::error_code ec, perdure::position at) { runs = ec ? 0 : at; });
    io.run();
    return runs;
}
