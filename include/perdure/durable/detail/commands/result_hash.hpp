// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_COMMANDS_RESULT_HASH_HPP
#define PERDURE_DURABLE_DETAIL_COMMANDS_RESULT_HASH_HPP

#include <perdure/bytes/crc32c.hpp>
#include <perdure/snapshot/detail/archive/value_digest.hpp>
#include <perdure/snapshot/detail/archive/versioned_class.hpp>
#include <perdure/snapshot/member_access.hpp>
#include <perdure/snapshot/unsaved.hpp>

#include <boost/mpl/bool.hpp>
#include <boost/serialization/version.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <expected>
#include <iterator>
#include <optional>
#include <span>
#include <string_view>
#include <tuple>
#include <type_traits>
#include <typeinfo>
#include <utility>
#include <variant>

namespace perdure::detail {

/// Not one that contains itself, as a path or a JSON value does.
template <class T>
concept hashed_container = requires(T const& t) {
    requires std::forward_iterator<decltype(t.begin())>;
    t.begin() != t.end();
} && !std::is_same_v<std::remove_cvref_t<decltype(*std::declval<T const&>().begin())>, T>;

/// Only asks whether a class has a `serialize` for any archive, so it needs no definitions.
struct archive_probe {
    using is_saving = boost::mpl::true_;
    using is_loading = boost::mpl::false_;

    archive_probe& operator&(auto const&);
    archive_probe& operator<<(auto const&);
    archive_probe& operator()(auto const&...);
};

/* Hashes the result of a command: docs/formats/durable.md#digests-of-results.
 *
 * A difference refuses an opening, so it leaves out all that a correct replay may change. The order
 * in a container does not count, because even a vector may be filled from an unordered map. Reals add
 * nothing, because that order or another build changes their rounding. Nor do pointers, and types that
 * it does not know.
 *
 * It reads the members of a class itself, because `serialize` may be compiled only for other archives.
 * As in the check for forgotten members, mutable members and references are no part of its value.
 */
class result_hash {
public:
    /// These bits of a hash add up the class versions in the result. A class that has gained a field
    /// has another hash, although `apply` is the same.
    static constexpr std::uint64_t version_bits = (std::uint64_t{1} << 22) - 1;
    /// This bit says that perdure 0.8 may give the result another hash.
    static constexpr std::uint64_t changed_bit = version_bits + 1;
    /// This bit says that the hash may cover a member that snapshots leave out, such as a statistic.
    static constexpr std::uint64_t unsaved_bit = changed_bit << 1;
    static constexpr std::uint64_t flag_bits = changed_bit | unsaved_bit;
    static constexpr std::uint64_t value_bits = ~(version_bits | flag_bits);

    /// 0 if the result has nothing to compare.
    template <class T>
    static std::uint64_t of(T const& result) noexcept
    {
        result_hash hash;
        try {
            hash.add(result);
        } catch (...) { // A replay throws too.
            return 0;
        }
        return (hash.value_ & value_bits) | (hash.versions_ & version_bits) | hash.flags_;
    }

private:
    void mix(std::uint64_t n) noexcept
    {
        constexpr std::uint64_t odd = 0x9e3779b97f4a7c15;
        value_ = ((value_ ^ n) + 1) * odd;
        value_ ^= value_ >> 32;
    }

    template <class T>
    void add(T const& v)
    {
        if constexpr (std::is_integral_v<T> || std::is_enum_v<T>) {
            auto const n = static_cast<std::uint64_t>(v);
            mix(sizeof(T) == 1 ? n & 0xff : n); // Whether `char` has a sign depends on the machine.
        } else if constexpr (!std::is_class_v<T> || requires { requires T::is_wrapper::value; }) {
            return;
        } else if constexpr (requires(T& t, archive_probe& probe) { t.serialize(probe, 0U); }) {
            flags_ |= changed_bit;
            versions_ += boost::serialization::version<T>::value;
            if constexpr (listable<T>)
                mix(member_access::visit(v, member_sum<T>{*this}));
            else
                ++versions_; // The next release may show its members.
        } else if constexpr (hashed_container<T>) {
            add_elements(v);
        }
    }

    /// The term of one part in a sum, in which the order does not count.
    template <class T>
    std::uint64_t term_of(T const& part)
    {
        auto const hash = of(part);
        versions_ += hash & version_bits;
        flags_ |= hash & flag_bits;
        return 1 + (hash & ~flag_bits);
    }

    /// Whether the program gives this class to perdure's archives.
    static bool is_saved(std::string_view name) noexcept
    {
        auto const* c = versioned_class::newest;
        while (c && name != c->name)
            c = c->next;
        return c != nullptr;
    }

    template <class Class>
    struct member_sum {
        result_hash& hash;

        template <class... Members>
        std::uint64_t of(auto const&... members) const
        {
            static bool const may_have_unsaved =
                (unsaved_type<std::remove_cvref_t<Members>>::is_marked || ...) &&
                is_saved(typeid(Class).name());
            hash.flags_ |= may_have_unsaved ? unsaved_bit : 0;
            return (term_of<Members>(members) + ...);
        }

        /// `Declared` is as in member_access::visit.
        template <class Declared>
        std::uint64_t term_of([[maybe_unused]] auto const& member) const
        {
            if constexpr (std::is_const_v<Declared>)
                return hash.term_of(member);
            else
                return 0;
        }
    };

    template <class T>
    void add_elements(T const& all)
    {
        using element = std::remove_cvref_t<decltype(*all.begin())>;
        if constexpr (std::contiguous_iterator<decltype(all.begin())> &&
                      (std::is_same_v<element, char> || std::is_same_v<element, std::byte>)) {
            mix(crc32c(std::as_bytes(std::span(all.begin(), all.end()))));
        } else {
            std::uint64_t sum = 0;
            for (auto const& e : all)
                sum += term_of(e);
            mix(sum);
        }
    }

    template <class T>
    void add(std::optional<T> const& maybe)
    {
        mix(maybe.has_value() ? 1 : 0);
        if (maybe)
            add(*maybe);
    }
    template <class T, class E>
    void add(std::expected<T, E> const& v)
    {
        flags_ |= changed_bit;
        mix(v.has_value() ? 1 : 0);
        if (!v)
            add(v.error());
        else if constexpr (!std::is_void_v<T>)
            add(*v);
    }
    template <class... T>
    void add(std::variant<T...> const& one)
    {
        std::visit([this](auto const& v) { this->add(v); }, one);
    }
    template <class A, class B>
    void add(std::pair<A, B> const& both)
    {
        add(both.first);
        add(both.second);
    }
    template <class... T>
    void add(std::tuple<T...> const& all)
    {
        std::apply([&](auto const&... v) { (this->add(v), ...); }, all);
    }
    template <class Rep, class Period>
    void add(std::chrono::duration<Rep, Period> const& d)
    {
        add(d.count());
    }
    template <class Clock, class Duration>
    void add(std::chrono::time_point<Clock, Duration> const& t)
    {
        add(t.time_since_epoch());
    }

    std::uint64_t value_ = 0, versions_ = 0, flags_ = 0;
};

} // namespace perdure::detail

#endif
