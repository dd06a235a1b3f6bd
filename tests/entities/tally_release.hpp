// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_ENTITIES_TALLY_RELEASE_HPP
#define PERDURE_TESTS_ENTITIES_TALLY_RELEASE_HPP

#include <boost/serialization/version.hpp>

namespace entity_tests {

/// An entity as two releases of a program have it.
template <int Version>
struct tally_release {
    long sum = 0, commands = 0;

    void apply(long n)
    {
        sum += n;
        ++commands;
    }
    void serialize(auto& archive, unsigned version)
    {
        archive& sum;
        if (version >= 1)
            archive& commands;
    }
};

} // namespace entity_tests

BOOST_CLASS_VERSION(entity_tests::tally_release<1>, 1)

#endif
