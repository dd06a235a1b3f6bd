// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_DETAIL_ENDED_IDS_HPP
#define PERDURE_WORKFLOW_DETAIL_ENDED_IDS_HPP

#include <perdure/bytes/hash.hpp>
#include <perdure/detail/invariant.hpp>
#include <perdure/durable/archive_command_codec.hpp>
#include <perdure/workflow/detail/journal.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Format 1 only: the hashes of ids that have ended, so that none starts again when its result is forgotten.
 *
 * In that format, the state forgets an id with its result. So the process that runs the workflows first writes the ids as
 * signals to a journal without a coroutine. The upgrade to format 2 moves them into the state.
 *
 * Invariants:
 *   1. the hashes are sorted;
 *   2. a command writes at least one id.
 */
class ended_ids {
public:
    /// Of the journal.
    static std::string const& journal_id()
    {
        static std::string const id(ended_ids_journal);
        return id;
    }

    /// Whether a workflow of this id has ended, or is none.
    bool contains(std::string const& id) const
    {
        return std::binary_search(hashes_.begin(), hashes_.end(), hash(id)) || id == journal_id();
    }

    /// Reads the new entries of its journal.
    ended_ids& updated(workflow_journals const& all)
    {
        auto const at = all.living().find(journal_id());
        if (at == all.living().end() ||
            (at->second.round == round_ && at->second.entries.size() == read_))
            return *this;
        auto const& j = at->second;
        if (std::exchange(round_, j.round) != j.round || read_ > j.entries.size()) {
            hashes_.clear();
            read_ = 0;
        }
        auto const old = static_cast<std::ptrdiff_t>(hashes_.size());
        for (; read_ != j.entries.size(); ++read_)
            if (auto const some = codec::decode(j.entries[read_].result))
                hashes_.insert(hashes_.end(), some->begin(), some->end());
        std::sort(hashes_.begin() + old, hashes_.end());
        std::inplace_merge(hashes_.begin(), hashes_.begin() + old, hashes_.end());
        PERDURE_COSTLY_ASSERT(std::ranges::is_sorted(hashes_));
        return *this;
    }

    /// How many of the oldest ended ids are stored.
    std::size_t written(std::deque<std::string> const& ended) const
    {
        std::size_t n = 0;
        while (n != ended.size() && contains(ended[n]))
            ++n;
        return n;
    }

    /** The command that writes down all but the last `kept`; or that forgets the older half, if there are more than twice `limit`.
     *
     *  @param journal  as it is; null if there is none yet
     *  @returns        false if it is not time for either
     */
    bool next(workflow_command& c, workflow_journal const* journal,
              std::deque<std::string> const& ended, std::uint64_t kept, std::uint64_t limit) const
    {
        using kind = workflow_command::kind;
        c.id = journal_id();
        if (journal && journal->entries.size() > 1 && hashes_.size() / 2 > limit) {
            c.what = kind::again;
            c.round = journal->round;
            c.journal.function = function;
            c.heard[function] = static_cast<std::uint32_t>(journal->entries.size() / 2);
            return true;
        }
        auto const first = written(ended);
        if (ended.size() - first < kept ||
            ended.size() - first - kept < std::clamp<std::uint64_t>(kept / 8, 64, ids_at_once))
            return false;
        BOOST_ASSERT(at_once_ != 0);
        auto const last = (std::min<std::uint64_t>)(ended.size() - kept, first + at_once_);
        std::vector<std::uint64_t> some;
        for (auto i = first; i != last; ++i)
            some.push_back(hash(ended[i]));
        workflow_entry e{.what = workflow_entry::kind::signal, .name = function};
        e.result = codec::encode(some);
        c.what = journal ? kind::add : kind::begin;
        if (journal) {
            c.entry = std::move(e);
        } else {
            c.journal.function = function;
            c.journal.entries.push_back(std::move(e));
        }
        return true;
    }

    /// The last command was too large for the log. No result is forgotten until one fits.
    void write_fewer() noexcept { at_once_ = (at_once_ + 1) / 2; }

private:
    using codec = archive_command_codec<std::vector<std::uint64_t>>;
    static constexpr std::uint64_t ids_at_once = 4096; ///< One record holds them.
    static constexpr char const* function = "ids of workflows that ended";

    static std::uint64_t hash(std::string const& id) { return xxh3_64(id.data(), id.size()); }

    std::vector<std::uint64_t> hashes_; ///< Sorted.
    std::uint32_t round_ = 0;
    std::size_t read_ = 0; ///< Entries of the journal.
    std::uint64_t at_once_ = ids_at_once;
};

} // namespace perdure::detail

#endif
