// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_DESCRIPTION_HPP
#define PERDURE_DETECTOR_DESCRIPTION_HPP

#include <perdure/config.hpp>

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace perdure {

/// A node's metadata, which its peers receive. perdure passes the bytes on, and never reads them.
struct node_description {
    static constexpr std::size_t name_max = 255; ///< In bytes. Every DNS name fits.
    static constexpr std::size_t data_max = 512; ///< In bytes.

    std::string name{}; ///< For people, such as the name of a pod.
    std::string data{}; ///< For programs, such as a service's address, its zone and its weight.

    friend bool operator==(node_description const&, node_description const&) = default;
};

/** Derives a node_id or a cluster_id from a name. The result is the 64-bit FNV-1a hash (Fowler, Noll
 *  and Vo) of the bytes, so it is the same on every machine and in every release.
 *
 *  Among 10 000 names, two share an id with a chance of about 3 in 10^12.
 */
constexpr std::uint64_t id_of(std::string_view name) noexcept
{
    std::uint64_t hash = 0xcbf29ce484222325;
    for (char const c : name)
        hash = (hash ^ static_cast<unsigned char>(c)) * 0x100000001b3;
    return hash;
}

} // namespace perdure

#endif
