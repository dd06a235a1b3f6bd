// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_NODE_BACKUP_HPP
#define PERDURE_SHARDED_DETAIL_NODE_BACKUP_HPP

#include <perdure/backup/backup_options.hpp>
#include <perdure/backup/detail/backup_engine.hpp>
#include <perdure/detail/new_shared.hpp>
#include <perdure/durable/detail/problem_list.hpp>
#include <perdure/durable/detail/thrown.hpp>
#include <perdure/error.hpp>
#include <perdure/sharded/detail/shard_backups.hpp>
#include <perdure/sharded/detail/watermark_store.hpp>
#include <perdure/sharded/detail/watermarks.hpp>
#include <perdure/time.hpp>
#include <perdure/world/detail/ask.hpp>
#include <perdure/world/detail/attached.hpp>
#include <perdure/world/detail/call_cancellation.hpp>
#include <perdure/world/detail/driver.hpp>
#include <perdure/world/detail/owned_engine.hpp>
#include <perdure/world/detail/run_on.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <exception>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>

namespace perdure::detail {

/* Gives each copy of a node the backup of a group's member, and stores the watermarks of those that
 * send.
 *
 * Invariants:
 * 1. A node writes nothing until a shard's storage has accepted its group. So a drill on the old
 *    prefix leaves no trace.
 * 2. One write of watermarks is in flight at a time, and the shards never wait for it.
 */
template <class World>
class node_backup final : public shard_backups, public driver<node_backup<World>, World> {
    using base = driver<node_backup, World>;
    using base::executor_, base::on_loop, base::world_;
    using writer = watermark_store::writer;

public:
    node_backup(World const& world, shard_connector connect, backup_options options)
        : base(world), connect_(std::move(connect)), options_(std::move(options))
    {
    }
    node_backup(node_backup const&) = delete;
    node_backup& operator=(node_backup const&) = delete;
    ~node_backup() override { stop_writing(); }

    std::map<std::uint32_t, backup_status> status() const override
    {
        std::map<std::uint32_t, backup_status> all;
        for (auto const& [shard, backup] : all_)
            all[shard] = backup->status();
        return all;
    }

    void on_copy(std::uint32_t shard, std::uint32_t shards,
                 std::shared_ptr<state_engine> const& state) override
    {
        all_.erase(shard);
        if (all_.empty())
            stop_writing();
        if (!state)
            return;
        shards_ = shards;
        storage_factory storage = [connect = connect_, name = backup_name(shard, shards)] {
            return connect(name);
        };
        auto own = options_;
        auto const& made = all_[shard] =
            make_backup_engine(world_, state, storage, own, &lane_of(shard));
        made->open(make_waiting<>([](error_code) {}, made->executor())); // The copy lists errors.
    }

    node_backup_status step(member_id self, std::uint64_t cluster) override
    {
        auto const now = world_.now();
        if (!is_writing_ && now >= next_look_ && is_due(now)) {
            is_writing_ = true;
            due_since_ = due_since_.value_or(now);
            // A node's step must not call the program, which `connect_` does.
            run_on(executor_, on_loop([this, self, cluster] { write(self, cluster); }));
        }
        node_backup_status s{.every = options_.every};
        for (auto const& [shard, backup] : all_)
            s.age = (std::max)(s.age, backup->status().age);
        if (due_since_ && now - *due_since_ > idle_interval)
            s.problem = make_problem(problem_kind::backup_failed,
                                     "cannot store how far its backup has come",
                                     "check the backup's storage, and the rights to its prefixes "
                                     "cluster/ and node-",
                                     failure_);
        return s;
    }

private:
    static constexpr std::chrono::seconds busy_interval{10}, idle_interval{60};

    /// A lane runs one job at a time, so it needs one thread and one connection. A cluster with many
    /// shards gets more lanes, so that each shard still has its turn in about a second.
    World const& lane_of(std::uint32_t shard)
    {
        constexpr std::uint32_t lanes_min = 8, shards_in_lane = 16;
        auto const lane = shard % (std::max)(lanes_min, shards_ / shards_in_lane);
        if (!lanes_.contains(lane))
            lanes_.emplace(lane, world_.apart());
        return lanes_.at(lane);
    }

    watermarks present() const
    {
        watermarks all{static_cast<std::uint64_t>(options_.every / std::chrono::milliseconds(1))};
        for (auto const& [shard, backup] : all_)
            if (auto const r = backup->reached())
                all.shards[shard] = {r->group, r->last, r->unix_ms};
        return all;
    }

    bool is_due(time_point now)
    {
        auto const all = present().shards;
        auto const is_news = [this](auto const& w) {
            auto const before = written_.find(w.first);
            return before == written_.end() || before->second.last != w.second.last;
        };
        if (all.empty())
            due_since_.reset();
        return !all.empty() &&
               (std::ranges::any_of(all, is_news) || now - written_at_ >= idle_interval);
    }

    void write(member_id self, std::uint64_t cluster)
    {
        auto const all = present();
        if (all.shards.empty()) {
            is_writing_ = false;
            return;
        }
        try {
            if (!writer_)
                connect(watermark_store::node_entry(self, cluster));
        } catch (...) {
            return on_failure(code_of(std::current_exception(), errc::unavailable));
        }
        apart_.file_job([to = writer_, all, now_ms = options_.unix_time_ms()](
                            any_files&, error_code& ec) { to->write(all, now_ms, ec); },
                        on_loop([this, shards = all.shards, began = world_.now()](error_code ec) {
                            if (ec)
                                return on_failure(ec);
                            is_writing_ = false;
                            written_ = shards;
                            written_at_ = began;
                            next_look_ = began + busy_interval;
                            due_since_.reset();
                            failure_ = {};
                        }));
    }

    void connect(std::string const& entry)
    {
        auto index = connect_(watermark_store::index_name), own = connect_(entry + '/');
        cancellation_ = call_cancellation::make();
        index->obey(cancellation_);
        own->obey(cancellation_);
        writer_ = std::make_shared<writer>(std::move(index), std::move(own), entry, shards_);
    }

    /// New nodes take the index from each other, so their pauses differ.
    void on_failure(error_code const& ec)
    {
        is_writing_ = false;
        failure_ = ec;
        next_look_ = world_.now() + std::chrono::milliseconds(500 + world_.entropy() % 4000);
        release_writer();
    }

    /// A closed node must hold no lock. A client that may call the program must not outlive it.
    void stop_writing()
    {
        cancellation_.cancel();
        due_since_.reset();
        if (writer_ && loop_.get() && writer_->leave())
            release_writer();
        writer_ = nullptr;
    }

    /// Releasing the lock blocks.
    void release_writer()
    {
        if (writer_)
            apart_.file_job(
                [last = std::move(writer_)](any_files&, error_code&) mutable { last = nullptr; },
                [](error_code) {});
    }

    shard_connector connect_;
    backup_options options_;
    std::uint32_t shards_ = 0;
    std::map<std::uint32_t, World> lanes_;
    std::map<std::uint32_t, owned_engine<backup_engine>> all_;

    World apart_ = world_.apart();
    attached<bool> loop_{executor_, true}; ///< Shows whether the loop still exists.
    call_cancellation cancellation_;       ///< Of the writer.
    std::shared_ptr<writer> writer_;       ///< Only jobs use it.
    std::map<std::uint32_t, watermark> written_;
    time_point written_at_{};
    time_point next_look_ = (time_point::min)();
    std::optional<time_point> due_since_; ///< Unless the last write has succeeded.
    error_code failure_;
    bool is_writing_ = false;
};

template <class World>
std::shared_ptr<shard_backups> make_shard_backups(World const& world, shard_connector connect,
                                                  backup_options& options)
{
    return new_shared<node_backup<World>>(world, std::move(connect), checked(std::move(options)));
}

} // namespace perdure::detail

#endif
