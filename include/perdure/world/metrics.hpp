// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_METRICS_HPP
#define PERDURE_WORLD_METRICS_HPP

#include <perdure/config.hpp>
#include <perdure/detail/valid_text.hpp>

#include <algorithm>
#include <chrono>
#include <cmath>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <ios>
#include <locale>
#include <map>
#include <ostream>
#include <set>
#include <sstream>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure {

/** A label of a sample: `{"outcome", "ok"}`. A label with an empty value is left out.
 *
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
struct metric_label {
    std::string_view name{}; ///< Letters, digits and `_`; it does not start with a digit.
    std::string value{}; ///< Any text. A byte that is not UTF-8 appears as U+FFFD and its number.
};

/** The value of a sample. It converts from a number, a `bool`, or a duration, which becomes seconds.
 *
 *  @par Thread safety  Distinct objects: safe. Shared objects: safe.
 */
class metric_value {
public:
    /// An integer, exactly, or a `bool` as 0 or 1.
    template <std::integral Number>
    metric_value(Number n) : text_(std::to_string(+n))
    {
    }
    /// With 15 significant digits.
    metric_value(double x) : text_(std::isnan(x) ? "NaN" : x > 0 ? "+Inf" : "-Inf")
    {
        if (!std::isfinite(x))
            return;
        std::ostringstream out;
        out.imbue(std::locale::classic());
        out.precision(15);
        out << x;
        text_ = out.str();
    }
    /// In seconds.
    template <class Rep, class Period>
    metric_value(std::chrono::duration<Rep, Period> d)
        : metric_value(std::chrono::duration<double>(d).count())
    {
    }

    /// As Prometheus reads it.
    std::string const& text() const noexcept { return text_; }

private:
    std::string text_;
};

/** Collects counters, gauges and histograms, and prints them in Prometheus's text format. Use a new one for each scrape.
 *
 *      perdure::metric_set m;
 *      m.add(shop).add(bank, "bank");
 *      m.counter("shop_orders_total", "Orders by outcome.", sold, {{"outcome", "sold"}});
 *      out << m;
 *
 *  You may add samples in any order. Each metric appears once, with the help text of its first sample.
 *
 *  @par Complexity     a sample costs O(metrics + log samples).
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
class metric_set {
public:
    /// The labels of one sample.
    using labels = std::vector<metric_label>;

    /// Has no samples.
    PERDURE_DECL metric_set();
    /// @cond
    metric_set(metric_set const&) = default;
    metric_set(metric_set&&) = default;
    metric_set& operator=(metric_set const&) = default;
    metric_set& operator=(metric_set&&) = default;
    PERDURE_DECL ~metric_set();
    /// @endcond

    /** Adds a sample of a number that only grows. By convention, its name ends in `_total`.
     *
     *  @throws std::invalid_argument, without effect, if a name is malformed, two labels have one name, the metric has another type, or it
     *          already has a sample with these labels.
     */
    void counter(std::string_view name, std::string_view help, metric_value const& value,
                 labels const& l = {})
    {
        sample(name, "counter", help, value, l);
    }
    /// Adds a sample of a number that can rise and fall. Throws as counter() does.
    void gauge(std::string_view name, std::string_view help, metric_value const& value,
               labels const& l = {})
    {
        sample(name, "gauge", help, value, l);
    }

    /** Adds a histogram: the samples `name_bucket`, `name_sum` and `name_count`.
     *
     *      m.histogram("shop_order_items", "Items in an order.", {1, 5}, {70, 25, 5}, 190);
     *
     *  @param bounds  the inclusive upper bounds of the buckets; finite and rising
     *  @param counts  the observations in each bucket, not cumulative, and at last those above all bounds
     *  @param sum     of all observations
     *  @throws std::invalid_argument, without effect, as counter() does, if a label is called `le`, or if the bounds or the number of counts
     *          are wrong.
     */
    PERDURE_DECL void histogram(std::string_view name, std::string_view help,
                                std::vector<double> const& bounds,
                                std::vector<std::uint64_t> const& counts, metric_value const& sum,
                                labels const& l = {});

    /** Adds the metrics of one of perdure's objects. Call it from that object's executor.
     *
     *  Your own type works too if its namespace has `void collect_metrics(perdure::metric_set&, your_type const&, std::string const& name)`.
     *
     *  @param name  the value of the label `name`. If it is empty, objects with a directory use the last part of its path.
     *  @throws std::invalid_argument if two objects of one kind have the same name. Some samples may have been added.
     */
    template <class Part>
    metric_set& add(Part const& part, std::string const& name = {})
    {
        constexpr bool known = requires { collect_metrics(*this, part, name); };
        static_assert(known, "this type has no metrics: include <perdure/metrics.hpp>, pass the "
                             "object and not a pointer, or write collect_metrics for it");
        if constexpr (known)
            collect_metrics(*this, part, name);
        return *this;
    }

    /// Returns true the first time for each address. Objects that share something, such as a group, use it to add those metrics once.
    PERDURE_DECL bool first_time(void const* shared);

    /// In version 0.0.4 of the text format, whatever the stream's flags and locale are.
    friend std::ostream& operator<<(std::ostream& out, metric_set const& m)
    {
        for (auto const& f : m.families_)
            out.write(f.text.data(), static_cast<std::streamsize>(f.text.size()));
        return out;
    }

private:
    struct family {
        std::string name;
        std::string_view type;
        std::string text;
    };

    struct labelled_name {
        std::string text;
        std::string identity;
    };

    PERDURE_DECL void sample(std::string_view name, std::string_view type, std::string_view help,
                             metric_value const& value, labels const& all);

    PERDURE_DECL static labelled_name series_of(std::string_view name, labels const& all);

    /// Whether `name` is that of a histogram's sample.
    static bool is_part_of(std::string_view histogram, std::string_view name)
    {
        auto const rest = name.starts_with(histogram) ? name.substr(histogram.size()) : "";
        return rest == "_bucket" || rest == "_sum" || rest == "_count";
    }

    /// Returns the family of a new series.
    PERDURE_DECL family& claim(std::string_view name, std::string_view type, std::string_view help,
                               labelled_name const& series);

    static std::string checked(std::string_view name)
    {
        constexpr std::string_view allowed =
            "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ_0123456789";
        if (name.empty() || name.find_first_not_of(allowed) != name.npos ||
            (name[0] >= '0' && name[0] <= '9'))
            throw std::invalid_argument(
                "'" + std::string(name) +
                "' cannot name a metric or a label; use letters, '_' and, after the first, digits");
        return std::string(name);
    }

    PERDURE_DECL static std::string escaped(std::string_view text, bool in_quotes);

    std::vector<family> families_;
    std::set<std::string> series_;
    std::set<void const*> seen_;
};

#if PERDURE_BODIES

PERDURE_DECL metric_set::metric_set() = default;
PERDURE_DECL metric_set::~metric_set() = default;

PERDURE_DECL bool metric_set::first_time(void const* shared)
{
    return seen_.insert(shared).second;
}

PERDURE_DECL void metric_set::histogram(std::string_view name, std::string_view help,
                                        std::vector<double> const& bounds,
                                        std::vector<std::uint64_t> const& counts,
                                        metric_value const& sum, labels const& l)
{
    std::string const n(name);
    bool rise = counts.size() == bounds.size() + 1;
    for (std::size_t i = 0; i != bounds.size(); ++i)
        rise = rise && std::isfinite(bounds[i]) && (i == 0 || bounds[i - 1] < bounds[i]);
    if (!rise)
        throw std::invalid_argument(
            "the histogram " + n +
            " needs finite bounds that rise, and one count more than bounds");
    std::string lines;
    std::uint64_t total = 0;
    auto with_bound = l;
    with_bound.push_back({"le"});
    for (std::size_t i = 0; i != counts.size(); ++i) {
        with_bound.back().value = i == bounds.size() ? "+Inf" : metric_value(bounds[i]).text();
        total += counts[i];
        lines += series_of(n + "_bucket", with_bound).text + ' ' + std::to_string(total) + '\n';
    }
    lines += series_of(n + "_sum", l).text + ' ' + sum.text() + '\n';
    lines += series_of(n + "_count", l).text + ' ' + std::to_string(total) + '\n';
    claim(name, "histogram", help, series_of(name, l)).text += lines;
}

PERDURE_DECL void metric_set::sample(std::string_view name, std::string_view type,
                                     std::string_view help, metric_value const& value,
                                     labels const& all)
{
    auto const series = series_of(name, all);
    claim(name, type, help, series).text += series.text + ' ' + value.text() + '\n';
}

PERDURE_DECL metric_set::labelled_name metric_set::series_of(std::string_view name,
                                                             labels const& all)
{
    auto series = checked(name);
    char separator = '{';
    std::map<std::string_view, std::string> sorted;
    for (auto const& l : all) {
        if (l.value.empty())
            continue;
        auto const label = checked(l.name) + "=\"" + escaped(l.value, true) + '"';
        if (l.name == "__name__" || !sorted.emplace(l.name, label).second)
            throw std::invalid_argument("the metric " + std::string(name) +
                                        " already has the label " + std::string(l.name));
        series += std::exchange(separator, ',') + label;
    }
    if (separator == ',')
        series += '}';

    std::string identity(name); // Prometheus ignores the order of labels.
    for (auto const& label : sorted)
        identity += ',' + label.second;
    return {std::move(series), std::move(identity)};
}

PERDURE_DECL metric_set::family& metric_set::claim(std::string_view name, std::string_view type,
                                                   std::string_view help,
                                                   labelled_name const& series)
{
    for (auto const& other : families_)
        if ((other.type == "histogram" && is_part_of(other.name, name)) ||
            (type == "histogram" && is_part_of(name, other.name)))
            throw std::invalid_argument("the metrics " + other.name + " and " + std::string(name) +
                                        " have samples of one name; rename one of them");
    auto f = std::ranges::find(families_, name, &family::name);
    if (f != families_.end() && f->type != type)
        throw std::invalid_argument("the metric " + f->name + " is both a " + std::string(f->type) +
                                    " and a " + std::string(type));
    if (!series_.insert(series.identity).second)
        throw std::invalid_argument(
            "two samples are called " + series.text +
            "; give each object its own name with perdure::with_name(\"name\", object)");
    if (f == families_.end()) {
        std::string const n(name);
        f = families_.insert(f, {n, type,
                                 "# HELP " + n + ' ' + escaped(help, false) + "\n# TYPE " + n +
                                     ' ' + std::string(type) + '\n'});
    }
    return *f;
}

PERDURE_DECL std::string metric_set::escaped(std::string_view text, bool in_quotes)
{
    std::string result;
    for (char const c : detail::valid_text(text)) {
        if (c == '\\' || c == '\n' || (c == '"' && in_quotes))
            result += '\\';
        result += c == '\n' ? 'n' : c;
    }
    return result;
}

#endif

namespace detail {

template <class Part>
struct part_with_name {
    std::string name;
    Part const& part;

    friend void collect_metrics(metric_set& m, part_with_name const& p, std::string const&)
    {
        m.add(p.part, p.name);
    }
};

/// The name that the user gave, or the last part of the directory. Opening makes the path absolute, which must not change the label.
inline std::string name_or_directory(std::string const& given, std::string_view directory)
{
    if (!given.empty())
        return given;
    directory = directory.substr(0, directory.find_last_not_of("/\\") + 1);
    return std::string(directory.substr(directory.find_last_of("/\\") + 1));
}

} // namespace detail

/// For write_metrics: the samples of `part` get the label `name` with this value. The result refers to `part`.
template <class Part>
detail::part_with_name<Part> with_name(std::string name, Part const& part)
{
    return {std::move(name), part};
}

/** Writes the metrics of all these objects in Prometheus's text format. docs/formats/metrics.md lists them.
 *
 *      perdure::write_metrics(out, shop, flows, perdure::with_name("bank", bank), nodes);
 *
 *  Include `perdure/metrics.hpp`, or `perdure/<part>/metrics.hpp` for each part. To add your own metrics, use a metric_set.
 *
 *  @throws std::invalid_argument if two objects of one kind have the same name. It writes nothing then.
 *  @par Thread safety  Call it from the executor that the objects share.
 */
template <class... Parts>
void write_metrics(std::ostream& out, Parts const&... parts)
{
    metric_set m;
    (m.add(parts), ...);
    out << m;
}

} // namespace perdure

#endif
