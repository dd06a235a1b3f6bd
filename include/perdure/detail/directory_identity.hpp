// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETAIL_DIRECTORY_IDENTITY_HPP
#define PERDURE_DETAIL_DIRECTORY_IDENTITY_HPP

#include <string>

namespace perdure::detail {

/// Names a directory on the running kernel. No copy of the directory has the same identity, whatever
/// its path and its host name are. Neither has the directory itself after a reboot.
struct directory_identity {
    /// Empty if the World or the system cannot tell.
    template <class Files>
    static std::string of(Files& files, std::string const& path)
    {
        if constexpr (requires { files.identify_directory(path); })
            return files.identify_directory(path);
        else
            return {};
    }
};

} // namespace perdure::detail

#endif
