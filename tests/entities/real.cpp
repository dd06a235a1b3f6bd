// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Entities with real files and threads, and the checks that any state gets.

#include "support/catch.hpp"
#include "support/temporary_directory.hpp"
#include <perdure/durable/metrics.hpp>
#include <perdure/entities.hpp>

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/thread_pool.hpp>
#include <boost/asio/use_future.hpp>

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <sstream>
#include <string>
#include <thread>
#include <utility>
#include <vector>

namespace {

namespace asio = boost::asio;
using perdure::error_code;

/// Counts the entities that exist in this process.
struct census {
    static inline std::atomic<int> now = 0, most = 0;
    census() noexcept { most = std::max(most.load(), ++now); }
    census(census const&) noexcept : census() {}
    census& operator=(census const&) = default;
    ~census() { --now; }
};

/// It passes a number on to the next key, one less each time, and publishes the last.
struct runner {
    std::vector<long> seen;
    std::set<long> index; ///< A load rebuilds it.
    long forgotten = 0;
    census counted;

    long apply(long n, perdure::entity_context<long, long>& c)
    {
        if (n < 0)
            return forgotten = n;
        seen.push_back(n);
        index.insert(n);
        n == 0 ? c.publish("finish", std::ssize(seen)) : c.send(std::to_string(n % 7), n - 1);
        return c.apply_version();
    }
    template <class Archive>
    void serialize(Archive& archive, unsigned)
    {
        archive& seen;
        if constexpr (Archive::is_loading::value)
            index = {seen.begin(), seen.end()};
    }

    static constexpr std::uint8_t apply_version = 2;
};

/// A loop on a thread of its own, so that each call comes from another one.
template <class Entities>
class running {
public:
    explicit running(typename Entities::options_type options)
    {
        entities_.emplace(io_, std::move(options));
        thread_ = std::jthread([this] { io_.run(); });
        entities_.value().async_open(asio::use_future).get();
    }
    running(running const&) = delete;
    running& operator=(running const&) = delete;
    ~running()
    {
        asio::post(io_, [this] {
            entities_.reset();
            work_.reset();
        });
    }

    Entities* operator->() { return &entities_.value(); }
    auto operator[](std::string const& key) { return entities_.value()[key]; }
    /// Returns `f(entities)`, which runs on the loop.
    auto on_loop(auto f)
    {
        return asio::post(io_, asio::use_future([&] { return f(entities_.value()); })).get();
    }

private:
    asio::io_context io_;
    asio::executor_work_guard<asio::io_context::executor_type> work_{io_.get_executor()};
    std::optional<Entities> entities_;
    std::jthread thread_;
};

using on_disk = perdure::durable_entities<runner, long, long>;

TEST_CASE("entities, real: a snapshot and its trial make no second state")
{
    temporary_directory const directory;
    asio::thread_pool pool(1);
    running<on_disk> all({.directory = directory.path(), .snapshot_executor = pool.get_executor()});
    for (int n = 0; n != 500; ++n)
        all["k" + std::to_string(n)].async_execute(0, [](error_code, long) {});
    CHECK(all["k0"].async_execute(0, asio::use_future).get() == 2);
    census::most = 0;
    auto saved = all->async_snapshot(asio::use_future);
    all["k499"].async_execute(0, asio::use_future).get();
    saved.get();
    CHECK(census::most < 510);
    CHECK(all["k0"].async_get(asio::use_future).get().value().seen.size() == 2);
    CHECK(all.on_loop([](auto& e) { return e.problems().empty(); }));
    CHECK_THAT(all.on_loop([](auto& e) {
        std::ostringstream out;
        perdure::write_metrics(out, e);
        return out.str();
    }),
               Catch::Contains("perdure_state_pending_commands"));
}

TEST_CASE("entities, real: a replay with other results cannot be accepted")
{
    temporary_directory const directory;
    asio::io_context io;
    CHECK_THROWS_WITH(on_disk(io, {.directory = directory.path(), .accepts_changed_results = true}),
                      Catch::Contains("would repeat or lose messages"));
}

TEST_CASE("entities, real: a member that serialize forgets fails the snapshot")
{
    temporary_directory const directory;
    std::string events;
    running<on_disk> all({.directory = directory.path(),
                          .on_event = [&events](auto const& e) { events += e.detail; },
                          .on_health = [](perdure::health_event const&) {}});
    for (int n = 0; n != 100; ++n)
        all["k" + std::to_string(n)].async_execute(n == 77 ? -1 : 0, asio::use_future).get();
    CHECK_THROWS(all->async_snapshot(asio::use_future).get());
    CHECK_THAT(all.on_loop([&events](auto&) { return events; }),
               Catch::Contains("loses its member 'forgotten'"));
}

TEST_CASE("entities, real: messages pass between threads, and a batch may outlive all")
{
    temporary_directory const directory;
    perdure::event_batch<long> last;
    {
        running<perdure::sharded_entities<runner, long, long>> all({.directory = directory.path(),
                                                                    .self = 1,
                                                                    .nodes = {{1, "127.0.0.1:0"}},
                                                                    .shards = 4,
                                                                    .threads = 2});
        for (int n = 0; n != 20; ++n)
            all["start"].async_execute(50, [](error_code, long) {});
        std::set<std::string> ids;
        while (ids.size() != 20) {
            last.acknowledge();
            last = all->async_receive("finish", asio::use_future).get();
            for (auto const& e : last)
                ids.insert(e.id);
        }
        std::size_t steps = 0;
        for (auto const& key : all->async_list({}, asio::use_future).get())
            steps += all[key].async_query(&runner::seen, asio::use_future).get().size();
        CHECK(steps == std::size_t{20} * 51);
    }
    last.acknowledge();
}

} // namespace
