// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_DURABLE_DISCOUNT_HPP
#define PERDURE_TESTS_DURABLE_DISCOUNT_HPP

#include <boost/serialization/version.hpp>

namespace keys_test {

struct discount {
    double share = 0;
    void serialize(auto& archive, unsigned) { archive& share; }
};

} // namespace keys_test

// A shared test program puts keys.cpp into a namespace, where this macro does not compile.
BOOST_CLASS_VERSION(keys_test::discount, 1)

#endif
