// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_COMMANDS_VERSIONS_HPP
#define PERDURE_DURABLE_DETAIL_COMMANDS_VERSIONS_HPP

#include <perdure/error.hpp>
#include <perdure/snapshot/detail/archive/archive_types.hpp>

#include <boost/system/system_error.hpp>

#include <concepts>
#include <cstdint>
#include <typeinfo>
#include <utility>

namespace perdure::detail {

template <class T>
concept upgrades_in_place =
    requires(T& value, typename T::previous_version&& old) { value.upgrade_from(std::move(old)); };

/** A type that came after another one: it names the version before it and is made from it.
 *
 *      struct account_v1 { std::string name; ... };
 *      struct account { // version 2
 *          using previous_version = account_v1;
 *          explicit account(account_v1&& old) : name(std::move(old.name)), limit(100) {}
 *          ...
 *      };
 *
 *  States and commands of durable states are upgraded along this chain, step by step, when they are loaded. Where
 *  the oldest type of a chain is not the first version any more, it says `static constexpr std::uint16_t oldest_version = 3;`.
 *
 *  A state that a state_factory constructs has `void upgrade_from(previous_version&& old)` instead of that constructor.
 */
template <class T>
concept has_previous_version = requires { typename T::previous_version; } &&
                               (std::constructible_from<T, typename T::previous_version&&> ||
                                detail::upgrades_in_place<T>);

/// The number of a type in its chain: 1 if it names no version before it.
template <class T>
constexpr std::uint16_t version_of() noexcept
{
    if constexpr (has_previous_version<T>)
        return static_cast<std::uint16_t>(version_of<typename T::previous_version>() + 1);
    else if constexpr (requires { T::oldest_version; })
        return T::oldest_version;
    else
        return 1;
}

/// Throws errc::unsupported_version, for a version that T's chain lacks.
template <class T>
[[noreturn]] void refuse_version(std::uint16_t version)
{
    auto why = newer_than_known(typeid(T).name(), version, version_of<T>());
    if (version < version_of<T>())
        why += ", but has no previous_version that old";
    throw_archive_error(errc::unsupported_version, why.c_str());
}

/* Reads a value of version `version` and takes it up to T. `read(value)` reads one version's bytes
 * into a fresh object.
 *
 * Throws errc::unsupported_version for one that is newer than T, or older than the chain.
 */
template <class T, class Read>
T read_version(std::uint16_t version, Read& read)
{
    if (version == version_of<T>()) {
        T value{};
        read(value);
        return value;
    }
    if constexpr (has_previous_version<T>) {
        using previous = typename T::previous_version;
        if (version < version_of<T>()) {
            if constexpr (std::constructible_from<T, previous&&>) {
                return T(read_version<previous>(version, read));
            } else {
                T value{};
                value.upgrade_from(read_version<previous>(version, read));
                return value;
            }
        }
    }
    refuse_version<T>(version);
}

/* Writes a value as the type of version `version` in its chain, by `write(value)`. A type that converts to the one before it can be
 * written so, but one that derives from it would only be cut off.
 *
 * Throws errc::unsupported_version where one does not.
 */
template <class T, class Write>
void write_version(T const& value, std::uint16_t version, Write& write)
{
    if (version >= version_of<T>())
        return write(value);
    if constexpr (has_previous_version<T>)
        if constexpr (std::constructible_from<typename T::previous_version, T const&> &&
                      !std::derived_from<T, typename T::previous_version>)
            return write_version(typename T::previous_version(value), version, write);
    throw boost::system::system_error(make_error_code(errc::unsupported_version),
                                      "the type does not convert to the version that is wanted");
}

} // namespace perdure::detail

#endif
