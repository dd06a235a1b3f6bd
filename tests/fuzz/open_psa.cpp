// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A fault tree in Open-PSA's XML: any text gives a model, or std::invalid_argument.

#include "fuzz/fuzz.hpp"
#include <perdure/availability/open_psa.hpp>

#include <stdexcept>

PERDURE_FUZZER(std::uint8_t const* data, std::size_t size)
{
    try {
        auto const model = perdure::availability::read_open_psa(fuzz::text(data, size));
        fuzz::require(model.tops.size() == 1 && model.top == model.tops[0], "a model has one top");
    } catch (std::invalid_argument const& e) {
        fuzz::require(*e.what() != '\0', "a refusal has a reason");
    }
    return 0;
}
