// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_RELEASED_DATA_DIRECTORY_CLIENT_HPP
#define PERDURE_TESTS_RELEASED_DATA_DIRECTORY_CLIENT_HPP

#include "data.hpp"
#include <perdure/snapshot/object_backend.hpp>

#include <algorithm>
#include <atomic>
#include <filesystem>
#include <functional>
#include <string_view>

/// A store of objects in a directory, a file each. An object's tag is a hash of its bytes.
class directory_client {
public:
    /// If set, no object can be replaced. A writer then leaves its lock, as in a crash.
    static inline std::atomic<bool> is_cut_off = false;

    explicit directory_client(std::string directory) : directory_(std::move(directory)) {}

    std::vector<std::byte> get(std::string const& key, std::string& tag,
                               perdure::error_code& ec) const
    {
        ec = {};
        if (!std::filesystem::exists(path(key))) {
            ec = make_error_code(boost::system::errc::no_such_file_or_directory);
            return {};
        }
        auto bytes = read_file(path(key));
        tag = tag_of(bytes);
        return bytes;
    }
    std::size_t get_range(std::string const& key, std::uint64_t offset, std::span<std::byte> out,
                          perdure::error_code& ec) const
    {
        std::string tag;
        auto const bytes = get(key, tag, ec);
        if (ec || offset >= bytes.size())
            return 0;
        auto const part = std::span(bytes).subspan(static_cast<std::size_t>(offset));
        auto const n = std::min(out.size(), part.size());
        std::ranges::copy(part.first(n), out.begin());
        return n;
    }
    perdure::put_outcome put_new(std::string const& key, std::span<std::byte const> bytes,
                                 perdure::error_code& ec) const
    {
        ec = {};
        return std::filesystem::exists(path(key)) ? perdure::put_outcome() : put(key, bytes);
    }
    perdure::put_outcome put_if(std::string const& key, std::string const& tag,
                                std::span<std::byte const> bytes, perdure::error_code& ec) const
    {
        if (is_cut_off) {
            ec = make_error_code(boost::system::errc::timed_out);
            return {};
        }
        std::string now;
        get(key, now, ec);
        return ec || now != tag ? perdure::put_outcome() : put(key, bytes);
    }
    void remove(std::string const& key, perdure::error_code& ec) const
    {
        ec = {};
        std::filesystem::remove(path(key));
    }

private:
    // A CRC would not do: it is the same for all objects that end with their own CRC.
    static std::string tag_of(std::span<std::byte const> bytes)
    {
        std::string_view const text(reinterpret_cast<char const*>(bytes.data()), bytes.size());
        return std::to_string(std::hash<std::string_view>()(text));
    }
    std::string path(std::string const& key) const { return directory_ + '/' + key; }
    perdure::put_outcome put(std::string const& key, std::span<std::byte const> bytes) const
    {
        write_file(path(key), bytes);
        return {true, tag_of(bytes)};
    }

    std::string directory_;
};

#endif
