// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETAIL_ID_MAP_HPP
#define PERDURE_DETAIL_ID_MAP_HPP

#include <concepts>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <map>

namespace perdure::detail {

/// The part of an id_map that does not depend on the type of its elements. It owns them.
class id_index {
public:
    using tree = std::map<std::uint64_t, void*>;
    using place = tree::const_iterator;

    bool empty() const noexcept { return tree_.empty(); }
    std::size_t size() const noexcept { return tree_.size(); }
    bool contains(std::uint64_t id) const { return tree_.contains(id); }

    std::size_t erase(std::uint64_t id) noexcept
    {
        auto const found = tree_.find(id);
        if (found == tree_.end())
            return 0;
        remove(found);
        return 1;
    }
    void clear() noexcept
    {
        while (!empty())
            remove(--tree_.end());
    }

protected:
    explicit id_index(void (*destroy)(void*)) noexcept : destroy_(destroy) {}
    id_index(id_index&& other) noexcept : destroy_(other.destroy_) { tree_.swap(other.tree_); }
    ~id_index() { clear(); }

    /// Takes the element, even if it throws. Precondition: the id is new.
    place add(std::uint64_t id, void* element)
    {
        try {
            return tree_.emplace(id, element).first;
        } catch (...) {
            destroy_(element);
            throw;
        }
    }
    /// @returns the next place.
    place remove(place p) noexcept
    {
        void* const element = p->second;
        p = tree_.erase(p);
        destroy_(element);
        return p;
    }

    tree tree_;

private:
    void (*destroy_)(void*);
};

template <class Element>
struct id_iterator {
    using iterator_category = std::bidirectional_iterator_tag;
    using difference_type = std::ptrdiff_t;
    using value_type = Element;
    using pointer = Element*;
    using reference = Element&;

    id_index::place at{};

    Element& operator*() const noexcept { return *static_cast<Element*>(at->second); }
    Element* operator->() const noexcept { return static_cast<Element*>(at->second); }
    id_iterator& operator++() noexcept
    {
        ++at;
        return *this;
    }
    id_iterator& operator--() noexcept
    {
        --at;
        return *this;
    }
    id_iterator operator++(int) noexcept { return {at++}; }
    id_iterator operator--(int) noexcept { return {at--}; }
    bool operator==(id_iterator const& other) const noexcept { return at == other.at; }
};

/* A std::map for the engines' tables of members, snapshots and the like. Its functions have the
 * meaning of std::map's, and keep iterators and references valid as those do.
 *
 * std::map costs the compiler about 100 functions for each type of value. All id_maps share one
 * std::map of pointers, and cost about 15. An insertion allocates twice, so a table that changes
 * with every command should remain a std::map.
 */
template <std::unsigned_integral Id, class Value>
class id_map : public id_index {
public:
    struct value_type {
        Id const first;
        Value second;
    };
    using iterator = id_iterator<value_type>;
    using const_iterator = id_iterator<value_type const>;
    struct insertion {
        iterator first;
        bool second; ///< Whether the element is new.
    };

    id_map() noexcept : id_index(&destroy) {}
    id_map(id_map const& other) : id_map()
    {
        for (auto const& element : other)
            add(element.first, new value_type(element));
    }
    /// Leaves `other` empty.
    id_map(id_map&& other) noexcept = default;
    id_map& operator=(id_map other) noexcept
    {
        tree_.swap(other.tree_);
        return *this;
    }
    ~id_map() = default;

    iterator begin() noexcept { return {tree_.begin()}; }
    iterator end() noexcept { return {tree_.end()}; }
    const_iterator begin() const noexcept { return {tree_.begin()}; }
    const_iterator end() const noexcept { return {tree_.end()}; }
    auto rbegin() const noexcept { return std::make_reverse_iterator(end()); }
    auto rend() const noexcept { return std::make_reverse_iterator(begin()); }

    iterator find(Id id) { return {tree_.find(id)}; }
    const_iterator find(Id id) const { return {tree_.find(id)}; }
    iterator upper_bound(Id id) { return {tree_.upper_bound(id)}; }
    const_iterator upper_bound(Id id) const { return {tree_.upper_bound(id)}; }
    Value& at(Id id) { return static_cast<value_type*>(tree_.at(id))->second; }
    Value const& at(Id id) const { return static_cast<value_type*>(tree_.at(id))->second; }
    Value& operator[](Id id) { return try_emplace(id).first->second; }

    template <class... Arguments>
    insertion try_emplace(Id id, Arguments&&... arguments)
    {
        if (auto const found = tree_.find(id); found != tree_.end())
            return {{found}, false};
        return {{add(id, new value_type{id, Value(static_cast<Arguments&&>(arguments)...)})}, true};
    }

    using id_index::erase;
    iterator erase(iterator i) noexcept { return {remove(i.at)}; }
    void erase(iterator first, iterator last) noexcept
    {
        while (first != last)
            first = erase(first);
    }
    template <class Predicate>
    void erase_if(Predicate is_chosen)
    {
        for (auto i = begin(); i != end();)
            if (auto const current = i++; is_chosen(*current))
                erase(current);
    }

private:
    static void destroy(void* element) { delete static_cast<value_type*>(element); }
};

} // namespace perdure::detail

#endif
