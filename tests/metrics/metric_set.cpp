// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include <perdure/detail/svg_text.hpp>
#include <perdure/detail/valid_text.hpp>
#include <perdure/world/metrics.hpp>

#include <chrono>
#include <cstdint>
#include <iomanip>
#include <limits>
#include <sstream>
#include <stdexcept>
#include <string>

using namespace perdure;
using namespace std::chrono_literals;

namespace {

struct queue {
    int length = 0;
};

void collect_metrics(metric_set& m, queue const& q, std::string const& name)
{
    m.gauge("queue_length", "Waiting.", q.length, {{"name", name}});
    m.counter("queue_polls_total", "Polls.", 7, {{"name", name}});
}

std::string text_of(metric_set const& m)
{
    std::ostringstream out;
    out << m;
    return out.str();
}

} // namespace

TEST_CASE("metric_set: each metric appears once, with the samples of all objects", "[metrics]")
{
    std::ostringstream out;
    out << std::hex << std::setw(200);
    write_metrics(out, queue{10}, with_name("second", queue{20}));
    CHECK(out.str() == R"(# HELP queue_length Waiting.
# TYPE queue_length gauge
queue_length 10
queue_length{name="second"} 20
# HELP queue_polls_total Polls.
# TYPE queue_polls_total counter
queue_polls_total 7
queue_polls_total{name="second"} 7
)");
}

TEST_CASE("metric_set: values", "[metrics]")
{
    auto const infinite = std::numeric_limits<double>::infinity();
    CHECK(metric_value(true).text() == "1");
    CHECK(metric_value(-3).text() == "-3");
    CHECK(metric_value(std::numeric_limits<std::uint64_t>::max()).text() == "18446744073709551615");
    CHECK(metric_value(0.1F * 0).text() == "0");
    CHECK(metric_value(1234567.125).text() == "1234567.125");
    CHECK(metric_value(750ms).text() == "0.75");
    CHECK(metric_value(infinite).text() == "+Inf");
    CHECK(metric_value(-infinite).text() == "-Inf");
    CHECK(metric_value(-std::numeric_limits<double>::quiet_NaN()).text() == "NaN");
}

TEST_CASE("metric_set: texts are escaped", "[metrics]")
{
    metric_set m;
    m.gauge("g", "a\\b\n\"c\"", 1, {{"empty", ""}, {"x", "a\\b\n\"c\""}, {"y", "z"}});
    CHECK(text_of(m) == R"(# HELP g a\\b\n"c"
# TYPE g gauge
g{x="a\\b\n\"c\"",y="z"} 1
)");
}

TEST_CASE("metric_set: refuses what would spoil the scrape, without effect", "[metrics]")
{
    metric_set m;
    m.gauge("g", "", 1);
    auto const before = text_of(m);
    CHECK_THROWS_AS(m.gauge("g", "", 2), std::invalid_argument);
    CHECK_THROWS_AS(m.counter("g", "", 2, {{"a", "b"}}), std::invalid_argument);
    for (auto const* const name : {"", "1st", "a b", "a-b"}) {
        CHECK_THROWS_AS(m.gauge(name, "", 1), std::invalid_argument);
        CHECK_THROWS_AS(m.gauge("h", "", 1, {{name, "b"}}), std::invalid_argument);
    }
    CHECK(text_of(m) == before);

    std::ostringstream out;
    CHECK_THROWS_WITH(write_metrics(out, queue{}, queue{}),
                      "two samples are called queue_length; give each object its own name with "
                      "perdure::with_name(\"name\", object)");
    CHECK(out.str().empty());
}

TEST_CASE("metric_set: the default name is the last part of the directory", "[metrics]")
{
    for (auto const* const directory : {"shop", "shop/", "/var/lib/shop//", "C:\\data\\shop"})
        CHECK(detail::name_or_directory("", directory) == "shop");
    CHECK(detail::name_or_directory("given", "shop") == "given");
    CHECK(detail::name_or_directory("", "/").empty());
}

TEST_CASE("metric_set: any bytes become UTF-8, and different labels stay different", "[metrics]")
{
    metric_set m;
    for (auto const* item :
         {"gr\xfcn", "gr\xf6n", "gr\u00fcn", "gr\ufffdfcn", "\xed\xa0\x80", "\xe2\x82"})
        m.gauge("stock",
                "St\xfc"
                "ck.",
                1, {{"item", item}});
    CHECK(text_of(m) == "# HELP stock St\ufffdfcck.\n# TYPE stock gauge\n"
                        "stock{item=\"gr\ufffdfcn\"} 1\n"
                        "stock{item=\"gr\ufffdf6n\"} 1\n"
                        "stock{item=\"gr\u00fcn\"} 1\n"
                        "stock{item=\"gr\ufffdef\ufffdbf\ufffdbdfcn\"} 1\n"
                        "stock{item=\"\ufffded\ufffda0\ufffd80\"} 1\n"
                        "stock{item=\"\ufffde2\ufffd82\"} 1\n");

    // Prometheus would drop the scrape or the sample.
    m.gauge("g", "", 1, {{"a", "1"}, {"b", "2"}});
    CHECK_THROWS_AS(m.gauge("g", "", 1, {{"b", "2"}, {"a", "1"}}), std::invalid_argument);
    CHECK_THROWS_AS(m.gauge("g", "", 1, {{"a", "1"}, {"a", "2"}}), std::invalid_argument);
    CHECK_THROWS_AS(m.gauge("g", "", 1, {{"__name__", "h"}}), std::invalid_argument);
}

TEST_CASE("valid_text: JSON and SVG are valid, whatever a name contains", "[metrics]")
{
    CHECK(detail::json_text("\"\\\n\u00fc\xfc") == "\"\\\"\\\\\\u000a\u00fc\ufffdfc\"");
    CHECK(detail::xml_text("<&\x01\xef\xbf\xbf") == "&lt;&amp;?\ufffdef\ufffdbf\ufffdbf");
    CHECK(detail::first_bytes("a\u20acb", 3) == "a");
    CHECK(detail::first_bytes("a\u20acb", 4) == "a\u20ac");
    detail::svg_text out;
    std::string const name(600, 'x');
    out("%.1f%% %s %zu %g", 1.25e1, name.c_str(), name.size(), 1e-20);
    CHECK(out.take() == "12.5% " + name + " 600 1e-20");
}

TEST_CASE("metric_set: histograms", "[metrics]")
{
    metric_set m;
    m.histogram("h", "Sizes.", {0.00025, 5}, {3, 0, 1}, 9.5, {{"a", "b"}});
    m.gauge("g_count", "", 1);
    m.histogram("h", "Sizes.", {}, {2}, 750ms);
    auto const before = text_of(m);
    CHECK(before == R"(# HELP h Sizes.
# TYPE h histogram
h_bucket{a="b",le="0.00025"} 3
h_bucket{a="b",le="5"} 3
h_bucket{a="b",le="+Inf"} 4
h_sum{a="b"} 9.5
h_count{a="b"} 4
h_bucket{le="+Inf"} 2
h_sum 0.75
h_count 2
)" + std::string("# HELP g_count \n# TYPE g_count gauge\ng_count 1\n"));

    auto const infinite = std::numeric_limits<double>::infinity();
    CHECK_THROWS_WITH(m.histogram("h", "", {}, {1}, 0), Catch::Contains("two samples"));
    CHECK_THROWS_WITH(m.histogram("i", "", {1}, {1}, 0), Catch::Contains("one count more"));
    CHECK_THROWS_WITH(m.histogram("i", "", {2, 2}, {1, 1, 1}, 0), Catch::Contains("rise"));
    CHECK_THROWS_WITH(m.histogram("i", "", {infinite}, {1, 1}, 0), Catch::Contains("finite"));
    CHECK_THROWS_WITH(m.histogram("i", "", {}, {1}, 0, {{"le", "1"}}), Catch::Contains("label le"));
    CHECK_THROWS_WITH(m.histogram("", "", {}, {1}, 0), Catch::Contains("cannot name"));
    CHECK_THROWS_WITH(m.histogram("g", "", {}, {1}, 0), Catch::Contains("g_count and g"));
    CHECK_THROWS_WITH(m.counter("h_sum", "", 1), Catch::Contains("h and h_sum"));
    CHECK_THROWS_WITH(m.gauge("h", "", 1), Catch::Contains("both a histogram and a gauge"));
    CHECK(text_of(m) == before);
}
