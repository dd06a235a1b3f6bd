// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "data.hpp"
#include <perdure/availability/detail/evidence_text.hpp>
#include <perdure/availability/live.hpp>

namespace availability = perdure::availability;
using availability::duration;

namespace {

std::vector<perdure::availability::detail::named_history> const units = {
    {"switch", {2, 1, duration(1'800'000), duration(90)}},
    {"store/a", {3, 2, duration(12345.678901234567), duration(1e-9)}},
    {"n\xc3\xb6"
     "de",
     {18446744073709551615U, 1, duration(0), duration(0)}}};

} // namespace

void write(std::string const& directory)
{
    auto const text = perdure::availability::detail::write_evidence(units);
    write_file(directory + "/evidence", std::as_bytes(std::span(text)));
}

void read(std::string const& directory)
{
    auto const bytes = read_file(directory + "/evidence");
    std::string_view const text(reinterpret_cast<char const*>(bytes.data()), bytes.size());
    expect(perdure::availability::detail::read_evidence(text) == units,
           "the evidence has other values");
    expect(perdure::availability::detail::write_evidence(units) == text,
           "the same evidence is other text");
}
