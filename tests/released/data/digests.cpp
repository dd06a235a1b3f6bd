// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The log's digests of results reveal a changed `apply`, and the manifest reveals another class.

#include "data.hpp"
#include "run.hpp"
#include <perdure/config.hpp>
#include <perdure/durable/durable.hpp>

#include <boost/asio/redirect_error.hpp>

#include <cstdint>
#include <filesystem>
#include <map>
#include <optional>
#include <string>
#include <tuple>

namespace asio = boost::asio;

namespace {

long fee = 0; ///< A changed program has another one.

struct tally {
    long sum = 0;
    // The result has a part of each kind that a digest treats in its own way.
    std::tuple<long, std::string, std::optional<long>, std::map<long, long>> apply(long n)
    {
        sum += n - fee;
        return {sum, std::to_string(n), n, {{1, n}, {2, -n}}};
    }
    void serialize(auto& archive, unsigned) { archive& sum; }
};
struct other_class : tally {};

/// The hash of such a result has changed after 0.8.0.
struct receipt {
    long sum = 0, unsaved = 0;
    void serialize(auto& archive, unsigned) { archive& sum; }
};
struct till : tally {
    receipt apply(long n) { return {sum += n, n}; }
};

constexpr long commands = 20;

perdure::durable_options options(std::string const& directory)
{
    return {.directory = directory, .log = {.segment_bytes = 8192}};
}

template <class State>
asio::awaitable<void> add(asio::io_context& io, std::string directory, long before)
{
    perdure::durable<State, long> state(io, options(directory));
    co_await state.async_open();
    expect(state.state().sum == before * (before + 1) / 2, "a command is lost");
    for (auto n = before + 1; n <= before + commands; ++n)
        co_await state.async_execute(n);
}

template <class State>
asio::awaitable<void> refuse(asio::io_context& io, std::string directory, std::string who)
{
    perdure::durable<State, long> state(io, options(directory));
    perdure::error_code ec;
    co_await state.async_open(asio::redirect_error(asio::use_awaitable, ec));
    expect(ec == perdure::errc::wrong_type, who + " opens with: " + ec.message());
}

} // namespace

void write(std::string const& directory)
{
    run([&](asio::io_context& io) { return add<tally>(io, directory, 0); });
    run([&](asio::io_context& io) { return add<till>(io, directory + "/receipts", 0); });
}

void read(std::string const& directory)
{
    run([&](asio::io_context& io) { return refuse<other_class>(io, directory, "another class"); });
#if PERDURE_VERSION_MINOR >= 9 // 0.8.0 skips the digests that state an apply_version.
    fee = 1;
    run([&](asio::io_context& io) { return refuse<tally>(io, directory, "a changed apply"); });
    fee = 0;
#endif
    run([&](asio::io_context& io) { return add<tally>(io, directory, commands); });
    if (std::filesystem::exists(directory + "/receipts")) // The stored data of 0.8.0 lacks it.
        run([&](asio::io_context& io) { return add<till>(io, directory + "/receipts", commands); });
}
