// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_COORDINATION_DETAIL_ETCD_GATEWAY_HPP
#define PERDURE_REPLICATED_COORDINATION_DETAIL_ETCD_GATEWAY_HPP

#include <perdure/error.hpp>
#include <perdure/replicated/coordination/detail/etcd_text.hpp>
#include <perdure/time.hpp>
#include <perdure/world/any_streams.hpp>
#include <perdure/world/any_world.hpp>
#include <perdure/world/detail/host_port.hpp>
#include <perdure/world/detail/http_connection.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/json/parse.hpp>
#include <boost/json/serialize.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure::detail {

/// The response of etcd, or the reason why there is none.
struct etcd_answer {
    error_code ec{};
    json::object body{};
    bool unsure = false; ///< An earlier attempt of the same request may have taken effect.

    std::uint64_t revision() const { return number_in(object_in(body, "header"), "revision"); }
};

/* Requests to the members of an etcd: POST with JSON over HTTP/1.1, on connections that are kept.
 *
 *  If a member answers late or wrongly, the gateway moves to the next one. So a request may take
 *  effect late, and more than once. Writers must send a condition with it.
 *
 *  The gateway stays with the cluster that answers first, because another etcd may get the address
 *  of a member. Its locks and revisions would have nothing to do with ours.
 */
class etcd_gateway {
public:
    struct settings {
        std::vector<host_port> members;
        std::string user{}, password{};
        std::chrono::nanoseconds attempt;
        std::chrono::nanoseconds patience;
    };

    etcd_gateway(any_world world, settings s) : world_(std::move(world)), settings_(std::move(s)) {}

    /// For a request, with its repetitions.
    std::chrono::nanoseconds patience() const noexcept { return settings_.patience; }

    /// Retries until there is an answer, or until `until`. unavailable: there was no answer.
    /// wrong_cluster: only another cluster answered.
    asio::awaitable<etcd_answer> ask(std::string_view path, json::object const& request,
                                     time_point until)
    {
        auto const text = json::serialize(request);
        auto const last_member = settings_.members.size() - 1;
        etcd_answer answer;
        bool only_others = true;
        for (std::size_t attempt = 0;; ++attempt) {
            auto const member = member_;
            auto const round = (std::min)(attempt / settings_.members.size(), std::size_t(8));
            bool const kept = !idle_.empty();
            auto const c = kept ? take() : connection_to(member);
            // A machine may be slow, so later rounds get more time.
            auto const longest = settings_.patience / (1 << round);
            auto const time = (std::min)(settings_.attempt, longest) * (1 << round);
            answer.ec = {};
            if (kept)
                c->allow({.end = (std::min)(world_.now() + time, until)});
            else
                co_await connect(*c, time, until, answer.ec);
            if (!answer.ec)
                co_await exchange(*c, path, text, answer);
            c->rest();
            if (answer.ec == errc::wrong_cluster)
                answer.ec = errc::unavailable; // Ours may still answer at another address.
            else
                only_others = false;
            if (c->stream().is_open() && member == member_ && idle_.size() < idle_max)
                idle_.push_back(c);
            bool const refused = is_of_one(answer.ec);
            if (answer.ec != condition::transient && !(refused && attempt < last_member)) {
                if (refused && answer.unsure) // Another member may have done it.
                    answer.ec = errc::unavailable;
                co_return answer;
            }
            if (kept && !c->is_late() && !c->stream().is_open()) {
                idle_.clear(); // Members close idle connections, and all when they restart.
                continue;
            }
            leave(member);
            auto const pause =
                std::chrono::milliseconds(10) * (1 << (std::min)(attempt, std::size_t(5)));
            if (world_.now() + pause >= until) {
                answer.ec = only_others ? errc::wrong_cluster : errc::unavailable;
                co_return answer;
            }
            co_await rest(pause);
        }
    }

    /** The first change of some keys from a revision on, as an "Event"; an empty one if that was compacted.
     *
     *  A transient error says to ask again: another member is next. permission_denied may be of an old token, which ask() replaces.
     */
    asio::awaitable<etcd_answer> next_event(json::object const& keys, std::uint64_t from)
    {
        json::object request{{"create_request", keys}};
        request["create_request"].get_object()["start_revision"] = std::to_string(from);
        auto const text = json::serialize(request);
        auto const member = member_;
        auto const c = connection_to(member);
        etcd_answer answer;
        co_await connect(*c, settings_.attempt, world_.now() + settings_.patience, answer.ec);
        if (!answer.ec)
            co_await identify(*c, answer.ec);
        if (!answer.ec)
            co_await sign_in(*c, {}, answer);
        if (!answer.ec)
            co_await send(*c, "/v3/watch", text, std::uint64_t(-1), answer.ec);
        bool const reached = !answer.ec;
        // A stream may be dead without a sign, so another one follows it.
        c->allow({.end = world_.now() + (std::min)(settings_.patience, stream_longest)});
        while (!answer.ec && !find_event(c->answer(), answer)) {
            if (c->is_done())
                read_end(c->answer(), answer);
            else
                co_await c->read_some(answer.ec);
        }
        c->rest();
        if (answer.ec)
            answer.ec = code_of(*c, answer.ec);
        if (answer.ec == errc::wrong_cluster)
            answer.ec = errc::unavailable;
        if (is_of_one(answer.ec))
            leave(member);
        if (answer.ec == condition::transient && !(reached && c->is_late())) {
            leave(member);
            co_await rest(std::chrono::milliseconds(50));
        }
        co_return answer;
    }

    /// Moves to the next member, because the present one has stale information.
    void leave() { leave(member_); }

private:
    static constexpr std::size_t idle_max = 8;
    /// An empty transaction, which a member answers without a majority, and without a token.
    static constexpr std::string_view probe_path = "/v3/kv/txn", probe = "{}";
    static constexpr std::uint64_t answer_bytes_max = std::uint64_t{64} << 20;
    static constexpr std::chrono::nanoseconds stream_longest = std::chrono::minutes(1);

    struct connection : http_connection {
        connection(any_world const& w, host_port const& member)
            : http_connection(w, any_stream(w.streams()->make_stream_to(member.host))), to(member)
        {
        }
        host_port to;
        bool is_ours = false; ///< An answer on it has named our cluster.
    };
    using connection_ptr = std::shared_ptr<connection>;

    connection_ptr connection_to(std::size_t member) const
    {
        return std::make_shared<connection>(world_, settings_.members[member]);
    }
    connection_ptr take()
    {
        auto c = std::move(idle_.back());
        idle_.pop_back();
        return c;
    }

    void leave(std::size_t member)
    {
        if (member != member_)
            return; // Another request has already moved on.
        member_ = (member + 1) % settings_.members.size();
        idle_.clear();
    }

    /// One side does not trust the other. The header that names the category needs OpenSSL.
    static bool is_of_tls(error_code ec)
    {
        return ec.category().name() == std::string_view("asio.ssl");
    }
    /// Whether an error may be specific to one member, or to a proxy in front of it.
    static bool is_of_one(error_code ec)
    {
        return is_of_tls(ec) || ec == errc::malformed || ec == boost::system::errc::protocol_error;
    }
    static error_code code_of(connection const& c, error_code ec)
    {
        if (c.is_late())
            return errc::timed_out;
        if (ec == http::error::body_limit)
            return errc::too_large;
        // All network errors become unavailable. Errors from etcd keep their meaning.
        bool const said = ec.category() == perdure::category() ||
                          ec.category() == boost::system::generic_category() || is_of_tls(ec);
        return said ? ec : errc::unavailable;
    }

    asio::awaitable<void> rest(std::chrono::nanoseconds d)
    {
        any_world::timer pause(world_);
        pause.expires_after(d);
        co_await pause.async_wait(asio::use_awaitable);
    }

    /// The member gets `time` once its address is known, because a slow name is not its fault. Everything ends at `until`.
    asio::awaitable<void> connect(connection& c, std::chrono::nanoseconds time, time_point until,
                                  error_code& ec)
    {
        auto const port = std::to_string(c.to.port);
        std::vector<asio::ip::tcp::endpoint> found;
        co_await find_server(world_, c.to.host, port, until, found, ec);
        c.allow({.end = (std::min)(world_.now() + time, until)});
        auto const turn = found.size() > 1 ? turn_++ % found.size() : 0;
        if (!ec)
            co_await c.connect(found[turn], ec);
        if (!ec)
            co_return;
        ec = code_of(c, ec);
        c.close();
    }

    asio::awaitable<void> send(connection& c, std::string_view path, std::string const& body,
                               std::uint64_t bytes_max, error_code& ec)
    {
        http_fields fields{{"Host", to_string(c.to)},
                           {"Content-Type", "application/json"},
                           {"Content-Length", std::to_string(body.size())}};
        bool const is_probe = path == probe_path && body == probe;
        if (!token_.empty() && !is_probe)
            fields.emplace_back("Authorization", token_);
        auto const head = http_head("POST", path, fields);
        co_await c.ask(head, std::as_bytes(std::span(body)), bytes_max, ec);
    }

    /// Checks the cluster of a new connection, before that gets a write or the password.
    asio::awaitable<void> identify(connection& c, error_code& ec)
    {
        if (cluster_ == 0 || c.is_ours)
            co_return;
        std::string const body(probe);
        etcd_answer probed;
        co_await post(c, probe_path, body, probed);
        // A proxy may refuse the probe. Then the answer to the request shows the cluster.
        if (probed.ec == errc::wrong_cluster || probed.ec == condition::transient)
            ec = probed.ec;
    }

    asio::awaitable<void> exchange(connection& c, std::string_view path, std::string const& body,
                                   etcd_answer& answer)
    {
        co_await identify(c, answer.ec);
        if (!answer.ec)
            co_await sign_in(c, {}, answer);
        if (answer.ec)
            co_return;
        auto const token = token_;
        co_await post(c, path, body, answer);
        if (token.empty() || answer.ec != boost::system::errc::permission_denied ||
            lacks_rights(answer.body))
            co_return;
        co_await sign_in(c, token, answer); // Tokens run out.
        if (!answer.ec)
            co_await post(c, path, body, answer);
    }

    /// Gets a new token if the present one is `old`. Checking a password is deliberately slow, so
    /// one request signs in for all.
    asio::awaitable<void> sign_in(connection& c, std::string_view old, etcd_answer& answer)
    {
        while (!signs_in_.expired() && !c.is_late())
            co_await rest(std::chrono::milliseconds(5));
        answer.ec = {};
        if (settings_.user.empty() || token_ != old)
            co_return;
        auto const signs_in = std::make_shared<bool>();
        signs_in_ = signs_in;
        token_.clear();
        auto const text = json::serialize(
            json::object{{"name", settings_.user}, {"password", settings_.password}});
        etcd_answer given;
        co_await post(c, "/v3/auth/authenticate", text, given);
        answer.ec = given.ec;
        token_ = text_in(given.body, "token");
    }

    asio::awaitable<void> post(connection& c, std::string_view path, std::string const& body,
                               etcd_answer& answer)
    {
        co_await send(c, path, body, answer_bytes_max, answer.ec);
        co_await c.read_all(answer.ec);
        bool const lost = answer.ec.failed();
        auto const status = c.answer().result_int();
        if (lost)
            answer.ec = code_of(c, answer.ec);
        else
            read(body_of(c.answer()), status, answer);
        if (!answer.ec && cluster_in(answer.body) != 0)
            c.is_ours = true;
        c.answer() = {}; // An idle connection keeps no large body.
        // With a smaller status than these it was refused before it began.
        bool const began = lost || status >= 500 || status == 408;
        answer.unsure = answer.unsure || (began && answer.ec == condition::transient);
    }

    /// 0: the response names none. Endpoints of streams wrap each response.
    static std::uint64_t cluster_in(json::object const& body)
    {
        auto const& response = body.contains("result") ? object_in(body, "result") : body;
        return number_in(object_in(response, "header"), "cluster_id");
    }

    void read(std::string_view text, unsigned status, etcd_answer& answer)
    {
        auto value = json::parse(text, answer.ec);
        bool const understood = !answer.ec && value.is_object();
        answer.body = understood ? std::move(value.get_object()) : json::object{{"message", text}};
        answer.ec = {};
        if (status != 200)
            answer.ec = error_of_etcd(status, answer.body);
        else if (!understood)
            answer.ec = errc::malformed;
        auto const named = cluster_in(answer.body);
        if (cluster_ == 0)
            cluster_ = named;
        if (named != 0 && named != cluster_) {
            answer.ec = errc::wrong_cluster;
            answer.body.clear(); // Its revision must not count as seen.
        }
    }

    /// Consumes the stream's complete lines. Returns true if they hold an event, or end the watch.
    bool find_event(http_answer& watch, etcd_answer& answer)
    {
        auto& text = watch.body();
        for (std::size_t end; (end = body_of(watch).find('\n')) != std::string_view::npos;) {
            read(body_of(watch).substr(0, end), watch.result_int(), answer);
            text.erase(text.begin(), text.begin() + static_cast<std::ptrdiff_t>(end + 1));
            auto const result = object_in(answer.body, "result");
            auto const& events = array_in(result, "events");
            answer.body = first_in(events);
            if (answer.ec || !events.empty())
                return true;
            auto const* const canceled =
                result.if_contains("canceled"); // The stream may stay open.
            if (!canceled || *canceled != true)
                continue;
            if (!result.contains("compact_revision"))
                answer.ec = error_of_etcd(503, {{"message", text_in(result, "cancel_reason")}});
            return true;
        }
        if (text.size() > answer_bytes_max)
            answer.ec = errc::too_large;
        return answer.ec.failed();
    }

    /// A stream ends with an error, or with its member.
    void read_end(http_answer const& watch, etcd_answer& answer)
    {
        read(body_of(watch), watch.result_int(), answer);
        if (!answer.ec || answer.ec == errc::malformed)
            answer.ec = errc::unavailable;
    }

    any_world world_;
    settings settings_;
    std::size_t member_ = 0;           ///< The member that is asked.
    std::size_t turn_ = 0;             ///< Of the addresses behind a name.
    std::vector<connection_ptr> idle_; ///< To that member.
    std::uint64_t cluster_ = 0;        ///< The cluster_id of the first answer.
    std::string token_;
    std::weak_ptr<bool> signs_in_; ///< Alive while a request signs in.
};

} // namespace perdure::detail

#endif
