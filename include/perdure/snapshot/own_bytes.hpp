// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_OWN_BYTES_HPP
#define PERDURE_SNAPSHOT_OWN_BYTES_HPP

#include <perdure/config.hpp>

namespace perdure {

/** Custom serialization: specialize it for a class that has its own encoding instead of a
 *  `serialize`. The class can then be a command, a state, a member of one, a result or a workflow's
 *  value.
 *
 *      template <>
 *      struct perdure::own_bytes<nlohmann::json> {
 *          static std::string save(nlohmann::json const& j) { return j.dump(); }
 *          static void load(std::string_view s, nlohmann::json& j) { j = nlohmann::json::parse(s); }
 *      };
 *
 *  `save` returns a string, or a vector or span of bytes. `load` replaces the value, and must not
 *  keep the view. Declare the specialization before the type's first use with perdure, in every
 *  source file. It takes precedence over a `serialize`.
 *
 *  @par Versions       Both functions may have a last parameter `unsigned version`, which gets the
 *                      BOOST_CLASS_VERSION to write or to read. If `save` has none, a group refuses
 *                      the command with errc::unsupported_version until all members have its
 *                      version.
 *  @par Errors         Both may throw, with the same effect as a `serialize` that throws.
 *  @par Thread safety  perdure calls them on several threads, but never loads an object that
 *                      another thread uses.
 */
template <class T>
struct own_bytes {
    /// @cond
    using is_unspecialized = void;
    /// @endcond
};

namespace detail {

template <class T>
concept has_own_bytes = !requires { typename own_bytes<T>::is_unspecialized; };

/* A type that gains fields without a new class version, such as a protobuf message. A program would
 * apply a command without the fields that it lacks, so commands are checked. Its `schema` has:
 *
 *     add_fields(class_versions&)    lists the fields that this program knows
 *     check_saved(value, readers)    throws if it sets one that this program or the readers lack
 *     check_loaded(value)            throws if it came with one of a newer program
 */
template <class T>
concept has_schema = requires { typename own_bytes<T>::schema; };

/// In class_versions, a name that begins with this is a field of a schema. Its version is 1 if the
/// readers know the field. No compiler's name for a class begins with it.
inline constexpr char field_mark = '#';

} // namespace detail

} // namespace perdure

#endif
