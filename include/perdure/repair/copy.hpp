// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPAIR_COPY_HPP
#define PERDURE_REPAIR_COPY_HPP

#include <perdure/error.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace perdure {

/// The keys from `from` on and before `to`, ordered as bytes. An empty `to`: to the end of all keys.
struct key_range {
    std::string from{}; ///< The first key.
    std::string to{};   ///< The exclusive end.

    /// Whether `key` lies after the range.
    bool ends_before(std::string_view key) const noexcept { return !to.empty() && key >= to; }
    friend bool operator==(key_range const&, key_range const&) = default;
};

/// A versioned value that copies hold under a key. The fields are views, so the caller owns the
/// bytes.
struct repair_item {
    std::string_view key{};             ///< Ordered as bytes.
    std::uint64_t version = 0;          ///< A higher version replaces a lower one.
    std::span<std::byte const> bytes{}; ///< The value.
};

/** One of several copies, as repair reads it.
 *
 *  A read may block. The copy must not change during a read.
 *
 *  @par Thread safety  depends on the implementation; repair uses it from one thread at a time.
 */
class repair_copy {
public:
    virtual ~repair_copy() = default;
    /// Called with each item. It returns false to stop the read.
    using visitor = std::function<bool(repair_item const&)>;
    /// Visits the items in `ranges` in ascending key order. The ranges ascend and do not overlap.
    /// `ec` reports a read error.
    virtual void read(std::span<key_range const> ranges, visitor const& visit, error_code& ec) = 0;
    /// The ranges that this copy knows it has lost, in order. Repair fetches them whole, without
    /// comparing digests.
    virtual std::vector<key_range> lost() const { return {}; }
};

/** Implements repair_copy::read for a sorted container whose keys convert to std::string_view.
 *
 *  `item(element)` makes a repair_item of an element.
 */
template <class Map, class Item>
void read_sorted(Map const& map, std::span<key_range const> ranges, Item&& item,
                 repair_copy::visitor const& visit)
{
    for (key_range const& range : ranges)
        for (auto i = map.lower_bound(range.from); i != map.end() && !range.ends_before(i->first);
             ++i)
            if (!visit(item(*i)))
                return;
}

} // namespace perdure

#endif
