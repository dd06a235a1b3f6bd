// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_FORMAT_DIRECTORY_SOURCE_HPP
#define PERDURE_WAL_DETAIL_FORMAT_DIRECTORY_SOURCE_HPP

#include <perdure/detail/shortage.hpp>
#include <perdure/wal/detail/format/log_directories.hpp>
#include <perdure/wal/detail/format/segment_source.hpp>

#include <algorithm>
#include <cstdint>
#include <limits>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/// The segments of a log's directories.
template <class Files>
class directory_source {
public:
    directory_source(Files& files, log_directories directories)
        : files_(&files), directories_(std::move(directories))
    {
    }

    /// Continues in another file job, and forgets an earlier shortage.
    void use(Files& files)
    {
        files_ = &files;
        file_ = {};
        forget_shortage();
    }

    void list(error_code& ec)
    {
        segments_.clear();
        unfinished_.clear();
        list(directories_.first, ec);
        if (ec || directories_.second.empty())
            return;
        list(directories_.second, ec);
        std::sort(segments_.begin(), segments_.end(),
                  [](auto const& a, auto const& b) { return a.sequence < b.sequence; });
    }

    std::vector<stored_segment> const& segments() const noexcept { return segments_; }
    /// Files whose making was interrupted.
    std::vector<std::string> const& unfinished() const noexcept { return unfinished_; }

    std::size_t read(std::uint64_t sequence, std::uint64_t at, std::span<std::byte> to,
                     error_code& ec)
    {
        std::size_t n = 0;
        if (open(sequence, ec))
            n = file_.read_at(at, to, ec);
        if (is_shortage(ec))
            shortage_ = ec;
        if (ec && failed_in_.empty())
            failed_in_ = log_directories::path(directories_.first, sequence);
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
            file_ = directories_.open(*files_, sequence, open_mode::read, ec);
            open_ = sequence;
        }
        return file_.is_open();
    }

    void list(std::string const& directory, error_code& ec)
    {
        auto const entries = files_->list(directory, ec);
        if (ec)
            failed_in_ = directory;
        for (auto const& entry : entries) {
            if (entry.is_directory)
                continue;
            if (auto const n = wal_format::segment_sequence(entry.name); n && *n != 0)
                segments_.push_back({*n, entry.size});
            else if (wal_format::segment_sequence(entry.name, wal_format::unfinished_suffix))
                unfinished_.push_back(directory + '/' + entry.name);
        }
    }

    Files* files_;
    log_directories directories_;
    std::vector<stored_segment> segments_;
    std::vector<std::string> unfinished_;
    typename Files::file file_;
    std::uint64_t open_ = 0;
    std::string failed_in_;
    error_code shortage_;
};

} // namespace perdure::detail

#endif
