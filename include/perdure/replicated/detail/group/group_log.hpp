// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_GROUP_LOG_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_GROUP_LOG_HPP

#include <perdure/durable/detail/commands/command_limit.hpp>
#include <perdure/durable/detail/log/command_log.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/detail/group/group_runner.hpp>
#include <perdure/replicated/detail/group/ignored_options.hpp>
#include <perdure/replicated/detail/group/log/backup_feed.hpp>
#include <perdure/replicated/detail/group/log/committed_commands.hpp>
#include <perdure/replicated/detail/group/member_opener.hpp>
#include <perdure/replicated/detail/group/member_parts.hpp>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

/// A member of a group as the command_log of its state. It passes all calls on to the group_core.
template <class World>
class group_log final : public command_log, private member_log {
public:
    group_log(std::shared_ptr<group_runner<World>> runner, ignored_options ignored)
        : runner_(std::move(runner)), ignored_(std::move(ignored))
    {
    }

    std::unique_ptr<log_opener> open(log_opener::context c) override
    {
        return std::make_unique<member_opener<World>>(std::move(c), runner_, std::move(ignored_));
    }
    member_log* member() noexcept override { return this; }
    disk_log<any_world>* disk() noexcept override { return nullptr; }
    void attach(member_state& state) override { parts_.owner = &state; }

    // -- commands and reads

    log_rules rules(session_options const& own) const override
    {
        return {.sessions = core_.settings().sessions(own),
                .allows_stamps = !negotiated_versions() || negotiated_versions()->stamps,
                .waits_for_others = true,
                .returns_records = true,
                .holds_commands = true,
                .level = core_.settings().level()};
    }
    command_forms const* negotiated_versions() const override
    {
        return core_.settings().versions();
    }
    void correct_times(command_key& key) override { core_.correct_times(key, parts_.now()); }
    void propose(std::span<std::byte const> record, proposal what, error_code& ec) override
    {
        auto const inside = runner_->enter();
        if (what == proposal::skip)
            core_.propose_skip(record, ec);
        else if (core_.is_resuming() || runner_->memory().admits(record.size()))
            core_.propose(record, parts_.now(), ec);
        else
            ec = overloaded_by(command_limit::memory_budget);
        runner_->run_later(); // The step also corrects the budget, if the core has refused.
    }

    std::uint32_t self() const override { return parts_.options.self; }
    std::uint32_t author() const override
    {
        return static_cast<std::uint32_t>(core_.consensus().log().disk()) | 1;
    }
    bool is_outvoted() const override { return core_.verdict().is_outvoted(); }
    std::chrono::nanoseconds patience() const override { return parts_.options.patience; }

    skip_decision::group view_for(skip_decision::members const& throwers) const override
    {
        auto const& c = core_.consensus().members();
        skip_decision::group g{
            .has_majority = is_majority(c, [&](member_id id) { return throwers.contains(id); }),
            .knows_claims = core_.settings().level() >= protocol_level::v0_9};
        for (auto const& m : c.members)
            g.all.push_back({m.id, static_cast<std::uint32_t>(m.disk), m.role == member_role::voter,
                             m.id == self() || core_.settings().is_connected(m.id)});
        return g;
    }
    bool has_witnessed(position at) const override { return core_.has_witnessed(at); }

    std::uint64_t begin_read() override { return runner_->begin_read(); }
    void compare(position at, std::optional<std::uint64_t> result, std::uint64_t state) override
    {
        result ? core_.results().applied(at, *result, state) : core_.results().begin(at, state);
    }
    void compare_data(position at, std::uint64_t hash, bool is_first) override
    {
        auto& hashes = core_.results().hashes();
        if (!hashes.has_news() && core_.takes_part()) // An idle member has no next step.
            runner_->run_later();
        hashes.add(at, hash, is_first);
    }

    // -- snapshots

    std::optional<std::vector<std::byte>> begin_snapshot() override
    {
        if (runner_->may_save() && !parts_.replay.awaits_skip())
            return core_.begin_saving();
        parts_.log->leave_place();
        return std::nullopt;
    }
    void snapshot_taken(position, bool whole, kept_snapshots const& kept) override
    {
        feed_.keep_unread();
        runner_->on_saved(whole, kept ? std::span(*kept) : std::span<log_index const>());
    }
    std::unique_ptr<command_reader> read_commands(position from,
                                                  std::vector<std::byte> const& metadata,
                                                  shared_function<void()> wake) override
    {
        return std::make_unique<committed_commands>(
            core_, from, metadata, std::move(wake), [this] { runner_->run_later(); },
            [this] { return runner_->may_save(); });
    }
    bool take_place(std::uint64_t state_bytes) override { return runner_->take_place(state_bytes); }
    void share_volume(snapshot_sizes const& sizes) override { runner_->share_volume(sizes); }
    void trim_to(std::span<position const> kept, done_function const& done) override
    {
        runner_->trim_to(kept, done);
    }
    void snapshot_failed() override
    {
        core_.on_not_saved();
        runner_->run_later(); // Its turn has ended.
    }

    // -- the end

    void prepare_close() override { core_.hurry(); }
    void close(done_function done) override { runner_->close(std::move(done)); }
    void stop() override { runner_->abandon(); }

    // -- observers

    /// A database that is ahead of its log could not continue alone. But a full disk needs a snapshot.
    position last_local_position() const override
    {
        return parts_.disk_is_full() ? ~position(0) : core_.stored();
    }
    committed_log* committed() noexcept override
    {
        core_.refresh(parts_.now());
        return core_.takes_part() ? &feed_ : nullptr;
    }
    durable_log& records() noexcept override { return *parts_.log; }
    health_findings health() override { return runner_->health().findings(); }

private:
    std::shared_ptr<group_runner<World>> runner_;
    ignored_options ignored_;
    member_parts<World>& parts_ = runner_->parts();
    group_core& core_ = parts_.core;
    backup_feed feed_{core_.shared_consensus(),
                      core_.results(),
                      core_.verdict(),
                      core_.requests(),
                      core_.older(),
                      parts_.options.consensus.bytes_waiting_max,
                      [this] { runner_->run_later(); },
                      [this] { return runner_->sends_state(); }};
};

} // namespace perdure::detail

#endif
