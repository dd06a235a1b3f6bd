// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_PICTURES_HPP
#define PERDURE_TOOLS_AVAILABILITY_PICTURES_HPP

#include "canvas.hpp"
#include "charts.hpp"

#include <algorithm>
#include <cstddef>
#include <map>
#include <numeric>
#include <ostream>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

namespace tool {

namespace detail {

using availability::node_kind;

/// A node of a tree, with a copy of each input that several gates share.
struct drawn {
    node_kind is = node_kind::event;
    std::string label; ///< of a component, or of a named formula
    double down = 0;   ///< of a component
    std::size_t threshold = 0;
    bool again = false; ///< a component that is drawn elsewhere as well
    std::vector<drawn> parts{};
    double width = 0;
    double height = 0;
};

class drawing {
public:
    /// @param works  the gates say what must work, and not what must fail
    drawing(availability::fault_tree const& tree, bool works) : tree_(tree), works_(works)
    {
        count(tree.top());
    }

    [[nodiscard]] drawn of(availability::fault_tree::node n) const
    {
        drawn d{tree_.kind(n), tree_.name(n), 0, tree_.threshold(n)};
        for (auto const input : tree_.inputs(n)) {
            d.parts.push_back(of(input));
        }
        if (d.is == node_kind::event) {
            d.down = tree_.events()[tree_.event(n)].happens.yes;
            d.again = uses_.at(n) > 1;
        } else if (d.is == node_kind::constant) {
            d = {node_kind::event, d.threshold != 0 ? "true" : "false", d.threshold != 0 ? 1. : 0.};
        } else if (works_ && d.is == node_kind::at_least) {
            d.threshold = d.parts.size() - d.threshold + 1;
        } else if (works_ && d.is != node_kind::negation) {
            d.is = d.is == node_kind::all_of ? node_kind::any_of : node_kind::all_of;
        }
        return d;
    }

    bool any_again = false;

private:
    void count(availability::fault_tree::node n)
    {
        if (++parts_ > 400) {
            throw std::length_error("the model has more than 400 parts to draw; draw a smaller one, "
                                    "or a gate of it (--top)");
        }
        any_again = (++uses_[n] > 1 && tree_.kind(n) == node_kind::event) || any_again;
        for (auto const input : tree_.inputs(n)) {
            count(input);
        }
    }

    availability::fault_tree const& tree_;
    bool works_;
    std::map<availability::fault_tree::node, int> uses_;
    int parts_ = 0;
};

/// The room for the parts in one direction, with a gap between two.
inline double room_for(std::vector<drawn> const& parts, double drawn::*extent, double gap)
{
    return std::accumulate(parts.begin(), parts.end(), -gap,
                           [&](double sum, drawn const& part) { return sum + part.*extent + gap; });
}

/// A block diagram: what is side by side on the line must all work, of what is stacked one suffices
/// unless a number says more.
class block_diagram {
public:
    void draw(drawn& root, bool any_again, std::string const& title, std::ostream& out)
    {
        measure(root);
        double const width = root.width + 2 * margin + 60;
        double const height = root.height + 2 * margin + 70;
        double const y = margin + 36 + root.height / 2;
        c_.text(margin, margin + 6, title, "start", 15, ink, "font-weight='bold'");
        place(root, margin + 30, y);
        c_.line(margin, y, margin + 30, y);
        c_.line(margin + 30 + root.width, y, width - margin, y);
        for (double const x : {margin, width - margin}) {
            c_.raw("<circle cx='", x, "' cy='", y, "' r='4' fill='", line_colour, "'/>");
        }
        if (any_again) {
            c_.text(margin, height - 12, "dashed: the same component stands at several places",
                    "start", 11, line_colour);
        }
        c_.write(out, std::max(width, 360.), height, title);
    }

private:
    static constexpr double margin = 24;
    static constexpr double block_height = 44;
    static constexpr double gap = 18;
    static constexpr double rail = 22;

    static double block_width(drawn const& d)
    {
        return std::max(78., 8. * static_cast<double>(std::min<std::size_t>(d.label.size(), 26)) + 20);
    }
    static double badge(drawn const& d) { return d.is == node_kind::at_least ? 46 : 0; }

    void measure(drawn& d)
    {
        for (auto& part : d.parts) {
            measure(part);
            d.width = std::max(d.width, part.width);
            d.height = std::max(d.height, part.height);
        }
        if (d.is == node_kind::event) {
            d.width = block_width(d);
            d.height = block_height;
        } else if (d.is == node_kind::negation) {
            d.width += 34;
            d.height += 26;
        } else if (d.is == node_kind::all_of) {
            d.width = room_for(d.parts, &drawn::width, gap);
        } else {
            d.width += 2 * rail + badge(d);
            d.height = room_for(d.parts, &drawn::height, gap);
        }
        // A name above a group, and a bracket around it.
        if (d.is != node_kind::event && !d.label.empty()) {
            d.height += 2 * label_room;
            d.width = std::max(d.width, 7.5 * static_cast<double>(d.label.size())) + 2 * bracket_room;
        }
    }
    static constexpr double label_room = 17;
    static constexpr double bracket_room = 10;

    void place(drawn const& d, double x, double y)
    {
        if (d.is != node_kind::event && !d.label.empty()) {
            double const top = y - d.height / 2, bottom = y + d.height / 2 - label_room / 2;
            c_.text(x + d.width / 2, top + 11, shortened(d.label, 40), "middle", 11, line_colour,
                    "font-style='italic'");
            for (auto const& [side, inward] : {std::pair{x, bracket_room}, {x + d.width, -bracket_room}}) {
                c_.raw("<path class='group' d='M", side + inward, " ", top, " H", side, " V",
                       bottom, " h", inward, "' fill='none' stroke='#9aa5b1'/>");
                c_.line(side, y, side + inward, y);
            }
            auto inside = d;
            inside.label.clear();
            inside.width -= 2 * bracket_room;
            return place(inside, x + bracket_room, y);
        }
        switch (d.is) {
        case node_kind::event:
            c_.box(x, y - block_height / 2, d.width, block_height, block_colour,
                   d.again ? "stroke-dasharray='5 3'" : "");
            c_.text(x + d.width / 2, y - 2, shortened(d.label, 26));
            c_.text(x + d.width / 2, y + 14, "down " + down_text(d.down), "middle", 10, line_colour);
            return;
        case node_kind::negation:
            c_.box(x, y - d.parts[0].height / 2 - 10, d.width, d.parts[0].height + 20, "none",
                   "stroke-dasharray='2 3'");
            c_.text(x + 12, y - 4, "not", "middle", 10, accent);
            c_.line(x, y, x + 17, y);
            place(d.parts[0], x + 17, y);
            c_.line(x + 17 + d.parts[0].width, y, x + d.width, y);
            return;
        case node_kind::all_of:
            return row(d, x, y);
        default:
            return stack(d, x, y);
        }
    }
    void row(drawn const& d, double x, double y)
    {
        double from = x, at = x + (d.width - room_for(d.parts, &drawn::width, gap)) / 2;
        for (auto const& part : d.parts) {
            c_.line(from, y, at, y);
            place(part, at, y);
            from = at + part.width;
            at = from + gap;
        }
        c_.line(from, y, x + d.width, y);
    }
    void stack(drawn const& d, double x, double y)
    {
        double const left = x + rail / 2;
        double const right = x + d.width - rail / 2 - badge(d);
        double at = y - room_for(d.parts, &drawn::height, gap) / 2;
        double const first = at + d.parts.front().height / 2;
        double middle = y;
        for (auto const& part : d.parts) {
            middle = at + part.height / 2;
            double const from = left + (right - left - part.width) / 2;
            c_.line(left, middle, from, middle);
            place(part, from, middle);
            c_.line(from + part.width, middle, right, middle);
            at += part.height + gap;
        }
        c_.line(left, std::min(first, y), left, std::max(middle, y));
        c_.line(right, std::min(first, y), right, std::max(middle, y));
        c_.line(x, y, left, y);
        c_.line(right, y, x + d.width, y);
        if (d.is == node_kind::at_least) {
            c_.raw("<ellipse cx='", right + 29, "' cy='", y, "' rx='23' ry='15' fill='",
                   gate_colour, "' stroke='", line_colour, "'/>");
            c_.text(right + 29, y + 4,
                    std::to_string(d.threshold) + " of " + std::to_string(d.parts.size()), "middle",
                    11);
        }
    }

    canvas c_;
};

/// A fault tree: the top above, gates below, events at the bottom of their branches.
class tree_picture {
public:
    void draw(drawn& root, bool any_again, std::string const& title, std::ostream& out)
    {
        measure(root);
        double const width = std::max(root.width, 340.) + 2 * margin;
        double const height = depth(root) * level + 2 * margin + 40;
        c_.text(margin, margin, title, "start", 15, ink, "font-weight='bold'");
        place(root, margin + (width - 2 * margin - root.width) / 2, margin + 24);
        if (any_again) {
            c_.text(margin, height - 12, "dashed: the same event stands at several places", "start",
                    11, line_colour);
        }
        c_.write(out, width, height, title);
    }

private:
    static constexpr double margin = 24;
    static constexpr double level = 92;
    static constexpr double gap = 14;

    static double depth(drawn const& d)
    {
        double most = 0;
        for (auto const& part : d.parts) {
            most = std::max(most, depth(part));
        }
        return most + 1;
    }
    static double own_width(drawn const& d)
    {
        return std::max(64., 7.2 * static_cast<double>(std::min<std::size_t>(d.label.size(), 22)) + 18);
    }
    void measure(drawn& d)
    {
        for (auto& part : d.parts) {
            measure(part);
        }
        d.width = std::max(own_width(d), room_for(d.parts, &drawn::width, gap));
    }
    static std::string sign(drawn const& d)
    {
        switch (d.is) {
        case node_kind::all_of:
            return "AND";
        case node_kind::any_of:
            return "OR";
        case node_kind::negation:
            return "NOT";
        case node_kind::odd:
            return "ODD";
        default:
            return "≥ " + std::to_string(d.threshold) + " of " + std::to_string(d.parts.size());
        }
    }
    void place(drawn const& d, double x, double y)
    {
        double const middle = x + d.width / 2;
        if (d.is == node_kind::event) {
            double const w = own_width(d);
            c_.box(middle - w / 2, y, w, 42, block_colour,
                   d.again ? "stroke-dasharray='5 3'" : "");
            c_.text(middle, y + 18, shortened(d.label, 22), "middle", 12);
            c_.text(middle, y + 34, down_text(d.down), "middle", 10, line_colour);
            return;
        }
        double top = y;
        if (!d.label.empty()) {
            double const w = own_width(d);
            c_.box(middle - w / 2, y, w, 22, "white");
            c_.text(middle, y + 15, shortened(d.label, 22), "middle", 11);
            top += 22;
            c_.line(middle, top, middle, top + 6);
            top += 6;
        }
        gate(d, middle, top);
        double const below =
            top + (d.is == node_kind::all_of ? 28 : 23); // the middle of its bottom
        double const rail = y + level - 14;
        c_.line(middle, below, middle, rail);
        double at = x + (d.width - room_for(d.parts, &drawn::width, gap)) / 2;
        double first = middle;
        double last = middle;
        for (auto const& part : d.parts) {
            double const centre = at + part.width / 2;
            first = std::min(first, centre);
            last = std::max(last, centre);
            c_.line(centre, rail, centre, y + level);
            place(part, at, y + level);
            at += part.width + gap;
        }
        c_.line(first, rail, last, rail);
    }
    /// The usual outlines: a flat bottom for AND, a curved one for OR.
    void gate(drawn const& d, double x, double y)
    {
        c_.raw("<path transform='translate(", x, " ", y, ")' d='",
               d.is == node_kind::all_of ? "M-26 28 V16 Q-26 0 0 0 Q26 0 26 16 V28 Z"
                                         : "M-28 28 Q-26 6 0 0 Q26 6 28 28 Q0 18 -28 28 Z",
               "' fill='", gate_colour, "' stroke='", line_colour, "'/>");
        c_.text(x, y + 19, sign(d), "middle", d.is == node_kind::at_least ? 9 : 10);
    }

    canvas c_;
};

} // namespace detail

/// What must work, as blocks; what must happen, as a fault tree.
inline void draw_structure(availability::fault_tree const& tree, bool works,
                           std::string const& title, std::ostream& out)
{
    detail::drawing const all(tree, works);
    auto root = all.of(tree.top());
    if (works) {
        root.label = root.label == "system" ? "" : root.label; // The whole needs no bracket.
        detail::block_diagram().draw(root, all.any_again, title, out);
    } else {
        detail::tree_picture().draw(root, all.any_again, title, out);
    }
}

} // namespace tool

#endif
