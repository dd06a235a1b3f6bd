// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_JSON_REPORT_HPP
#define PERDURE_TOOLS_AVAILABILITY_JSON_REPORT_HPP

#include "../common/plain_text.hpp"

#include <cmath>
#include <string>

namespace tool::detail {

/// A line for each field of the report. Boost.JSON writes one line, and 7200 as 7.2E3.
inline std::string laid_out(json::value const& v, bool is_report = true)
{
    std::string text;
    if (auto const* const fields = v.if_object()) {
        for (auto const& field : *fields)
            text += (text.empty() ? ""
                     : is_report  ? ",\n  "
                                  : ", ") +
                    json_line(field.key()) + ": " + laid_out(field.value(), false);
        return is_report ? "{\n  " + text + "\n}\n" : "{" + text + "}";
    }
    if (auto const* const items = v.if_array()) {
        for (auto const& item : *items)
            text += (text.empty()       ? ""
                     : item.is_object() ? ",\n    "
                                        : ", ") +
                    laid_out(item, false);
        return "[" + text + "]";
    }
    if (auto const* const x = v.if_double()) {
        text = short_number(*x, "%.15g");
        return !std::isfinite(*x)              ? "null"
               : number_in<double>(text) == *x ? text
                                               : short_number(*x, "%.17g");
    }
    return json_line(v);
}

} // namespace tool::detail

#endif
