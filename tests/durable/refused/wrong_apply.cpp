// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// No other errors follow that of a wrong `apply`, however the program uses its state.

#include <perdure/durable/durable.hpp>
#include <perdure/replicated/replicated.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/io_context.hpp>

#include <string>
#include <variant>

#if defined(MISTAKES)

struct misspelt { // error: State needs a member apply that takes a Command const&
    long value = 0;
    long aply(long by) { return value += by; }
    void serialize(auto& archive, unsigned) { archive& value; }
};
struct changes_command { // error: State needs a member apply that takes a Command const&
    void apply(std::string&) {}
    void serialize(auto&, unsigned) {}
};
struct lacks_alternative { // error: State needs a member apply that takes a Command const&
    long apply(long by) { return by; }
    long apply(char) { return 0; }
    void serialize(auto&, unsigned) {}
};

boost::asio::awaitable<long> use(boost::asio::io_context& io)
{
    perdure::durable<misspelt, long> first(io, {.directory = "first"});
    co_await first.async_open();
    long const sum = co_await first.async_execute(1);

    perdure::durable<changes_command, std::string> second(io, {.directory = "second"});
    second.async_execute("text", [](perdure::error_code) {});

    perdure::replicated<lacks_alternative, std::variant<long, std::string>> third(io, {});
    co_await third.async_open();
    third.async_execute(1L, [](perdure::error_code, long) {});
    co_return sum + first.state().value;
}

#endif
