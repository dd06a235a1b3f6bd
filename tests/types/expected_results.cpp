// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Standard types as the commands and results of a durable state, and as the values of a workflow.

#include "support/catch.hpp"
#include "support/temporary_directory.hpp"
#include <perdure/durable/durable.hpp>
#include <perdure/workflow/detail/step_values.hpp>

#include <boost/asio/io_context.hpp>

#include <chrono>
#include <expected>
#include <filesystem>
#include <flat_map>
#include <map>
#include <string>
#include <utility>

namespace expected_results_test {

using namespace std::chrono_literals;
using perdure::error_code;
using std::chrono::year_month_day;
using std::filesystem::path;
using outcome = std::expected<int, std::string>;

struct booking {
    year_month_day day{};
    path contract;
    void serialize(auto& archive, unsigned) { archive& day& contract; }
};

struct calendar {
    static constexpr bool exactly_once = true;
    std::flat_map<year_month_day, path> contracts;

    outcome apply(booking const& b)
    {
        if (auto const [at, is_new] = contracts.emplace(b.day, b.contract); !is_new)
            return std::unexpected("taken by " + at->second.string());
        return static_cast<int>(contracts.size());
    }
    void serialize(auto& archive, unsigned) { archive& contracts; }
};

class office {
public:
    explicit office(std::string const& directory) : state_(io_, {.directory = directory})
    {
        state_.async_open([](error_code ec, perdure::durable_report const&) { CHECK(!ec); });
        wait();
    }

    std::pair<error_code, outcome> book(std::string const& key, booking b)
    {
        std::pair<error_code, outcome> answer{perdure::errc::malformed, 0};
        state_.async_execute_once(key, std::move(b), [&](error_code ec, outcome o) {
            answer = {ec, std::move(o)};
        });
        wait();
        return answer;
    }
    void snapshot()
    {
        state_.async_snapshot([](error_code ec, auto const&...) { CHECK(!ec); });
        wait();
    }
    void close()
    {
        state_.async_close([](error_code ec) { CHECK(!ec); });
        wait();
    }
    std::size_t bookings() const { return state_.state().contracts.size(); }

private:
    void wait()
    {
        io_.restart();
        io_.run();
    }

    boost::asio::io_context io_;
    perdure::durable<calendar, booking> state_;
};

TEST_CASE("expected results: a repeated key returns the first one after a restart", "[types]")
{
    temporary_directory const directory;
    auto const answer = [](outcome o) { return std::pair(error_code(), std::move(o)); };
    for (int run = 0; run != 2; ++run) {
        office o(directory.path());
        CHECK(o.bookings() == (run == 0 ? 0 : 2));
        CHECK((o.book("a", {2026y / 5 / 4, "ann.pdf"}) == answer(1)));
        CHECK((o.book("b", {2026y / 5 / 4, "bob.pdf"}) ==
               answer(std::unexpected("taken by ann.pdf"))));
        if (run == 0)
            o.snapshot();
        CHECK((o.book("c", {2026y / 5 / 5, "cy.pdf"}) == answer(2)));
        CHECK(o.book("c", {2026y / 5 / 6, "cy.pdf"}).first == perdure::errc::key_reused);
        o.close();
    }
}

template <class Read, class T>
std::optional<Read> from_journal(T const& value)
{
    using namespace perdure::detail;
    return read_archive<Read>(to_archive(value), fingerprint_of<T>());
}

TEST_CASE("expected results: a workflow's value loads only as its own type", "[types]")
{
    using done = std::expected<void, std::string>;
    CHECK((from_journal<outcome>(outcome(3)).value() == 3));
    CHECK((from_journal<done>(done()).value().has_value()));
    CHECK((from_journal<year_month_day>(2026y / 5 / 4) == 2026y / 5 / 4));
    CHECK((from_journal<path>(std::string("a")) == path("a")));
    CHECK(from_journal<std::flat_map<int, int>>(std::map<int, int>{{1, 2}}).value().at(1) == 2);

    // The bytes would fit.
    CHECK(!from_journal<std::expected<float, std::string>>(outcome(3)).has_value());
    CHECK(!from_journal<int>(2026y / 5 / 4).has_value());
}

} // namespace expected_results_test
