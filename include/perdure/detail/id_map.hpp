// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETAIL_ID_MAP_HPP
#define PERDURE_DETAIL_ID_MAP_HPP

#include <perdure/config.hpp>

#include <boost/intrusive/rbtree_algorithms.hpp>

#include <concepts>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <stdexcept>
#include <type_traits>

namespace perdure::detail {

struct id_link {
    std::uint64_t id = 0;
    id_link *parent = nullptr, *left = nullptr, *right = nullptr;
    bool is_red = false;
};

struct id_link_traits {
    using node = id_link;
    using node_ptr = id_link*;
    using const_node_ptr = id_link const*;
    using color = bool;

    static id_link* get_parent(id_link const* l) noexcept { return l->parent; }
    static id_link* get_left(id_link const* l) noexcept { return l->left; }
    static id_link* get_right(id_link const* l) noexcept { return l->right; }
    static bool get_color(id_link const* l) noexcept { return l->is_red; }
    static void set_parent(id_link* l, id_link* to) noexcept { l->parent = to; }
    static void set_left(id_link* l, id_link* to) noexcept { l->left = to; }
    static void set_right(id_link* l, id_link* to) noexcept { l->right = to; }
    static void set_color(id_link* l, bool to) noexcept { l->is_red = to; }
    static bool red() noexcept { return true; }
    static bool black() noexcept { return false; }
};

/// Its header is the end of the elements, and has the root as its parent and the first as its left.
using id_tree = boost::intrusive::rbtree_algorithms<id_link_traits>;

/// The part of an id_map that does not depend on the type of its elements. It owns them.
class id_index {
public:
    bool empty() const noexcept { return size_ == 0; }
    std::size_t size() const noexcept { return size_; }
    bool contains(std::uint64_t id) const noexcept { return exactly(id) != &header_; }

    std::size_t erase(std::uint64_t id) noexcept
    {
        auto* const found = exactly(id);
        if (found == &header_)
            return 0;
        remove(found);
        return 1;
    }
    void clear() noexcept
    {
        while (!empty())
            remove(header_.right);
    }

protected:
    explicit id_index(void (*destroy)(id_link*)) noexcept : destroy_(destroy)
    {
        id_tree::init_header(&header_);
    }
    id_index(id_index&& other) noexcept : id_index(other.destroy_) { swap(other); }
    ~id_index() { clear(); }

    void swap(id_index& other) noexcept
    {
        id_tree::swap_tree(&header_, &other.header_);
        auto const size = size_;
        size_ = other.size_;
        other.size_ = size;
    }

    /// Each returns the header if there is no such element.
    id_link* at_least(std::uint64_t id) const noexcept
    {
        auto* found = &header_;
        for (auto* l = header_.parent; l != nullptr;)
            l = l->id < id ? l->right : (found = l)->left;
        return found;
    }
    id_link* above(std::uint64_t id) const noexcept
    {
        return id == UINT64_MAX ? &header_ : at_least(id + 1);
    }
    id_link* exactly(std::uint64_t id) const noexcept
    {
        auto* const found = at_least(id);
        return found->id == id ? found : &header_;
    }
    /// @throws std::out_of_range
    id_link* existing(std::uint64_t id) const
    {
        auto* const found = exactly(id);
        if (found == &header_)
            throw std::out_of_range("id_map::at");
        return found;
    }

    /// Precondition: the id is new, and `next` is above() it.
    id_link* add(id_link* element, id_link* next) noexcept
    {
        ++size_;
        return id_tree::insert_before(&header_, next, element);
    }
    void remove(id_link* element) noexcept
    {
        id_tree::erase(&header_, element);
        --size_;
        destroy_(element);
    }

    mutable id_link header_; // Constant iterators point to it too.

private:
    std::size_t size_ = 0;
    void (*destroy_)(id_link*);
};

template <class Element>
struct id_node : id_link {
    Element element;
};

template <class Element>
struct id_iterator {
    using iterator_category = std::bidirectional_iterator_tag;
    using difference_type = std::ptrdiff_t;
    using value_type = Element;
    using pointer = Element*;
    using reference = Element&;
    using node = id_node<std::remove_const_t<Element>>;

    id_link* at = nullptr;

    Element& operator*() const noexcept { return static_cast<node*>(at)->element; }
    Element* operator->() const noexcept { return &static_cast<node*>(at)->element; }
    id_iterator& operator++() noexcept
    {
        at = id_tree::next_node(at);
        return *this;
    }
    id_iterator& operator--() noexcept
    {
        at = id_tree::prev_node(at);
        return *this;
    }
    id_iterator operator++(int) noexcept
    {
        auto const before = *this;
        ++*this;
        return before;
    }
    id_iterator operator--(int) noexcept
    {
        auto const before = *this;
        --*this;
        return before;
    }
    bool operator==(id_iterator const& other) const noexcept { return at == other.at; }
};

/* A std::map for the engines' tables of members, snapshots and the like. Its functions have the
 * meaning of std::map's, and keep iterators and references valid as those do.
 *
 * std::map costs the compiler about 100 functions for each type of value. All id_maps share the
 * code of one red-black tree, and cost about 15.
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
            add(new node{{element.first}, element}, &header_);
    }
    /// Leaves `other` empty.
    id_map(id_map&& other) noexcept = default;
    id_map& operator=(id_map other) noexcept
    {
        swap(other);
        return *this;
    }
    ~id_map() = default;

    iterator begin() noexcept { return {header_.left}; }
    iterator end() noexcept { return {&header_}; }
    const_iterator begin() const noexcept { return {header_.left}; }
    const_iterator end() const noexcept { return {&header_}; }
    auto rbegin() const noexcept { return std::make_reverse_iterator(end()); }
    auto rend() const noexcept { return std::make_reverse_iterator(begin()); }

    iterator find(Id id) { return {exactly(id)}; }
    const_iterator find(Id id) const { return {exactly(id)}; }
    iterator lower_bound(Id id) { return {at_least(id)}; }
    const_iterator lower_bound(Id id) const { return {at_least(id)}; }
    iterator upper_bound(Id id) { return {above(id)}; }
    const_iterator upper_bound(Id id) const { return {above(id)}; }
    Value& at(Id id) { return static_cast<node*>(existing(id))->element.second; }
    Value const& at(Id id) const { return static_cast<node*>(existing(id))->element.second; }
    Value& operator[](Id id) { return try_emplace(id).first->second; }

    template <class... Arguments>
    insertion try_emplace(Id id, Arguments&&... arguments)
    {
        auto* const next = at_least(id);
        if (next != &header_ && next->id == id)
            return {{next}, false};
        return {{add(new node{{id}, {id, Value(static_cast<Arguments&&>(arguments)...)}}, next)},
                true};
    }

    using id_index::erase;
    iterator erase(iterator i) noexcept
    {
        remove((i++).at);
        return i;
    }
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
                remove(current.at);
    }

private:
    using node = id_node<value_type>;

    static void destroy(id_link* l) { delete static_cast<node*>(l); }
};

} // namespace perdure::detail

#endif
