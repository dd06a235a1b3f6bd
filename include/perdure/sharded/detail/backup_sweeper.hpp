// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_BACKUP_SWEEPER_HPP
#define PERDURE_SHARDED_DETAIL_BACKUP_SWEEPER_HPP

#include <perdure/backup/detail/backup_names.hpp>
#include <perdure/backup/detail/backup_storage.hpp>
#include <perdure/backup/detail/backup_tail.hpp>
#include <perdure/detail/new_shared.hpp>
#include <perdure/error.hpp>
#include <perdure/sharded/detail/backup_index.hpp>
#include <perdure/sharded/detail/backup_journal.hpp>
#include <perdure/sharded/detail/backup_overlay.hpp>
#include <perdure/sharded/detail/checked_options.hpp>
#include <perdure/sharded/detail/shard_backups.hpp>
#include <perdure/sharded/detail/shard_map.hpp>
#include <perdure/world/detail/driver.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Finds the runs that no leader will report as stored, because their node no longer leads their shard.
 *
 * A node drops such orphans from its own journal. The journal of a node that has gone, or of an
 * earlier cluster, is removed by the leader of shard 0. It takes that journal's lock first, so two
 * such leaders do no harm. A failed attempt is only repeated later, because the shards report
 * faults of the storage.
 */
template <class World>
class backup_sweeper final : public driver<backup_sweeper<World>, World> {
    using base = driver<backup_sweeper, World>;
    using storages = std::map<std::uint32_t, std::shared_ptr<backup_storage>>;

public:
    /// The cluster, as far as it decides which journals have no writer.
    struct cluster {
        backup_index::owner owner{};
        node_ids nodes{}, nodes_with_shards{};
    };

    /// @param jobs  runs the blocking work
    backup_sweeper(World const& world, World jobs, shard_connector connect, std::uint32_t shards)
        : base(world), jobs_(std::move(jobs)), connect_(std::move(connect)), shards_(shards)
    {
    }

    /// The last runs of the orphans that may go.
    std::vector<backup_run> take_needless() { return std::exchange(needless_, {}); }

    void judge_orphans(shard_runs orphans)
    {
        step([&] {
            auto of_shards = connect_shards(orphans);
            job(
                [all = std::move(of_shards), orphans = std::move(orphans)](error_code&) {
                    std::vector<backup_run> needless;
                    for (auto const& [shard, storage] : all)
                        if (auto const& runs = orphans.at(shard); !has_use(*storage, runs))
                            add_last_runs(needless, runs);
                    return needless;
                },
                [this](std::vector<backup_run> needless) { needless_ = std::move(needless); });
        });
    }

    /// Looks at the next journal without a writer, and removes it if no restore needs it.
    void sweep(cluster const& own)
    {
        step([&] {
            job([index = connect(backup_index::storage_name)](
                    error_code& ec) { return backup_index::of(objects_of(*index, ec)); },
                [this, own](backup_index const& index) { choose(index, own); });
        });
    }

    bool is_busy() const noexcept { return jobs_in_flight_ != 0; }

private:
    /// The program's function that connects may throw.
    template <class F>
    static void step(F const& f)
    try {
        f();
    } catch (...) {
        // The shards report that.
    }

    template <class Work, class F>
    void job(Work work, F then)
    {
        jobs_.file_job(
            [work = std::move(work)](any_files&, error_code& ec) mutable {
                auto const last_owner = std::move(work); // Releasing a lock blocks.
                return last_owner(ec);
            },
            this->on_loop([this, then](error_code ec, auto result) {
                --jobs_in_flight_;
                if (!ec)
                    step([&] { then(std::move(result)); });
            }));
        ++jobs_in_flight_;
    }

    std::shared_ptr<backup_storage> connect(std::string const& name) { return connect_(name); }
    storages connect_shards(auto const& by_shard)
    {
        storages all;
        for (auto const& [shard, ignored] : by_shard)
            all[shard] = connect(backup_name(shard, shards_));
        return all;
    }

    static void add_last_runs(std::vector<backup_run>& to, std::vector<backup_run> const& runs)
    {
        for (auto const& r : runs)
            if (to.empty() || to.back().group != r.group || to.back().history != r.history)
                to.push_back(r);
            else if (r.records.last > to.back().records.last)
                to.back() = r;
    }

    /// True if that is unknown. A storage without objects may only be away.
    static bool has_use(backup_storage& storage, std::vector<backup_run> const& runs)
    {
        error_code ec;
        bool unsure = false;
        auto const listed = storage.list(ec);
        return ec || listed.empty() || !useful_pieces(storage, listed, runs, unsure, ec).empty() ||
               ec || unsure;
    }
    static bool has_history_of(backup_storage& storage, std::uint64_t group)
    {
        error_code ec;
        auto const histories = backup_names::by_history(storage.list(ec));
        return ec || histories.empty() || std::ranges::any_of(histories, [group](auto const& h) {
                   return is_owned_by(h.second, group);
               });
    }

    /// A journal without a writer.
    struct candidate {
        backup_index::journal name{};
        bool is_of_ancestor = false;
        std::vector<std::string> entries{}; ///< These leave the index together with it.
    };

    void choose(backup_index const& index, cluster const& own)
    {
        if (index.refusal(own.owner))
            return;
        std::vector<candidate> all;
        for (auto const& j : index.journals) {
            candidate c{j, j.cluster != own.owner.cluster};
            // A node that returns meanwhile would not notice at once that its entry has gone.
            if (c.is_of_ancestor || !has_node(own.nodes, j.node))
                c.entries.push_back(j.name());
            bool const is_last =
                std::ranges::count(index.journals, j.cluster, &backup_index::journal::cluster) == 1;
            bool has_our_shards = false;
            for (auto const& o : index.owners)
                if (o.cluster == j.cluster && o.shards == shards_) {
                    has_our_shards = true;
                    if (c.is_of_ancestor && is_last)
                        c.entries.push_back(o.name());
                }
            if (has_our_shards && (c.is_of_ancestor || !has_node(own.nodes_with_shards, j.node)))
                all.push_back(std::move(c));
        }
        if (all.empty())
            return;
        auto const& next = all[turn_++ % all.size()];
        job(
            [storage = connect(next.name.storage_name())](error_code& ec) {
                auto journal = backup_journal::read(
                    *storage, [](auto) { return false; }, ec);
                if (ec == condition::corruption) // Such an object would stop restores for ever.
                    ec = {};
                return journal;
            },
            [this, next](backup_journal journal) {
                remove_unless_needed(next, std::move(journal));
            });
    }

    /// An ancestor's watermarks say how far its history has come, so they stay as long as that does.
    void remove_unless_needed(candidate const& c, backup_journal journal)
    {
        if (journal.objects.empty() && c.entries.empty())
            return;
        shard_runs runs;
        journal.add_runs(runs);
        if (c.is_of_ancestor)
            for (auto const& [shard, mark] : journal.watermarks)
                runs[shard];
        auto of_shards = connect_shards(runs);
        job(
            [c, journal = std::move(journal), runs = std::move(runs), all = std::move(of_shards),
             own = connect(c.name.storage_name()),
             index = connect(backup_index::storage_name)](error_code& ec) {
                for (auto const& [shard, storage] : all) {
                    auto const mark = journal.watermarks.find(shard);
                    if (c.is_of_ancestor && mark != journal.watermarks.end()
                            ? has_history_of(*storage, mark->second.group)
                            : has_use(*storage, runs.at(shard)))
                        return false;
                }
                std::vector<std::string> names;
                for (auto const& o : own->open(ec))
                    if (auto const number = backup_journal::number_of(o); number != 0) {
                        if (!journal.objects.contains(number)) // Its node has returned.
                            return false;
                        names.push_back(o.name);
                    }
                if (!ec)
                    own->remove(names, ec);
                if (!ec && !c.entries.empty())
                    index->open(ec);
                if (!ec && !c.entries.empty())
                    index->remove(c.entries, ec);
                return true;
            },
            [](bool) {});
    }

    World jobs_;
    shard_connector connect_;
    std::uint32_t shards_;
    std::vector<backup_run> needless_;
    std::size_t turn_ = 0;
    int jobs_in_flight_ = 0;
};

} // namespace perdure::detail

#endif
