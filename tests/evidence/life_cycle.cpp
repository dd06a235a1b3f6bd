// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Every class with async_open is closed, destroyed, or loses its disk, at each step of its opening
// and of its close. Each handler must run once, and the directory must be free afterwards.

#include "support/catch.hpp"
#include <perdure/backup.hpp>
#include <perdure/durable.hpp>
#include <perdure/replicated.hpp>
#include <perdure/replicated/coordination.hpp>
#include <perdure/simulation.hpp>
#include <perdure/snapshot/memory_backend.hpp>
#include <perdure/standby.hpp>
#include <perdure/transaction.hpp>
#include <perdure/transaction/replicated_transactions.hpp>
#include <perdure/wal.hpp>
#include <perdure/workflow.hpp>
#include <perdure/workflow/replicated_workflows.hpp>

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace {

using namespace std::chrono_literals;
using perdure::error_code;
using perdure::simulation::world;
using handler = std::function<void(error_code)>;

struct total {
    int value = 0;
    int apply(int by) { return value += by; }
    static bool prepare(int) { return true; }
    void commit(int by) { value += by; }
    static void abort(int) {}
    void serialize(auto& archive, unsigned) { archive& value; }
};
using durable_total = perdure::basic_durable<total, int, world>;

std::string primary_address;

/// An object of any class.
struct subject {
    std::function<void(handler)> open, close;
    bool is_on_state =
        false; ///< It has no close of its own, and keeps its port until it is destroyed.
    std::function<void(handler)> watch{}; ///< Waits for a change that never comes.
};

auto only_error(handler h)
{
    return [h = std::move(h)](error_code ec, auto const&...) { h(ec); };
}

template <class T, class Options>
subject make(world const& w, Options const& options)
{
    auto const object = std::make_shared<T>(w, options);
    subject s{[object](handler h) { object->async_open(only_error(std::move(h))); },
              [object](handler h) { object->async_close(only_error(std::move(h))); }};
    if constexpr (requires { object->async_changed(0, only_error({})); })
        s.watch = [object](handler h) {
            object->async_changed(1'000'000, only_error(std::move(h)));
        };
    return s;
}

/// A primary or a backup. It ends with its state.
template <class T, class Argument>
subject make_on_state(world const& w, Argument argument)
{
    perdure::durable_options const options{.directory = "d"};
    auto const state = std::make_shared<durable_total>(w, options);
    auto const object = std::make_shared<T>(w, *state, std::move(argument));
    return {[state, object](handler const& h) {
                state->async_open([weak = std::weak_ptr(object), h](error_code ec, auto const&) {
                    if (auto const o = weak.lock(); o && !ec)
                        return o->async_open(only_error(h));
                    h(ec ? ec : perdure::errc::closed);
                });
            },
            [state](handler h) { state->async_close(only_error(std::move(h))); }, true};
}

std::map<std::string, subject (*)(world const&)> classes()
{
    using namespace perdure;
    static replicated_options const group{.directory = "d", .self = 1, .members = {{1, "a:7001"}}};
    return {
        {"wal",
         [](world const& w) { return make<basic_wal<world>>(w, wal_options{.directory = "d"}); }},
        {"durable",
         [](world const& w) { return make<durable_total>(w, durable_options{.directory = "d"}); }},
        {"transactional",
         [](world const& w) {
             return make<basic_transactional<total, int, world>>(w,
                                                                 durable_options{.directory = "d"});
         }},
        {"transactions",
         [](world const& w) {
             return make<basic_transactions<world>>(w, transaction_options{.directory = "d"});
         }},
        {"workflows",
         [](world const& w) {
             return make<basic_workflows<world>>(w, workflow_options{.directory = "d"});
         }},
        {"replicated",
         [](world const& w) { return make<basic_replicated<total, int, world>>(w, group); }},
        {"coordination", [](world const& w) { return make<basic_coordination<world>>(w, group); }},
        {"replicated_workflows",
         [](world const& w) { return make<basic_replicated_workflows<world>>(w, group); }},
        {"replicated_transactions",
         [](world const& w) { return make<basic_replicated_transactions<world>>(w, group); }},
        {"primary",
         [](world const& w) {
             return make_on_state<basic_primary<world>>(w, primary_options{.listen = "*:7001"});
         }},
        {"backup",
         [](world const& w) { return make_on_state<basic_backup<world>>(w, memory_backend()); }},
        {"standby",
         [](world const& w) {
             return make<basic_standby<total, int, world>>(
                 w, standby_options{.directory = "d", .primary = primary_address});
         }},
    };
}

enum class interruption { close, destroy, disk_fails };

class scenario {
public:
    explicit scenario(subject (*make_subject)(world const&)) : make_(make_subject)
    {
        cluster_.add("a", [](world const&) { return std::make_shared<int>(); });
        cluster_.add("b", [](world const& w) {
            auto primary = make_on_state<perdure::basic_primary<world>>(
                w, perdure::primary_options{.listen = "*:7001"});
            primary.open([](error_code ec) { CHECK(!ec); });
            return std::make_shared<subject>(std::move(primary));
        });
        primary_address = cluster_.address("b").to_string() + ":7001";
        cluster_.run_for(50ms);
    }

    /// Returns false if the object was closed in fewer steps.
    bool interrupt(int steps, interruption how)
    {
        std::optional<subject> object = make_(cluster_.world_of("a"));
        bool closed = false;
        object->open(counted([&](error_code ec) {
            opening_ = ec;
            if (!ec && object)
                object->close(counted([&](error_code) { closed = true; }));
        }));
        if (object->watch)
            object->watch(counted([](error_code ec) { CHECK(ec); }));
        REQUIRE(cluster_.run_until([&] { return closed || steps-- == 0; }, 10s));
        bool const in_time = !closed;
        if (how == interruption::close)
            object->close(counted([](error_code) {}));
        if (how == interruption::destroy)
            object.reset();
        if (how == interruption::disk_fails)
            fail_disk_for(20ms);
        REQUIRE(cluster_.run_until([&] { return in_flight_ == 0; }, 30s));
        if (object && object->is_on_state)
            object.reset();

        auto const successor = make_(cluster_.world_of("a"));
        successor.open(counted([&](error_code ec) { opening_ = ec; }));
        REQUIRE(cluster_.run_until([&] { return in_flight_ == 0; }, 30s));
        INFO(opening_.what());
        CHECK(!opening_);
        return in_time;
    }

private:
    handler counted(handler const& h)
    {
        ++in_flight_;
        return [this, h, calls = std::make_shared<int>()](error_code ec) {
            REQUIRE(++*calls == 1);
            h(ec);
            --in_flight_;
        };
    }

    void fail_disk_for(perdure::simulation::duration time)
    {
        auto& disk = const_cast<perdure::simulation::disk_options&>(cluster_.options().disk);
        disk.read_error = disk.write_error = disk.sync_error = 1;
        cluster_.run_for(time);
        disk = {};
    }

    subject (*make_)(world const&);
    int in_flight_ = 0;
    error_code opening_;
    perdure::simulation::cluster cluster_{1};
};

} // namespace

TEST_CASE("life cycle: every class survives an interruption at every step", "[sim]")
{
    for (auto const& [name, make_subject] : classes())
        for (auto const how :
             {interruption::close, interruption::destroy, interruption::disk_fails})
            DYNAMIC_SECTION(name << ", interruption " << static_cast<int>(how))
            {
                int steps = 0;
                for (bool more = true; more; ++steps) {
                    INFO("after " << steps << " steps");
                    more = scenario(make_subject).interrupt(steps, how);
                }
                CHECK(steps > 3);
            }
}
