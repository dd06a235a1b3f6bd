// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Real processes: a producer with a retention and checkpoints, and three consumers that store their
// places together with their effects. Each of the four is killed at random moments.
//
//     PERDURE_CYCLES=2000 tests/run.sh durable/consumer_kills     (200 without)

#include "support/catch.hpp"
#include "support/temporary_directory.hpp"
#include <perdure/durable/checkpointer.hpp>
#include <perdure/durable/typed_record.hpp>
#include <perdure/wal.hpp>

#include <boost/asio/io_context.hpp>
#include <boost/serialization/string.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <csignal>
#include <cstdint>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <optional>
#include <random>
#include <stdexcept>
#include <string>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <thread>
#include <unistd.h>

namespace consumer_kills {
namespace {

using namespace std::chrono_literals;
using perdure::error_code;
using perdure::position;

struct order {
    position number = 0;
    std::string text;
    void serialize(auto& archive, unsigned) { archive& number& text; }
};
struct total {
    position orders = 0;
    void serialize(auto& archive, unsigned) { archive& orders; }
};

std::array<std::string, 3> const names{"mailer", "ledger", "audit"};

/// Runs the loop until the operation has succeeded, and throws if it fails.
void finish(boost::asio::io_context& io, auto start)
{
    std::optional<error_code> result;
    start([&](error_code ec, auto&&...) { result = ec; });
    while (!result) {
        io.restart();
        io.run_one();
    }
    if (*result)
        throw boost::system::system_error(*result);
}

perdure::wal_options options_in(std::string const& directory)
{
    return {.directory = directory + "/log",
            .segment_bytes = 16'384,
            .consumers = {{names[0]}, {names[1]}, {names[2]}}};
}

/// A checkpointer allows no retention, so each of the two gets half of the kills.
void produce(std::string const& directory, bool has_checkpoints)
{
    boost::asio::io_context io;
    auto options = options_in(directory);
    options.retention.records_max = has_checkpoints ? 0 : 1;
    perdure::wal log(io, options);
    log.open();
    std::optional<perdure::checkpointer<total>> checkpoints;
    total state;
    if (has_checkpoints)
        checkpoints.emplace(log, directory + "/snapshots").recover(state, [&](position, auto) {
            ++state.orders;
        });
    for (;;) {
        order const next{log.next_position(), std::string(log.next_position() % 700, '.')};
        finish(io, [&](auto done) { log.async_append(perdure::to_record(next), done); });
        if (has_checkpoints && ++state.orders % 8 == 0)
            finish(io, [&](auto done) { checkpoints->async_save(state, next.number, done); });
        std::this_thread::sleep_for(500us);
    }
}

/// A consumer's own store. One rename replaces the effect and the place, as a transaction would.
struct receipts {
    position count = 0, sum = 0;
    std::optional<perdure::reader_place> place;

    explicit receipts(std::string const& path)
    {
        std::string text;
        std::ifstream(path) >> count >> sum >> text;
        place = perdure::parse_reader_place(text);
    }
    void save(std::string const& path) const
    {
        std::ofstream(path + ".new") << count << ' ' << sum << ' ' << to_string(*place);
        std::filesystem::rename(path + ".new", path);
    }
};

void consume(std::string const& directory, std::string const& name)
{
    boost::asio::io_context io;
    auto const path = directory + '/' + name;
    receipts own(path);
    perdure::log_consumer orders(io, {directory + "/log", name, own.place});
    finish(io, [&](auto done) { orders.async_open(done); });
    for (;;) {
        finish(io, [&](auto done) { orders.async_next(done); });
        for (auto const& record : orders.records()) {
            if (perdure::from_record<order>(record.bytes).number != ++own.count)
                throw std::runtime_error(name + " has got a record twice, or missed one");
            own.sum += record.at;
        }
        own.place = orders.place();
        own.save(path);
        finish(io, [&](auto done) { orders.async_commit(done); });
    }
}

pid_t start(auto program)
{
    auto const child = ::fork();
    REQUIRE(child >= 0);
    if (child != 0)
        return child;
    ::prctl(PR_SET_PDEATHSIG, SIGKILL);
    try {
        program();
    } catch (std::exception const& e) {
        std::cerr << e.what() << std::endl;
    }
    ::_exit(3);
}

void kill(pid_t child)
{
    int status = 0;
    ::kill(child, SIGKILL);
    REQUIRE(::waitpid(child, &status, 0) == child);
    REQUIRE((WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL)); // Else it has failed.
}

std::uint64_t number_from(char const* variable, std::uint64_t otherwise)
{
    auto const* const text = std::getenv(variable);
    return text ? std::strtoull(text, nullptr, 10) : otherwise;
}

} // namespace

TEST_CASE("consumers: each gets every record exactly once, through kills of both sides", "[wal]")
{
    auto const seed = number_from("PERDURE_SEED", std::random_device()());
    auto const kills = number_from("PERDURE_CYCLES", 200);
    INFO("replay the moments of the kills: PERDURE_SEED=" << seed << " PERDURE_CYCLES=" << kills);
    std::mt19937_64 random(seed);
    temporary_directory const d;
    auto const& directory = d.path();
    std::filesystem::create_directory(d / "log");
    auto const start_consumer = [&](std::size_t n) {
        return start([&] { consume(directory, names[n]); });
    };
    auto const has_reached = [&](std::string const& name, position count) {
        for (int waits = 0; waits != 60'000; ++waits, std::this_thread::sleep_for(1ms))
            if (receipts(d / name).count >= count)
                return true;
        return false;
    };
    auto const has_deleted = [&](position before) {
        boost::asio::io_context io;
        perdure::wal log(io, {.directory = d / "log", .read_only = true});
        log.open();
        return log.first_position() > before ? log.first_position() : 0;
    };

    std::array consumers{start_consumer(0), start_consumer(1), start_consumer(2)};
    position front = 1;
    for (std::uint64_t n = 0; n != kills; ++n) {
        auto const victim = n % consumers.size();
        auto const& other = names[(victim + 1) % names.size()];
        auto const before = receipts(d / other).count;
        auto const producer = start([&] { produce(directory, n < kills / 2); });
        if (n % 5 != 0) // Else the producer may be killed while it opens.
            REQUIRE(has_reached(other, before + 3));
        std::this_thread::sleep_for(random() % 4000 * 1us);
        kill(consumers[victim]);
        std::this_thread::sleep_for(random() % 8000 * 1us);
        kill(producer);
        if (n + 1 == kills / 2 || n + 1 == kills)
            REQUIRE((front = has_deleted(front)) != 0);
        consumers[victim] = start_consumer(victim);
    }

    boost::asio::io_context io;
    perdure::wal log(io, options_in(directory));
    log.open();
    auto const last = log.next_position() - 1;
    for (std::size_t n = 0; n != names.size(); ++n) {
        CHECK(has_reached(names[n], last));
        kill(consumers[n]);
        CHECK(receipts(d / names[n]).sum == last * (last + 1) / 2);
    }
    std::cout << kills << " kills of each side; three consumers have had " << last
              << " records once, and the log begins at " << front << '\n';
}

TEST_CASE("consumers: the system wakes a reader that does not poll", "[wal]")
{
    temporary_directory const d;
    boost::asio::io_context io;
    perdure::wal log(io, {.directory = d.path(), .idle_seal_after = 0ms});
    log.open();
    perdure::log_consumer orders(io, {.directory = d.path(), .name = "a", .poll_interval = 1h});
    finish(io, [&](auto done) { orders.async_open(done); });
    for (position last = 1; last != 4; ++last) {
        std::optional<error_code> result;
        orders.async_next([&](error_code ec) { result = ec; });
        io.restart();
        io.run_for(20ms);
        log.append("order");
        io.run_for(60s); // It returns earlier, because no wait may stay behind.
        REQUIRE(io.stopped());
        REQUIRE(result == error_code());
        CHECK(orders.place().last == last);
    }
}

TEST_CASE("typed records: other bytes and newer versions are refused", "[wal]")
{
    auto bytes = perdure::to_record(order{7, "lamp"});
    CHECK(perdure::from_record<order>(bytes).text == "lamp");
    CHECK_THROWS_WITH(perdure::from_record<order>({}), Catch::Contains("not of this type"));
    CHECK_THROWS_WITH(perdure::from_record<total>(bytes), Catch::Contains("not of this type"));
    bytes[0] = std::byte{2};
    CHECK_THROWS_WITH(perdure::from_record<order>(bytes), Catch::Contains("has version 2"));
}

} // namespace consumer_kills
