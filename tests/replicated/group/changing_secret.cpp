// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include "support/temporary_directory.hpp"
#include <perdure/durable/durable.hpp>
#include <perdure/replicated/client.hpp>
#include <perdure/replicated/replicated.hpp>
#include <perdure/secret.hpp>
#include <perdure/standby/primary.hpp>
#include <perdure/standby/standby.hpp>
#include <perdure/workflow/work_pool.hpp>
#include <perdure/workflow/worker.hpp>

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <fstream>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

namespace {

namespace asio = boost::asio;
using namespace std::chrono_literals;
using perdure::error_code;
using perdure::member_id;
using perdure::secret_step;
using security = std::shared_ptr<perdure::stream_security const>;
using ids = std::set<member_id>;

struct tally {
    static constexpr bool exactly_once = true;
    long value = 0;
    long apply(long by) { return value += by; }
    void serialize(auto& archive, unsigned) { archive& value; }
};

ids unproved(auto const& status)
{
    ids all;
    for (auto const& p : status.unproved_peers)
        all.insert(p.peer);
    return all;
}

struct machine {
    machine()
    {
        std::ofstream(first) << std::string(32, '1');
        std::ofstream(second) << std::string(32, '2');
    }
    void run_until(std::function<bool()> const& reached)
    {
        auto const end = std::chrono::steady_clock::now() + 2min;
        while (!reached() && std::chrono::steady_clock::now() < end) {
            io.restart();
            io.run_for(2ms);
        }
        REQUIRE(reached());
    }

    temporary_directory files;
    std::string first = files / "first.secret", second = files / "second.secret";
    asio::io_context io{1};
};

/// Three members on loopback, and a client that calls them without a pause.
struct service : machine {
    static constexpr member_id client_id = 77;

    explicit service(bool shares) : shares_connections(shares)
    {
        for (member_id id = 1; id <= 3; ++id) {
            // Bound but not listening, so that no other test gets the port during a restart.
            auto& port = ports.emplace_back(io, asio::ip::tcp::v4());
            port.set_option(asio::socket_base::reuse_address(true));
            port.bind({asio::ip::address_v4::loopback(), 0});
            listed.push_back({id, "127.0.0.1:" + std::to_string(port.local_endpoint().port())});
        }
        for (member_id id = 1; id <= 3; ++id)
            start(id, nullptr);
        restart_client(nullptr);
    }

    auto& member(member_id id) { return *members[id - 1]; }
    std::shared_ptr<perdure::shared_connections> connections() const
    {
        return shares_connections ? std::make_shared<perdure::shared_connections>() : nullptr;
    }

    void start(member_id id, security const& with)
    {
        perdure::replicated_options o{.directory = files / std::to_string(id),
                                      .self = id,
                                      .members = listed,
                                      .group = "tallies",
                                      .connections = connections()};
        o.network.security = with;
        o.network.retry_max = 50ms;
        members[id - 1].emplace(io, std::move(o)).async_open([](error_code ec, auto const&) {
            CHECK((!ec || ec == asio::error::operation_aborted));
        });
    }
    /// As docs/upgrading.md describes it.
    void restart_members(security const& with)
    {
        for (member_id id = 1; id <= 3; ++id) {
            run_until([&] {
                auto const all = member(id % 3 + 1).status().members;
                return all.size() == 3 && all[id - 1].can_stop;
            });
            bool is_closed = false;
            member(id).async_close([&](error_code) { is_closed = true; });
            run_until([&] { return is_closed; });
            members[id - 1].reset();
            start(id, with);
            auto const before = total;
            run_until([&] { return member(id).state().value > before + 2; });
        }
    }
    void restart_client(security const& with)
    {
        is_stopping = true;
        run_until([&] { return !is_calling; });
        client.emplace(io, perdure::replicated_client_options{
                               .members = listed,
                               .group = "tallies",
                               .patience = 1min,
                               .network = {.security = with, .silence_max = 2s, .retry_max = 50ms},
                               .id = client_id,
                               .connections = connections()});
        is_stopping = false;
        call();
        auto const before = total;
        run_until([&] { return total > before; });
    }
    void call()
    {
        is_calling = !is_stopping;
        if (is_calling)
            client->async_execute(1, [this](error_code ec, long now) {
                if (ec == asio::error::operation_aborted)
                    return;
                if (ec || now != ++total)
                    FAIL_CHECK("a call gave " << now << " for " << total << ": " << ec.message());
                call();
            });
    }
    void await_unproved(ids const& expected)
    {
        for (member_id id = 1; id <= 3; ++id)
            run_until([&] { return unproved(member(id).status()) == expected; });
    }

    bool shares_connections;
    bool is_calling = false, is_stopping = false;
    long total = 0;
    std::vector<asio::ip::tcp::acceptor> ports;
    std::vector<perdure::member_address> listed;
    std::array<std::optional<perdure::replicated<tally, long>>, 3> members;
    std::optional<perdure::replicated_client<tally, long>> client;
};

} // namespace

TEST_CASE("changing_secret: a group gets its first secret and replaces it, and no call fails",
          "[replicated][asio]")
{
    service s(GENERATE(false, true));
    auto const change = [&s](auto const& previous, std::string const& next) {
        auto const accepting = perdure::changing_secret(previous, next, secret_step::accept_new);
        s.restart_members(accepting);
        s.restart_client(accepting);
        s.await_unproved({1, 2, 3, service::client_id});

        auto const changed = perdure::changing_secret(previous, next, secret_step::use_new);
        s.restart_members(changed);
        s.await_unproved({service::client_id});
        std::ostringstream line;
        line << s.member(1).status();
        CHECK_THAT(line.str(), Catch::Contains("secret is not proved by peer 77 at 127.0.0.1:"));
        s.run_until([&] { return s.member(1).status().problems.empty(); });
        s.restart_client(changed);
        s.await_unproved({});

        s.restart_members(perdure::secret(next));
        s.restart_client(perdure::secret(next));
        s.await_unproved({});
    };
    change(perdure::no_secret, s.first);
    change(s.first, s.second);

    for (auto const& outdated : {perdure::secret(s.first), security()}) {
        perdure::replicated_client<tally, long> stranger(s.io, {.members = s.listed,
                                                                .group = "tallies",
                                                                .patience = 100ms,
                                                                .network = {.security = outdated},
                                                                .connections = s.connections()});
        std::optional<error_code> result;
        stranger.async_execute(1000, [&](error_code ec, long) { result = ec; });
        s.run_until([&] {
            return result && stranger.status().front().cause == perdure::errc::not_authentic;
        });
        CHECK(result == error_code(perdure::errc::unavailable));
    }
    s.restart_client(perdure::secret(s.second)); // Its call shows that the total is unchanged.
}

TEST_CASE("changing_secret: a primary and a work pool list the peers that use the previous one",
          "[replicated][asio]")
{
    machine m;
    auto const own = perdure::changing_secret(m.first, m.second, secret_step::use_new);
    bool const is_outdated = GENERATE(true, false);
    auto const theirs = perdure::secret(is_outdated ? m.first : m.second);
    int open = 0;
    auto const count = [&open](error_code ec, auto const&...) {
        CHECK(!ec);
        ++open;
    };

    perdure::durable<tally, long> state(m.io, {.directory = m.files / "primary"});
    state.async_open(count);
    m.run_until([&] { return open == 1; });
    perdure::primary lead(m.io, state, {.listen = "127.0.0.1:0", .network = {.security = own}});
    lead.async_open(count);
    m.run_until([&] { return open == 2; });
    CHECK(unproved(lead.status()) == ids{2});
    perdure::standby<tally, long> copy(m.io, {.directory = m.files / "standby",
                                              .primary = lead.address(),
                                              .network = {.security = theirs}});
    copy.async_open(count);
    m.run_until([&] { return open == 3; });
    CHECK(unproved(lead.status()) == (is_outdated ? ids{2} : ids{}));

    perdure::work_pool pool(m.io, {.listen = "127.0.0.1:0", .security = own});
    pool.open();
    perdure::worker worker(m.io, {.pool = pool.address(), .security = theirs});
    worker.open();
    m.run_until([&] { return pool.status().workers == 1; });
    CHECK(pool.status().unproved_peers.size() == (is_outdated ? 1U : 0U));
}
