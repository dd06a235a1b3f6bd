// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETAIL_FLAT_ID_MAP_HPP
#define PERDURE_DETAIL_FLAT_ID_MAP_HPP

#include <perdure/detail/invariant.hpp>

#include <algorithm>
#include <concepts>
#include <cstddef>
#include <vector>

namespace perdure::detail {

/* An id_map in one sorted array, for the tables that every message consults. Among many groups, each
 * level of a tree misses the cache.
 *
 * Adding or erasing an element takes linear time, and invalidates all iterators and references.
 */
template <std::unsigned_integral Id, class Value>
class flat_id_map {
public:
    struct value_type {
        Id first;
        Value second;
    };

    bool empty() const noexcept { return all_.empty(); }
    std::size_t size() const noexcept { return all_.size(); }
    auto begin(this auto& self) noexcept { return self.all_.begin(); }
    auto end(this auto& self) noexcept { return self.all_.end(); }

    auto find(this auto& self, Id id)
    {
        auto const next = self.lower_bound(id);
        return next != self.end() && next->first == id ? next : self.end();
    }
    bool contains(Id id) const { return find(id) != end(); }
    /// Precondition: contains(id).
    auto& at(this auto& self, Id id)
    {
        BOOST_ASSERT(self.contains(id));
        return self.lower_bound(id)->second;
    }

    Value& operator[](Id id)
    {
        auto next = lower_bound(id);
        if (next == end() || next->first != id)
            next = all_.insert(next, {id, Value()});
        return next->second;
    }
    std::size_t erase(Id id)
    {
        auto const found = find(id);
        if (found == end())
            return 0;
        all_.erase(found);
        return 1;
    }
    void clear() noexcept { all_.clear(); }

private:
    auto lower_bound(this auto& self, Id id)
    {
        return std::ranges::lower_bound(self.all_, id, {}, &value_type::first);
    }

    std::vector<value_type> all_;
};

} // namespace perdure::detail

#endif
