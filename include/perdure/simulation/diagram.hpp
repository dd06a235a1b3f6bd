// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SIMULATION_DIAGRAM_HPP
#define PERDURE_SIMULATION_DIAGRAM_HPP

#include <perdure/detail/svg_text.hpp>
#include <perdure/simulation/cluster.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <deque>
#include <map>
#include <ostream>
#include <string>

namespace perdure::simulation {

/** The end of a run as a picture: a line for each process, arrows for messages, and marks for
 *  faults.
 *
 *      simulation::diagram last(cluster);                 // before it runs
 *      ...
 *      std::ofstream("seed-17.svg") << last;              // where the test fails
 *
 *  Browsers show details when the pointer rests on an element.
 *
 *  It replaces any earlier listener of the cluster's trace, and must not outlive the cluster.
 *
 *  @par Thread safety  that of the cluster.
 */
class diagram {
public:
    /// Keeps the events of the last `length`.
    explicit diagram(cluster& of, duration length = std::chrono::milliseconds(500))
        : cluster_(of), length_(length)
    {
        cluster_.trace().listen([this](trace_record const& r) { take(r); });
    }
    diagram(diagram const&) = delete;
    diagram& operator=(diagram const&) = delete;
    ~diagram() { cluster_.trace().listen(nullptr); }

    /// Returns all kept events as an SVG 1.1 document.
    std::string svg() const { return svg(cluster_.now() - length_, cluster_.now()); }
    /// Draws the kept events of this period, such as the time around the operation that a
    /// linearizability_report names.
    std::string svg(duration begin, duration end) const
    {
        begin = (std::max)(begin, begin_);
        std::map<std::uint32_t, state> now = before_;
        for (auto const& r : records_) // A process whose first record is its start was down before.
            now.try_emplace(r.process, state{r.event != event::process_started, false});
        for (auto const& r : records_)
            now.try_emplace(r.peer);
        now.erase(0);
        picture p{begin, static_cast<double>((std::max)(end - begin, duration(1)).count()), {}};
        for (auto const& [id, s] : now)
            p.lines.emplace(id, top + row * static_cast<double>(p.lines.size()));
        double const height = top + row * static_cast<double>(p.lines.size());

        perdure::detail::svg_text out;
        out("<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"%.0f\" height=\"%.0f\" viewBox=\"0 "
            "0 %.0f %.0f\" font-family=\"sans-serif\" font-size=\"12\">\n",
            left + width + 20, height, left + width + 20, height);
        out("<rect width=\"100%\" height=\"100%\" fill=\"white\"/>\n");
        for (int i = 0; i <= 10; ++i) {
            auto const at = begin + (end - begin) * i / 10;
            out("<text x=\"%.1f\" y=\"20\" text-anchor=\"middle\" fill=\"#555\">%.1f ms</text>\n",
                p.x(at), std::chrono::duration<double, std::milli>(at).count());
        }
        for (auto const& [id, y] : p.lines) {
            out("<text x=\"%.0f\" y=\"%.1f\" text-anchor=\"end\">", left - 10, y + 4);
            out.raw(perdure::detail::escaped(cluster_.trace().name(id)) + "</text>\n");
        }
        draw_lives(out, p, now, end);
        for (auto const& r : records_)
            if (r.time >= begin && r.time <= end)
                draw(out, p, r, height);
        out("</svg>\n");
        return out.take();
    }
    friend std::ostream& operator<<(std::ostream& out, diagram const& d) { return out << d.svg(); }

private:
    static constexpr double left = 90, width = 2400, top = 50, row = 80;

    /// The state of a process.
    struct state {
        bool up = true;
        bool still = false; ///< Frozen or suspended.
        void take(event e)
        {
            up = e == event::process_started ||
                 (up && e != event::process_crashed && e != event::process_killed &&
                  e != event::process_exited);
            still = e == event::process_frozen || e == event::machine_suspended ||
                    (still && up && e != event::process_thawed && e != event::machine_resumed);
        }
    };

    struct picture {
        duration begin;
        double length;
        std::map<std::uint32_t, double> lines; ///< Where each process is.
        double x(duration t) const
        {
            return left + width * static_cast<double>((t - begin).count()) / length;
        }
    };

    void take(trace_record const& r)
    {
        records_.push_back(r);
        while (records_.front().time < r.time - length_) {
            auto const& first = records_.front();
            begin_ = first.time;
            before_.try_emplace(first.process).first->second.take(first.event);
            before_.erase(0);
            records_.pop_front();
        }
    }

    void draw_lives(perdure::detail::svg_text& out, picture const& p,
                    std::map<std::uint32_t, state>& now, duration end) const
    {
        std::map<std::uint32_t, duration> since;
        auto const line = [&](std::uint32_t id, duration until) {
            auto& from = since.try_emplace(id, p.begin).first->second;
            auto const y = p.lines.at(id);
            if (now[id].up)
                out("<line x1=\"%.1f\" y1=\"%.1f\" x2=\"%.1f\" y2=\"%.1f\" stroke=\"%s\" "
                    "stroke-width=\"%d\"/>\n",
                    p.x(from), y, p.x(until), y, now[id].still ? "#a6c8ff" : "#333",
                    now[id].still ? 10 : 2);
            from = until;
        };
        for (auto const& r : records_)
            if (r.process != 0 && r.time <= end) {
                auto after = now[r.process];
                after.take(r.event);
                if (after.up != now[r.process].up || after.still != now[r.process].still)
                    line(r.process, (std::max)(r.time, p.begin));
                now[r.process] = after;
            }
        for (auto const& [id, y] : p.lines)
            line(id, end);
    }

    void draw(perdure::detail::svg_text& out, picture const& p, trace_record const& r,
              double height) const
    {
        auto const x = p.x(r.time);
        auto const title = [&] {
            out.raw("<title>" + perdure::detail::escaped(cluster_.trace().line(r)) + "</title>");
        };
        if (r.sent != duration() && r.peer != r.process) {
            auto const from = (std::max)(r.sent, p.begin);
            auto const y0 = p.lines.at(r.peer), y1 = p.lines.at(r.process);
            out("<line x1=\"%.1f\" y1=\"%.1f\" x2=\"%.1f\" y2=\"%.1f\" stroke=\"#4e79a7\" "
                "stroke-opacity=\"0.6\">",
                p.x(from), y0, x, y1);
            title();
            out("</line><circle cx=\"%.1f\" cy=\"%.1f\" r=\"2\" fill=\"#4e79a7\"/>\n", x, y1);
            return;
        }
        if (r.event < event::message_lost && r.event != event::process_started)
            return; // Successful local events are not drawn.
        if (r.process == 0) {
            out("<line x1=\"%.1f\" y1=\"30\" x2=\"%.1f\" y2=\"%.1f\" stroke=\"#d62728\" "
                "stroke-dasharray=\"4 4\">",
                x, x, height);
            title();
            out("</line><text x=\"%.1f\" y=\"38\" fill=\"#d62728\">%s</text>\n", x + 4,
                to_string(r.event));
            return;
        }
        // Faults of messages are frequent, so only the more important events get a label.
        bool const story = r.event >= event::process_crashed || r.event == event::link_cut ||
                           r.event == event::process_started;
        auto const y = p.lines.at(r.process);
        out("<circle cx=\"%.1f\" cy=\"%.1f\" r=\"%d\" fill=\"%s\">", x, y, story ? 5 : 3,
            r.event == event::process_started ? "#59a14f" : "#d62728");
        title();
        out("</circle>\n");
        if (story)
            out("<text x=\"%.1f\" y=\"%.1f\" fill=\"#222\">%s</text>\n", x + 4, y - 9,
                to_string(r.event));
    }

    cluster& cluster_;
    duration length_;
    duration begin_{}; ///< Earlier records were dropped.
    std::deque<trace_record> records_;
    std::map<std::uint32_t, state> before_; ///< The processes' states at `begin_`.
};

} // namespace perdure::simulation

#endif
