// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "data.hpp"
#include <perdure/wal/aes_gcm.hpp>
#include <perdure/wal/basic_wal.hpp>
#include <perdure/wal/lz4.hpp>

#include <boost/asio/io_context.hpp>

#include <algorithm>
#include <csignal>
#include <memory>
#include <sys/wait.h>
#include <unistd.h>

namespace {

using perdure::position;
using perdure::recovery_outcome;

constexpr position last = 100;

std::string record(position p)
{
    return "record " + std::to_string(p) + ' ' +
           std::string(p * 37 % 300, static_cast<char>('a' + p % 26));
}

struct kind {
    std::string name;
    perdure::wal_options how; // without the directory
    position first = 1;       // what comes before is trimmed
    bool closed = false;
};

std::shared_ptr<perdure::aes_gcm_encryption> keys()
{
    return std::make_shared<perdure::aes_gcm_encryption>(1, perdure::aes_gcm_encryption::key{});
}
perdure::aes_gcm_encryption::key second_key()
{
    perdure::aes_gcm_encryption::key k{};
    k[0] = std::byte{2};
    return k;
}

std::vector<kind> kinds(std::shared_ptr<perdure::aes_gcm_encryption> const& encryption)
{
    perdure::wal_options small;
    small.segment_bytes = 8192;
    small.record_bytes_max = 4096;
    std::vector<kind> all = {{"closed", small, 1, true},    {"left", small, 31, false},
                             {"xxh3", small, 1, true},      {"compressed", small, 1, false},
                             {"encrypted", small, 1, true}, {"both", small, 1, false}};
    all[0].how.type = "records/1";
    all[2].how.checksum = perdure::wal_format::checksum_kind::xxh3;
    all[3].how.packing.compression = all[5].how.packing.compression = perdure::lz4_groups(64);
    all[4].how.packing.encryption = all[5].how.packing.encryption = encryption;
    return all;
}

void close(perdure::wal& log, boost::asio::io_context& io)
{
    log.async_close([](perdure::error_code ec) { expect(!ec, "closing: " + ec.message()); });
    io.restart();
    io.run();
}

void append(perdure::wal& log, position p)
{
    expect(log.append(perdure::as_bytes(record(p))) == p, "a record has another position");
}

// With the default options; says what is durable until it is killed.
[[noreturn]] void append_for_ever(std::string const& directory, int told) noexcept
{
    boost::asio::io_context io;
    perdure::wal_options how;
    how.directory = directory;
    perdure::wal log(io, how);
    log.open();
    for (position p = 1;; ++p) {
        append(log, p);
        if (::write(told, &p, sizeof p) != sizeof p)
            std::abort();
    }
}

void write_until_killed(std::string const& directory)
{
    int ends[2];
    expect(::pipe(ends) == 0, "no pipe");
    auto const child = ::fork();
    expect(child >= 0, "no process");
    if (child == 0)
        append_for_ever(directory + "/killed", ends[1]);
    ::close(ends[1]);
    position acknowledged = 0;
    while (::read(ends[0], &acknowledged, sizeof acknowledged) == sizeof acknowledged)
        if (acknowledged == last)
            ::kill(child, SIGKILL);
    ::close(ends[0]);
    int status = 0;
    ::waitpid(child, &status, 0);
    expect(acknowledged >= last, "the process that logs ended by itself");
    write_file(directory + "/acknowledged", std::as_bytes(std::span(&acknowledged, 1)));
}

// All from `first` to at least `end`, each with its value; returns the last one.
position check(perdure::wal& log, position first, position end)
{
    expect(log.first_position() == first, "the log begins at another position");
    position next = first;
    log.replay(first, [&](position p, std::span<std::byte const> bytes) {
        expect(p == next++ && perdure::as_text(bytes) == record(p),
               "record " + std::to_string(p) + " is another one");
    });
    expect(next > end, "the log ends at " + std::to_string(next - 1));
    return next - 1;
}

// Opens it, and goes on behind what is there.
void check_and_go_on(perdure::wal_options how, position first, position end, bool closed)
{
    how.verify_everything = true;
    for (int opening = 0; opening != 2; ++opening) {
        boost::asio::io_context io;
        perdure::wal log(io, how);
        auto const outcome = log.open().outcome;
        expect(outcome == (opening == 1 || closed ? recovery_outcome::clean
                                                  : recovery_outcome::recovered) ||
                   (outcome == recovery_outcome::torn_tail && end > last - 1 && !closed),
               "opening says " + std::string(to_string(outcome)));
        end = check(log, first, end) + 1;
        append(log, end);
        close(log, io);
    }
}

} // namespace

void write(std::string const& directory)
{
    write_until_killed(directory); // Before there is a thread.
    auto const encryption = keys();
    for (auto& k : kinds(encryption)) {
        boost::asio::io_context io;
        k.how.directory = directory + '/' + k.name;
        perdure::wal log(io, k.how);
        log.open();
        for (position p = 1; p <= last; ++p) {
            if (k.name == "both" && p == last / 2)
                encryption->rotate(2, second_key());
            append(log, p);
        }
        if (k.first != 1) {
            log.async_trim(k.first - 1, [](perdure::error_code ec) { expect(!ec, "trimming"); });
            io.run();
        }
        if (k.closed)
            close(log, io);
    }
}

void read(std::string const& directory)
{
    auto const encryption = keys();
    encryption->rotate(2, second_key());
    for (auto& k : kinds(encryption)) {
        try {
            k.how.directory = directory + '/' + k.name;
            check_and_go_on(k.how, k.first, last, k.closed);
        } catch (std::exception const& e) {
            throw std::runtime_error("the log '" + k.name + "': " + e.what());
        }
    }
    perdure::wal_options how;
    how.directory = directory + "/killed";
    position acknowledged = 0;
    std::ranges::copy(read_file(directory + "/acknowledged"),
                      std::as_writable_bytes(std::span(&acknowledged, 1)).begin());
    check_and_go_on(how, 1, acknowledged, false);
}
