// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include "support/temporary_directory.hpp"
#include <perdure/durable/durable.hpp>
#include <perdure/wal/basic_wal.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/system/system_error.hpp>

#include <exception>
#include <functional>
#include <map>
#include <string>
#include <thread>
#include <unistd.h>
#include <utility>

// What a new user writes first, in a coroutine.
namespace asio = boost::asio;

namespace {

struct delivery {
    std::string item;
    int count = 0;
    void serialize(auto& archive, unsigned) { archive& item& count; }
};
struct shelves {
    static constexpr bool exactly_once = true;
    std::map<std::string, int> stock;

    int apply(delivery const& d) { return stock[d.item] += d.count; }
    int left(std::string const& item) const { return stock.at(item); }
    void serialize(auto& archive, unsigned) { archive& stock; }
};
/// Calls its host in the middle of a command.
struct notifying_shelves : shelves {
    static inline std::function<void()> notify;
    int apply(delivery const& d)
    {
        if (auto const f = std::exchange(notify, nullptr))
            f();
        return shelves::apply(d);
    }
};
using shop = perdure::durable<shelves, delivery>;

void run(asio::io_context& io, asio::awaitable<void> program)
{
    asio::co_spawn(io, std::move(program), [](std::exception_ptr const& e) {
        if (e)
            std::rethrow_exception(e);
    });
    io.run();
}

int both(shelves const& s, std::string const& one, std::string const& other)
{
    return s.left(one) + s.left(other);
}

asio::awaitable<void> ask(asio::io_context& io, std::string directory)
{
    shop s(io, {.directory = std::move(directory)});
    co_await s.async_open();
    std::string const item = "a lamp whose name is too long for a string's own bytes";
    co_await s.async_execute(item, 2);
    co_await s.async_execute_once(item + " key", "desk", 3);
    co_await s.async_execute_once(item + " key", "desk", 3);
    co_await s.async_execute_once({7, 1}, "desk", 1);

    int const by_member = co_await s.async_query(&shelves::left, item);
    CHECK(by_member == 2);
    int const by_function = co_await s.async_query(both, item, "desk");
    CHECK(by_function == 6);
    int const by_lambda = co_await s.async_query(
        [](auto const& state, std::string const& name) { return state.left(name); }, item + "");
    CHECK(by_lambda == 2);
    int const with_function = co_await s.async_query(
        [](shelves const& state, auto count) { return count(state, "desk", "desk"); }, both);
    CHECK(with_function == 8);

    auto later = s.async_query(&shelves::left, std::string("sofa")); // It has its own copy.
    perdure::error_code failed;
    try {
        co_await std::move(later);
    } catch (boost::system::system_error const& e) {
        failed = e.code();
    }
    CHECK(failed == perdure::errc::query_threw);
}

template <class Opened>
asio::awaitable<std::string> refusal(Opened& what, perdure::errc expected)
{
    try {
        co_await what.async_open();
    } catch (boost::system::system_error const& e) {
        CHECK(e.code() == expected);
        CHECK(e.code().message() == make_error_code(expected).message());
        co_return e.what();
    }
    co_return "it was opened";
}

asio::awaitable<void> open_twice(asio::io_context& io, std::string directory)
{
    using Catch::Contains;
    shop first(io, {.directory = directory, .type = "shop/1"});
    co_await first.async_open();
    auto const names_all = [&directory](std::string const& text) {
        CHECK_THAT(text, Contains(directory) && Contains(std::to_string(getpid())) &&
                             Contains("stop that process"));
    };
    shop second(io, {.directory = directory});
    auto said = co_await refusal(second, perdure::errc::locked);
    names_all(said);
    perdure::wal log(io, {.directory = directory + "/log"});
    said = co_await refusal(log, perdure::errc::locked);
    names_all(said);

    co_await first.async_close();
    shop other(io, {.directory = directory, .type = "bank/1"});
    said = co_await refusal(other, perdure::errc::wrong_type);
    CHECK_THAT(said, Contains(directory) && Contains("shop/1") && Contains("bank/1") &&
                         Contains("start the program that wrote it"));
}

} // namespace

TEST_CASE("first calls: a query gets its arguments", "[durable][asio]")
{
    temporary_directory const directory;
    asio::io_context io;
    run(io, ask(io, directory / "shop"));
}

TEST_CASE("first calls: the exception of opening names the directory, its owner and the remedy",
          "[durable][asio]")
{
    temporary_directory const directory;
    asio::io_context io;
    run(io, open_twice(io, directory / "shop"));
}

TEST_CASE("durable: a snapshot that apply asks for has the whole command")
{
    temporary_directory const directory;
    for (bool const is_first : {true, false}) {
        asio::io_context io;
        perdure::durable<notifying_shelves, delivery> s(io, {.directory = directory.path()});
        if (is_first)
            notifying_shelves::notify = [&] {
                s.async_snapshot([](perdure::error_code ec, auto const&) { CHECK(!ec); });
            };
        s.async_open([&](perdure::error_code ec, perdure::durable_report const& report) {
            REQUIRE(!ec);
            CHECK((report.loaded.id == 0) == is_first);
            if (is_first)
                s.async_execute("lamp", 2)([](perdure::error_code, int) {});
        });
        io.run();
        CHECK(s.state().stock.size() == 1);
    }
}

TEST_CASE("durable: a query that starts inside apply sees the whole command")
{
    temporary_directory const directory;
    asio::io_context io;
    perdure::durable<notifying_shelves, delivery> s(io, {.directory = directory.path()});
    std::string seen;
    auto const count = [&] {
        s.async_query([](shelves const& all) { return std::to_string(all.stock.size()); },
                      [&](perdure::error_code, std::string const& kinds) { seen += kinds; });
    };
    notifying_shelves::notify = [&] {
        std::thread(count).join();
        count(); // Any call on the loop first starts those of other threads.
    };
    s.async_open([&](perdure::error_code, perdure::durable_report const&) {
        s.async_execute("lamp", 2)([](perdure::error_code, int) {});
    });
    io.run();
    CHECK(seen == "11");
}
