// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BACKUP_DETAIL_BACKUP_NOTES_HPP
#define PERDURE_BACKUP_DETAIL_BACKUP_NOTES_HPP

#include <perdure/backup/detail/backup_storage.hpp>
#include <perdure/backup/detail/lease_watch.hpp>
#include <perdure/bytes/codec.hpp>
#include <perdure/detail/directory_identity.hpp>
#include <perdure/error.hpp>
#include <perdure/world/detail/any_files.hpp>
#include <perdure/world/detail/explained.hpp>
#include <perdure/world/detail/small_file.hpp>
#include <perdure/world/detail/system.hpp>

#include <boost/system/errc.hpp>

#include <algorithm>
#include <charconv>
#include <cstddef>
#include <cstdint>
#include <mutex>
#include <string>
#include <string_view>
#include <utility>

namespace perdure::detail {

/// The files that let a state's directory take a backup's storage without an operator:
/// docs/formats/backup.md. All functions block.
class backup_notes {
public:
    backup_notes(any_files& files, std::string directory, std::string host)
        : files_(files), directory_(std::move(directory)), host_(std::move(host))
    {
    }

    template <class Files>
    static void grant_history(Files& files, std::string const& directory, std::uint32_t history,
                              error_code& ec)
    {
        auto const text = std::to_string(history) + '\n';
        write_small_file(files, directory, history_file, as_bytes(text), ec);
    }
    template <class Files>
    static void revoke_history(Files& files, std::string const& directory, error_code& ec)
    {
        files.remove(directory + '/' + history_file, ec);
        if (ec == boost::system::errc::no_such_file_or_directory)
            ec = {};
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

    /// The directory's knowledge of a lock's holder.
    struct known_holder {
        bool is_same_directory = false; ///< So the directory's own lock proves its end.
        bool has_host_and_path = false; ///< A copy may have the same ones.
        bool is_noted = false;          ///< It began in this directory, or in its original.
    };
    known_holder find_holder(std::uint64_t holder, error_code& ec)
    {
        auto const text = read(locks_file, ec);
        auto const has = [&](std::string const& rest) {
            return text.find(number_of(holder) + rest) != text.npos;
        };
        return {has(identity()), has(host_and_path()), has("")};
    }
    /// Notes the own number. The present holder stays too, because the opening may fail.
    void add_holder(lock_state const& lock, error_code& ec)
    {
        static std::mutex mutex; // Each backup of a state has its own thread.
        std::lock_guard const guard(mutex);
        auto const before = read(locks_file, ec);
        auto const own = number_of(lock.own) + identity() + number_of(lock.own) + host_and_path();
        if (ec || before.ends_with(own))
            return;
        std::string text, present;
        for (std::string_view rest = before; !rest.empty();) {
            auto const line = rest.substr(0, (std::min)(rest.find('\n'), rest.size() - 1) + 1);
            (line.starts_with(number_of(lock.holder)) ? present : text) += line;
            rest.remove_prefix(line.size());
        }
        text += present;
        if (text.size() > locks_bytes_max)
            text.erase(0, text.find('\n', text.size() - locks_bytes_max) + 1);
        text += own;
        write_small_file(files_, directory_, locks_file, as_bytes(text), ec);
    }

    // The name of a storage's owner object identifies its watch. Without that name, none is stored.

    lease_watch read_watch(std::string const& owner, error_code& ec)
    {
        auto const text = owner.empty() ? std::string() : read(watch_file(owner), ec);
        auto const watch = lease_watch::decode(text);
        if (!watch && !text.empty())
            ec = explained(errc::malformed, directory_ + '/' + watch_file(owner) +
                                                " must hold one line with `copy` or four numbers");
        return watch.value_or(lease_watch());
    }
    void write_watch(std::string const& owner, lease_watch const& watch, error_code& ec)
    {
        if (auto const text = watch.encode(); !owner.empty())
            write_small_file(files_, directory_, watch_file(owner), as_bytes(text), ec);
    }
    void remove_watch(std::string const& owner, error_code& ec)
    {
        if (owner.empty() || read(watch_file(owner), ec).empty())
            return;
        files_.remove(directory_ + '/' + watch_file(owner), ec);
        if (!ec)
            files_.sync_directory(directory_, ec);
    }

private:
    static constexpr char const* history_file = "backup-history";
    static constexpr char const* locks_file = "backup-locks";
    static constexpr std::size_t locks_bytes_max = 16 << 10;

    static std::string watch_file(std::string const& owner) { return "backup-watch-" + owner; }

    // The beginning of a line in locks_file, and its two possible ends.

    static std::string number_of(std::uint64_t holder)
    {
        auto const digits = std::to_string(holder);
        return std::string(20 - digits.size(), '0') + digits + ' ';
    }
    std::string host_and_path() { return host_ + ' ' + files_.absolute(directory_) + '\n'; }
    /// Where the system cannot tell, a process still knows its own earlier backups.
    std::string identity()
    {
        if (auto const text = directory_identity::of(files_, directory_); !text.empty())
            return "kernel:" + text + '\n';
        static auto const process = [] {
            std::uint64_t number = 0;
            fill_random(&number, sizeof number); // The back end fails without randomness.
            return number;
        }();
        return "process:" + std::to_string(process) + ':' + files_.absolute(directory_) + '\n';
    }

    std::string read(std::string const& name, error_code& ec)
    {
        std::string text(as_text(read_small_file(files_, directory_ + '/' + name, ec)));
        if (ec == boost::system::errc::no_such_file_or_directory)
            ec = {};
        return text;
    }

    any_files& files_;
    std::string directory_, host_;
};

} // namespace perdure::detail

#endif
