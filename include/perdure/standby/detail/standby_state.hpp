// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_DETAIL_STANDBY_STATE_HPP
#define PERDURE_STANDBY_DETAIL_STANDBY_STATE_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/durable/detail/disk_log.hpp>
#include <perdure/durable/detail/state_engine.hpp>
#include <perdure/error.hpp>
#include <perdure/standby/options.hpp>

#include <cstddef>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

template <class World>
class standby_core;

/// The durable state of a standby. A closed engine cannot be opened again, so each change to the files ends with a new engine.
///
/// Invariants:
///   1. only an open state takes records;
///   2. each append completes once, and last() only grows while the state is open.
template <class World>
class standby_state {
public:
    standby_state(standby_core<World>& core, durable_types types)
        : core_(core), types_(std::move(types))
    {
        make_engine();
    }

    std::shared_ptr<state_engine> const& engine() const noexcept { return engine_; }
    bool is_open() const noexcept { return open_; }
    /// The last record that was applied.
    position last() const noexcept { return open_ ? last_ : 0; }
    /// After promotion the state logs its own commands, which last() does not count.
    position last_logged() const { return disk().records().next_position() - 1; }
    wal_format::log_id log() const noexcept { return open_ ? log_ : wal_format::log_id(); }
    /// Whether its snapshots may hold effects of later records.
    bool is_fuzzy() const noexcept { return types_.snapshots_may_be_ahead; }

    /// Makes the directory absolute. The working directory may have changed since construction.
    void fix_directory()
    {
        core_.options.directory = absolute_directory();
        if (engine_->directory() != core_.options.directory)
            renew();
    }

    /// Calls `then(error_code, durable_report)`.
    template <class F>
    void open(F then)
    {
        engine_->open(make_arriving<durable_report>(
            core_.on_loop([this, then](error_code ec, durable_report const& report) {
                if (!ec) {
                    open_ = true;
                    last_ = last_logged();
                    log_ = disk().id();
                }
                then(ec, report);
            }),
            core_.executor()));
    }

    /// Calls `then(error_code)`, even if the standby has ended.
    template <class F>
    void close(F then)
    {
        open_ = false;
        engine_->close(make_arriving<>(std::move(then), core_.executor()));
    }

    /// Closes the state, runs the file job on its files, and passes the job's results to `then`.
    template <class Job, class F>
    void change_files(Job job, F then)
    {
        auto work = core_.on_loop([this, job = std::move(job), then = std::move(then)](error_code) {
            renew(); // Even if closing failed, the engine must release its files.
            core_.file_job(job, then);
        });
        if (open_)
            close(std::move(work));
        else
            work(error_code());
    }

    /// Logs the records together, and applies them. Calls `then(error_code, position logged, bool was_broken)`.
    /// @param owner  keeps their bytes
    template <class F>
    void append(position first, std::vector<std::span<std::byte const>> records,
                std::shared_ptr<std::vector<std::byte> const> const& owner, F then)
    {
        BOOST_ASSERT(open_);
        ++under_way_;
        disk().take(first, std::move(records), owner,
                    core_.on_loop([this, then](error_code ec, position logged) {
                        BOOST_ASSERT(under_way_ != 0);
                        BOOST_ASSERT(ec || logged >= last_);
                        --under_way_;
                        bool const was_broken = broken_.failed();
                        if (!ec)
                            last_ = logged;
                        else if (!broken_ && ec != errc::no_space)
                            broken_ = ec;
                        then(ec, logged, was_broken);
                    }));
    }
    /// No append is under way.
    bool is_idle() const noexcept { return under_way_ == 0; }
    /// Why it takes no more records, until the standby is opened anew.
    error_code broken() const noexcept { return broken_; }

private:
    disk_log<World>& disk() const { return static_cast<disk_log<World>&>(*engine_->log()); }

    std::string absolute_directory() const
    {
        auto places = core_.world().blocking_files();
        return absolute_path(places, core_.options.directory);
    }

    void make_engine()
    {
        auto storage = core_.options.storage;
        storage.directory = absolute_directory();
        engine_ = make_durable_engine(core_.world(), storage, types_, nullptr);
        engine_->follow(true);
    }
    void renew()
    {
        engine_->abandon();
        make_engine();
    }

    standby_core<World>& core_;
    durable_types types_;
    std::shared_ptr<state_engine> engine_;
    bool open_ = false;
    wal_format::log_id log_;
    position last_ = 0;
    std::size_t under_way_ = 0;
    error_code broken_;
};

} // namespace perdure::detail

#endif
