// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_RING_FLEET_RING_HPP
#define PERDURE_RING_FLEET_RING_HPP

#include <perdure/ring/detail/bad_option.hpp>
#include <perdure/ring/hash_ring.hpp>
#include <perdure/ring/lookup.hpp>
#include <perdure/ring/node_index.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>

namespace perdure {

/** A weighted ring of the service addresses that the nodes of a fleet announce. follow_event keeps it current.
 *
 *  It serves stateless work only, because keys move whenever a node joins, fails or leaves. For data, use a failover_ring.
 *
 *  A node's `data` is its address, then optionally a space and its weight: "10.0.0.7:8080 2.5". The address is any text without
 *  spaces. The weight is a decimal number above 0 and up to 100, by default 1. Anything after a further space is yours. Empty data
 *  keeps the node out of the ring.
 *
 *  Its lookups are those of consistent_hash, and return addresses. They depend only on the present nodes and their data, not on
 *  the order of changes. A new node may get the address of one that is not down yet; the greater weight then counts.
 *
 *  @par Complexity     A lookup costs as much as in a hash_ring, and a change as much as adding or removing one node there.
 *  @par Thread safety  Distinct objects: safe. One object: const members are safe together. To share it, publish copies of ring().
 */
class fleet_ring : public detail::lookup<fleet_ring> {
public:
    /// An address.
    using node_type = std::string;
    /// Walks the addresses in a key's order of preference.
    using cursor_type = hash_ring::cursor_type;
    /// Bounds the memory that one node's mistake can take on all others.
    static constexpr double weight_max = 100;

    /// Throws as the constructor of hash_ring does.
    explicit fleet_ring(hash_ring_options options = {}) : ring_(options) {}

    /** Gives a node this data. Call it for your own node, whose data a detector does not report.
     *
     *  @returns whether the node's address or weight has changed.
     *  @throws std::invalid_argument, without effect, if the data is not valid.
     */
    bool set(std::uint64_t node, std::string_view data)
    {
        if (data.empty())
            return remove(node);
        auto const next = parse(data);
        if (auto const known = offers_.find(node); known != offers_.end() && known->second == next)
            return false;
        remove(node);
        offers_.emplace(node, *sorted_.insert(next));
        follow_offers(next.first);
        return true;
    }

    /// Takes a node out, and returns whether it was here. Call it if you remove a peer from the detector, because that causes no event.
    bool remove(std::uint64_t node)
    {
        auto const known = offers_.extract(node);
        if (!known)
            return false;
        sorted_.erase(sorted_.find(known.mapped()));
        follow_offers(known.mapped().first);
        return true;
    }

    /// The ring of the addresses.
    hash_ring const& ring() const noexcept { return ring_; }
    /// The number of addresses.
    std::size_t size() const noexcept { return ring_.size(); }
    /// Precondition: `n` is the index of an address in ring().
    std::string const& node(node_index n) const noexcept { return ring_.node(n); }
    /// The ring's hasher.
    key_hasher const& hasher() const noexcept { return ring_.hasher(); }
    /// The addresses in the order of a hash. A change of this object invalidates the cursor.
    cursor_type cursor(std::uint64_t hash) const noexcept { return ring_.cursor(hash); }
    /// The index of the address of a hash. Precondition: there is one.
    node_index locate(std::uint64_t hash) const noexcept { return ring_.locate(hash); }

private:
    using offer = std::pair<std::string, double>; // an address and its weight

    static offer parse(std::string_view data)
    {
        auto const address = data.substr(0, data.find(' '));
        auto const rest = data.substr((std::min)(address.size() + 1, data.size()));
        double const weight = address == data ? 1 : decimal(rest.substr(0, rest.find(' ')));
        if (address.empty() || weight <= 0 || weight > weight_max)
            detail::throw_bad_value("fleet_ring", "a node's data", '\'' + std::string(data) + '\'',
                                    "it must be an address, then optionally a space and a decimal "
                                    "weight above 0 and up to 100");
        return {std::string(address), weight};
    }
    // 0 if it is no number. Streams depend on the locale, and libc++ 19 has no from_chars for a double.
    static double decimal(std::string_view text)
    {
        constexpr std::size_t length_max = 32;
        if (text.size() > length_max)
            return 0;
        auto const point = text.find('.');
        double digits = 0, scale = 1;
        for (std::size_t i = 0; i != text.size(); ++i) {
            if (i == point)
                continue;
            if (text[i] < '0' || text[i] > '9')
                return 0;
            digits = 10 * digits + (text[i] - '0');
            scale *= i > point ? 10 : 1;
        }
        return digits / scale;
    }

    // Gives the address the greatest weight that a node offers for it.
    void follow_offers(std::string const& address)
    {
        auto greatest = sorted_.upper_bound({address, weight_max});
        if (greatest == sorted_.begin() || (--greatest)->first != address)
            ring_.remove(address);
        else if (ring_.contains(address))
            ring_.set_weight(address, greatest->second);
        else
            ring_.add(address, greatest->second);
    }

    hash_ring ring_;
    std::map<std::uint64_t, offer> offers_;
    std::multiset<offer> sorted_; // the values of offers_
};

} // namespace perdure

#endif
