// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The small text formats. Each reader returns a value or throws its documented exception.
//
// Input: a letter that chooses the reader, and then the text.

#include "../../tools/availability/input_text.hpp"
#include "../../tools/availability/model_text.hpp"
#include "../../tools/availability/period_question.hpp"
#include "fuzz/fuzz.hpp"
#include <perdure/availability/detail/evidence_text.hpp>
#include <perdure/detector/heartbeat_trace.hpp>
#include <perdure/ring/fleet_ring.hpp>
#include <perdure/snapshot/detail/objects/credential_process.hpp>
#include <perdure/snapshot/detail/objects/http_text.hpp>

#include <chrono>
#include <sstream>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

namespace {

/// Returns whether `read` has accepted its text.
template <class Refusal = std::invalid_argument>
bool accepts(auto const& read)
{
    try {
        read();
        return true;
    } catch (Refusal const& e) {
        fuzz::require(*e.what() != '\0', "a refusal has a reason");
        return false;
    }
}

/// It appends the check value, which a fuzzer would never guess.
void check_evidence(std::string text)
{
    namespace availability = perdure::availability;
    auto const check = availability::detail::fnv1a(text);
    text += "end ";
    availability::detail::append_number(text, check, 16);
    std::vector<availability::detail::named_history> units;
    if (accepts([&] { units = availability::detail::read_evidence(text + '\n'); }))
        fuzz::require(availability::detail::read_evidence(
                          availability::detail::write_evidence(units)) == units,
                      "evidence can be stored again");
}

/// The data of a peer's description.
void check_node_data(std::string_view text)
{
    perdure::fleet_ring ring;
    if (accepts([&] { ring.set(1, text); }) && !text.empty())
        fuzz::require(text.starts_with(ring.node_for(0)) && ring.ring().points_count() <= 10'000,
                      "a node has its address, and a bounded weight");
}

void check_trace(std::string const& text)
{
    std::stringstream in(text), out;
    std::vector<perdure::traced_heartbeat> trace;
    if (!accepts([&] { trace = perdure::read_heartbeat_trace(in); }))
        return;
    perdure::heartbeat_trace_writer write(out);
    for (auto const& h : trace)
        write(h.said, h.at);
    fuzz::require(perdure::read_heartbeat_trace(out) == trace, "a trace can be stored again");
}

/// Incidents, checks or a range query.
void check_history(std::string_view text)
{
    using namespace std::chrono_literals;
    tool::time_point const now = std::chrono::sys_days(2026y / 12 / 18);
    accepts([&] {
        auto const r = tool::judge(
            {.percent = 99.9, .incidents = std::string(text), .last = 500 * 24h}, now, now);
        fuzz::require(0s <= r.down && r.down <= r.watched && r.watched <= r.length,
                      "downtime lies in the watched part of the period");
        fuzz::require(r.down <= r.most && r.most <= r.length, "the bounds are in order");
    });
}

void check_credentials(std::string_view text)
{
    accepts<std::runtime_error>([&] {
        perdure::detail::expiration_time(perdure::detail::json_members(text)["Expiration"]);
    });
}

void check_http_field(std::string_view text)
{
    perdure::detail::parse_content_range(text);
    auto const wait =
        perdure::detail::parse_retry_after(std::string(text), "Tue, 22 Dec 2026 15:04:05 GMT");
    fuzz::require(!wait || wait->count() >= 0, "no wait is negative");
}

} // namespace

PERDURE_FUZZER(std::uint8_t const* data, std::size_t size)
{
    if (size == 0)
        return 0;
    auto const text = fuzz::text(data + 1, size - 1);
    if (data[0] == 'e')
        check_evidence(std::string(text));
    else if (data[0] == 'n')
        check_node_data(text);
    else if (data[0] == 't')
        check_trace(std::string(text));
    else if (data[0] == 'c')
        check_credentials(text);
    else if (data[0] == 'h')
        check_http_field(text);
    else if (data[0] == 'm')
        accepts([&] { (void)tool::read_model(tool::whole_text(std::string(text))).tree(); });
    else if (data[0] == 'i')
        check_history(text);
    return 0;
}
