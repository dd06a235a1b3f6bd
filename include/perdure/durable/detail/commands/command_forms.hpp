// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_COMMANDS_COMMAND_FORMS_HPP
#define PERDURE_DURABLE_DETAIL_COMMANDS_COMMAND_FORMS_HPP

#include <perdure/snapshot/archive_io.hpp>

#include <cstdint>
#include <string>
#include <variant>
#include <vector>

namespace perdure::detail {

/* The newest schema versions of a command that a program reads. It also reads all older ones, so
 *  several programs have the lowest of each in common.
 */
struct command_forms {
    std::uint8_t apply = 1;         ///< See apply_version.
    std::uint16_t version = 1;      ///< See version_of.
    std::uint32_t alternatives = 1; ///< Of a std::variant.
    /// The names of the alternatives, or of the command itself. Another program may use other names
    /// at the same indexes.
    std::vector<std::string> names{};
    class_versions classes{}; ///< All versioned classes of the program, and fields: see field_mark.
    std::string name{};       ///< Its name, if it is an element of `beside` or `inside`.
    /// The forms of the named states in the same log, without `classes`.
    std::vector<command_forms> beside{};
    /// The forms of commands that these carry as bytes: the changes that workflows make.
    std::vector<command_forms> inside{};
    bool keys = false; ///< Commands may come with an idempotency key.
    /// Commands may come with a client's number. Members conclude it from `keys`, and do not send it.
    bool numbers = true;
    bool fingerprints = false; ///< Only with `keys`: they may come with a fingerprint.
    bool stamps =
        false; ///< See command_stamp. Unlike the others, it ends once one member lacks it.

    friend bool operator==(command_forms const&, command_forms const&) = default;
};

template <class T>
inline constexpr bool is_variant = false;
template <class... Alternatives>
inline constexpr bool is_variant<std::variant<Alternatives...>> = true;

} // namespace perdure::detail

#endif
