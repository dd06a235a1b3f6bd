// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_PORTABLE_OARCHIVE_HPP
#define PERDURE_SNAPSHOT_PORTABLE_OARCHIVE_HPP

#include <perdure/snapshot/archive_io.hpp>
#include <perdure/snapshot/detail/archive/archive_types.hpp>
#include <perdure/snapshot/detail/archive/boost_tables.hpp>
#include <perdure/snapshot/detail/archive/built_in_saver.hpp>
#include <perdure/snapshot/detail/archive/bulk_types.hpp>
#include <perdure/snapshot/detail/archive/class_checks.hpp>
#include <perdure/snapshot/detail/archive/has_serialize.hpp>
#include <perdure/snapshot/detail/archive/member_kind.hpp>
#include <perdure/snapshot/detail/archive/member_watch.hpp>
#include <perdure/snapshot/detail/archive/pointee_serializers.hpp>
#include <perdure/snapshot/detail/archive/saved_type.hpp>
#include <perdure/snapshot/detail/archive/serializer_map.hpp>
#include <perdure/snapshot/detail/archive/std_types.hpp>
#include <perdure/snapshot/detail/archive/versioned_class.hpp>
#include <perdure/snapshot/member_access.hpp>
#include <perdure/snapshot/own_bytes.hpp>
#include <perdure/snapshot/unsaved.hpp>
#if PERDURE_SNAPSHOT_BODIES
#include <perdure/snapshot/detail/archive/field_list.hpp>
#include <perdure/snapshot/detail/archive/saved_objects.hpp>
#include <perdure/snapshot/detail/archive/shape_watch.hpp>
#endif

#include <boost/archive/detail/basic_pointer_oserializer.hpp>
#include <boost/archive/detail/common_oarchive.hpp>
#include <boost/archive/detail/register_archive.hpp>
#include <boost/serialization/array_wrapper.hpp>
#include <boost/serialization/collection_size_type.hpp>
#include <boost/serialization/item_version_type.hpp>
#include <boost/serialization/library_version_type.hpp>
#include <boost/serialization/nvp.hpp>

#include <algorithm>
#include <cstring>
#include <memory>
#include <set>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>

namespace perdure {

namespace detail {
class command_archives;
struct saved_pointers;
} // namespace detail

/** Writes a value in perdure's portable archive format (docs/formats/archive.md).
 *
 *  Models Boost.Serialization's saving archive: a type needs its `serialize`, or own_bytes, and nothing else.
 *  Little-endian, widths fixed by the type's name (`long` has 8 bytes everywhere), so that any platform
 *  reads what another wrote. `std::size_t` is another name of `unsigned long` on 64-bit platforms and of
 *  `unsigned int`, with 4 bytes, on 32-bit ones: name a width where both read. `long double` is refused at
 *  compile time.
 *
 *  Standard containers, `std::string`, `pair`, `tuple`, `array`, `optional`, `variant`, `bitset`,
 *  `complex`, `chrono` durations and the smart pointers are written by the archive itself, so their bytes do
 *  not depend on the version of Boost. So are `expected`, the flat containers, `filesystem::path`, the calendar
 *  types, `queue`, `stack`, `priority_queue` and `valarray`, unless the program has a `serialize` or own_bytes for
 *  them. Boost's own types go through Boost's headers.
 *
 *  @par Class versions  The version of a class (BOOST_CLASS_VERSION) is written with its first object.
 *  @par Comparators     That of a set or map is saved if it has state and a `serialize`.
 *  @par Tracking        Objects saved by value are never tracked, whatever their tracking level says. Objects saved
 *                       through pointers are, so that what was shared is shared again; a class with
 *                       `track_never` is written anew at each raw or unique pointer to it.
 *  @par Pointers        To an object of a derived class: the class is exported (BOOST_CLASS_EXPORT) or
 *                       registered (`ar.template register_type<derived>()`), as with any Boost archive.
 *  @par Errors          Throws `boost::system::system_error` with errc::too_large if objects lie deeper than
 *                       `depth_max`, `archive_exception` for an unregistered class, and what the sink throws.
 *  @par Thread safety   Distinct objects: safe. Shared objects: unsafe.
 */
class portable_oarchive : public boost::archive::detail::common_oarchive<portable_oarchive> {
    friend class boost::archive::detail::interface_oarchive<portable_oarchive>;
    friend class boost::archive::detail::common_oarchive<portable_oarchive>;
    friend class boost::archive::save_access;
    friend class detail::command_archives;
    friend struct detail::built_in_saver<portable_oarchive>;
    using base = boost::archive::detail::common_oarchive<portable_oarchive>;

public:
    /// Writes into `sink`, which outlives the archive.
    explicit portable_oarchive(byte_sink& sink, archive_limits limits = {});
    ~portable_oarchive() override;

    /// Hands what is still in the buffer to the sink. The destructor does not.
    void flush() { refill(); }

    /// Bytes written so far.
    std::uint64_t position() const noexcept
    {
        return before_ + static_cast<std::uint64_t>(next_ - begin_);
    }

    /** Writes no class in a newer version than these readers know, and calls its `serialize` with the version that it writes.
     *
     *  Of classes that are not named the readers know all. `readers` outlives the archive; null: there are no such readers.
     */
    void write_for(class_versions const* readers) noexcept { readers_ = readers; }

    // -- what Boost.Serialization expects of an archive ------------------------------------------

    /// Writes bytes as they are.
    void save_binary(void const* address, std::size_t size)
    {
        put_bytes(static_cast<std::byte const*>(address), size);
    }

    /// Makes a derived class known, in the same order when saving and loading; exported classes need it not.
    template <class T>
    boost::archive::detail::basic_pointer_oserializer const* register_type(T const* = nullptr)
    {
        auto const& s = boost::serialization::singleton<serializer_for<T>>::get_const_instance();
        register_class(s);
        return &s;
    }

    // The headers of Boost containers ask for it; constant, so that their bytes do not follow Boost's releases.
    /// Which format of containers Boost's headers shall use; always the same.
    boost::serialization::library_version_type get_library_version() const
    {
        return boost::serialization::library_version_type(19);
    }

    /// Forgets the objects that were saved through pointers: later pointers to them write them anew.
    void forget_objects();

    /// Call it between slices if the state has changed. A raw pointer between the slices before and after is then
    /// refused with errc::cannot_encode, because its address may belong to another object. Shared objects stay shared.
    void state_changed() noexcept;

private:
    // Ends one archive. Returns whether attach() may begin another, because nothing of it is left.
    bool detach() noexcept
    {
        sink_ = nullptr;
        members_ = nullptr;
        begin_ = next_ = end_ = nullptr;
        before_ = 0;
        versions_.clear();
        return !pointers_ && !readers_ && !has_helpers_;
    }
    void attach(byte_sink& sink)
    {
        sink_ = &sink;
        members_ = context_of(sink).members;
        refill();
    }
    boost::archive::detail::helper_collection& get_helper_collection()
    {
        has_helpers_ = true;
        return *this;
    }

    template <class T>
    void save_override(T const& t)
    {
        if (depth_ > watched_depth_) [[likely]]
            put(t);
        else
            put_outermost_or_watched(t);
    }

    // Apart, so that compilers inline the usual case.
    template <class T>
    [[gnu::noinline]] void put_outermost_or_watched(T const& t)
    {
        failure_note note{depth_ == 0 ? this : nullptr};
        if (depth_ == 0 || watch_member(detail::passed_value_of(t)))
            put(t);
        note.archive = nullptr;
    }

    // Says where the archive was when an exception leaves it.
    struct failure_note {
        portable_oarchive* archive;
        ~failure_note()
        {
            if (archive != nullptr)
                archive->note_failure();
        }
    };
    void note_failure() noexcept;

    // -- see detail::shape_watch and detail::member_watch ------------------------------------------

    [[gnu::cold]] void watch_object(detail::class_table::entry& type, detail::passed_object object,
                                    detail::class_checks const& checks);
    // Compares the objects, and returns true, if no watch needs to follow their `serialize`.
    bool compare_objects(void const* key, std::type_info const& type, detail::unseen_members& members,
                         detail::object_run objects);
    // Before the index of a variant.
    void watch_alternative(detail::alternative_list all, std::size_t index);
    // Returns whether to save the value.
    [[gnu::cold]] bool watch_member(detail::passed_value const& value);
    [[gnu::cold]] void watch_unsaved(detail::passed_value const& value);
    template <class T>
    friend void note_unsaved(portable_oarchive& ar, T const& member)
    {
        if (ar.depth_ <= ar.watched_depth_) [[unlikely]]
            ar.watch_unsaved({std::addressof(member), nullptr, 0, 0});
    }
    static void list_fields(detail::class_checks const& checks, void const* object, unsigned version,
                            class_versions const* readers, detail::field_list& to);
    [[gnu::cold]] void end_watched_object();
    void follow_watch() noexcept;
    // The bytes of `inner` come next in this archive.
    friend void watch_inside(portable_oarchive& outer, byte_sink& inner) { outer.lend_watch(inner); }
    void lend_watch(byte_sink& inner);
    // Somebody else will insert so many bytes here.
    friend void leave_out(portable_oarchive& ar, std::uint64_t bytes) noexcept { ar.before_ += bytes; }

    // -- numbers ---------------------------------------------------------------------------------

    template <std::same_as<bool> T>
    void put(T v)
    {
        put_number<std::uint8_t>(v ? 1 : 0);
    }

    template <detail::wire_number T>
    void put(T v)
    {
        put_number(v);
    }

    template <class T>
        requires std::is_enum_v<T> && (!detail::wire_number<T>)
    void put(T v)
    {
        put(std::to_underlying(v));
    }

    template <class T>
    void put_number(T v)
    {
        auto const wire = detail::to_wire(v);
        if (auto* const at = next_; room() >= sizeof wire) [[likely]] {
            detail::store_wire(at, wire);
            next_ = at + sizeof wire;
        } else {
            put_number_slowly(detail::to_little(wire), detail::number_type_of<T>);
        }
    }

    // It is 0 while a shape_watch wants to see the bytes.
    std::size_t room() const noexcept { return static_cast<std::size_t>(end_ - next_); }

    void put_count(std::size_t n) { put_number(static_cast<std::uint64_t>(n)); }

    void put_bytes(std::byte const* p, std::size_t n, detail::number_type type = {})
    {
        if (auto* const at = next_; room() >= n) [[likely]] {
            if (n != 0)
                std::memcpy(at, p, n);
            next_ = at + n;
        } else {
            put_bytes_slowly(p, n, type);
        }
    }

    [[gnu::cold]] void put_bytes_slowly(std::byte const* p, std::size_t n, detail::number_type type);
    [[gnu::cold]] void put_number_slowly(std::uint64_t value, detail::number_type type);
    void refill();

    // -- sequences -------------------------------------------------------------------------------

    // `n` elements that lie behind one another in memory, without their count.
    template <class T>
    void put_array(T const* p, std::size_t n)
    {
        if constexpr (detail::wire_bulk<T>) {
            put_bytes(reinterpret_cast<std::byte const*>(p), n * sizeof(T), detail::number_type_of<T>);
        } else {
            for (T const* const last = p + n; p != last; ++p) {
                if constexpr (detail::is_stored_as_is<T>) {
                    auto const run = (std::min)(static_cast<std::size_t>(last - p) - 1, room() / sizeof(T));
                    put_bytes(reinterpret_cast<std::byte const*>(p), run * sizeof(T));
                    p += run;
                } else if constexpr (detail::is_shared_ptr<T>) {
                    if (last - p > 16)
                        announce_pointer(p[16].get());
                } else if constexpr (std::is_same_v<decltype(put(*p)), detail::user_object>) {
                    if (last - p > 2 && settle(p, last))
                        return put_objects(p, last);
                }
                put(*p);
            }
        }
    }

    // Fills up to one byte per element, so that a reader may refuse a count above the bytes that remain.
    void pad_elements(std::uint64_t start, std::size_t n)
    {
        while (position() - start < n) [[unlikely]]
            put_number(std::uint8_t{0});
    }

    template <class T>
    void put_element(T const& v)
    {
        if constexpr (detail::has_construct_data<T>)
            boost::serialization::save_construct_data_adl(*this, &v, put_class_version<T>());
        put(v);
    }

    template <class Range>
    void put_elements(Range const& range, std::size_t n)
    {
        put_count(n);
        std::uint64_t const start = position();
        for (auto const& v : range) {
            if constexpr (detail::map_shape<Range>) {
                put_element(v.first);
                put_element(v.second);
            } else {
                put_element(v);
            }
        }
        pad_elements(start, n);
    }

    template <class T, class A>
    void put(std::vector<T, A> const& v)
    {
        remember(v);
        if constexpr (std::is_default_constructible_v<T> || !std::is_class_v<T>) {
            put_count(v.size());
            std::uint64_t const start = position();
            put_array(v.data(), v.size());
            if constexpr (!detail::wire_number<T>)
                pad_elements(start, v.size());
        } else {
            put_elements(v, v.size());
        }
    }

    template <class A>
    void put(std::vector<bool, A> const& v)
    {
        remember(v);
        put_count(v.size());
        std::uint8_t bits = 0;
        for (std::size_t i = 0; i < v.size(); ++i) {
            bits = static_cast<std::uint8_t>(bits | (v[i] ? 1u : 0u) << i % 8);
            if (i % 8 == 7)
                put_number(std::exchange(bits, std::uint8_t{0}));
        }
        if (v.size() % 8 != 0)
            put_number(bits);
    }

    template <std::size_t N>
    void put(std::bitset<N> const& v)
    {
        for (std::size_t byte = 0; byte < (N + 7) / 8; ++byte) {
            unsigned bits = 0;
            for (std::size_t i = 8 * byte; i < N && i < 8 * byte + 8; ++i)
                bits |= (v[i] ? 1u : 0u) << i % 8;
            put_number(static_cast<std::uint8_t>(bits));
        }
    }

    template <class C, class R, class A>
    void put(std::basic_string<C, R, A> const& v)
    {
        put_count(v.size());
        put_array(v.data(), v.size());
    }

    template <detail::plain_sequence S>
    void put(S const& v)
    {
        remember(v);
        put_elements(v, detail::count_of(v));
    }

    // A map's elements are key, value, key, value: a pair has no class version of its own.
    template <detail::set_or_map S>
    void put(S const& v)
    {
        if constexpr (requires { typename S::hasher; })
            if (sorts_unordered())
                return put_sorted(v);
        remember(v);
        put_order(v);
        put_elements(v, v.size());
    }

    template <class S>
    void put_order([[maybe_unused]] S const& v)
    {
        if constexpr (detail::has_saved_order<S, portable_oarchive>) {
            put_number(detail::order_mark);
            put(v.key_comp());
        }
    }

    template <class T, std::size_t N>
    void put(std::array<T, N> const& v)
    {
        remember(v);
        put_array(v.data(), N);
    }

    template <class T, std::size_t N>
    void put(T const (&v)[N])
    {
        put_array(v, N);
    }

    template <class A, class B>
    void put(std::pair<A, B> const& v)
    {
        remember(v);
        put(v.first);
        put(v.second);
    }

    template <class... T>
    void put(std::tuple<T...> const& v)
    {
        remember(v);
        std::apply([this](auto const&... e) { (this->put(e), ...); }, v);
    }

    template <class T>
    void put(std::complex<T> const& v)
    {
        put(v.real());
        put(v.imag());
    }

    // -- hash tables in a fingerprint: see detail::sink_context ------------------------------------

    bool sorts_unordered() noexcept
    {
        context_of(*sink_).has_unordered = true;
        return context_of(*sink_).sorts_unordered;
    }

    // In a new archive, because a class's first object has other bytes than its later ones.
    template <class T>
    std::string bytes_alone(T const& v, bool sorts)
    {
        memory_sink sink;
        context_of(sink) = {nullptr, readers_, sorts};
        // A cycle of pointers ends at the limit. This frame takes the stack of several levels.
        portable_oarchive ar(sink, {limits_.depth_max - (std::min)(limits_.depth_max, depth_ + 8)});
        ar.put_element(v);
        ar.flush();
        return {reinterpret_cast<char const*>(sink.bytes().data()), sink.bytes().size()};
    }

    template <class S>
    [[gnu::cold]] void put_sorted(S const& v)
    {
        std::multiset<std::string> all;
        for (auto const& e : v)
            if constexpr (detail::map_shape<S>)
                all.insert(bytes_alone(e.first, true) + bytes_alone(e.second, true));
            else
                all.insert(bytes_alone(e, true));
        put_elements(all, all.size());
    }

    // Only its own function knows the elements of another library's table, so the bytes are sorted.
    template <class T>
    [[gnu::cold]] void put_sorted_bytes(T const& v)
    {
        auto bytes = bytes_alone(v, false);
        std::sort(bytes.begin(), bytes.end());
        put(bytes);
    }

    // -- one of several --------------------------------------------------------------------------

    template <class T>
    void put(std::optional<T> const& v)
    {
        remember(v);
        put(v.has_value());
        if (v)
            put_element(*v);
    }

    template <class... T>
    void put(std::variant<T...> const& v)
    {
        remember(v);
        if (v.valueless_by_exception())
            detail::throw_archive_error(errc::malformed,
                                        "a variant without a value cannot be saved");
        if (watch_ != nullptr)
            watch_alternative(detail::alternatives_in<T...>, v.index());
        put_number(static_cast<std::uint32_t>(v.index()));
        std::visit([this](auto const& e) { this->put_element(e); }, v);
    }

    void put(std::monostate) {}

    template <class R, class P>
    void put(std::chrono::duration<R, P> const& v)
    {
        put(v.count());
    }

    template <class C, class D>
    void put(std::chrono::time_point<C, D> const& v)
    {
        put(v.time_since_epoch());
    }

    template <detail::built_in_value T>
    void put(T const& v)
    {
        remember(v);
        detail::built_in_saver<portable_oarchive>{*this}.put(v);
    }

    // -- wrappers of Boost.Serialization ---------------------------------------------------------

    template <class T>
    void put(boost::serialization::nvp<T> const& v)
    {
        // A hash table's number of buckets is no part of its value, and unbounded when read back.
        if constexpr (std::is_same_v<std::remove_const_t<T>,
                                     boost::serialization::collection_size_type>)
            if (v.name() != nullptr && std::string_view(v.name()) == "bucket_count")
                return put_count(0);
        put(v.const_value());
    }

    template <class T>
    void put(boost::serialization::array_wrapper<T> const& v)
    {
        put_array(v.address(), v.count());
    }

    void put(boost::serialization::collection_size_type const& v)
    {
        put_count(static_cast<std::size_t>(v));
    }
    void put(boost::serialization::item_version_type const& v)
    {
        put_number(static_cast<std::uint32_t>(v));
    }

    // common_oarchive names these for Boost's own bookkeeping of pointers, which this archive replaces.
    void put(boost::archive::version_type const&) {}
    void put(boost::archive::object_id_type const&) {}
    void put(boost::archive::object_reference_type const&) {}
    void put(boost::archive::class_id_type const&) {}
    void put(boost::archive::class_id_reference_type const&) {}
    void put(boost::archive::class_id_optional_type const&) {}
    void put(boost::archive::class_name_type const&) {}
    void put(boost::archive::tracking_type const&) {}

    // -- objects of classes ----------------------------------------------------------------------

    // The classes so far whose version in the bytes is not 0. One may occur twice.
    friend class_versions raised_classes(portable_oarchive const& ar) { return ar.raised(); }
    class_versions raised() const;

    struct deeper {
        portable_oarchive& ar;
        explicit deeper(portable_oarchive& a) : ar(a)
        {
            if (++ar.depth_ > ar.limits_.depth_max)
                detail::throw_too_deep(ar.limits_.depth_max);
        }
        ~deeper() { --ar.depth_; }
    };

    // `object` is null unless its `serialize` comes next.
    template <class T>
    unsigned put_class_version([[maybe_unused]] void const* object = nullptr)
    {
        if constexpr (detail::has_class_version<T> && !detail::unversioned_collection<T>) {
            void const* const key = detail::class_table::key<T>();
            auto* known = versions_.find(key, typeid(T));
            if (!known) {
                auto version = version_for_readers(detail::noted_class<T>.name, detail::class_version_of<T>);
                using model = typename detail::version_model<T>::type;
                if constexpr (!std::is_void_v<model>)
                    version = version_for_readers(typeid(model).name(), version);
                known = versions_.insert(
                    key, typeid(T), version,
                    watch_ != nullptr || (members_ != nullptr && members_->wants(detail::checks_of<T>, version)));
                put_number(version);
            }
            if (known->is_watched && object != nullptr) [[unlikely]] {
                if (!known->is_compared || !detail::unseen_of<T>.are_initial(object))
                    watch_object(*known, {object, sizeof(T), true}, detail::checks_of<T>);
            }
            if constexpr (detail::class_version_of<T> != 0)
                return known->version;
        }
        return detail::class_version_of<T>;
    }

    template <detail::only_bytes T>
    void put(T const& v)
    {
        put_bytes(reinterpret_cast<std::byte const*>(&v), sizeof v);
    }

    template <class T>
        requires(detail::other_class<T> && !detail::only_bytes<T> && !detail::built_in_value<T>)
    detail::user_object put(T const& v)
    {
        static_assert(detail::level_of<T> >= boost::serialization::object_serializable,
                      "the archive cannot copy a class byte by byte (implementation level "
                      "primitive_type): give it a serialize function");
        deeper const guard(*this);
        auto const* const outer = std::exchange(within_, &typeid(T));
        unsigned const version = put_class_version<T>(std::addressof(v));
        remember(v);
        put_members(v, version);
        within_ = outer;
        return {};
    }

    // Whether the objects need neither a version nor a watch any more.
    template <class T>
    bool settle([[maybe_unused]] T const* p, [[maybe_unused]] T const* last)
    {
        if (versions_.is_settled<T>())
            return true;
        if constexpr (detail::has_class_version<T> && !detail::unversioned_collection<T>)
            return compare_objects(detail::class_table::key<T>(), typeid(T), detail::unseen_of<T>,
                                   {p, sizeof(T), static_cast<std::size_t>(last - p)});
        else
            return false;
    }

    // As `put` for each object. Precondition: they are settled.
    template <class T>
    void put_objects(T const* p, T const* last)
    {
        deeper const guard(*this);
        auto const* const outer = std::exchange(within_, &typeid(T));
        unsigned const version = put_class_version<T>();
        bool are_remembered = true;
        if constexpr (tracked<T>)
            are_remembered = tracking<T>::remember_all(*this, p, static_cast<std::size_t>(last - p));
        while (p != last) {
            if (!are_remembered)
                remember(*p);
            put_members(*p++, version);
            if constexpr (std::is_trivially_copyable_v<T>) {
                // With a room that is a constant, compilers drop the checks of an inlined `serialize`,
                // and merge its copies. If an object needs more, the slow path shows it the rest.
                constexpr std::size_t window = 2 * sizeof(T);
                auto* at = next_; // These copies stay in registers.
                for (auto* end = end_; are_remembered && p != last && depth_ > watched_depth_ &&
                                       static_cast<std::size_t>(end - at) >= window;
                     at = next_, end = end_) {
                    next_ = at;
                    end_ = at + window;
                    hidden_ += static_cast<std::size_t>(end - end_); // An outer run may hide some too.
                    put_members(*p++, version);
                    end_ += std::exchange(hidden_, 0);
                }
            }
        }
        within_ = outer;
    }

    template <class T>
    BOOST_FORCEINLINE void put_members(T const& v, unsigned version)
    {
        if constexpr (requires { typename T::hasher; } && requires { typename T::key_equal; })
            if (sorts_unordered())
                return put_sorted_bytes(v);
        if constexpr (detail::has_own_bytes<T>)
            put_own_bytes(v, version);
        else if constexpr (detail::bare_table<T, portable_oarchive>)
            detail::serialize_table(*this, const_cast<T&>(v));
        else if constexpr (detail::built_in_collection<T>)
            detail::built_in_saver<portable_oarchive>{*this}.put(v);
        else if constexpr (detail::has_serialize<portable_oarchive, T>())
            boost::serialization::serialize_adl(*this, const_cast<T&>(v), version);
        else
            detail::refuse_type<T>();
        if (depth_ <= watched_depth_) [[unlikely]]
            end_watched_object();
    }

    template <class T>
    void put_own_bytes(T const& v, unsigned version)
    {
        if constexpr (detail::has_schema<T>)
            if (holds_command_ || readers_)
                own_bytes<T>::schema::check_saved(v, readers_);
        auto const put_all = [this](auto const& bytes) {
            static_assert(sizeof *bytes.data() == 1,
                          "own_bytes::save must return a string, or a vector or span of bytes");
            this->put_count(bytes.size());
            this->save_binary(bytes.data(), bytes.size());
        };
        if constexpr (requires { own_bytes<T>::save(v, version); })
            put_all(own_bytes<T>::save(v, version));
        else if (version == detail::class_version_of<T>)
            put_all(own_bytes<T>::save(v));
        else
            detail::throw_archive_error(errc::unsupported_version,
                                        "own_bytes::save writes only the newest version");
    }

    template <detail::unsaved_scalar T>
    void put(T const&)
    {
        detail::refuse_type<T>();
    }

    // -- pointers --------------------------------------------------------------------------------

    // An object that is written by value, if a pointer may name it later.
    template <class T>
    void remember(T const& v)
    {
        if constexpr (tracked<T>)
            tracking<T>::remember(*this, v);
    }

    template <class P>
        requires std::is_pointer_v<P>
    void put(P p)
    {
        using object = std::remove_const_t<std::remove_pointer_t<P>>;
        if constexpr (detail::raw_pointee<object, portable_oarchive>) {
            static_cast<void>(&detail::raw_pointers::noted<object>);
            if constexpr (!std::is_polymorphic_v<object>)
                static_cast<void>(&tracking<object>::noted);
            put_pointer<object>(p, detail::pointer_kind::raw, tracked<object>);
        } else {
            detail::refuse_pointer<P>();
        }
    }

    template <class T, class D>
    void put(std::unique_ptr<T, D> const& p)
    {
        if constexpr (detail::pointee<T>)
            put_pointer<std::remove_const_t<T>>(p.get(), detail::pointer_kind::unique,
                                                tracked<std::remove_const_t<T>>);
        else
            detail::refuse_pointer<std::unique_ptr<T, D>>();
    }

    template <class T>
    void put(std::shared_ptr<T> const& p)
    {
        if constexpr (detail::pointee<T>) {
            if constexpr (!std::is_polymorphic_v<T>)
                static_cast<void>(&tracking<std::remove_const_t<T>>::noted_shared);
            put_pointer<std::remove_const_t<T>>(p.get(), detail::pointer_kind::shared, true,
                                                detail::shared_owner(p));
        } else {
            detail::refuse_pointer<std::shared_ptr<T>>();
        }
    }

    template <class T>
    void put(std::weak_ptr<T> const& p)
    {
        put(p.lock());
    }

    template <class T>
    static constexpr bool tracked =
        !detail::has_class_version<T> ||
        boost::serialization::tracking_level<T>::value != boost::serialization::track_never;

    using pointer_serializer = boost::archive::detail::basic_pointer_oserializer;
    template <class T>
    using serializer_for = boost::archive::detail::pointer_oserializer<portable_oarchive, T>;
    template <class T>
    using tracking = detail::pointers_to<portable_oarchive, serializer_for<T>>;

    template <class T>
    void put_pointer(T const* p, detail::pointer_kind kind, bool track, detail::shared_owner owner = {})
    {
        using eti_type = typename boost::serialization::type_info_implementation<T>::type;
        using boost::archive::archive_exception;
        if (p == nullptr)
            return put_number(std::uint8_t{0});
        void const* object = p;
        pointer_serializer const* serializer = nullptr;
        bool derived = false;
        if constexpr (std::is_polymorphic_v<T>) {
            auto const& own = boost::serialization::singleton<eti_type>::get_const_instance();
            auto const* const actual = own.get_derived_extended_type_info(*p);
            if (actual == nullptr)
                throw_unregistered(typeid(*p).name());
            if (*actual != own) {
                derived = true;
                object = boost::serialization::void_downcast(*actual, own, p);
                serializer = static_cast<pointer_serializer const*>(
                    boost::archive::detail::archive_serializer_map<portable_oarchive>::find(
                        *actual));
                if (object == nullptr || serializer == nullptr)
                    throw_unregistered(typeid(*p).name());
            }
        }
        if (serializer == nullptr) {
            if constexpr (!std::is_abstract_v<T>) {
                serializer = &boost::serialization::singleton<serializer_for<T>>::get_const_instance();
            } else {
                throw archive_exception(archive_exception::unregistered_class);
            }
        }
        put_object_at(object, *serializer, derived, kind, track, owner);
    }

    [[noreturn]] static void throw_unregistered(char const* name);
    std::uint32_t version_for_readers(char const* name, std::uint32_t own) const noexcept;
    // 1: a new object; 2: one that was written through a pointer before; 3: one that was written by value.
    void put_object_at(void const* object, pointer_serializer const& serializer, bool derived,
                       detail::pointer_kind kind, bool track, detail::shared_owner owner);
    // Each pointer of a long array misses the cache three times: for its object, and twice in the table.
    void announce_pointer(void const* object) noexcept;
    // A class met before is named by its number; a new one by its key, its registration, or the pointer's own type.
    void put_class(pointer_serializer const& serializer, bool derived);
    void register_class(pointer_serializer const& serializer);
    template <class, class>
    friend struct detail::pointers_to;
    void remember_part(void const* object, pointer_serializer const& serializer);
    void remember_places(void const* first, std::size_t count, std::size_t size,
                         pointer_serializer const& serializer);
    detail::saved_pointers& pointers();

    std::byte* begin_ = nullptr;
    std::byte* next_ = nullptr;
    std::byte* end_ = nullptr;
    std::size_t hidden_ = 0;   // bytes of the buffer after end_, for a watch or for put_objects
    std::uint64_t before_ = 0; // bytes in buffers that were handed to the sink
    byte_sink* sink_;
    archive_limits limits_;
    class_versions const* readers_ = nullptr; // null: they know what this program knows
    std::uint32_t depth_ = 0;
    std::uint32_t watched_depth_ = 0;
    detail::shape_watch* watch_;
    detail::member_watch* members_;
    detail::field_list* fields_ = nullptr; // only in list_fields
    bool has_helpers_ = false;
    bool holds_command_ = false; // see detail::has_schema
    std::type_info const* within_ = nullptr; // the innermost object's type, also after an exception
    detail::class_table versions_;
    // Once there was one. Not a unique_ptr, whose destructor every program would compile.
    std::shared_ptr<detail::saved_pointers> pointers_;
};

#if PERDURE_SNAPSHOT_BODIES
PERDURE_DECL portable_oarchive::portable_oarchive(byte_sink& sink, archive_limits limits)
    : base(boost::archive::no_header), sink_(&sink), limits_(limits), readers_(context_of(sink).readers),
      watch_(std::exchange(shape_watch_of(sink), nullptr)), members_(context_of(sink).members)
{
}

PERDURE_DECL portable_oarchive::~portable_oarchive() = default;

PERDURE_DECL void portable_oarchive::forget_objects()
{
    if (pointers_)
        pointers_->objects.forget();
}

PERDURE_DECL void portable_oarchive::state_changed() noexcept
{
    if (pointers_)
        pointers_->objects.state_changed();
}

PERDURE_DECL class_versions portable_oarchive::raised() const
{
    auto all = versions_.raised();
    if (!pointers_)
        return all;
    for (auto const& [type, number] : pointers_->classes) {
        char const* const name = type.first->get_eti().get_debug_info();
        boost::archive::version_type const own = type.first->get_basic_serializer().version();
        if (auto const version = version_for_readers(name, static_cast<std::uint32_t>(own)))
            all.push_back({name != nullptr ? name : "", version});
    }
    return all;
}

PERDURE_DECL void portable_oarchive::note_failure() noexcept
{
    try {
        if (watched_depth_ != 0)
            end_watched_object();
        sink_->failed(detail::archive_place(std::exchange(within_, nullptr), position()));
    } catch (...) { // It is only for people.
    }
}

PERDURE_DECL void portable_oarchive::watch_object(detail::class_table::entry& type,
                                                  detail::passed_object object, detail::class_checks const& checks)
{
    using enum detail::member_watch::interest;
    bool const has_shape = watch_ != nullptr && watch_->begin_object(type, object, *checks.members, position(), depth_);
    auto const interest =
        members_ == nullptr
            ? none
            : members_->begin_object(
                  {&checks, type.type, object.address, object.size, type.version, readers_, &list_fields}, depth_);
    type.is_watched = has_shape || interest != none;
    type.is_compared = !has_shape && interest == values;
    if (type.is_watched)
        follow_watch();
}

PERDURE_DECL bool portable_oarchive::compare_objects(void const* key, std::type_info const& type,
                                                     detail::unseen_members& members, detail::object_run objects)
{
    auto const* const known = versions_.find(key, type);
    if (known == nullptr || !known->is_compared)
        return false;
    members_->compare(members, type, objects);
    return true;
}

PERDURE_DECL void portable_oarchive::watch_alternative(detail::alternative_list all, std::size_t index)
{
    watch_->alternative(all, index, position());
}

PERDURE_DECL bool portable_oarchive::watch_member(detail::passed_value const& value)
{
    if (fields_ != nullptr) {
        flush();
        return fields_->begin(value);
    }
    if (watch_ != nullptr)
        watch_->begin_member(value, position(), depth_);
    if (members_ != nullptr)
        members_->pass(value, position(), depth_);
    follow_watch();
    return true;
}

PERDURE_DECL void portable_oarchive::watch_unsaved(detail::passed_value const& value)
{
    if (fields_ != nullptr)
        watch_member(value);
    else if (members_ != nullptr)
        members_->pass(value, position(), depth_);
}

PERDURE_DECL void portable_oarchive::list_fields(detail::class_checks const& checks, void const* object,
                                                 unsigned version, class_versions const* readers,
                                                 detail::field_list& to)
{
    portable_oarchive ar(to);
    ar.readers_ = readers;
    ar.fields_ = &to;
    ar.depth_ = ar.watched_depth_ = 1;
    checks.serialize(ar, object, version);
    ar.flush();
}

PERDURE_DECL void portable_oarchive::end_watched_object()
{
    if (watch_ != nullptr)
        watch_->end_object(depth_);
    if (members_ != nullptr)
        members_->end_object(depth_);
    follow_watch();
}

PERDURE_DECL void portable_oarchive::follow_watch() noexcept
{
    watched_depth_ = members_ != nullptr ? members_->depth() : 0;
    if (watch_ == nullptr)
        return;
    watched_depth_ = (std::max)(watched_depth_, watch_->depth());
    end_ += hidden_;
    hidden_ = watch_->wants_bytes() ? static_cast<std::size_t>(end_ - next_) : 0;
    end_ -= hidden_;
}

PERDURE_DECL void portable_oarchive::lend_watch(byte_sink& inner)
{
    if (watch_ != nullptr)
        watch_->origin = position();
    shape_watch_of(inner) = watch_;
    context_of(inner).members = members_;
}

PERDURE_DECL void portable_oarchive::put_bytes_slowly(std::byte const* p, std::size_t n,
                                                      detail::number_type type)
{
    bool const is_watched = watched_depth_ != 0 && watch_ != nullptr;
    if (is_watched)
        watch_->copied({p, n}, type, position(), depth_);
    end_ += std::exchange(hidden_, 0);
    while (n != 0) {
        if (next_ == end_)
            refill();
        std::size_t const part = (std::min)(n, static_cast<std::size_t>(end_ - next_));
        std::memcpy(next_, p, part);
        next_ += part;
        p += part;
        n -= part;
    }
    if (is_watched)
        follow_watch();
}

PERDURE_DECL void portable_oarchive::put_number_slowly(std::uint64_t value, detail::number_type type)
{
    auto const wire = detail::to_little(value);
    put_bytes_slowly(reinterpret_cast<std::byte const*>(&wire), type.width, type);
}

PERDURE_DECL void portable_oarchive::refill()
{
    auto const filled = static_cast<std::size_t>(next_ - begin_);
    auto const buffer = sink_->exchange(filled);
    before_ += filled;
    begin_ = next_ = buffer.data();
    end_ = begin_ + buffer.size();
    hidden_ = 0;
}

PERDURE_DECL detail::saved_pointers& portable_oarchive::pointers()
{
    if (!pointers_)
        pointers_ = std::make_shared<detail::saved_pointers>();
    return *pointers_;
}

PERDURE_DECL void portable_oarchive::register_class(pointer_serializer const& serializer)
{
    auto& known = pointers().registered;
    if (std::find(known.begin(), known.end(), &serializer) == known.end())
        known.push_back(&serializer);
}

PERDURE_DECL void portable_oarchive::remember_part(void const* object,
                                                   pointer_serializer const& serializer)
{
    pointers().objects.add_part(object, serializer);
}

PERDURE_DECL void portable_oarchive::remember_places(void const* first, std::size_t count, std::size_t size,
                                                     pointer_serializer const& serializer)
{
    pointers().objects.add_places(first, count, size, serializer);
}

PERDURE_DECL void portable_oarchive::put_object_at(void const* object,
                                                   pointer_serializer const& serializer,
                                                   bool derived, detail::pointer_kind kind, bool track,
                                                   detail::shared_owner owner)
{
    auto& known = pointers();
    if (track) {
        if (auto const* const part = known.objects.find_part(object, serializer, kind)) {
            put_number(std::uint8_t{3});
            put_class(serializer, derived);
            return put_number(*part);
        }
        if (auto const* const before = known.objects.find(object, serializer, kind, owner)) {
            put_number(std::uint8_t{2});
            return put_number(*before);
        }
        known.objects.add(object, serializer, known.object_count, kind, owner);
    }
    ++known.object_count;
    put_number(std::uint8_t{1});
    deeper const guard(*this);
    put_class(serializer, derived);
    auto const outer = known.objects.expect({object, &serializer});
    serializer.save_object_ptr(*this, object);
    known.objects.expect(outer);
}

PERDURE_DECL void portable_oarchive::announce_pointer(void const* object) noexcept
{
    if (pointers_)
        pointers_->objects.announce(object);
}

PERDURE_DECL void portable_oarchive::put_class(pointer_serializer const& serializer, bool derived)
{
    auto& classes = pointers().classes;
    auto const [known, fresh] =
        classes.try_emplace({&serializer, derived}, static_cast<std::uint32_t>(classes.size()));
    put_number(known->second);
    if (!fresh)
        return;
    if (!derived) {
        put_number(std::uint8_t{0});
    } else if (char const* const key = serializer.get_eti().get_key()) {
        put_number(std::uint8_t{1});
        std::string_view const name(key);
        put_count(name.size());
        put_array(name.data(), name.size());
    } else {
        auto const& registered = pointers().registered;
        auto const at = std::find(registered.begin(), registered.end(), &serializer);
        if (at == registered.end())
            throw_unregistered(serializer.get_eti().get_debug_info());
        put_number(std::uint8_t{2});
        put_number(static_cast<std::uint32_t>(at - registered.begin()));
    }
    boost::archive::version_type const version = serializer.get_basic_serializer().version();
    put_number(version_for_readers(serializer.get_eti().get_debug_info(),
                                   static_cast<std::uint32_t>(version)));
}

PERDURE_DECL void portable_oarchive::throw_unregistered(char const* name)
{
    // Boost's own text has room for 128 characters.
    struct unregistered : boost::archive::archive_exception {
        explicit unregistered(std::string const& t) : archive_exception(unregistered_class), text(t) {}
        char const* what() const noexcept override { return text.what(); }
        std::runtime_error text; // Its copies cannot throw.
    };
    auto const type = boost::core::demangle(name != nullptr ? name : "");
    throw unregistered("unregistered class " + type + " behind a pointer to its base: write "
                       "BOOST_CLASS_EXPORT(" + type + ") in one source file, after perdure's "
                       "headers, and pass its base to the archive with base_object");
}

PERDURE_DECL std::uint32_t portable_oarchive::version_for_readers(char const* name,
                                                                  std::uint32_t own) const noexcept
{
    if (readers_ == nullptr || own == 0)
        return own;
    for (auto const& known : *readers_)
        if (name != nullptr && known.name == name)
            return (std::min)(own, known.version);
    return own;
}
#endif

} // namespace perdure

BOOST_SERIALIZATION_REGISTER_ARCHIVE(perdure::portable_oarchive)

#endif
