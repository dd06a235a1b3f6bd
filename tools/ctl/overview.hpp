// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_CTL_OVERVIEW_HPP
#define PERDURE_TOOLS_CTL_OVERVIEW_HPP

#include "../common/plain_text.hpp"
#include "arguments.hpp"
#include "session.hpp"
#include <perdure/detail/valid_text.hpp>
#include <perdure/durable/detail/problem_list.hpp>
#include <perdure/durable/health.hpp>
#include <perdure/replicated/status.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <iostream>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

// What `status` and `health` print, for people and as JSON.
namespace ctl {

using ::tool::detail::json_line;

/// Members choose parts of the text, so it must not control the terminal.
inline std::string printable(std::string_view text)
{
    return ::tool::detail::replace_controls(perdure::detail::valid_text(text),
                                            [](unsigned c) { return c == '\n' ? "\n" : "?"; });
}

inline std::string no_leader(perdure::replicated_status const& s)
{
    return member_name(s.self) + " knows no leader: " + s.why_no_leader;
}

/// The group and its backup still work, or this is a forecast. Scripts that wait for health must continue.
inline bool is_note(perdure::problem_kind kind)
{
    using enum perdure::problem_kind;
    return kind == backup_shortened || kind == backup_unfenced || kind == participant_away ||
           kind == keys_run_out || kind == process_paused || kind == sql_refused ||
           kind == consumer_stuck || kind == results_changed || kind == snapshot_unproven;
}

/// @param release  see admin::report
inline std::string release_text(std::uint32_t release)
{
    return std::to_string(release / 1'000'000) + '.' + std::to_string(release / 1'000 % 1'000) +
           '.' + std::to_string(release % 1'000);
}

/// The first row has the headings. Shorter rows end with dashes.
inline std::string table_text(std::vector<std::vector<std::string>> rows)
{
    std::vector<std::size_t> widths(rows.front().size());
    for (auto& row : rows) {
        row.resize(widths.size(), "-");
        for (std::size_t i = 0; i != row.size(); ++i)
            widths[i] = (std::max)(widths[i], row[i].size());
    }
    std::string out;
    for (auto const& row : rows)
        for (std::size_t i = 0; i != row.size(); ++i)
            out += row[i] +
                   (i + 1 == row.size() ? "\n" : std::string(widths[i] + 2 - row[i].size(), ' '));
    return out;
}

/// The outcome of a command that prints no status.
inline std::string result_json(exit_code code, std::string const& text)
{
    return json_line({{"exit_code", static_cast<int>(code)}, {"message", text}}) + '\n';
}

inline exit_code succeed(arguments const& a, std::string const& text)
{
    std::cout << (a.json ? result_json(exit_code::yes, text) : printable(text) + '\n');
    return exit_code::yes;
}

/// A group at the session's last look.
class overview {
public:
    /// @param proof  the answer to a probe, if there was one
    explicit overview(session const& s, std::optional<admin::answer> const& proof = {})
        : session_(s), group_(s.group()), is_down_(group_.leader == 0)
    {
        if (is_down_)
            problems_.push_back(no_leader(group_));
        else if (proof)
            examine(*proof);
        for (auto const& m : group_.members) {
            examine(m, s.at(m.id));
            if (auto const& own = s.at(m.id).report)
                examine(*own);
        }
    }

    exit_code health() const
    {
        if (is_down_)
            return exit_code::no_leader;
        return problems_.empty() ? exit_code::yes : exit_code::no;
    }
    bool has_failed_probe() const { return has_failed_probe_; }

    std::string text(bool with_members) const
    {
        std::string out = health_word();
        if (group_.leader != 0)
            out += ": " + member_name(group_.leader) + " leads group " +
                   std::to_string(group_.identity);
        out += '\n' + (with_members ? table() : "");
        for (auto const& p : problems_)
            out += "problem: " + p + '\n';
        for (auto const& n : notes_)
            out += "note: " + n + '\n';
        return printable(out);
    }

    /// The identity is a string, because many readers of JSON round numbers of 64 bits.
    std::string json(bool with_members) const
    {
        boost::json::object out{
            {"health", health_word()},
            {"leader", group_.leader},
            {"identity", std::to_string(group_.identity)},
            {"chosen", group_.chosen},
            {"problems", boost::json::array(problems_.begin(), problems_.end())},
            {"notes", boost::json::array(notes_.begin(), notes_.end())}};
        if (with_members) {
            auto& members = out["members"].emplace_array();
            for (auto const& m : group_.members)
                members.emplace_back(json_of(m));
        }
        return json_line(out) + '\n';
    }

private:
    /// Judges what the group knows of a member.
    void examine(perdure::member_status const& m, contact const& c)
    {
        auto const name = member_name(m.id);
        if (!m.reachable && m.id != group_.self) // That one says why there is no leader.
            problems_.push_back(
                name + " at " + c.address + " does not answer " + member_name(group_.self) +
                (c.report ? ", but it runs; check the network between them, and their addresses"
                          : ": " + c.trouble));
        else if (group_.leader != 0 && (!m.caught_up || m.role == perdure::member_role::joining))
            problems_.push_back(
                name + why_behind(m, c) +
                (m.lag == 0 ? "" : ", and lacks " + std::to_string(m.lag) + " entries"));
        // Open connections outlast a bad certificate, so the member fails only at its next one.
        if (m.reachable && !c.report)
            (c.is_distrusted ? problems_ : notes_)
                .push_back(name + " cannot be asked from here: " + c.trouble);
        if (c.report && c.address != m.address)
            notes_.push_back(name + " answers at " + c.address + ", but the group lists " +
                             m.address + "; if the others cannot reach that, use `member update`");
        if (m.differs != 0)
            problems_.push_back(name + " differs from " + member_name(group_.self) +
                                " since command " + std::to_string(m.differs) +
                                "; check that both run the same program, and that no disk was "
                                "restored from a copy");
        if (m.older)
            notes_.push_back(name + " runs an older program");
        if (m.late && m.reachable)
            notes_.push_back(name + " answers late: a round trip takes " +
                             std::to_string(m.round_trip / std::chrono::milliseconds(1)) + " ms");
    }
    /// Adds a member's own problems, unless the group's view has shown them.
    void examine(admin::report const& r)
    {
        using enum perdure::problem_kind;
        for (auto const& p : r.status.problems) {
            auto const* const other = session_.find(p.member);
            bool const is_shown =
                (p.kind == no_leader && r.status.why_no_leader == group_.why_no_leader) ||
                (p.kind == no_progress && r.status.self != group_.self) ||
                (p.kind == member_unreachable && (other == nullptr || !other->reachable)) ||
                (p.kind == member_differs && r.status.self == group_.self);
            if (!is_shown)
                (is_note(p.kind) ? notes_ : problems_)
                    .push_back(member_name(r.status.self) + ' ' + perdure::detail::problem_line(p));
        }
        if (r.needed_keys.size() > 1) // Only during a rotation is there a key to drop.
            notes_.push_back(member_name(r.status.self) + " still needs the keys " + key_ids(r) +
                             ", and a backup may need older ones");
        std::string unproved;
        for (auto const& p : unproved_peers(r))
            if (p.peer == r.status.self)
                notes_.push_back(member_name(p.peer) + " does not use the new secret yet");
            else
                unproved += (unproved.empty() ? "" : ", ") + name_of(p);
        if (!unproved.empty())
            notes_.push_back(member_name(r.status.self) + " has no proof of the new secret from " +
                             unproved);
    }
    static std::string key_ids(admin::report const& r)
    {
        std::string all;
        for (auto const id : r.needed_keys)
            all += (all.empty() ? "" : ", ") + std::to_string(id);
        return all;
    }
    /// Without this tool, which is gone in a moment.
    std::vector<perdure::peer_link_status> unproved_peers(admin::report const& r) const
    {
        auto all = r.status.unproved_peers;
        std::erase_if(all, [this](auto const& p) { return p.peer == session_.self(); });
        return all;
    }
    std::string name_of(perdure::peer_link_status const& p) const
    {
        return session_.find(p.peer) != nullptr ? member_name(p.peer)
                                                : perdure::detail::peer_text(p.peer, p.address);
    }
    /// Adds the faults that only the probe has found.
    void examine(admin::answer const& proof)
    {
        is_down_ = proof.result == admin::outcome::failed;
        if (is_down_)
            problems_.push_back(proof.reason);
        else if (!proof.state)
            problems_.push_back("the probe has no result: " + proof.reason);
        else
            for (auto const& m : proof.state->status.members)
                if (auto const* const seen = session_.find(m.id);
                    !m.caught_up && seen != nullptr && seen->caught_up)
                    problems_.push_back(member_name(m.id) +
                                        " has not stored a probe in time; check its disk");
        has_failed_probe_ = !problems_.empty();
    }

    /// Only a member's own report shows whether its disk works.
    static char const* why_behind(perdure::member_status const& m, contact const& c)
    {
        if (c.report && std::string_view(disk_word(c.report->status)) != "ok")
            return " waits for its disk";
        if (m.late)
            return " is catching up over a slow or full link";
        return c.report ? " is catching up" : " has not caught up";
    }
    static char const* disk_word(perdure::replicated_status const& s)
    {
        if (s.no_space)
            return "full";
        return perdure::detail::find_problem(s.problems, perdure::problem_kind::disk_stalled)
                   ? "stalled"
                   : "ok";
    }
    char const* health_word() const
    {
        if (health() == exit_code::no_leader)
            return "down";
        return health() == exit_code::yes ? "healthy" : "unwell";
    }

    std::vector<std::string> row_of(perdure::member_status const& m) const
    {
        auto const* const answering = m.caught_up ? "current" : "behind";
        std::vector<std::string> row{
            std::to_string(m.id),
            m.address,
            std::string(m.id == group_.leader ? "leader" : to_string(m.role)),
            !m.reachable         ? "silent"
            : group_.leader == 0 ? "waiting"
                                 : answering,
            m.reachable ? std::to_string(m.lag) : "-",
            m.can_stop ? "yes" : "no"};
        if (auto const& r = session_.at(m.id).report)
            row.insert(row.end(), {std::to_string(r->status.applied), std::to_string(r->snapshot),
                                   disk_word(r->status), release_text(r->release),
                                   std::to_string(r->apply_version)});
        return row;
    }
    std::string table() const
    {
        std::vector<std::vector<std::string>> rows{{"ID", "ADDRESS", "ROLE", "STATE", "LAG",
                                                    "CAN-STOP", "APPLIED", "SNAPSHOT", "DISK",
                                                    "PERDURE", "APPLY-VERSION"}};
        for (auto const& m : group_.members)
            rows.push_back(row_of(m));
        return table_text(std::move(rows));
    }

    boost::json::object json_of(perdure::member_status const& m) const
    {
        boost::json::object out{{"id", m.id},
                                {"address", m.address},
                                {"role", std::string(to_string(m.role))},
                                {"reachable", m.reachable},
                                {"caught_up", m.caught_up},
                                {"lag", m.lag},
                                {"can_stop", m.can_stop},
                                {"differs", m.differs},
                                {"older", m.older}};
        auto const& r = session_.at(m.id).report;
        if (!r)
            return out;
        boost::json::array problems, peers;
        for (auto const& p : r->status.problems)
            problems.push_back({{"kind", std::string(to_string(p.kind))},
                                {"member", p.member},
                                {"seconds", p.lasted / 1s},
                                {"text", p.text},
                                {"remedy", p.remedy}});
        for (auto const& p : unproved_peers(*r))
            peers.push_back({{"id", p.peer}, {"address", p.address}, {"connected", p.connected}});
        out.insert(
            {{"applied", r->status.applied},
             {"snapshot", r->snapshot},
             {"disk_full", r->status.no_space},
             {"perdure", release_text(r->release)},
             {"apply_version", r->apply_version},
             {"certificate_expires", r->certificate_expires},
             {"problems", problems},
             {"unproved_peers", peers},
             {"needed_keys", boost::json::array(r->needed_keys.begin(), r->needed_keys.end())}});
        return out;
    }

    session const& session_;
    perdure::replicated_status const& group_;
    bool is_down_;
    bool has_failed_probe_ = false;
    std::vector<std::string> problems_;
    std::vector<std::string> notes_; ///< They do not make the group unwell.
};

} // namespace ctl

#endif
