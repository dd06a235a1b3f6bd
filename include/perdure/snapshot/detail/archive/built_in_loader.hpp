// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_ARCHIVE_BUILT_IN_LOADER_HPP
#define PERDURE_SNAPSHOT_DETAIL_ARCHIVE_BUILT_IN_LOADER_HPP

#include <perdure/snapshot/detail/archive/built_in_types.hpp>
#include <perdure/snapshot/detail/archive/saved_type.hpp>
#include <perdure/snapshot/detail/archive/std_types.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <system_error>
#include <tuple>
#include <type_traits>
#include <utility>
#include <vector>

namespace perdure::detail {

/* The part of portable_iarchive for the types in built_in_types.hpp.
 *
 * Invariant: whatever the bytes are, and also after an exception, a flat container is sorted and a
 * priority_queue is a heap. As in a std::map, elements that were saved in another order still load.
 */
template <class Archive>
struct built_in_loader {
    Archive& ar;

    template <class T, class E>
    void get(std::expected<T, E>& v) const
    {
        if (!ar.get_flag()) {
            if constexpr (std::is_default_constructible_v<E>)
                ar.get(renew(v, std::unexpect).error());
            else
                ar.template with_element<E>(
                    [&](E&& e) -> E& { return renew(v, std::unexpect, std::move(e)).error(); });
        } else if constexpr (std::is_void_v<T>) {
            v.emplace();
        } else if constexpr (std::is_default_constructible_v<T>) {
            ar.get(*renew(v, std::in_place));
        } else {
            ar.template with_element<T>(
                [&](T&& e) -> T& { return *renew(v, std::in_place, std::move(e)); });
        }
    }

    template <flat_type S>
    void get(S& v) const
    {
        auto all = std::move(v).extract(); // With their allocators.
        auto& keys = keys_in<S>(all);
        // NOLINTNEXTLINE(bugprone-use-after-move): extract() leaves it empty, with its comparator.
        auto const n = ar.get_order_and_count(v, [&v](auto const& order) { v = S(order); });
        auto const start = ar.remaining();
        auto const first_part = ar.parts_;
        for_containers<S>(all, [&](auto& elements) { prepare(elements, n); });
        for (std::size_t i = 0; i != n; ++i)
            for_containers<S>(all, [&](auto& elements) { append(elements); });
        ar.skip_padding(start, n);

        auto const order = v.key_comp();
        auto const is_out_of_order = [&order](typename S::key_type const& a,
                                              typename S::key_type const& b) {
            return unique_keys<S> ? !order(a, b) : static_cast<bool>(order(b, a));
        };
        if (std::adjacent_find(keys.begin(), keys.end(), is_out_of_order) != keys.end()) {
            ar.template refuse_lost_order<S>();
            refuse_named_since(first_part);
            auto const places = sorted_places(keys, order);
            for_containers<S>(all, [&](auto& elements) { rearrange(elements, places); });
            if (std::adjacent_find(keys.begin(), keys.end(), is_out_of_order) != keys.end())
                throw_archive_error(errc::malformed, "a key occurs twice, or has no order");
        }

        // Containers with a fixed capacity hold their elements themselves, so those move too.
        if constexpr (flat_map_type<S>) {
            v.replace(std::move(all.keys), std::move(all.values));
            relocate_parts(ar, &all.keys, &v.keys(), sizeof all.keys, first_part);
            relocate_parts(ar, &all.values, &v.values(), sizeof all.values, first_part);
        } else {
            void const* const first = first_of(all);
            v.replace(std::move(all));
            if (first != first_of(v))
                relocate_parts(ar, first, first_of(v), n * sizeof(typename S::key_type),
                               first_part);
        }
    }

    template <path_type P>
    void get(P& v) const
    {
        std::conditional_t<std::is_same_v<typename P::value_type, char>, std::string, std::u8string>
            text;
        ar.get(text);
        try {
            v = P(std::move(text));
        } catch (std::system_error const&) {
            throw_archive_error(errc::malformed, "a path is no UTF-8, which this system needs");
        }
    }

    template <calendar_type T>
    void get(T& v) const
    {
        v = calendar<T>();
    }

    template <class D>
    void get(std::chrono::hh_mm_ss<D>& v) const
    {
        D span{};
        ar.get(span);
        detail::check_time_of_day(span);
        v = std::chrono::hh_mm_ss<D>(span);
    }

    template <valarray_type V>
    void get(V& v) const
    {
        using element = typename V::value_type;
        v.resize(ar.get_count(wire_number<element> ? wire_width<element>() : 1));
        if (v.size() != 0)
            ar.get_array(std::addressof(v[0]), v.size());
    }

    template <adaptor_type A>
    void get(A& v) const
    {
        auto& elements = adaptor_members<A>::elements(v);
        auto const n = ar.get_count();
        std::uint32_t version = 0;
        if constexpr (!is_bit_vector<typename A::container_type>)
            ar.get(version);
        auto const first_part = ar.parts_;
        try {
            prepare(elements, n);
            for (std::size_t i = 0; i != n; ++i)
                append(elements, version);
            if constexpr (requires { typename A::value_compare; })
                restore_heap(elements, adaptor_members<A>::order(v), first_part);
        } catch (...) {
            elements.clear();
            throw;
        }
    }

    /// As Archive::with_element, for a built_in_value without a default constructor.
    template <class T, class Use>
    void with_new(Use& use) const
    {
        if constexpr (calendar_type<T>) {
            use(calendar<T>());
        } else if constexpr (is_expected<T>) {
            using value = typename T::value_type;
            using error = typename T::error_type;
            if (ar.get_flag())
                ar.template with_element<value>([&](value&& e) -> value const& {
                    return *use(T(std::in_place, std::move(e)));
                });
            else
                ar.template with_element<error>([&](error&& e) -> error const& {
                    return use(T(std::unexpect, std::move(e))).error();
                });
        } else {
            static_assert(false, "a flat container is loaded into an empty one: give its "
                                 "comparator a default constructor");
        }
    }

private:
    /// `emplace` would need constructors that cannot throw.
    template <class X, class... Arguments>
    static X& renew(X& v, Arguments&&... arguments)
    {
        X fresh(std::forward<Arguments>(arguments)...);
        if constexpr (std::is_move_assignable_v<X>) {
            return v = std::move(fresh);
        } else { // As with a const member. An exception would leave no object to destroy.
            return [&]() noexcept -> X& {
                std::destroy_at(std::addressof(v));
                return *std::construct_at(std::addressof(v), std::move(fresh));
            }();
        }
    }

    template <class T>
    T calendar() const
    {
        if constexpr (std::is_integral_v<T>)
            return ar.template get_number<T>();
        else // Braces evaluate from left to right.
            return [this]<class... Parts>(std::tuple<Parts...>*) {
                return T{this->template calendar<Parts>()...};
            }(static_cast<calendar_parts_of<T>*>(nullptr));
    }

    template <class S>
    static auto& keys_in(auto& extracted)
    {
        if constexpr (flat_map_type<S>)
            return extracted.keys;
        else
            return extracted;
    }

    template <class S>
    static void for_containers(auto& extracted, auto const& use)
    {
        use(keys_in<S>(extracted));
        if constexpr (flat_map_type<S>)
            use(extracted.values);
    }

    template <class C>
    static void const* first_of(C const& elements)
    {
        if constexpr (may_be_named<typename C::value_type>)
            return elements.empty() ? nullptr : std::addressof(*elements.begin());
        else
            return nullptr;
    }

    /// As for a vector: elements to which pointers are read must stay where they are.
    template <class C>
    void prepare(C& elements, std::size_t n) const
    {
        using element = typename C::value_type;
        using least = std::conditional_t<std::is_class_v<element>, std::uint64_t, element>;
        elements.clear();
        if constexpr (requires { elements.reserve(n); })
            elements.reserve(may_be_named<element> ? n : ar.template reservable<least>(n));
    }

    /// @param version  see Archive::with_element
    template <class C>
    void append(C& elements, std::optional<unsigned> version = {}) const
    {
        using element = typename C::value_type;
        if constexpr (std::is_same_v<element, bool>) {
            elements.push_back(ar.get_flag());
        } else if constexpr (std::is_default_constructible_v<element>) {
            elements.emplace_back();
            ar.get(elements.back());
        } else {
            ar.template with_element<element>(
                [&](element&& e) -> element& {
                    elements.push_back(std::move(e));
                    return elements.back();
                },
                version);
        }
    }

    /// Equivalent keys keep their order. Unlike std::sort, this is safe with a NaN among them.
    template <class C, class Order>
    static std::vector<std::size_t> sorted_places(C const& keys, Order const& order)
    {
        std::vector<std::size_t> places(keys.size());
        for (std::size_t i = 0; i != places.size(); ++i)
            places[i] = i;
        std::stable_sort(places.begin(), places.end(),
                         [&](std::size_t a, std::size_t b) { return order(keys[a], keys[b]); });
        return places;
    }

    template <class C>
    static void rearrange(C& elements, std::vector<std::size_t> const& places)
    {
        C before(std::move(elements));
        elements.clear(); // NOLINT(bugprone-use-after-move): this gives it a value again.
        for (auto const place : places)
            elements.push_back(std::move(before[place]));
    }

    template <class C, class Order>
    void restore_heap(C& elements, Order& order, std::size_t first_part) const
    {
        if (std::is_heap(elements.begin(), elements.end(), order))
            return;
        if (!std::is_empty_v<Order> && ar.is_trial())
            throw_archive_error(errc::malformed,
                                "the elements of a priority_queue arrive out of order, because its "
                                "comparator has lost its state; set that before the queue is "
                                "loaded, or use a multiset");
        refuse_named_since(first_part);
        std::make_heap(elements.begin(), elements.end(), order);
    }

    void refuse_named_since(std::size_t first_part) const
    {
        if (ar.parts_ != first_part)
            throw_archive_error(errc::malformed,
                                "elements arrive out of order, and cannot be sorted because raw "
                                "pointers may name them; keep the comparator that they were saved "
                                "with");
    }
};

} // namespace perdure::detail

#endif
