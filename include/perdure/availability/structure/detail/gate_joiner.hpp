// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_AVAILABILITY_STRUCTURE_DETAIL_GATE_JOINER_HPP
#define PERDURE_AVAILABILITY_STRUCTURE_DETAIL_GATE_JOINER_HPP

#include <perdure/availability/structure/detail/decision_diagram.hpp>
#include <perdure/availability/structure/detail/formula.hpp>
#include <perdure/availability/structure/detail/variable_order.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

namespace perdure::availability::detail {

/** Builds the gates of a region in one decision diagram, inputs first.
 *
 *  Most intermediate nodes belong to finished gates. Under the last limit, they are freed when the
 *  diagram is full, so only nodes that are still needed count against it.
 */
class gate_joiner {
public:
    using edge = decision_diagram::edge;

    gate_joiner(region const& r, std::vector<std::uint32_t> const& order)
        : region_(r), edges_(r.items())
    {
        for (std::uint32_t level = 0; level < order.size(); ++level) {
            edges_[order[level]] = diagram_.variable(level);
        }
    }

    [[nodiscard]] decision_diagram const& diagram() const { return diagram_; }
    /// @param collect  whether unused nodes are freed at that limit
    void allow(std::size_t nodes_max, bool collect)
    {
        diagram_.allow(nodes_max);
        collect_ = collect;
    }

    /// Joins the region's gate number `index`. The diagram reports whether it had room. If it had
    /// none, you may allow more and repeat the call, unless nodes were collected.
    void operator()(std::uint32_t index, formula::gate const& gate)
    {
        index_ = index;
        inputs_.clear();
        for (std::size_t i = 0; i < gate.inputs.size(); ++i) {
            inputs_.push_back(edges_[region_.inputs[index][i]] ^ (gate.inputs[i] & 1));
        }
        // From the last variable to the first, each step adds nodes on top of the previous result.
        std::ranges::sort(inputs_, std::ranges::greater{},
                          [&](edge e) { return diagram_.level(e); });
        if (gate.kind == node_kind::at_least) {
            join_threshold(gate.threshold);
        } else {
            partial_.assign(1, gate.kind == node_kind::all_of ? decision_diagram::yes
                                                              : decision_diagram::no);
            for (edge const& input : inputs_) {
                partial_[0] = with_room([&] {
                    return gate.kind == node_kind::all_of ? diagram_.both(partial_[0], input)
                           : gate.kind == node_kind::any_of
                               ? diagram_.either(partial_[0], input)
                               : diagram_.choose(input, partial_[0] ^ 1, partial_[0]);
                });
            }
        }
        edges_[region_.leaves + index] = partial_.back();
    }

    /// The gate that was joined last.
    [[nodiscard]] edge last() const { return edges_.back(); }

private:
    void join_threshold(std::uint32_t threshold)
    {
        // Inputs with a common cause begin with the same variable, so their next one decides.
        std::ranges::stable_sort(inputs_, std::ranges::greater{}, [&](edge e) {
            auto const& top = diagram_.nodes()[e >> 1];
            return std::pair(top.level,
                             (std::min)(diagram_.level(top.high), diagram_.level(top.low)));
        });
        // partial_[j]: j more inputs are needed
        partial_.assign(threshold + 1, decision_diagram::no);
        partial_[0] = decision_diagram::yes;
        for (edge const& input : inputs_) {
            for (std::uint32_t j = threshold; j >= 1; --j) {
                partial_[j] =
                    with_room([&] { return diagram_.choose(input, partial_[j - 1], partial_[j]); });
            }
        }
    }

    /// Retries an operation after freeing unused nodes. An operation makes only nodes that its
    /// result needs, so a second failure means that the result is too large.
    template <class Operation>
    edge with_room(Operation&& operation)
    {
        edge result = operation();
        if (collect_ && diagram_.exceeded()) {
            forget_finished();
            diagram_.keep_only({edges_, inputs_, partial_});
            result = operation();
            // Else it stays exceeded, and later results are meaningless.
            collect_ = !diagram_.exceeded();
        }
        return result;
    }

    /// Drops the edges that neither the current gate nor a later one refers to.
    void forget_finished()
    {
        std::vector<bool> needed(edges_.size());
        for (std::size_t i = index_ + 1; i < region_.inputs.size(); ++i) {
            for (auto const item : region_.inputs[i]) {
                needed[item] = true;
            }
        }
        for (std::size_t i = 0; i < edges_.size(); ++i) {
            edges_[i] = needed[i] ? edges_[i] : decision_diagram::yes;
        }
    }

    decision_diagram diagram_{SIZE_MAX};
    region const& region_;
    bool collect_ = false;
    std::uint32_t index_ = 0;
    std::vector<edge> edges_;   ///< of the region's items
    std::vector<edge> inputs_;  ///< of the present gate
    std::vector<edge> partial_; ///< partial results of that gate
};

} // namespace perdure::availability::detail

#endif
