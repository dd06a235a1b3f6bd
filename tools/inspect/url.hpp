// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_INSPECT_URL_HPP
#define PERDURE_TOOLS_INSPECT_URL_HPP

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

} // namespace inspect

#endif
