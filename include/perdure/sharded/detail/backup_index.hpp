// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_BACKUP_INDEX_HPP
#define PERDURE_SHARDED_DETAIL_BACKUP_INDEX_HPP

#include <perdure/backup/detail/backup_storage.hpp>
#include <perdure/bytes/codec.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/ballot.hpp>
#include <perdure/world/detail/explained.hpp>

#include <boost/system/errc.hpp>

#include <algorithm>
#include <array>
#include <charconv>
#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace perdure::detail {

/// The first numbers in a name. Missing ones are 0.
inline std::array<std::uint64_t, 3> numbers_in(std::string const& name)
{
    std::array<std::uint64_t, 3> numbers{};
    std::size_t at = 0;
    for (auto& n : numbers)
        if (at = name.find_first_of("0123456789", at); at != name.npos) {
            auto const read = std::from_chars(name.data() + at, name.data() + name.size(), n);
            at = static_cast<std::size_t>(read.ptr - name.data());
        }
    return numbers;
}

/// A storage that does not exist has no objects. S3 denies it to clients that may not list. Blocks.
inline std::vector<stored_object> objects_of(backup_storage& storage, error_code& ec)
{
    auto objects = storage.list(ec);
    if (ec == boost::system::errc::no_such_file_or_directory ||
        ec == boost::system::errc::permission_denied)
        ec = {};
    return objects;
}

/* The storage of a cluster's backup that says who owns the prefix, and which nodes have journals:
 * docs/formats/backup.md. It has only names, and exists because an object store cannot list prefixes.
 */
struct backup_index {
    static constexpr char const* storage_name = "cluster/";

    /// The cluster that writes a history.
    struct owner {
        std::uint64_t cluster = 0;
        std::uint32_t shards = 0; ///< Clusters with different numbers share no objects.
        std::uint32_t history = 0;

        std::string name() const
        {
            return "cluster-" + std::to_string(cluster) + "-shards-" + std::to_string(shards) +
                   "-history-" + std::to_string(history);
        }
    };

    /// With the cluster's identity, a restored cluster leaves the journals of its ancestor alone.
    struct journal {
        member_id node = 0;
        std::uint64_t cluster = 0;

        std::string name() const
        {
            return "node-" + std::to_string(node) + "-in-" + std::to_string(cluster);
        }
        std::string storage_name() const { return name() + '/'; }
    };

    std::vector<owner> owners{};
    std::vector<journal> journals{};

    static backup_index of(std::vector<stored_object> const& objects)
    {
        backup_index index;
        for (auto const& object : objects) {
            auto const n = numbers_in(object.name);
            owner const o{n[0], static_cast<std::uint32_t>(n[1]), static_cast<std::uint32_t>(n[2])};
            journal const j{static_cast<member_id>(n[0]), n[1]};
            if (object.name == o.name())
                index.owners.push_back(o);
            else if (object.name == j.name())
                index.journals.push_back(j);
        }
        return index;
    }

    /// Why this owner must not write. No error if it may.
    error_code refusal(owner const& own) const
    {
        for (auto const& o : owners)
            if (o.cluster != own.cluster && o.shards == own.shards && o.history >= own.history)
                return explained(errc::wrong_log, "the backup's prefix belongs to cluster " +
                                                      std::to_string(o.cluster) +
                                                      ", which writes history " +
                                                      std::to_string(o.history));
        return {};
    }

    /** Adds the names that are missing. All nodes share the index, so only that takes its lock. Blocks.
     *
     *  @param own  one for each history of the node's shards, in rising order. Only perdure 0.8 has
     *              given shards different ones.
     *  @par Errors  wrong_log: see refusal().
     */
    static void enter(backup_storage& storage, std::vector<owner> const& own, journal const& entry,
                      error_code& ec)
    {
        std::vector<std::string> names;
        names.reserve(own.size() + 1);
        for (auto const& o : own)
            names.push_back(o.name());
        names.push_back(entry.name());
        auto const judge = [&](std::vector<stored_object> const& listed) {
            if (!ec && !own.empty())
                ec = of(listed).refusal(own.back());
            std::erase_if(names, [&](auto const& name) {
                return std::ranges::count(listed, name, &stored_object::name) != 0;
            });
        };
        judge(objects_of(storage, ec));
        if (!ec && !names.empty())
            judge(storage.open(ec));
        for (auto const& name : names)
            if (!ec)
                storage.put(name, as_bytes(name), ec);
    }
};

} // namespace perdure::detail

#endif
