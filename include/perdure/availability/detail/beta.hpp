// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_AVAILABILITY_DETAIL_BETA_HPP
#define PERDURE_AVAILABILITY_DETAIL_BETA_HPP

#include <perdure/config.hpp>

#include <boost/math/special_functions/beta.hpp>

namespace perdure::availability::detail {

/// Boost.Math computes in long double by default. This is ten times as fast, and good to 1e-12.
using in_double = boost::math::policies::policy<boost::math::policies::promote_double<false>>;

/// The x below which Beta(a, b) lies with probability p. `complement` gets 1 - x with all digits.
template <class Policy = boost::math::policies::policy<>>
double beta_below(double a, double b, double p, double* complement = nullptr)
{
    // Boost 1.81 throws for some symmetric medians, such as that of Beta(5, 5).
    if (a != b || p != 0.5)
        return boost::math::ibeta_inv(a, b, p, complement, Policy());
    if (complement != nullptr)
        *complement = 0.5;
    return 0.5;
}

/// The same for the x above which it lies with probability p.
inline double beta_above(double a, double b, double p, double* complement = nullptr)
{
    return p == 0.5 ? beta_below(a, b, p, complement)
                    : boost::math::ibetac_inv(a, b, p, complement);
}

} // namespace perdure::availability::detail

#endif
