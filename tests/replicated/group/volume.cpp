// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include <perdure/detail/volume.hpp>
#include <perdure/replicated/detail/group/shared_log/save_planner.hpp>

#include <chrono>
#include <cstdint>
#include <utility>
#include <vector>

// The shares of a volume, and the snapshots that keep a shared log within its share.
using namespace std::chrono_literals;
using perdure::detail::save_places;
using perdure::detail::save_planner;
using perdure::detail::stream_id;
using perdure::detail::volume;

namespace {

constexpr std::uint64_t kib = 1024, mib = 1024 * kib, gib = 1024 * mib;

} // namespace

TEST_CASE("volume: the shares", "[replicated][core]")
{
    struct {
        volume measured;
        std::uint64_t states, largest;
        std::uint64_t first_segment, recent, backlog, needed, segment, reserve, memory;
    } const table[] = {
        // clang-format off
        // free, taken        states     largest   first      recent     backlog    needed      segment     reserve    memory
        {{64 * gib, 0},       2 * gib,   32 * mib, 2 * gib,   16 * gib,  4 * gib,   2096 * mib, 24 * mib,   160 * mib, 256 * mib},
        {{64 * gib, 0},       0,         0,        2 * gib,   16 * gib,  4 * gib,   48 * mib,   24 * mib,   96 * mib,  256 * mib},
        {{768 * mib, 256 * mib}, 200 * mib, 4 * mib, 24 * mib, 256 * mib, 64 * mib, 128 * mib,  24 * mib,   104 * mib, 32 * mib},
        {{80 * mib, 0},       mib,       mib,      2560 * kib, 20 * mib, 5 * mib,   10 * mib,   2560 * kib, 12 * mib,  2560 * kib},
        {{0, 80 * mib},       mib,       20 * mib, 0,         20 * mib,  5 * mib,   10 * mib,   2560 * kib, 20 * mib,  2560 * kib},
        {{0, 256 * kib},      mib,       mib,      0,         64 * kib,  mib,       64 * kib,   256 * kib,  0,         64 * kib},
        // clang-format on
    };
    for (auto const& row : table) {
        auto const& v = row.measured;
        CAPTURE(v.free, v.taken, row.states);
        CHECK(v.first_segment_max() == row.first_segment);
        CHECK(v.recent_max() == row.recent);
        CHECK(v.backlog_max() == row.backlog);
        CHECK(v.needed_max(row.states) == row.needed);
        CHECK(v.segment_max() == row.segment);
        CHECK(v.reserve(row.largest) == row.reserve);
        CHECK(v.memory_max() == row.memory);
    }
}

TEST_CASE("volume: what fits into the free space", "[replicated][core]")
{
    volume const v{.free = 64 * mib, .taken = gib};
    struct {
        bool (volume::*holds)(std::uint64_t) const noexcept;
        std::uint64_t last, next; ///< It holds for the first, and not for the second.
    } const table[] = {{&volume::fits_spare, 2 * mib, 2 * mib + 1},
                       {&volume::fits_lag, 64 * mib, 64 * mib + 1},
                       {&volume::fits_snapshots, 16 * mib - 1, 16 * mib},
                       {&volume::nears_recent_max, 8 * mib + 1, 8 * mib}};
    for (auto const& row : table) {
        CHECK((v.*row.holds)(row.last));
        CHECK(!(v.*row.holds)(row.next));
    }
    CHECK(!volume{mib - 1}.fits_spare(256 * kib));
    CHECK(v.delay_after(16 * mib) == 1s);
    CHECK(v.delay_after(gib) == 4s);
    CHECK(volume{0}.delay_after(0) == 4s);
}

TEST_CASE("volume: a shared log stays below twice its states plus 256 MiB, and fits its room",
          "[replicated][core]")
{
    for (auto room = 16 * mib; room != 0; room *= 4)
        for (auto states = kib; states <= 1024 * gib; states *= 4) {
            volume const v{room - 1, 1};
            CAPTURE(room, states);
            auto const files = 2 * v.needed_max(states) + 5 * v.segment_max();
            CHECK(files < 2 * states + 256 * mib);
            CHECK(files + v.reserve(states) + v.memory_max() < room);
        }
    CHECK(volume{~std::uint64_t{0}, gib}.needed_max(gib) == gib + 48 * mib);
}

TEST_CASE("save planner: the members that most exceed their parts save first", "[replicated][core]")
{
    struct {
        char const* what;
        std::uint64_t room;
        std::vector<std::pair<std::uint64_t, std::uint64_t>> members; ///< State and held, in MiB.
        std::vector<stream_id> asked;
    } const table[] = {
        {"a short log", 100'000, {{0, 24}, {0, 24}}, {}},
        {"one snapshot suffices", 100'000, {{0, 20}, {0, 30}, {0, 10}}, {2}},
        {"it takes two", 100'000, {{0, 40}, {0, 45}, {0, 30}}, {2, 1}},
        {"large states allow a long log", 100'000, {{500, 520}, {500, 520}}, {}},
        {"they save in turn, from half their states",
         100'000,
         {{400, 430}, {400, 440}, {400, 20}},
         {2}},
        {"but none before its log is as long as its state", 100'000, {{500, 400}, {500, 400}}, {}},
        {"a large state is not saved for a short log", 100'000, {{900, 800}, {1, 200}}, {2}},
        {"on a small volume it is", 800, {{900, 120}, {100, 5}}, {1}},
    };
    for (auto const& row : table) {
        CAPTURE(row.what);
        volume const v{row.room * mib};
        save_planner planner;
        for (stream_id id = 0; auto const& [state, held] : row.members) {
            planner.on_saved(++id, state * mib, mib);
            planner.on_appended(id, (held - 1) * mib);
        }
        std::vector<stream_id> asked;
        while (auto const id = planner.take_next(v))
            asked.push_back(id);
        CHECK(asked == row.asked);
    }
}

TEST_CASE("save planner: a member is asked once, and does not count after it has left",
          "[replicated][core]")
{
    save_planner planner;
    planner.on_saved(1, 0, 60 * mib);
    planner.on_saved(2, 0, mib);
    CHECK(planner.take_next({}) == 1);
    planner.on_appended(1, 60 * mib);
    CHECK(planner.take_next({}) == 0);
    planner.on_saved(1, 0, 60 * mib);
    planner.remove(1);
    planner.on_appended(1, 60 * mib);
    CHECK(planner.take_next({}) == 0);
    planner.on_appended(2, 60 * mib);
    CHECK(planner.take_next({}) == 2);
}

TEST_CASE("save places: large states do not hold up small ones", "[replicated][core]")
{
    save_places places;
    for (stream_id id = 1; id != 6; ++id)
        CHECK(places.take(id, gib) == (id <= 2));
    for (stream_id id = 11; id != 17; ++id)
        CHECK(places.take(id, kib) == (id <= 14));
    CHECK(places.leave(3) == 0); // It has only waited.
    CHECK(places.leave(1) == 4);
    CHECK(places.take(4, gib));
    CHECK(!places.take(5, kib)); // It keeps its position in the line.
    CHECK(places.leave(12) == 15);
    CHECK(places.leave(12) == 0);
    CHECK(!places.take(16, kib));
}
