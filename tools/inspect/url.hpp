// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_INSPECT_URL_HPP
#define PERDURE_TOOLS_INSPECT_URL_HPP

#include <perdure/detail/redacted.hpp>

#include <string>
#include <string_view>

namespace inspect {

/// Whether a name looks like a URL, even a mistyped one. A copy there would stay on this machine.
inline bool looks_like_url(std::string_view name)
{
    if (name.starts_with("s3:") || name.starts_with("S3:") || name.starts_with("s3//") ||
        name.starts_with("arn:"))
        return true;
    auto const slash = name.find('/');
    return slash != name.npos && slash > 2 && name[slash - 1] == ':'; // A drive has one letter.
}

inline std::string url_refusal(std::string const& name)
{
    return "'" + name + "' looks like a URL; write ./" + name + " if you mean a directory";
}

/// Whether a URL has a password or a query. The tools refuse those first, because their messages
/// quote their arguments. The prefix in a bucket may have an '@'.
inline bool has_credentials(std::string_view name)
{
    if (!looks_like_url(name))
        return false;
    auto const rest = name.substr(name.find_first_of(":/"));
    auto const host = rest.find_first_not_of(":/");
    auto const end = rest.find_first_of(":@/", host);
    return (rest.find('@') != rest.npos && end != rest.npos && rest[end] != '/') ||
           rest.find('=', rest.find('?')) != rest.npos;
}

inline std::string credentials_refusal(std::string_view name)
{
    return "'" + perdure::detail::redacted(name) +
           "' has a password or a query; give the keys for S3 in the AWS_... variables";
}

} // namespace inspect

#endif
