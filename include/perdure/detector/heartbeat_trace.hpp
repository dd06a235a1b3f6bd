// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_HEARTBEAT_TRACE_HPP
#define PERDURE_DETECTOR_HEARTBEAT_TRACE_HPP

#include <perdure/detector/heartbeat.hpp>
#include <perdure/time.hpp>

#include <algorithm>
#include <charconv>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <istream>
#include <limits>
#include <ostream>
#include <stdexcept>
#include <string>
#include <string_view>
#include <system_error>
#include <vector>

namespace perdure {

/// A heartbeat and when it arrived, by the observer's clock.
struct traced_heartbeat {
    heartbeat said{}; ///< The heartbeat. A trace does not store its cluster and progress.
    time_point at{};  ///< When it arrived.

    friend bool operator==(traced_heartbeat const&, traced_heartbeat const&) = default;
};

/** Records heartbeats and their arrival times, as text that read_heartbeat_trace() reads.
 *
 *  Give it to a detector as `heartbeat_listener_options::heard`. A line has some 50 bytes, so a
 *  peer that beats ten times a second fills 40 MB a day. A stream to a file may block the event
 *  loop when the disk is slow; where that matters, write to memory and store it elsewhere.
 *
 *  @par Format         version 1; see docs/formats/heartbeat_trace.md.
 *  @par Errors         those of the stream; look at its state.
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
class heartbeat_trace_writer {
public:
    /// Writes the title. The stream must outlive the writer.
    explicit heartbeat_trace_writer(std::ostream& out) : out_(&out)
    {
        out << "perdure heartbeat trace 1\n";
    }

    /// Records one heartbeat. Pass heartbeats in the order of their arrival.
    void operator()(heartbeat const& h, time_point at)
    {
        // The stream's locale may group digits, and its flags may change their base.
        *out_ << std::to_string(std::chrono::nanoseconds(at.time_since_epoch()).count()) << ' '
              << std::to_string(h.node) << ' ' << std::to_string(h.boot) << ' '
              << std::to_string(h.sequence) << ' ' << std::to_string(h.interval.count())
              << (h.leaving ? " leaving\n" : "\n");
    }

private:
    std::ostream* out_;
};

/** Reads a trace to its end. A last line without a line feed, which a killed writer leaves, is left out.
 *
 *  Throws std::invalid_argument with the number of the first bad line and the reason. Memory in
 *  proportion to the trace.
 */
inline std::vector<traced_heartbeat> read_heartbeat_trace(std::istream& in)
{
    std::size_t number = 1;
    auto const fail = [&number](std::string const& what) {
        throw std::invalid_argument("heartbeat trace, line " + std::to_string(number) + ": " +
                                    what);
    };
    std::string line;
    if (!std::getline(in, line) || line != "perdure heartbeat trace 1")
        fail("the title is not 'perdure heartbeat trace 1'");
    std::vector<traced_heartbeat> trace;
    while (std::getline(in, line) && !in.eof()) {
        ++number;
        std::string_view rest = line;
        auto const take = [&](char const* field, auto most) {
            auto value = most;
            auto const [end, error] =
                std::from_chars(rest.data(), rest.data() + rest.size(), value);
            auto const length = static_cast<std::size_t>(end - rest.data());
            if (error != std::errc() || value > most || (length != rest.size() && *end != ' '))
                fail(std::string("the ") + field + " is no number in its range");
            rest.remove_prefix((std::min)(rest.size(), length + 1));
            return value;
        };
        constexpr auto any = (std::numeric_limits<std::uint64_t>::max)();
        traced_heartbeat h;
        h.at = time_point(std::chrono::nanoseconds(
            take("time of arrival", (std::numeric_limits<std::int64_t>::max)() / 2)));
        h.said.node = take("node", any);
        h.said.boot = take("boot", any);
        h.said.sequence = take("sequence number", any);
        h.said.interval = std::chrono::microseconds(
            take("interval", (std::numeric_limits<std::uint32_t>::max)()));
        h.said.leaving = rest == "leaving";
        if (!rest.empty() && !h.said.leaving)
            fail("unexpected '" + std::string(rest.substr(0, 40)) + "' at its end");
        if (h.at < (trace.empty() ? time_point() : trace.back().at))
            fail("it arrived before the heartbeat above it");
        trace.push_back(h);
    }
    return trace;
}

} // namespace perdure

#endif
