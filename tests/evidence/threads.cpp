// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Operations of each class start on eight threads at once. CI also runs this under ThreadSanitizer.

#include "replicated/coordination/etcd_stand_in.hpp"
#include "support/catch.hpp"
#include "support/temporary_directory.hpp"
#include <perdure/backup.hpp>
#include <perdure/detector/detector.hpp>
#include <perdure/durable.hpp>
#include <perdure/replicated.hpp>
#include <perdure/replicated/client.hpp>
#include <perdure/replicated/coordination.hpp>
#include <perdure/replicated/etcd.hpp>
#include <perdure/snapshot.hpp>
#include <perdure/snapshot/memory_backend.hpp>
#include <perdure/standby.hpp>
#include <perdure/transaction.hpp>
#include <perdure/transaction/replicated_transactional.hpp>
#include <perdure/transaction/replicated_transactions.hpp>
#include <perdure/workflow.hpp>
#include <perdure/workflow/replicated_workflows.hpp>
#include <perdure/workflow/work_pool.hpp>
#include <perdure/workflow/worker.hpp>
#include <perdure/world/loop_thread.hpp>
#include <perdure/world/system_world.hpp>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/strand.hpp>
#include <boost/asio/thread_pool.hpp>
#include <boost/asio/use_future.hpp>

#include <array>
#include <atomic>
#include <chrono>
#include <csignal>
#include <cstdlib>
#include <functional>
#include <future>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <sys/resource.h>
#include <sys/wait.h>
#include <thread>
#include <tuple>
#include <type_traits>
#include <unistd.h>
#include <utility>
#include <variant>
#include <vector>

namespace {

namespace asio = boost::asio;
using namespace std::chrono_literals;
using perdure::error_code;

constexpr int threads = 8, rounds = 5, calls = threads * rounds;

struct total {
    int value = 0;
    int apply(int by) { return value += by; }
    int read() const { return value; }
    static bool prepare(int) { return true; }
    void commit(int by) { value += by; }
    static void abort(int) {}
    void serialize(auto& archive, unsigned) { archive& value; }
    static constexpr bool exactly_once = true;
    static constexpr std::tuple queries{&total::read};
};
using durable_total = perdure::durable<total, int>;

/// Waits for a deferred operation as use_future does, at a fraction of its compile time.
/// Drops the result, unless you name its type.
template <class Result = std::monostate, class Operation>
Result finish(Operation operation)
{
    std::promise<error_code> done;
    auto future = done.get_future();
    Result result{};
    std::move(operation)(
        [&, done = std::move(done)](error_code ec, [[maybe_unused]] auto&&... r) mutable {
            if constexpr (!std::is_same_v<Result, std::monostate>)
                result = Result(std::forward<decltype(r)>(r)...);
            done.set_value(ec);
        });
    if (auto const ec = future.get())
        throw boost::system::system_error(ec);
    return result;
}

/// Calls `f` with each number from 1 to `calls`, and counts the calls that return true.
int count_from_threads(std::function<bool(int)> const& f)
{
    std::atomic<int> number = 0, right = 0;
    std::array<std::future<void>, threads> all;
    for (auto& one : all)
        one = std::async(std::launch::async, [&] {
            for (int i = 0; i != rounds; ++i)
                right += f(++number) ? 1 : 0;
        });
    for (auto& one : all)
        one.get();
    return right;
}

perdure::replicated_options lone_member(std::string directory)
{
    return {.directory = std::move(directory), .self = 1, .members = {{1, "127.0.0.1:0"}}};
}

/// Adds 2, and checks that a query sees it.
bool add_and_read(auto& state, int number)
{
    finish<int>(state.async_execute(1));
    int const after = finish<int>(state.async_execute_once("key " + std::to_string(number), 1));
    return finish<int>(state.async_query(&total::read)) >= after;
}

/// Each thread gives the lock back by destroying its lease.
void mark_under_lock(perdure::any_coordination& shared, std::atomic<int>& lost)
{
    CHECK(count_from_threads([&](int) {
              auto const lease = finish<perdure::coordination_lease>(shared.async_lock("lock", 1h));
              lease.async_lost([&](error_code) { ++lost; });
              auto const before = finish<perdure::coordinated_value>(shared.async_get("marks"));
              finish(shared.async_set("marks", before.value + "x"));
              return lease.epoch() != 0;
          }) == calls);
    CHECK(finish<perdure::coordinated_value>(shared.async_get("marks")).value ==
          std::string(calls, 'x'));
}

/// Runs a function that belongs on the executor, and waits for it.
void run_on_loop(perdure::loop_thread& loop, std::function<void()> f)
{
    auto const task = std::make_shared<std::packaged_task<void()>>(std::move(f));
    auto done = task->get_future();
    asio::post(loop.get_executor(), [task] { (*task)(); });
    done.get();
}

void move_from_threads(perdure::transactions& money, auto& a, auto& b)
{
    money.add("a", a);
    money.add("b", b);
    finish(a.async_open());
    finish(b.async_open());
    finish(money.async_open());
    CHECK(count_from_threads([&](int n) {
              finish(money.async_commit(std::to_string(n), a.change(-1), b.change(1)));
              return finish<bool>(b.async_change(1));
          }) == calls);
    finish(money.async_settle());
}

int square(int x)
{
    return x * x;
}

perdure::workflow<int> add_signal(perdure::steps& run, int first)
{
    int const second = co_await run.signal<int>("second");
    co_return first + second;
}

/// A command that points to its caller's memory until it is loaded.
struct borrowed_amount {
    int const* lent = nullptr;
    int amount = 0;
    void serialize(auto& archive, unsigned)
    {
        if (lent != nullptr)
            amount = *lent;
        archive& amount;
    }
};
struct last_amount {
    int value = 0;
    void apply(borrowed_amount const& b) { value = b.amount; }
    void serialize(auto& archive, unsigned) { archive& value; }
};

} // namespace

TEST_CASE("threads: a durable state, on each kind of executor", "[asio]")
{
    temporary_directory const directory;
    perdure::loop_thread loop;
    asio::thread_pool pool(3);
    // The start queue does not recognise the last type.
    std::array<asio::any_io_executor, 3> const kinds{loop.get_executor(), asio::make_strand(pool),
                                                     asio::make_strand(asio::make_strand(pool))};
    std::vector<durable_total> states;
    int stored = 0;
    for (auto const& executor : kinds) {
        auto& state =
            states.emplace_back(executor, perdure::durable_options{.directory = directory / "d"});
        finish(state.async_open());
        CHECK(finish<int>(state.async_query(&total::read)) == stored);
        CHECK(count_from_threads([&](int n) {
                  return add_and_read(state, stored + n) &&
                         finish<perdure::position>(state.async_changed(0)) != 0;
              }) == calls);
        stored += 2 * calls;
        CHECK(finish<int>(state.async_query(&total::read)) == stored);
        finish(state.async_close());
    }
    loop.join();
    pool.join();
}

TEST_CASE("threads: a group, its client, coordination and workflows", "[asio]")
{
    temporary_directory const directory;
    perdure::loop_thread loop;
    perdure::replicated<total, int> member(loop.get_executor(), lone_member(directory / "g"));
    perdure::coordination shared(member, "locks");
    perdure::replicated_workflows in_group(member, "flows");
    perdure::workflows alone(loop.get_executor(), {.directory = directory / "w"});
    std::array<perdure::workflows*, 2> const both{&in_group, &alone};
    for (auto* const flows : both) {
        flows->add("add", 1, add_signal);
        flows->keep<total, int>("total");
    }
    finish(member.async_open());
    finish(shared.async_open());
    auto const address = member.address();
    perdure::replicated_client<total, int> client(loop.get_executor(), {.members = {{1, address}}});

    CHECK(count_from_threads([&](int n) {
              return finish<perdure::member_id>(member.async_leader_changed(0)) == 1 &&
                     add_and_read(member, n) && add_and_read(client, -n);
          }) == calls);

    std::atomic<int> lost = 0;
    mark_under_lock(shared, lost);

    for (auto* const flows : both) {
        finish(flows->async_open());
        CHECK(count_from_threads([&](int n) {
                  auto const id = std::to_string(n);
                  finish(flows->async_start(id, add_signal, n));
                  finish(flows->async_signal(id, "second", 100));
                  finish(flows->async_apply<total>(1));
                  return finish<perdure::workflow_result>(flows->async_result(id)).get<int>() ==
                         n + 100;
              }) == calls);
        CHECK(finish<int>(flows->async_query<total>(&total::read)) == calls);
    }
    loop.join();
    CHECK(member.state().value == 4 * calls);
    CHECK(lost == calls);
}

TEST_CASE("threads: a primary, its standby and a backup", "[asio]")
{
    temporary_directory const directory;
    perdure::loop_thread loop;
    durable_total state(loop.get_executor(), {.directory = directory / "1"});
    perdure::primary lead(loop.get_executor(), state, {.listen = "127.0.0.1:0"});
    perdure::backup saved(loop.get_executor(), state, perdure::memory_backend());
    finish(state.async_open());
    finish(lead.async_open());
    finish(saved.async_open());
    auto const address = lead.address();
    perdure::standby<total, int> copy(loop.get_executor(),
                                      {.directory = directory / "2", .primary = address});
    finish(copy.async_open());
    CHECK(count_from_threads([&](int) {
              auto const at = static_cast<perdure::position>(finish<int>(state.async_execute(1)));
              finish(copy.async_reach(at));
              finish(saved.async_reach(1));
              return finish<perdure::position>(copy.async_changed(0)) >= at;
          }) == calls);
    loop.join();
    CHECK(copy->state().value == calls);
}

TEST_CASE("threads: transactions and their participants", "[asio]")
{
    temporary_directory const directory;
    perdure::loop_thread loop;
    perdure::transactional<total, int> a(loop.get_executor(), {.directory = directory / "a"});
    perdure::transactional<total, int> b(loop.get_executor(), {.directory = directory / "b"});
    perdure::transactions money(loop.get_executor(), {.directory = directory / "t"});
    move_from_threads(money, a, b);
    loop.join();
    CHECK(a.state().value == -calls);
    CHECK(b.state().value == 2 * calls);
}

TEST_CASE("threads: replicated transactions and their participants", "[asio]")
{
    temporary_directory const directory;
    perdure::loop_thread loop;
    using account = perdure::replicated_transactional<total, int>;
    account a(loop.get_executor(), lone_member(directory / "a"));
    account b(loop.get_executor(), lone_member(directory / "b"));
    perdure::replicated_transactions money(loop.get_executor(), lone_member(directory / "t"));
    move_from_threads(money, a, b);
    loop.join();
    CHECK(a.state().value == -calls);
    CHECK(b.state().value == 2 * calls);
}

TEST_CASE("threads: an etcd client and its leases", "[asio]")
{
    perdure::loop_thread loop;
    perdure::system_world const here(loop.get_executor());
    etcd_stand_in::store stored([] { return 0ns; }); // No lease expires.
    etcd_stand_in::basic_member server(
        here, stored, [](std::string const&) { return etcd_stand_in::mishap::none; });
    perdure::system_world::acceptor door(here);
    error_code ec;
    door.open({asio::ip::address_v4::loopback(), 0}, ec);
    REQUIRE(!ec);
    auto const address = "127.0.0.1:" + std::to_string(door.local_endpoint(ec).port());
    asio::co_spawn(loop.get_executor(), server.serve_at(door), asio::detached);

    perdure::etcd shared(loop.get_executor(),
                         {.members = {address}, .silence_max = 1min, .patience = 1min});
    std::atomic<int> lost = 0;
    mark_under_lock(shared, lost);
    finish(shared.async_close());
    loop.join();
    CHECK(lost == calls);
}

TEST_CASE("threads: a work pool and its worker", "[asio]")
{
    perdure::loop_thread loop;
    perdure::work_pool pool(loop.get_executor(), {.listen = "127.0.0.1:0"});
    run_on_loop(loop, [&] { pool.open(); });
    perdure::worker does(loop.get_executor(), {.pool = pool.address()});
    does.add("square", square);
    run_on_loop(loop, [&] { does.open(); });
    CHECK(count_from_threads([&](int) {
              finish(does.async_drain());
              return true;
          }) == calls);
    loop.join();
}

TEST_CASE("threads: constructors and address() leave queued calls to the loop", "[asio]")
{
    temporary_directory const directory;
    perdure::loop_thread loop;
    durable_total state(loop.get_executor(), {.directory = directory / "d"});
    perdure::primary lead(loop.get_executor(), state, {.listen = "127.0.0.1:0"});
    finish(state.async_open());
    finish(lead.async_open());

    std::promise<void> resume;
    asio::post(loop.get_executor(), [resumed = resume.get_future()] { resumed.wait(); });
    std::thread::id ran_on;
    state.async_query(
        [&](total const&) {
            ran_on = std::this_thread::get_id();
            return 0;
        },
        [](error_code, int) {});
    perdure::primary const other(loop.get_executor(), state, {.listen = "127.0.0.1:0"});
    perdure::backup const saved(loop.get_executor(), state, perdure::memory_backend());
    CHECK(!lead.address().empty());
    CHECK(ran_on == std::thread::id());
    resume.set_value();
    finish<int>(state.async_query(&total::read));
    loop.join();
    CHECK(ran_on != std::thread::id());
}

TEST_CASE("threads: a snapshot store borrows a value only during the call", "[asio]")
{
    temporary_directory const directory;
    perdure::loop_thread loop;
    perdure::snapshot_store store(loop.get_executor(), directory / "s", {.generations = calls});
    std::string const text(70'000, 'a');
    CHECK(count_from_threads([&](int) {
              finish([&](auto handler) {
                  auto value = text;
                  store.async_save(value, std::move(handler));
                  value.assign(value.size(), 'b');
              });
              return finish<perdure::loaded_snapshot<std::string>>(
                         store.async_load_newest<std::string>())
                         .value == text;
          }) == calls);
    loop.join();
}

TEST_CASE("threads: a detector's waits are cancelled, or get one event each", "[asio]")
{
    perdure::loop_thread loop;
    perdure::detector peers(loop.get_executor(),
                            {.listener = {.listen = {asio::ip::address_v4::loopback(), 0}}});
    asio::post(loop.get_executor(), [&] { peers.open(); });
    CHECK(count_from_threads([&](int) {
              asio::cancellation_signal stop;
              auto const ended = std::make_shared<std::promise<error_code>>();
              auto result = ended->get_future();
              peers.async_wait_event(asio::bind_cancellation_slot(
                  stop.slot(),
                  [ended](error_code ec, perdure::peer_event const&) { ended->set_value(ec); }));
              stop.emit(asio::cancellation_type::total);
              return result.get() == asio::error::operation_aborted;
          }) == calls);
    CHECK(count_from_threads([&](int n) {
              asio::post(loop.get_executor(), [&peers, node = static_cast<perdure::node_id>(n)] {
                  peers.add_peer(node);
                  peers.hear(node);
              });
              return finish<perdure::peer_event>(peers.async_wait_event()).node != 0;
          }) == calls);
    loop.join();
}

TEST_CASE("threads: a queued command does not read its caller's memory later", "[asio]")
{
    temporary_directory const directory;
    asio::io_context io;
    perdure::durable<last_amount, borrowed_amount> state(io, {.directory = directory / "state"});
    bool done = false;
    auto const then = [&](error_code ec, auto const&...) {
        CHECK(!ec);
        done = true;
    };
    auto const wait = [&] {
        for (io.restart(); !std::exchange(done, false);)
            REQUIRE(io.run_one() == 1);
    };
    state.async_open(then);
    wait();
    int amount = 7;
    borrowed_amount const command{.lent = &amount};
    state.async_execute(command, then);
    amount = 8;
    wait();
    CHECK(state.state().value == 7);
}

TEST_CASE("threads: nothing overtakes a call that was made before run()", "[asio]")
{
    temporary_directory const directory;
    asio::io_context io;
    std::optional<durable_total> state(std::in_place, io,
                                       perdure::durable_options{.directory = directory / "d"});
    state->async_open([](error_code ec, perdure::durable_report const&) { REQUIRE(!ec); });
    io.run();
    io.restart();
    std::vector<int> results;
    auto const note = [&](error_code ec, int r) {
        results.push_back(ec == asio::error::operation_aborted ? -1 : r);
    };

    SECTION("a call on the executor")
    {
        asio::post(io, [&] { state->async_execute(100, note); });
        state->async_execute(1, note);
        state->async_execute(10, note);
        io.run();
        CHECK(results == std::vector{1, 11, 111});
    }
    SECTION("a plain function")
    {
        state->async_execute(1, note);
        CHECK(state->under_way() == 1);
    }
    SECTION("the destructor")
    {
        state->async_execute(1, note);
        state.reset();
        io.run();
        CHECK(results == std::vector{-1});
    }
}

TEST_CASE("threads: the end of a loop_thread leaves no caller waiting", "[asio]")
{
    temporary_directory const directory;
    perdure::loop_thread loop;
    perdure::replicated<total, int> member(loop.get_executor(), lone_member(directory / "g"));
    finish(member.async_open());
    auto never = member.async_changed(1'000'000'000, asio::use_future);
    std::atomic<int> acknowledged = 0;
    auto callers = std::async(std::launch::async, [&] {
        return count_from_threads([&](int) {
            try {
                for (;; ++acknowledged)
                    member.async_execute(1, asio::use_future).get();
            } catch (std::future_error const&) {
                return true;
            }
        });
    });
    while (acknowledged < calls)
        std::this_thread::sleep_for(1ms);
    bool refused = false;
    asio::post(loop.get_executor(), [&] {
        try {
            loop.join();
        } catch (std::logic_error const&) {
            refused = true;
        }
    });
    loop.join();
    CHECK(refused);
    CHECK(callers.get() == calls);
    CHECK_THROWS_AS(never.get(), std::future_error);
    CHECK(member.state().value >= acknowledged);
}

TEST_CASE("threads: a second thread inside a state ends the process, and names the rule", "[asio]")
{
    temporary_directory const directory;
    asio::io_context io;
    durable_total state(io, {.directory = directory / "d"});
    state.async_open([](error_code ec, perdure::durable_report const&) { REQUIRE(!ec); });
    io.run();
    io.restart();
    std::array<int, 2> pipe{};
    REQUIRE(::pipe(pipe.data()) == 0);
    auto const ignore = [](error_code, int) {};
    int status = 0;
    auto const enter_in_child = [&] {
        pid_t const child = ::fork();
        if (child == 0) {
            ::rlimit const no_core{0, 0};
            ::setrlimit(RLIMIT_CORE, &no_core);
            static_cast<void>(std::signal(SIGABRT, SIG_DFL));
            ::dup2(pipe[1], STDERR_FILENO);
            state.async_execute(1, ignore);
            std::_Exit(0);
        }
        ::waitpid(child, &status, 0);
    };

    // After a command, the query runs in a step of the engine. Otherwise it runs in its own start.
    if (GENERATE(true, false))
        state.async_execute(1, ignore);
    state.async_query(
        [&](total const&) {
            asio::post(io, enter_in_child);
            std::thread([&] { io.poll(); }).join();
            return 0;
        },
        ignore);
    io.run();

    ::close(pipe[1]);
    std::string said(1000, ' ');
    CHECK(::read(pipe[0], said.data(), said.size()) > 0);
    ::close(pipe[0]);
    CHECK(said.find("construct it on a strand") != std::string::npos);
    CHECK((WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT));
}
