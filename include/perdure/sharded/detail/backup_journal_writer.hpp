// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_BACKUP_JOURNAL_WRITER_HPP
#define PERDURE_SHARDED_DETAIL_BACKUP_JOURNAL_WRITER_HPP

#include <perdure/backup/detail/backup_storage.hpp>
#include <perdure/backup/detail/backup_tail.hpp>
#include <perdure/error.hpp>
#include <perdure/sharded/detail/backup_index.hpp>
#include <perdure/sharded/detail/backup_journal.hpp>
#include <perdure/sharded/detail/backup_journal_head.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Stores one node's journal. It blocks, and needs a successor after an error.
 *
 * A new object also repeats the runs of small earlier ones, and replaces those. So a journal has few
 * objects, and a slow shard pins none, without any further request that writes.
 *
 * Invariant: a run goes only after its shard's storage has those records, or has no use for them.
 */
class backup_journal_writer {
public:
    /// The contents of the next object.
    struct batch {
        std::map<std::uint32_t, backup_tail> tails{}; ///< By shard.
        /// Runs of other shards that are needless, together with all earlier ones of their group.
        std::vector<backup_run> needless{};
        /// If set, the writer first checks that its cluster still owns the prefix.
        std::unique_ptr<backup_storage> index{};
        std::uint64_t every_ms = 0, now_ms = 0, salt = 0;
    };
    struct result {
        /// Other nodes can read the journal while it is written, as a new leader must.
        bool is_readable = false;
        shard_runs orphans{}; ///< The runs that belong to none of the tails.
        bool has_runs = false;
    };

    backup_journal_writer(std::unique_ptr<backup_storage> storage, backup_index::journal name,
                          std::uint32_t shards)
        : storage_(std::move(storage)), name_(name), shards_(shards)
    {
    }

    /// See backup_storage::leave.
    bool leave() { return storage_->leave(); }

    /// The first batch needs an index.
    result write(batch b, error_code& ec)
    {
        auto const own = owners_of(b);
        if (b.index && !own.empty())
            if (auto const listed = objects_of(*b.index, ec); !ec)
                ec = backup_index::of(listed).refusal(own.back());
        if (!ec && !std::exchange(is_open_, true))
            open(ec);
        journal_head head{b.every_ms};
        if (!ec)
            add_tails(head, b, ec);
        if (ec)
            return {};
        result r{storage_->lists_unlocked(), drop_needless(b)};
        repeat_small_objects(head.runs);

        std::ranges::stable_sort(head.runs, {}, &backup_run::shard);
        auto bytes = head.encode();
        for (auto const& run : head.runs)
            bytes.insert(bytes.end(), run.bytes->begin(), run.bytes->end());
        storage_->expect_removal(replaced_);
        storage_->put(backup_journal::name_of(++number_), bytes, ec);
        if (!ec && b.index) // Only now, because a restore expects what the index names.
            backup_index::enter(*b.index, own, name_, ec);
        if (ec)
            return {};
        journal_.watermarks = std::move(head.watermarks);
        journal_.objects[number_] = std::move(head.runs);
        r.has_runs = journal_.has_runs();
        error_code later; // The next write tries again, and the shards report such a fault.
        auto const gone = storage_->remove(replaced_, later);
        replaced_.erase(replaced_.begin(), replaced_.begin() + static_cast<std::ptrdiff_t>(gone));
        return r;
    }

private:
    std::vector<backup_index::owner> owners_of(batch const& b) const
    {
        std::set<std::uint32_t> histories;
        for (auto const& [shard, tail] : b.tails)
            histories.insert(tail.history);
        std::vector<backup_index::owner> own;
        own.reserve(histories.size());
        for (auto const history : histories)
            own.push_back({name_.cluster, shards_, history});
        return own;
    }

    void open(error_code& ec)
    {
        auto const listed = storage_->open(ec);
        if (ec)
            return;
        journal_ = backup_journal::read(
            *storage_, [](std::uint32_t) { return true; }, ec);
        if (ec == condition::corruption) // No reader can use such an object.
            ec = {};
        for (auto const& o : listed)
            if (auto const number = backup_journal::number_of(o); number != 0) {
                number_ = (std::max)(number_, number);
                journal_.objects.try_emplace(number);
            }
    }

    /// The watermarks of other shards stay, because their new leaders may not have written yet.
    /// Those after the present go, because the clock was wrong then.
    void add_tails(journal_head& head, batch& b, error_code& ec) const
    {
        head.watermarks = journal_.watermarks;
        std::erase_if(head.watermarks, [&b](auto const& w) { return w.second.unix_ms > b.now_ms; });
        for (auto& [shard, tail] : b.tails) {
            head.watermarks[shard] = {tail.group, tail.last, tail.unix_ms};
            auto& part = tail.fresh;
            if (ec || part.positions.empty())
                continue;
            // The key of a part also depends on its group and its position, so one salt serves all.
            part.seal({tail.group, 0}, tail.keys.get(), b.salt, ec);
            auto const size = part.bytes.size();
            head.runs.push_back({shard, tail.history, tail.group, part.positions, size,
                                 std::make_shared<std::vector<std::byte>>(std::move(part.bytes))});
        }
    }

    /// Returns the orphans.
    shard_runs drop_needless(batch const& b)
    {
        backup_journal orphans;
        auto const is_needless = [&](backup_run const& r) {
            if (auto const tail = b.tails.find(r.shard); tail != b.tails.end() &&
                                                         tail->second.group == r.group &&
                                                         tail->second.history == r.history)
                return r.records.last <= tail->second.stored;
            if (std::ranges::any_of(b.needless, [&r](auto const& n) {
                    return n.group == r.group && n.history == r.history &&
                           r.records.last <= n.records.last;
                }))
                return true;
            orphans.objects[0].push_back(r);
            return false;
        };
        for (auto& [number, runs] : journal_.objects)
            std::erase_if(runs, is_needless);
        shard_runs by_shard;
        orphans.add_runs(by_shard);
        return by_shard;
    }

    /// An object is repeated only in one that is half as large again, so a run is sent only a few times.
    void repeat_small_objects(std::vector<backup_run>& runs)
    {
        constexpr std::uint64_t repeated_max = 1U << 20;
        auto const bytes_of = [](std::vector<backup_run> const& all) {
            std::uint64_t bytes = 0;
            for (auto const& r : all)
                bytes += r.size;
            return bytes;
        };
        std::set<std::pair<std::uint64_t, std::uint64_t>> by_size;
        for (auto const& [number, needed] : journal_.objects)
            by_size.emplace(bytes_of(needed), number);
        auto const fresh = bytes_of(runs);
        std::uint64_t repeated = 0;
        for (auto const& [bytes, number] : by_size) {
            if (bytes > 2 * (fresh + repeated) || repeated + bytes > repeated_max)
                break;
            repeated += bytes;
            auto const old = journal_.objects.extract(number);
            runs.insert(runs.end(), old.mapped().begin(), old.mapped().end());
            replaced_.push_back(backup_journal::name_of(number));
        }
    }

    std::unique_ptr<backup_storage> storage_;
    backup_index::journal name_;
    std::uint32_t shards_;
    bool is_open_ = false;
    backup_journal journal_;            ///< With only the runs that are still needed.
    std::uint64_t number_ = 0;          ///< Of the newest object.
    std::vector<std::string> replaced_; ///< The objects to remove.
};

} // namespace perdure::detail

#endif
