// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_COORDINATION_ETCD_GATEWAY_HPP
#define PERDURE_REPLICATED_DETAIL_COORDINATION_ETCD_GATEWAY_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/error.hpp>
#include <perdure/replicated/detail/coordination/etcd_text.hpp>
#include <perdure/replicated/detail/coordination/request_slot.hpp>
#include <perdure/time.hpp>
#include <perdure/world/detail/any_streams.hpp>
#include <perdure/world/detail/any_world.hpp>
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
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure::detail {

/// The response of etcd, or the reason why there is none.
struct etcd_response {
    error_code ec{};
    json::object body{};
    /// An attempt got no usable answer. It may have taken effect, or may still do so.
    bool may_have_applied = false;
    /// For a watch, etcd's revision when it created the watch; 0: it did not.
    std::uint64_t created_at = 0;

    std::uint64_t revision() const { return number_in(object_in(body, "header"), "revision"); }
};

/* A client of etcd's JSON gateway. It sends POST requests over HTTP/1.1 keep-alive connections.
 *
 *  If a member times out or fails, the client fails over to the next one. So a request may take
 *  effect late, and more than once, unless it is sent with retry_rule::at_most_once.
 *
 *  The client stays with the cluster that answers first, because another etcd may get the address
 *  of a member. Its locks and revisions would have nothing to do with ours.
 */
class etcd_gateway {
public:
    struct settings {
        std::vector<host_port> members;
        std::string user{}, password{};
        std::chrono::nanoseconds attempt_timeout;
        std::chrono::nanoseconds call_timeout;
    };

    struct retry_rule {
        bool at_most_once;     ///< The call ends as soon as an attempt may have taken effect.
        std::size_t doublings; ///< How often the timeout of the first attempt is doubled.
    };
    using event_filter = std::function<bool(json::object const& kv)>;

    etcd_gateway(any_world world, settings s) : world_(std::move(world)), settings_(std::move(s)) {}

    /// The timeout of a call, including its retries.
    std::chrono::nanoseconds timeout() const noexcept { return settings_.call_timeout; }

    /// Retries until there is a response, or until the deadline. unavailable: there was none.
    /// wrong_cluster: only another cluster answered.
    asio::awaitable<etcd_response> call(std::string_view path, json::object const& request,
                                        time_point deadline, retry_rule rule = {})
    {
        auto const text = json::serialize(request);
        auto const last_member = settings_.members.size() - 1;
        etcd_response reply;
        request_slot slot(slots_, deadline);
        // A request that starts just before its deadline would only end with an unknown outcome.
        auto const latest =
            deadline - (std::min<std::chrono::nanoseconds>)(settings_.attempt_timeout,
                                                            (deadline - world_.now()) / 2);
        if (!slot.is_granted())
            co_await slot.wait(world_, latest);
        if (!slot.is_granted()) {
            reply.ec = errc::unavailable;
            co_return reply;
        }
        bool only_other_clusters = true;
        for (std::size_t attempt = 0;; ++attempt) {
            auto const turn = turn_;
            auto const round =
                (std::min)(rule.doublings + attempt / settings_.members.size(), std::size_t(8));
            bool const is_reused = !idle_.empty();
            auto const c = is_reused ? take_idle() : connection_for(turn);
            // A machine may be slow, so later rounds get more time.
            auto const longest = settings_.call_timeout / (1 << round);
            auto const time = (std::min)(settings_.attempt_timeout, longest) * (1 << round);
            reply.ec = {};
            if (is_reused)
                c->allow({.end = (std::min)(world_.now() + time, deadline)});
            else
                co_await connect(*c, time, deadline, reply.ec);
            if (!reply.ec)
                co_await exchange(*c, path, text, reply);
            c->rest();
            if (reply.ec == errc::wrong_cluster)
                reply.ec = errc::unavailable; // Our cluster may answer at another address.
            else
                only_other_clusters = false;
            if (c->stream().is_open() && turn == turn_ && idle_.size() < idle_max)
                idle_.push_back(c);
            if (rule.at_most_once && reply.may_have_applied) {
                fail_over(turn);
                co_return reply;
            }
            if (reply.ec == errc::no_space) // It lasts until an operator ends etcd's alarm.
                co_return reply;
            if (reply.ec != condition::transient &&
                !(is_member_specific(reply.ec) && attempt < last_member))
                co_return reply;
            if (is_reused && !c->is_late() && !c->stream().is_open()) {
                idle_.clear(); // Members close idle connections, and all when they restart.
                continue;
            }
            fail_over(turn);
            auto const pause =
                std::chrono::milliseconds(10) * (1 << (std::min)(attempt, std::size_t(5)));
            if (world_.now() + pause >= deadline) {
                reply.ec = only_other_clusters ? errc::wrong_cluster : errc::unavailable;
                co_return reply;
            }
            co_await sleep_for(pause);
        }
    }

    /** Watches keys, and returns their first wanted change from a revision on, as a "KeyValue". It is
     *  empty if that revision was compacted.
     *
     *  After a transient error, call it again; it then uses the next member. permission_denied may
     *  mean that the token has expired, which call() repairs.
     *
     *  @param is_abandoned  Once it returns true, the watch may time out early.
     */
    asio::awaitable<etcd_response> next_event(json::object const& keys, std::uint64_t from,
                                              event_filter const& wanted,
                                              std::function<bool()> const& is_abandoned)
    {
        json::object request{{"create_request", keys}};
        request["create_request"].get_object()["start_revision"] = std::to_string(from);
        // Otherwise etcd sends up to 1000 missed revisions as one response, whatever their size.
        request["create_request"].get_object()["fragment"] = true;
        auto const text = json::serialize(request);
        auto const turn = turn_;
        auto const c = connection_for(turn);
        etcd_response reply;
        co_await connect(*c, settings_.attempt_timeout, world_.now() + settings_.call_timeout,
                         reply.ec);
        if (!reply.ec)
            co_await check_cluster(*c, reply.ec);
        if (!reply.ec)
            co_await authenticate(*c, 0, reply);
        if (!reply.ec)
            co_await send(*c, "/v3/watch", text, std::uint64_t(-1), reply.ec);
        bool const reached = !reply.ec;
        // A connection can die silently, so a watch times out, and the caller starts another.
        c->allow({.end = world_.now() + (std::min)(settings_.call_timeout, watch_timeout_max)});
        end_abandoned_watches();
        auto const running = std::make_shared<running_watch>(running_watch{c, is_abandoned});
        watches_.push_back(running);
        while (!reply.ec && !find_event(c->answer(), wanted, reply)) {
            if (c->is_done())
                on_stream_end(c->answer(), reply);
            else
                co_await c->read_some(reply.ec);
        }
        c->rest();
        if (reply.ec)
            reply.ec = translate_error(*c, reply.ec);
        if (reply.ec == errc::wrong_cluster)
            reply.ec = errc::unavailable;
        if (is_member_specific(reply.ec))
            fail_over(turn);
        if (reply.ec == condition::transient && !(reached && c->is_late())) {
            fail_over(turn);
            co_await sleep_for(std::chrono::milliseconds(50));
        }
        co_return reply;
    }

    /// Whether an error may be specific to one member, or to a proxy in front of it.
    static bool is_member_specific(error_code ec)
    {
        return is_tls_error(ec) || ec == errc::malformed ||
               ec == boost::system::errc::protocol_error;
    }

    /// Moves to the next member, because the current one has stale information.
    void fail_over() { fail_over(turn_); }

    asio::awaitable<void> sleep_for(std::chrono::nanoseconds d)
    {
        any_world::timer pause(world_);
        pause.expires_after(d);
        co_await pause.async_wait(asio::use_awaitable);
    }

private:
    /// Each request in flight needs a connection. Watches are not counted.
    static constexpr std::size_t requests_max = 32;
    static constexpr std::size_t idle_max = 8;
    /// An empty transaction, which a member answers without a majority, and without a token.
    static constexpr std::string_view probe_path = "/v3/kv/txn", probe = "{}";
    static constexpr std::uint64_t response_bytes_max = std::uint64_t{64} << 20;
    static constexpr std::chrono::nanoseconds watch_timeout_max = std::chrono::minutes(1);

    struct connection : http_connection {
        connection(any_world const& w, host_port const& member)
            : http_connection(w, any_stream(w.streams()->make_stream_to(member.host))), to(member)
        {
        }
        host_port to;
        std::size_t address = 0; ///< Selects one of the addresses of its name.
        bool is_ours = false;    ///< A response on it had our cluster id.
    };
    using connection_ptr = std::shared_ptr<connection>;

    /// Only the coroutine of next_event() owns it, because the function refers to its caller.
    struct running_watch {
        connection_ptr on;
        std::function<bool()> is_abandoned;
    };

    connection_ptr connection_for(std::size_t turn) const
    {
        auto const count = settings_.members.size();
        auto c = std::make_shared<connection>(world_, settings_.members[turn % count]);
        // Neighbours differ too, because a whole address family may be unreachable.
        c->address = turn / count + turn % count;
        return c;
    }
    connection_ptr take_idle()
    {
        auto c = std::move(idle_.back());
        idle_.pop_back();
        return c;
    }

    void fail_over(std::size_t turn)
    {
        if (turn != turn_)
            return; // Another request has already moved on.
        ++turn_;
        idle_.clear();
    }

    /// Repeated waits with a timeout must not leave many connections, or places in a lock's queue.
    /// A pass waits until the watches have doubled, which amortises its cost.
    void end_abandoned_watches()
    {
        if (watches_.size() <= 2 * watches_kept_)
            return;
        std::erase_if(watches_, [this](auto const& weak) {
            auto const w = weak.lock();
            if (w && !w->is_abandoned())
                return false;
            if (w)
                w->on->allow({.end = world_.now()});
            return true;
        });
        watches_kept_ = watches_.size();
    }

    /// Compares the category by name, because the header that declares it needs OpenSSL.
    static bool is_tls_error(error_code ec)
    {
        return ec.category().name() == std::string_view("asio.ssl");
    }
    static error_code translate_error(connection const& c, error_code ec)
    {
        if (c.is_late())
            return errc::timed_out;
        if (ec == http::error::body_limit)
            return errc::too_large;
        // All network errors become unavailable. Errors from etcd keep their meaning.
        bool const keeps_meaning = ec.category() == perdure::category() ||
                                   ec.category() == boost::system::generic_category() ||
                                   is_tls_error(ec);
        return keeps_meaning ? ec : errc::unavailable;
    }

    /// The timeout `time` starts after name resolution, because slow DNS is not the member's fault.
    /// `deadline` limits both.
    asio::awaitable<void> connect(connection& c, std::chrono::nanoseconds time, time_point deadline,
                                  error_code& ec)
    {
        auto const port = std::to_string(c.to.port);
        std::vector<asio::ip::tcp::endpoint> found;
        co_await find_server(world_, c.to.host, port, deadline, found, ec);
        c.allow({.end = (std::min)(world_.now() + time, deadline)});
        if (!ec)
            co_await c.connect(found[c.address % found.size()], ec);
        if (!ec)
            co_return;
        ec = translate_error(c, ec);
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

    /// Checks the cluster id of a new connection, before a write or the password is sent on it.
    asio::awaitable<void> check_cluster(connection& c, error_code& ec)
    {
        if (cluster_ == 0 || c.is_ours)
            co_return;
        std::string const body(probe);
        etcd_response probed;
        co_await post(c, probe_path, body, probed);
        // A proxy may refuse the probe. Then the response to the request shows the cluster.
        if (probed.ec == errc::wrong_cluster || probed.ec == condition::transient)
            ec = probed.ec;
    }

    asio::awaitable<void> exchange(connection& c, std::string_view path, std::string const& body,
                                   etcd_response& reply)
    {
        co_await check_cluster(c, reply.ec);
        if (!reply.ec)
            co_await authenticate(c, 0, reply);
        if (reply.ec)
            co_return;
        auto const sign_ins = sign_ins_;
        bool const had_token = !token_.empty();
        co_await post(c, path, body, reply);
        if (settings_.user.empty() || reply.ec != boost::system::errc::permission_denied ||
            (had_token && lacks_rights(reply.body)))
            co_return;
        // The token has expired, or authentication was turned on or off.
        co_await authenticate(c, sign_ins, reply);
        if (!reply.ec)
            co_await post(c, path, body, reply);
    }

    /// Signs in, unless that has happened more than `sign_ins` times. Checking a password is
    /// deliberately slow, so concurrent requests share one authentication.
    asio::awaitable<void> authenticate(connection& c, std::uint64_t sign_ins, etcd_response& reply)
    {
        while (!authenticating_.expired() && !c.is_late())
            co_await sleep_for(std::chrono::milliseconds(5));
        reply.ec = {};
        if (settings_.user.empty() || sign_ins_ != sign_ins)
            co_return;
        auto const authenticating = std::make_shared<bool>();
        authenticating_ = authenticating;
        token_.clear();
        auto const text = json::serialize(
            json::object{{"name", settings_.user}, {"password", settings_.password}});
        etcd_response issued;
        co_await post(c, "/v3/auth/authenticate", text, issued);
        reply.ec = is_authentication_off(issued.body) ? error_code() : issued.ec;
        if (!reply.ec)
            ++sign_ins_;
        token_ = text_in(issued.body, "token");
    }

    asio::awaitable<void> post(connection& c, std::string_view path, std::string const& body,
                               etcd_response& reply)
    {
        co_await send(c, path, body, response_bytes_max, reply.ec);
        co_await c.read_all(reply.ec);
        bool const lost = reply.ec.failed();
        auto const status = c.answer().result_int();
        if (lost)
            reply.ec = translate_error(c, reply.ec);
        else
            parse(body_of(c.answer()), status, reply);
        if (!reply.ec && cluster_in(reply.body) != 0)
            c.is_ours = true;
        c.answer() = {}; // An idle connection keeps no large body.
        // Any other status means that the request was refused without effect.
        if (lost || (status == 200 && reply.ec) ||
            (may_be_interrupted(status) && reply.ec == condition::transient))
            reply.may_have_applied = true;
    }

    /// The cluster id of a response; 0: it has none. Streaming endpoints wrap each response.
    static std::uint64_t cluster_in(json::object const& body)
    {
        auto const& response = body.contains("result") ? object_in(body, "result") : body;
        return number_in(object_in(response, "header"), "cluster_id");
    }

    void parse(std::string_view text, unsigned status, etcd_response& reply)
    {
        auto value = json::parse(text, reply.ec);
        bool const is_json = !reply.ec && value.is_object();
        reply.body = is_json ? std::move(value.get_object()) : json::object{{"message", text}};
        reply.ec = {};
        if (status != 200)
            reply.ec = error_of_etcd(status, reply.body);
        else if (!is_json)
            reply.ec = errc::malformed;
        auto const named = cluster_in(reply.body);
        if (cluster_ == 0)
            cluster_ = named;
        if (named != 0 && named != cluster_) {
            reply.ec = errc::wrong_cluster;
            reply.body.clear(); // Its revision must not count as seen.
        }
    }

    /// Consumes the stream's complete lines. Returns true if they hold an event, or end the watch.
    bool find_event(http_answer& watch, event_filter const& wanted, etcd_response& reply)
    {
        auto& text = watch.body();
        for (std::size_t end; (end = body_of(watch).find('\n')) != std::string_view::npos;) {
            parse(body_of(watch).substr(0, end), watch.result_int(), reply);
            text.erase(text.begin(), text.begin() + static_cast<std::ptrdiff_t>(end + 1));
            auto const result = object_in(reply.body, "result");
            reply.body.clear();
            if (reply.ec)
                return true;
            if (result.contains("created"))
                reply.created_at = number_in(object_in(result, "header"), "revision");
            for (auto const& event : array_in(result, "events"))
                if (event.is_object() && wanted(object_in(event.get_object(), "kv"))) {
                    reply.body = object_in(event.get_object(), "kv");
                    return true;
                }
            // etcd may cancel a watch and keep its stream open.
            auto const* const canceled = result.if_contains("canceled");
            if (!canceled || *canceled != true)
                continue;
            if (!result.contains("compact_revision"))
                reply.ec = error_of_etcd(503, {{"message", text_in(result, "cancel_reason")}});
            return true;
        }
        if (text.size() > response_bytes_max)
            reply.ec = errc::too_large;
        return reply.ec.failed();
    }

    /// Handles the end of a watch stream: an error response, or a member that has stopped.
    void on_stream_end(http_answer const& watch, etcd_response& reply)
    {
        parse(body_of(watch), watch.result_int(), reply);
        if (!reply.ec || reply.ec == errc::malformed)
            reply.ec = errc::unavailable;
    }

    any_world world_;
    settings settings_;
    std::shared_ptr<request_slot::pool> slots_ = std::make_shared<request_slot::pool>(requests_max);
    /// Counts the failovers. It selects the member that gets the requests, and its address.
    std::size_t turn_ = 0;
    std::vector<connection_ptr> idle_; ///< Idle connections to that member.
    std::uint64_t cluster_ = 0;        ///< The cluster_id of the first response.
    std::vector<std::weak_ptr<running_watch>> watches_;
    std::size_t watches_kept_ = 0; ///< By the last pass of end_abandoned_watches().
    std::string token_;
    std::uint64_t sign_ins_ = 0;         ///< Includes those that etcd did not need.
    std::weak_ptr<bool> authenticating_; ///< Alive while a request authenticates.
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
