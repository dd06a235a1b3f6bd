// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The row of docs/five_components.md. Values change here, so that the table does not grow.

#include "month/processes.hpp"
#include <perdure/availability/composition.hpp>
#include <perdure/availability/live.hpp>
#include <perdure/detector/follow_event.hpp>
#include <perdure/detector/heartbeats.hpp>
#include <perdure/durable/checkpointer.hpp>
#include <perdure/ring/failover_ring.hpp>
#include <perdure/ring/hash_ring.hpp>
#include <perdure/ring/published.hpp>

#include <boost/asio/redirect_error.hpp>

#include <cstddef>
#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <utility>

namespace month::components {

namespace availability = perdure::availability;
using node_ring = perdure::failover_ring<perdure::basic_hash_ring<perdure::node_id>>;
using record = std::span<std::byte const>;

/// The position and the hash of each key's last record. A record's first byte is its key.
using entries = std::map<unsigned, std::pair<perdure::position, std::uint64_t>>;
std::map<unsigned, entries> acknowledged; // By node.

struct filling {
    std::string text{};
    void serialize(auto& archive, unsigned) { archive& text; }
};

template <class Filling>
struct table {
    Filling ballast{};
    entries values{};
    perdure::position applied = 0;

    void apply(perdure::position at, record r)
    {
        ++applied;
        require(at == applied, rule::right_results, "record ", at, " comes in place of ", applied);
        values[static_cast<unsigned>(r[0])] = {at, perdure::hash_key(r)};
    }
    void serialize(auto& archive, unsigned) { archive& ballast& values& applied; }
};

template <class Filling>
struct server : process {
    using process::process;

    task open() override
    {
        log.open();
        checkpoints.recover(data, [this](perdure::position at, record r) { data.apply(at, r); });
        peers.open();
        spawn(save_checkpoints());
        spawn(watch_peers());
        co_await check();
    }
    unsigned route(request r) override
    {
        auto const owner = view.get().owner_of(std::to_string(r.key));
        return owner.down ? 0 : static_cast<unsigned>(owner.node);
    }
    task serve(request r) override
    {
        auto const text = static_cast<char>(r.key) + text_of(r);
        auto const at = co_await log.async_append(text);
        data.apply(at, std::as_bytes(std::span(text)));
        acknowledged[self][r.key] = data.values[r.key];
    }
    task check() override
    {
        for (auto const& [key, last] : acknowledged[self])
            require(data.values[key] == last || data.values[key].first > last.first,
                    rule::right_results, "record ", last.first, " is lost");
        auto const ratio = all_up.value(w.now()).value() /
                           availability::series({plan.plan, plan.plan, plan.plan}).value();
        require((ratio > 1.01) == has_seen_outage, rule::right_results, "the downtime is ", ratio,
                " times the plan");
        co_return;
    }
    task close() override { co_await log.async_close(); }
    std::string problems() override
    {
        auto all = save_error ? "cannot save: " + save_error.message() : "";
        for (auto const& text : peers.problems())
            all += text;
        for (auto const node : peers.peers())
            all += view.get().is_down(node) ? "node " + std::to_string(node) + " is down " : "";
        return all;
    }

    task save_checkpoints()
    {
        for (perdure::position saved = 0;;) {
            co_await sleep(1500ms);
            if (std::exchange(saved, data.applied) != data.applied || save_error)
                co_await checkpoints.async_save(data, saved,
                                                asio::redirect_error(use_awaitable, save_error));
        }
    }
    task watch_peers()
    {
        for (;;) {
            auto const event = co_await peers.async_wait_event();
            perdure::follow_event(all_up, event);
            perdure::follow_event(ring, event);
            has_seen_outage |= is_away;
        }
    }

    perdure::basic_wal<world> log{w,
                                  {.directory = "log", .segment_bytes = here.given.cycle_bytes()}};
    // The first of two deployments reads the new version, and still writes the old one.
    perdure::checkpointer<table<Filling>> checkpoints{
        log, "snapshots", {.written_versions = {perdure::class_version::of<Filling>(0)}}};
    table<Filling> data{
        Filling(filling{std::string(std::size_t{4000} * here.given.state_factor, 'x')})};
    error_code save_error;
    perdure::basic_heartbeats<perdure::phi_accrual, world> peers{
        w,
        {.cluster = 1,
         .node = self,
         .peers = {{1, {}, "10.0.0.1:7000"}, {2, {}, "10.0.0.2:7000"}, {3, {}, "10.0.0.3:7000"}}}};
    perdure::published<node_ring> ring{node_ring({1, 2, 3})};
    perdure::published<node_ring>::reader view{ring};
    availability::assumption plan{
        availability::two_state(availability::mtbf(720h), availability::mttr(1min))};
    availability::live<> all_up{[](auto nodes) { return availability::series(nodes); },
                                {{"1", plan}, {"2", plan}, {"3", plan}},
                                w.now()};
    bool has_seen_outage = false;
};

bool const has_row = add_row({.name = "components",
                              .make = on_machines<server<filling>, 3, server<with_field<filling>>>,
                              .day = 10s,
                              .hour = 5min,
                              .minute = 500ms,
                              .snapshots_min = 3,
                              .cause = "node 3 is down",
                              .in_ci = "small_volume kill outage",
                              .left_out = {no_group, as_states}});

} // namespace month::components
