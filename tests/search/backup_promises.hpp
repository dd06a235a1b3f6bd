// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SEARCH_BACKUP_PROMISES_HPP
#define PERDURE_TESTS_SEARCH_BACKUP_PROMISES_HPP

#include "search/cluster.hpp"
#include "search/ledger.hpp"
#include "search/run.hpp"
#include <perdure/backup/backup_options.hpp>
#include <perdure/backup/restore_backup.hpp>
#include <perdure/simulation/disk_files.hpp>
#include <perdure/snapshot/memory_backend.hpp>

#include <algorithm>
#include <cstdint>
#include <functional>
#include <iterator>
#include <map>
#include <memory>
#include <string>

namespace search {

/// All that the statuses of a backup have promised, under any leader.
class backup_promises {
public:
    bool may_shorten = false; ///< The storage was full.

    void add(perdure::backup_status const& s)
    {
        if (s.last != 0)
            ranges_[s.first] = s;
    }
    /// The records up to `at` were committed by this time, as their sender saw it.
    void add_time(std::uint64_t unix_ms, perdure::position at) { times_[unix_ms] = at; }

    /// A state of this history had so many commands at that position.
    void add_length(perdure::position at, std::uint64_t length) { lengths_[at] = length; }

    /// Opens the files of a restore, compares the state with the model, and returns it.
    using open_function = std::function<books(file_set const&)>;

    /// Restores to a promised position or time, while the cluster and its backup continue.
    /// @param sent_ms  when clients first sent their commands
    void check(cluster& c, std::shared_ptr<perdure::memory_objects> const& objects,
               perdure::backup_options const& options, perdure::restore_point to,
               random_stream& random, open_function const& open,
               std::map<command_id, std::uint64_t> const& sent_ms = {}) const
    {
        if (ranges_.empty())
            return;
        auto const promise =
            std::next(ranges_.begin(), static_cast<std::ptrdiff_t>(random.below(ranges_.size())))
                ->second;
        auto least = promise.first;
        if (random.chance(0.5)) {
            to.last = promise.first + random.below(promise.last - promise.first + 1);
            if (auto const known = lengths_.lower_bound(to.last);
                known != lengths_.end() && random.chance(0.5))
                to.last = std::min(known->first, promise.last);
            least = to.last;
        } else {
            to.last = promise.last;
            to.unix_ms =
                promise.first_unix_ms +
                random.below(1 + random.below(1 + options.unix_time_ms() - promise.first_unix_ms));
            if (auto const later = times_.upper_bound(to.unix_ms - 11); later != times_.begin())
                least = std::clamp(std::prev(later)->second, least, promise.last);
        }
        int pauses = 3;
        running_store from{perdure::memory_backend(objects), [&] {
                               if (random.chance(0.3) && pauses-- > 0)
                                   c.simulator().run_for(cluster::span(random, 500ms));
                           }};
        simulation::disk scratch;
        error_code ec;
        auto const done =
            perdure::restore_backup(from, "disk1", to, 1, ec, simulation::disk_files(scratch));
        bool const may_be_gone =
            may_shorten || options.keep_bytes != perdure::backup_options().keep_bytes ||
            std::chrono::milliseconds(options.unix_time_ms() - promise.first_unix_ms) >=
                options.keep_for;
        if (ec == errc::no_snapshot && may_be_gone)
            return;
        require(!ec && done.damaged.empty() && done.records.last >= least &&
                    done.records.last <= to.last && done.unix_ms <= to.unix_ms,
                "a restore breaks the promise of a status; ", ec, ", at ", done.records.last,
                " for ", least, " to ", to.last, ", and at the time ", done.unix_ms, " for ",
                to.unix_ms, "; damaged objects: ", done.damaged.size());
        file_set files;
        for (auto const& path : scratch.paths())
            files.emplace(path, scratch.contents(path));
        auto const state = open(files);
        check_length(done.records.last, state.history.size());
        for (auto const id : state.history)
            require(!sent_ms.contains(id) || sent_ms.at(id) <= to.unix_ms,
                    "a restore has a command that was sent after its time; command ", id);
        reached("promised restores");
    }

private:
    /// Each position between two states has at most one command.
    void check_length(perdure::position at, std::uint64_t length) const
    {
        for (auto const& [other, its] : lengths_)
            require(other <= at ? its <= length && length - its <= at - other
                                : length <= its && its - length <= other - at,
                    "a restored state is not that of its position; ", length, " commands at ", at,
                    ", but ", its, " at ", other);
    }

    /// Takes no lock, and lets time pass before reads.
    struct running_store : perdure::memory_backend {
        std::function<void()> pause;

        static void open(error_code& ec) { ec = {}; }
        object find(std::string const& name, error_code& ec) const
        {
            pause();
            return memory_backend::find(name, ec);
        }
    };

    std::map<perdure::position, perdure::backup_status> ranges_; ///< By their first positions.
    std::map<std::uint64_t, perdure::position> times_;
    std::map<perdure::position, std::uint64_t> lengths_;
};

} // namespace search

#endif
