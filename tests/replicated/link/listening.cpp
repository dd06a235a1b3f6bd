// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Which parts need the option `security`. Only those on loopback are opened.

#include "../../../tools/ctl/probe.hpp"
#include "support/catch.hpp"
#include "support/temporary_directory.hpp"
#include "support/thrown.hpp"
#include <perdure/replicated.hpp>
#include <perdure/replicated/peer_link.hpp>
#include <perdure/secret.hpp>
#include <perdure/standby.hpp>
#include <perdure/workflow/work_pool.hpp>

#include <boost/asio/io_context.hpp>

#include <cstdint>
#include <filesystem>
#include <fstream>
#include <functional>
#include <memory>
#include <sstream>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

using namespace perdure;

namespace {

struct tally {
    long value = 0;
    long apply(long by) { return value += by; }
    void serialize(auto& archive, unsigned) { archive& value; }
    static constexpr bool exactly_once = true;
};

using tally_member = replicated<tally, long>;
using any_security = std::shared_ptr<stream_security const>;
constexpr char const* accepted = "nothing was thrown";

/// Runs the loop until the member is open.
void open_member(asio::io_context& io, tally_member& member)
{
    bool is_open = false;
    member.async_open([&](error_code ec, replicated_report const&) {
        REQUIRE(!ec);
        is_open = true;
    });
    io.restart();
    while (!is_open)
        io.run_one();
}

/// Resolves each name to both loopback addresses. Most systems list IPv6 first for "localhost".
struct both_families final : stream_security, detail::streams_inside {
    std::shared_ptr<streams_inside const>
    over(std::shared_ptr<streams_inside const> streams) const override
    {
        auto made = std::make_shared<both_families>(*this);
        made->below = std::move(streams);
        return made;
    }
    void resolve(std::string const&, std::string const& port,
                 std::unique_ptr<detail::resolve_operation> o) const override
    {
        auto const number = static_cast<std::uint16_t>(std::stoi(port));
        o->result = {{asio::ip::address_v6::loopback(), number},
                     {asio::ip::address_v4::loopback(), number}};
        if (is_ipv4_first)
            std::swap(o->result[0], o->result[1]);
        auto const executor = o->executor;
        detail::run_on(executor, [o = std::move(o)]() mutable { o.release()->complete({}); });
    }
    std::unique_ptr<detail::stream_inside> make_stream() const override
    {
        return below->make_stream();
    }
    std::unique_ptr<detail::acceptor_inside> make_acceptor() const override
    {
        return below->make_acceptor();
    }

    bool is_ipv4_first = false;
    std::shared_ptr<streams_inside const> below;
};

} // namespace

TEST_CASE("localhost: the first call goes to the address at which such a peer listens",
          "[replicated][asio]")
{
    asio::io_context io;
    peer_link one(io, {.self = 1, .listen = "localhost:0", .peers = {{2, ""}}});
    one.open();
    auto const port = one.address().substr(one.address().rfind(':'));
    std::vector<peer_link_event> events;
    peer_link two(io, {.self = 2,
                       .peers = {{1, "localhost" + port}},
                       .security = std::make_shared<both_families>(),
                       .on_event = [&](peer_link_event const& e) { events.push_back(e); }});
    two.open();
    while (events.empty())
        io.run_one();
    CAPTURE(events.front());
    CHECK(events.front().kind == peer_link_event_kind::connected);
}

TEST_CASE("localhost: perdure-ctl reports a wrong secret, although nobody listens at ::1",
          "[replicated][asio]")
{
    temporary_directory const place;
    std::ofstream(place / "a") << std::string(64, 'a');
    std::ofstream(place / "b") << std::string(64, 'b');
    asio::io_context io;
    peer_link one(io, {.self = 1, .listen = "localhost:0", .security = secret(place / "a")});
    one.open();
    both_families names;
    names.is_ipv4_first = GENERATE(true, false);
    auto const streams = names.over(detail::streams_of<system_world>(io));
    auto const probe = std::make_shared<ctl::probe>(
        detail::erase_source<system_world>(io).with(secret(place / "b")->over(streams)),
        one.address());
    probe->start(2);
    while (!probe->has_ended)
        io.run_one();
    CHECK(probe->cause == errc::not_authentic);
}

TEST_CASE("security: each part needs it beyond loopback", "[replicated][asio]")
{
    temporary_directory const place;
    auto const directory = place / "data";
    asio::io_context io;
    durable<tally, long> state(io, {.directory = directory});
    std::string at;
    any_security s;
    auto const group = [&](std::string const& listed, std::string const& listen, bool shares) {
        tally_member const made(
            io, {.directory = directory,
                 .self = 1,
                 .members = {{1, listed}},
                 .group = "g",
                 .listen = listen,
                 .network = {.security = s},
                 .connections = shares ? std::make_shared<shared_connections>() : nullptr});
    };
    struct part {
        std::string field, option;
        std::function<void()> make;
    };
    std::vector<part> const parts{
        {"replicated_options::members: this member's address", ".network.security",
         [&] { group(at, "", false); }},
        {"replicated_options::listen", ".network.security",
         [&] { group("127.0.0.1:1", at, false); }},
        {"replicated_options::members: this member's address", ".network.security",
         [&] { group(at, "", true); }},
        {"primary_options::listen", ".network.security",
         [&] { primary const made(io, state, {.listen = at, .network = {.security = s}}); }},
        {"standby_options::network.listen", ".network.security",
         [&] {
             standby<tally, long> const made(
                 io, {.directory = directory, .network = {.listen = at, .security = s}});
         }},
        {"work_pool_options::listen", ".security",
         [&] { work_pool const made(io, {.listen = at, .security = s}); }},
        {"peer_link_options::listen", ".security",
         [&] { peer_link const made(io, {.self = 1, .listen = at, .security = s}); }}};

    for (auto const& p : parts) {
        for (auto const* const beyond : {"*:7001", "0.0.0.0:7001", "[::]:7001", "10.0.0.1:7001"}) {
            at = beyond;
            s = nullptr;
            test::thrown const refusal(p.make);
            CHECK(refusal % (p.field + " is '" + at + "'"));
            CHECK(refusal % "(umask 077; openssl rand -hex 32 > orders.secret)");
            CHECK(refusal % (' ' + p.option + " = perdure::secret(\"orders.secret\")"));
            CHECK(refusal % (' ' + p.option + " = perdure::trusted_network()"));
            s = trusted_network();
            CHECK(test::thrown(p.make) == accepted);
        }
        s = nullptr;
        for (auto const* const loopback : {"127.0.0.1:7001", "127.1.2.3:7001", "[::1]:7001",
                                           "[::ffff:127.0.0.1]:1", "localhost:1"}) {
            at = loopback;
            CHECK(test::thrown(p.make) == accepted);
        }
    }
    CHECK(test::thrown([&] { group("orders-1:7001", "", false); }) % "is 'orders-1:7001'");

    // These listen on loopback, or only dial.
    group("10.0.0.1:7001", "127.0.0.1:7001", false);
    replicated_client<tally, long> const client(io, {.members = {{1, "10.0.0.1:7001"}}});
    standby<tally, long> const copy(io, {.directory = directory, .primary = "10.0.0.1:7001"});
    peer_link const link(io, {.self = 2, .peers = {{1, "10.0.0.1:7001"}}});
    CHECK_FALSE(std::filesystem::exists(directory));

    tally_member local(io, {.directory = directory, .self = 1, .members = {{1, "localhost:0"}}});
    open_member(io, local);
    CHECK(local.address().starts_with("127.0.0.1:"));
}

TEST_CASE("security: a later group on shared connections gets what it asks for",
          "[replicated][asio]")
{
    temporary_directory const place;
    auto const a = place / "a.secret", b = place / "b.secret";
    std::ofstream(a) << std::string(64, 'a');
    std::ofstream(b) << std::string(64, 'b');
    struct row {
        any_security first, later;
        std::string outcome;
    };
    int count = 0;
    for (auto const& r :
         {row{secret(a), secret(a), ""}, row{secret(a), nullptr, ""},
          row{trusted_network(), trusted_network(), ""}, row{nullptr, trusted_network(), ""},
          row{secret(a), trusted_network(), "network.security; set it in the first group"},
          row{trusted_network(), secret(a), "given to the first group"},
          row{nullptr, secret(a), "given to the first group"},
          row{secret(a), secret(b), "the same secrets"},
          row{changing_secret(no_secret, a, secret_step::use_new), secret(a),
              "the same secrets"}}) {
        CAPTURE(++count);
        asio::io_context io;
        replicated_options o{.directory = place / "first",
                             .self = 1,
                             .members = {{1, "127.0.0.1:0"}},
                             .group = "first",
                             .network = {.security = r.first},
                             .connections = std::make_shared<shared_connections>()};
        tally_member const first(io, o);
        o.group = "later" + std::to_string(count);
        o.directory = place / o.group;
        o.network.security = r.later;
        std::string outcome;
        o.storage.on_event = [&](durable_event const& e) {
            if (e.kind == durable_event_kind::option_ignored)
                outcome += (std::ostringstream() << e).str();
        };
        try {
            tally_member later(io, o);
            open_member(io, later);
        } catch (std::invalid_argument const& e) {
            outcome = e.what();
        }
        CHECK(outcome.empty() == r.outcome.empty());
        CHECK_THAT(outcome, Catch::Contains(r.outcome));
    }
}
