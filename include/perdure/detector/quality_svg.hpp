// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_QUALITY_SVG_HPP
#define PERDURE_DETECTOR_QUALITY_SVG_HPP

#include <perdure/detail/svg_text.hpp>
#include <perdure/detector/quality.hpp>

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <string>
#include <vector>

namespace perdure {

/// The quality of one model for a series of options, ordered by detection time.
struct quality_curve {
    std::string name{};                     ///< The model's name.
    std::vector<observed_quality> points{}; ///< One for each option.
};

/** Mistakes an hour over mean detection time, a line for each model, both axes logarithmic. Further
 *  down and to the left is better. Points without a mistake lie below any scale and are left out.
 *
 *  A complete SVG 1.1 document, the same for the same curves.
 */
inline std::string quality_svg(std::string const& title, std::vector<quality_curve> const& curves)
{
    static constexpr char const* colours[] = {"#4e79a7", "#f28e2b", "#59a14f", "#b07aa1",
                                              "#76b7b2", "#e15759", "#9c755f", "#d4a017"};
    constexpr double left = 70, top = 44, width = 560, height = 340;
    auto const drawn = [](observed_quality const& q) {
        return q.mistakes != 0 && q.detection_time().count() > 0;
    };
    double x_low = 1e300, x_high = 0, y_low = 1e300, y_high = 0;
    for (auto const& c : curves)
        for (auto const& q : c.points)
            if (drawn(q)) {
                x_low = (std::min)(x_low, q.detection_time().count());
                x_high = (std::max)(x_high, q.detection_time().count());
                y_low = (std::min)(y_low, q.mistakes_per_hour());
                y_high = (std::max)(y_high, q.mistakes_per_hour());
            }
    if (x_high <= 0)
        x_low = y_low = x_high = y_high = 1;
    // Whole decades upwards, and a little room to both sides.
    double const y_floor = std::floor(std::log10(y_low)),
                 y_top = std::floor(std::log10(y_high)) + 1;
    double const x_first = std::log10(x_low) - 0.03, x_last = std::log10(x_high) + 0.03;
    auto const x = [&](double v) {
        return left + width * (std::log10(v) - x_first) / (x_last - x_first);
    };
    auto const y = [&](double v) {
        return top + height * (y_top - std::log10(v)) / (y_top - y_floor);
    };

    detail::svg_text out;
    out("<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 800 440\" "
        "font-family=\"sans-serif\" "
        "font-size=\"12\">\n<rect width=\"100%%\" height=\"100%%\" fill=\"white\"/>\n%s",
        "<text x=\"16\" y=\"24\" font-size=\"15\" font-weight=\"bold\">");
    out.raw(detail::escaped(title) + "</text>\n");
    for (double decade = y_floor; decade <= y_top; ++decade) {
        double const v = std::pow(10, decade);
        out("<line x1=\"%.1f\" x2=\"%.1f\" y1=\"%.1f\" y2=\"%.1f\" stroke=\"#ddd\"/>", left,
            left + width, y(v), y(v));
        out("<text x=\"%.1f\" y=\"%.1f\" text-anchor=\"end\">%g</text>\n", left - 6, y(v) + 4, v);
    }
    for (double decade = std::floor(x_first); decade <= x_last; ++decade)
        for (double const digit : {1., 1.5, 2., 3., 4., 5., 7.}) {
            double const v = digit * std::pow(10, decade);
            if (std::log10(v) < x_first || std::log10(v) > x_last)
                continue;
            out("<line x1=\"%.1f\" x2=\"%.1f\" y1=\"%.1f\" y2=\"%.1f\" stroke=\"#eee\"/>", x(v),
                x(v), top, top + height);
            out("<text x=\"%.1f\" y=\"%.1f\" text-anchor=\"middle\">%g</text>\n", x(v),
                top + height + 16, v);
        }
    out("<text x=\"%.1f\" y=\"%.1f\" text-anchor=\"middle\">mean detection time in "
        "seconds</text>\n",
        left + width / 2, top + height + 36);
    out("<text transform=\"translate(18 %.1f) rotate(-90)\" text-anchor=\"middle\">mistakes an "
        "hour</text>\n",
        top + height / 2);
    for (std::size_t i = 0; i != curves.size(); ++i) {
        auto const* const colour = colours[i % 8];
        out("<polyline fill=\"none\" stroke-width=\"2\" stroke=\"%s\" points=\"", colour);
        for (auto const& q : curves[i].points)
            if (drawn(q))
                out("%.1f,%.1f ", x(q.detection_time().count()), y(q.mistakes_per_hour()));
        out.raw("\"/>\n");
        for (auto const& q : curves[i].points)
            if (drawn(q))
                out("<circle r=\"3\" fill=\"%s\" cx=\"%.1f\" cy=\"%.1f\"/>", colour,
                    x(q.detection_time().count()), y(q.mistakes_per_hour()));
        out("\n<text x=\"%.1f\" y=\"%.1f\" fill=\"%s\">", left + width + 14,
            top + 14 + 20 * static_cast<double>(i), colour);
        out.raw(detail::escaped(curves[i].name) + "</text>\n");
    }
    out.raw("</svg>\n");
    return out.take();
}

} // namespace perdure

#endif
