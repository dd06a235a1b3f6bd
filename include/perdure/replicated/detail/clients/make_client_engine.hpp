// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CLIENTS_MAKE_CLIENT_ENGINE_HPP
#define PERDURE_REPLICATED_DETAIL_CLIENTS_MAKE_CLIENT_ENGINE_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/bad_value.hpp>
#include <perdure/detail/flat_id_map.hpp>
#include <perdure/detail/id_map.hpp>
#include <perdure/detail/invariant.hpp>
#include <perdure/detail/new_shared.hpp>
#include <perdure/durable/detail/command_record.hpp>
#include <perdure/durable/detail/commands/command_alternatives.hpp>
#include <perdure/durable/detail/commands/command_archives.hpp>
#include <perdure/durable/detail/commands/command_fingerprint.hpp>
#include <perdure/durable/detail/commands/command_forms.hpp>
#include <perdure/durable/detail/commands/command_limit.hpp>
#include <perdure/durable/detail/commands/common_forms.hpp>
#include <perdure/durable/detail/commands/waiting_calls.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/client_options.hpp>
#include <perdure/replicated/detail/clients/client_calls.hpp>
#include <perdure/replicated/detail/clients/client_engine.hpp>
#include <perdure/replicated/detail/clients/client_group_choice.hpp>
#include <perdure/replicated/detail/clients/client_message.hpp>
#include <perdure/replicated/detail/clients/member_probes.hpp>
#include <perdure/replicated/detail/consensus/burst.hpp>
#include <perdure/replicated/detail/group/network/link_share.hpp>
#include <perdure/replicated/options.hpp>
#include <perdure/replicated/report.hpp>
#include <perdure/replicated/status.hpp>
#include <perdure/snapshot/codec.hpp>
#include <perdure/time.hpp>
#include <perdure/world/detail/driver.hpp>
#include <perdure/world/detail/explained.hpp>
#include <perdure/world/detail/host_port.hpp>

#include <boost/asio/error.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/// Connects client_calls to the members, and to the waiting callers.
///
/// Invariants:
/// 1. A request is a command or a query, and ends once.
/// 2. A command has one identity.
/// 3. A member that names a group gets requests only if that is the chosen one.
/// 4. A member of another service gets no requests, and does not count in that choice.
template <class World>
class client_driver final : public client_engine,
                            private peer_listener,
                            public driver<client_driver<World>, World> {
    using base = driver<client_driver, World>;
    using base::executor_, base::world_;

public:
    client_driver(World const& world, replicated_client_options const& options,
                  durable_types const& types)
        : base(world),
          type_(options.state, types),
          forms_(types.forms()),
          own_class_(types.state ? class_of(types) : state_class()),
          own_type_(options.type),
          listed_(options.members),
          group_(options),
          calls_(options, world_.entropy()),
          limit_(new_shared<waiting_calls>(options.bytes_waiting_max)),
          patience_(options.patience),
          ask_another_after_(options.ask_another_after),
          probes_(options.ask_another_after, options.hedges),
          peers_(connect(options)),
          alarm_(world),
          greet_again_(world),
          waiting_(std::make_shared<waiting_state>(executor_))
    {
        peers_->set_identity(group_.chosen());
    }

    asio::any_io_executor const& executor() const noexcept override { return executor_; }
    std::vector<peer_link_status> status() const override { return peers_->status(); }
    bool has_ended() const noexcept { return ended_; }
    bool has_calls() const noexcept override { return !requests_.empty(); }

    void set_members(std::vector<member_address> members,
                     std::vector<member_address> const& alternatives) override
    {
        listed_ = std::move(members);
        for (auto const& m : alternatives)
            dial(m);
    }

    void share_limit(std::shared_ptr<waiting_calls> limit, std::size_t shard) override
    {
        limit_ = std::move(limit);
        shard_ = shard;
    }

    void execute(waiting_operation& who, any_command& command, client_command const* from) override
    {
        if (!waiting_->attached())
            return who.destroy(); // Nothing can complete any more.
        error_code ec = command.not_kept ? command.not_kept : open();
        if (from && from->sequence == 0)
            ec = explained(
                asio::error::invalid_argument,
                "client_command::sequence, which is 0; number a client's commands from 1");
        if (!ec)
            spare_later_attempt(type_.second, command, receiver_, ec);
        if (command.is_spared)
            command.key.fingerprint = spared_fingerprint;
        if (!type_.first.empty())
            command.state = &type_;
        command.archives = &archives_;
        request r{.who = &who, .command = &command};
        if (from)
            r.from = *from;
        if (!ec)
            r.encoded = encode_command(type_.second, command, r.from, 0, nullptr, ec);
        if (!ec)
            ec = admit(r);
        if (ec) {
            command.conclude(ec);
            return post_waiter(who);
        }
        waiting_->waiters.push_back(who);
        bool const is_long = r.encoded.size() > kept_record_max;
        auto const number = add(from || !command.key.text.empty() ? client_calls::kind::command_once
                                                                  : client_calls::kind::command,
                                std::move(r));
        if (auto const at = is_long ? requests_.find(number) : requests_.end();
            at != requests_.end())
            at->second.encoded = std::vector<std::byte>();
    }

    void query(std::uint32_t number, std::vector<std::byte> arguments, answer_function answer,
               std::function<bool()> is_wanted) override
    {
        request r{.query = number,
                  .encoded = std::move(arguments),
                  .answer = std::move(answer),
                  .is_wanted = std::move(is_wanted)};
        auto ec = open();
        if (!ec)
            ec = admit(r);
        if (ec)
            return r.answer(ec, {});
        add(client_calls::kind::query, std::move(r));
    }

    void end_calls(error_code why) override
    {
        calls_.end_all(why, [this](std::uint64_t number, error_code ec) { end(number, ec, {}); });
    }

    void abandon() override
    {
        ended_ = true;
        peers_->stop();
        alarm_.cancel();
        greet_again_.cancel();
        waiting_->abort_all();
        for (auto const& [number, r] : std::exchange(requests_, {}))
            if (r.answer)
                r.answer(asio::error::operation_aborted, {});
    }

private:
    struct request {
        waiting_operation* who = nullptr; ///< Of a command, which belongs to it.
        any_command* command = nullptr;
        std::optional<client_command> from{};
        std::uint32_t query = 0;
        /// The query's arguments. Or the command's record in our own versions, without a session.
        std::vector<std::byte> encoded{};
        answer_function answer{};
        std::function<bool()> is_wanted{};
        std::vector<member_id> asked{}; ///< The members that have the query, and have not answered.
        std::size_t bytes = 0;          ///< Of the command, once it was sent.
        waiting_calls::ticket counted{};
    };

    struct member_reads {
        command_forms forms;
        bool reads_all = false; ///< These are the client's own forms.
        bool other_type = false;
    };

    /// A longer record is dropped if it must wait, because it would double the command's memory.
    static constexpr std::size_t kept_record_max = 256;
    /// A waiter_queue does not report cancellations, so the client looks this often.
    static constexpr std::chrono::milliseconds sweep_interval{100};
    static constexpr std::chrono::milliseconds hello_interval{250};
    /// See slowdown().
    static constexpr std::size_t shards_at_full_pace = 256;
    /// A connection that is silent for longer has failed. While it lasts, new calls wait for it too.
    static constexpr std::chrono::nanoseconds starvation_max = std::chrono::seconds(10);
    /// Shared connections do not report that a send queue has drained.
    static constexpr std::chrono::milliseconds drain_interval{5};

    std::shared_ptr<peer_engine> connect(replicated_client_options const& o)
    {
        replicated_options link{.members = o.members,
                                .group = o.group,
                                .network = o.network,
                                .connections = o.connections};
        auto const shared = o.connections
                                ? link_options_of(*o.connections).value_or(peer_link_options())
                                : peer_link_options();
        link.self = o.id != 0 ? o.id : shared.self;
        while (link.self == 0 || (o.id == 0 && listed(link, link.self)))
            link.self = static_cast<member_id>(world_.entropy()) | first_guest_id;
        link.network.self = link.self;
        link.network.listen = shared.listen;
        link.network.cluster = o.group;
        link.network.peers = o.members;
        link.network.guest = true;
        validate(link.network);
        return make_group_peers(world_, link, *this);
    }

    /// Opens the link with the first call. @returns why calls are impossible.
    error_code open()
    {
        error_code ec;
        if (ended_)
            return errc::closed;
        if (!open_)
            peers_->open(ec);
        open_ = !ec;
        return ec;
    }

    error_code admit(request& r)
    {
        r.counted = limit_->admit(r.encoded.size(), shard_);
        return r.counted ? error_code() : overloaded_by(command_limit::waiting_calls);
    }

    /* The factor by which all that this client repeats becomes rarer. A process has a client for each
     * shard, and all their calls are late together, as in a restart. At their full pace, the hellos,
     * probes and timers of thousands would take the time that the members need for their elections.
     * A call still leaves a silent member within half its timeout.
     */
    std::int64_t slowdown() const
    {
        auto const crowd = static_cast<std::int64_t>(limit_->busy_shards() / shards_at_full_pace);
        return crowd == 0
                   ? 1
                   : std::clamp<std::int64_t>(patience_ / 2 / ask_another_after_, 1, crowd + 1);
    }
    void schedule_sweep(time_point now) { next_sweep_ = after(now, slowdown() * sweep_interval); }

    /// @returns the call's number.
    std::uint64_t add(client_calls::kind what, request r)
    {
        BOOST_ASSERT(!ended_ && open_);
        BOOST_ASSERT((what == client_calls::kind::query) == (r.command == nullptr));
        auto const number = calls_.add(what, world_.now());
        requests_.emplace(number, std::move(r));
        step(full_until_.empty());
        return number;
    }

    /// @param only_new  see client_calls::step. The alarm is set for the other calls already.
    void step(bool only_new = false)
    {
        auto const now = world_.now();
        auto const silence_max = slowdown() * ask_another_after_;
        calls_.set_hedge_delay(silence_max);
        probes_.set_silence_max(silence_max);
        if (group_.choose(now)) {
            only_new = false;
            peers_->set_identity(group_.chosen());
            for (auto const& [by, w] : std::exchange(set_aside_, {}))
                welcomed(by, w);
        }
        if (has_only_other_services() && has_calls())
            end_calls(with_cause(errc::unavailable));
        if (next_sweep_ && now >= *next_sweep_)
            sweep(now);
        // The queues may still be full of commands that have timed out.
        probes_.set_burst(bytes_in_flight_ >= burst_bytes || !full_until_.empty());
        resume_drained();
        auto const calls_due = calls_.step(
            now, probes_,
            [this](std::uint64_t number, member_id to,
                   std::optional<client_command> const& session) {
                return send(number, to, session);
            },
            [this](std::uint64_t number, error_code ec) { end(number, with_cause(ec), {}); },
            only_new);
        auto const probes_due =
            probes_.step(now, [this](member_id to, client_message::probe p) { send_probe(to, p); });
        auto const until =
            (std::min)({calls_due, probes_due, group_.deadline(), next_sweep_.value_or(calls_due),
                        full_until_.empty() ? calls_due : after(now, drain_interval)});
        if (!ended_ && !alarm_.rings_by(until))
            alarm_.set(until, this->on_loop([this] { step(); }));
    }

    void send_probe(member_id to, client_message::probe p)
    {
        peers_->send(to, client_message::probe_channel, client_message::encode(p));
    }

    void resume_drained()
    {
        full_until_.erase_if([this](auto const& full) {
            bool const has_drained = peers_->progress(full.first, 0).written >= full.second;
            if (has_drained)
                calls_.has_room(full.first);
            return has_drained;
        });
    }

    /// Whether the leader's entries may fill its link, so that TCP starves its answers for seconds.
    /// Without a second connection, the client's own network has more likely failed.
    bool may_starve() const { return bytes_in_flight_ >= burst_bytes && readers_.size() > 1; }

    /// Drops the cancelled queries. The others keep their connections, because an answer would be
    /// lost with its connection, and the query would run again. So do the commands of a burst.
    void sweep(time_point now)
    {
        next_sweep_.reset();
        for (auto at = requests_.begin(); at != requests_.end();) {
            auto const& [number, r] = *at++;
            bool const is_in_burst = r.bytes != 0 && may_starve();
            if (r.asked.empty() && !is_in_burst)
                continue;
            if (is_in_burst || r.is_wanted()) {
                schedule_sweep(now);
                for (auto const member : calls_.computing(number, probes_))
                    peers_->tolerate_silence(
                        member, is_in_burst ? (std::min)(patience_, starvation_max) : patience_);
            } else {
                calls_.cancel(number);
                end(number, asio::error::operation_aborted, {});
            }
        }
    }
    /// They share the channel of the queries, so that they cannot overtake those.
    void send_cancels(member_id to, std::vector<std::uint64_t>& numbers)
    {
        while (!numbers.empty() &&
               peers_->send(to, 0,
                            encode_fields(client_message::kind::cancel,
                                          client_message::cancel{numbers.back()})) !=
                   errc::overloaded)
            numbers.pop_back();
    }

    error_code send_query(std::uint64_t number, member_id to, request& r)
    {
        if (!r.is_wanted())
            return asio::error::operation_aborted;
        if (auto const p = r.asked.empty() ? std::nullopt : probes_.probe_now(to, world_.now()))
            send_probe(to, *p);
        auto const ec = peers_->send(
            to, 0,
            client_message::encode(client_message::request{client_message::kind::query, number,
                                                           type_.first, r.query, r.encoded}));
        if (!ec)
            r.asked.push_back(to);
        if (!next_sweep_)
            schedule_sweep(world_.now());
        return ec;
    }
    error_code send(std::uint64_t number, member_id to,
                    std::optional<client_command> const& session)
    {
        request& r = requests_.at(number);
        if (!r.command)
            return send_query(number, to, r);
        BOOST_ASSERT(!session || !r.from);
        auto const& reader = readers_.at(to);
        if (reader.other_type)
            return errc::wrong_type;
        if (full_until_.contains(to)) // Encoding all waiting commands again would occupy the loop.
            return errc::overloaded;
        error_code ec;
        auto const [front, rest] = record_for(reader, r, session ? session : r.from, ec);
        if (ec)
            return ec;
        auto const head =
            client_message::encode(client_message::request{.number = number, .bytes = front});
        std::span<std::byte const> const parts[] = {head, rest};
        ec = peers_->send_parts(to, 0, parts);
        if (ec == errc::overloaded)
            full_until_[to] = peers_->progress(to, 0).queued;
        else if (!ec)
            set_bytes(r, front.size() + rest.size());
        if (!next_sweep_ && may_starve())
            schedule_sweep(world_.now());
        return ec;
    }
    /// The record in two parts. The second is the command, if the request has it for this reader.
    std::pair<std::vector<std::byte>, std::span<std::byte const>>
    record_for(member_reads const& reader, request const& r,
               std::optional<client_command> const& from, error_code& ec) const
    {
        auto record = reader.reads_all ? decode_durable_record(r.encoded) : std::nullopt;
        if (!record)
            return {encode_command(type_.second, *r.command, from, 0,
                                   reader.reads_all ? nullptr : &reader.forms, ec),
                    {}};
        record->from = from;
        auto const command = std::exchange(record->command, {});
        return {encode_durable_record(*record), command};
    }
    void set_bytes(request& r, std::size_t bytes)
    {
        bytes_in_flight_ += bytes - std::exchange(r.bytes, bytes);
    }

    /// Stores the schema versions of our state that both this client and a member read.
    void agree_on_forms(member_id with, command_forms const& theirs)
    {
        auto common = forms_;
        if (!type_.first.empty()) {
            common.beside = {forms_};
            common.beside.front().name = type_.first;
        }
        restrict_to(common, theirs);
        auto const* const its =
            type_.first.empty() ? &theirs : find_forms(theirs.beside, type_.first);
        // The member would read one of our commands as another one.
        bool const misreads = its && its->version == forms_.version &&
                              !moved_alternative(forms_.names, its->names).empty();
        bool const reads_all = common == forms_;
        readers_[with] = {std::move(common), reads_all, misreads};
    }

    void end(std::uint64_t number, error_code ec, std::span<std::byte const> result)
    {
        BOOST_ASSERT(requests_.contains(number));
        auto r = std::move(requests_.extract(number).mapped());
        set_bytes(r, 0);
        for (auto const member : r.asked)
            if (auto const at = cancels_.find(member); at != cancels_.end()) {
                at->second.push_back(number);
                send_cancels(member, at->second);
            }
        if (!r.command)
            return r.answer(ec, result);
        if (!ec) {
            memory_source source(result);
            translate_decode([&] { r.command->load_result(source); }, ec);
            if (ec)
                ec = errc::result_forgotten; // The member's is of another type.
        }
        r.command->conclude(ec);
        waiting_->waiters.remove(*r.who);
        post_waiter(*r.who);
    }

    /// Adds an explanation for people to an error.
    error_code with_cause(error_code ec) const
    {
        if (ec == errc::unsupported_version)
            return explained(
                ec,
                "a member whose program lacks this command or query" +
                    (type_.first.empty() ? "" : ", or a replicated state '" + type_.first + "'"));
        if (ec != errc::unavailable || !readers_.empty())
            return ec;
        std::string text;
        for (auto const& p : peers_->status())
            text += p.address + ": " + why_unused(p) + ", ";
        return explained(has_only_other_services() ? errc::wrong_type : ec,
                         text + "so no member of the group was asked");
    }
    bool has_only_other_services() const
    {
        return !other_services_.empty() && readers_.empty() && set_aside_.empty() &&
               std::ranges::all_of(listed_, [this](member_address const& m) {
                   return other_services_.contains(m.id);
               });
    }
    std::string why_unused(peer_link_status const& p) const
    {
        if (auto const other = other_services_.find(p.peer); other != other_services_.end())
            return "the service '" + other->second +
                   "' (if it is yours, give the client that `type`)";
        auto const w = set_aside_.find(p.peer);
        if (w == set_aside_.end())
            return p.cause && !p.connected ? p.cause.message() : "no answer";
        if (w->second.configuration.group == 0)
            return "it has no group yet";
        return group_.chosen() != 0 ? "a member of another group"
                                    : "a member of one of several groups that answer";
    }

    /// Repeats the hello until the member answers, because a full connection drops a hello or a welcome.
    void greet(member_id who)
    {
        peers_->send(who, 0, group_message::begin(client_message::kind::hello));
        if (greeted_.empty())
            this->set(greet_again_, slowdown() * hello_interval, [this] {
                for (auto const silent : std::exchange(greeted_, {}))
                    greet(silent);
            });
        greeted_.insert(who);
    }

    void peer_connected(member_id who, std::uint64_t /*boot*/) override
    {
        probes_.connected(who, world_.now());
        greet(who);
    }
    void peer_written(member_id who) override
    {
        if (auto const at = cancels_.find(who); at != cancels_.end())
            send_cancels(who, at->second);
    }
    void peer_disconnected(member_id who) override
    {
        greeted_.erase(who);
        other_services_.erase(who);
        set_aside_.erase(who);
        readers_.erase(who);
        calls_.disconnected(who);
        probes_.disconnected(who);
        cancels_.erase(who);
        full_until_.erase(who);
        named_by_.erase(who);
        update_peers();
        step();
    }
    void message_received(member_id from, std::span<std::byte const> all) override
    {
        auto const what =
            all.empty() ? client_message::kind() : static_cast<client_message::kind>(all.front());
        if (what == client_message::kind::welcome) {
            if (auto const w = client_message::decode_welcome(all.subspan(1)))
                welcomed(from, *w);
        } else if (what == client_message::kind::answer) {
            if (auto const a = client_message::decode_answer(all.subspan(1)))
                answered(from, *a);
        } else if (what == client_message::kind::probe_response) {
            if (auto r = client_message::decode_probe_response(all.subspan(1)))
                probes_.responded(from, std::move(*r), world_.now());
        }
    }
    void messages_end() override { step(); }

    /// Dials the members at the addresses of the newest configuration. An address in the options
    /// stays in use too, because this client may reach a member in another way than its peers do.
    void learn_addresses(client_message::welcome const& w)
    {
        if (w.configuration.index < newest_configuration_)
            return;
        newest_configuration_ = w.configuration.index;
        // A removed member never learns the outcome of the calls that it has forwarded.
        for (auto const& m : std::exchange(newest_members_, w.members))
            if (std::ranges::count(w.members, m.id, &member_address::id) == 0)
                calls_.disconnected(m.id);
        for (auto const& m : w.members)
            dial(m);
    }
    void dial(member_address const& m)
    {
        if (m.id == 0 || !host_port().parse(m.address))
            return;
        auto const own = std::ranges::find(listed_, m.id, &member_address::id);
        if (own == listed_.end() || *own == m)
            peers_->put_peer(m);
        else
            peers_->put_peer(*own, m.address);
    }

    /// Stops dialling removed members. The newest configuration may never be committed, so those of
    /// all connected members count too. While none is connected, the seed list counts again.
    void update_peers()
    {
        if (newest_configuration_ == 0)
            return;
        auto wanted = newest_members_;
        for (auto const& [by, members] : named_by_)
            wanted.insert(wanted.end(), members.begin(), members.end());
        if (named_by_.empty())
            wanted.insert(wanted.end(), listed_.begin(), listed_.end());
        for (auto const& p : peers_->status())
            if (std::erase_if(wanted, [&p](auto const& m) { return m.id == p.peer; }) == 0 &&
                !p.connected)
                peers_->remove_peer(p.peer);
        for (auto const& m : wanted)
            dial(m);
    }

    /// The name of the member's service, if that is certainly not ours. Types overrule classes.
    std::string other_service(client_message::welcome const& w) const
    {
        if (!own_type_.empty() && !w.type.empty())
            return own_type_ == w.type ? std::string() : w.type;
        auto name = w.classes.conflict_with(type_.first, own_class_, own_type_);
        return name.empty() || w.type.empty() ? name : w.type;
    }

    void welcomed(member_id by, client_message::welcome const& w)
    {
        greeted_.erase(by);
        if (auto name = other_service(w); !name.empty() && !readers_.contains(by)) {
            set_aside_.erase(by);
            // A member without a group may yet learn our class from the one that it joins.
            if (w.configuration.group != 0)
                other_services_[by] = std::move(name);
            return;
        }
        other_services_.erase(by);
        send_cancels(by, cancels_[by]);
        probes_.enable(by, world_.now());
        // A member without a group would give our commands to whichever group it joins.
        if (auto const group = w.configuration.group; group == 0 || group != group_.chosen()) {
            group_.heard(by, group, w.members, world_.now());
            set_aside_[by] = w;
            return;
        }
        set_aside_.erase(by);
        learn_addresses(w);
        named_by_[by] = w.members;
        update_peers();
        agree_on_forms(by, w.forms);
        calls_.welcomed(by, w.leader);
        if (w.leader != 0 && std::exchange(leader_, w.leader) != w.leader)
            calls_.on_new_leader(w.leader);
    }

    void answered(member_id by, client_message::answer const& a)
    {
        // The answers of a slow former leader arrive late, and still name it.
        bool const is_news = by != a.leader || !readers_.contains(leader_);
        if (is_news && std::exchange(leader_, a.leader) != a.leader && a.leader != 0)
            calls_.on_new_leader(a.leader);
        if (auto const at = requests_.find(a.number); at != requests_.end())
            std::erase(at->second.asked, by);
        if (auto const ec = calls_.answered(by, a.number, a.ec, a.leader, world_.now()))
            end(a.number, with_cause(*ec), a.result);
    }

    named_types const type_;
    command_forms const forms_;
    state_class const own_class_; ///< Empty if no class is compared.
    std::string const own_type_;
    receiver_id receiver_;
    command_archives archives_;
    std::vector<member_address> listed_;
    std::uint64_t newest_configuration_ = 0; ///< The index of the one whose addresses are dialled.
    std::vector<member_address> newest_members_; ///< The members of that configuration.
    /// The members in the last welcome of each member that gets requests.
    std::map<member_id, std::vector<member_address>> named_by_;
    client_group_choice group_;
    /// The welcomes of connected members that are not known to belong to our group.
    id_map<member_id, client_message::welcome> set_aside_;
    id_map<member_id, std::string> other_services_; ///< Connected members: see other_service().
    client_calls calls_;
    std::shared_ptr<waiting_calls> limit_;
    std::size_t shard_ = 0; ///< In that limit.
    std::chrono::nanoseconds const patience_, ask_another_after_;
    member_probes probes_;
    std::size_t bytes_in_flight_ = 0; ///< The sum of request::bytes.
    /// For each send queue that has refused a command: the position of its end at that time.
    id_map<member_id, std::uint64_t> full_until_;
    /// For each member that has sent a welcome: the numbers that wait for room in its connection.
    id_map<member_id, std::vector<std::uint64_t>> cancels_;
    std::optional<time_point> next_sweep_; ///< When sweep() is due.
    std::shared_ptr<peer_engine> peers_;
    flat_id_map<member_id, member_reads> readers_; ///< Of the members that get requests.
    std::set<member_id> greeted_;                  ///< They have not answered our last hello.
    std::map<std::uint64_t, request> requests_;
    member_id leader_ = 0;
    bool open_ = false, ended_ = false;
    alarm<World> alarm_, greet_again_;
    std::shared_ptr<waiting_state> waiting_;
};

template <class World>
std::shared_ptr<client_engine> make_client_engine(World const& world, replicated_client_options& o,
                                                  durable_types const& types)
{
    option_check const require{"replicated_client_options::"};
    auto const require_time = [&](char const* field, std::chrono::nanoseconds t) {
        require(t >= std::chrono::milliseconds(1) && t <= std::chrono::hours(24), field, t.count(),
                "nanoseconds from 1 ms to a day");
    };
    require(!o.members.empty(), "members.size()", 0, "name at least one member of the group");
    for (auto const& m : o.members) {
        validate_address("the address of member " + std::to_string(m.id), m.address);
        require(m.id != o.id || o.id == 0, "id", o.id, "not that of a member");
    }
    require(o.state.size() <= 255, "state.size()", o.state.size(), "at most 255");
    require_time("patience", o.patience);
    require_time("ask_another_after", o.ask_another_after);
    require(o.under_way_max >= 1 && o.under_way_max <= 4096, "under_way_max", o.under_way_max,
            "from 1 to 4096");
    return new_shared<client_driver<World>>(world, o, types);
}

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
