// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_STORE_UNREADABLE_HPP
#define PERDURE_SNAPSHOT_DETAIL_STORE_UNREADABLE_HPP

#include <perdure/error.hpp>
#include <perdure/snapshot/detail/store/layout.hpp>
#include <perdure/snapshot/options.hpp>

#include <boost/system/system_error.hpp>

#include <exception>
#include <string>

/* The messages for an intact snapshot that this program cannot read. They must not sound like
 * damage, or an operator may replace files that only need the right program.
 */
namespace perdure::detail {

inline std::string unreadable(std::string const& path, std::string const& reason)
{
    return path + " is intact, but this program cannot read it: " + reason;
}

/// The text of the exception that is being handled.
inline std::string thrown_reason()
{
    try {
        throw;
    } catch (boost::system::system_error const& e) {
        // An archive uses the codes of damage, because it does not know that its bytes are verified.
        std::string const text = e.what();
        return text.substr(0, text.rfind(": " + category().message(e.code().value())));
    } catch (std::exception const& e) {
        return e.what();
    } catch (...) {
        return "the type threw an exception";
    }
}

/// Why a value of the class `own` must not be loaded from this snapshot. Empty if it may.
inline std::string class_reason(snapshot_options const& options, snapshot_header const& h,
                                state_class const& own)
{
    constexpr auto size = snapshot_format::class_size_max;
    state_class const cut{own.name.substr(0, size), own.argument.substr(0, size), own.version};
    bool const differs = options.type.empty() && h.type.empty() && cut.differs_from(h.owner);
    return differs ? own.refusal_of(h.owner) : std::string();
}

/// The reason why a header was refused.
inline std::string header_reason(snapshot_options const& options, snapshot_header const& h)
{
    if (!same_type(options, h))
        return "its type is '" + h.type + "', not '" + options.type + '\'';
    if (!same_log(options, h))
        return "it belongs to another log";
    return "it needs the codec with id " + std::to_string(h.codec) + " and version " +
           std::to_string(h.codec_version);
}

inline constexpr char const* partitions_reason =
    "it has partitions, so it needs async_load_partitions";

} // namespace perdure::detail

#endif
