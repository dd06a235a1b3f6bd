// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_DETAIL_PEER_INDEX_HPP
#define PERDURE_DETECTOR_DETAIL_PEER_INDEX_HPP

#include <perdure/detector/heartbeat.hpp>

#include <boost/unordered/unordered_flat_set.hpp>

#include <cstddef>
#include <cstdint>
#include <optional>

namespace perdure::detail {

/* Maps each node to its slot.
 *
 * The node ids are stored in the slots, which are read next anyway. The index keeps only half of
 * each node's hash. So the index of 100 000 nodes takes 1.2 MB and not 2.2, and a processor's own
 * cache holds more of it.
 *
 * `node_of(slot)` gives the node of a slot.
 */
class peer_index {
public:
    using slot_type = std::uint32_t;
    struct entry {
        slot_type slot;
        std::uint32_t hash;
    };

    std::size_t size() const { return entries_.size(); }
    auto begin() const { return entries_.begin(); }
    auto end() const { return entries_.end(); }

    template <class NodeOf>
    std::optional<slot_type> find(node_id node, NodeOf const& node_of) const
    {
        auto const found = entries_.find(wanted<NodeOf>{node, hash_of(node), node_of});
        return found == entries_.end() ? std::nullopt : std::optional(found->slot);
    }

    /// Like find(), but does not read the slots. In rare cases it returns another node's slot.
    std::optional<slot_type> guess(node_id node) const
    {
        auto const found = entries_.find(hash_of(node));
        return found == entries_.end() ? std::nullopt : std::optional(found->slot);
    }

    /// Precondition: the node has no slot.
    void add(node_id node, slot_type slot) { entries_.insert({slot, hash_of(node)}); }
    /// Precondition: this is its slot.
    void remove(node_id node, slot_type slot) { entries_.erase(entry{slot, hash_of(node)}); }

private:
    template <class NodeOf>
    struct wanted {
        node_id node;
        std::uint32_t hash;
        NodeOf const& node_of;
    };

    struct hasher {
        using is_transparent = void;
        std::size_t operator()(std::uint32_t hash) const { return hash; } // the table mixes it
        std::size_t operator()(auto const& e) const { return e.hash; }
    };
    struct equal {
        using is_transparent = void;
        bool operator()(entry const& a, entry const& b) const { return a.slot == b.slot; }
        bool operator()(std::uint32_t hash, entry const& e) const { return e.hash == hash; }
        bool operator()(entry const& e, std::uint32_t hash) const { return e.hash == hash; }
        template <class NodeOf>
        bool operator()(wanted<NodeOf> const& w, entry const& e) const
        {
            return e.hash == w.hash && w.node_of(e.slot) == w.node;
        }
        template <class NodeOf>
        bool operator()(entry const& e, wanted<NodeOf> const& w) const
        {
            return (*this)(w, e);
        }
    };

    static std::uint32_t hash_of(node_id node)
    {
        return static_cast<std::uint32_t>(node * 0x9e3779b97f4a7c15 >> 32);
    }

    boost::unordered_flat_set<entry, hasher, equal> entries_;
};

} // namespace perdure::detail

#endif
