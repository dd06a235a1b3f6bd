// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_CTL_OVERVIEW_HPP
#define PERDURE_TOOLS_CTL_OVERVIEW_HPP

#include "arguments.hpp"
#include "session.hpp"
#include <perdure/detail/valid_text.hpp>
#include <perdure/replicated/status.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <string>
#include <string_view>
#include <type_traits>
#include <vector>

// What `status` and `health` print, for people and as JSON.
namespace ctl {

using perdure::detail::json_text;

/// Members choose parts of the text, so it must not control the terminal.
inline std::string printable(std::string_view text)
{
    auto out = perdure::detail::valid_text(text);
    std::ranges::replace_if(
        out, [](unsigned char c) { return (c < 0x20 && c != '\n') || c == 0x7f; }, '?');
    return out;
}

inline std::string no_leader(perdure::replicated_status const& s)
{
    return member_name(s.self) + " knows no leader: " + s.why_no_leader;
}

/// A group at the session's last look.
class overview {
public:
    explicit overview(session const& s) : session_(s), group_(s.group())
    {
        if (group_.leader == 0)
            problems_.push_back(no_leader(group_));
        for (auto const& m : group_.members) {
            examine(m, s.at(m.id));
            if (auto const& own = s.at(m.id).report)
                examine(member_name(m.id), *own);
        }
    }

    exit_code health() const
    {
        if (group_.leader == 0)
            return exit_code::no_leader;
        return problems_.empty() ? exit_code::yes : exit_code::no;
    }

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
        auto out = R"({"health":)" + json_text(health_word()) + field("leader", group_.leader) +
                   field("identity", std::to_string(group_.identity)) +
                   field("chosen", group_.chosen) + list("problems", problems_, json_text) +
                   list("notes", notes_, json_text);
        if (with_members)
            out += list("members", group_.members, [this](auto const& m) { return json_of(m); });
        return out + "}\n";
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
                name + " is catching up" +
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
    }
    /// Judges what a member says of itself.
    void examine(std::string const& name, admin::report const& r)
    {
        if (r.status.no_space)
            problems_.push_back(name + " has a full disk; free some space, and it continues");
        if (!r.snapshot_error.empty())
            problems_.push_back(name + " has failed to take its last snapshot, so its log grows: " +
                                r.snapshot_error);
        using namespace std::chrono;
        auto const soon = floor<seconds>(system_clock::now()) + days(7);
        if (r.certificate_expires != 0 && r.certificate_expires < soon.time_since_epoch().count())
            problems_.push_back(name +
                                " has a certificate with less than 7 days left; replace its files");
    }

    char const* health_word() const
    {
        if (health() == exit_code::no_leader)
            return "down";
        return health() == exit_code::yes ? "healthy" : "unwell";
    }
    static std::string release_of(admin::report const& r)
    {
        return std::to_string(r.release / 1'000'000) + '.' +
               std::to_string(r.release / 1'000 % 1'000) + '.' + std::to_string(r.release % 1'000);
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
                                   r->status.no_space ? "full" : "ok", release_of(*r),
                                   std::to_string(r->apply_version)});
        return row;
    }
    std::string table() const
    {
        std::vector<std::vector<std::string>> rows{{"ID", "ADDRESS", "ROLE", "STATE", "LAG",
                                                    "CAN-STOP", "APPLIED", "SNAPSHOT", "DISK",
                                                    "PERDURE", "APPLY-VERSION"}};
        std::vector<std::size_t> widths(rows.front().size());
        for (auto const& m : group_.members)
            rows.push_back(row_of(m));
        for (auto& row : rows) {
            row.resize(widths.size(), "-");
            for (std::size_t i = 0; i != row.size(); ++i)
                widths[i] = (std::max)(widths[i], row[i].size());
        }
        std::string out;
        for (auto const& row : rows)
            for (std::size_t i = 0; i != row.size(); ++i)
                out +=
                    row[i] +
                    (i + 1 == row.size() ? "\n" : std::string(widths[i] + 2 - row[i].size(), ' '));
        return out;
    }

    std::string json_of(perdure::member_status const& m) const
    {
        auto out = R"({"id":)" + std::to_string(m.id) + field("address", m.address) +
                   field("role", to_string(m.role)) + field("reachable", m.reachable) +
                   field("caught_up", m.caught_up) + field("lag", m.lag) +
                   field("can_stop", m.can_stop) + field("differs", m.differs) +
                   field("older", m.older);
        if (auto const& r = session_.at(m.id).report)
            out += field("applied", r->status.applied) + field("snapshot", r->snapshot) +
                   field("disk_full", r->status.no_space) + field("perdure", release_of(*r)) +
                   field("apply_version", r->apply_version) +
                   field("certificate_expires", r->certificate_expires);
        return out + '}';
    }
    /// A field that follows another one.
    template <class Value>
    static std::string field(char const* name, Value const& value)
    {
        auto const key = ',' + json_text(name) + ':';
        if constexpr (std::is_same_v<Value, bool>)
            return key + (value ? "true" : "false");
        else if constexpr (std::is_integral_v<Value>)
            return key + std::to_string(value);
        else
            return key + json_text(value);
    }
    static std::string list(char const* name, auto const& items, auto to_json)
    {
        std::string out;
        for (auto const& item : items)
            out += (out.empty() ? "" : ",") + to_json(item);
        return ',' + json_text(name) + ":[" + out + ']';
    }

    session const& session_;
    perdure::replicated_status const& group_;
    std::vector<std::string> problems_;
    std::vector<std::string> notes_; ///< They do not make the group unwell.
};

} // namespace ctl

#endif
