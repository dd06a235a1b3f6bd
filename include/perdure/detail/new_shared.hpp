// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETAIL_NEW_SHARED_HPP
#define PERDURE_DETAIL_NEW_SHARED_HPP

#include <perdure/config.hpp>

#include <memory>

namespace perdure::detail {

/// Like std::make_shared, with one more allocation but a third of the compiled functions. Use it
/// for objects that are rarely created.
template <class T, class... Args>
std::shared_ptr<T> new_shared(Args&&... args)
{
    return std::shared_ptr<T>(new T(static_cast<Args&&>(args)...));
}

} // namespace perdure::detail

#endif
