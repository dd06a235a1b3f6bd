// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_EXPLAINED_HPP
#define PERDURE_WORLD_DETAIL_EXPLAINED_HPP

#include <perdure/error.hpp>

#include <boost/assert/source_location.hpp>

#include <atomic>
#include <cstring>
#include <string>
#include <utility>

namespace perdure::detail {

/* Returns the same error, with `text` added to its what(). The exception that a coroutine or a
 * future gets for it has the text too.
 *
 * An error_code can only point to a source location, which must live forever. So the texts are
 * kept, each of them once. After 1 000 different ones, errors stay as they are. Texts should not
 * contain details that differ at each attempt, such as times.
 */
inline error_code explained(error_code ec, std::string text,
                            boost::source_location const& by = BOOST_CURRENT_LOCATION)
{
    struct kept_text {
        std::string text;
        boost::source_location as_location;
        kept_text const* before;
    };
    static std::atomic<kept_text const*> newest;

    if (!ec)
        return ec;
    char const* const directory = std::strrchr(by.file_name(), '/');
    text += " -- ";
    text += directory ? directory + 1 : by.file_name(); // Boost prints the line after it.
    int count = 0;
    for (auto const* k = newest.load(); k; k = k->before, ++count)
        if (k->text == text)
            return {ec, &k->as_location};
    if (count >= 1000)
        return ec;
    auto* const made = new kept_text{std::move(text), {}, newest.load()};
    made->as_location = {made->text.c_str(), by.line(), ""};
    while (!newest.compare_exchange_weak(made->before, made)) {
    }
    return {ec, &made->as_location};
}

} // namespace perdure::detail

#endif
