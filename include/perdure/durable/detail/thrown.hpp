// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_THROWN_HPP
#define PERDURE_DURABLE_DETAIL_THROWN_HPP

#include <perdure/error.hpp>
#include <perdure/snapshot/detail/store/unreadable.hpp>

#include <boost/system/errc.hpp>
#include <boost/system/system_error.hpp>

#include <exception>
#include <new>
#include <string>

// Converts exceptions of the user's code for callers that get an error code.

namespace perdure::detail {

/// The code that it carries, not_enough_memory, or `otherwise`.
inline error_code code_of(std::exception_ptr const& thrown, errc otherwise) noexcept
{
    try {
        std::rethrow_exception(thrown);
    } catch (boost::system::system_error const& e) {
        if (e.code())
            return e.code();
    } catch (std::bad_alloc const&) {
        return make_error_code(boost::system::errc::not_enough_memory);
    } catch (...) {
    }
    return otherwise;
}

/// Its message; "an exception" if it has none.
inline std::string text_of(std::exception_ptr const& thrown)
{
    try {
        std::rethrow_exception(thrown);
    } catch (std::exception const& e) {
        return e.what();
    } catch (...) {
        return "an exception";
    }
}

/// The same without the words of its error code.
inline std::string reason_of(std::exception_ptr const& thrown)
{
    try {
        std::rethrow_exception(thrown);
    } catch (...) {
        return thrown_reason();
    }
}

} // namespace perdure::detail

#endif
