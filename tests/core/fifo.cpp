// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include "support/seeds.hpp"
#include <perdure/detail/fifo.hpp>

#include <cstdint>
#include <deque>
#include <memory>
#include <random>
#include <stdexcept>
#include <utility>

using perdure::detail::fifo;

namespace {

/// Counts its living copies with the use count of `alive`.
struct counted_number {
    std::uint64_t value = 0;
    std::shared_ptr<int> alive;
};

std::deque<std::uint64_t> values_of(fifo<counted_number> const& queue)
{
    std::deque<std::uint64_t> all;
    for (auto const& n : queue)
        all.push_back(n.value);
    return all;
}

struct cannot_move {
    bool throws = false;
    explicit cannot_move(bool t) : throws(t) {}
    // NOLINTNEXTLINE(performance-noexcept-move-constructor,bugprone-exception-escape): the test needs that.
    cannot_move(cannot_move&& other) : throws(other.throws)
    {
        if (throws)
            throw std::runtime_error("not moved");
    }
};

} // namespace

TEST_CASE("a fifo behaves as a deque, and destroys each element once")
{
    for (auto const seed : searched_seeds(200)) {
        INFO("replay: PERDURE_SEED=" << seed << " test_keys --file core/fifo.cpp");
        std::mt19937_64 random(seed);
        auto const alive = std::make_shared<int>();
        fifo<counted_number> queue;
        std::deque<std::uint64_t> model;
        for (std::uint64_t n = 0; n != 300; ++n) {
            auto const step = random() % 20;
            if (step < 10) {
                queue.push_back({n, alive});
                model.push_back(n);
            } else if (step < 12) {
                queue.push_front({n, alive});
                model.push_front(n);
            } else if (step < 17 && !model.empty()) {
                queue.pop_front();
                model.pop_front();
            } else if (step == 17) {
                queue.erase_if([n](counted_number const& c) { return (c.value + n) % 3 == 0; });
                std::erase_if(model, [n](std::uint64_t v) { return (v + n) % 3 == 0; });
            } else if (step == 18) {
                auto taken = queue.take_all();
                REQUIRE(queue.empty());
                queue.push_back({n, alive}); // The assignment replaces it.
                queue = std::move(taken);
            }
            REQUIRE(values_of(queue) == model);
            REQUIRE(queue.size() == model.size());
            REQUIRE(alive.use_count() == static_cast<long>(model.size()) + 1);
            if (model.empty())
                continue;
            auto last = queue.end();
            --last;
            REQUIRE(last->value == model.back());
            REQUIRE(queue.back().value == model.back());
            REQUIRE(queue.front().value == model.front());
        }
    }
}

TEST_CASE("the elements of a fifo stay in place, and the next one reuses a removed one's memory")
{
    fifo<int> queue;
    auto const* const first = &queue.push_back(1);
    for (int i = 0; i != 100'000; ++i)
        queue.push_back(i);
    CHECK(&queue.front() == first);
    queue.pop_front();
    CHECK(&queue.push_back(2) == first);
}

TEST_CASE("an element that throws leaves its fifo as it was")
{
    fifo<cannot_move> queue;
    queue.push_back(cannot_move(false));
    CHECK_THROWS_AS(queue.push_back(cannot_move(true)), std::runtime_error);
    CHECK(queue.size() == 1);
    CHECK_FALSE(queue.back().throws);
}
