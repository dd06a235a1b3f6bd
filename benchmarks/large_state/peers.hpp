// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BENCHMARKS_LARGE_STATE_PEERS_HPP
#define PERDURE_BENCHMARKS_LARGE_STATE_PEERS_HPP

#include "workload.hpp"

#include <boost/asio/io_context.hpp>
#include <boost/asio/local/stream_protocol.hpp>
#include <boost/asio/read.hpp>
#include <boost/asio/write.hpp>

#include <csignal>
#include <cstdint>
#include <string>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#ifdef PERDURE_BENCHMARK_rocksdb
#include <rocksdb/db.h>
#endif

// The peers get the commands in flight as one batch, which is synced.
namespace large_state {

/// Default options, but no compression, which these values would only pay for.
inline figures with_rocksdb([[maybe_unused]] std::uint64_t keys)
{
#ifdef PERDURE_BENCHMARK_rocksdb
    rocksdb::Options options;
    options.create_if_missing = true;
    options.compression = rocksdb::kNoCompression;
    rocksdb::WriteOptions synced;
    synced.sync = true;
    rocksdb::DB* db = nullptr; // The process ends without closing it.
    require(rocksdb::DB::Open(options, "rocksdb", &db).ok(), "RocksDB does not open");
    meter m;
    for (std::uint64_t i = 0; i != 2 * keys; m.completed()) {
        rocksdb::WriteBatch batch;
        for (auto const end = std::min(i + in_flight, 2 * keys); i != end; ++i)
            batch.Put(key_of(i % keys), value_of(i));
        require(db->Write(synced, &batch).ok(), "RocksDB refuses a batch");
    }
    return m.end(2 * keys);
#else
    return {};
#endif
}

/// The processor time is that of the server and its rewrites, without the client. The memory leaves
/// out the pages that a rewrite makes the server copy.
inline figures with_redis(std::uint64_t keys)
{
    namespace asio = boost::asio;
    pid_t const server = ::fork();
    require(server >= 0, "no process for Redis");
    if (server == 0) {
        ::prctl(PR_SET_PDEATHSIG, SIGKILL);
        ::execlp("redis-server", "redis-server", "--port", "0", "--unixsocket", "redis.socket",
                 "--appendonly", "yes", "--appendfsync", "always", "--save", "", "--rdbcompression",
                 "no", "--logfile", "redis.log", nullptr);
        std::_Exit(1);
    }
    asio::io_context io;
    asio::local::stream_protocol::socket socket(io);
    for (perdure::error_code ec = asio::error::not_connected; ec;) {
        ::usleep(100'000);
        if (::waitpid(server, nullptr, WNOHANG) != 0)
            return {};
        socket.close();
        socket.connect("redis.socket", ec);
    }
    meter m;
    std::string batch, expected, answers;
    for (std::uint64_t i = 0; i != 2 * keys; m.completed()) {
        batch.clear();
        expected.clear();
        for (auto const end = std::min(i + in_flight, 2 * keys); i != end; ++i) {
            batch.append("*3\r\n$3\r\nSET\r\n$15\r\n").append(key_of(i % keys));
            batch.append("\r\n$200\r\n").append(value_of(i)).append("\r\n");
            expected += "+OK\r\n";
        }
        asio::write(socket, asio::buffer(batch));
        answers.resize(expected.size());
        asio::read(socket, asio::buffer(answers));
        require(answers == expected, "Redis refuses a command");
    }
    rusage u{};
    ::kill(server, SIGTERM);
    ::wait4(server, nullptr, 0, &u);
    return m.end(2 * keys, u);
}

} // namespace large_state

#endif
