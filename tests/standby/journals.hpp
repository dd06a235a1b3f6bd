// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_STANDBY_JOURNALS_HPP
#define PERDURE_TESTS_STANDBY_JOURNALS_HPP

#include "standby/machines.hpp"
#include <perdure/standby/metrics.hpp>

#include <cstdint>
#include <numeric>
#include <sstream>
#include <string>
#include <vector>

namespace standby_machines {

using journals = machines<journal>;

inline std::vector<std::uint64_t> up_to(std::uint64_t last)
{
    std::vector<std::uint64_t> all(last);
    std::iota(all.begin(), all.end(), 1);
    return all;
}

inline std::vector<std::uint64_t> const& values(journals& m, unsigned i)
{
    return m.at(i)->state()->state().values;
}

inline std::string metrics_of(auto const& part)
{
    std::ostringstream text;
    write_metrics(text, part);
    return text.str();
}

} // namespace standby_machines

#endif
