// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Commands and lambdas that are made inside a co_await expression, in the calls of all parts. Each
// must live as long as its call needs it, and be destroyed once. AddressSanitizer sees the rest.

#include "support/catch.hpp"
#include "support/temporary_directory.hpp"
#include <perdure/durable/durable.hpp>
#include <perdure/replicated/client.hpp>
#include <perdure/replicated/replicated.hpp>
#include <perdure/retry/retry.hpp>
#include <perdure/sharded/sharded.hpp>
#include <perdure/transaction/transactional.hpp>
#include <perdure/workflow/workflows.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>

#include <atomic>
#include <chrono>
#include <cstddef>
#include <exception>
#include <memory>
#include <stdexcept>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

namespace asio = boost::asio;
using namespace std::chrono_literals;

namespace {

/// A text that is too long for a string's own bytes, and that counts its living copies.
struct owned {
    static inline std::atomic<int> alive = 0;
    std::string text;

    explicit owned(char letter = '-') : text(100, letter) { ++alive; }
    owned(owned const& other) : text(other.text) { ++alive; }
    owned(owned&& other) noexcept : text(std::move(other.text)) { ++alive; }
    owned& operator=(owned const&) = default;
    owned& operator=(owned&&) = default;
    ~owned() { --alive; }

    /// Its letter, if all of the text is still there.
    char letter() const { return text == std::string(100, text[0]) ? text[0] : '?'; }
    void serialize(auto& archive, unsigned) { archive& text; }
};

struct note {
    owned what{};
    int times = 1;
    void serialize(auto& archive, unsigned) { archive& what& times; }
};

struct diary {
    std::string letters;
    std::string apply(note const& n) { return letters = with(n); }
    std::string with(note const& n) const
    {
        return letters + std::string(static_cast<std::size_t>(n.times), n.what.letter());
    }
    bool prepare(note const&) { return true; }
    void commit(note const& n) { apply(n); }
    void abort(note const&) {}
    void serialize(auto& archive, unsigned) { archive& letters; }

    static constexpr bool exactly_once = true;
    static constexpr std::tuple queries{&diary::with};
};

/// Lets the expression that made the caller's lambda end first.
asio::awaitable<void> later()
{
    asio::steady_timer timer(co_await asio::this_coro::executor, 1ms);
    co_await timer.async_wait(asio::use_awaitable);
}

using scenario = asio::awaitable<void>(asio::io_context&, temporary_directory&);

/// Afterwards, nothing that the scenario made may be left.
void run(scenario* f)
{
    {
        temporary_directory directory;
        asio::io_context io;
        bool has_ended = false;
        asio::co_spawn(io, f(io, directory), [&](std::exception_ptr const& e) {
            if (e)
                std::rethrow_exception(e);
            has_ended = true;
            io.stop();
        });
        io.run_for(120s);
        CHECK(has_ended);
    }
    CHECK(owned::alive == 0);
}

asio::awaitable<void> in_a_state(asio::io_context& io, temporary_directory& directory)
{
    perdure::durable<diary, note> state(io, {.directory = directory / "state"});
    co_await state.async_open();
    note named{owned('d')};
    co_await state.async_execute(note{owned('a'), 2});
    co_await state.async_execute({owned('b'), 1});
    co_await state.async_execute_once("key", note{owned('c')});
    co_await state.async_execute(std::move(named));
    auto const by_lambda = co_await state.async_query(
        [mine = owned('e')](diary const& d) { return d.letters + mine.letter(); });
    CHECK(by_lambda == "aabcde");
    auto const by_argument = co_await state.async_query(&diary::with, note{owned('f')});
    CHECK(by_argument == "aabcdf");
    co_await state.async_close();

    perdure::transactional<diary, note> account(io, {.directory = directory / "account"});
    co_await account.async_open();
    co_await account.async_change(note{owned('g'), 2});
    CHECK(account.state().letters == "gg");
    co_await account.async_close();
}

asio::awaitable<void> in_a_group(asio::io_context& io, temporary_directory& directory)
{
    perdure::replicated<diary, note> group(io, {.directory = directory / "group",
                                                .self = 1,
                                                .members = {{1, "127.0.0.1:0"}},
                                                .patience = 60s});
    co_await group.async_open();
    co_await group.async_execute(note{owned('a')});
    co_await group.async_add_member({1, group.address()});
    perdure::replicated_client<diary, note> client(io, {.members = {{1, group.address()}}});
    co_await client.async_execute(note{owned('b')});
    auto const read = co_await client.async_query(&diary::with, note{owned('c')});
    CHECK(read == "abc");
    co_await group.async_close();
}

asio::awaitable<void> in_shards(asio::io_context& io, temporary_directory& directory)
{
    perdure::sharded<diary, note> node(io, {.directory = directory / "node",
                                            .self = 1,
                                            .nodes = {{1, "127.0.0.1:0"}},
                                            .shards = 1,
                                            .copies = 1});
    co_await node.async_open();
    co_await node["key"].async_execute(note{owned('a')});
    co_await node["key"].async_execute_once("request", note{owned('b')});
    co_await node.async_add_node({.id = 1, .address = node.address(), .zone = owned('z').text});
    auto const read = co_await node["key"].async_query(&diary::with, note{owned('c')});
    CHECK(read == "abc");
    co_await node.async_close();
}

asio::awaitable<void> in_retries(asio::io_context& io, temporary_directory&)
{
    perdure::retry retry(io, {});
    auto const seen = co_await retry.async_call(
        [mine = std::make_unique<owned>('a'),
         letters = std::string()](note const& n) mutable -> asio::awaitable<std::string> {
            co_await later();
            (letters += mine->letter()) += n.what.letter();
            if (letters.size() == 2)
                throw boost::system::system_error(asio::error::connection_refused);
            co_return letters;
        },
        note{owned('b')});
    CHECK(seen == "abab");
}

std::string written_by_steps;

void write_down(note const& n)
{
    written_by_steps += n.what.letter();
}

perdure::workflow<void> second_round(perdure::steps& run, note first)
{
    co_await run("captures", [first] { write_down(first); }).undo("undo", [n = note{owned('Y')}] {
        write_down(n);
    });
    co_await run("fails once",
                 [mine = std::make_unique<owned>('c')](
                     perdure::step_info const& info) -> asio::awaitable<void> {
                     co_await later();
                     written_by_steps += mine->letter();
                     if (info.attempt() == 1)
                         throw std::runtime_error("not yet");
                 })
        .retry({.attempts = 2, .backoff = {.first = 1ms}})
        .undo_even_if_failed(
            "undo",
            [mine = std::make_shared<owned>('W')](note const& n) -> asio::awaitable<void> {
                co_await later();
                written_by_steps += mine->letter();
                write_down(n);
            },
            note{owned('X')});
    co_await run.apply<diary>(note{owned('k')}).undo_by<diary>(note{owned('l')});
    write_down(co_await run.signal<note>("signal"));
    throw std::runtime_error("undo it all");
}

perdure::workflow<void> first_round(perdure::steps& run, note first)
{
    co_await run("argument", write_down, note{first.what});
    co_await run.again(second_round, note{owned('b')});
}

asio::awaitable<void> in_workflows(asio::io_context& io, temporary_directory& directory)
{
    written_by_steps.clear();
    perdure::workflows flows(io, {.directory = directory / "flows"});
    flows.add("first", 1, first_round);
    flows.add("second", 1, second_round);
    flows.keep<diary, note>("diary");
    co_await flows.async_open();
    co_await flows.async_apply<diary>(note{owned('j')});
    co_await flows.async_start("id", first_round, note{owned('a')});
    co_await flows.async_signal("id", "signal", note{owned('d')});
    auto const outcome = co_await flows.async_result("id");
    CHECK(outcome.error() == "undo it all");
    CHECK(written_by_steps == "abccdWXY");
    auto const kept = co_await flows.async_query<diary>(
        [mine = owned('m')](diary const& d) { return d.letters + mine.letter(); });
    CHECK(kept == "jklm");
    co_await flows.async_close();
}

} // namespace

TEST_CASE("temporaries: in the calls of a state")
{
    run(in_a_state);
}

TEST_CASE("temporaries: in the calls of a group and its client")
{
    run(in_a_group);
}

TEST_CASE("temporaries: in the calls of a sharded state")
{
    run(in_shards);
}

TEST_CASE("temporaries: a retried lambda keeps its captures between attempts")
{
    run(in_retries);
}

TEST_CASE("temporaries: steps and undos keep their captures after the workflow's frame is gone")
{
    run(in_workflows);
}
