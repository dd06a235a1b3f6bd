// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Cells in a replicated group, whose history goes to the checker of linearizability. The seed also draws snapshots in slices.
// With PERDURE_RECORD, a run writes its history to that file, for tests/evidence/porcupine.sh.

#include "search/group_operator.hpp"
#include "search/search.hpp"
#include <perdure/replicated/replicated.hpp>
#include <perdure/simulation/history.hpp>
#include <perdure/simulation/linearizability.hpp>
#include <perdure/snapshot/slices.hpp>

#include <cstdint>
#include <cstdlib>
#include <fstream>
#include <map>
#include <memory>
#include <ostream>
#include <string>
#include <utility>

namespace {

using namespace search;

/// Exchanges the value of a cell, or only looks at it.
struct cell_request {
    std::uint32_t key = 0;
    std::uint64_t value = 0;
    bool look = false;
    void serialize(auto& archive, unsigned) { archive& key& value& look; }
    friend std::ostream& operator<<(std::ostream& out, cell_request const& r)
    {
        return out << (r.look ? "look " : "put ") << r.key << ' ' << r.value;
    }
};

/// The model, for one cell at a time.
struct cell {
    std::uint64_t value = 0;
    std::uint64_t apply(cell_request const& r)
    {
        return r.look ? value : std::exchange(value, r.value);
    }
    bool operator==(cell const&) const = default;
    static std::uint32_t key(cell_request const& r) { return r.key; }
    static bool reads(cell_request const& r) { return r.look; }
};

/// Makes snapshots so large that commands are applied between their slices.
struct heavy_cell : cell {
    void serialize(auto& archive, unsigned)
    {
        std::string ballast(400'000, 'b');
        archive& value& ballast;
    }
};

struct cells {
    std::map<std::uint32_t, std::uint64_t> values;
    std::uint64_t apply(cell_request const& r) { return std::exchange(values[r.key], r.value); }
    std::uint64_t at(std::uint32_t key) const { return values.contains(key) ? values.at(key) : 0; }
    void serialize(auto& archive, unsigned) { archive& values; }
};

struct sliced_cells {
    static constexpr bool replay_is_idempotent = true;
    std::map<std::uint32_t, heavy_cell> values;
    std::uint64_t apply(cell_request const& r) { return values[r.key].apply(r); }
    std::uint64_t at(std::uint32_t key) const
    {
        return values.contains(key) ? values.at(key).value : 0;
    }
    void serialize(auto& archive, unsigned) { archive& values; }
    auto slices() const { return perdure::ordered_slices(values, 1); }
    void load_slices(perdure::portable_iarchive& archive)
    {
        perdure::load_slices_of(archive, values);
    }
};

template <class State>
class cell_service final : group_operator {
    using store = member_object_of<perdure::basic_replicated<State, cell_request, world>>;
    static constexpr std::uint32_t keys = 4;

public:
    explicit cell_service(run const& r) : group_operator(r)
    {
        if (perdure::fuzzy_state<State>) {
            options_.storage.snapshot_every_bytes = 5'000;
            options_.storage.slices = {.calls = 1, .chunks_ahead = 1};
        }
    }

    void run_all()
    {
        cluster_.work("clients", 12, [this](random_stream& random) { work(random); });
        play(40);
        has_clients_ = false;
        judge();
        recover();
        for (auto* const m : group())
            for (std::uint32_t key = 0; key != keys; ++key)
                must_work(m->host, "a query", [&](auto const& done) {
                    ask(*m, {key, 0, true}, done);
                });
        judge();
        cluster_.finish(60s);
    }

private:
    std::unique_ptr<member_object> make(member& m, perdure::replicated_options const& o) override
    {
        return std::make_unique<store>(m.host.world(), o);
    }
    void check() override {}

    void ask(member& m, cell_request const& r, done_function const& done)
    {
        auto ended = m.host.handler<std::uint64_t>(
            text(r),
            [this, done, call = history_.call(m.id, r)](error_code ec, std::uint64_t found) {
                if (!ec)
                    history_.returned(call, found);
                else if (ec == errc::unavailable || ec == errc::closed || ec == errc::overloaded)
                    history_.had_no_effect(call);
                done(ec);
            });
        auto& object = *static_cast<store&>(*m.object).held;
        if (r.look)
            object.async_query([key = r.key](State const& s) { return s.at(key); },
                               std::move(ended));
        else
            object.async_execute(r, std::move(ended));
    }
    /// A client makes one call after the other, until one fails.
    void keep_asking(member& m, random_stream random, int left)
    {
        if (left == 0 || !has_clients_ || !m.is_open)
            return;
        cell_request const r{static_cast<std::uint32_t>(random.below(keys)), ++last_value_,
                             random.chance(0.3)};
        auto const pause = cluster::span(random, 100ms);
        ask(m, r, [=, this, &m](error_code ec) {
            if (!ec)
                m.host.post_after(pause, [=, this, &m] { keep_asking(m, random, left - 1); });
        });
    }
    void write_on(member& m, random_stream& random) override { keep_asking(m, random, 12); }
    void read_on(member& m) override
    {
        for (std::uint32_t key = 0; key != keys; ++key)
            ask(m, {key, 0, true}, [](error_code) {});
    }

    void judge() const
    {
        using simulation::linearizability;
        auto const found = simulation::check_linearizability<cell>(history_);
        auto const* const verdict = found.verdict == linearizability::holds      ? "holds"
                                    : found.verdict == linearizability::violated ? "violated"
                                                                                 : "undecided";
        if (auto const* const file = std::getenv("PERDURE_RECORD")) {
            std::ofstream out(file);
            out << verdict << '\n';
            for (auto const& o : history_.operations())
                if (o.outcome != simulation::outcome::no_effect)
                    out << o.command << ' ' << o.called.count() << ' '
                        << (o.result ? o.ended.count() : -1) << ' ' << o.result.value_or(0) << '\n';
        }
        if (!found.ok())
            note(found);
        require(found.ok(), "a history is not linearizable: ", verdict);
    }

    simulation::history<cell_request, std::uint64_t> history_{[this] { return now(); }};
    std::uint64_t last_value_ = 0;
    bool has_clients_ = true;
};

void linearizability(run const& r)
{
    // Large snapshots need space, and a wide network.
    if (!r.drew("fill_disk") && !r.drew("network.stream_window") && r.has("sliced_state", 2))
        cell_service<sliced_cells>(r).run_all();
    else
        cell_service<cells>(r).run_all();
}

} // namespace

TEST_CASE("search: linearizability")
{
    search::seed_search("linearizability", linearizability)(200);
}
