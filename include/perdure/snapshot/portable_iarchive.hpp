// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_PORTABLE_IARCHIVE_HPP
#define PERDURE_SNAPSHOT_PORTABLE_IARCHIVE_HPP

#include <perdure/snapshot/archive_io.hpp>
#include <perdure/snapshot/detail/archive/archive_reader.hpp>
#include <perdure/snapshot/detail/archive/archive_types.hpp>
#include <perdure/snapshot/detail/archive/boost_tables.hpp>
#include <perdure/snapshot/detail/archive/built_in_loader.hpp>
#include <perdure/snapshot/detail/archive/bulk_types.hpp>
#include <perdure/snapshot/detail/archive/class_checks.hpp>
#include <perdure/snapshot/detail/archive/has_serialize.hpp>
#include <perdure/snapshot/detail/archive/held_versions.hpp>
#include <perdure/snapshot/detail/archive/pointee_serializers.hpp>
#include <perdure/snapshot/detail/archive/saved_type.hpp>
#include <perdure/snapshot/detail/archive/serializer_map.hpp>
#include <perdure/snapshot/detail/archive/std_types.hpp>
#include <perdure/snapshot/own_bytes.hpp>
#include <perdure/snapshot/unsaved.hpp>
#if PERDURE_SNAPSHOT_BODIES
#include <perdure/snapshot/detail/archive/loaded_objects.hpp>
#endif

#include <boost/archive/detail/basic_pointer_iserializer.hpp>
#include <boost/archive/detail/common_iarchive.hpp>
#include <boost/archive/detail/register_archive.hpp>
#include <boost/optional/optional_fwd.hpp>
#include <boost/serialization/array_wrapper.hpp>
#include <boost/serialization/collection_size_type.hpp>
#include <boost/serialization/item_version_type.hpp>
#include <boost/serialization/library_version_type.hpp>
#include <boost/serialization/nvp.hpp>
#include <boost/serialization/split_free.hpp>
#include <boost/serialization/split_member.hpp>
#include <boost/serialization/wrapper.hpp>

#include <algorithm>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>

namespace perdure {

namespace detail {
class command_archives;
class loaded_objects;
} // namespace detail

/** Reads a value from perdure's portable archive format (docs/formats/archive.md).
 *
 *  Models Boost.Serialization's loading archive; the counterpart of portable_oarchive.
 *
 *  @par Hostile bytes  No bytes make it behave undefined for types that own through containers, `unique_ptr` and
 *                      `shared_ptr`: every count is compared with the bytes that remain before
 *                      memory is reserved, references between objects are checked for their type, an
 *                      object gets at most one owner, depth is bounded. Raw pointers that own are the exception: two
 *                      of them can be made to name one object.
 *  @par Errors         Throws `boost::system::system_error` with
 *                      errc::truncated (the bytes end too early), errc::too_large (a count exceeds the bytes
 *                      that remain, or depth), errc::malformed (a value that its type forbids), or
 *                      errc::unsupported_version (an object of a newer class version than the program knows).
 *                      The object that was loaded into is then valid and half filled: load into a fresh one.
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
class portable_iarchive : public boost::archive::detail::common_iarchive<portable_iarchive>,
                          private detail::archive_reader {
    friend class boost::archive::detail::interface_iarchive<portable_iarchive>;
    friend class boost::archive::detail::common_iarchive<portable_iarchive>;
    friend class boost::archive::load_access;
    friend class detail::command_archives;
    friend struct detail::built_in_loader<portable_iarchive>;
    using base = boost::archive::detail::common_iarchive<portable_iarchive>;

public:
    /// Reads from `source`, which outlives the archive.
    explicit portable_iarchive(byte_source& source, archive_limits limits = {});
    ~portable_iarchive() override;

    /// Bytes that were not read yet.
    using detail::archive_reader::remaining;

    // -- what Boost.Serialization expects of an archive ------------------------------------------

    /// Copies the next bytes as they are. Throws errc::truncated.
    void load_binary(void* address, std::size_t size)
    {
        if (trial_ != nullptr && size != 0) [[unlikely]]
            check_trial(address);
        get_bytes(static_cast<std::byte*>(address), size);
    }

    /// As portable_oarchive::register_type.
    template <class T>
    boost::archive::detail::basic_pointer_iserializer const* register_type(T* = nullptr)
    {
        auto const& s = boost::serialization::singleton<serializer_for<T>>::get_const_instance();
        register_class(s);
        return &s;
    }

    /// After an object was read into one place and moved to another: pointers that are read later find it there.
    template <class T>
    void reset_object_address(T const* now, T const* before) noexcept
    {
        move_parts(before, now, sizeof(T), newest_);
    }
    void reset_object_address(void const*, void const*) noexcept {}

private:
    // Ends one archive. Returns whether attach() may begin another, because nothing of it is left.
    bool detach() noexcept
    {
        archive_reader::detach();
        versions_.clear();
        sliced_containers_.clear();
        is_canonical_ = true;
        return !objects_ && registered_.empty() && classes_.empty() && !has_helpers_;
    }
    using archive_reader::attach;
    // The innermost object has separate functions `save` and `load`.
    friend void note_split(portable_iarchive& ar) noexcept
    {
        if (ar.depth_ <= ar.watched_depth_) [[unlikely]]
            ar.watch_split();
    }
    // Null unless this is the trial of a snapshot, whose loaded value nobody uses.
    friend detail::source_context const* trial_context_of(portable_iarchive& ar) noexcept
    {
        return ar.is_trial() ? &context_of(ar.source()) : nullptr;
    }
    // The bytes of `inner` come next in this archive.
    friend void watch_inside(portable_iarchive& outer, byte_source& inner) { outer.lend_watch(inner); }
    boost::archive::detail::helper_collection& get_helper_collection()
    {
        has_helpers_ = true;
        return *this;
    }

    // Boost 1.91 loads the value into a local variable and copies it, so later pointers to it would dangle. The bytes are Boost's.
    template <class T>
    friend void serialize(portable_iarchive& ar, boost::optional<T>& o, unsigned version)
    {
        bool has_value = false;
        ar >> has_value;
        if (!has_value)
            return o.reset();
        if (version == 0) {
            boost::serialization::item_version_type unused(0);
            ar >> unused;
        }
        if (!o)
            o.emplace();
        ar >> *o;
    }

    template <class T>
    void load_override(T& t)
    {
        std::size_t const first_part = parts_;
        if (depth_ > checked_depth_) [[likely]]
            get(t);
        else
            get_outermost_or_watched(t);
        newest_ = first_part;
    }

    // Apart, so that compilers inline the usual case.
    template <class T>
    [[gnu::noinline]] void get_outermost_or_watched(T& t)
    {
        failure_note note{depth_ == 0 ? this : nullptr};
        if (checked_depth_ != 0 &&
            (depth_ <= watched_depth_ || !cleared_.covers(detail::passed_value_of(t).place, offset())))
            watch_member(detail::passed_value_of(t), within_);
        get(t);
        note.archive = nullptr;
    }

    // Says where the archive was when an exception leaves it.
    struct failure_note {
        portable_iarchive* archive;
        ~failure_note()
        {
            if (archive != nullptr)
                archive->note_failure();
        }
    };
    void note_failure() noexcept;
    void check_trial(void const* place);

    // -- numbers ---------------------------------------------------------------------------------

    template <std::same_as<bool> T>
    void get(T& v)
    {
        v = get_flag();
    }

    template <detail::wire_number T>
    void get(T& v)
    {
        v = get_number<T>();
    }

    template <class T>
        requires std::is_enum_v<T> && (!detail::wire_number<T>)
    void get(T& v)
    {
        std::underlying_type_t<T> u{};
        get(u);
        v = static_cast<T>(u);
    }

    // -- sequences -------------------------------------------------------------------------------

    template <class T>
    void get_array(T* p, std::size_t n)
    {
        if constexpr (detail::wire_bulk<T>)
            get_bytes(reinterpret_cast<std::byte*>(p), n * sizeof(T), detail::number_type_of<T>);
        else
            get_elements<T>(n, [&p](std::size_t count) { return std::exchange(p, p + count); });
    }

    // `next(count)` returns the place of the next elements. It is asked for several only if they are copied.
    template <class T, class Next>
    void get_elements(std::size_t n, Next next)
    {
        for (; n != 0; --n) {
            if constexpr (detail::is_stored_as_is<T>) {
                auto const run = (std::min)(n - 1, at_hand() / sizeof(T));
                get_bytes(reinterpret_cast<std::byte*>(next(run)), run * sizeof(T));
                n -= run;
            } else if constexpr (std::is_same_v<decltype(get(*next(1))), detail::user_object>) {
                if (n > 2 && versions_.is_settled<T>())
                    return get_objects<T>(n, next);
            }
            get(*next(1));
        }
    }

    template <class T>
    static constexpr bool made_by_default =
        std::is_default_constructible_v<T> || !std::is_class_v<T>;

    template <class T>
    static consteval bool lacks_serialize()
    {
        if constexpr (requires(portable_iarchive& ar, T& v) {
                          { ar.get(v) } -> std::same_as<detail::user_object>;
                      })
            return !detail::saved_class<T, portable_iarchive>;
        else
            return false;
    }

    // Calls use(element) with a fresh element, which says where it put it; one without a default constructor is made by
    // load_construct_data. What can be made in its place should be: pointers in it to its own parts then stay right.
    // `known_version` is that of the construct data, if no class version precedes it.
    template <class T, class Use>
    void with_element(Use&& use, [[maybe_unused]] std::optional<unsigned> known_version = {})
    {
        std::size_t const first_part = parts_;
        [[maybe_unused]] auto const place = [&](T& v) {
            void const* const from = &v;
            T const& to = use(std::move(v));
            move_parts(from, &to, sizeof(T), first_part);
        };
        if constexpr (made_by_default<T>) {
            T v{};
            get(v);
            place(v);
        } else if constexpr (detail::built_in_value<T>) {
            detail::built_in_loader<portable_iarchive>{*this}.template with_new<T>(use);
        } else if constexpr (lacks_serialize<T>()) {
            detail::refuse_type<T>();
        } else {
            unsigned const version = known_version ? *known_version : get_class_version<T>();
            alignas(T) std::byte storage[sizeof(T)];
            T* const v = reinterpret_cast<T*>(storage);
            boost::serialization::load_construct_data_adl(*this, v, version);
            struct destroyer {
                T* v;
                ~destroyer() { v->~T(); }
            } const guard{std::launder(v)};
            get(*guard.v);
            place(*guard.v);
        }
    }

    template <class T, class A>
    void get(std::vector<T, A>& v)
    {
        remember(v);
        v.clear();
        if constexpr (detail::wire_number<T>) {
            // Also where they are not copied as they lie: the same bytes give the same error on every machine.
            std::size_t const n = get_count(detail::wire_width<T>());
            // In steps, so that the zeros of a resize are still in the cache when they are overwritten.
            std::size_t const step = detail::wire_bulk<T> ? 16384 / sizeof(T) : n;
            if (n > step)
                v.reserve(n);
            v.resize((std::min)(n, step));
            get_array(v.data(), v.size());
            for (std::size_t done = v.size(); done != n; done = v.size()) {
                v.resize((std::min)(n, done + step));
                get_more_bytes(reinterpret_cast<std::byte*>(v.data() + done), (v.size() - done) * sizeof(T));
            }
        } else {
            std::size_t const n = get_count();
            auto const start = remaining();
            // Elements to which pointers are read stay where they are.
            // A string takes at least its count, and a vector that grows needs its memory twice.
            using least = std::conditional_t<std::is_class_v<T>, std::uint64_t, T>;
            v.reserve(detail::may_be_named<T> ? n : reservable<least>(n));
            if constexpr (!std::is_default_constructible_v<T>) {
                for (std::size_t i = 0; i < n; ++i)
                    with_element<T>([&](T&& e) -> T& { return v.emplace_back(std::move(e)); });
            } else if constexpr (detail::is_stored_as_is<T>) {
                get_elements<T>(n, [&v](std::size_t count) {
                    v.resize(v.size() + count);
                    return v.data() + v.size() - count;
                });
            } else if constexpr (std::is_trivially_copyable_v<T>) {
                get_elements<T>(n, detail::inlined_append<std::vector<T, A>>{v});
            } else {
                get_elements<T>(n, [&v](std::size_t) { return std::addressof(v.emplace_back()); });
            }
            skip_padding(start, n);
        }
    }

    template <class A>
    void get(std::vector<bool, A>& v)
    {
        remember(v);
        auto const n = get_number<std::uint64_t>();
        if (n / 8 > remaining())
            detail::throw_archive_error(errc::too_large, "a count exceeds the bytes that remain");
        v.assign(detail::checked_size(n), false);
        get_bits(v.size(), [&](std::size_t i) { v[i] = true; });
    }

    template <std::size_t N>
    void get(std::bitset<N>& v)
    {
        v.reset();
        get_bits(N, [&](std::size_t i) { v[i] = true; });
    }

    template <class Set>
    void get_bits(std::size_t n, Set set)
    {
        for (std::size_t i = 0; i < n; i += 8) {
            unsigned const bits = get_number<std::uint8_t>();
            std::size_t const used = std::min<std::size_t>(8, n - i);
            if (bits >> used != 0)
                detail::throw_archive_error(errc::malformed, "a bit behind the last one is set");
            for (std::size_t b = 0; b < used; ++b)
                if ((bits >> b & 1) != 0)
                    set(i + b);
        }
    }

    template <class C, class R, class A>
    void get(std::basic_string<C, R, A>& v)
    {
        std::size_t const n = get_count(detail::wire_width<C>());
        if constexpr (sizeof(C) == 1) {
            if (auto const* const here = take(n)) [[likely]] {
                v.assign(reinterpret_cast<C const*>(here), n);
                return;
            }
        }
        v.resize(n);
        get_array(v.data(), n);
    }

    template <detail::plain_sequence S>
    void get(S& v)
    {
        using value = typename S::value_type;
        remember(v);
        std::size_t const n = get_count();
        auto const start = remaining();
        v.clear();
        if constexpr (requires(S s) { s.before_begin(); }) {
            auto at = v.before_begin();
            for (std::size_t i = 0; i < n; ++i) {
                if constexpr (made_by_default<value>)
                    get(*(at = v.emplace_after(at)));
                else
                    with_element<value>([&](value&& e) -> value& {
                        return *(at = v.insert_after(at, std::move(e)));
                    });
            }
        } else {
            for (std::size_t i = 0; i < n; ++i) {
                if constexpr (made_by_default<value>)
                    get(v.emplace_back());
                else
                    with_element<value>(
                        [&](value&& e) -> value& { return v.emplace_back(std::move(e)); });
            }
        }
        skip_padding(start, n);
    }

    // Calls set_order(comparator) if one was saved.
    template <class S, class SetOrder>
    std::size_t get_order_and_count([[maybe_unused]] S const& v, [[maybe_unused]] SetOrder set_order)
    {
        auto count = get_number<std::uint64_t>();
        if constexpr (detail::has_saved_order<S, portable_iarchive>) {
            if (count == detail::order_mark) { // Releases before 0.8.0 saved no comparator.
                auto order = v.key_comp();
                get(order);
                set_order(order);
                count = get_number<std::uint64_t>();
            }
        }
        return checked_count(count);
    }

    template <class S>
    static constexpr bool may_lose_order =
        detail::has_stateful_order<S> && !detail::has_saved_order<S, portable_iarchive>;

    // For keys that arrive out of order. The writer's comparator may have had another value than
    // this one. Stored data must load all the same, so only new bytes are refused.
    template <class S>
    void refuse_lost_order() const
    {
        if (may_lose_order<S> && is_trial())
            detail::throw_archive_error(errc::malformed,
                                        "the keys of a set or map arrive out of order, because its "
                                        "comparator has lost its state; give the comparator a serialize");
    }

    template <detail::set_or_map S>
    void get(S& v)
    {
        using key = typename S::key_type;
        remember(v);
        std::size_t const n =
            get_order_and_count(v, [&v](auto const& order) { S(order, v.get_allocator()).swap(v); });
        auto const start = remaining();
        v.clear();
        auto const in_order = [&](typename S::iterator at) {
            if constexpr (may_lose_order<S>)
                if (at != std::prev(v.end()))
                    refuse_lost_order<S>();
            return at;
        };
        if constexpr (requires { typename S::hasher; })
            is_canonical_ = false;
        if constexpr (detail::hashed<S>) // That reserves only the buckets.
            v.reserve(reservable<std::uint64_t>(n));
        for (std::size_t i = 0; i < n; ++i) {
            if constexpr (!detail::map_shape<S>) {
                with_element<key>([&](key&& k) -> key const& {
                    return *in_order(v.emplace_hint(v.end(), std::move(k)));
                });
            } else if constexpr (made_by_default<typename S::mapped_type>) {
                typename S::iterator at;
                with_element<key>([&](key&& k) -> key const& {
                    if constexpr (detail::unique_keys<S>)
                        at = v.try_emplace(v.end(), std::move(k));
                    else
                        at = v.emplace_hint(v.end(), std::piecewise_construct,
                                            std::forward_as_tuple(std::move(k)), std::tuple<>());
                    return in_order(at)->first;
                });
                get(at->second);
            } else {
                using mapped = typename S::mapped_type;
                with_element<key>([&](key&& k) -> key const& {
                    typename S::iterator at;
                    with_element<mapped>([&](mapped&& m) -> mapped& {
                        at = in_order(v.emplace_hint(v.end(), std::move(k), std::move(m)));
                        return at->second;
                    });
                    return at->first;
                });
            }
        }
        if (v.size() != n)
            detail::throw_archive_error(errc::malformed, "a key occurs twice");
        skip_padding(start, n);
    }

    template <class T, std::size_t N>
    void get(std::array<T, N>& v)
    {
        remember(v);
        get_array(v.data(), N);
    }

    template <class T, std::size_t N>
    void get(T (&v)[N])
    {
        get_array(v, N);
    }

    template <class A, class B>
    void get(std::pair<A, B>& v)
    {
        remember(v);
        get(const_cast<std::remove_const_t<A>&>(
            v.first)); // Boost's headers load into pair<Key const, T>.
        get(v.second);
    }

    template <class... T>
    void get(std::tuple<T...>& v)
    {
        remember(v);
        std::apply([this](auto&... e) { (this->get(e), ...); }, v);
    }

    template <class T>
    void get(std::complex<T>& v)
    {
        T const re = get_number<T>();
        v = {re, get_number<T>()};
    }

    // -- one of several --------------------------------------------------------------------------

    template <class T>
    void get(std::optional<T>& v)
    {
        remember(v);
        v.reset();
        if (!get_flag())
            return;
        if constexpr (made_by_default<T>)
            get(v.emplace());
        else
            with_element<T>([&](T&& e) -> T& { return v.emplace(std::move(e)); });
    }

    template <class... T>
    void get(std::variant<T...>& v)
    {
        remember(v);
        auto const which = get_number<std::uint32_t>();
        if (which >= sizeof...(T))
            detail::throw_archive_error(errc::malformed,
                                        "a variant has no alternative of this number");
        if (watch_ != nullptr)
            watch_alternative(detail::alternatives_in<T...>, which);
        get_alternative(v, which, std::index_sequence_for<T...>());
    }

    template <class V, std::size_t... I>
    void get_alternative(V& v, std::uint32_t which, std::index_sequence<I...>)
    {
        ((which == I ? get_alternative<I>(v) : void()), ...);
    }

    template <std::size_t I, class V>
    void get_alternative(V& v)
    {
        using T = std::variant_alternative_t<I, V>;
        if constexpr (made_by_default<T>)
            get(v.template emplace<I>());
        else
            with_element<T>([&](T&& e) -> T& { return v.template emplace<I>(std::move(e)); });
    }

    void get(std::monostate&) {}

    template <class R, class P>
    void get(std::chrono::duration<R, P>& v)
    {
        R count{};
        get(count);
        v = std::chrono::duration<R, P>(count);
    }

    template <class C, class D>
    void get(std::chrono::time_point<C, D>& v)
    {
        D since{};
        get(since);
        v = std::chrono::time_point<C, D>(since);
    }

    template <detail::built_in_value T>
    void get(T& v)
    {
        detail::built_in_loader<portable_iarchive>{*this}.get(v);
    }

    // -- wrappers of Boost.Serialization ---------------------------------------------------------

    template <class T>
    void get(boost::serialization::nvp<T> const& v)
    {
        // Boost passes the new object of a pointer without a name, once its constructor has run.
        if (v.name() == nullptr && std::addressof(v.value()) == constructing_)
            constructing_ = nullptr;
        get(v.value());
    }
    template <class T>
    void get(boost::serialization::nvp<T>& v)
    {
        get(std::as_const(v));
    }

    template <class T>
    void get(boost::serialization::array_wrapper<T> const& v)
    {
        get_array(v.address(), v.count());
    }
    template <class T>
    void get(boost::serialization::array_wrapper<T>& v)
    {
        get_array(v.address(), v.count());
    }

    void get(boost::serialization::collection_size_type& v)
    {
        v = boost::serialization::collection_size_type(get_count());
    }
    void get(boost::serialization::item_version_type& v)
    {
        v = boost::serialization::item_version_type(get_number<std::uint32_t>());
    }

    // common_iarchive names these for Boost's own bookkeeping of pointers, which this archive replaces.
    void get(boost::archive::version_type&) {}
    void get(boost::archive::object_id_type&) {}
    void get(boost::archive::class_id_type&) {}
    void get(boost::archive::class_id_optional_type&) {}
    void get(boost::archive::class_name_type&) {}
    void get(boost::archive::tracking_type&) {}

    // -- objects of classes ----------------------------------------------------------------------

    // The classes so far whose version in the bytes is not 0. One may occur twice.
    friend class_versions raised_classes(portable_iarchive const& ar) { return ar.raised(); }
    class_versions raised() const;

    struct deeper {
        portable_iarchive& ar;
        explicit deeper(portable_iarchive& a) : ar(a)
        {
            if (++ar.depth_ > ar.limits_.depth_max)
                detail::throw_too_deep(ar.limits_.depth_max);
        }
        ~deeper() { --ar.depth_; }
    };

    std::uint32_t get_known_version(char const* name, std::uint32_t newest)
    {
        auto const version = get_number<std::uint32_t>();
        if (version > newest)
            refuse_version(name, version, newest);
        is_canonical_ = is_canonical_ && version == newest;
        if (held_ != nullptr)
            held_->on_read(name, version);
        return version;
    }
    [[noreturn]] static void refuse_version(char const* name, std::uint32_t stored, std::uint32_t newest);
    // `held` outlives the archive, and may be null.
    friend void report_versions(portable_iarchive& ar, detail::held_versions* held) noexcept { ar.held_ = held; }

    // `object` is null unless its `serialize` comes next.
    template <class T>
    unsigned get_class_version([[maybe_unused]] void const* object = nullptr)
    {
        if constexpr (detail::has_class_version<T> && !detail::unversioned_collection<T>) {
            void const* const key = detail::class_table::key<T>();
            auto* known = versions_.find(key, typeid(T));
            if (!known) {
                auto const version = get_known_version(typeid(T).name(), detail::class_version_of<T>);
                known = versions_.insert(key, typeid(T), version,
                                         watch_ != nullptr || version != detail::class_version_of<T>);
            }
            if (known->is_watched && object != nullptr) [[unlikely]]
                watch_object(*known, {object, sizeof(T), known->version == detail::class_version_of<T>},
                             detail::unseen_of<T>);
            return known->version;
        }
        return detail::class_version_of<T>;
    }

    template <detail::only_bytes T>
    void get(T& v)
    {
        get_bytes(reinterpret_cast<std::byte*>(&v), sizeof v);
    }

    template <class T>
        requires(detail::other_class<T> && !detail::only_bytes<T> && !detail::built_in_value<T>)
    detail::user_object get(T& v)
    {
        using object = std::remove_const_t<T>;
        static_assert(!std::is_const_v<T> || boost::serialization::is_wrapper<object>::type::value,
                      "loading into a const object: it is no wrapper of Boost.Serialization");
        static_assert(detail::level_of<object> >= boost::serialization::object_serializable,
                      "the archive cannot copy a class byte by byte (implementation level "
                      "primitive_type): give it a serialize function");
        deeper const guard(*this);
        auto const* const outer = std::exchange(within_, &typeid(object));
        unsigned const version = get_class_version<object>(std::addressof(v));
        get_members(const_cast<object&>(v), version);
        within_ = outer;
        return {};
    }

    // As `get` for each object. Precondition: the class is settled.
    template <class T, class Next>
    void get_objects(std::size_t n, Next next)
    {
        using object = std::remove_const_t<T>;
        deeper const guard(*this);
        auto const* const outer = std::exchange(within_, &typeid(object));
        unsigned const version = get_class_version<object>();
        for (; n != 0; --n)
            get_members(const_cast<object&>(*next(1)), version);
        within_ = outer;
    }

    template <class T>
    BOOST_FORCEINLINE void get_members(T& v, unsigned version)
    {
        remember(v);
        if constexpr (detail::has_own_bytes<T> || requires { typename T::hasher; })
            is_canonical_ = false;
        if constexpr (detail::has_own_bytes<T>)
            get_own_bytes(v, version);
        else if constexpr (detail::bare_table<T, portable_iarchive>)
            detail::serialize_table(*this, v);
        else if constexpr (detail::built_in_collection<T>)
            detail::built_in_loader<portable_iarchive>{*this}.get(v);
        else if constexpr (detail::has_serialize<portable_iarchive, T>())
            boost::serialization::serialize_adl(*this, v, version);
        else
            detail::refuse_type<T>();
        if (depth_ <= watched_depth_) [[unlikely]]
            end_watched_object();
    }

    template <class T>
    void get_own_bytes(T& v, [[maybe_unused]] unsigned version)
    {
        std::size_t const n = get_count();
        std::string joined;
        show_hidden();
        auto const* first = reinterpret_cast<char const*>(take(n));
        if (first == nullptr) { // They lie in several segments.
            joined.resize(n);
            load_binary(joined.data(), n);
            first = joined.data();
        }
        std::string_view const bytes(first, n);
        if constexpr (requires { own_bytes<T>::load(bytes, v, version); }) {
            own_bytes<T>::load(bytes, v, version);
        } else {
            static_assert(requires { own_bytes<T>::load(bytes, v); },
                          "own_bytes needs a static void load(std::string_view bytes, T& value)");
            own_bytes<T>::load(bytes, v);
        }
        if constexpr (detail::has_schema<T>)
            if (holds_command_)
                own_bytes<T>::schema::check_loaded(v);
    }

    template <detail::unsaved_scalar T>
    void get(T&)
    {
        detail::refuse_type<T>();
    }

    // -- pointers --------------------------------------------------------------------------------

    using pointer_serializer = boost::archive::detail::basic_pointer_iserializer;
    template <class T>
    using serializer_for = boost::archive::detail::pointer_iserializer<portable_iarchive, T>;

    // As portable_oarchive::remember.
    template <class T>
    void remember(T& v)
    {
        detail::pointers_to<portable_iarchive, serializer_for<T>>::remember(*this, v);
    }

    template <class P>
        requires std::is_pointer_v<P>
    void get(P& p)
    {
        if constexpr (detail::raw_pointee<std::remove_const_t<std::remove_pointer_t<P>>, portable_iarchive>)
            get_raw(p);
        else
            detail::refuse_pointer<P>();
    }

    template <class T>
    void get_raw(T*& p)
    {
        using object = std::remove_const_t<T>;
        if constexpr (!std::is_polymorphic_v<object>)
            static_cast<void>(&detail::pointers_to<portable_iarchive, serializer_for<object>>::noted);
        auto const kind = get_number<std::uint8_t>();
        if (kind == 3) { // It was read by value.
            auto const [serializer, version] = get_class(own_serializer<object>());
            p = static_cast<object*>(part(*serializer, get_number<std::uint64_t>(), type_of<object>()));
            return;
        }
        auto const id = get_object<object>(kind, true);
        p = id ? as<object>(*id) : nullptr;
    }

    template <class T, class D>
    void get(std::unique_ptr<T, D>& p)
    {
        using object = std::remove_const_t<T>;
        p.reset();
        if constexpr (!detail::pointee<T>) {
            detail::refuse_pointer<std::unique_ptr<T, D>>();
        } else if (auto const id = get_object<object>(get_number<std::uint8_t>())) {
            object* const raw = as<object>(*id);
            own_alone(*id);
            p.reset(raw);
        }
    }

    template <class T>
    void get(std::shared_ptr<T>& p)
    {
        using object = std::remove_const_t<T>;
        p.reset();
        if constexpr (!detail::pointee<T>)
            detail::refuse_pointer<std::shared_ptr<T>>();
        else if (auto const id = get_object<object>(get_number<std::uint8_t>()))
            p = share<object>(*id, as<object>(*id));
    }

    template <class T>
    void get(std::weak_ptr<T>& p)
    {
        std::shared_ptr<T> owner;
        get(owner);
        p = owner;
    }

    template <class T>
    T* as(std::uint32_t id)
    {
        return static_cast<T*>(object_as(id, type_of<T>()));
    }

    template <class T>
    static boost::serialization::extended_type_info const& type_of()
    {
        return boost::serialization::singleton<
            typename boost::serialization::type_info_implementation<T>::type>::get_const_instance();
    }

    template <class T>
    std::shared_ptr<T> share(std::uint32_t id, T* p)
    {
        if (auto const& known = shared_by(id))
            return std::shared_ptr<T>(known, p);
        std::shared_ptr<T> owner;
        if (std::has_virtual_destructor_v<T> || made_by(id).get_eti() == type_of<T>())
            owner.reset(p); // As T, so that enable_shared_from_this works.
        else
            owner.reset(p, [from = &made_by(id), address = address_of(id)](T*) {
                from->get_basic_serializer().destroy(address);
            });
        keep_shared(id, owner);
        return owner;
    }

    // Null for an abstract class.
    template <class T>
    static pointer_serializer const* own_serializer()
    {
        if constexpr (std::is_abstract_v<T>) {
            return nullptr;
        } else {
            return &boost::serialization::singleton<serializer_for<T>>::get_const_instance();
        }
    }

    // The number of the object that a pointer of this kind names, or nothing for a null pointer.
    template <class T>
    std::optional<std::uint32_t> get_object(std::uint8_t kind, bool is_raw = false)
    {
        switch (kind) {
        case 0:
            return std::nullopt;
        case 1: {
            auto const id = get_new_object(own_serializer<T>(), is_raw);
            try {
                as<T>(id);
            } catch (...) {
                abandon(id); // Of another class: nobody will own it.
                throw;
            }
            return id;
        }
        case 2: {
            auto const id = get_number<std::uint32_t>();
            if (id >= object_count())
                detail::throw_archive_error(errc::malformed,
                                            "a pointer names an object that was not read");
            return id;
        }
        default:
            detail::throw_archive_error(errc::malformed, "a pointer is of no known kind");
        }
    }

    std::uint32_t get_new_object(pointer_serializer const* own, bool is_raw);
    std::pair<pointer_serializer const*, std::uint32_t> get_class(pointer_serializer const* own);
    void register_class(pointer_serializer const& serializer);

    // What loaded_objects does, which is there once there was a pointer.
    detail::loaded_objects& objects();
    std::uint32_t object_count() const noexcept;
    void* object_as(std::uint32_t id, boost::serialization::extended_type_info const& wanted);
    void* part(pointer_serializer const& serializer, std::uint64_t number,
               boost::serialization::extended_type_info const& wanted);
    template <class, class>
    friend struct detail::pointers_to;
    void remember_part(void* object, pointer_serializer const& serializer);
    void move_parts(void const* from, void const* to, std::size_t size, std::size_t since) noexcept
    {
        if (since < parts_)
            move_known_parts(from, to, size, since);
    }
    void move_known_parts(void const* from, void const* to, std::size_t size,
                          std::size_t since) noexcept;
    // For load_slices_of, whose containers grow while they are read.
    friend std::size_t count_parts(portable_iarchive const& ar) noexcept { return ar.parts_; }
    friend bool begins_container(portable_iarchive& ar, void const* container)
    {
        return ar.sliced_containers_.insert(container).second;
    }
    friend void relocate_parts(portable_iarchive& ar, void const* from, void const* to,
                               std::size_t size, std::size_t since)
    {
        if (since < ar.parts_)
            ar.relocate(from, to, size, since);
    }
    void relocate(void const* from, void const* to, std::size_t size, std::size_t since);
    // Whether a pointer was read that a move of this object would leave dangling.
    friend bool has_pointer_into(portable_iarchive const& ar, void const* object, std::size_t size) noexcept
    {
        return ar.is_named(object, size);
    }
    bool is_named(void const* object, std::size_t size) const noexcept;
    void own_alone(std::uint32_t id);
    void abandon(std::uint32_t id);
    std::shared_ptr<void> const& shared_by(std::uint32_t id);
    void keep_shared(std::uint32_t id, std::shared_ptr<void> first);
    pointer_serializer const& made_by(std::uint32_t id);
    void* address_of(std::uint32_t id);

    archive_limits limits_;
    bool has_helpers_ = false;
    // So far, this program would have written these bytes: no class is older, has its own format or is a hash table.
    bool is_canonical_ = true;
    bool holds_command_ = false; // see detail::has_schema
    detail::held_versions* held_ = nullptr;
    std::type_info const* within_ = nullptr; // the innermost object's type, also after an exception
    void const* constructing_ = nullptr; // memory of a new object until its constructor has run
    std::set<void const*> sliced_containers_; // those that load_slices_of filled
    detail::class_table versions_;
    std::shared_ptr<detail::loaded_objects> objects_; // see portable_oarchive::pointers_
    std::size_t parts_ = 0;  // how many of them it knows: those that are read from now on have this number and higher ones
    std::size_t newest_ = 0; // the first part of what was read last
    std::vector<pointer_serializer const*> registered_;
    std::vector<std::pair<pointer_serializer const*, std::uint32_t>> classes_;
};

#if PERDURE_SNAPSHOT_BODIES
PERDURE_DECL portable_iarchive::portable_iarchive(byte_source& source, archive_limits limits)
    : base(boost::archive::no_header), detail::archive_reader(source), limits_(limits),
      held_(context_of(source).held)
{
    set_library_version(boost::serialization::library_version_type(19));
}

PERDURE_DECL portable_iarchive::~portable_iarchive() = default;

PERDURE_DECL class_versions portable_iarchive::raised() const
{
    auto all = versions_.raised();
    for (auto const& [serializer, version] : classes_)
        if (char const* const name = serializer->get_eti().get_debug_info(); version != 0)
            all.push_back({name != nullptr ? name : "", version});
    return all;
}

PERDURE_DECL void portable_iarchive::refuse_version(char const* name, std::uint32_t stored, std::uint32_t newest)
{
    detail::throw_archive_error(errc::unsupported_version, detail::newer_than_known(name, stored, newest).c_str());
}

PERDURE_DECL void portable_iarchive::note_failure() noexcept
{
    try {
        if (watched_depth_ != 0)
            end_watched_object();
        source().failed(
            detail::archive_place(std::exchange(within_, nullptr), offset()));
    } catch (...) { // It is only for people.
    }
}

PERDURE_DECL void portable_iarchive::check_trial(void const* place)
{
    if (!cleared_.covers(place, offset()))
        trial_->check(place, offset(), within_, cleared_);
}

PERDURE_DECL void portable_iarchive::register_class(pointer_serializer const& serializer)
{
    if (std::find(registered_.begin(), registered_.end(), &serializer) == registered_.end())
        registered_.push_back(&serializer);
}

PERDURE_DECL std::uint32_t portable_iarchive::get_new_object(pointer_serializer const* own, bool is_raw)
{
    deeper const guard(*this);
    auto const [serializer, version] = get_class(own);
    void* const address = serializer->heap_allocation();
    auto& known = objects();
    auto const id = known.add(address, *serializer, is_raw);
    void const* const outer = std::exchange(constructing_, address);
    auto const expected_before = known.expect({address, serializer});
    try {
        serializer->load_object_ptr(*this, address, version);
    } catch (...) {
        known.abandon(id, constructing_ != address);
        constructing_ = outer;
        throw;
    }
    constructing_ = outer;
    known.expect(expected_before);
    known.loaded(id);
    return id;
}

PERDURE_DECL std::pair<portable_iarchive::pointer_serializer const*, std::uint32_t>
portable_iarchive::get_class(pointer_serializer const* own)
{
    auto const number = get_number<std::uint32_t>();
    if (number < classes_.size())
        return classes_[number];
    if (number > classes_.size())
        detail::throw_archive_error(errc::malformed, "a pointer names a class that was not read");
    pointer_serializer const* serializer = nullptr;
    std::string key;
    switch (get_number<std::uint8_t>()) {
    case 0:
        serializer = own;
        break;
    case 1: {
        get(key);
        auto const* const type = boost::serialization::extended_type_info::find(key.c_str());
        if (type != nullptr)
            serializer = static_cast<pointer_serializer const*>(
                boost::archive::detail::archive_serializer_map<portable_iarchive>::find(*type));
        break;
    }
    case 2: {
        auto const at = get_number<std::uint32_t>();
        if (at < registered_.size())
            serializer = registered_[at];
        break;
    }
    default:
        break;
    }
    if (serializer == nullptr) {
        key = key.substr(0, 200);
        auto const remedy = key.empty() ? "call register_type for the same classes as when it was saved"
                                        : "export it with BOOST_CLASS_EXPORT_GUID(the class, \"" + key + "\")";
        detail::throw_archive_error(errc::malformed,
                                    ("a class is neither exported nor registered: " + remedy).c_str());
    }
    boost::archive::version_type const newest = serializer->get_basic_serializer().version();
    auto const version = get_known_version(serializer->get_eti().get_debug_info(), static_cast<std::uint32_t>(newest));
    classes_.emplace_back(serializer, version);
    return classes_.back();
}

PERDURE_DECL detail::loaded_objects& portable_iarchive::objects()
{
    if (!objects_)
        objects_ = std::make_shared<detail::loaded_objects>();
    return *objects_;
}
PERDURE_DECL std::uint32_t portable_iarchive::object_count() const noexcept
{
    return objects_ ? objects_->size() : 0;
}
PERDURE_DECL void* portable_iarchive::object_as(
    std::uint32_t id, boost::serialization::extended_type_info const& wanted)
{
    return objects().as(id, wanted);
}
PERDURE_DECL void* portable_iarchive::part(pointer_serializer const& serializer,
                                           std::uint64_t number,
                                           boost::serialization::extended_type_info const& wanted)
{
    return objects().part(serializer, number, wanted);
}
PERDURE_DECL void portable_iarchive::remember_part(void* object,
                                                   pointer_serializer const& serializer)
{
    objects().add_part(object, serializer);
    parts_ = objects_->parts();
}
PERDURE_DECL void portable_iarchive::move_known_parts(void const* from, void const* to,
                                                      std::size_t size, std::size_t since) noexcept
{
    objects_->moved(from, to, size, since);
}
PERDURE_DECL void portable_iarchive::relocate(void const* from, void const* to, std::size_t size,
                                              std::size_t since)
{
    if (objects_->is_named(from, size, since))
        detail::throw_archive_error(errc::malformed,
                                    "a raw pointer names an element of a vector that still grows: "
                                    "use an index or a deque");
    objects_->moved(from, to, size, since);
}
PERDURE_DECL bool portable_iarchive::is_named(void const* object, std::size_t size) const noexcept
{
    return objects_ && objects_->is_named(object, size, 0);
}
PERDURE_DECL void portable_iarchive::own_alone(std::uint32_t id)
{
    objects().own_alone(id);
}
PERDURE_DECL void portable_iarchive::abandon(std::uint32_t id)
{
    objects().abandon(id, true);
}
PERDURE_DECL std::shared_ptr<void> const& portable_iarchive::shared_by(std::uint32_t id)
{
    return objects().share(id);
}
PERDURE_DECL void portable_iarchive::keep_shared(std::uint32_t id, std::shared_ptr<void> first)
{
    objects().keep(id, std::move(first));
}
PERDURE_DECL portable_iarchive::pointer_serializer const& portable_iarchive::made_by(std::uint32_t id)
{
    return objects().made_by(id);
}
PERDURE_DECL void* portable_iarchive::address_of(std::uint32_t id)
{
    return objects().address(id);
}
#endif

} // namespace perdure

/// @cond
// Boost calls a separate `load` through these two classes, so they tell the archive of it.
namespace boost::serialization {

template <class T>
struct detail::member_loader<perdure::portable_iarchive, T> {
    static void invoke(perdure::portable_iarchive& ar, T& object, unsigned stored)
    {
        note_split(ar);
        access::member_load(ar, object, stored);
    }
};

template <class T>
struct free_loader<perdure::portable_iarchive, T> {
    static void invoke(perdure::portable_iarchive& ar, T& object, unsigned stored)
    {
        note_split(ar);
        version_type const found_in_this_namespace(stored);
        load(ar, object, found_in_this_namespace);
    }
};

} // namespace boost::serialization
/// @endcond

BOOST_SERIALIZATION_REGISTER_ARCHIVE(perdure::portable_iarchive)

#endif
