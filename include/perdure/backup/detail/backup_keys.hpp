// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BACKUP_DETAIL_BACKUP_KEYS_HPP
#define PERDURE_BACKUP_DETAIL_BACKUP_KEYS_HPP

#include <perdure/backup/detail/backup_names.hpp>
#include <perdure/backup/detail/backup_part.hpp>
#include <perdure/backup/detail/backup_storage.hpp>
#include <perdure/bytes/codec.hpp>
#include <perdure/error.hpp>
#include <perdure/snapshot/detail/store/reader.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

namespace perdure::detail {

/// The key that encrypts a part or a snapshot. Nothing for other objects, and for plain ones. Blocks.
inline std::optional<std::uint32_t> key_of(backup_storage& from, stored_object const& o,
                                           error_code& ec)
{
    bool const is_part = backup_format::range_of(o.name).has_value();
    if (o.put_aside || !(is_part || o.name.ends_with(".snap")))
        return std::nullopt;
    auto object = from.find(o.name, ec);
    if (ec)
        return std::nullopt;
    if (!is_part) {
        auto const h = read_frame(object, o.size, ec).header;
        return !ec && snapshot_format::is_encrypted(h.flags) ? std::optional(h.key_id)
                                                             : std::nullopt;
    }
    std::array<std::byte, backup_format::trailer_bytes> bytes{};
    read_exactly(object, 0, bytes, ec); // No part is shorter.
    if (ec || !backup_format::is_encrypted(bytes))
        return std::nullopt;
    read_exactly(object, o.size - bytes.size(), bytes, ec);
    return ec ? std::nullopt : std::optional(byte_reader(bytes).u32());
}

/* Knows the keys that the objects in a backup's storage need, in all histories.
 *
 * A listing does not show them. So this reads the objects of earlier writers, a few in each round,
 * because the opening and the records must not wait for thousands of requests.
 */
class backup_keys {
public:
    /// The storage had these objects at the opening.
    void found(std::vector<stored_object> const& listed)
    {
        for (auto const& [history, objects] : backup_names::by_history(listed))
            for (auto const& o : objects)
                unread_[backup_names::in_history(history, o.name)] = {history, o};
    }
    /// @param name  as in the storage
    void stored(std::string const& name, std::optional<std::uint32_t> key)
    {
        removed({&name, 1});
        if (key)
            ++uses_[keys_[name] = *key];
    }
    void removed(std::span<std::string const> names)
    {
        for (auto const& name : names) {
            unread_.erase(name);
            if (auto const gone = keys_.extract(name); gone && --uses_[gone.mapped()] == 0)
                uses_.erase(gone.mapped());
        }
    }

    /// Selects other histories in `from`. Returns whether another call should follow at once. After
    /// an error, a later call tries again.
    bool read_some(backup_storage& from)
    {
        for (int count = 0; count != 8 && !unread_.empty(); ++count) {
            auto const [name, each] = *unread_.begin();
            from.select(each.history);
            error_code ec;
            auto key = key_of(from, each.object, ec);
            if (ec == condition::corruption) // One odd answer is no proof.
                key = key_of(from, each.object, ec = {});
            if (ec && ec != condition::corruption) // No key helps with a damaged object.
                return false;
            stored(name, key);
        }
        return !unread_.empty();
    }

    /// Nothing until all objects were read.
    std::optional<std::set<std::uint32_t>> needed() const
    {
        if (!unread_.empty())
            return std::nullopt;
        std::set<std::uint32_t> all;
        for (auto const& [key, count] : uses_)
            all.insert(key);
        return all;
    }

private:
    struct object_in_history {
        std::uint32_t history = 1;
        stored_object object{};
    };

    std::map<std::string, object_in_history> unread_; ///< By their names in the storage.
    std::map<std::string, std::uint32_t> keys_;       ///< Likewise.
    std::map<std::uint32_t, std::size_t> uses_;       ///< The number of objects, by their key.
};

} // namespace perdure::detail

#endif
