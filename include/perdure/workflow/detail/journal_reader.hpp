// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_DETAIL_JOURNAL_READER_HPP
#define PERDURE_WORKFLOW_DETAIL_JOURNAL_READER_HPP

#include <perdure/workflow/detail/journal.hpp>
#include <perdure/workflow/detail/signal_backlog.hpp>

#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure::detail {

/* One coroutine's view of its journal: the entries by their places, and the signals that no
 * `co_await` has taken. It reads a signal of the backlog only when a wait may want it.
 */
class journal_reader {
public:
    /// Whether a signal has the type that a wait expects.
    using type_check = bool (*)(workflow_entry const&);

    explicit journal_reader(workflow_journal const& j)
        : journal_(&j), first_(j.backlog ? j.backlog->end_place() : 1)
    {
    }

    /// The name of a wait for signals of this name.
    static std::string wait_for(std::string const& signal) { return std::string(prefix) + signal; }

    /// The place of `entries[index]`.
    entry_place place_of(std::size_t index) const noexcept { return first_ + index; }
    workflow_entry const& entry(entry_place place) const
    {
        return place < first_ ? from_backlog_.at(place) : journal_->entries[place - first_];
    }
    /// The number of entries that a replay reads.
    std::size_t length() const noexcept { return from_backlog_.size() + journal_->entries.size(); }

    /// The place of the last entry that ends a step or a sleep, or 0.
    entry_place last_step() const noexcept
    {
        for (auto i = journal_->entries.size(); i != 0; --i)
            if (journal_->entries[i - 1].what == workflow_entry::kind::step)
                return place_of(i - 1);
        return 0;
    }

    void add_signal(std::string const& wait, entry_place place) { untaken_[wait].insert(place); }
    void take_signal(std::string const& wait, entry_place place) { untaken_[wait].erase(place); }
    /// By the names of their waits. It lacks the unread part of the backlog.
    std::map<std::string, std::set<entry_place>> const& untaken() const noexcept
    {
        return untaken_;
    }

    /// The first signal that this wait can take, or 0.
    entry_place find_signal(std::string const& wait, type_check fits)
    {
        auto const& places = untaken_[wait];
        for (entry_place last = 0;;) {
            auto next = places.upper_bound(last);
            if ((next == places.end() || *next >= first_) && read_backlog(wait))
                next = places.upper_bound(last);
            if (next == places.end())
                return 0;
            last = *next;
            if (fits(entry(last)))
                return last;
        }
    }

    /// For continue-as-new, after all entries. Sets `heard` to the number of signals of each name
    /// up to the last one that was taken, and returns the untaken ones among these.
    std::vector<workflow_entry> skipped(std::map<std::string, std::uint32_t>& heard) const
    {
        std::set<entry_place> places;
        for (auto const& [wait, some] : untaken_)
            places.insert(some.begin(), some.end());
        auto const count = [&](entry_place place, workflow_entry const& e) {
            if (e.what == workflow_entry::kind::signal && !places.contains(place))
                heard[e.name] = e.number + 1;
        };
        for (auto const& [place, e] : from_backlog_)
            count(place, e);
        for (std::size_t i = 0; i != journal_->entries.size(); ++i)
            count(place_of(i), journal_->entries[i]);

        std::vector<workflow_entry> found;
        std::map<std::string, std::uint32_t> numbers;
        for (auto const place : places) {
            auto const& e = entry(place);
            if (auto const h = heard.find(e.name); h != heard.end() && e.number < h->second)
                found.emplace_back(e).number = numbers[e.name]++;
        }
        return found;
    }

private:
    static constexpr std::string_view prefix = "signal ";

    /// Reads the backlog's next signal for this wait. Returns false if there is none.
    bool read_backlog(std::string const& wait)
    {
        if (!journal_->backlog)
            return false;
        auto const name = wait.substr(prefix.size());
        auto& number = next_numbers_[name];
        if (number == journal_->backlog->count(name))
            return false;
        add_signal(wait, from_backlog_.insert(journal_->backlog->get(name, number++)).first->first);
        return true;
    }

    workflow_journal const* journal_;
    entry_place first_; ///< Of the entries after the backlog.
    std::map<std::string, std::set<entry_place>> untaken_;
    std::map<entry_place, workflow_entry> from_backlog_;
    std::map<std::string, std::uint32_t> next_numbers_; ///< In the backlog, by name.
};

} // namespace perdure::detail

#endif
