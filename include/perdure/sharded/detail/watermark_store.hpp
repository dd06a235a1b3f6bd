// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_WATERMARK_STORE_HPP
#define PERDURE_SHARDED_DETAIL_WATERMARK_STORE_HPP

#include <perdure/backup/detail/backup_storage.hpp>
#include <perdure/bytes/codec.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/ballot.hpp>
#include <perdure/sharded/detail/watermarks.hpp>

#include <boost/system/errc.hpp>

#include <algorithm>
#include <charconv>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

/* The storages of a cluster's backup that belong to no shard: docs/formats/backup.md.
 *
 *     cluster/                  an index: the number of shards, and the names of the nodes' storages
 *     node-<id>-in-<cluster>/   that node's watermarks
 *
 * The index exists because an object store cannot list prefixes. Functions that take a storage block.
 */
namespace perdure::detail::watermark_store {

inline constexpr char const* index_name = "cluster/";
inline constexpr std::string_view count_prefix = "shards-";
inline constexpr std::string_view node_prefix = "node-";
inline constexpr std::string_view object_prefix = "watermarks-";

/// With the cluster's identity, a restored cluster leaves the watermarks of its ancestor alone.
inline std::string node_entry(member_id node, std::uint64_t cluster)
{
    return std::string(node_prefix) + std::to_string(node) + "-in-" + std::to_string(cluster);
}

/// Returns 0 if the name is not the prefix and a number.
inline std::uint64_t number_after(std::string_view prefix, std::string const& name)
{
    std::uint64_t number = 0;
    if (name.starts_with(prefix))
        std::from_chars(name.data() + prefix.size(), name.data() + name.size(), number);
    return name == std::string(prefix) + std::to_string(number) ? number : 0;
}

/// A storage that does not exist has no objects. S3 denies it to clients that may not list.
inline std::vector<stored_object> objects_of(backup_storage& storage, error_code& ec)
{
    auto objects = storage.list(ec);
    if (ec == boost::system::errc::no_such_file_or_directory ||
        ec == boost::system::errc::permission_denied)
        ec = {};
    return objects;
}

/// The newest watermarks among a node's objects. Empty if there are none.
inline watermarks read(backup_storage& storage, std::vector<stored_object> const& objects,
                       error_code& ec)
{
    auto const number = [](stored_object const& o) { return number_after(object_prefix, o.name); };
    auto const newest = std::ranges::max_element(objects, {}, number);
    if (newest == objects.end() || number(*newest) == 0)
        return {};
    std::vector<std::byte> bytes(
        static_cast<std::size_t>((std::min)(newest->size, watermarks::bytes_max)));
    if (auto object = storage.find(newest->name, ec); !ec)
        bytes.resize(object.read_at(0, bytes, ec));
    return ec ? watermarks() : watermarks::decode(bytes, ec);
}

/// Stores the watermarks of one node. After an error, it needs a successor.
class writer {
public:
    writer(std::unique_ptr<backup_storage> index, std::unique_ptr<backup_storage> own,
           std::string entry, std::uint32_t shards)
        : index_(std::move(index)), own_(std::move(own)), entry_(std::move(entry)), shards_(shards)
    {
    }

    /// See backup_storage::leave.
    bool leave() { return own_->leave(); }

    /// The watermarks of other shards stay, because their new leaders may not have written yet.
    /// Those after `now_ms` go, because the clock was wrong then.
    void write(watermarks fresh, std::uint64_t now_ms, error_code& ec)
    {
        if (auto const index = std::move(index_)) {
            enter(*index, ec);
            if (!ec)
                open(ec);
        }
        if (ec)
            return;
        std::erase_if(stored_.shards,
                      [now_ms](auto const& w) { return w.second.unix_ms > now_ms; });
        fresh.shards.merge(stored_.shards);
        stored_ = std::move(fresh);
        auto const name = std::string(object_prefix) + std::to_string(++number_);
        own_->put(name, stored_.encode(), ec);
        if (ec)
            return;
        error_code later; // The next write tries again, and the shards report such a fault.
        auto const gone = own_->remove(names_, later);
        names_.erase(names_.begin(), names_.begin() + static_cast<std::ptrdiff_t>(gone));
        names_.push_back(name);
    }

private:
    /// All nodes share the index, so a node locks it only if its entry is missing.
    void enter(backup_storage& index, error_code& ec) const
    {
        auto const listed = objects_of(index, ec);
        for (auto const& name : {std::string(count_prefix) + std::to_string(shards_), entry_}) {
            if (ec || std::ranges::count(listed, name, &stored_object::name) != 0)
                continue;
            if (!index.is_open())
                index.open(ec);
            if (!ec)
                index.put(name, as_bytes(name), ec);
        }
    }

    void open(error_code& ec)
    {
        auto const objects = own_->open(ec);
        for (auto const& o : objects)
            if (auto const number = number_after(object_prefix, o.name); number != 0) {
                number_ = (std::max)(number_, number);
                names_.push_back(o.name);
            }
        error_code unread; // Without the old ones, a restore is only more cautious.
        stored_ = read(*own_, objects, unread);
    }

    std::unique_ptr<backup_storage> index_; ///< Until the first write.
    std::unique_ptr<backup_storage> own_;
    std::string entry_;
    std::uint32_t shards_;
    watermarks stored_;
    std::uint64_t number_ = 0;       ///< Of the newest object.
    std::vector<std::string> names_; ///< The objects that the next one replaces.
};

} // namespace perdure::detail::watermark_store

#endif
