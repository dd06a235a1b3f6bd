// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// perdure-ctl: shows and changes a running group, with the messages of docs/formats/admin.md.

#include "arguments.hpp"
#include "backups.hpp"
#include "overview.hpp"
#include "session.hpp"
#include "sharded_tool.hpp"

#include <boost/algorithm/hex.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <iostream>
#include <iterator>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace ctl {
namespace {

using admin::command;
using admin::outcome;
using perdure::member_role;

class tool final : backup_source {
public:
    explicit tool(arguments const& a)
        : arguments_(a), deadline_(clock::now() + a.timeout), session_(a)
    {
    }

    /// @throws failure
    exit_code run()
    try {
        return run_on_group();
    } catch (shared_port const& found) {
        return sharded_tool(arguments_, session_, found).run(run_on_shard);
    }

private:
    /// One shard's part of a command for the whole cluster. @throws failure
    static void run_on_shard(arguments const& a)
    {
        tool one(a);
        if (a.command == "skipped")
            one.list_skipped(a.group);
        else
            one.snapshot();
    }

    exit_code run_on_group()
    {
        auto const& name = arguments_.command;
        if (name.starts_with("node ") || name == "recover") {
            session_.look();
            require(name != "recover",
                    "this group is no sharded state, so use `perdure-inspect alone`");
            require(false, "this group is no sharded state, so change it with `member`");
        }
        if (arguments_.watch)
            return watch();
        if (name == "health")
            return health();
        if (name == "status") {
            session_.look();
            std::cout << view(overview(session_), true);
            return exit_code::yes;
        }
        if (name == "skipped")
            return list_skipped();
        auto const text = name == "can-stop"        ? can_stop()
                          : name == "skip"          ? skip()
                          : name == "confirm"       ? confirm()
                          : name == "member add"    ? add()
                          : name == "member update" ? update()
                          : name == "member remove" ? remove()
                          : name == "hand-over"     ? hand_over()
                          : name == "backup"        ? backup()
                                                    : snapshot();
        return succeed(arguments_, text);
    }

    std::string view(overview const& o, bool with_members) const
    {
        return arguments_.json ? o.json(with_members) : o.text(with_members);
    }

    exit_code health()
    {
        session_.look();
        std::optional<admin::answer> proof;
        if (session_.group().leader != 0)
            proof = ask_once(session_.group().self, admin::request::probe());
        if (overview(session_, proof).has_failed_probe())
            session_.look(); // The members know the cause by now.
        overview const o(session_, proof);
        std::cout << view(o, false);
        return o.health();
    }
    admin::answer ask_once(member_id to, admin::request const& r)
    {
        return session_.ask(to, r, (std::max)(deadline_, clock::now() + 5s), [] {});
    }

    /// Prints the status whenever it has changed, until the output fails.
    exit_code watch()
    {
        for (std::string shown; std::cout; session_.pause(1s)) {
            std::string now;
            if (auto const trouble = try_look(); trouble.empty())
                now = view(overview(session_), true);
            else
                now = arguments_.json ? result_json(exit_code::error, trouble)
                                      : printable(trouble) + '\n';
            if (std::exchange(shown, now) != now)
                std::cout << now << (arguments_.json ? "" : "\n") << std::flush;
        }
        return exit_code::error;
    }

    std::string can_stop()
    {
        for (;; session_.pause(250ms)) {
            try {
                session_.look();
                if (session_.group().identity != 0)
                    member(arguments_.id);
            } catch (failure const& f) {
                if (f.code != exit_code::error || !keeps_waiting(f.what()))
                    throw;
                continue;
            }
            auto const [asked, a] = ask_to_stop();
            if (a.result == outcome::done)
                return "yes: the group keeps working without " + member_name(arguments_.id);
            if ((a.result != outcome::refused && a.result != outcome::unfinished) ||
                !keeps_waiting(a.reason))
                throw failure(code_of(a.result),
                              (a.result == outcome::refused ? "no" : member_name(asked)) + ": " +
                                  a.reason);
        }
    }
    /// Asks the leader. If that is to stop, one of the remaining voters must also reach a quorum
    /// without it. @returns the member whose answer counts, and that answer.
    std::pair<member_id, admin::answer> ask_to_stop()
    {
        admin::request const r{.what = command::can_stop, .who = arguments_.id};
        auto const group = session_.group();
        std::pair last(group.self, ask_once(group.self, r));
        if (last.first != r.who || last.second.result != outcome::done)
            return last;
        for (auto const& m : group.members) {
            if (m.id == r.who || m.role != member_role::voter || !session_.at(m.id).report)
                continue;
            last = {m.id, ask_once(m.id, r)};
            if (last.second.result == outcome::done)
                break;
            if (last.second.result == outcome::refused)
                last.second.reason.insert(0, "as " + member_name(m.id) + " sees it, ");
        }
        if (last.first == r.who)
            progress("note: no other voter can be asked whether it reaches the remaining ones");
        return last;
    }
    bool keeps_waiting(std::string const& reason)
    {
        if (!arguments_.wait || clock::now() >= deadline_)
            return false;
        progress("waiting: " + reason);
        return true;
    }

    std::string add()
    {
        session_.look();
        auto const role = arguments_.observer ? member_role::observer : member_role::voter;
        if (auto const* const m = session_.find(arguments_.id);
            m != nullptr && (m->address != arguments_.address || wanted_role(*m) != role))
            throw failure(exit_code::no, "the group already has " + member_name(m->id) + " at " +
                                             m->address + " as " + std::string(to_string(m->role)) +
                                             "; choose another id, or use member update");
        return put(arguments_.address, role);
    }
    std::string update()
    {
        session_.look();
        auto const m = member(arguments_.id);
        auto const role = arguments_.observer ? member_role::observer
                          : arguments_.voter  ? member_role::voter
                                              : wanted_role(m);
        // The group cannot refuse this, because two members may have swapped their addresses.
        auto const other =
            arguments_.address.empty() ? 0 : session_.listener_at(arguments_.address);
        if (other != 0 && other != m.id)
            throw failure(exit_code::no, member_name(other) + " answers at " + arguments_.address +
                                             "; give each member its own address");
        return put(arguments_.address.empty() ? m.address : arguments_.address, role);
    }
    std::string put(std::string const& address, member_role role)
    {
        change({.what = command::add, .who = arguments_.id, .role = role, .address = address});
        return member_name(arguments_.id) + " at " + address +
               (role == member_role::voter ? " is a voter" : " is an observer");
    }
    static member_role wanted_role(perdure::member_status const& m)
    {
        return m.role == member_role::joining ? member_role::voter : m.role;
    }

    std::string remove()
    {
        session_.look();
        bool const was_member = session_.find(arguments_.id) != nullptr;
        change({.what = command::remove, .who = arguments_.id});
        return was_member
                   ? member_name(arguments_.id) + " is removed, so you can stop it"
                   : "the group has no " + member_name(arguments_.id) + ", so nothing has changed";
    }

    std::string hand_over()
    {
        auto const& group = led_group();
        auto to = arguments_.id;
        if (to == 0) {
            auto const fit = std::ranges::find_if(group.members, [&](auto const& m) {
                return m.id != group.leader && m.role == member_role::voter && m.caught_up;
            });
            if (fit == group.members.end())
                throw failure(exit_code::no,
                              "no other voter answers and has caught up; see perdure-ctl status");
            to = fit->id;
        } else if (!member(to).caught_up && to != group.leader) {
            throw failure(
                exit_code::no,
                member_name(to) +
                    " does not answer, or has not caught up; wait, or choose another voter");
        }
        change({.what = command::hand_over, .who = to});
        return member_name(to) + " leads";
    }

    std::string skip()
    {
        auto const at = arguments_.position.value_or(0);
        ask_leader({.what = command::skip, .at = at});
        return "command " + std::to_string(at) + " is skipped";
    }
    std::string confirm()
    {
        auto const at = arguments_.position.value_or(0);
        ask_leader({.what = command::confirm, .at = at});
        return "no skip up to position " + std::to_string(at) + " is unconfirmed";
    }
    /// @param shard  the name that each line has, if any
    exit_code list_skipped(std::string const& shard = {})
    {
        for (admin::request r{.what = command::skipped};; ++r.at) {
            std::string hex;
            std::uint64_t size = 1;
            for (r.offset = 0; r.offset < size;) {
                auto const data = ask_leader(r);
                auto const part = admin::decode_skipped_part(data);
                if (!part || (r.offset != 0 && (part->at != r.at || part->bytes.empty())))
                    throw failure(exit_code::error, "the list has changed meanwhile; try again");
                if (part->at == 0)
                    return exit_code::yes;
                boost::algorithm::hex_lower(perdure::as_text(part->bytes), std::back_inserter(hex));
                r.at = part->at;
                r.offset += part->bytes.size();
                size = part->size;
            }
            boost::json::object line{{"position", r.at}, {"record", hex}};
            if (!shard.empty())
                line["group"] = shard;
            std::cout << (arguments_.json ? json_line(line)
                                          : (shard.empty() ? "" : shard + ' ') +
                                                std::to_string(r.at) + ' ' + hex)
                      << '\n';
        }
    }
    /// Repeats a request until it has an outcome. @returns the answer's data.
    std::vector<std::byte> ask_leader(admin::request const& r)
    {
        for (;; session_.pause(250ms)) {
            auto const asked = led_group().self;
            auto a = ask_once(asked, r);
            if (a.result == outcome::done)
                return std::move(a.data);
            auto const text = member_name(asked) + ": " + a.reason;
            if (a.result != outcome::unfinished || clock::now() >= deadline_)
                throw failure(code_of(a.result), text);
            progress(text);
        }
    }

    /// One member after the other, so that they are not all busy at once.
    std::string snapshot()
    {
        session_.look();
        auto const all =
            arguments_.id != 0 ? std::vector{member(arguments_.id)} : session_.group().members;
        std::string text;
        auto worst = exit_code::yes;
        for (auto const& m : all) {
            admin::answer a{.result = outcome::failed, .reason = session_.at(m.id).trouble};
            while (session_.at(m.id).report) {
                a = session_.ask(m.id, {.what = command::snapshot}, deadline_, [] {});
                if (a.result != outcome::unfinished || clock::now() >= deadline_)
                    break;
                progress(member_name(m.id) + ": " + a.reason);
                session_.pause(250ms);
                try_look();
                a = {.result = outcome::failed, .reason = session_.at(m.id).trouble};
            }
            worst = (std::max)(worst, code_of(a.result));
            text += (text.empty() ? "" : "\n") + member_name(m.id) +
                    (a.result == outcome::done ? " has taken a snapshot" : ": " + a.reason);
        }
        if (worst != exit_code::yes)
            throw failure(worst, text);
        return text;
    }

    /// A follower is asked first, because a member's commands may pause during its snapshot.
    std::string backup()
    {
        auto const& group = led_group();
        // If most voters differ from the reporting member, they are right. Each member refuses
        // if it differs from a majority itself.
        std::size_t voters = 0, differing = 0;
        for (auto const& m : group.members) {
            voters += m.role == perdure::member_role::voter;
            differing += m.role == perdure::member_role::voter && m.differs != 0;
        }
        bool const is_outvoted = 2 * differing > voters;
        auto const fit = std::ranges::find_if(group.members, [&](auto const& m) {
            auto const& own = session_.at(m.id).report;
            return m.id != group.leader && m.caught_up && (m.differs != 0) == is_outvoted && own &&
                   !own->status.no_space && own->snapshot_error.empty();
        });
        source_ = fit == group.members.end() ? group.self : fit->id;
        return store_backup(arguments_, *this);
    }
    list begin() override
    {
        auto found = admin::decode_backup_list(fetch({.what = command::backup}));
        if (!found)
            throw failure(exit_code::error,
                          member_name(source_) +
                              " sent a list of files that this "
                              "tool cannot read; use the perdure-ctl of its release");
        return std::move(*found);
    }
    std::vector<std::byte> read(list::file const& f, std::uint64_t offset) override
    {
        return fetch(
            {.what = command::backup_part, .file = f.id, .is_pack = f.is_pack, .offset = offset});
    }
    std::vector<std::byte> fetch(admin::request const& r)
    {
        for (auto const deadline = clock::now() + arguments_.timeout;; session_.pause(250ms)) {
            auto a = session_.ask(source_, r, deadline, [] {});
            if (a.result == outcome::done)
                return std::move(a.data);
            auto const text = member_name(source_) + ": " + a.reason;
            if (a.result != outcome::unfinished || clock::now() >= deadline)
                throw failure(code_of(a.result), "there is no backup, because of " + text);
            progress(text);
        }
    }

    /// Repeats a request until it has an outcome. The member in question is asked last, because it
    /// may not hear of its own removal.
    void change(admin::request const& r)
    {
        for (std::string state;; session_.pause(250ms)) {
            auto const look = [&] {
                state = try_look();
                if (state.empty())
                    state = state_of(r.who);
                progress(state);
            };
            if (auto const* const best = session_.best(r.who)) {
                auto const asked = best->status.self;
                auto const a = session_.ask(asked, r, deadline_, look);
                if (a.result == outcome::done)
                    return;
                if (a.result != outcome::unfinished)
                    throw failure(code_of(a.result),
                                  member_name(asked) +
                                      (a.result == outcome::refused ? " refuses: " : ": ") +
                                      a.reason);
            }
            look();
            if (clock::now() >= deadline_)
                throw failure(exit_code::timed_out,
                              "the change is not complete after " +
                                  std::to_string(arguments_.timeout.count()) + " s: " + state +
                                  ". It may still complete, and repeating it is safe");
        }
    }
    std::string state_of(member_id id) const
    {
        if (session_.group().leader == 0)
            return no_leader(session_.group());
        auto const* const m = session_.find(id);
        if (m != nullptr && !m->reachable)
            return member_name(id) + " does not answer at " + m->address;
        if (m != nullptr && m->lag != 0)
            return member_name(id) + " lacks " + std::to_string(m->lag) + " entries";
        return "the voters have not confirmed the change yet";
    }
    static exit_code code_of(outcome o)
    {
        return o == outcome::done         ? exit_code::yes
               : o == outcome::refused    ? exit_code::no
               : o == outcome::unfinished ? exit_code::timed_out
                                          : exit_code::error;
    }

    /// @returns why no member can be asked now; empty if one can.
    std::string try_look()
    {
        try {
            session_.look();
            return {};
        } catch (failure const& f) {
            if (f.code != exit_code::error)
                throw;
            return f.what();
        }
    }
    perdure::replicated_status const& led_group()
    {
        session_.look();
        if (session_.group().leader == 0)
            throw failure(exit_code::no, no_leader(session_.group()));
        return session_.group();
    }
    /// @throws failure if the group lacks it.
    perdure::member_status member(member_id id) const
    {
        auto const* const m = session_.find(id);
        if (m == nullptr)
            throw failure(exit_code::no, "the group has no " + member_name(id) +
                                             "; perdure-ctl status lists the members");
        return *m;
    }
    void progress(std::string const& text)
    {
        if (std::exchange(last_progress_, text) != text)
            std::cerr << printable(text) << '\n';
    }

    arguments const& arguments_;
    clock::time_point deadline_;
    session session_;
    std::string last_progress_;
    member_id source_ = 0; ///< Of a backup.
};

exit_code run(std::vector<std::string> const& words)
{
    auto const has = [&](char const* word) { return std::ranges::count(words, word) != 0; };
    auto const fail = [&](exit_code code, std::string const& text) {
        if (has("--json"))
            std::cout << result_json(code, text);
        else
            std::cerr << "perdure-ctl: " << printable(text) << '\n';
        return code;
    };
    if (has("--help") || has("-h")) {
        std::cout << usage;
        return exit_code::yes;
    }
    try {
        auto const a = parse(words);
        return a.reads_backup() ? succeed(a, read_backup(a)) : tool(a).run();
    } catch (failure const& f) {
        return fail(f.code, f.what());
    } catch (std::exception const& e) {
        return fail(exit_code::error, e.what());
    }
}

} // namespace
} // namespace ctl

int main(int argc, char** argv)
{
    auto code = ctl::run({argv + 1, argv + argc});
    if (!std::cout.flush() && code == ctl::exit_code::yes) {
        std::cerr << "perdure-ctl: the command succeeded, but its output cannot be written\n";
        code = ctl::exit_code::error;
    }
    return static_cast<int>(code);
}
