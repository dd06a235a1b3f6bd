// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETAIL_REDACTED_HPP
#define PERDURE_DETAIL_REDACTED_HPP

#include <string>
#include <string_view>

namespace perdure::detail {

/// An endpoint as a message may quote it: "https://***@host/path?***". The text may be malformed,
/// and its password may have any character, so this hides everything up to the last '@'.
inline std::string redacted(std::string_view endpoint)
{
    std::string shown;
    if (auto const end = endpoint.find_first_of(":@?#");
        end != endpoint.npos && endpoint.substr(end).starts_with("://")) {
        shown = endpoint.substr(0, end + 3);
        endpoint.remove_prefix(end + 3);
    }
    auto const query = endpoint.find_first_of("?#");
    auto const at = endpoint.rfind('@');
    if (at == endpoint.npos)
        shown += endpoint.substr(0, query);
    else if (at < query)
        shown.append("***").append(endpoint.substr(at, query - at));
    else // Either a password has the '?', or a query has the '@'.
        return shown + "***";
    return query == endpoint.npos ? shown : shown + endpoint[query] + "***";
}

} // namespace perdure::detail

#endif
