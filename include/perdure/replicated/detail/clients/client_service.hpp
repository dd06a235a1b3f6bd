// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_CLIENTS_CLIENT_SERVICE_HPP
#define PERDURE_REPLICATED_DETAIL_CLIENTS_CLIENT_SERVICE_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/fifo.hpp>
#include <perdure/detail/id_map.hpp>
#include <perdure/detail/invariant.hpp>
#include <perdure/durable/detail/command_record.hpp>
#include <perdure/durable/detail/commands/command_archives.hpp>
#include <perdure/durable/detail/commands/command_fingerprint.hpp>
#include <perdure/durable/detail/log/decided_command.hpp>
#include <perdure/durable/detail/state_engine.hpp>
#include <perdure/durable/detail/state_source.hpp>
#include <perdure/durable/detail/thrown.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/detail/clients/client_message.hpp>
#include <perdure/replicated/detail/clients/client_queries.hpp>
#include <perdure/replicated/detail/consensus/replica_core.hpp>
#include <perdure/replicated/detail/group/versions/group_settings.hpp>
#include <perdure/replicated/detail/group/versions/settings_negotiation.hpp>
#include <perdure/replicated/detail/link/peer_engine.hpp>
#include <perdure/snapshot/codec.hpp>
#include <perdure/world/detail/waiter.hpp>

#include <boost/asio/error.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure::detail {

/* A member's side of its clients: see basic_replicated_client.
 *
 * It decodes a command with the member's own program, and executes it like a local one. So the log
 * gets only bytes that this program has read, and only in the versions that the group writes.
 *
 * Invariants:
 * 1. A client is in `unsent_` only while refusals wait for it, at most unsent_max.
 * 2. A client that has said hello was sent the present members, or is in `unwelcomed_`.
 */
template <class World>
class client_service : public std::enable_shared_from_this<client_service<World>> {
public:
    /// @param settings  lives as long as the member reports to this object
    client_service(World world, std::weak_ptr<state_engine> state,
                   std::shared_ptr<replica_core const> consensus,
                   settings_negotiation const& settings, std::shared_ptr<peer_engine> peers)
        : world_(std::move(world)),
          state_(std::move(state)),
          replica_(std::move(consensus)),
          settings_(settings),
          peers_(std::move(peers))
    {
    }

    /// @param what  a kind for which client_message::is_from_client holds
    void received(member_id client, client_message::kind what, std::span<std::byte const> bytes)
    {
        auto const state = state_.lock();
        if (!state)
            return;
        if (what == client_message::kind::hello)
            return welcome(client);
        if (what == client_message::kind::probe)
            return respond(client, bytes, *state);
        if (what == client_message::kind::cancel) {
            if (auto const c = decode_fields<client_message::cancel>(bytes))
                queries_.cancel(client, c->number, world_.now_with_suspend());
            return;
        }
        auto const r = client_message::decode_request(what, bytes);
        if (!r)
            return;
        ++calls_;
        if (redirects_ || refuses_ || replica_->is_outsider())
            return answer(client, *r, errc::unavailable);
        what == client_message::kind::query ? query(client, *r, *state)
                                            : execute(client, *r, *state);
    }

    /// While this is set, new calls are refused, so their clients ask another member at once.
    void redirect(bool yes) noexcept { redirects_ = yes; }
    /// The same for a state that is wrong. Clients also give up their calls in flight here.
    void refuse(bool yes) noexcept { refuses_ = yes; }
    /// Reports the commands that the log gives to the state.
    void decided(std::span<decided_command const> all) noexcept
    {
        auto const last = std::find_if(all.rbegin(), all.rend(), [](decided_command const& d) {
            return !d.ec && (d.awaited || !d.record.empty());
        });
        if (last != all.rend())
            decided_ = last->at;
    }
    /// Whether a call has not been answered yet.
    bool has_calls() const noexcept { return calls_ != 0; }
    /// When a client last reported that its commands time out.
    time_point timed_out_at() const noexcept { return timed_out_at_; }

    /// Sends the new configuration to all clients. Otherwise an idle client would lose the group
    /// once all members that it knows have moved or left.
    void members_changed()
    {
        for (auto const client : clients_)
            welcome(client);
    }

    /// Clients learn of a new leader at once, because the answers of a slow old one may take long.
    void on_leader(member_id leader)
    {
        if (leader != 0 && std::exchange(leader_, leader) != leader)
            members_changed();
    }

    /// The connection may have room for messages that it did not take before.
    void written(member_id client)
    {
        if (unwelcomed_.erase(client) != 0)
            welcome(client);
        auto const at = unsent_.find(client);
        if (at == unsent_.end())
            return;
        auto& all = at->second;
        BOOST_ASSERT(!all.empty() && all.size() <= unsent_max);
        while (!all.empty() && peers_->send(client, 0, all.front()) != errc::overloaded)
            all.pop_front();
        if (all.empty())
            unsent_.erase(at);
    }
    /// The client asks again.
    void disconnected(member_id client)
    {
        clients_.erase(client);
        unwelcomed_.erase(client);
        unsent_.erase(client);
        queries_.cancel(client, std::nullopt, world_.now_with_suspend());
    }

private:
    /// The most calls that a client can have in flight; see
    /// replicated_client_options::under_way_max.
    static constexpr std::size_t unsent_max = 4096;

    void welcome(member_id client)
    {
        auto const state = state_.lock();
        if (!state)
            return;
        auto const& known = replica_->known_members();
        client_message::welcome w{.leader = replica_->leader(world_.now_with_suspend()),
                                  .forms = forms_in(state->host().types()),
                                  .configuration = {known.group, known.index},
                                  .type = state->source().manifest().type,
                                  .classes = settings_.own().classes};
        if (auto const recorded = decode_group_settings(known.settings))
            w.classes.add(recorded->classes);
        for (auto const& m : known.members)
            w.members.push_back({m.id, m.address});
        clients_.insert(client);
        if (peers_->send(client, 0, client_message::encode(w)) == errc::overloaded)
            unwelcomed_.insert(client);
    }

    void respond(member_id client, std::span<std::byte const> bytes, state_engine const& state)
    {
        auto const p = client_message::decode_probe(bytes);
        if (!p)
            return;
        auto const now = world_.now_with_suspend();
        if (p->has_timeouts)
            timed_out_at_ = now;
        if (std::exchange(applied_, state.status().applied) != state.status().applied ||
            applied_ >= decided_)
            stuck_since_.reset();
        if (applied_ < decided_ && !stuck_since_)
            stuck_since_ = now;
        client_message::probe_response const r{p->clock, can_serve(now), queries_.running(client),
                                               queries_.is_any_running()};
        peers_->send(client, client_message::probe_channel, client_message::encode(r));
    }

    /// False if another member may do better. A long queue is no reason, because all members
    /// share the leader's. Nor is a redirection, because the calls that came before it continue.
    bool can_serve(time_point now) const
    {
        auto const lately = now - 2 * replica_->options().election_timeout;
        auto const leader = replica_->leader(now);
        auto const self = replica_->options().self;
        // A slow link raises the timeout, and so hides the lag. That matters at a former leader,
        // which has the clients' calls.
        bool const keeps_up = replica_->as_of() >= lately &&
                              !replica_->connections().watch().has_fallen_behind(self, now);
        bool const log_works = replica_->known_members().find(self, replica_->log().disk()) &&
                               leader != 0 && !replica_->is_stalled() &&
                               (leader == self || keeps_up);
        bool const state_works =
            stuck_since_.value_or(now) >= lately && !queries_.hangs_since(lately);
        return log_works && state_works && !refuses_;
    }

    /// Null for the first state, and for one that this program does not have.
    static named_types const* named(state_engine const& state, std::string_view name)
    {
        auto const& all = *state.host().types().beside;
        auto const at = all.find(std::string(name));
        return at == all.end() ? nullptr : &*at;
    }

    void execute(member_id client, client_message::request const& r, state_engine& state)
    {
        struct given {
            std::unique_ptr<any_command> command;
            std::string key;
        };
        auto record = decode_durable_record(r.bytes);
        if (!record || (!record->from && record->key.text.empty())) // Clients repeat commands.
            return answer(client, r, errc::cannot_decode);
        auto const* const type = named(state, record->state);
        auto const g = std::make_shared<given>();
        g->command.reset((type ? type->second : state.host().types()).new_command());
        g->command->state = type;
        if (!state.host().types().held) // A client's versions must not raise the written ones.
            g->command->archives = &archives_;
        char const* reason = "";
        error_code ec;
        decode_command(state.host().types(), *g->command, r.bytes, *record, reason, ec);
        if (ec)
            return answer(client, r, ec);
        g->command->key.text = g->key = record->key.text;
        g->command->is_spared = record->key.fingerprint == spared_fingerprint;
        auto done = [self = this->shared_from_this(), client, g,
                     r = client_message::request{r.what, r.number}](error_code aborted) {
            memory_sink result;
            error_code why = aborted ? aborted : g->command->outcome(), lost;
            if (!why)
                translate_encode([&] { g->command->save_result(result, &self->archives_); }, lost);
            self->answer(client, r, lost ? errc::result_forgotten : why, result.bytes());
        };
        g->command->received = record->command;
        state.execute(make_arriving<>(std::move(done), state.executor()), *g->command,
                      record->from ? &*record->from : nullptr);
        g->command->received = {}; // It may be encoded again, when the message is gone.
    }

    void query(member_id client, client_message::request const& r, state_engine& state)
    {
        auto const* const type = named(state, r.state);
        auto const function = (type ? type->second : state.host().types()).query;
        if (!function || (!type && !r.state.empty()))
            return answer(client, r, errc::unsupported_version);
        if (state.host().types().database)
            return query_database(client, r, state);
        state.query(r.bytes.size(),
                    [self = this->shared_from_this(), &state, type, function, client,
                     r = client_message::request{r.what, r.number, {}, r.query},
                     arguments = std::vector(r.bytes.begin(), r.bytes.end())](error_code ec) {
                        memory_source in(arguments);
                        memory_sink result;
                        try {
                            if (!ec &&
                                !function(type ? state_named(state, type->first) : state.state(),
                                          r.query, in, result))
                                ec = errc::unsupported_version;
                        } catch (...) {
                            ec = code_of(std::current_exception(), errc::query_threw);
                        }
                        self->answer(client, r, ec, result.bytes());
                    });
    }

    void query_database(member_id client, client_message::request const& r, state_engine& state)
    {
        auto const result = std::make_shared<memory_sink>();
        auto const q = queries_.add(client, r.number);
        auto const done = state.admit_query(r.bytes.size(), [self = this->shared_from_this(),
                                                             client, result, q,
                                                             r = client_message::request{
                                                                 r.what, r.number}](error_code ec) {
            self->queries_.remove(q);
            if (q->cancelled) { // After a reconnection, the client would take it for a new answer.
                --self->calls_;
                return;
            }
            // Another member's database may work.
            self->answer(client, r, ec == errc::log_failed ? errc::unavailable : ec,
                         result->bytes());
        });
        if (!done)
            return;
        state.query_database(
            [result, q, function = state.host().types().query, number = r.query,
             arguments = std::vector(r.bytes.begin(), r.bytes.end())](any_state const& s) {
                q->has_begun = true;
                memory_source in(arguments);
                if (!function(s, number, in, *result))
                    throw boost::system::system_error(errc::unsupported_version);
            },
            done, [q] { return !q->cancelled; });
    }

    void answer(member_id client, client_message::request const& r, error_code ec,
                std::span<std::byte const> result = {})
    {
        --calls_;
        bool const is_query = r.what == client_message::kind::query;
        if (ec == asio::error::operation_aborted)
            ec = errc::timed_out;
        else if (ec &&
                 ec.category() != category()) // Its number means something else on another machine.
            ec = is_query ? errc::query_threw : errc::apply_threw;
        client_message::answer a{r.number, replica_->leader(world_.now_with_suspend()), ec};
        if (!ec)
            a.result = result;
        auto const unsent = peers_->send(client, 0, client_message::encode(a));
        if (unsent == errc::too_large)
            a.ec = is_query ? errc::too_large : errc::result_forgotten;
        else if (unsent ==
                 errc::overloaded) // A client does not ask us again until we have answered.
            a.ec =
                is_query ? overloaded_by(command_limit::send_queue) : error_code(errc::timed_out);
        else
            return; // If it is lost with the connection, the client asks again.
        a.result = {};
        auto& refusals = unsent_[client];
        if (refusals.size() == unsent_max)
            refusals.pop_front();
        refusals.push_back(client_message::encode(a));
        written(client);
    }

    World world_;
    std::weak_ptr<state_engine> state_;
    std::shared_ptr<replica_core const> replica_;
    settings_negotiation const& settings_;
    std::shared_ptr<peer_engine> peers_;
    std::size_t calls_ = 0;
    bool redirects_ = false, refuses_ = false;
    member_id leader_ = 0; ///< The last one that the clients were told of.
    time_point timed_out_at_ = (time_point::min)();
    client_queries queries_;
    command_archives archives_;
    position decided_ = 0;                  ///< The last command that the state must apply.
    position applied_ = 0;                  ///< By the state, at the last probe.
    std::optional<time_point> stuck_since_; ///< Since then it has had commands, and applied none.
    std::set<member_id> clients_;           ///< The connected clients that have said hello.
    std::set<member_id> unwelcomed_; ///< Clients whose welcome waits for room in their connection.
    /// Refusals that wait for room in their connection, by client.
    id_map<member_id, fifo<std::vector<std::byte>>> unsent_;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
