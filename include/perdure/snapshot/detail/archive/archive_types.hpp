// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_ARCHIVE_ARCHIVE_TYPES_HPP
#define PERDURE_SNAPSHOT_DETAIL_ARCHIVE_ARCHIVE_TYPES_HPP

#include <perdure/error.hpp>
#include <perdure/snapshot/archive_io.hpp>

#include <boost/core/demangle.hpp>
#include <boost/serialization/level.hpp>
#include <boost/serialization/version.hpp>
#include <boost/system/system_error.hpp>

#include <algorithm>
#include <array>
#include <bit>
#include <climits>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <limits>
#include <memory>
#include <span>
#include <string>
#include <type_traits>
#include <typeinfo>
#include <utility>
#include <vector>

namespace perdure::detail {

[[noreturn]] PERDURE_DECL void throw_archive_error(errc e, char const* what);
[[noreturn]] PERDURE_DECL void throw_too_deep(std::uint32_t depth_max);
// For people. `name` is that of a std::type_info.
PERDURE_DECL std::string newer_than_known(char const* name, std::uint32_t stored, std::uint32_t known);

// A file can hold more than a 32-bit machine can count. The error is a lack of memory, because a
// store would fall back to an older snapshot after any other one.
inline std::size_t checked_size(std::uint64_t n)
{
    if (!std::in_range<std::size_t>(n))
        throw boost::system::system_error(make_error_code(boost::system::errc::not_enough_memory),
                                          "a count needs a 64-bit machine");
    return static_cast<std::size_t>(n);
}

// For people: in which object an archive stopped, and at which byte.
PERDURE_DECL std::string archive_place(std::type_info const* object, std::uint64_t position);

#if PERDURE_SNAPSHOT_BODIES
PERDURE_DECL void throw_archive_error(errc e, char const* what)
{
    throw boost::system::system_error(make_error_code(e), what);
}

PERDURE_DECL std::string newer_than_known(char const* name, std::uint32_t stored, std::uint32_t known)
{
    return boost::core::demangle(name) + " is stored in version " + std::to_string(stored) +
           ", and this program reads up to version " + std::to_string(known);
}

// errc::too_large in better words: equal to it, as categories are compared by their ids.
class depth_category final : public boost::system::error_category {
public:
    constexpr depth_category() noexcept : error_category(0x9d1c3f0b6a52e847ULL) {}
    char const* name() const noexcept override { return "perdure"; }
    std::string message(int value) const override
    {
        return value == static_cast<int>(errc::too_large)
                   ? "objects lie deeper in one another than archive_limits::depth_max allows"
                   : category().message(value);
    }
};
inline constexpr depth_category depth_category_instance;

PERDURE_DECL void throw_too_deep(std::uint32_t depth_max)
{
    throw boost::system::system_error(
        error_code(static_cast<int>(errc::too_large), depth_category_instance),
        "archive_limits::depth_max is " + std::to_string(depth_max));
}

PERDURE_DECL std::string archive_place(std::type_info const* object, std::uint64_t position)
{
    return (object != nullptr ? "in " + boost::core::demangle(object->name()) + ", " : std::string()) +
           "at byte " + std::to_string(position);
}
#endif

// What holds the object that a pointer points to.
enum class pointer_kind : std::uint8_t { raw, unique, shared };

// Refers to a shared_ptr of any type, or to none. A weak_ptr would cost two atomic operations, even
// for an object that is known.
class shared_owner {
public:
    shared_owner() = default;
    template <class T>
    explicit shared_owner(std::shared_ptr<T> const& p) noexcept
        : pointer_(&p), watch_([](void const* to) -> std::weak_ptr<void const> {
              return *static_cast<std::shared_ptr<T> const*>(to);
          })
    {
    }
    std::weak_ptr<void const> watch() const { return watch_ ? watch_(pointer_) : std::weak_ptr<void const>(); }

private:
    void const* pointer_ = nullptr;
    std::weak_ptr<void const> (*watch_)(void const*) = nullptr;
};

template <std::size_t Size>
struct unsigned_of_size;
template <>
struct unsigned_of_size<1> {
    using type = std::uint8_t;
};
template <>
struct unsigned_of_size<2> {
    using type = std::uint16_t;
};
template <>
struct unsigned_of_size<4> {
    using type = std::uint32_t;
};
template <>
struct unsigned_of_size<8> {
    using type = std::uint64_t;
};

static_assert(CHAR_BIT == 8 && sizeof(short) == 2 && sizeof(int) == 4 && sizeof(long long) == 8,
              "the archive format fixes the widths of short, int and long long");
static_assert(std::numeric_limits<float>::is_iec559 && std::numeric_limits<double>::is_iec559,
              "the archive format stores IEEE 754 numbers");

// The width of a number in the archive. It follows the type's name and not its size here, because
// long has 4 bytes on some platforms and 8 on others.
template <class T>
constexpr std::size_t wire_width() noexcept
{
    if constexpr (std::is_same_v<T, long> || std::is_same_v<T, unsigned long>)
        return 8;
    else if constexpr (std::is_same_v<T, wchar_t>)
        return 4;
    else
        return sizeof(T);
}

template <class T>
using wire_type = typename unsigned_of_size<wire_width<T>()>::type;

// Numbers that have a wire form: everything arithmetic of up to 8 bytes but bool (validated) and
// long double (its format differs between platforms); std::byte as well.
template <class T>
concept wire_number =
    (std::is_arithmetic_v<T> && sizeof(T) <= 8 && !std::is_same_v<T, bool> &&
     !std::is_same_v<T, long double>) ||
    std::is_same_v<T, std::byte>;

// Arrays of these are copied as they lie in memory.
template <class T>
concept wire_bulk =
    wire_number<T> && wire_width<T>() == sizeof(T) && std::endian::native == std::endian::little;

template <class U>
constexpr U to_little(U v) noexcept
{
    return std::endian::native == std::endian::little ? v : std::byteswap(v);
}

template <wire_number T>
wire_type<T> to_wire(T v) noexcept
{
    if constexpr (std::is_floating_point_v<T>)
        return to_little(std::bit_cast<wire_type<T>>(v));
    else if constexpr (std::is_signed_v<T>)
        // Widened with its sign, so that a 32-bit long reads back equal as a 64-bit one.
        return to_little(
            static_cast<wire_type<T>>(static_cast<std::make_signed_t<wire_type<T>>>(v)));
    else
        return to_little(static_cast<wire_type<T>>(v));
}

template <wire_number T>
T from_wire(wire_type<T> wire)
{
    wire = to_little(wire);
    if constexpr (std::is_floating_point_v<T>) {
        return std::bit_cast<T>(wire);
    } else if constexpr (sizeof(T) < sizeof(wire) && std::is_signed_v<T>) {
        auto const v = static_cast<std::make_signed_t<wire_type<T>>>(wire);
        if (v < static_cast<std::make_signed_t<wire_type<T>>>((std::numeric_limits<T>::min)()) ||
            v > static_cast<std::make_signed_t<wire_type<T>>>((std::numeric_limits<T>::max)()))
            throw_archive_error(errc::malformed, "a number does not fit into this platform's long");
        return static_cast<T>(v);
    } else if constexpr (sizeof(T) < sizeof(wire)) {
        if (wire > static_cast<wire_type<T>>((std::numeric_limits<T>::max)()))
            throw_archive_error(errc::malformed,
                                "a number does not fit into this platform's long or wchar_t");
        return static_cast<T>(wire);
    } else {
        return static_cast<T>(wire);
    }
}

template <class T>
inline constexpr int level_of = boost::serialization::implementation_level<T>::value;

// Whether the class version goes into the archive with the first object of the class.
template <class T>
inline constexpr bool has_class_version = level_of<T> >= boost::serialization::object_class_info;

template <class T>
inline constexpr unsigned class_version_of = boost::serialization::version<T>::value;

// A class that Boost's binary archives copy as it lies in memory, and that any platform can: it has nothing but bytes.
// boost::uuids::uuid is one. The level is asked for last: a header that comes later may give it, as for std::string.
template <class T>
concept only_bytes = std::is_class_v<T> && std::is_trivially_copyable_v<T> &&
                     level_of<T> == boost::serialization::primitive_type &&
                     (alignof(T) == 1 || requires { requires T::static_size() == sizeof(T); });

/* Which classes an archive has met, with their versions.
 *
 * Asked once per object, so the usual case is one hash of a constant and one comparison. The key is
 * the address of a variable per class; the same class seen from two shared libraries may have two of
 * them, so a miss compares type_info before it calls the class new.
 */
class class_table {
public:
    struct entry {
        void const* key = nullptr;
        std::type_info const* type = nullptr;
        std::uint32_t version = 0;
        bool is_watched = false; // One of the archive's watches wants more objects of the class.
        bool is_compared = false; // With is_watched: only the values of their unseen members matter.
    };

    class_table() = default;
    class_table(class_table const&) = delete;
    class_table& operator=(class_table const&) = delete;

    template <class T>
    static void const* key() noexcept
    {
        static char tag; // Not const: linkers may fold equal constants into one address.
        return &tag;
    }

    // A class met before, or nullptr.
    BOOST_FORCEINLINE entry* find(void const* key, std::type_info const& type)
    {
        if (slot& first = slots_[first_slot(key)]; first.key == key)
            return &first;
        return size_ == 0 ? nullptr : find_on(key, type);
    }

    // Whether further objects of the class need neither a version nor a watch.
    template <class T>
    bool is_settled()
    {
        if constexpr (has_class_version<T>) {
            auto const* const known = find(key<T>(), typeid(T));
            return known != nullptr && !known->is_watched;
        } else {
            return true;
        }
    }

    entry* insert(void const* key, std::type_info const& type, std::uint32_t version,
                  bool is_watched = false);

    void clear() noexcept
    {
        if (!many_.empty())
            std::fill(many_.begin(), many_.end(), slot());
        few_ = {};
        size_ = 0;
    }

    // The classes whose version is not 0.
    class_versions raised() const;

private:
    using slot = entry;

    std::size_t first_slot(void const* key) const noexcept
    {
        auto const k = reinterpret_cast<std::uintptr_t>(key);
        return static_cast<std::size_t>(k ^ k >> 7) & (slots_.size() - 1);
    }

    entry* find_on(void const* key, std::type_info const& type);
    entry* place(slot const& s);
    [[gnu::cold]] void grow();

    // Most commands have one or two classes. Those allocate nothing.
    std::array<slot, 4> few_{};
    std::vector<slot> many_;
    std::span<slot> slots_ = few_;
    std::size_t size_ = 0;
};

#if PERDURE_SNAPSHOT_BODIES
PERDURE_DECL class_table::entry* class_table::find_on(void const* key, std::type_info const& type)
{
    for (std::size_t i = first_slot(key);; i = (i + 1) & (slots_.size() - 1)) {
        if (slots_[i].key == key)
            return &slots_[i];
        if (slots_[i].key == nullptr)
            break;
    }
    for (auto const& s : slots_)
        if (s.key != nullptr && *s.type == type)
            return insert(key, type, s.version, s.is_watched);
    return nullptr;
}

PERDURE_DECL class_table::entry* class_table::insert(void const* key, std::type_info const& type,
                                                     std::uint32_t version, bool is_watched)
{
    if (2 * (size_ + 1) > slots_.size())
        grow();
    ++size_;
    return place({key, &type, version, is_watched});
}

PERDURE_DECL void class_table::grow()
{
    auto const old = slots_;
    auto const kept = std::exchange(many_, std::vector<slot>(4 * old.size()));
    slots_ = many_;
    for (auto const& s : old)
        if (s.key != nullptr)
            place(s);
}

PERDURE_DECL class_table::entry* class_table::place(slot const& s)
{
    std::size_t i = first_slot(s.key);
    while (slots_[i].key != nullptr)
        i = (i + 1) & (slots_.size() - 1);
    slots_[i] = s;
    return &slots_[i];
}

PERDURE_DECL class_versions class_table::raised() const
{
    class_versions all;
    for (auto const& s : slots_)
        if (s.version != 0)
            all.push_back({s.type->name(), s.version});
    return all;
}
#endif

} // namespace perdure::detail

#endif
