// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SHARDED_BOOKING_HPP
#define PERDURE_TESTS_SHARDED_BOOKING_HPP

#include <boost/serialization/version.hpp>

#include <string>
#include <tuple>
#include <utility>

// A command with a new field. A shared program puts each source file into a namespace, where no
// class version can be declared.
namespace sharded_tests {

/// Version 0 lacks `refunded`.
struct booking {
    booking() = default;
    booking(std::string t, long u, long r = 0) : tenant(std::move(t)), units(u), refunded(r) {}

    std::string tenant;
    long units = 0, refunded = 0;
    void serialize(auto& archive, unsigned version)
    {
        archive& tenant& units;
        if (version >= 1)
            archive& refunded;
    }
};

struct booked_units {
    long units = 0;
    long apply(booking const& b) { return units += b.units - b.refunded; }
    long sum() const { return units; }
    void serialize(auto& archive, unsigned) { archive& units; }

    static constexpr bool exactly_once = true;
    static constexpr std::tuple queries{&booked_units::sum};
};

} // namespace sharded_tests

BOOST_CLASS_VERSION(sharded_tests::booking, 1)

#endif
