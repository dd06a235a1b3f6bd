// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SNAPSHOT_RUN_TYPES_HPP
#define PERDURE_TESTS_SNAPSHOT_RUN_TYPES_HPP

// Elements that an archive handles a run at a time, and similar ones that it must not copy.

#include <perdure/snapshot/portable_iarchive.hpp>
#include <perdure/snapshot/portable_oarchive.hpp>

#include <array>
#include <chrono>
#include <complex>
#include <cstdint>
#include <vector>

namespace run_types {

enum class colour : std::uint16_t {};
enum class answer : bool { no, yes };
using instant = std::chrono::time_point<std::chrono::system_clock, std::chrono::milliseconds>;

struct padded {
    std::uint8_t small = 0;
    std::uint64_t large = 0;
    bool flag = false;
    void serialize(auto& archive, unsigned) { archive& small& large& flag; }
    bool operator==(padded const&) const = default;
};

/// It has no padding, and most objects pass all their members in order.
struct conditional {
    static inline std::size_t calls = 0;
    std::uint32_t kind = 0, a = 0, b = 0;
    void serialize(auto& archive, unsigned version)
    {
        ++calls;
        archive& kind;
        if (kind % 50 == 0 || version != 2)
            archive& b& a;
        else
            archive& a& b;
    }
    bool operator==(conditional const&) const = default;
};

struct nothing {
    void serialize(auto&, unsigned) {}
    bool operator==(nothing const&) const = default;
};

template <template <class...> class Sequence>
struct runs {
    Sequence<std::uint32_t> numbers;
    Sequence<colour> colours;
    Sequence<answer> answers;
    Sequence<instant> instants;
    Sequence<std::complex<float>> complexes;
    Sequence<padded> paddeds;
    Sequence<conditional> conditionals;
    Sequence<nothing> nothings;
    std::array<colour, 5> few_colours{};
    std::array<padded, 5> few_paddeds{};

    void serialize(auto& archive, unsigned)
    {
        archive& numbers& colours& answers& instants& complexes& paddeds& conditionals& nothings&
            few_colours& few_paddeds;
    }
    bool operator==(runs const&) const = default;
};

/// `random()` returns 64 bits.
template <template <class...> class Sequence>
runs<Sequence> sample(auto random, std::uint64_t count_max)
{
    runs<Sequence> all;
    auto const fill = [&](auto& sequence, std::uint64_t factor, auto make) {
        for (auto n = random() % (factor * count_max); n != 0; --n)
            sequence.push_back(make(random()));
    };
    auto const low = [](std::uint64_t r) { return static_cast<std::uint32_t>(r); };
    auto const colour_of = [](std::uint64_t r) { return static_cast<colour>(r & 0xffff); };
    auto const padded_of = [](std::uint64_t r) {
        return padded{static_cast<std::uint8_t>(r >> 8), r, r % 2 == 0};
    };
    fill(all.numbers, count_max < 100 ? 1 : 100, low);
    fill(all.colours, 1, colour_of);
    fill(all.answers, 1, [](std::uint64_t r) { return r % 2 == 0 ? answer::no : answer::yes; });
    fill(all.instants, 1, [](std::uint64_t r) { return instant(instant::duration(r >> 1)); });
    fill(all.complexes, 1,
         [](std::uint64_t r) { return std::complex(static_cast<float>(r % 999), 0.5F); });
    fill(all.paddeds, 1, padded_of);
    fill(all.conditionals, 1, [&](std::uint64_t r) {
        return conditional{low(r), low(r >> 9), low(r >> 32)};
    });
    fill(all.nothings, 1, [](std::uint64_t) { return nothing(); });
    for (auto& each : all.few_colours)
        each = colour_of(random());
    for (auto& each : all.few_paddeds)
        each = padded_of(random());
    return all;
}

} // namespace run_types

BOOST_CLASS_VERSION(run_types::conditional, 2)

#endif
