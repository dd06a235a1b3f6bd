// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_ENTITIES_DETAIL_COW_SET_HPP
#define PERDURE_ENTITIES_DETAIL_COW_SET_HPP

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <type_traits>
#include <utility>
#include <vector>

namespace perdure::detail {

/// A value that its copies share until one of them changes it (copy-on-write). Copies may live on
/// different threads. It takes half the memory of a shared_ptr.
template <class T>
class cow {
public:
    cow() : node_(new node{1, T()}) {}
    explicit cow(T value) : node_(new node{1, std::move(value)}) {}
    cow(cow const& other) noexcept : node_(other.node_)
    {
        node_->owners.fetch_add(1, std::memory_order_relaxed);
    }
    cow(cow&& other) noexcept : node_(std::exchange(other.node_, nullptr)) {}
    cow& operator=(cow other) noexcept
    {
        std::swap(node_, other.node_);
        return *this;
    }
    ~cow()
    {
        if (node_ && node_->owners.fetch_sub(1, std::memory_order_acq_rel) == 1)
            delete node_;
    }

    T const& operator*() const noexcept { return node_->value; }
    T const* operator->() const noexcept { return &node_->value; }
    /// Copies the value first, if it is shared. A type can have its own `cow_copy` for that.
    T& edit()
    {
        if (node_->owners.load(std::memory_order_acquire) == 1)
            return node_->value;
        if constexpr (requires { cow_copy(node_->value); })
            *this = cow(cow_copy(node_->value));
        else
            *this = cow(node_->value);
        return node_->value;
    }

private:
    struct node {
        std::atomic<std::uint32_t> owners;
        T value;
    };
    node* node_;
};

/// An element's place in a cow_set, which each insertion or erasure ends. The default is the first one.
struct cow_place {
    std::size_t page = 0, index = 0;
};

/* An ordered set whose copy shares all elements, and costs one pointer for each 200 of them. A later
 * change copies one page of pointers, and one element. So a snapshot can take a view at once.
 *
 * `KeyOf()(element)` is the element's key, which must not change.
 *
 * Invariant: each page has 1 to page_max elements, and all keys ascend.
 */
template <class T, class KeyOf>
class cow_set {
    using page = std::vector<cow<T>>;

public:
    using value_type = T;
    using key_type = std::invoke_result_t<KeyOf, T const&>;
    using place = cow_place;

    std::size_t size() const noexcept { return size_; }
    bool empty() const noexcept { return size_ == 0; }

    /// Null after the last element.
    cow<T> const* at(place p) const noexcept
    {
        return p.page == pages_.size() ? nullptr : &(*pages_[p.page])[p.index];
    }
    place next(place p) const noexcept
    {
        return ++p.index == pages_[p.page]->size() ? place{p.page + 1, 0} : p;
    }
    /// Calls `f(cow<T> const&)` for the elements from `p` on, while that returns true.
    template <class F>
    void visit(place p, F f) const
    {
        while (at(p) && f(*at(p)))
            p = next(p);
    }

    place lower_bound(key_type const& key) const
    {
        auto const is_before = [&key](cow<T> const& e) { return KeyOf()(*e) < key; };
        auto const in = std::partition_point(
            pages_.begin(), pages_.end(), [&](cow<page> const& p) { return is_before(p->back()); });
        if (in == pages_.end())
            return {pages_.size(), 0};
        auto const found = std::partition_point((*in)->begin(), (*in)->end(), is_before);
        return {static_cast<std::size_t>(in - pages_.begin()),
                static_cast<std::size_t>(found - (*in)->begin())};
    }
    bool has_key(place p, key_type const& key) const { return at(p) && KeyOf()(**at(p)) == key; }
    /// Null if there is none.
    T const* find(key_type const& key) const
    {
        auto const p = lower_bound(key);
        return has_key(p, key) ? &**at(p) : nullptr;
    }

    T& edit(place p) { return pages_[p.page].edit()[p.index].edit(); }

    /// Returns false if the set has that key already.
    bool insert(cow<T> element)
    {
        auto const key = KeyOf()(*element);
        bool const is_last = empty() || KeyOf()(*pages_.back()->back()) < key;
        auto const p = is_last ? place{pages_.size(), 0} : lower_bound(key);
        if (has_key(p, key))
            return false;
        insert(p, std::move(element));
        return true;
    }
    /// Precondition: `p` is the lower_bound of a new key.
    void insert(place p, cow<T> element)
    {
        if (p.page == pages_.size()) { // Keys that come in order fill their pages.
            if (empty() || pages_.back()->size() == page_max)
                pages_.emplace_back();
            p = {pages_.size() - 1, pages_.back()->size()};
        } else if (pages_[p.page]->size() == page_max) {
            split(p.page);
            if (p.index > page_max / 2)
                p = {p.page + 1, p.index - page_max / 2};
        }
        auto& into = pages_[p.page].edit();
        into.insert(nth(into, p.index), std::move(element));
        ++size_;
    }

    /// Erases the elements from this key on, while `is_due(element)`. Returns their number. The key
    /// must not be a view of one of them.
    template <class IsDue>
    std::size_t erase_while(key_type const& from, IsDue is_due)
    {
        auto const before = size_;
        for (auto p = lower_bound(from); at(p) && is_due(**at(p)); p = lower_bound(from)) {
            auto& in = pages_[p.page].edit();
            auto const first = nth(in, p.index);
            auto const last =
                std::find_if_not(first + 1, in.end(), [&](cow<T> const& e) { return is_due(*e); });
            bool const is_done = last != in.end();
            size_ -= static_cast<std::size_t>(last - first);
            in.erase(first, last);
            shrink(p.page);
            if (is_done)
                break;
        }
        return before - size_;
    }
    bool erase(key_type const& key)
    {
        return erase_while(key, [&key](T const& e) { return KeyOf()(e) == key; }) != 0;
    }

private:
    static constexpr std::size_t page_max = 256;

    static auto nth(auto& all, std::size_t index)
    {
        return all.begin() + static_cast<std::ptrdiff_t>(index);
    }

    void split(std::size_t number)
    {
        auto& full = pages_[number].edit();
        auto const middle = nth(full, page_max / 2);
        page upper;
        upper.reserve(page_max);
        std::move(middle, full.end(), std::back_inserter(upper));
        full.erase(middle, full.end());
        pages_.emplace(nth(pages_, number + 1), std::move(upper));
    }

    /// Joins a small page with a neighbour, so that memory follows the elements.
    void shrink(std::size_t number)
    {
        auto const fits = [this](std::size_t first) {
            return first + 1 < pages_.size() &&
                   pages_[first]->size() + pages_[first + 1]->size() <= page_max / 2;
        };
        if (!pages_[number]->empty()) {
            if (number == 0 || !fits(number - 1)) {
                if (!fits(number))
                    return;
                ++number;
            }
            auto& into = pages_[number - 1].edit();
            into.insert(into.end(), pages_[number]->begin(), pages_[number]->end());
        }
        pages_.erase(nth(pages_, number));
    }

    std::vector<cow<page>> pages_;
    std::size_t size_ = 0;
};

} // namespace perdure::detail

#endif
