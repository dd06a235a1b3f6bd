// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPAIR_REPAIR_HPP
#define PERDURE_REPAIR_REPAIR_HPP

#include <perdure/bytes/hash.hpp>
#include <perdure/repair/copy.hpp>
#include <perdure/repair/detail/message.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <ostream>
#include <span>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

namespace perdure {

/// The rate limit, message size and scope of a repair (anti-entropy).
struct repair_options {
    /// The rate at which the repair reads its copy and takes items; see pause(). 0: no limit.
    /// Too high: the repair slows the service. Too low: copies differ for longer.
    std::uint64_t bytes_per_second = 16u << 20;
    /// How long answers may be; only one that holds a single item is longer. From 4 KiB to 1 GiB.
    /// Too high: each answer takes more memory. Too low: the repair needs more round trips.
    std::uint32_t answer_bytes = 1u << 20;
    /// Whether to search for differences too. If false, only ranges that the copy knows it has lost
    /// are fetched.
    bool compare = true;
};

/// The result of a repair.
struct repair_report {
    std::uint64_t items = 0;        ///< Items fetched because they were newer or missing here.
    std::uint64_t item_bytes = 0;   ///< Bytes of the answers that held them.
    std::uint64_t digest_bytes = 0; ///< Bytes of all other messages, in both directions.
    std::uint64_t compared = 0;     ///< Bytes read from this copy.
    /// Items whose bytes differ under the same version. Repair cannot tell which side is right, so
    /// it leaves them unchanged.
    std::uint64_t undecided = 0;
    std::vector<std::string> undecided_keys{}; ///< The first 64 of them.

    friend bool operator==(repair_report const&, repair_report const&) = default;
    friend std::ostream& operator<<(std::ostream& out, repair_report const& r)
    {
        return out << r.items << " items fetched with " << r.item_bytes << " bytes, "
                   << r.digest_bytes << " bytes of digests, " << r.compared << " bytes compared, "
                   << r.undecided << " undecided";
    }
};

namespace detail {

inline std::uint64_t digest_of(std::span<std::byte const> bytes) noexcept
{
    return xxh3_64(bytes.data(), bytes.size());
}

/// The digest of a piece: each item's depends on those before it. An empty piece has 0.
inline std::uint64_t extend_digest(std::uint64_t before, repair_item const& item) noexcept
{
    return hash_fields(before, item.key, item.version, digest_of(item.bytes));
}

inline std::size_t size_of(repair_item const& item) noexcept
{
    return item.key.size() + item.bytes.size();
}

/// The shortest key after `last` and not after `next`.
inline std::string key_between(std::string_view last, std::string_view next)
{
    auto const same = std::ranges::mismatch(last, next).in2 - next.begin();
    return std::string(next.substr(0, static_cast<std::size_t>(same) + 1));
}

} // namespace detail

/** Answers a repair's question from a copy. The function is stateless, so any transport will do,
 *  and any answer may be lost.
 *
 *  It reads at most 64 MiB for digests, and otherwise the items that it sends. `answer_bytes_max`
 *  caps the size that the question asks for.
 *
 *  @par Errors  unsupported_version, malformed; the copy's read errors. Then there is no answer.
 */
inline std::vector<std::byte> answer_repair(repair_copy& copy, std::span<std::byte const> question,
                                            error_code& ec,
                                            std::size_t answer_bytes_max = 16u << 20)
{
    using namespace detail::repair_format;
    constexpr std::size_t read_max = 64u << 20;
    auto const q = decode_question(question, ec);
    if (ec)
        return {};
    auto const limit = (std::min)(answer_bytes_max, std::size_t{q.answer_bytes});
    answer_writer out(q.wants);
    std::string until;
    if (q.wants != kind::digests) {
        copy.read(
            q.ranges,
            [&](repair_item const& item) {
                auto const bytes =
                    q.wants == kind::heads ? sizeof(std::uint64_t) : item.bytes.size();
                bool const fits = out.size() == 0 || out.size() + item.key.size() + bytes <= limit;
                if (fits)
                    out.add({std::string(item.key), item.version, detail::digest_of(item.bytes),
                             item.bytes});
                else
                    until = item.key;
                return fits;
            },
            ec);
        return ec ? std::vector<std::byte>() : out.finish(until);
    }

    std::uint64_t digest = 0;
    std::size_t piece = 0, read = 0;
    std::string last;
    auto range = q.ranges.begin();
    // Returns false if the answer must end here.
    auto const end_piece = [&](std::string const& end) {
        out.add({end, 0, std::exchange(digest, 0), {}});
        read += std::exchange(piece, 0);
        if (out.size() >= limit || read >= read_max)
            until = end;
        return until.empty();
    };
    copy.read(
        q.ranges,
        [&](repair_item const& item) {
            for (; range->ends_before(item.key); ++range)
                if (!end_piece(range->to))
                    return false;
            if (piece != 0 && piece >= q.piece_bytes &&
                !end_piece(detail::key_between(last, item.key)))
                return false;
            digest = detail::extend_digest(digest, item);
            piece += detail::size_of(item) + 1;
            last = item.key;
            return true;
        },
        ec);
    while (!ec && until.empty() && range != q.ranges.end() && end_piece(range->to))
        ++range;
    return ec ? std::vector<std::byte>() : out.finish(until);
}

/** Anti-entropy: repairs a copy from another one, by question and answer.
 *
 *      repair mend(mine);
 *      while (auto const question = mend.next()) {
 *          auto const answer = co_await ask(*question);            // there: answer_repair(theirs, question, ec)
 *          mend.take(answer, [&](repair_item const& i) { ... }, ec);   // keep it
 *          if (ec)
 *              break;                                              // otherwise next() repeats the question
 *          co_await wait(mend.pause());
 *      }
 *
 *  First it fetches the ranges that the copy knows it has lost. Then it compares digests of ever
 *  smaller pieces where they differ, in the manner of range-based set reconciliation (A. Meyer,
 *  2022), and asks for the items that are newer there or not here. Items that are newer here stay,
 *  and so do items with different content under the same version. If a repair ends early, start a
 *  new one; the repaired items no longer differ.
 *
 *  The 64-bit digests detect accidental differences, but not deliberate ones. Both copies are
 *  trusted.
 *
 *  @par Complexity     Reads both copies once, and the differing ranges again. Memory: that of a
 *                      few answers.
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
class repair {
public:
    /// Called with each item that this copy should store.
    using keeper = std::function<void(repair_item const&)>;

    /// `mine` outlives this object. @throws std::invalid_argument for answer_bytes out of bounds.
    explicit repair(repair_copy& mine, repair_options options = {})
        : mine_(&mine), options_(options)
    {
        if (options.answer_bytes < 4096 || options.answer_bytes > 1u << 30)
            throw std::invalid_argument("repair_options::answer_bytes is " +
                                        std::to_string(options.answer_bytes) +
                                        "; from 4096 to 1073741824");
        wanted_[lost] = mine.lost();
        if (options.compare)
            wanted_[coarse] = {key_range()};
    }

    /// Returns the next question, or nothing if the repair is complete. A question repeats until it
    /// is answered.
    std::optional<std::vector<std::byte>> next()
    {
        // Known differences are fetched before the search continues, which keeps memory use low.
        stage_ = stages;
        while (stage_ != 0 && wanted_[stage_ - 1].empty())
            --stage_;
        if (stage_-- == 0)
            return std::nullopt;
        auto const& all = wanted_[stage_];
        asked_ = (std::min)(all.size(), detail::repair_format::ranges_max);
        auto message = encode(detail::repair_format::question{
            kind_of(stage_),
            options_.answer_bytes,
            piece_bytes[stage_],
            {all.begin(), all.begin() + static_cast<std::ptrdiff_t>(asked_)}});
        report_.digest_bytes += message.size();
        return message;
    }

    /** Takes the answer to the last question, and calls `keep` for each item that this copy should have.
     *
     *  @par Errors  unsupported_version, malformed: not an answer to that question, or no question is
     *               open; this copy's read errors. Then nothing was kept, and an open question stays open.
     */
    void take(std::span<std::byte const> answer, keeper const& keep, error_code& ec)
    {
        auto const a = detail::repair_format::decode_answer(answer, ec);
        if (!ec && asked_ == 0)
            ec = errc::malformed;
        if (ec)
            return;
        std::vector<key_range> const ranges(
            wanted_[stage_].begin(), wanted_[stage_].begin() + static_cast<std::ptrdiff_t>(asked_));
        if (a.has != kind_of(stage_) || (!a.until.empty() && a.until <= ranges.front().from)) {
            ec = errc::malformed;
            return;
        }
        if (a.has == detail::repair_format::kind::digests)
            compare(ranges, a, ec);
        else
            take_items(ranges, a, keep, ec);
        if (ec)
            return;
        (a.has == detail::repair_format::kind::items ? report_.item_bytes : report_.digest_bytes) +=
            answer.size();
        moved_ += answer.size();
        asked_ = 0;
        // Unanswered ranges stay in the list, and are requested again.
        auto& all = wanted_[stage_];
        auto const done = std::find_if(ranges.begin(), ranges.end(), [&](key_range const& r) {
            return !a.until.empty() && !r.ends_before(a.until);
        });
        all.erase(all.begin(), all.begin() + (done - ranges.begin()));
        if (done != ranges.end())
            all.front().from = (std::max)(all.front().from, a.until);
    }

    /// How long to wait before the next question, so that no more is read and moved than `bytes_per_second`. Counts from the last call.
    std::chrono::nanoseconds pause()
    {
        auto const n = static_cast<double>(std::exchange(moved_, 0));
        return std::chrono::nanoseconds(
            options_.bytes_per_second == 0
                ? 0
                : static_cast<std::int64_t>(1e9 * n /
                                            static_cast<double>(options_.bytes_per_second)));
    }

    /// The result so far.
    repair_report const& report() const noexcept { return report_; }

private:
    // The stages that a range passes through. Each finds the ranges that the next one requests.
    // `lost` runs first.
    enum : std::size_t { coarse, medium, fine, heads, items, lost, stages };
    static constexpr std::array<std::uint32_t, stages> piece_bytes{512u << 10, 16u << 10, 1u << 10,
                                                                   0,          0,         0};

    static detail::repair_format::kind kind_of(std::size_t stage)
    {
        using detail::repair_format::kind;
        return stage < heads ? kind::digests : stage == heads ? kind::heads : kind::items;
    }

    void read(std::span<key_range const> ranges, repair_copy::visitor const& visit, error_code& ec)
    {
        mine_->read(
            ranges,
            [&](repair_item const& item) {
                report_.compared += detail::size_of(item);
                moved_ += detail::size_of(item);
                return visit(item);
            },
            ec);
    }

    // Finds the pieces that differ here.
    void compare(std::vector<key_range> const& ranges, detail::repair_format::answer const& a,
                 error_code& ec)
    {
        std::vector<key_range> pieces;
        auto range = ranges.begin();
        for (auto const& e : a.entries) {
            if (range == ranges.end()) {
                ec = errc::malformed;
                return;
            }
            auto const& from =
                pieces.empty() || pieces.back().to <= range->from ? range->from : pieces.back().to;
            bool const ends = e.key == range->to;
            if (!ends && (e.key <= from || range->ends_before(e.key))) {
                ec = errc::malformed;
                return;
            }
            pieces.push_back({from, e.key});
            range += ends;
        }
        if (pieces.empty() ||
            (a.until.empty() ? range != ranges.end() : pieces.back().to != a.until)) {
            ec = errc::malformed;
            return;
        }
        std::vector<std::uint64_t> digests(pieces.size());
        std::size_t at = 0;
        read(
            pieces,
            [&](repair_item const& item) {
                while (pieces[at].ends_before(item.key))
                    ++at;
                digests[at] = detail::extend_digest(digests[at], item);
                return true;
            },
            ec);
        for (std::size_t i = 0; i != pieces.size() && !ec; ++i)
            if (a.entries[i].digest != digests[i] && a.entries[i].digest != 0)
                wanted_[digests[i] == 0 ? std::size_t{items} : stage_ + 1].push_back(
                    std::move(pieces[i]));
    }

    // Finds the items that are newer there or missing here. From heads it requests them, and from
    // items it keeps them.
    void take_items(std::vector<key_range> const& ranges, detail::repair_format::answer const& a,
                    keeper const& keep, error_code& ec)
    {
        auto range = ranges.begin();
        std::string const* last = nullptr;
        // The previous entry is adjacent in the other copy.
        std::vector<char> follows(a.entries.size());
        for (std::size_t i = 0; i != a.entries.size(); ++i) {
            auto const& e = a.entries[i];
            follows[i] = last != nullptr ? 1 : 0;
            for (; range != ranges.end() && range->ends_before(e.key); ++range)
                follows[i] = 0;
            if (range == ranges.end() || e.key < range->from || (last && e.key <= *last) ||
                (!a.until.empty() && e.key >= a.until)) {
                ec = errc::malformed;
                return;
            }
            last = &e.key;
        }
        bool const are_heads = stage_ == heads;
        std::vector<char> known(a.entries.size());
        std::vector<std::string> undecided;
        std::size_t at = 0;
        if (stage_ != lost && !known.empty())
            read(
                ranges,
                [&](repair_item const& mine) {
                    while (at != known.size() && a.entries[at].key < mine.key)
                        ++at;
                    if (at == known.size())
                        return false;
                    auto const& e = a.entries[at];
                    if (e.key != mine.key || e.version > mine.version)
                        return true;
                    known[at] = 1;
                    if (e.version == mine.version &&
                        (are_heads ? e.digest : detail::digest_of(e.bytes)) !=
                            detail::digest_of(mine.bytes))
                        undecided.push_back(e.key);
                    return true;
                },
                ec);
        if (ec)
            return;
        for (auto& key : undecided)
            if (++report_.undecided <= 64)
                report_.undecided_keys.push_back(std::move(key));
        for (std::size_t i = 0; i != known.size(); ++i) {
            if (known[i])
                continue;
            auto const& e = a.entries[i];
            if (!are_heads) {
                ++report_.items;
                keep({e.key, e.version, e.bytes});
            } else if (follows[i] && !known[i - 1]) {
                wanted_[items].back().to = e.key + '\0';
            } else {
                wanted_[items].push_back({e.key, e.key + '\0'});
            }
        }
    }

    repair_copy* mine_;
    repair_options options_;
    /// The ranges that each stage must request, in ascending order.
    std::array<std::vector<key_range>, stages> wanted_;
    std::size_t stage_ = 0, asked_ = 0; ///< The open question's stage and ranges; 0 ranges if none.
    std::uint64_t moved_ = 0;
    repair_report report_;
};

} // namespace perdure

#endif
