// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_FORMAT_DIRECTORY_SOURCE_HPP
#define PERDURE_WAL_DETAIL_FORMAT_DIRECTORY_SOURCE_HPP

#include <perdure/detail/shortage.hpp>
#include <perdure/wal/detail/format/layout.hpp>
#include <perdure/wal/detail/format/segment_source.hpp>
#include <perdure/world/files.hpp>

#include <cstdint>
#include <limits>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure::detail {

inline std::string segment_path(std::string const& directory, std::uint64_t sequence,
                                std::string_view suffix = wal_format::segment_suffix)
{
    return directory + '/' + wal_format::segment_name(sequence, suffix);
}

/// The segments of a log's directory.
template <class Files>
class directory_source {
public:
    directory_source(Files& files, std::string directory)
        : files_(&files), directory_(std::move(directory))
    {
    }

    /// Continues in another file job, and forgets an earlier shortage.
    void use(Files& files)
    {
        files_ = &files;
        file_ = {};
        forget_shortage();
    }

    /// Another process writes this segment and the later ones. Reading ahead in them would fill the
    /// cache with large pages of zeros, which slow that writer's syncs.
    void follow(std::uint64_t sequence) noexcept { followed_ = sequence; }

    void list(error_code& ec)
    {
        segments_.clear();
        unfinished_.clear();
        has_loss_note_ = false;
        auto const entries = files_->list(directory_, ec);
        if (ec)
            failed_in_ = directory_;
        for (auto const& entry : entries) {
            if (entry.is_directory)
                continue;
            if (auto const n = wal_format::segment_sequence(entry.name); n && *n != 0)
                segments_.push_back({*n, entry.size});
            else if (wal_format::segment_sequence(entry.name, wal_format::unfinished_suffix))
                unfinished_.push_back(directory_ + '/' + entry.name);
            else if (entry.name == wal_format::loss_name)
                has_loss_note_ = true;
        }
    }

    std::vector<stored_segment> const& segments() const noexcept { return segments_; }
    /// Files whose making was interrupted.
    std::vector<std::string> const& unfinished() const noexcept { return unfinished_; }
    bool has_loss_note() const noexcept { return has_loss_note_; }

    std::size_t read(std::uint64_t sequence, std::uint64_t at, std::span<std::byte> to,
                     error_code& ec)
    {
        std::size_t n = 0;
        if (open(sequence, ec))
            n = file_.read_at(at, to, ec);
        if (is_shortage(ec))
            shortage_ = ec;
        if (ec && failed_in_.empty())
            failed_in_ = segment_path(directory_, sequence);
        return n;
    }

    std::uint64_t data_end(std::uint64_t sequence, std::uint64_t at)
    {
        error_code ec;
        if constexpr (requires { file_.data_end(at); })
            if (open(sequence, ec))
                return file_.data_end(at);
        return (std::numeric_limits<std::uint64_t>::max)();
    }

    /// What could not be listed or read first; empty if everything could.
    std::string const& failed_in() const noexcept { return failed_in_; }
    /// Why a read has failed, if that will pass.
    error_code const& shortage() const noexcept { return shortage_; }
    void forget_shortage() noexcept { shortage_ = {}; }

private:
    bool open(std::uint64_t sequence, error_code& ec)
    {
        if (!file_.is_open() || open_ != sequence) {
            file_ = files_->open(segment_path(directory_, sequence), open_mode::read, ec);
            open_ = sequence;
            if constexpr (requires { file_.stop_read_ahead(); })
                if (followed_ != 0 && sequence >= followed_ && file_.is_open())
                    file_.stop_read_ahead();
        }
        return file_.is_open();
    }

    Files* files_;
    std::string directory_;
    std::vector<stored_segment> segments_;
    std::vector<std::string> unfinished_;
    bool has_loss_note_ = false;
    typename Files::file file_;
    std::uint64_t open_ = 0;
    std::uint64_t followed_ = 0;
    std::string failed_in_;
    error_code shortage_;
};

} // namespace perdure::detail

#endif
