// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_NODE_DIRECTORY_HPP
#define PERDURE_SHARDED_DETAIL_NODE_DIRECTORY_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/bytes/crc32c.hpp>
#include <perdure/error.hpp>
#include <perdure/sharded/detail/checked_options.hpp>
#include <perdure/sharded/detail/node_changes.hpp>
#include <perdure/sharded/detail/node_message.hpp>
#include <perdure/sharded/detail/shard_map.hpp>
#include <perdure/world/detail/any_files.hpp>
#include <perdure/world/detail/explained.hpp>
#include <perdure/world/detail/small_file.hpp>
#include <perdure/world/files.hpp>

#include <algorithm>
#include <charconv>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace perdure::detail {

/// A node's files, as docs/formats/sharded.md describes them. The functions that take `files` block.
struct node_directory {
    static constexpr char const* map_file = "map";
    /// restore_shards() writes the first of these files, and renames it when it is done.
    static constexpr char const* restoring_mark = "restoring";
    static constexpr char const* restored_mark = "restored";
    static constexpr char const* fetched_name = "old-shard"; ///< See share_order::fetched.
    static constexpr char const* log_name = "shared-log";

    struct contents {
        std::string path{}; ///< Absolute.
        std::shared_ptr<any_files::file> lock{};
        std::vector<group_number> copies{};
        std::optional<shard_map> map{};
        bool is_restoring = false, is_restored = false;
        std::vector<std::byte> restored_share{}; ///< The bytes of that mark.
    };

    /// Locks the directory, reads it, and completes interrupted removals.
    static contents open(any_files& files, std::string const& path, member_id self, error_code& ec)
    {
        contents found{absolute_path(files, path)};
        files.create_directories(path, ec);
        auto const entries = ec ? std::vector<directory_entry>() : files.list(path, ec);
        for (auto const& e : entries) {
            if (e.name == "manifest")
                ec = explained(errc::wrong_type, path + " holds a state that is not sharded");
            if (auto const n = group_in(e.name))
                found.copies.push_back(*n);
            found.is_restoring = found.is_restoring || e.name == restoring_mark;
            found.is_restored = found.is_restored || e.name == restored_mark;
        }
        if (!ec)
            found.lock = std::make_shared<any_files::file>(
                files.open(path + "/lock", open_mode::create, ec));
        if (!ec)
            found.lock->lock(ec);
        if (!ec && found.is_restored)
            found.restored_share = read_small_file(files, path + '/' + restored_mark, ec);
        if (!ec)
            found.map = read_map(files, path, self, ec);
        if (ec)
            return {};
        error_code ignored; // The next opening tries again.
        for (auto const& e : entries)
            if (e.name.starts_with(removed_prefix))
                remove_tree(files, path + '/' + e.name, ignored);
            else if (e.name == log_name && found.copies.empty())
                remove(files, path, e.name, 0, ignored);
        return found;
    }

    static std::vector<std::byte> encode_map_file(member_id self, std::span<std::byte const> map)
    {
        std::vector<std::byte> bytes;
        byte_writer out(bytes);
        out.bytes(as_bytes(magic));
        out.u32(self);
        out.sized_bytes(map);
        out.u32(crc32c(bytes));
        return bytes;
    }

    /// Removes a directory with all its files. After a crash it is whole, or an opening removes the rest.
    /// @param unique  keeps it apart from the remains of earlier removals
    /// @returns whether files may be left for remove_remains().
    static bool remove(any_files& files, std::string const& path, std::string const& name,
                       std::uint64_t unique, error_code& ec)
    {
        auto const removed = path + '/' + std::string(removed_prefix) + std::to_string(unique);
        files.rename(path + '/' + name, removed, rename_mode::replace, ec);
        if (ec == boost::system::errc::no_such_file_or_directory) {
            ec.clear();
            return false;
        }
        if (!ec)
            files.sync_directory(path, ec);
        auto failed = ec;
        if (!ec)
            remove_tree(files, removed, failed);
        return failed.failed();
    }
    /// Completes the removals that have failed.
    static void remove_remains(any_files& files, std::string const& path, error_code& ec)
    {
        files.sync_directory(path, ec);
        for (auto const& e : ec ? std::vector<directory_entry>() : files.list(path, ec))
            if (!ec && e.name.starts_with(removed_prefix))
                remove_tree(files, path + '/' + e.name, ec);
    }

private:
    static constexpr std::string_view magic = "PDSHARD1";
    static constexpr std::string_view removed_prefix = "removed-";

    static std::optional<group_number> group_in(std::string const& name)
    {
        auto n = map_group;
        if (constexpr std::string_view prefix = "shard-"; name.starts_with(prefix))
            std::from_chars(name.data() + prefix.size(), name.data() + name.size(), n);
        return name == name_of_group(n) ? std::optional(n) : std::nullopt;
    }

    /// The file is only a cache, so a damaged one counts as missing.
    static std::optional<shard_map> read_map(any_files& files, std::string const& path,
                                             member_id self, error_code& ec)
    {
        auto const bytes = read_small_file(files, path + '/' + map_file, ec);
        if (ec == boost::system::errc::no_such_file_or_directory)
            ec = {};
        byte_reader in(bytes);
        in.skip(magic.size());
        auto const owner = in.u32();
        auto const map = in.sized_bytes(in.remaining());
        if (!in.ok() || bytes != encode_map_file(owner, map))
            return std::nullopt;
        if (owner != self)
            ec = explained(errc::wrong_member, path + " belongs to " + node_name(owner));
        return node_message::decode<shard_map>(map);
    }

    static void remove_tree(any_files& files, std::string const& path, error_code& ec)
    {
        for (auto const& e : files.list(path, ec))
            if (e.is_directory)
                remove_tree(files, path + '/' + e.name, ec);
            else
                files.remove(path + '/' + e.name, ec);
        files.sync_directory(path, ec); // A gradual_remover frees large files only then.
        files.remove_directory(path, ec);
    }
};

} // namespace perdure::detail

#endif
