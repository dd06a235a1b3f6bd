// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_COMMANDS_RESULT_HASH_HPP
#define PERDURE_DURABLE_DETAIL_COMMANDS_RESULT_HASH_HPP

#include <perdure/bytes/crc32c.hpp>

#include <boost/mpl/bool.hpp>
#include <boost/serialization/nvp.hpp>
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
#include <utility>
#include <variant>

namespace perdure::detail {

/// Not one that contains itself, as a path or a JSON value does.
template <class T>
concept hashed_container = requires(T const& t) {
    requires std::forward_iterator<decltype(t.begin())>;
    t.begin() != t.end();
} && !std::is_same_v<std::remove_cvref_t<decltype(*std::declval<T const&>().begin())>, T>;

/* An archive that hashes the result of a command: docs/formats/durable.md#digests-of-results.
 *
 * A difference refuses an opening, so it leaves out all that a correct replay may change. The order
 * in a container does not count, because even a vector may be filled from an unordered map. Reals add
 * nothing, because that order or another build changes their rounding. Nor do pointers, and types that
 * it does not know.
 */
class result_hash {
public:
    using is_saving = boost::mpl::true_;
    using is_loading = boost::mpl::false_;

    /// These bits of a hash add up the class versions in the result. A class that has gained a field
    /// has another hash, although `apply` is the same.
    static constexpr std::uint64_t version_bits = (std::uint64_t{1} << 24) - 1;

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
        return (hash.value_ & ~version_bits) | (hash.versions_ & version_bits);
    }

    template <class T>
    result_hash& operator&(T const& value)
    {
        add(value);
        return *this;
    }
    template <class T>
    result_hash& operator<<(T const& value)
    {
        return *this & value;
    }
    void save_binary(void const*, std::size_t) noexcept {} // The bytes may include padding.
    template <class T>
    void register_type(T const* = nullptr) noexcept
    {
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
        } else if constexpr (requires(T& t) { t.serialize(*this, 0U); }) {
            constexpr unsigned version = boost::serialization::version<T>::value;
            versions_ += version;
            // NOLINTNEXTLINE(cppcoreguidelines-pro-type-const-cast): as every saving archive does
            const_cast<T&>(v).serialize(*this, version);
        } else if constexpr (hashed_container<T>) {
            add_elements(v);
        }
    }

    template <class T>
    void add_elements(T const& all)
    {
        using element = std::remove_cvref_t<decltype(*all.begin())>;
        if constexpr (std::contiguous_iterator<decltype(all.begin())> &&
                      (std::is_same_v<element, char> || std::is_same_v<element, std::byte>)) {
            mix(crc32c(std::as_bytes(std::span(all.begin(), all.end()))));
        } else {
            std::uint64_t sum = 0;
            for (auto const& e : all) {
                auto const hash = of(e);
                sum += 1 + hash;
                versions_ += hash & version_bits;
            }
            mix(sum);
        }
    }

    template <class T>
    void add(boost::serialization::nvp<T> const& named)
    {
        add(named.const_value());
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
        ++versions_; // 0.8.0 left it out. Digests with other versions are not compared.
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

    std::uint64_t value_ = 0, versions_ = 0;
};

} // namespace perdure::detail

#endif
