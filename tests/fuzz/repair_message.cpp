// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// What two copies say to each other: whatever the bytes, a question is refused or answered, and an answer is refused or takes the
// repair on.
//
// Input: a question to a small copy, or an answer to the questions of another one.

#include "fuzz/fuzz.hpp"
#include <perdure/repair.hpp>

#include <map>
#include <string>
#include <vector>

using namespace perdure;
namespace repair_format = perdure::detail::repair_format;

namespace {

struct small_copy final : repair_copy {
    std::map<std::string, std::string, std::less<>> all;
    small_copy(int from, int to)
    {
        for (int i = from; i != to; ++i)
            all["key" + std::to_string(i)] = std::string(static_cast<std::size_t>(i), 'x');
    }
    void read(std::span<key_range const> ranges, visitor const& visit, error_code& ec) override
    {
        ec = {};
        read_sorted(
            all, ranges,
            [](auto const& e) {
                return repair_item{e.first, 1, as_bytes(e.second)};
            },
            visit);
    }
};

} // namespace

PERDURE_FUZZER(std::uint8_t const* data, std::size_t size)
{
    auto const in = fuzz::bytes(data, size);
    error_code ec;
    auto const q = repair_format::decode_question(in, ec);
    if (!ec) {
        fuzz::require(repair_format::decode_question(encode(q), ec) == q && !ec,
                      "a question means the same");
        small_copy theirs(100, 160);
        auto const answer = answer_repair(theirs, in, ec);
        fuzz::require(!ec, "a question is answered");
        repair_format::decode_answer(answer, ec);
        fuzz::require(!ec, "the answer can be read");
    }
    // The same answer to every question: the repair ends, or refuses it.
    small_copy mine(130, 190);
    repair mend(mine);
    for (int questions = 0; mend.next(); ++questions) {
        fuzz::require(questions < 100'000, "a repair ends");
        mend.take(
            in, [&](repair_item const& i) { mine.all[std::string(i.key)] = as_text(i.bytes); }, ec);
        if (ec)
            break;
    }
    return 0;
}
