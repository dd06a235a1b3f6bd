// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* The log as a queue between two processes, with default options.
 *
 *   delivery   from the end of a synced append to the consumer, a record every 250 ms. Floor: a second
 *              small write after a raw sync, for which inotify wakes another process.
 *              Then the idle consumer's share of a core. Floor: that other process.
 *   rate       the writer's, by turns alone and with a consumer that commits each batch, or every 100 ms.
 *   bare       its floor: a raw writer beside a raw reader that syncs its place.
 *   blocks     a raw write and sync into new blocks, beside one that overwrites.
 *   memory     async_append with durability::memory, one at a time and 64 in flight. Floor: a post.
 *   last       reading the last records of a segment with LZ4 and AES. Beside it: the whole file's checksum.
 *
 *     benchmark_consumer [--smoke] [--only NAME] [--directory DIR]
 */

#include "wal/log.hpp"
#include <perdure/wal/aes_gcm.hpp>
#include <perdure/wal/log_consumer.hpp>
#include <perdure/wal/lz4.hpp>

#include <csignal>
#include <ctime>
#include <fstream>
#include <functional>
#include <string_view>
#include <sys/inotify.h>
#include <sys/prctl.h>
#include <sys/wait.h>

namespace {

using namespace benchmark;
using namespace std::chrono_literals;
using perdure::durability;

/// Another process, which sends the time of each of its deliveries. Start it before any thread.
class reader {
public:
    /// `program` gets the function that reports a delivery.
    explicit reader(std::function<void(std::function<void()> const&)> const& program)
    {
        std::array<int, 2> ends{};
        if (::pipe(ends.data()) != 0)
            fail("pipe");
        pid_ = ::fork();
        if (pid_ < 0)
            fail("fork");
        if (pid_ == 0) {
            ::prctl(PR_SET_PDEATHSIG, SIGKILL);
            program([&] {
                if (auto const now = steady::now(); ::write(ends[1], &now, sizeof now) < 0)
                    fail("write");
            });
            ::_exit(1);
        }
        ::close(ends[1]);
        times_ = ends[0];
    }
    reader(reader const&) = delete;
    reader& operator=(reader const&) = delete;
    ~reader()
    {
        ::kill(pid_, SIGKILL);
        ::waitpid(pid_, nullptr, 0);
        ::close(times_);
    }

    /// Waits for the next delivery, and returns the milliseconds from now to it.
    double await() const
    {
        auto const begin = steady::now();
        steady::time_point at;
        if (::read(times_, &at, sizeof at) != sizeof at)
            fail("a reader has ended");
        return std::chrono::duration<double, std::milli>(at - begin).count();
    }
    double processor_seconds() const
    {
        clockid_t clock{};
        timespec used{};
        if (::clock_getcpuclockid(pid_, &clock) != 0 || ::clock_gettime(clock, &used) != 0)
            fail("clock_gettime");
        return static_cast<double>(used.tv_sec) + 1e-9 * static_cast<double>(used.tv_nsec);
    }

private:
    pid_t pid_ = 0;
    int times_ = -1;
};

asio::awaitable<void> consume(perdure::log_consumer& orders, std::function<void()> const& report,
                              bool reports_records, std::chrono::milliseconds commits_every)
{
    co_await orders.async_open(asio::use_awaitable);
    report();
    for (auto commit_at = steady::now();;) {
        co_await orders.async_next(asio::use_awaitable);
        if (reports_records)
            report();
        if (steady::now() < commit_at)
            continue;
        commit_at = steady::now() + commits_every;
        co_await orders.async_commit(asio::use_awaitable);
    }
}

reader start_consumer(std::string const& directory, bool reports_records,
                      std::chrono::milliseconds commits_every = {})
{
    return reader([&](auto const& report) {
        asio::io_context io(1);
        perdure::log_consumer orders(io, {.directory = directory, .name = "benchmark"});
        asio::co_spawn(io, consume(orders, report, reports_records, commits_every), asio::detached);
        io.run();
    });
}

void measure_delivery(plan const& p)
{
    auto const directory = p.make("log");
    auto const note_path = p.directory + "/note";
    int const note = ::open(note_path.c_str(), O_RDWR | O_CREAT, 0600);
    auto const ours = start_consumer(directory, true);
    reader const floor([&](auto const& report) {
        int const events = ::inotify_init();
        ::inotify_add_watch(events, note_path.c_str(), IN_MODIFY);
        std::array<char, 256> bytes{};
        for (report(); ::read(events, bytes.data(), bytes.size()) > 0; report())
            if (::pread(note, bytes.data(), bytes.size(), 0) < 0)
                fail("pread");
    });
    ours.await();
    floor.await();

    asio::io_context io(1);
    perdure::wal log(io, options_in(directory));
    log.open();
    raw_file raw(p.directory);
    auto const record = make_record();
    auto const pause = [&](double seconds) {
        auto const work = asio::make_work_guard(io);
        io.restart();
        io.run_for(std::chrono::duration_cast<steady::duration>(p.seconds(seconds) * 1s));
    };
    pause(1.1);
    samples our_times, floor_times;
    for (int turn = 0; turn != p.turns(80); ++turn) {
        log.append(record);
        our_times.add(ours.await());
        pause(0.125);
        raw.append(record.data(), record.size(), true);
        auto const synced = steady::now();
        if (::pwrite(note, record.data(), 64, 0) != 64)
            fail("pwrite");
        auto const writing = 1e3 * seconds_since(synced);
        floor_times.add(writing + floor.await());
        pause(0.125);
    }
    for (auto const& [name, q] : {std::pair("median", 0.5), std::pair("99th percentile", 0.99)})
        print_line(std::string("from a synced append to its delivery, ") + name,
                   text("%.3f ms", our_times.quantile(q)),
                   text("floor %.3f ms", floor_times.quantile(q)));

    pause(2);
    auto const begin = steady::now();
    std::array const before{ours.processor_seconds(), floor.processor_seconds()};
    pause(4);
    auto const percent = 100 / seconds_since(begin);
    print_line("an idle consumer's share of a core",
               text("%.3f %%", percent * (ours.processor_seconds() - before[0])),
               text("floor %.3f %%", percent * (floor.processor_seconds() - before[1])));
    ::close(note);
}

/// Prints the rate of `with` beside that of `alone`. Each runs for `seconds` in a turn.
void compare_rates(plan const& p, std::string const& measure, double seconds,
                   std::function<double(double)> const& with,
                   std::function<double(double)> const& alone)
{
    samples with_rates, alone_rates, ratios;
    for (int turn = 0; turn != p.turns(15); ++turn) {
        auto const a = alone(p.seconds(seconds));
        auto const w = with(p.seconds(seconds));
        alone_rates.add(a);
        with_rates.add(w);
        ratios.add(w / a);
    }
    print_line(measure, text("%.1f k/s", with_rates.median() / 1e3),
               text("alone %.1f k/s", alone_rates.median() / 1e3), text("%.2fx", ratios.median()));
}

void measure_rate(plan const& p, std::chrono::milliseconds commits_every)
{
    auto const directory = p.make("log");
    auto const consumer = start_consumer(directory, false, commits_every);
    consumer.await();
    asio::io_context io(1);
    perdure::wal followed(io, options_in(directory)), alone(io, options_in(p.make("log")));
    followed.open();
    alone.open();
    clients with(io, followed), without(io, alone);
    for (int const n : {1, 256})
        compare_rates(
            p,
            text("the writer's rate with a consumer, %.0f in flight, %.0f ms between commits", n,
                 static_cast<double>(commits_every.count())),
            0.4, [&](double seconds) { return with.by_callback(n, durability::disk, seconds); },
            [&](double seconds) { return without.by_callback(n, durability::disk, seconds); });
}

void measure_rates(plan const& p)
{
    for (auto const commits_every : {0ms, 100ms})
        measure_rate(p, commits_every);
}

/// A bare writer notes its end after each sync. A bare reader reads up to there, syncs its place, and pauses.
void measure_bare_rate(plan const& p, int records, std::chrono::milliseconds pause)
{
    auto const directory = p.make("bare");
    raw_file raw(directory);
    auto const create = [&](char const* name) {
        return ::open((directory + name).c_str(), O_RDWR | O_CREAT, 0600);
    };
    int const note = create("/note"), unread_note = create("/unread");
    reader const bare([&](auto const& report) {
        int const events = ::inotify_init(), log = ::open(raw.path().c_str(), O_RDONLY);
        int const place = create("/place");
        ::inotify_add_watch(events, (directory + "/note").c_str(), IN_MODIFY);
        std::vector<std::byte> bytes(4 << 20);
        std::size_t at = 0, end = 0;
        for (report(); ::read(events, bytes.data(), 256) > 0; at = end) {
            auto const next = steady::now() + pause;
            if (::pread(note, &end, sizeof end, 0) < 0)
                fail("pread");
            auto const n = std::min(end - std::min(at, end), bytes.size());
            if (::pread(log, bytes.data(), n, static_cast<off_t>(at)) < 0)
                fail("pread");
            auto const sum = perdure::crc32c(std::span(bytes).first(n));
            if (::pwrite(place, &sum, sizeof sum, 0) < 0 || ::fdatasync(place) != 0)
                fail("a bare commit");
            std::this_thread::sleep_until(next);
        }
    });
    bare.await();
    std::vector const group(136 * static_cast<std::size_t>(records) + 96, std::byte{'x'});
    auto const writer = [&](int to) {
        return [&, to](double seconds) {
            return records * rate_of_threads(1, seconds, [&] {
                       raw.append(group.data(), group.size(), true);
                       if (auto const end = raw.end(); ::pwrite(to, &end, sizeof end, 0) < 0)
                           fail("pwrite");
                   });
        };
    };
    compare_rates(p,
                  text("floor: batches of %.0f, a reader that pauses for %.0f ms", records,
                       static_cast<double>(pause.count())),
                  0.1, writer(note), writer(unread_note));
    ::close(note);
    ::close(unread_note);
}

void measure_bare_rates(plan const& p)
{
    measure_bare_rate(p, 1, 0ms);
    for (int const records : {1, 256})
        measure_bare_rate(p, records, 10ms);
}

/// A log that reuses its files, as okaywal does, overwrites blocks. One that keeps its records cannot.
void measure_new_blocks(plan const& p)
{
    raw_file fresh(p.make("fresh")), reused(p.make("reused"));
    for (int const records : {256, 1024}) {
        auto const bytes = 136 * static_cast<std::size_t>(records);
        samples first, again;
        for (int turn = 0; turn != p.turns(21); ++turn) {
            first.add(1e6 * fresh.cycle(bytes, 8));
            reused.rewind();
            again.add(1e6 * reused.cycle(bytes, 8));
        }
        print_line(text("floor: a raw write and sync of %.0f records", records),
                   text("new blocks %.0f us", first.median()),
                   text("overwritten %.0f us", again.median()),
                   text("%.2fx", first.median() / again.median()));
    }
}

void measure_memory(plan const& p)
{
    asio::io_context io(1);
    perdure::wal log(io, options_in(p.make("log")));
    log.open();
    clients one(io, log);
    samples ours, many, floor;
    for (int turn = 0; turn != p.turns(7); ++turn) {
        many.add(1e6 / one.by_callback(64, durability::memory, p.seconds(0.05)));
        ours.add(1e6 / one.by_callback(1, durability::memory, p.seconds(0.05)));
        long done = 0;
        bool is_over = false;
        std::function<void()> again = [&] {
            if (++done; !is_over)
                asio::post(io, std::ref(again));
        };
        again();
        floor.add(1e6 / rate_on_loop(io, p.seconds(0.05), done, [&] { is_over = true; }));
    }
    print_line("async_append with memory, one at a time", text("%.2f us", ours.median()),
               text("floor %.2f us", floor.median()));
    print_line("the same with 64 in flight", text("%.2f us", many.median()));
}

void measure_last_records(plan const& p)
{
    asio::io_context io(1);
    auto options = options_in(p.make("log"));
    options.segment_bytes = 64 << 20;
    options.packing.compression = perdure::lz4_groups();
    options.packing.encryption =
        std::make_shared<perdure::aes_gcm_encryption>(1, perdure::aes_gcm_encryption::key{});
    perdure::wal log(io, options);
    log.open();
    std::vector<std::string> texts(256);
    std::uint32_t number = 0;
    for (auto& t : texts)
        while (t.size() < record_size)
            t += R"({"order":)" + std::to_string(++number * 2654435761u) + R"(,"state":"paid"})";
    std::vector<std::span<std::byte const>> group(texts.size());
    std::ranges::transform(texts, group.begin(), perdure::as_bytes);
    while (log.counters().bytes < (p.smoke ? 1u : 60u) << 20)
        log.append_group(group, durability::os);

    samples ours, floor;
    std::vector<char> window(512 << 10);
    for (int turn = 0; turn != p.turns(9); ++turn) {
        auto begin = steady::now();
        int seen = 0;
        log.replay(log.next_position() - 10, [&](auto, auto) { ++seen; });
        ours.add(1e3 * seconds_since(begin));

        begin = steady::now();
        std::ifstream file(options.directory + '/' + perdure::wal_format::segment_name(1));
        std::uint64_t sum = 0;
        for (std::uint64_t at = 0; at < log.counters().bytes; at += window.size()) {
            file.read(window.data(), std::ssize(window));
            sum += perdure::crc32c(std::as_bytes(std::span(window)));
        }
        floor.add(1e3 * seconds_since(begin));
        if (seen != 10 || sum == 0 || !file)
            fail("the last records");
    }
    print_line("the last records of a segment with LZ4 and AES", text("%.2f ms", ours.median()),
               text("the whole file %.1f ms", floor.median()));
}

} // namespace

int main(int argc, char** argv)
{
    plan p;
    std::string_view only;
    p.directory = "benchmark_consumer.XXXXXX";
    for (int i = 1; i < argc; ++i) {
        if (std::string_view const a = argv[i]; a == "--smoke") {
            p.smoke = true;
        } else if (a == "--only" && i + 1 < argc) {
            only = argv[++i];
        } else if (a == "--directory" && i + 1 < argc) {
            p.directory = std::string(argv[++i]) + "/benchmark_consumer.XXXXXX";
        } else {
            std::fputs("usage: benchmark_consumer [--smoke] [--only NAME] [--directory DIR]\n",
                       stderr);
            return 2;
        }
    }
    if (!::mkdtemp(p.directory.data()))
        fail("mkdtemp");
    std::printf("| measure | perdure | compared with | ratio |\n|---|---|---|---|\n");
    std::fflush(stdout);
    for (auto const& [name, measure] :
         {std::pair("delivery", &measure_delivery), std::pair("rate", &measure_rates),
          std::pair("bare", &measure_bare_rates), std::pair("blocks", &measure_new_blocks),
          std::pair("memory", &measure_memory), std::pair("last", &measure_last_records)})
        if (only.empty() || only == name)
            measure(p);
    std::filesystem::remove_all(p.directory);
}
