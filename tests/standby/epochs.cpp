// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include "support/hex.hpp"
#include <perdure/durable/detail/directory/epochs.hpp>
#include <perdure/durable/detail/directory/epochs_file.hpp>
#include <perdure/standby/detail/copy_count.hpp>

#include <algorithm>
#include <cstddef>
#include <random>
#include <vector>

using namespace perdure;
using perdure::detail::epoch_history;
namespace standby_format = perdure::detail::standby_format;

namespace {

epoch_history of(std::vector<primary_epoch> const& all)
{
    epoch_history h;
    for (auto const& e : all)
        h.begin(e);
    return h;
}

/// A log whose records say who wrote them.
struct copy {
    std::vector<std::uint64_t> records;
    epoch_history epochs;
    position last() const { return records.size(); }
};

} // namespace

TEST_CASE("epochs: a deposed primary finds where the new one went on", "[standby][core]")
{
    // KIP-101: A wrote 1 to 6, of which B had 4 when it was promoted, and B wrote 5 to 7.
    auto const a = of({{1, 1, 1, 1}});
    auto const b = of({{1, 1, 1, 1}, {2, 2, 1, 5}});
    CHECK(b.common(7, a, 6) == 4);
    CHECK(a.common(6, b, 7) == 4);
    CHECK(b.common(7, a, 3) == 3);
    CHECK(b.common(7, b, 7) == 7);
    CHECK(b.common(7, b, 4) == 4);
    CHECK(b.common(7, {}, 4) == 0);
    CHECK(b.of(4).number == 1);
    CHECK(b.of(5).number == 2);
    CHECK(b.of(0).number == 0);
    CHECK(b.common(7, of({{1, 3, 1, 1}}), 4) == 0);
}

TEST_CASE("epochs: an epoch without records is forgotten, and deposes all the same",
          "[standby][core]")
{
    auto h = of({{1, 1, 1, 1}, {2, 2, 1, 5}, {3, 1, 1, 5}});
    CHECK(h.all() == std::vector<primary_epoch>{{1, 1, 1, 1}, {3, 1, 1, 5}});
    CHECK(h.newest().deposes({2, 2, 1, 5}));
    CHECK(primary_epoch{3, 2, 1, 9}.deposes(h.newest()));
    CHECK(!primary_epoch{3, 1, 7, 9}.deposes(h.newest())); // Only a new life.
    for (position first = 6; first != 3000; ++first)
        h.begin({4, 1, 1, first});
    CHECK(h.all().size() == epoch_history::epochs_max);
}

TEST_CASE("epochs: two copies agree on what they share, however often primaries changed and "
          "backups were restored",
          "[standby][core]")
{
    std::mt19937 random{11};
    auto const draw = [&](std::size_t n) { return static_cast<std::size_t>(random() % n); };
    std::size_t parted = 0;
    for (int run = 0; run != 3000; ++run) {
        std::vector<copy> copies(3);
        auto backup = copies;
        std::uint64_t number = 0;
        std::size_t primary = 0;
        auto const promote = [&](std::size_t who) {
            auto& c = copies[primary = who];
            auto const m = static_cast<member_id>(who + 1);
            auto const old = c.epochs.newest();
            bool const again = old.primary == m && draw(2) == 0;
            c.epochs.begin({again ? old.number : ++number, m, static_cast<std::uint32_t>(random()),
                            c.epochs.empty() ? 1 : c.last() + 1});
        };
        promote(0);
        for (std::uint64_t step = 1; step != 40; ++step) {
            auto& p = copies[primary];
            auto& other = copies[draw(3)];
            switch (draw(10)) {
            case 0:
                promote(draw(3));
                break;
            case 8:
                backup = copies;
                break;
            case 9: { // A process ends before its disk is restored, and begins a new life.
                auto const who = draw(3);
                copies[who] = backup[who];
                if (who == primary)
                    promote(who);
                break;
            }
            case 1:
            case 2: { // Follows: takes over what is there up to some record.
                if (&other == &p || other.epochs.newest().deposes(p.epochs.newest()))
                    break;
                auto const common = p.epochs.common(p.last(), other.epochs, other.last());
                position same = 0;
                while (same != (std::min)(p.last(), other.last()) &&
                       p.records[same] == other.records[same])
                    ++same;
                // What is said to be shared is; and what follows in the same epoch is not given up.
                REQUIRE(common <= same);
                parted += common < other.last();
                other.records.resize(common);
                auto const until = common + draw(p.last() - common + 1);
                while (other.last() < until)
                    other.records.push_back(p.records[other.last()]);
                other.epochs = p.epochs;
                REQUIRE(p.epochs.common(p.last(), other.epochs, other.last()) == until);
                break;
            }
            default:
                p.records.push_back(static_cast<std::uint64_t>(run) << 32 | step);
            }
        }
    }
    CHECK(parted > 1000);
}

TEST_CASE("epochs: the bytes of the file, versions 1.0 and 1.1", "[standby][core][format]")
{
    auto const h = of({{1, 1, 2, 1}, {7, 2, 1, 258}});
    auto const file = standby_format::encode_file(h);
    CHECK(hex(file) ==
          "5045524445504f0a01000000020000000100000000000000010000000200000001000000000000000700"
          "0000000000000200000001000000020100000000000065dadde2");
    error_code ec;
    auto const copy = perdure::detail::epochs_file::encode_copy(h);
    CHECK(hex(copy) ==
          "5045524445504f0a010001000200000001000000000000000100000002000000010000000000000007"
          "0000000000000002000000010000000201000000000000cc6c30e8");
    CHECK(standby_format::decode_file(copy, ec) == h);
    CHECK(standby_format::decode_file(file, ec) == h);
    CHECK(!ec);
    for (std::size_t n = 0; n != file.size(); ++n) {
        standby_format::decode_file(std::span(file).first(n), ec);
        CHECK(ec);
        auto other = file;
        other[n] ^= std::byte{4};
        standby_format::decode_file(other, ec);
        CHECK(ec);
    }
}

TEST_CASE("copy count: commands wait for as many disks as they were told, in order",
          "[standby][core]")
{
    perdure::detail::copy_count c({2, 3});
    CHECK(c.settled() == 0);
    c.logged(1, standbys::none);
    CHECK(c.settled() == 1);
    c.logged(2, standbys::one);
    c.logged(3, standbys::all);
    c.logged(4, standbys::none);
    CHECK(c.settled() == 1);
    c.on_disk(2, 4);
    CHECK(c.settled() == 2);
    c.on_disk(9, 4); // A stranger.
    c.on_disk(3, 2);
    CHECK(c.settled() == 2);
    c.on_disk(3, 3);
    CHECK(c.settled() == 4);
    c.logged(5, standbys::one);
    c.on_disk(2, 1); // It lost its disk.
    CHECK(c.settled() == 4);
    c.on_disk(3, 5);
    CHECK(c.settled() == 5);

    perdure::detail::copy_count alone({});
    alone.logged(1, standbys::all);
    CHECK(alone.settled() == 0);
}
