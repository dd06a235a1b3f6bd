// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETAIL_FIFO_HPP
#define PERDURE_DETAIL_FIFO_HPP

#include <perdure/detail/prefetch.hpp>

#include <boost/assert.hpp>

#include <cstddef>
#include <new>

namespace perdure::detail {

/* The part of a fifo that does not depend on the type of its elements: a ring of links, and the
 * memory of nodes that were removed.
 *
 * Invariant: `end_` and the `size_` elements form a ring in both directions.
 */
class fifo_links {
public:
    bool empty() const noexcept { return size_ == 0; }
    std::size_t size() const noexcept { return size_; }

protected:
    struct link {
        link* previous;
        link* next;
    };

    fifo_links() = default;
    fifo_links(fifo_links&& other) noexcept { take_over(other); }
    ~fifo_links()
    {
        while (spare_)
            ::operator delete(allocate(0));
    }

    void take_over(fifo_links& other) noexcept
    {
        BOOST_ASSERT(empty());
        if (other.empty())
            return;
        end_ = other.end_;
        end_.previous->next = end_.next->previous = &end_;
        size_ = other.size_;
        other.end_ = {&other.end_, &other.end_};
        other.size_ = 0;
    }

    /// Memory for a node.
    void* allocate(std::size_t bytes)
    {
        if (!spare_)
            return ::operator new(bytes);
        auto* const taken = spare_;
        spare_ = taken->next;
        detail::prefetch_for_write(spare_); // A long queue's nodes have left the cache.
        --spares_;
        return taken;
    }
    /// Keeps the memory of a node for the next one, so that a steady load allocates nothing.
    void give_back(void* memory, std::size_t bytes) noexcept
    {
        if (spares_ * bytes >= spare_bytes_max)
            return ::operator delete(memory);
        spare_ = ::new (memory) link{nullptr, spare_};
        ++spares_;
    }

    void insert(link* l, link* before) noexcept
    {
        *l = {before->previous, before};
        before->previous->next = l;
        before->previous = l;
        ++size_;
    }
    void remove(link* l) noexcept
    {
        BOOST_ASSERT(size_ != 0 && l != &end_);
        l->previous->next = l->next;
        l->next->previous = l->previous;
        detail::prefetch_for_write(l->next->next);
        --size_;
    }

    /// Gives the memory back unless an element was constructed in it.
    struct reservation {
        fifo_links& of;
        std::size_t bytes;
        void* memory = of.allocate(bytes);
        ~reservation()
        {
            if (memory)
                of.give_back(memory, bytes);
        }
    };

    link end_{&end_, &end_};

private:
    static constexpr std::size_t spare_bytes_max = std::size_t{128} << 10;

    std::size_t size_ = 0;
    link* spare_ = nullptr;
    std::size_t spares_ = 0;
};

/* The queue of the engines. Its elements never move, and it allocates nothing before it is used.
 *
 * Every program compiles the engines' queues, and std::deque costs the compiler 100 functions for
 * each type of element. This class costs 15.
 */
template <class T>
class fifo : public fifo_links {
    struct node : link {
        T value;
    };

public:
    template <class Value>
    struct basic_iterator {
        link* at;
        Value& operator*() const noexcept { return static_cast<node*>(at)->value; }
        Value* operator->() const noexcept { return &static_cast<node*>(at)->value; }
        void operator++() noexcept { at = at->next; }
        void operator--() noexcept { at = at->previous; }
        bool operator==(basic_iterator const&) const = default;
    };
    using iterator = basic_iterator<T>;
    using const_iterator = basic_iterator<T const>;

    fifo() = default;
    /// Leaves `other` empty.
    fifo(fifo&& other) noexcept = default;
    fifo& operator=(fifo&& other) noexcept
    {
        clear();
        take_over(other);
        return *this;
    }
    ~fifo() { clear(); }

    /// Moves all elements into a new queue.
    fifo take_all() noexcept { return static_cast<fifo&&>(*this); }

    iterator begin() noexcept { return {end_.next}; }
    iterator end() noexcept { return {&end_}; }
    const_iterator begin() const noexcept { return {end_.next}; }
    const_iterator end() const noexcept { return {end_.next->previous}; }

    T& front() noexcept { return value_at(end_.next); }
    T& back() noexcept { return value_at(end_.previous); }
    T const& front() const noexcept { return value_at(end_.next); }
    T const& back() const noexcept { return value_at(end_.previous); }

    T& push_back(T value) { return add(&end_, static_cast<T&&>(value)); }
    T& push_front(T value) { return add(end_.next, static_cast<T&&>(value)); }
    template <class... Arguments>
    T& emplace_back(Arguments&&... arguments)
    {
        return add(&end_, static_cast<Arguments&&>(arguments)...);
    }

    void erase(iterator i) noexcept
    {
        remove(i.at);
        static_cast<node*>(i.at)->~node();
        give_back(i.at, sizeof(node));
    }
    void pop_front() noexcept { erase({end_.next}); }
    template <class Predicate>
    void erase_if(Predicate is_chosen)
    {
        for (auto* l = end_.next; l != &end_;) {
            auto* const next = l->next;
            if (is_chosen(value_at(l)))
                erase({l});
            l = next;
        }
    }
    void clear() noexcept
    {
        while (!empty())
            erase({end_.next});
    }

private:
    T& value_at(link* l) const noexcept
    {
        BOOST_ASSERT(!empty());
        return static_cast<node*>(l)->value;
    }

    template <class... Arguments>
    T& add(link* before, Arguments&&... arguments)
    {
        static_assert(alignof(node) <= __STDCPP_DEFAULT_NEW_ALIGNMENT__);
        reservation r{*this, sizeof(node)};
        auto* const n = ::new (r.memory) node{{}, T(static_cast<Arguments&&>(arguments)...)};
        r.memory = nullptr;
        insert(n, before);
        return n->value;
    }
};

} // namespace perdure::detail

#endif
