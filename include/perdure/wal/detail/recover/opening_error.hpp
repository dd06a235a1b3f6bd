// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_RECOVER_OPENING_ERROR_HPP
#define PERDURE_WAL_DETAIL_RECOVER_OPENING_ERROR_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/error.hpp>
#include <perdure/wal/recovery_report.hpp>
#include <perdure/world/detail/explained.hpp>

#include <boost/asio/error.hpp>
#include <boost/system/errc.hpp>

#include <string>
#include <utility>

namespace perdure::detail {

/// Advice for the operator after an error of opening; null if there is no general advice.
inline char const* remedy_for_opening(error_code ec)
{
    namespace system = boost::system::errc;
    if (ec == errc::locked)
        return "stop that process, or name another directory";
    if (ec == errc::wrong_type || ec == errc::cannot_decode)
        return "start the program that wrote it, or name another directory";
    if (ec == errc::unsupported_version)
        return "start the newer program that wrote it";
    if (ec == errc::wrong_key || ec == errc::codec_missing)
        return "give the options the key or the codec with which it was written";
    if (ec == errc::apply_threw)
        return "correct apply; outside a group, you can also name the record in skip_commands";
    if (ec == condition::corruption || ec == errc::wrong_log)
        return "perdure-inspect shows what is left";
    if (ec == system::permission_denied || ec == system::read_only_file_system)
        return "let this user write there, or name another directory";
    if (ec == system::no_space_on_device)
        return "make room on the disk";
    if (ec == asio::error::address_in_use)
        return "stop the process that has the port, or name another port";
    return nullptr;
}

/// Adds the directory, the recovery's findings and the remedy to an error of opening; see
/// explained.
/// @param is_intact  whether the files only need another program, whatever `ec` suggests
inline error_code opening_error(error_code ec, std::string const& directory,
                                recovery_report const& log, std::string const& detail = {},
                                bool is_intact = false)
{
    if (!ec || ec == asio::error::operation_aborted)
        return ec;
    std::string text = '\'' + directory + '\'';
    auto const add = [&text](std::string const& more) {
        if (!more.empty())
            text += (text.back() == '\'' ? ": " : "; ") + more;
    };
    if (log.outcome == recovery_outcome::refused)
        add(log.reason == wal_damage::none ? log.detail : to_string(log));
    add(detail);
    if (char const* const remedy = remedy_for_opening(is_intact ? errc::cannot_decode : ec))
        add(remedy);
    return explained(ec, std::move(text));
}

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
