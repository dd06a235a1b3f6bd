// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_HEALTH_MAJORITY_VERDICT_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_HEALTH_MAJORITY_VERDICT_HPP

#include <perdure/detail/fields.hpp>
#include <perdure/detail/id_map.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/detail/consensus/replica_core.hpp>
#include <perdure/replicated/detail/group/group_effects.hpp>
#include <perdure/replicated/detail/group/health/result_exchange.hpp>
#include <perdure/replicated/detail/group/membership/working_voters.hpp>
#include <perdure/replicated/detail/group/network/group_message.hpp>
#include <perdure/replicated/detail/group/versions/settings_negotiation.hpp>
#include <perdure/time.hpp>
#include <perdure/world/detail/explained.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <set>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Keeps a member from serving after a majority has come to other results: see result_poll.
 *
 *     serving -> outvoted -(restart)-> fetching -> on probation -> serving
 *
 * The cause is in a program or its machine, so a new state would soon be wrong again. That is why
 * only a restart begins the fetch: of this member, or of a majority, as at the end of an upgrade.
 * The probation gives a cause that has stayed the time to show.
 *
 * An upgrade may outvote one member after the other. So they report their verdicts, and refuse only
 * while they are a minority.
 *
 * A snapshot must be newer than the state that it replaces. So a member takes no entries while it
 * fetches, and fetches only while the others are a quorum.
 */
class majority_verdict {
public:
    static constexpr char const* file_name = "outvoted";

    majority_verdict(replica_core const& r, working_voters const& voters, result_exchange& results)
        : replica_(r), voters_(voters), results_(results)
    {
    }

    /// The opening has found the file. A damaged one counts too.
    void on_file(std::span<std::byte const> bytes)
    {
        byte_reader in(bytes);
        field_reader{in}(group_, at_);
        enter(stage::fetching);
        refuses_ = is_stored_ = true;
    }
    /// The effect `verdict_file` has ended. @param is_removal  its bytes were empty
    void on_stored(error_code const& ec, bool is_removal) noexcept
    {
        is_pending_ = is_pending_ && is_removal;
        if (ec)
            is_stored_ = !is_outvoted();
    }
    /// @param boot  see peer_listener::peer_connected
    void on_connected(member_id id, std::uint64_t boot)
    {
        if (!replica_.members().find(id))
            return;
        if (auto const before = std::exchange(boots_[id], boot); before != 0 && before != boot)
            restarted_.insert(id);
    }

    void on_message(member_id from, std::span<std::byte const> body, time_point now)
    {
        if (auto const m = decode_fields<group_message::verdict>(body);
            m && replica_.members().find(from))
            others_[from] = {*m, now};
    }
    /// A member has connected, and may have missed the last report.
    void report_soon() noexcept { next_report_ = (time_point::min)(); }

    /// Another member's snapshot will replace the state.
    void on_fetched(log_index at)
    {
        if (!is_outvoted())
            return;
        fetched_at_ = at;
        enter(stage::probation);
        probation_ends_ = (time_point::max)();
    }
    /// Another attempt would fail in the same way.
    void on_unusable_snapshot()
    {
        if (stage_ == stage::fetching)
            enter(stage::outvoted);
    }

    /// Whether any member is outvoted or has been, so that step() may have something to do.
    bool has_work() const noexcept { return has_history() || results_.has_outvoted(); }
    /// Call it before the replica's step.
    void step(time_point now, bool is_installing, settings_negotiation const& settings,
              group_effects& out)
    {
        judge(now, is_installing);
        if (!has_history())
            return;
        forget_cured();
        source_ = stage_ == stage::fetching ? choose_source(now) : nullptr;
        refuses_ = is_outvoted() && (source_ != nullptr || is_minority(now));
        if (now < next_report_)
            return;
        next_report_ = is_outvoted() || is_stored_ ? now + report_interval : (time_point::max)();
        if (std::exchange(is_stored_, is_outvoted()) != is_outvoted())
            out.verdict_file =
                is_outvoted() ? encode_fields(group_, at_) : std::vector<std::byte>();
        report(settings, out);
        if (source_)
            request_state(now, out);
    }

    bool is_outvoted() const noexcept { return stage_ != stage::serving; }
    /// Whether the operator may learn of it. A restart before the file is written would check the
    /// wrong results in the log, and refuse the right program.
    bool is_shown() const noexcept { return is_outvoted() && !is_pending_; }
    /// A command up to which the results have differed.
    log_index at() const noexcept { return at_; }
    /// Whether this member refuses calls, and gives no snapshot.
    bool refuses() const noexcept { return refuses_; }
    /// The error of those calls.
    static error_code refusal()
    {
        return explained(errc::unavailable, "this member, whose results differ from those of a "
                                            "majority; send calls to another one");
    }
    bool wants_state() const noexcept { return stage_ == stage::fetching; }
    /// Whether this member must take no entries.
    bool is_fetching() const noexcept { return source_ != nullptr && wants_state(); }
    /// Whether it has the majority's state, or waits for that.
    bool is_recovering() const noexcept { return stage_ > stage::outvoted; }
    /// Whether another member has lately reported that it is outvoted.
    bool is_outvoted(member_id id, time_point now) const
    {
        auto const other = others_.find(id);
        return other != others_.end() && other->second.report.is_outvoted &&
               now < other->second.heard + 3 * report_interval;
    }

private:
    enum class stage : std::uint8_t { serving, outvoted, fetching, probation };
    static constexpr std::chrono::seconds report_interval{1};
    /// Members compare their results once a second.
    static constexpr std::chrono::seconds probation_time{3};

    struct other_member {
        group_message::verdict report{};
        time_point heard{};
    };

    bool has_history() const noexcept
    {
        return is_outvoted() || fetched_at_ != 0 || !others_.empty() || is_stored_;
    }
    member_id self() const noexcept { return replica_.options().self; }

    void enter(stage next) noexcept
    {
        if (std::exchange(stage_, next) != next)
            report_soon();
        restarted_.clear();
    }

    void judge(time_point now, bool is_installing)
    {
        auto const group = replica_.members().group;
        if (auto const at = results_.take_outvoted();
            at > fetched_at_ && stage_ != stage::outvoted && stage_ != stage::fetching) {
            group_ = group;
            at_ = at;
            is_pending_ = is_pending_ || !is_stored_;
            enter(stage::outvoted);
        }
        if (stage_ == stage::outvoted && is_majority(replica_.members(), [this](member_id id) {
                return restarted_.contains(id);
            }))
            enter(stage::fetching);
        if (stage_ == stage::probation && (is_installing || probation_ends_ == (time_point::max)()))
            probation_ends_ = now + probation_time;
        // `perdure-inspect alone` makes this state that of a new group.
        bool const is_void = group != 0 && group_ != 0 && group != group_;
        if (is_void || (stage_ == stage::probation && now >= probation_ends_))
            enter(stage::serving);
    }

    /// Differences from before a fetch are those of a state that is gone.
    void forget_cured()
    {
        for (auto const& m : replica_.members().members) {
            auto const other = others_.find(m.id);
            auto const theirs = other == others_.end() ? 0 : other->second.report.fetched_at;
            if (auto const at = results_.differs(m.id);
                at != 0 && at <= (std::max)(fetched_at_, theirs))
                results_.forget(m.id);
        }
    }

    bool is_minority(time_point now) const
    {
        auto const* const own = replica_.members().find(self());
        return !own || own->role != member_role::voter ||
               is_majority(replica_.members(),
                           [&](member_id id) { return id != self() && !is_outvoted(id, now); });
    }

    /// Null unless the group works without this member. Of two that fetch, the lower id goes first.
    member_report const* choose_source(time_point now) const
    {
        auto const works = [&](member_id id) {
            return voters_.answers(id, now) && !replica_.others().find(id)->is_stalled &&
                   !(id < self() && is_outvoted(id, now) &&
                     others_.find(id)->second.report.wants_state);
        };
        auto const leader = replica_.leader(now);
        if (leader == 0 || leader == self() || !is_quorum(replica_.members(), works))
            return nullptr;
        auto const& all = replica_.others().reports();
        for (std::size_t i = 0; i != all.size(); ++i)
            if (auto const& r = all[(requests_ + i) % all.size()];
                works(r.id) && !is_outvoted(r.id, now) && r.diverged == 0)
                return &r;
        return nullptr;
    }

    void report(settings_negotiation const& settings, group_effects& out) const
    {
        group_message::verdict const own{is_outvoted(), wants_state(), fetched_at_};
        for (auto const& m : replica_.members().members)
            if (m.id != self() && (own.is_outvoted || fetched_at_ != 0) &&
                settings.is_connected(m.id))
                out.control.push_back({m.id, encode_fields(group_message::kind::verdict, own)});
    }

    /// An idle group gets an entry without effect first.
    void request_state(time_point now, group_effects& out)
    {
        if (source_->chosen > replica_.log().chosen()) {
            out.refetch = {source_->id, source_->chosen};
            ++requests_;
        } else {
            out.control.push_back(
                {replica_.leader(now), group_message::encode_probe(replica_.members())});
        }
    }

    replica_core const& replica_;
    working_voters const& voters_;
    result_exchange& results_;

    stage stage_ = stage::serving;
    std::uint64_t group_ = 0; ///< The one whose majority gave the verdict.
    log_index at_ = 0;
    log_index fetched_at_ = 0;
    bool refuses_ = false, is_stored_ = false;
    bool is_pending_ = false;               ///< The first attempt to write the file has not ended.
    member_report const* source_ = nullptr; ///< Only step() may follow it.
    std::size_t requests_ = 0;              ///< The sources take turns.
    time_point next_report_ = (time_point::min)(), probation_ends_{};
    id_map<member_id, other_member> others_;
    id_map<member_id, std::uint64_t> boots_;
    std::set<member_id> restarted_; ///< In this stage.
};

} // namespace perdure::detail

#endif
