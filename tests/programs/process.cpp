// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A program's life: its start, its threads, its faults and its ends.

#include "support/catch.hpp"
#include "support/thrown.hpp"
#include <perdure/simulation/cluster.hpp>
#include <perdure/simulation/seed_search.hpp>

#include <boost/asio/connect.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/host_name.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/ip/udp.hpp>
#include <boost/asio/signal_set.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/write.hpp>

#include <array>
#include <atomic>
#include <barrier>
#include <bit>
#include <chrono>
#include <condition_variable>
#include <csignal>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <err.h>
#include <fcntl.h>
#include <fstream>
#include <future>
#include <iostream>
#include <latch>
#include <map>
#include <mutex>
#include <netinet/tcp.h>
#include <random>
#include <sched.h>
#include <semaphore>
#include <set>
#include <shared_mutex>
#include <string>
#include <sys/auxv.h>
#include <sys/inotify.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <thread>
#include <unistd.h>
#include <vector>

namespace {

namespace asio = boost::asio;
namespace simulation = perdure::simulation;
using namespace std::chrono_literals;
using asio::ip::tcp;
using asio::ip::udp;
using simulation::cluster;
using simulation::event;
using std::this_thread::sleep_for;
using test::thrown;

std::map<std::string, int> visits{{"initial", 1}};
thread_local int own_number = 0;

std::string output_of(simulation::program const& main, std::uint64_t seed = 1)
{
    cluster machines(seed);
    machines.add_program("a", main);
    machines.run_for(1h);
    CHECK(machines.exit_status("a") == 0);
    return machines.output("a");
}
thrown failure_of(simulation::program const& main, simulation::program_options const& o = {})
{
    cluster machines(5);
    machines.add_program("a", main, {}, o);
    thrown failure([&] { machines.run_for(1h); });
    CHECK_FALSE(machines.is_up("a"));
    return failure;
}
void set_option(int socket, int level, int name, int value)
{
    ::setsockopt(socket, level, name, &value, sizeof value);
}
tcp::socket connected(asio::io_context& io, char const* host, char const* port = "80")
{
    tcp::socket s(io);
    asio::connect(s, tcp::resolver(io).resolve(host, port));
    return s;
}
std::string read_some(tcp::socket& s)
{
    std::array<char, 100> bytes{};
    perdure::error_code ec;
    auto const n = s.read_some(asio::buffer(bytes), ec);
    return ec ? ec.message() : std::string(bytes.data(), n);
}

} // namespace

[[gnu::noinline]] void spin_for_ever(int volatile& never)
{
    while (never == 0) {
    }
}

// If the compiler optimises it, its first instruction reads.
[[gnu::noinline]] int read_at_once(int const volatile* place)
{
    return *place;
}

TEST_CASE("a program gets its arguments and input, and leaves its output and status")
{
    cluster machines(1);
    auto const main = [](int argc, char** argv) {
        for (int c = 0; (c = ::getopt(argc, argv, "p:")) != -1;)
            std::printf("%s %c=%s\n", argv[0], c, optarg);
        std::string line;
        std::getline(std::cin, line);
        std::cerr << line << std::cin.get() << '\n';
        std::atexit([] { std::cout << "no end of line"; });
        return 3;
    };
    machines.add_program("a", main, {"-p", "80"}, {.input = "typed\n"});
    CHECK_FALSE(machines.exit_status("a"));
    machines.run_for(1s);
    CHECK(machines.exit_status("a") == 3);
    CHECK_FALSE(machines.is_up("a"));
    machines.restart("a");
    machines.run_for(1s);
    CHECK(machines.output("a") == "a p=80\ntyped-1\nno end of linea p=80\ntyped-1\nno end of line");
    CHECK(machines.counters()[event::process_exited] == 2);
}

TEST_CASE("each start has fresh global variables, which nobody else sees")
{
    visits["test"] = 1;
    cluster machines(1);
    auto const main = [calls = 0]() mutable {
        static int local = 10;
        std::cout << visits.size() << ' ' << ++visits["initial"] << ' ' << ++local << ' ' << ++calls
                  << ' ' << std::rand() << std::hex << '\n';
        visits.clear();
        ::pause();
    };
    machines.add_program("a", main);
    machines.add_program("b", main);
    machines.run_for(1s);
    machines.restart("a");
    machines.run_for(1s);
    std::string const line = "1 2 11 1 1804289383\n";
    CHECK(machines.output("a") == line + line);
    CHECK(machines.output("b") == line);
    CHECK(visits == std::map<std::string, int>{{"initial", 1}, {"test", 1}});
}

TEST_CASE("a killed program runs no destructor and flushes no buffer")
{
    cluster machines(1);
    machines.add_program("a", [] {
        std::ofstream stream("stream");
        stream << "buffered";
        std::fputs("buffered", std::fopen("file", "w"));
        std::ofstream("closed") << "written";
        ::pause();
    });
    machines.add_program("b", [] { sleep_for(2s); }); // Its exit flushes all of its own.
    machines.run_for(1s);
    machines.kill("a");
    machines.run_for(2s);
    CHECK(machines.disk("a").size("stream") + machines.disk("a").size("file") == 0);
    CHECK(machines.disk("a").size("closed") == 7);
    CHECK_FALSE(machines.exit_status("a"));
}

TEST_CASE("thousands of restarts exhaust neither threads nor keys")
{
    cluster machines(1);
    int started = 0;
    machines.add_program("a", [&] {
        pthread_key_t key{};
        started += ::pthread_key_create(&key, nullptr) == 0 ? 1 : 0;
        std::thread const other(::pause);
        ::pause();
    });
    for (int i = 0; i != 2000; ++i) {
        machines.run_for(1s);
        machines.restart("a");
    }
    CHECK(started == 2000);
}

TEST_CASE("clocks are simulated, follow the machine's faults, and pass while a program polls")
{
    CHECK(output_of([] {
              sleep_for(30min);
              auto const end = std::chrono::steady_clock::now() + 10ms;
              while (std::chrono::steady_clock::now() < end) {
              }
              std::cout << std::time(nullptr) << ' '
                        << std::chrono::system_clock::now().time_since_epoch() / 1ms % 1000;
          }) == "1893457800 10");

    cluster machines(1);
    std::vector<long> rang;
    machines.add_program("a", [&] {
        asio::io_context io;
        for (asio::steady_timer timer(io);; io.restart()) {
            timer.expires_after(10s);
            timer.async_wait([&](auto) { rang.push_back(machines.now() / 1s); });
            io.run();
        }
    });
    machines.run_for(1s);
    machines.step_clock("a", 4s);
    machines.run_for(10s);
    machines.freeze("a");
    machines.run_for(19s);
    machines.thaw("a");
    machines.set_drift("a", 250'000);
    machines.run_for(9s);
    CHECK(rang == std::vector<long>{6, 30, 38});
}

TEST_CASE("random numbers follow from the seed")
{
    auto const main = [] {
        unsigned from_system = 0;
        ::getentropy(&from_system, sizeof from_system);
        std::cout << std::random_device()() << ' ' << from_system << ' ' << ::getpid() << ' '
                  << std::ifstream("/dev/urandom").get() << ' '
                  << std::thread::hardware_concurrency();
    };
    CHECK(output_of(main, 1) == output_of(main, 1));
    CHECK(output_of(main, 1) != output_of(main, 2));
    CHECK(output_of(main).ends_with(" 4"));
}

TEST_CASE(
    "threads have every synchronisation of the standard library, in an order that the seed chooses")
{
    auto const main = [] {
        std::timed_mutex mutex;
        std::shared_mutex shared;
        std::recursive_mutex recursive;
        std::condition_variable_any never;
        std::latch all_here(3);
        std::barrier rounds(3);
        std::binary_semaphore one(1);
        std::atomic<int> done = 0;
        std::once_flag once;
        std::string order;
        auto const work = [&](int number) {
            own_number = number;
            all_here.arrive_and_wait();
            std::call_once(once, [&] { sleep_for(1s), order += '+'; });
            static int const slow = (sleep_for(1s), 1);
            for (int i = 0; i != 2; ++i, rounds.arrive_and_wait()) {
                one.acquire();
                std::scoped_lock const lock(mutex, shared, recursive);
                sleep_for(1ms);
                order += static_cast<char>('0' + own_number);
                one.release();
            }
            done += slow;
            done.notify_all();
            throw number;
        };
        std::array results{std::async(work, 1), std::async(work, 2), std::async(work, 3)};
        std::jthread const stoppable([&](std::stop_token const& stop) {
            std::unique_lock lock(recursive);
            never.wait(lock, stop, [] { return false; });
        });
        auto const is_early = results[0].wait_for(1ms) == std::future_status::timeout;
        for (int seen = 0; (seen = done) != 3;)
            done.wait(seen);
        int sum = 0;
        for (auto& r : results)
            try {
                r.get();
            } catch (int number) {
                sum += number;
            }
        std::shared_lock const reading(shared);
        std::lock_guard const held(mutex);
        auto const is_taken = std::async([&] { return !mutex.try_lock_for(1min); }).get();
        std::cout << is_early << is_taken << sum << own_number << order;
    };
    std::set<std::string> orders;
    for (std::uint64_t seed = 1; seed != 31; ++seed) {
        auto text = output_of(main, seed);
        CHECK(text == output_of(main, seed));
        orders.insert(text);
        std::sort(text.begin() + 5, text.end());
        CHECK(text == "1160+112233");
    }
    CHECK(orders.size() > 5);
}

TEST_CASE("signals from the test reach handlers, or end the program")
{
    cluster machines(1);
    machines.add_program("polite", [] {
        asio::io_context io;
        asio::signal_set signals(io, SIGTERM);
        signals.async_wait([](auto, int number) { std::cout << "got " << number; });
        io.run();
    });
    machines.add_program("plain", ::pause);
    machines.add_program("alarmed", [] {
        std::signal(SIGALRM, [](int) { std::exit(7); });
        ::alarm(3);
        ::pause();
    });
    machines.run_for(1s);
    machines.signal("polite", SIGWINCH);
    machines.signal("polite", SIGTERM);
    machines.signal("plain", SIGTERM);
    machines.run_for(1s);
    CHECK(machines.output("polite") == "got 15");
    CHECK(machines.exit_status("polite") == 0);
    CHECK(machines.exit_status("plain") == 143);
    CHECK(machines.is_up("alarmed"));
    machines.run_for(2s);
    CHECK(machines.exit_status("alarmed") == 7);
}

TEST_CASE("a call that is not simulated fails the run by its name, however it was made")
{
    CHECK(failure_of([] { ::inotify_init(); }) %
          "with seed 5, 'a' called inotify_init, which is not");
    CHECK(failure_of([] {
              long result = SYS_reboot; // Without its magic numbers, Linux would refuse it too.
              asm volatile("syscall" : "+a"(result) : "D"(0), "S"(0) : "rcx", "r11", "memory");
          }) %
          "called reboot");
    CHECK(failure_of([] { return ::socket(AF_INET, SOCK_RAW, 1); }) % "socket with SOCK_RAW");
    CHECK(failure_of([] { ::symlink("a", "b"); }) % "called symlink");
    CHECK(
        failure_of([] { return !::mmap(nullptr, 1, PROT_WRITE, MAP_SHARED, ::creat("f", 0), 0); }) %
        "mmap");
    CHECK(failure_of([] {
              auto* const copy = ::mmap(nullptr, 1, PROT_WRITE, MAP_PRIVATE, ::creat("f", 0), 0);
              ::madvise(copy, 1, MADV_DONTNEED);
          }) %
          "madvise");
    CHECK(failure_of(
              [] { set_option(::socket(AF_INET, SOCK_STREAM, 0), IPPROTO_TCP, TCP_CORK, 1); }) %
          "TCP_CORK");
    CHECK(failure_of([] {
              tcp::endpoint const at(tcp::v4(), 80);
              for (int i = 0; i != 2; ++i) {
                  int const s = ::socket(AF_INET, SOCK_STREAM, 0);
                  set_option(s, SOL_SOCKET, SO_REUSEPORT, 1);
                  if (::bind(s, at.data(), sizeof(sockaddr_in)) == 0)
                      ::listen(s, 1);
              }
          }) %
          "SO_REUSEPORT");
    CHECK(failure_of([] {
              rlimit const small{100, 100};
              ::setrlimit(RLIMIT_FSIZE, &small);
          }) %
          "setrlimit");
    CHECK(failure_of([] { ::fork(); }) % "called fork");
    CHECK(failure_of([] { return std::system("true"); }) % "called fork, system");
}

TEST_CASE("a program that crashes fails the run, and the test continues")
{
    CHECK(failure_of([] { throw std::runtime_error("nobody catches this"); }) %
          "nobody catches this");
    CHECK(failure_of([] { std::abort(); }) % "was ended by SIGABRT");
    auto const forbidden = failure_of([] {
        return read_at_once(
            static_cast<int*>(::mmap(nullptr, 1, 0, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0)));
    });
    CHECK(forbidden % "was ended by SIGSEGV");
    CHECK(forbidden % "read_at_once");
    CHECK(failure_of([] {
              std::array<int, 2> ends{};
              return ::pipe(ends.data()) + ::close(ends[0]) + int(::write(ends[1], "x", 1));
          }) %
          "was ended by SIGPIPE");

    auto const spin = failure_of(
        [] {
            int volatile never = 0;
            spin_for_ever(never);
        },
        {.spin_limit = 200ms});
    CHECK(spin % "spins");
    CHECK(spin % "spin_for_ever");
}

TEST_CASE("mistakes of the test are explained")
{
    cluster machines(1);
    machines.add("world", [](simulation::world const&) {});
    machines.add_program("a", [] {});
    CHECK(thrown([&] { machines.add_program("a", [] {}); }) % "already a process named 'a'");
    CHECK(thrown([&] { machines.output("world"); }) % "'world' is no program");
    CHECK(thrown([&] { machines.signal("a", SIGKILL); }) % "for SIGKILL call kill()");
    CHECK(thrown([&] { machines.add_program("b", [] {}, {}, {.spin_limit = 0s}); }) %
          "spin_limit is 0");
    machines.run_for(1s);
    CHECK(thrown([&] { machines.signal("a", SIGTERM); }) % "the process is down");
    static cluster global(1);
    CHECK(thrown([&] { global.add_program("a", [] {}); }) % "must not be a global");
    std::thread([] {
        cluster other(1);
        CHECK(thrown([&] { other.add_program("a", [] {}); }) % "another thread runs programs");
    }).join();
}

TEST_CASE("a program can kill itself and others through the cluster")
{
    cluster machines(1);
    machines.add_program("victim", [] {
        std::ifstream const system_file("/etc/passwd");
        ::pause();
    });
    machines.add_program("a", [&] {
        sleep_for(1s);
        machines.restart("victim");
        machines.crash("a");
        sleep_for(1s);
        std::cout << "survived\n";
    });
    machines.run_for(5s);
    CHECK(machines.incarnations("victim") == 2);
    CHECK(machines.output("a").empty());
}

TEST_CASE("the power can fail during a write, and tears it")
{
    std::set<std::size_t> new_bytes;
    for (std::uint64_t seed = 1; seed != 41; ++seed) {
        cluster machines(seed);
        std::string const old(16384, 'o'), fresh(old.size(), 'n');
        machines.disk("a").put("f", old);
        bool returned = false;
        machines.add_program("a", [&] {
            returned = ::write(::open("f", O_WRONLY), fresh.data(), fresh.size()) > 0;
        });
        REQUIRE(
            machines.run_until([&] { return machines.counters()[event::file_written] != 0; }, 1s));
        machines.run_for(1us);
        machines.crash("a");
        CHECK_FALSE(returned);
        auto const left = machines.disk("a").contents("f");
        new_bytes.insert(std::size_t(std::count(left.begin(), left.end(), std::byte('n'))));
    }
    CHECK(new_bytes.size() > 8);
}

TEST_CASE("faults of the disk reach a program as errors")
{
    auto const errors = [](simulation::disk_options const& disk) {
        cluster machines(1, {.disk = disk});
        machines.add_program("a", [] {
            auto const see = [](long n) {
                std::cout << (n < 0 ? ::strerrorname_np(errno) : std::to_string(n)) << ' ';
            };
            auto const file = ::creat("f", 0644);
            std::string const page(4096, 'x');
            see(::write(file, page.data(), page.size()));
            see(::write(file, page.data(), page.size()));
            see(::fsync(file));
        });
        machines.run_for(1s);
        return machines.output("a");
    };
    CHECK(errors({}) == "4096 4096 0 ");
    CHECK(errors({.capacity = 1000}) == "1000 ENOSPC 0 ");
    CHECK(errors({.sync_error = 1}) == "4096 4096 EIO ");
    CHECK(errors({.write_error = 1, .read_only = 1}).ends_with(" EIO EROFS "));
}

TEST_CASE("what one thread has synced stays, while another writes to the same page")
{
    for (std::uint64_t seed = 1; seed != 101; ++seed) {
        cluster machines(seed, {.disk = {.write_tail = 2ms}});
        machines.disk("a").put("log", "");
        std::string synced;
        machines.add_program("a", [&] {
            auto const append = [&, file = ::open("log", O_WRONLY | O_APPEND)](char c) {
                if (::write(file, &c, 1) == 1 && ::fsync(file) == 0)
                    synced += c;
            };
            std::jthread const x(append, 'x'), y(append, 'y');
        });
        machines.run_for(1s);
        machines.crash("a");
        CHECK(synced.size() == 2);
        CHECK(machines.disk("a").size("log") == 2);
    }
}

TEST_CASE("a program that is killed while it exits blocks no other")
{
    cluster machines(1, {.disk = {.write_min = 1s}});
    machines.add_program("a", [] { std::fputs("flushed at exit", std::fopen("/tmp/f", "w")); });
    machines.run_for(500ms);
    machines.add_program("b", [] { ::errx(3, "gives up"); });
    machines.run_for(100ms);
    CHECK(machines.exit_status("b") == 3);
    CHECK(machines.is_up("a"));
    machines.restart("a");
    machines.signal("a", SIGTERM); // before its first thread exists
    machines.run_for(1s);
    CHECK(machines.exit_status("a") == 143);
}

TEST_CASE("a search keeps programs in the simulator, even if the test has others already")
{
    cluster earlier(1);
    earlier.add_program("a", ::pause);
    earlier.run_for(1s);
    auto const report = simulation::search_seeds(2, [](std::uint64_t seed) {
        cluster machines(seed);
        machines.add_program("b", [] { return ::getppid(); });
        machines.run_for(1s);
        return machines.exit_status("b") == 1 ? "" : "it saw the real parent";
    });
    CHECK(report.failure.empty());
}

TEST_CASE("every program can cancel a thread, and destroys its thread_local objects")
{
    struct loud {
        ~loud() { std::cout << '~'; }
    };
    for (int i = 0; i != 2; ++i)
        CHECK(output_of([] {
                  thread_local loud const last;
                  std::thread waiting([] {
                      loud const unwound;
                      ::pause();
                  });
                  sleep_for(1s);
                  ::pthread_cancel(waiting.native_handle());
                  waiting.join();
              }) == "~~");
}

TEST_CASE("a writer that waits for room notices that its peer has lost power")
{
    cluster machines(1, {.network = {.reset_on_crash = 0}});
    machines.add_program("server", [] {
        asio::io_context io;
        auto const unread = tcp::acceptor(io, {tcp::v4(), 80}).accept();
        ::pause();
    });
    machines.add_program("client", [] {
        asio::io_context io;
        auto s = connected(io, "server");
        perdure::error_code ec;
        asio::write(s, asio::buffer(std::string(1 << 20, 'x')), ec);
        return ec.value();
    });
    machines.run_for(1s);
    machines.crash("server");
    machines.run_for(1h);
    CHECK(machines.exit_status("client") == ETIMEDOUT);
}

TEST_CASE("a page that the test has spoiled cannot be read by a program")
{
    cluster machines(1);
    machines.disk("a").put("f", std::vector<std::byte>(10));
    machines.disk("a").spoil("f", 0);
    machines.add_program("a", [] {
        char c = 0;
        return ::read(::open("f", O_RDONLY), &c, 1) < 0 ? errno : 0;
    });
    machines.run_for(1s);
    CHECK(machines.exit_status("a") == EIO);
}

TEST_CASE("machines reach each other by name, over IPv4 and IPv6")
{
    cluster machines(1);
    machines.add_program("server", [] {
        asio::io_context io;
        tcp::acceptor both(io, {tcp::v6(), 80}), only_old(io, {tcp::v4(), 81});
        udp::socket datagrams(io, {udp::v6(), 80});
        for (int i = 0; i != 2; ++i) {
            std::cout << both.accept().remote_endpoint().address() << ' ';
            udp::endpoint from;
            datagrams.receive_from(asio::mutable_buffer(), from);
            std::cout << from.address() << '\n';
        }
        ::pause();
    });
    machines.add_program("client", [] {
        asio::io_context io;
        perdure::error_code ec;
        tcp::resolver(io).resolve("nobody", "80", ec);
        std::cout << asio::ip::host_name() << ' ' << (ec == asio::error::host_not_found);
        for (auto const& found : tcp::resolver(io).resolve("server", "80")) {
            auto const address = found.endpoint().address();
            tcp::socket s(io);
            s.connect({address, 80});
            udp::endpoint const target(address, 80);
            udp::socket(io, target.protocol()).send_to(asio::const_buffer(), target);
            tcp::socket(io).connect({address, 81}, ec);
            std::cout << ' ' << address << ' ' << ec.value();
        }
    });
    machines.run_for(1s);
    CHECK(machines.output("server") == "::ffff:10.0.0.2 ::ffff:10.0.0.2\nfd00::2 fd00::2\n");
    CHECK(machines.output("client") == "client 1 10.0.0.1 0 fd00::1 111");
}

TEST_CASE("a peer that lost power is silent, until keepalive asks it")
{
    cluster machines(1, {.network = {.reset_on_crash = 0}});
    machines.add_program("server", [] {
        asio::io_context io;
        tcp::acceptor acceptor(io, {tcp::v4(), 80});
        std::array const both{acceptor.accept(), acceptor.accept()};
        ::pause();
    });
    auto const client = [](int argc, char**) {
        asio::io_context io;
        auto s = connected(io, "server");
        int const seconds = 60;
        s.set_option(tcp::socket::keep_alive(argc > 1));
        ::setsockopt(s.native_handle(), IPPROTO_TCP, TCP_KEEPIDLE, &seconds, sizeof seconds);
        std::cout << read_some(s);
    };
    machines.add_program("patient", client);
    machines.add_program("asking", client, {"keepalive"});
    machines.run_for(10min);
    CHECK(machines.is_up("asking"));
    machines.crash("server");
    machines.restart("server");
    machines.run_for(2min);
    CHECK(machines.output("asking") == "Connection reset by peer");
    CHECK(machines.is_up("patient"));
}

TEST_CASE("a socket's options decide when it gives up on a peer that is cut off")
{
    // The server is cut off after 100 s. Returns the second in which `use` has returned.
    auto const end_of = [](void (*use)(tcp::socket&)) {
        cluster machines(1);
        machines.add_program("server", [] {
            asio::io_context io;
            auto const only = tcp::acceptor(io, {tcp::v4(), 80}).accept();
            ::pause();
        });
        machines.add_program("client", [use] {
            asio::io_context io;
            auto s = connected(io, "server");
            auto const begun = std::chrono::steady_clock::now();
            use(s);
            std::cout << ' ' << (std::chrono::steady_clock::now() - begun + 100ms) / 1s;
        });
        machines.run_for(100s);
        machines.isolate("server");
        machines.run_for(1h);
        return machines.output("client");
    };
    static auto const keep_alive = [](tcp::socket& s) {
        set_option(s.native_handle(), SOL_SOCKET, SO_KEEPALIVE, 1);
        set_option(s.native_handle(), IPPROTO_TCP, TCP_KEEPIDLE, 15);
        set_option(s.native_handle(), IPPROTO_TCP, TCP_KEEPINTVL, 5);
        set_option(s.native_handle(), IPPROTO_TCP, TCP_KEEPCNT, 3);
    };
    // The last answered probe is at 90 s.
    CHECK(end_of([](tcp::socket& s) {
              keep_alive(s);
              std::cout << read_some(s);
          }) == "Connection timed out 120");
    CHECK(end_of([](tcp::socket& s) {
              keep_alive(s);
              set_option(s.native_handle(), IPPROTO_TCP, TCP_USER_TIMEOUT, 49'000);
              std::cout << read_some(s);
          }) == "Connection timed out 140");
    CHECK(end_of([](tcp::socket& s) {
              set_option(s.native_handle(), IPPROTO_TCP, TCP_USER_TIMEOUT, 8000);
              for (int i = 0; i != 2; ++i) {
                  sleep_for(60s);
                  s.send(asio::buffer("x", 1));
              }
              std::cout << read_some(s);
          }) == "Connection timed out 128");
    CHECK(end_of([](tcp::socket& s) {
              s.set_option(tcp::socket::linger(true, 7));
              sleep_for(120s);
              s.send(asio::buffer("x", 1));
              s.close();
          }) == " 127");
}

TEST_CASE("a program sees its own settings, and nothing of the real processor")
{
    CHECK(output_of([] {
              std::cout << ::sched_getcpu() << ' ' << ::sysconf(_SC_LEVEL2_CACHE_SIZE) << ' ';
              cpu_set_t third{};
              CPU_SET(2, &third);
              ::sched_setaffinity(0, sizeof third, &third);
              std::thread([] { std::cout << ::sched_getcpu() << ' '; }).join();
              rlimit const few{4, 4};
              ::setrlimit(RLIMIT_NOFILE, &few);
              std::cout << ::dup(0) << ' ';
              std::cout << ::dup(0);
          }) == "0 1048576 2 3 -1");
    auto const at_start = [] {
        std::cout << *std::bit_cast<std::uint64_t*>(::getauxval(AT_RANDOM));
    };
    CHECK(output_of(at_start, 1) == output_of(at_start, 1));
    CHECK(output_of(at_start, 1) != output_of(at_start, 2));
}

TEST_CASE("a search stops at the first seed that fails, however it fails")
{
    using simulation::search_seeds;
    CHECK(search_seeds(5, [](std::uint64_t) {}).tried == 5);
    auto const found = search_seeds(5, [](std::uint64_t seed) { return seed == 3 ? "wrong" : ""; });
    CHECK(found.seed == 3);
    CHECK(found.failure == "wrong");
    CHECK(found.replay.starts_with("PERDURE_SEED=3 PERDURE_SEEDS=1 '"));
    CHECK(search_seeds(2, [](std::uint64_t) { throw std::runtime_error("thrown"); }).failure ==
          "thrown");
    CHECK(
        search_seeds(2, [](std::uint64_t) { std::raise(SIGKILL); }).failure.ends_with("signal 9"));
    CHECK_FALSE(search_seeds(2, [](std::uint64_t) { ::_exit(0); }).ok());
}
