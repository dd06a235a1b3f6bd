// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_CTL_SESSION_HPP
#define PERDURE_TOOLS_CTL_SESSION_HPP

#include "arguments.hpp"
#include "probe.hpp"
#include <perdure/replicated/detail/group/admin/admin_message.hpp>
#include <perdure/replicated/detail/group/network/link_share.hpp>
#include <perdure/replicated/detail/link/peer_rights.hpp>
#include <perdure/replicated/options.hpp>
#include <perdure/replicated/peer_link.hpp>
#include <perdure/replicated/tls.hpp>
#include <perdure/secret.hpp>

#include <boost/asio/error.hpp>
#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ssl/error.hpp>
#include <boost/system/system_error.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <stdexcept>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#if defined(PERDURE_SEPARATE_COMPILATION)
extern template std::shared_ptr<perdure::detail::peer_engine>
perdure::detail::make_peer_engine(perdure::detail::any_world, perdure::peer_link_options,
                                  peer_listener&);
extern template std::shared_ptr<perdure::detail::peer_engine>
perdure::detail::make_link_share(perdure::detail::any_world const&,
                                 perdure::replicated_options const&, peer_listener&);
#endif

namespace ctl {

namespace admin = perdure::detail::admin_message;
using namespace std::chrono_literals;
using clock = std::chrono::steady_clock;
using perdure::member_id;

inline std::string member_name(member_id id)
{
    return "member " + std::to_string(id);
}

inline bool is_of_tls(perdure::error_code const& ec)
{
    return ec.category() == boost::asio::error::get_ssl_category();
}

/// The addresses belong to several groups, perhaps those of a sharded state.
struct shared_port : failure {
    explicit shared_port(std::vector<perdure::member_address> found)
        : failure(exit_code::wrong_usage,
                  "several groups share " + found.front().address +
                      ", so name one with --group, or a named sharded state with --cluster; see "
                      "perdure-ctl --help"),
          processes(std::move(found))
    {
    }
    std::vector<perdure::member_address> processes; ///< Those of --at that answer.
};

/// The last report of a member about itself.
struct contact {
    std::string address{};
    std::optional<admin::report> report{};
    std::string trouble{}; ///< Why there is no report, with the remedy.
    bool is_connected = false;
    bool is_distrusted = false; ///< The trouble is with a secret or a certificate.

    std::uint64_t asked = 0; ///< The number of this look's request; 0: it is not sent yet.
    bool is_settled = false; ///< This look need not wait for it.
    bool is_missing = false; ///< Nothing listens there, or its process lacks the group.
};

/// The tool's connections to all members of a group. Its functions run the loop until they are done.
class session final : perdure::detail::peer_listener {
public:
    explicit session(arguments const& a)
        : arguments_(a),
          world_(perdure::detail::erase_source<perdure::system_world>(io_).with(
              perdure::detail::streams_of<perdure::system_world>(io_))),
          self_(static_cast<member_id>(world_.entropy()) | perdure::detail::first_guest_id),
          security_(security_of(a))
    {
    }
    session(session const&) = delete;
    session& operator=(session const&) = delete;
    ~session()
    {
        if (peers_)
            peers_->stop();
    }

    /// Asks all members for their status. @throws failure if none reports it.
    void look()
    {
        if (!peers_)
            connect();
        for (auto& [id, c] : contacts_) {
            c.report.reset();
            c.asked = 0;
            c.is_settled = c.is_distrusted = false;
        }
        do
            gather();
        while (learn_members());
        if (best() != nullptr)
            return;
        std::string text = "no member reports its status";
        for (auto const& [id, c] : contacts_)
            text += "\n  " + member_name(id) + " at " + c.address + ": " + c.trouble;
        throw failure(exit_code::error, text);
    }

    /// The report that knows most, which is the leader's if it has answered.
    /// @param other_than  a member that is chosen only if no other one knows a leader
    admin::report const* best(member_id other_than = 0) const
    {
        auto const rank = [other_than](perdure::replicated_status const& s) {
            return std::tuple(s.identity != 0, s.leader != 0, s.self != other_than,
                              s.leader == s.self, s.applied);
        };
        admin::report const* found = nullptr;
        for (auto const& [id, c] : contacts_)
            if (c.report && (found == nullptr || rank(c.report->status) > rank(found->status)))
                found = &*c.report;
        return found;
    }
    /// Valid from a look that has succeeded until the next one.
    perdure::replicated_status const& group() const { return best()->status; }
    /// Null unless group() lists this member.
    perdure::member_status const* find(member_id id) const
    {
        auto const& all = group().members;
        auto const m = std::ranges::find(all, id, &perdure::member_status::id);
        return m == all.end() ? nullptr : &*m;
    }
    /// The id with which members know this tool.
    member_id self() const { return self_; }
    /// Precondition: group() lists this member.
    contact const& at(member_id id) const { return contacts_.at(id); }

    /// Sends a request, and calls `meanwhile` every second until its answer has come.
    admin::answer ask(member_id to, admin::request r, clock::time_point deadline,
                      std::function<void()> const& meanwhile)
    {
        awaited_ = r.number = ++last_number_;
        awaited_from_ = to;
        answer_.reset();
        if (peers_->send(to, 0, admin::encode(r)))
            peer_disconnected(to);
        while (!run_until([this] { return answer_.has_value(); },
                          (std::min)(deadline, clock::now() + 1s)) &&
               clock::now() < deadline)
            meanwhile();
        return answer_.value_or(admin::answer{.result = admin::outcome::unfinished,
                                              .reason = "it is not complete yet"});
    }

    /// The member of this group that listens at an address, however that is spelled; 0: none
    /// answers in time. Precondition: a look has succeeded.
    member_id listener_at(std::string const& address)
    {
        for (auto const& [id, c] : contacts_)
            if (c.report && c.address == address && find(id) != nullptr)
                return id;
        auto const p = start_probe(address);
        // This machine may not reach the address at all, so time must remain for the command.
        auto const limit = std::min<clock::duration>(5s, clock::duration(arguments_.timeout) / 2);
        run_until([&] { return p->has_ended; }, clock::now() + limit);
        p->end(perdure::errc::timed_out);
        return p->cluster == cluster_ && find(p->id) != nullptr ? p->id : 0;
    }

    void pause(clock::duration time) { io_.run_for(time); }

    perdure::detail::any_world const& world() const { return world_; }
    std::shared_ptr<perdure::stream_security const> const& security() const { return security_; }

private:
    static std::shared_ptr<perdure::stream_security const> security_of(arguments const& a)
    {
        try {
            if (!a.secret.empty())
                return perdure::secret(a.secret);
            if (a.key.empty())
                return nullptr;
            return perdure::tls(
                {.certificate = a.certificate, .key = a.key, .authorities = a.authorities},
                {.admits_missing_role = a.admits_missing_role});
        } catch (std::invalid_argument const& e) {
            throw failure(exit_code::error, e.what());
        } catch (boost::system::system_error const& e) {
            std::string const text = e.what(); // The fields have the names of the options.
            std::string const type = "tls_files::";
            throw failure(exit_code::error,
                          (text.starts_with(type) ? "--" + text.substr(type.size()) : text) +
                              "; name readable PEM files, and the certificate's own key");
        }
    }

    /// For an address to greet, and for a member to report.
    clock::time_point answer_deadline() const
    {
        return clock::now() + std::min<clock::duration>(5s, arguments_.timeout);
    }

    bool run_until(std::function<bool()> const& is_done, clock::time_point deadline)
    {
        while (!is_done()) {
            if (clock::now() >= deadline)
                return false;
            io_.run_one_until(deadline);
        }
        return true;
    }

    std::shared_ptr<probe> start_probe(std::string const& address)
    {
        auto p = std::make_shared<probe>(
            security_ ? world_.with(security_->over(world_.streams())) : world_, address);
        p->start(self_);
        return p;
    }

    /// The remedy for a member that refuses the tool's kind of security, or its secret.
    std::string security_advice() const
    {
        if (!security_)
            return "give the group's secret with --secret FILE or PERDURE_SECRET_FILE, or else "
                   "give --certificate, --key and --authorities";
        if (arguments_.secret.empty())
            return "if the group has a secret, give --secret FILE in place of certificates";
        return "check that '" + arguments_.secret +
               "' is the group's secret; if the group has none, leave out --secret and "
               "PERDURE_SECRET_FILE";
    }
    std::string trouble_of(probe const& p) const
    {
        if (p.cause == perdure::errc::not_authentic)
            return (security_ ? p.refusal : "it requires a secret or a certificate") + "; " +
                   security_advice();
        auto const cause = p.cause.message() + "; ";
        // A member of an older release closes the connection without a reason.
        if (!p.was_connected && !is_of_tls(p.cause) && p.cause != boost::asio::error::eof)
            return cause + "check the address, and that the member runs";
        if (!arguments_.key.empty())
            return cause + "check that the member uses certificates, that neither its own nor "
                           "yours has expired, and that both sides trust each other's";
        return cause + "check that this is a member's port, and " + security_advice();
    }

    /// @returns the probes of --at that have an answer; at least one.
    std::vector<std::shared_ptr<probe>> probe_addresses()
    {
        std::vector<std::shared_ptr<probe>> all;
        all.reserve(arguments_.at.size());
        for (auto const& address : arguments_.at)
            all.push_back(start_probe(address));
        auto const all_ended = [&] { return std::ranges::all_of(all, &probe::has_ended); };
        if (run_until([&] { return all_ended() || std::ranges::any_of(all, &probe::id); },
                      answer_deadline()))
            run_until(all_ended, clock::now() + 1s);
        std::string text = "no member answers";
        for (auto const& p : all) {
            p->end(perdure::errc::timed_out);
            text += "\n  " + p->address + ": " + trouble_of(*p);
        }
        std::erase_if(all, [](auto const& p) { return p->id == 0; });
        if (all.empty())
            throw failure(exit_code::error, text);
        return all;
    }

    void connect()
    {
        auto const found = probe_addresses();
        cluster_ = found.front()->cluster;
        bool const is_shared = cluster_ == perdure::detail::shared_cluster_name;
        if (is_shared && arguments_.group.empty()) {
            std::vector<perdure::member_address> all;
            all.reserve(found.size());
            for (auto const& p : found)
                all.push_back({p->id, p->address});
            throw shared_port(std::move(all));
        }
        perdure::replicated_options o{
            .self = self_, .group = arguments_.group.empty() ? cluster_ : arguments_.group};
        for (auto const& p : found) {
            if (p->cluster != (is_shared ? cluster_ : o.group))
                throw failure(exit_code::error, p->address + " belongs to the group '" +
                                                    p->cluster + "', not to '" + o.group +
                                                    "'; correct --at or --group");
            given_.emplace(p->id, p->address);
            if (given_[p->id] != p->address)
                throw failure(exit_code::error, given_[p->id] + " and " + p->address +
                                                    " are both " + member_name(p->id) +
                                                    "; name each member of one group once in --at");
            contacts_[p->id].address = p->address;
            o.network.peers.push_back({p->id, p->address});
        }
        o.network.self = self_;
        o.network.cluster = o.group;
        o.network.security = security_;
        o.network.retry_max = 250ms;
        o.network.guest = true;
        if (is_shared)
            o.connections = std::make_shared<perdure::shared_connections>();
        peers_ = perdure::detail::make_group_peers(world_, o, *this);
        perdure::error_code ec;
        peers_->open(ec);
        if (ec)
            throw failure(exit_code::error, ec.what());
    }

    /// Waits until each contact has a report, or a reason why not.
    void gather()
    {
        run_until(
            [this] {
                for (auto const& link : peers_->status())
                    if (auto const c = contacts_.find(link.peer);
                        c != contacts_.end() && !c->second.is_settled)
                        advance(c->second, link);
                return std::ranges::all_of(contacts_,
                                           [](auto const& c) { return c.second.is_settled; });
            },
            answer_deadline());
        for (auto& [id, c] : contacts_)
            if (!c.is_settled)
                settle(c, "no answer came in time; check its machine");
    }
    void advance(contact& c, perdure::peer_link_status const& link)
    {
        if (c.is_connected && c.asked == 0) {
            c.asked = ++last_number_;
            peers_->send(link.peer, 0, admin::encode(admin::request{.number = c.asked}));
        } else if (!c.is_connected && link.cause == perdure::errc::not_authentic) {
            c.is_distrusted = true;
            settle(c, arguments_.key.empty()
                          ? link.cause.message() + "; " + security_advice()
                          : "a certificate lacks its role; the member's needs perdure:member:" +
                                std::to_string(link.peer) +
                                ", or --admit-missing-role, and yours perdure:operator");
        } else if (!c.is_connected && is_of_tls(link.cause)) {
            c.is_distrusted = true;
            settle(c, link.cause.message() + "; check that its certificate has not expired, and "
                                             "that both sides trust each other's");
        } else if (!c.is_connected && link.cause == perdure::errc::wrong_cluster) {
            settle(c, "its address belongs to another group; correct it, or after a restore empty "
                      "the old member's directory");
        } else if (!c.is_connected && link.cause) {
            settle(c, link.cause.message() + "; check that it runs, and its address, which "
                                             "`member update` changes");
        } else if (!c.is_connected && c.is_missing) {
            settle(c, "it has no open group '" + arguments_.group + "'; check --group");
        }
    }
    static void settle(contact& c, std::string trouble)
    {
        c.trouble = std::move(trouble);
        c.is_settled = true;
    }

    /// Dials the members that the best report names. @returns whether any is new.
    bool learn_members()
    {
        auto const* const known = best();
        if (known == nullptr)
            return false;
        auto const& s = known->status;
        for (auto const& [id, c] : contacts_)
            if (c.report && c.report->status.identity != 0 &&
                c.report->status.identity != s.identity && given_.contains(id) &&
                given_.contains(s.self))
                throw failure(exit_code::error, c.address + " and " + at(s.self).address +
                                                    " belong to different groups; correct --at, or "
                                                    "after a restore empty the old directory");
        if (s.identity != 0)
            peers_->set_identity(s.identity);
        bool any = false;
        for (auto const& m : s.members) {
            auto const [c, is_new] = contacts_.try_emplace(m.id);
            any = any || is_new;
            if (given_.contains(m.id))
                continue; // This machine may reach it in another way than its peers do.
            bool const is_valid = m.id != 0 && perdure::detail::host_port().parse(m.address);
            c->second.address = m.address;
            if (is_valid)
                peers_->put_peer({m.id, m.address});
            else
                settle(c->second, "the group has no address for it; add its address to --at");
        }
        return any;
    }

    void peer_connected(member_id id, std::uint64_t /*boot*/) override
    {
        auto& c = contacts_[id];
        c.is_connected = true;
        c.is_missing = false;
    }
    void peer_disconnected(member_id id) override
    {
        contacts_[id].is_connected = false;
        contacts_[id].asked = 0;
        if (id == awaited_from_ && !answer_)
            answer_ = {.result = admin::outcome::unfinished, .reason = "its connection has ended"};
    }
    void peer_unreachable(member_id id) override { contacts_[id].is_missing = true; }
    void message_received(member_id from, std::span<std::byte const> all) override
    {
        auto const what = all.empty() ? kind::consensus : static_cast<kind>(all.front());
        auto& c = contacts_[from];
        auto a = what == kind::admin_answer ? admin::decode_answer(all.subspan(1)) : std::nullopt;
        if (!a)
            return;
        if (a->reason.empty() && a->result == admin::outcome::unsupported)
            a->reason =
                "it speaks another version of the protocol; use the perdure-ctl of its release";
        if (a->number == awaited_ && from == awaited_from_) {
            answer_ = std::move(a);
        } else if (a->number == c.asked && c.asked != 0 && !c.is_settled) {
            if (a->state && a->state->status.self == from)
                c.report = std::move(a->state);
            settle(c, a->reason);
        }
    }

    using kind = perdure::detail::group_message::kind;

    arguments const& arguments_;
    boost::asio::io_context io_{1};
    boost::asio::executor_work_guard<boost::asio::io_context::executor_type> work_{
        io_.get_executor()};
    perdure::detail::any_world world_;
    member_id self_;
    std::shared_ptr<perdure::stream_security const> security_;
    std::shared_ptr<perdure::detail::peer_engine> peers_;
    std::string cluster_;                    ///< The name with which the members greet.
    std::map<member_id, std::string> given_; ///< The addresses of --at.
    std::map<member_id, contact> contacts_;
    std::uint64_t last_number_ = 0;
    std::uint64_t awaited_ = 0; ///< The number of the request of ask().
    member_id awaited_from_ = 0;
    std::optional<admin::answer> answer_;
};

} // namespace ctl

#endif
