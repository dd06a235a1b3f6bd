// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Appending at full speed: many in flight on one loop, many threads, and without syncs.

#include <perdure/world/system_world.hpp>

#include "log.hpp"
#include "peers.hpp"
#include "slow_calls.hpp"

#include <boost/asio/io_context.hpp>

#include <map>

namespace benchmark {

using namespace perdure;

namespace {

/// Records a second in a peer's best form: one thread writes whole batches, and answers nobody.
double rate_of_batches(peer& to, std::string_view record, int count, bool sync, double seconds)
{
    return count * rate_of_threads(1, seconds, [&] { to.append_batch(record, count, sync); });
}

} // namespace

void measure_group_commit(plan const& p)
{
    print_title("Durable appends of 100 bytes, N in flight on one loop");
    raw_file raw(p.directory);
    asio::io_context io(1);
    wal log(io, options_in(p.make("log")));
    log.open();
    clients all(io, log);
    bare_clients bare(io, raw, true);
    for (int const n : {1, 4, 16, 64, 256, 1024}) {
        samples floor, ours, coroutines, without_log;
        for (int turn = 0; turn != p.turns(12); ++turn) {
            floor.add(raw.cycle(record_size * static_cast<std::size_t>(n), p.smoke ? 2 : 200));
            ours.add(n / all.by_callback(n, durability::disk, p.seconds(0.05)));
            coroutines.add(n / all.by_coroutine(n, durability::disk, p.seconds(0.05)));
            without_log.add(n / bare.by_coroutine(n, p.seconds(0.05)));
        }
        double const f = 1e6 * floor.median();
        for (auto const* s : {&ours, &coroutines}) {
            double const us = 1e6 * s->median();
            print_line("N = " + std::to_string(n) + (s == &ours ? ", callbacks" : ", coroutines") +
                           ": a cycle",
                       text("%.0f us (%.0f k/s)", us, 1e3 * n / us),
                       s == &ours ? text("raw write+sync %.0f us", f)
                                  : text("raw write+sync %.0f us; bare coroutines that wait for it %.0f us", f,
                                         1e6 * without_log.median()));
        }
    }

    print_title("The same on a disk whose sync takes 3 ms: share of N x raw syncs/s");
    asio::io_context slow_io(1);
    constexpr double sync_seconds = 0.003;
    using slow_wal = basic_wal<basic_system_world<slow_calls>>;
    slow_wal slow_log(basic_system_world<slow_calls>(slow_io, slow_calls(sync_seconds)),
                      options_in(p.make("slow")));
    slow_log.open();
    clients slow(slow_io, slow_log);
    for (int const n : {1, 64, 1024}) {
        samples floor, ours;
        for (int turn = 0; turn != p.turns(5); ++turn) {
            floor.add(raw.cycle(record_size * static_cast<std::size_t>(n), p.smoke ? 2 : 40,
                                sync_seconds));
            ours.add(slow.by_callback(n, durability::disk, p.seconds(0.2)));
        }
        double const share = ours.median() * floor.median() / n;
        print_line("N = " + std::to_string(n), text("%.0f k/s", ours.median() / 1e3),
                   text("raw write+sync %.2f ms", 1e3 * floor.median()), text("%.3f", share));
    }
}

void measure_batches(plan const& p)
{
    print_title("Durable appends of 100 bytes, N in flight on one loop, against synced batches of N");
    raw_file raw(p.directory);
    asio::io_context io(1);
    auto direct_options = options_in(p.make("direct"));
    direct_options.direct_io = true;
    wal log(io, options_in(p.make("log"))), direct_log(io, direct_options);
    log.open();
    direct_log.open();
    clients cached(io, log), direct(io, direct_log);
    // The limit of this format: as many bytes as the log writes.
    bare_clients bare(io, raw, true, wal_format::frame_bytes + wal_format::padded(record_size));
    auto const rocksdb = open_rocksdb(p.make("rocksdb"));
    std::string const record(record_size, 'x');
    for (int const n : {64, 256, 1024}) {
        std::map<std::string, samples> ours, theirs;
        for (int turn = 0; turn != p.turns(11); ++turn) {
            double const seconds = p.seconds(0.1);
            ours["defaults"].add(cached.by_callback(n, durability::disk, seconds));
            if (rocksdb)
                theirs["RocksDB"].add(rate_of_batches(*rocksdb, record, n, true, seconds));
            ours["direct_io"].add(direct.by_callback(n, durability::disk, seconds));
            theirs["bare callbacks"].add(bare.by_callback(n, seconds / 2));
            theirs["raw write+sync"].add(
                n / raw.cycle(record_size * static_cast<std::size_t>(n), p.smoke ? 2 : 100));
        }
        for (auto const& [options, our] : ours)
            for (auto const& [name, their] : theirs)
                print_line("N = " + std::to_string(n) + ", " + options,
                           text("%.0f k/s", our.median() / 1e3),
                           name + text(" %.0f k/s", their.median() / 1e3),
                           text("%.2fx", our.median() / their.median()));
    }
}

void measure_equal_work(plan const& p)
{
    print_title("Durable appends of 100 bytes with default options, against the peers' synced batch");
    asio::io_context io(1);
    wal log(io, options_in(p.make("log")));
    log.open();
    clients separate(io, log);
    std::map<std::string, std::unique_ptr<peer>> peers;
    peers["RocksDB"] = open_rocksdb(p.make("rocksdb"));
    for (auto const* const name : {"okaywal", "raft-engine"})
        peers[name] = open_rust_log(name, p.make(name));
    std::string const record(record_size, 'x');
    for (int const n : {1, 16, 64, 256, 1024}) {
        std::vector const group(static_cast<std::size_t>(n), as_bytes(record));
        samples batches, in_flight;
        std::map<std::string, samples> theirs;
        for (int turn = 0; turn != p.turns(9); ++turn) {
            double const seconds = p.seconds(0.06);
            batches.add(n * rate_of_threads(1, seconds, [&] { log.append_group(group); }));
            for (auto const& [name, peer] : peers)
                if (peer)
                    theirs[name].add(rate_of_batches(*peer, record, n, true, seconds));
            in_flight.add(separate.by_callback(n, durability::disk, seconds));
        }
        for (auto const* ours : {&batches, &in_flight})
            for (auto const& [name, peer] : peers)
                print_line(ours == &batches ? "a batch of " + std::to_string(n)
                                            : std::to_string(n) + " in flight",
                           text("%.1f k/s", ours->median() / 1e3),
                           name + (peer ? text(" %.1f k/s", theirs[name].median() / 1e3) : " is not installed"),
                           peer ? text("%.2fx", ours->median() / theirs[name].median()) : "");
    }
}

void measure_threads(plan const& p)
{
    raw_file raw(p.directory);
    asio::io_context io(1);
    wal log(io, options_in(p.make("log")));
    log.open();
    clients all(io, log);
    auto const record = make_record();
    std::string_view const bytes(reinterpret_cast<char const*>(record.data()), record.size());
    std::map<std::string, std::unique_ptr<peer>> peers;
    peers["RocksDB"] = open_rocksdb(p.make("rocksdb"));
    peers["LevelDB"] = open_leveldb(p.make("leveldb"));
    for (auto const* const name : {"okaywal", "raft-engine"})
        peers[name] = open_rust_log(name, p.make(name));
    samples floor, loop, threads;
    std::map<std::string, samples> peers_256, peers_64;
    for (int turn = 0; turn != p.turns(9); ++turn) {
        floor.add(raw.cycle(record_size, p.smoke ? 2 : 100));
        loop.add(all.by_callback(256, durability::disk, p.seconds(0.15)));
        for (auto& [name, peer] : peers)
            if (peer)
                peers_256[name].add(rate_of_batches(*peer, bytes, 256, true, p.seconds(0.15)));
        threads.add(rate_of_threads(p.smoke ? 4 : 64, p.seconds(0.25),
                                    [&] { log.append(record, durability::disk); }));
        for (auto& [name, peer] : peers)
            if (peer)
                peers_64[name].add(rate_of_threads(p.smoke ? 4 : 64, p.seconds(0.25),
                                                   [&] { peer->append(bytes, true); }));
    }
    double const sync_ms = 1e3 * floor.median();
    print_title("Durable appends of 100 bytes, against other logs");
    auto const compare = [&](char const* measure, samples const& ours, std::map<std::string, samples>& theirs) {
        for (std::string const name : {"LevelDB", "RocksDB", "okaywal", "raft-engine"}) {
            if (theirs[name].empty()) {
                print_line(measure, text("%.0f k/s", ours.median() / 1e3), name + " is not installed");
                continue;
            }
            double const ratio = ours.median() / theirs[name].median();
            print_line(measure, text("%.0f k/s", ours.median() / 1e3),
                       name + text(" %.1f k/s", theirs[name].median() / 1e3), text("%.2fx", ratio));
        }
    };
    print_line("(a raw write+sync)", text("%.3f ms", sync_ms));
    compare("256 in flight on one loop, their synced batch of 256", loop, peers_256);
    compare("64 blocking threads", threads, peers_64);
}

void measure_unsynced(plan const& p)
{
    print_title("Appends of 100 bytes left to the operating system, 1024 in flight on one loop");
    asio::io_context io(1);
    wal log(io, options_in(p.make("log")));
    log.open();
    clients all(io, log);
    auto const record = make_record();
    std::string_view const bytes(reinterpret_cast<char const*>(record.data()), record.size());
    auto rocksdb = open_rocksdb(p.make("rocksdb"));
    raw_file raw(p.directory);
    bare_clients bare(io, raw, false);
    samples ours, coroutines, bare_callbacks, bare_coroutines, one, batches;
    perdure::position trimmed = 0;
    for (int turn = 0; turn != p.turns(9); ++turn) {
        ours.add(all.by_callback(1024, durability::os, p.seconds(0.3)));
        coroutines.add(all.by_coroutine(1024, durability::os, p.seconds(0.3)));
        bare_callbacks.add(bare.by_callback(1024, p.seconds(0.1)));
        bare_coroutines.add(bare.by_coroutine(1024, p.seconds(0.1)));
        if (rocksdb) {
            one.add(rate_of_threads(1, p.seconds(0.2), [&] { rocksdb->append(bytes, false); }));
            batches.add(rate_of_batches(*rocksdb, bytes, 1024, false, p.seconds(0.2)));
        }
        // The log is kept short, outside the measure.
        log.async_append(record, [&](error_code, position at) { trimmed = at; });
        io.restart();
        io.run_for(std::chrono::seconds(2));
        log.async_trim(trimmed, [](error_code) {});
        io.restart();
        io.run_for(std::chrono::milliseconds(200));
    }
    for (auto const* s : {&ours, &coroutines})
        print_line(s == &ours ? "callbacks" : "coroutines", text("%.2f M/s", s->median() / 1e6),
                   text("bare ones that share a write on a thread: %.2f M/s",
                        (s == &ours ? bare_callbacks : bare_coroutines).median() / 1e6));
    if (rocksdb) {
        double const theirs = std::max(one.median(), batches.median());
        print_line("callbacks", text("%.2f M/s", ours.median() / 1e6),
                   text("RocksDB %.2f M/s singly, %.2f M/s in batches of 1024", one.median() / 1e6,
                        batches.median() / 1e6),
                   text("%.2fx", ours.median() / theirs));
    }
}

} // namespace benchmark
