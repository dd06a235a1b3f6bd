// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_REPLICATED_COORDINATION_ETCD_STAND_IN_HPP
#define PERDURE_TESTS_REPLICATED_COORDINATION_ETCD_STAND_IN_HPP

#include <perdure/replicated/detail/coordination/etcd_text.hpp>
#include <perdure/simulation/cluster.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/buffer.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/redirect_error.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/asio/write.hpp>
#include <boost/beast/core/flat_buffer.hpp>
#include <boost/beast/http.hpp>
#include <boost/json/parse.hpp>
#include <boost/json/serialize.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <utility>
#include <vector>

/// The part of etcd's JSON gateway that perdure::etcd uses.
/// etcd_servers.sh runs the same checks on a real etcd.
namespace etcd_stand_in {

using namespace std::chrono_literals;
namespace asio = boost::asio;
namespace http = boost::beast::http;
namespace json = boost::json;
using namespace perdure::detail;
using perdure::error_code;
using perdure::simulation::world;

/// How an answer may go wrong that the real one gives rarely.
enum class mishap : std::uint8_t {
    none,
    lost,   ///< It takes effect, and nobody is told.
    late,   ///< It answers that it failed, and takes effect afterwards.
    stale,  ///< A member that led before, and does not know better, renews leases without effect.
    learns, ///< A new member, which refuses all.
    full,   ///< The database has reached its quota.
    cancelled, ///< It takes effect, and the gateway reports that it was cancelled.
};

/// The state that all members agree on. They share one disk, so no leader is needed.
class store {
public:
    struct answer {
        unsigned status = 200;
        json::object body{};
    };
    struct change {
        std::uint64_t revision;
        std::string key;
        json::object event;
    };

    explicit store(std::function<std::chrono::nanoseconds()> now) : now_(std::move(now)) {}

    std::uint64_t revision = 1, compacted = 0, term = 2, cluster = 0xcdf818194e3a8c32;
    std::vector<change> changes{};
    std::string token{}; ///< That its user gets by signing in. Empty: it has no users.
    unsigned sign_ins = 0;
    std::uint64_t watched_from = 0; ///< The first revision of the newest watch.
    bool stalls_watches = false;    ///< New watches are created, but get no events.
    unsigned refused_watches = 0;   ///< A broken proxy answers so many watches with 404.
    std::uint64_t ttl_min = 2;      ///< In seconds, as with etcd's default election timeout.

    /// Like etcd 3.4.23, it also drops an erasure at that very revision.
    void compact(std::uint64_t up_to)
    {
        compacted = up_to;
        for (auto& c : changes)
            if (c.revision == up_to && text_in(c.event, "type") == "DELETE")
                c.key.clear(); // No range has the empty key.
    }

    json::object header() const
    {
        return {{"cluster_id", std::to_string(cluster)},
                {"raft_term", std::to_string(term)},
                {"revision", std::to_string(revision)}};
    }

    answer handle(std::string const& path, json::object const& q)
    {
        expire();
        json::object out{{"header", header()}};
        if (path == "/v3/kv/range") {
            if (q.contains("revision") && number_in(q, "revision") < compacted)
                return {400, {{"message", "required revision has been compacted"}, {"code", 11}}};
            range(q, out);
        } else if (path == "/v3/kv/txn") {
            bool holds = true;
            for (auto const& c : array_in(q, "compare"))
                holds = holds && compare(c.get_object());
            json::array responses;
            ++revision; // All in it have the same one.
            auto const before = changes.size();
            for (auto const& operation : array_in(q, holds ? "success" : "failure"))
                if (!perform(operation.get_object(), responses)) {
                    --revision;
                    return no_lease();
                }
            if (changes.size() == before)
                --revision;
            if (holds)
                out["succeeded"] = true;
            out["responses"] = std::move(responses);
            out["header"] = header();
        } else if (path == "/v3/lease/grant") {
            auto const id = 1'000'000 - ++granted_; // Real ids do not grow across members.
            auto const ttl = std::max<std::uint64_t>(number_in(q, "TTL"), ttl_min);
            leases_[id] = {std::chrono::seconds(ttl), now_() + std::chrono::seconds(ttl)};
            out["ID"] = std::to_string(id);
            out["TTL"] = std::to_string(ttl);
        } else if (path == "/v3/lease/keepalive") {
            out["ID"] = text_in(q, "ID");
            if (auto const at = leases_.find(number_in(q, "ID")); at != leases_.end()) {
                at->second.ends = now_() + at->second.ttl;
                out["TTL"] = std::to_string(at->second.ttl.count());
            }
            return {200, {{"result", out}}};
        } else if (path == "/v3/lease/revoke") {
            if (!leases_.contains(number_in(q, "ID")))
                return no_lease();
            end(number_in(q, "ID"));
        } else {
            return {404, {{"message", "Not Found"}, {"code", 5}}};
        }
        return {200, out};
    }

    void expire()
    {
        std::vector<std::uint64_t> ended;
        for (auto const& [id, l] : leases_)
            if (now_() >= l.ends)
                ended.push_back(id);
        for (auto const id : ended)
            end(id);
    }

    static bool is_in(std::string const& key, json::object const& range)
    {
        auto const first = from_base64(text_in(range, "key"));
        auto const last = from_base64(text_in(range, "range_end"));
        return last.empty() ? key == first
                            : key >= first && (last == std::string(1, '\0') || key < last);
    }

private:
    struct entry {
        std::string value;
        std::uint64_t created, modified, lease;
    };
    struct lease {
        std::chrono::seconds ttl;
        std::chrono::nanoseconds ends;
    };

    static answer no_lease()
    {
        return {404,
                {{"error", "etcdserver: requested lease not found"},
                 {"message", "etcdserver: requested lease not found"},
                 {"code", 5}}};
    }

    /// As the gateway writes it: without what is 0 or empty.
    static json::object text_of(std::string const& key, entry const& e)
    {
        json::object kv{{"key", to_base64(key)},
                        {"create_revision", std::to_string(e.created)},
                        {"mod_revision", std::to_string(e.modified)}};
        if (!e.value.empty())
            kv["value"] = to_base64(e.value);
        if (e.lease != 0)
            kv["lease"] = std::to_string(e.lease);
        return kv;
    }

    std::map<std::string, entry> entries_at(std::uint64_t past) const
    {
        std::map<std::string, entry> all;
        for (auto const& c : changes) {
            if (c.revision > past)
                break;
            auto const& kv = object_in(c.event, "kv");
            auto const v = value_of(kv);
            if (text_in(c.event, "type") == "DELETE")
                all.erase(v.key);
            else
                all[v.key] = {v.value, number_in(kv, "create_revision"), c.revision, v.lease};
        }
        return all;
    }

    void range(json::object const& q, json::object& out) const
    {
        std::vector<std::pair<std::string, entry>> found;
        auto const newest = number_in(q, "max_create_revision");
        auto const past = entries_at(number_in(q, "revision"));
        for (auto const& [key, e] : q.contains("revision") ? past : entries_)
            if (is_in(key, q))
                found.emplace_back(key, e);
        if (!found.empty())
            out["count"] = std::to_string(found.size());
        std::erase_if(found, [&](auto const& f) {
            return q.contains("count_only") || (newest != 0 && f.second.created > newest) ||
                   f.second.modified < number_in(q, "min_mod_revision");
        });
        auto const limit = number_in(q, "limit");
        // Without an order or a filter, etcd reads one key more than the limit, and sorts only those.
        if (!q.contains("sort_order") && newest == 0 && limit != 0 && found.size() > limit)
            found.resize(limit + 1);
        if (text_in(q, "sort_target") == "CREATE")
            std::ranges::sort(found, {}, [](auto const& f) { return f.second.created; });
        if (text_in(q, "sort_order") == "DESCEND")
            std::ranges::reverse(found);
        if (limit != 0 && found.size() > limit)
            found.resize(limit);
        json::array kvs;
        for (auto const& [key, e] : found)
            kvs.push_back(text_of(key, e));
        if (!kvs.empty())
            out["kvs"] = std::move(kvs);
    }

    bool compare(json::object const& c) const
    {
        auto const at = entries_.find(from_base64(text_in(c, "key")));
        auto const e = at == entries_.end() ? entry() : at->second;
        bool const creation = text_in(c, "target") == "CREATE";
        auto const has = creation ? e.created : e.modified;
        auto const than = number_in(c, creation ? "create_revision" : "mod_revision");
        return text_in(c, "result") == "GREATER" ? has > than : has == than;
    }

    /// Precondition: what needs a lease comes first.
    bool perform(json::object const& operation, json::array& responses)
    {
        if (auto const& put = object_in(operation, "request_put"); !put.empty()) {
            auto const id = number_in(put, "lease");
            if (id != 0 && !leases_.contains(id))
                return false;
            auto const key = from_base64(text_in(put, "key"));
            auto const at = entries_.find(key);
            auto const created = at == entries_.end() ? revision : at->second.created;
            entries_[key] = {from_base64(text_in(put, "value")), created, revision, id};
            changes.push_back({revision, key, {{"kv", text_of(key, entries_[key])}}});
            responses.push_back(json::object{{"response_put", json::object()}});
        } else if (auto const& gone = object_in(operation, "request_delete_range"); !gone.empty()) {
            json::object told;
            if (erase(from_base64(text_in(gone, "key"))))
                told["deleted"] = "1";
            responses.push_back(json::object{{"response_delete_range", told}});
        } else {
            json::object told;
            range(object_in(operation, "request_range"), told);
            responses.push_back(json::object{{"response_range", told}});
        }
        return true;
    }

    bool erase(std::string const& key)
    {
        if (entries_.erase(key) == 0)
            return false;
        changes.push_back({revision,
                           key,
                           {{"type", "DELETE"},
                            {"kv", json::object{{"key", to_base64(key)},
                                                {"mod_revision", std::to_string(revision)}}}}});
        return true;
    }

    void end(std::uint64_t id)
    {
        leases_.erase(id);
        std::vector<std::string> bound;
        for (auto const& [key, e] : entries_)
            if (e.lease == id)
                bound.push_back(key);
        revision += !bound.empty();
        for (auto const& key : bound)
            erase(key);
    }

    std::function<std::chrono::nanoseconds()> now_;
    std::map<std::string, entry> entries_;
    std::map<std::uint64_t, lease> leases_;
    std::uint64_t granted_ = 0;
};

/// A member that serves clients on one port. `draw` says for each request what goes wrong.
template <class World>
class basic_member {
public:
    using draw_mishap = std::function<mishap(std::string const& path)>;

    basic_member(World w, store& s, draw_mishap draw)
        : world_(std::move(w)), store_(s), draw_(std::move(draw))
    {
    }

    /// On port 2379 of a simulated machine.
    asio::awaitable<void> serve()
    {
        typename World::acceptor door(world_);
        error_code ec;
        door.open({asio::ip::address_v4::any(), 2379}, ec);
        if (!ec)
            co_await serve_at(door);
    }
    asio::awaitable<void> serve_at(typename World::acceptor& door)
    {
        error_code ec;
        while (!ec) {
            auto client = co_await door.async_accept(asio::redirect_error(asio::use_awaitable, ec));
            if (!ec)
                asio::co_spawn(world_.get_executor(), talk(std::move(client)), asio::detached);
        }
    }

private:
    asio::awaitable<void> rest(std::chrono::nanoseconds d)
    {
        typename World::timer pause(world_);
        pause.expires_after(d);
        co_await pause.async_wait(asio::use_awaitable);
    }

    asio::awaitable<void> talk(typename World::stream client)
    {
        boost::beast::flat_buffer buffer;
        for (;;) {
            http::request<http::string_body> request;
            co_await http::async_read(client, buffer, request, asio::use_awaitable);
            std::string const path(request.target());
            auto const q = json::parse(request.body()).as_object();
            bool const known = request["Authorization"] == store_.token;
            if (path == "/v3/watch" && store_.refused_watches == 0)
                co_return co_await watch(std::move(client), object_in(q, "create_request"), known);
            if (path == "/v3/watch")
                --store_.refused_watches;
            auto const wrong = draw_(path);
            store::answer a;
            if (wrong == mishap::learns) {
                a = {400, {{"message", "etcdserver: rpc not supported for learner"}, {"code", 9}}};
            } else if (path == "/v3/auth/authenticate" && store_.token.empty()) {
                a = {412, {{"message", "etcdserver: authentication is not enabled"}, {"code", 9}}};
            } else if (path == "/v3/auth/authenticate") {
                ++store_.sign_ins;
                co_await rest(100ms); // A password is slow to check.
                a.body["token"] = store_.token;
            } else if (!known && !q.empty()) { // An empty transaction needs no rights.
                a = {401, {{"message", "etcdserver: invalid auth token"}, {"code", 16}}};
                if (request["Authorization"].empty())
                    a = {400, {{"message", "etcdserver: user name is empty"}, {"code", 3}}};
            } else if (wrong == mishap::full) {
                a = {429, {{"message", "etcdserver: mvcc: database space exceeded"}, {"code", 8}}};
            } else if (wrong == mishap::late) {
                a = {503, {{"message", "etcdserver: request timed out"}, {"code", 14}}};
            } else if (wrong == mishap::stale && path == "/v3/lease/keepalive") {
                auto header = store_.header();
                header["raft_term"] = std::to_string(store_.term - 1);
                a.body["result"] =
                    json::object{{"header", header}, {"ID", text_in(q, "ID")}, {"TTL", "9"}};
            } else {
                a = store_.handle(path, q);
            }
            if (wrong == mishap::cancelled)
                a = {499, {{"message", "context canceled"}, {"code", 1}}};
            if (wrong == mishap::lost)
                co_return;
            http::response<http::string_body> response(static_cast<http::status>(a.status), 11);
            response.body() = json::serialize(a.body);
            response.prepare_payload();
            co_await http::async_write(client, response, asio::use_awaitable);
            if (wrong == mishap::late) {
                co_await rest(300ms);
                store_.handle(path, q);
            }
        }
    }

    asio::awaitable<void> watch(typename World::stream client, json::object range, bool known)
    {
        http::response<http::empty_body> begin(http::status::ok, 11);
        begin.chunked(true);
        http::response_serializer<http::empty_body> head(begin);
        co_await http::async_write_header(client, head, asio::use_awaitable);
        auto const start = store_.watched_from = number_in(range, "start_revision");
        auto next = static_cast<std::size_t>(
            std::ranges::lower_bound(store_.changes, start, {}, &store::change::revision) -
            store_.changes.begin());
        json::object first{{"created", true}};
        if (!known) {
            first["canceled"] = true;
            first["cancel_reason"] = "etcdserver: permission denied";
        }
        co_await tell(client, first);
        if (!known || store_.stalls_watches)
            co_await rest(24h); // The stream stays open.
        if (start < store_.compacted) {
            json::object const gone{{"canceled", true},
                                    {"compact_revision", std::to_string(store_.compacted)}};
            co_await tell(client, gone);
            co_await rest(24h); // The stream stays open.
        }
        for (;;) {
            store_.expire();
            json::array events;
            for (; next != store_.changes.size(); ++next)
                if (auto const& c = store_.changes[next]; store::is_in(c.key, range))
                    events.push_back(c.event);
            json::object const told{{"events", events}};
            if (!events.empty())
                co_await tell(client, told);
            co_await rest(5ms);
        }
    }
    asio::awaitable<void> tell(typename World::stream& client, json::object result)
    {
        result["header"] = store_.header();
        auto const line = json::serialize(json::object{{"result", result}}) + "\n";
        auto const chunk = http::make_chunk(asio::buffer(line));
        co_await asio::async_write(client, chunk, asio::use_awaitable);
    }

    World world_;
    store& store_;
    draw_mishap draw_;
};
using member = basic_member<world>;

} // namespace etcd_stand_in

#endif
