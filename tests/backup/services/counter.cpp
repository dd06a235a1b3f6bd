// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* The service that locks.py runs: a counter with the lines of docs/backup.md.
 *
 *     counter single DIRECTORY [ADDRESS]     with an address, it is a primary
 *     counter standby DIRECTORY ADDRESS      is promoted by the first line of its input
 *     counter member DIRECTORY ID ADDRESS...
 *     counter restore DIRECTORY [continue]
 *     counter read DIRECTORY                 prints the value of a single state
 *
 * PREFIX and AWS's variables name the storage. The service answers each line of its input with
 * "ok VALUE BACKED_UP PROBLEMS". The lines are `add NUMBER`, `pad BYTES`, `status` and `stop`.
 */

#include <perdure/backup.hpp>
#include <perdure/replicated.hpp>
#include <perdure/snapshot/s3.hpp>
#include <perdure/standby.hpp>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/posix/stream_descriptor.hpp>
#include <boost/asio/read_until.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/serialization/string.hpp>

#include <cstdlib>
#include <exception>
#include <iostream>
#include <optional>
#include <string>
#include <unistd.h>
#include <vector>

namespace asio = boost::asio;

namespace {

struct change {
    long by = 0;
    std::string padding{};
    void serialize(auto& archive, unsigned) { archive& by& padding; }
};

struct counter {
    long value = 0;
    long apply(change const& c) { return value += c.by; }
    void serialize(auto& archive, unsigned) { archive& value; }
};

auto storage(bool take_over)
{
    auto s3 = perdure::s3_options_from_environment();
    s3.bucket = "snapshots";
    return perdure::object_backend(perdure::s3_client(s3),
                                   {.prefix = std::getenv("PREFIX"), .take_over = take_over});
}

void log_event(perdure::durable_event const& e)
{
    std::cerr << e << '\n';
}

void open(perdure::backup& copy)
{
    copy.async_open([](perdure::error_code ec) {
        if (ec)
            std::cerr << "the backup: " << ec.what() << '\n';
    });
}

class input {
public:
    explicit input(asio::io_context& io) : descriptor_(io, STDIN_FILENO) {}

    asio::awaitable<std::string> line()
    {
        auto const size = co_await asio::async_read_until(descriptor_, asio::dynamic_buffer(text_),
                                                          '\n', asio::use_awaitable);
        auto const first = text_.substr(0, size - 1);
        text_.erase(0, size);
        co_return first;
    }

private:
    asio::posix::stream_descriptor descriptor_;
    std::string text_;
};

template <class State>
std::vector<perdure::health_problem> problems_of(State& state)
{
    if constexpr (requires { state.problems(); })
        return state.problems();
    else
        return state.status().problems;
}

template <class State>
asio::awaitable<void> serve(input& in, State& state, perdure::backup const& copy)
{
    for (;;) {
        auto const line = co_await in.line();
        if (line == "stop")
            break;
        change c;
        if (line.starts_with("add "))
            c.by = std::stol(line.substr(4));
        if (line.starts_with("pad "))
            c.padding.resize(std::stoul(line.substr(4)), 'x');
        if (line != "status")
            co_await state.async_execute(c);
        std::cout << "ok " << state.state().value << ' ' << copy.status().last;
        for (auto const& p : problems_of(state))
            std::cout << ' ' << to_string(p.kind)
                      << (p.cause == perdure::errc::locked ? ":locked" : "");
        std::cout << std::endl;
    }
    co_await state.async_close();
}

asio::awaitable<void> run(asio::io_context& io, std::vector<std::string> words)
{
    auto const role = words.at(0), directory = words.at(1);
    perdure::durable_options options{.directory = directory};
    options.on_event = log_event;
    if (role == "restore") {
        auto from = storage(false);
        perdure::error_code ec;
        perdure::restore_backup(from, directory, {.continues_backup = words.size() > 2}, 7, ec);
        if (ec)
            throw boost::system::system_error(ec);
        co_return;
    }
    if (role == "read") {
        perdure::durable<counter, change> total(io, options);
        co_await total.async_open();
        std::cout << total.state().value << std::endl;
        co_await total.async_close();
        co_return;
    }
    input in(io);
    if (role == "single") {
        perdure::durable<counter, change> total(io, options);
        co_await total.async_open();
        std::optional<perdure::primary> lead;
        if (words.size() > 2) {
            lead.emplace(io, total, perdure::primary_options{.listen = words[2]});
            co_await lead->async_open();
        }
        perdure::backup copy(io, total, storage(false));
        open(copy);
        co_await serve(in, total, copy);
    } else if (role == "standby") {
        perdure::standby<counter, change> other(io,
                                                {.directory = directory, .primary = words.at(2)});
        co_await other.async_open();
        co_await in.line();
        co_await other.async_promote();
        perdure::backup copy(io, *other, storage(true), {.history = 2});
        open(copy);
        co_await serve(in, *other, copy);
    } else {
        perdure::replicated_options group{.directory = directory};
        group.self = static_cast<perdure::member_id>(std::stoul(words.at(2)));
        for (perdure::member_id id = 1; id + 2 < words.size(); ++id)
            group.members.push_back({id, words[id + 2]});
        group.storage.on_event = log_event;
        perdure::replicated<counter, change> shop(io, group);
        co_await shop.async_open();
        perdure::backup of_group(io, shop, [] { return storage(true); });
        co_await of_group.async_open();
        co_await serve(in, shop, of_group);
    }
}

} // namespace

int main(int argc, char** argv)
try {
    asio::io_context io;
    asio::co_spawn(io, run(io, {argv + 1, argv + argc}), [](std::exception_ptr const& e) {
        if (e)
            std::rethrow_exception(e);
    });
    io.run();
} catch (std::exception const& e) {
    std::cerr << e.what() << '\n';
    return 1;
}
