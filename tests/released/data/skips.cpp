// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Commands whose `apply` threw stay skipped, even in a program in which they would succeed. One is
// in a snapshot, and one in the log after it.

#include "data.hpp"
#include "run.hpp"
#include <perdure/durable/durable.hpp>

#include <boost/system/system_error.hpp>

#include <stdexcept>
#include <string>
#include <vector>

namespace asio = boost::asio;

namespace {

bool is_corrected = false;

struct numbers {
    static constexpr bool exactly_once = true;
    std::vector<long> all;

    long apply(long n)
    {
        all.push_back(n);
        if (n % 3 == 0 && !is_corrected)
            throw std::runtime_error("a fault after half of the work");
        return std::ssize(all);
    }
    void serialize(auto& archive, unsigned) { archive& all; }
};

// The writer and the reader give the same commands, and get the same answers.
asio::awaitable<void> give(asio::io_context& io, std::string directory, bool again)
{
    perdure::durable_options options{.directory = directory, .log = {.segment_bytes = 8192}};
    perdure::durable<numbers, long> state(io, options);
    auto const report = co_await state.async_open();
    expect((report.loaded.position != 0) == again, "no snapshot was loaded");
    std::vector<long> const applied = {1, 2, 4, 5, 7};
    expect(!again || state.state().all == applied, "the replay gives another state");
    for (long n = 1; n <= 7; ++n) {
        auto const key = std::to_string(n);
        perdure::error_code ec;
        try {
            auto const count = co_await state.async_execute_once(key, n);
            expect(count == n - n / 3, "command " + key + " has another result");
        } catch (boost::system::system_error const& e) {
            ec = e.code();
        }
        expect(n % 3 == 0 ? ec == perdure::errc::apply_threw : !ec,
               "command " + key + " ends with " + ec.message());
        if (!again && n == 4)
            co_await state.async_snapshot();
    }
    expect(state.state().all == applied, "a skipped command has had an effect");
}

} // namespace

void write(std::string const& directory)
{
    run([&](asio::io_context& io) { return give(io, directory, false); });
}

void read(std::string const& directory)
{
    is_corrected = true;
    run([&](asio::io_context& io) { return give(io, directory, true); });
}
