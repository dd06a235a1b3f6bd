// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_ADMIN_ADMIN_SERVICE_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_ADMIN_ADMIN_SERVICE_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/config.hpp>
#include <perdure/detail/new_shared.hpp>
#include <perdure/durable/detail/problem_list.hpp>
#include <perdure/durable/detail/state_engine.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/detail/group/admin/admin_backups.hpp>
#include <perdure/replicated/detail/group/admin/admin_core.hpp>
#include <perdure/replicated/detail/group/admin/admin_message.hpp>
#include <perdure/replicated/detail/group/replicated_engine.hpp>
#include <perdure/replicated/detail/link/peer_engine.hpp>
#include <perdure/time.hpp>
#include <perdure/world/detail/waiter.hpp>

#include <boost/asio/error.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/// A member's side of perdure-ctl. It carries out the verdicts of an admin_core, with the same
/// functions that the program can call. An answer may be lost, so callers repeat their requests.
class admin_service : public std::enable_shared_from_this<admin_service> {
public:
    /// Only the group calls this object. Its handlers may outlive the group, and do not use it.
    admin_service(replicated_group& group, replica_core const& r, working_voters const& voters,
                  std::weak_ptr<state_engine> state, std::shared_ptr<peer_engine> peers)
        : group_(group),
          state_(std::move(state)),
          peers_(std::move(peers)),
          core_(r, voters, group.options()),
          backups_(new_shared<admin_backups>(group.world(), state_))
    {
    }

    void received(member_id caller, bool is_client, std::span<std::byte const> bytes,
                  time_point now)
    {
        if (auto r = admin_message::decode_request(bytes))
            if (auto const v = core_.receive(caller, is_client, std::move(*r), now))
                carry_out(*v);
    }
    void step(time_point now)
    {
        backups_->release_unused(now);
        for (auto const& v : core_.step(now))
            carry_out(v);
        if (core_.begin_probe(now))
            group_.change(change_request::probe(),
                          make_arriving<>([self = shared_from_this()](
                                              error_code ec) { self->core_.on_probed(!ec); },
                                          group_.executor()));
    }
    /// Whether step() still has something to do.
    bool is_busy() const noexcept { return core_.is_busy() || backups_->holds_files(); }

private:
    using outcome = admin_message::outcome;

    /// The handler of an operation that a request has started.
    struct completion {
        std::shared_ptr<admin_service> self;
        member_id caller;
        std::uint64_t number;

        void operator()(error_code ec, snapshot_info const& = {}) const { answer(ec, {}); }
        void answer(error_code ec, std::vector<std::byte> data) const
        {
            self->core_.finished();
            self->send(caller, {number, outcome_of(ec), ec ? reason_of(ec) : std::string(),
                                std::nullopt, std::move(data)});
        }
    };

    void carry_out(admin_core::verdict const& v)
    {
        auto const& r = v.request;
        if (v.result != outcome::done)
            return send(v.caller, {r.number, v.result, v.reason});
        completion const done{shared_from_this(), v.caller, r.number};
        auto const change = [&](change_request::kind what, member_role role, std::string address) {
            group_.change({what, r.who, role, std::move(address), v.proved_for},
                          make_arriving<>(done, group_.executor()));
        };
        auto const with_data = [done](error_code ec, std::vector<std::byte> data) {
            done.answer(ec, std::move(data));
        };
        auto const state = state_.lock();
        switch (r.what) {
        case admin_message::command::status:
            core_.finished();
            return send(v.caller, status_answer(v));
        case admin_message::command::can_stop:
            return done({});
        case admin_message::command::add:
            return change(change_request::kind::add, r.role, r.address);
        case admin_message::command::remove:
            return change(change_request::kind::remove, member_role::voter, {});
        case admin_message::command::hand_over:
            return change(change_request::kind::hand_over, member_role::voter, {});
        case admin_message::command::snapshot:
            return group_.snapshot(make_arriving<snapshot_info>(done, group_.executor()));
        case admin_message::command::backup:
            return backups_->begin(v.caller, with_data);
        case admin_message::command::backup_part:
            return backups_->read(v.caller, r, with_data);
        case admin_message::command::skip:
            return done(state ? state->host().order_skip(r.at) : errc::closed);
        case admin_message::command::confirm:
            return done(state ? state->host().confirm_skips(r.at) : errc::closed);
        case admin_message::command::skipped:
            return state ? done.answer({}, skipped_part(*state, r)) : done(errc::closed);
        }
    }

    static std::vector<std::byte> skipped_part(state_engine const& state,
                                               admin_message::request const& r)
    {
        auto const& all = state.host().unconfirmed_skips();
        admin_message::skipped_part part;
        if (auto const next = all.lower_bound(r.at); next != all.end()) {
            auto const record = as_bytes(next->second);
            auto const rest = record.subspan(
                static_cast<std::size_t>(std::min<std::uint64_t>(r.offset, record.size())));
            part = {next->first, record.size(),
                    rest.first((std::min)(rest.size(), admin_message::skipped_part::bytes_max))};
        }
        return admin_message::encode(part);
    }

    admin_message::answer status_answer(admin_core::verdict const& v) const
    {
        auto state = report();
        if (v.request.is_probe() && v.reason.empty())
            for (auto& m : state.status.members)
                m.caught_up = std::ranges::count(v.working, m.id) != 0;
        return {v.request.number, v.reason.empty() ? outcome::done : outcome::failed, v.reason,
                std::move(state)};
    }

    admin_message::report report() const
    {
        admin_message::report r{.status = group_.status(),
                                .release = PERDURE_VERSION_MAJOR * 1'000'000 +
                                           PERDURE_VERSION_MINOR * 1'000 + PERDURE_VERSION_PATCH,
                                .snapshot = group_.newest_snapshot()};
        if (auto const state = state_.lock()) {
            r.apply_version = state->host().types().forms().apply;
            r.needed_keys = state->host().needed_keys().value_or(r.needed_keys);
        }
        if (auto const* const p = find_problem(r.status.problems, problem_kind::snapshot_failed))
            r.snapshot_error = reason_of(p->cause);
        if (auto const& security = group_.options().network.security)
            r.certificate_expires =
                security->expires().value_or(std::chrono::sys_seconds()).time_since_epoch().count();
        return r;
    }

    static outcome outcome_of(error_code ec)
    {
        if (ec == asio::error::invalid_argument)
            return outcome::refused;
        if (ec == condition::transient && ec != errc::no_space)
            return outcome::unfinished;
        if (ec == errc::closed || ec == asio::error::operation_aborted)
            return outcome::unfinished;
        return ec ? outcome::failed : outcome::done;
    }
    static std::string reason_of(error_code ec)
    {
        auto text = explanation_of(ec);
        if (text.empty())
            return ec.message();
        return ec == asio::error::invalid_argument || ec == errc::unavailable
                   ? text
                   : ec.message() + ": " + text;
    }

    void send(member_id to, admin_message::answer const& a)
    {
        peers_->send(to, 0, admin_message::encode(a));
    }

    replicated_group& group_;
    std::weak_ptr<state_engine> state_;
    std::shared_ptr<peer_engine> peers_;
    admin_core core_;
    std::shared_ptr<admin_backups> backups_;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
