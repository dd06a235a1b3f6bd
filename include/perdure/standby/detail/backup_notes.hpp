// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_DETAIL_BACKUP_NOTES_HPP
#define PERDURE_STANDBY_DETAIL_BACKUP_NOTES_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/error.hpp>
#include <perdure/standby/detail/backup_storage.hpp>
#include <perdure/world/any_files.hpp>
#include <perdure/world/detail/explained.hpp>
#include <perdure/world/detail/small_file.hpp>

#include <boost/system/errc.hpp>

#include <charconv>
#include <cstddef>
#include <cstdint>
#include <mutex>
#include <string>
#include <utility>

namespace perdure::detail {

/// The files that let a state's directory take a backup's storage without an operator:
/// docs/formats/backup.md. All functions block.
class backup_notes {
public:
    backup_notes(any_files& files, std::string directory)
        : files_(files), directory_(std::move(directory))
    {
    }

    template <class Files>
    static void grant_history(Files& files, std::string const& directory, std::uint32_t history,
                              error_code& ec)
    {
        auto const text = std::to_string(history) + '\n';
        write_small_file(files, directory, history_file, as_bytes(text), ec);
    }
    /// The history that a restore has let this directory begin, or 0.
    std::uint32_t granted_history(error_code& ec)
    {
        auto const text = read(history_file, ec);
        std::uint32_t history = 0;
        std::from_chars(text.data(), text.data() + text.size(), history);
        if (!text.empty() && text != std::to_string(history) + '\n')
            ec = explained(errc::malformed, directory_ + '/' + history_file +
                                                " must hold one line with a history's number");
        return history;
    }

    /// Whether that holder ran in this very directory, so that the directory's lock proves its end.
    bool has_holder(std::uint64_t holder, std::string const& host, error_code& ec)
    {
        return read(locks_file, ec).find(line(holder, host)) != std::string::npos;
    }
    /// Notes the own number. The present holder stays too, because the opening may fail.
    void add_holder(lock_holders const& holders, std::string const& host, error_code& ec)
    {
        static std::mutex mutex; // Each backup of a state has its own thread.
        std::lock_guard const lock(mutex);
        auto text = read(locks_file, ec);
        auto const present = line(holders.present, host), own = line(holders.own, host);
        if (ec || text.ends_with(own))
            return;
        if (auto const at = text.find(present); at != text.npos)
            text.erase(at, present.size()).append(present);
        if (text.size() > locks_bytes_max)
            text.erase(0, text.find('\n', text.size() - locks_bytes_max) + 1);
        text += own;
        write_small_file(files_, directory_, locks_file, as_bytes(text), ec);
    }

private:
    static constexpr char const* history_file = "backup-history";
    static constexpr char const* locks_file = "backup-locks";
    static constexpr std::size_t locks_bytes_max = 16 << 10;

    std::string line(std::uint64_t holder, std::string const& host)
    {
        auto const digits = std::to_string(holder);
        return std::string(20 - digits.size(), '0') + digits + ' ' + host + ' ' +
               files_.absolute(directory_) + '\n';
    }
    std::string read(char const* name, error_code& ec)
    {
        std::string text(as_text(read_small_file(files_, directory_ + '/' + name, ec)));
        if (ec == boost::system::errc::no_such_file_or_directory)
            ec = {};
        return text;
    }

    any_files& files_;
    std::string directory_;
};

} // namespace perdure::detail

#endif
