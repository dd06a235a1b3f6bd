// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_RANGE_ANSWERS_HPP
#define PERDURE_TOOLS_AVAILABILITY_RANGE_ANSWERS_HPP

#include "incident_table.hpp"
#include "input_text.hpp"

#include <boost/json/basic_parser_impl.hpp>

#include <algorithm>
#include <chrono>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

// Parses the JSON of Prometheus's /api/v1/query_range, or of `promtool query range -o json`.
namespace tool::detail {

/// What the answers say besides their points.
struct range_answers {
    std::vector<std::map<std::string, std::string>> labels; ///< of each series
    std::vector<std::string> warnings;
    bool has_result = false;
};

/// Takes the number of a series, and one of its points.
using point_visitor = std::function<void(std::size_t, time_point, double)>;

/// The handler of Boost.JSON's parser. It builds no tree, which for a year would take gigabytes.
class answer_handler {
public:
    using error = boost::system::error_code&;
    using text = boost::json::string_view;
    static constexpr std::size_t max_object_size = 1000, max_array_size = SIZE_MAX,
                                 max_key_size = row_bytes_max, max_string_size = row_bytes_max;

    explicit answer_handler(point_visitor visit) : visit_(std::move(visit)) {}

    static bool on_document_begin(error) { return true; }
    static bool on_document_end(error) { return true; }
    static bool on_number_part(text, error) { return true; }
    static bool on_comment_part(text, error) { return true; }
    static bool on_comment(text, error) { return true; }
    bool on_object_begin(error) { return enter(true); }
    bool on_array_begin(error) { return enter(false); }
    bool on_object_end(std::size_t, error) { return leave(); }
    bool on_array_end(std::size_t, error) { return leave(); }
    bool on_key_part(text part, std::size_t, error) { return parts_ += part, true; }
    bool on_string_part(text part, std::size_t, error) { return parts_ += part, true; }
    bool on_key(text end, std::size_t, error) { return key_ = completed(end), true; }
    bool on_string(text end, std::size_t, error) { return word(completed(end)); }
    bool on_bool(bool b, error) { return word(b ? "true" : "false"); }
    bool on_null(error) { return places_.back() != place::point || word("NaN"); }
    bool on_int64(std::int64_t x, text, error) { return number(static_cast<double>(x)); }
    bool on_uint64(std::uint64_t x, text, error) { return number(static_cast<double>(x)); }
    bool on_double(double x, text, error) { return number(x); }

    range_answers found;

private:
    enum class place { outside, answer, warnings, result, series, labels, points, point, other };

    [[noreturn]] static void refuse_instant()
    {
        throw std::invalid_argument("the JSON has no 'values' over time; ask Prometheus's "
                                    "/api/v1/query_range, with a start, an end and a step");
    }
    std::string completed(text end)
    {
        return std::exchange(parts_, {}).append(end.data(), end.size());
    }

    bool enter(bool is_object)
    {
        auto const in = places_.back();
        auto const is = [&](place p, char const* key) { return in == p && key_ == key; };
        auto const next = in == place::points    ? place::point
                          : in == place::result  ? place::series
                          : in == place::outside ? (is_object ? place::answer : place::result)
                          : is(place::answer, "data") && is_object ? place::answer
                          : is(place::answer, "result")            ? place::result
                          : is(place::answer, "warnings")          ? place::warnings
                          : is(place::series, "metric")            ? place::labels
                          : is(place::series, "values")            ? place::points
                                                                   : place::other;
        places_.push_back(next);
        found.has_result = found.has_result || next == place::result;
        if (next == place::series) {
            found.labels.emplace_back();
            has_points_ = false;
        }
        return true;
    }
    bool leave()
    {
        if (places_.back() == place::point) {
            if (point_.size() != 2 || !(point_[0] >= 0 && point_[0] < 1e11))
                throw std::invalid_argument(
                    "a point must have a Unix time in seconds, and a value");
            std::chrono::milliseconds const at(std::llround(1000 * point_[0]));
            visit_(found.labels.size() - 1, time_point(at), point_[1]);
            point_.clear();
            has_points_ = true;
        } else if (places_.back() == place::series && !has_points_) {
            refuse_instant();
        }
        places_.pop_back();
        return true;
    }
    bool number(double x)
    {
        if (places_.back() == place::result || places_.back() == place::points)
            refuse_instant();
        if (places_.back() == place::point && point_.size() < 3)
            point_.push_back(x);
        return true;
    }
    bool word(std::string const& w)
    {
        auto const in = places_.back();
        if (in == place::point) {
            auto const x =
                number_in<double>(std::string_view(w).substr(w.starts_with('+') ? 1 : 0));
            if (!x)
                throw std::invalid_argument("a point has " + in_quotes(w) + ", which is no number");
            return number(*x);
        }
        if (in == place::answer && key_ == "error")
            throw std::invalid_argument("Prometheus refused the query: " + escaped(w));
        if (in == place::labels)
            found.labels.back()[key_] = w;
        else if (in == place::warnings)
            found.warnings.push_back("the server warns: " + w);
        else if (in == place::answer && key_ == "isPartial" && w == "true")
            found.warnings.emplace_back("the server says that its answer is partial");
        return true;
    }

    point_visitor visit_;
    std::vector<place> places_{place::outside};
    std::string key_, parts_;
    std::vector<double> point_;
    bool has_points_ = false;
};

/// Several answers may follow each other, because Prometheus limits the points of one.
inline range_answers read_answers(input const& in, point_visitor const& visit)
{
    boost::json::parse_options options;
    options.max_depth = 100;
    boost::json::basic_parser<answer_handler> parser(options, visit);
    std::string text;
    for (text_reader reader(in); reader.append_to(text); text.clear()) {
        for (std::string_view rest = text; !(parser.done() ? trimmed(rest) : rest).empty();) {
            if (parser.done())
                parser.reset();
            boost::system::error_code error;
            rest.remove_prefix(parser.write_some(true, rest.data(), rest.size(), error));
            if (error)
                throw std::invalid_argument("the JSON is wrong at " + in_quotes(rest) + ": " +
                                            error.message());
        }
    }
    auto& found = parser.handler().found;
    if (!parser.done())
        throw std::invalid_argument("the JSON is cut off");
    if (!found.has_result)
        throw std::invalid_argument("the JSON has no 'result'; the tool reads the answers of "
                                    "Prometheus's /api/v1/query_range");
    if (found.labels.empty())
        throw std::invalid_argument("the query found no series; check its labels and its times");
    return std::move(found);
}

} // namespace tool::detail

#endif
