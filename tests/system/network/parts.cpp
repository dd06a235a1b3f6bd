// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Everything that listens, and a visitor for each. access.py runs them on two hosts.
//
//   network_parts NUMBER SECRET_FILE|trusted OWNER_HOST VISITOR_HOST
//
// Number 1 is the owner, whose data is the word "private". It prints "PART NUMBER" when that visitor has
// changed something. Numbers 2 to 9 are visitors, which print "PART" when they have read the word.

#include <perdure/detector/heartbeats.hpp>
#include <perdure/replicated.hpp>
#include <perdure/replicated/peer_link.hpp>
#include <perdure/secret.hpp>
#include <perdure/standby.hpp>
#include <perdure/workflow.hpp>
#include <perdure/workflow/work_pool.hpp>
#include <perdure/workflow/worker.hpp>

#include <boost/asio/detached.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/serialization/set.hpp>
#include <boost/serialization/string.hpp>

#include <chrono>
#include <cstdint>
#include <exception>
#include <iostream>
#include <list>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

namespace asio = boost::asio;
using namespace std::chrono_literals;
using perdure::error_code;

namespace {

constexpr char const* word = "private";
perdure::member_id number = 0;

void print_once(std::string const& line)
{
    static std::set<std::string> printed;
    if (printed.insert(line).second)
        std::cout << line << std::endl;
}

std::string mark(std::string const& part, std::uint64_t visitor)
{
    return part + ' ' + std::to_string(visitor);
}

struct notes {
    std::set<std::string> lines;
    /// Returns whether the owner's data is there.
    bool apply(std::string const& line)
    {
        lines.insert(line);
        return lines.contains(word);
    }
    void serialize(auto& archive, unsigned) { archive& lines; }
    static constexpr bool exactly_once = true;
};

using member = perdure::replicated<notes, std::string>;

asio::awaitable<std::string> sign(std::string task)
{
    if (task == word)
        print_once("pool");
    co_return mark("pool", number);
}

perdure::workflow<void> give_tasks(perdure::steps& run, std::vector<std::string> tasks)
{
    for (;;) {
        for (auto const& task : run.each("sign", tasks, sign))
            print_once(co_await task);
        co_await run.sleep(100ms);
    }
}

struct site {
    /// The owner has members 1 and 3. Each visitor is member 2, always at the same address.
    perdure::replicated_options group(std::string const& name, perdure::member_id self) const
    {
        bool const shares = name == "shared";
        auto const port = [shares](int id) {
            return (shares ? ":720" : ":710") + std::to_string(id);
        };
        perdure::replicated_options o{
            .directory = name + std::to_string(self),
            .self = self,
            .members = {{1, owner + port(1)}, {2, visitor + port(2)}, {3, owner + port(3)}},
            .group = name,
            .network = {.security = security}};
        if (shares)
            o.connections = std::make_shared<perdure::shared_connections>();
        return o;
    }
    /// Both sides dial.
    perdure::peer_link_options link() const
    {
        return {.self = number,
                .listen = "*:7500",
                .peers = {number == 1 ? perdure::member_address{2, visitor + ":7500"}
                                      : perdure::member_address{1, owner + ":7500"}},
                .welcomes_strangers = true,
                .security = security};
    }
    perdure::heartbeats::options_type detector() const
    {
        return {.cluster = perdure::id_of("the same for all"),
                .node = number,
                .listen = "0.0.0.0:7600",
                .join = {.seeds = {owner + ":7600", visitor + ":7600"}},
                .description = {.data = number == 1 ? word : ""},
                .security = security};
    }

    std::shared_ptr<perdure::stream_security const> security;
    std::string owner, visitor;
};

/// Runs the loop until an opening has succeeded.
void open(asio::io_context& io, auto& part)
{
    bool is_open = false;
    part.async_open([&is_open](error_code ec, auto const&...) {
        if (ec)
            throw boost::system::system_error(ec);
        is_open = true;
    });
    while (!is_open)
        io.run_one();
}

/// Repeats the command until it succeeds and finds the owner's data. Then it prints `line`.
void insist(auto& state, std::string const& command, std::string const& line)
{
    state.async_execute(command, [&state, command, line](error_code ec, bool has_word) {
        if (!ec && has_word)
            print_once(line);
        else
            insist(state, command, line);
    });
}

std::string text_of(perdure::peer_message const& m)
{
    return {reinterpret_cast<char const*>(m.bytes.data()), m.bytes.size()};
}

[[noreturn]] void own(asio::io_context& io, site const& s)
{
    std::list<member> members;
    for (std::string const name : {"group", "shared"})
        for (perdure::member_id const id : {1U, 3U}) {
            open(io, members.emplace_back(io, s.group(name, id)));
            insist(members.back(), word, "ready");
        }

    perdure::durable<notes, std::string> state(io, {.directory = "primary"});
    open(io, state);
    perdure::primary_options leading{.listen = "*:7300",
                                     .standbys = {},
                                     .wait_for = perdure::standbys::none,
                                     .network = {.security = s.security}};
    for (perdure::member_id id = 2; id <= 9; ++id)
        leading.standbys.push_back({id, ""});
    perdure::primary lead(io, state, leading);
    open(io, lead);
    insist(state, word, "ready");

    perdure::work_pool pool(io, {.listen = "*:7400", .security = s.security});
    pool.open();
    perdure::workflows jobs(io, {.directory = "jobs"});
    jobs.provide(pool);
    jobs.add("give tasks", 1, give_tasks);
    open(io, jobs);
    jobs.async_start("the job", give_tasks, std::vector<std::string>{word}, asio::detached);

    perdure::peer_link link(io, s.link());
    link.open();
    perdure::heartbeats nodes(io, s.detector());
    nodes.open();

    for (;; io.run_for(20ms)) {
        for (auto const& m : members)
            for (auto const& line : m.state().lines)
                if (line != word)
                    print_once(line);
        for (auto const& standby : lead.status().standbys)
            if (standby.following || standby.last != 0)
                print_once(mark("primary", standby.id));
        for (auto const& peer : link.status())
            link.try_send(peer.peer, std::string(word));
        for (perdure::peer_message m; link.try_receive(m);)
            print_once(text_of(m));
        for (auto const node : nodes.peers())
            print_once(mark("detector", node));
    }
}

[[noreturn]] void visit(asio::io_context& io, site const& s)
{
    std::map<std::string, member> members;
    std::list<perdure::replicated_client<notes, std::string>> clients;
    for (std::string const name : {"group", "shared"}) {
        auto const o = s.group(name, 2);
        auto& own_member = members.try_emplace(name, io, o).first->second;
        open(io, own_member);
        insist(own_member, mark(name, number), name);
        perdure::replicated_client_options calling{
            .members = {o.members[0], o.members[2]}, .group = name, .network = o.network};
        if (o.connections)
            calling.connections = std::make_shared<perdure::shared_connections>();
        insist(clients.emplace_back(io, calling), mark(name + "_client", number), name + "_client");
    }

    perdure::standby<notes, std::string> copy(io, {.directory = "standby",
                                                   .primary = s.owner + ":7300",
                                                   .self = number,
                                                   .network = {.security = s.security}});
    bool has_copy = false;
    copy.async_open([&has_copy](error_code ec, auto const&) { has_copy = !ec; });

    perdure::worker worker(io, {.pool = s.owner + ":7400", .security = s.security});
    worker.add("sign", sign);
    worker.open();

    perdure::peer_link link(io, s.link());
    link.open();
    perdure::heartbeats nodes(io, s.detector());
    nodes.open();

    for (;; io.run_for(20ms)) {
        for (auto const& [name, m] : members)
            if (m.state().lines.contains(word))
                print_once(name);
        if (has_copy && copy->state().lines.contains(word))
            print_once("primary");
        link.try_send(1, mark("link", number));
        for (perdure::peer_message message; link.try_receive(message);)
            if (text_of(message) == word)
                print_once("link");
        if (nodes.description(1).data == word)
            print_once("detector");
    }
}

} // namespace

int main(int argc, char** argv)
try {
    if (argc != 5) {
        std::cerr << "usage: network_parts NUMBER SECRET_FILE|trusted OWNER_HOST VISITOR_HOST\n";
        return 2;
    }
    number = static_cast<perdure::member_id>(std::stoul(argv[1]));
    std::string const secret = argv[2];
    site const s{secret == "trusted" ? perdure::trusted_network() : perdure::secret(secret),
                 argv[3], argv[4]};
    asio::io_context io;
    if (number == 1)
        own(io, s);
    visit(io, s);
} catch (std::exception const& e) {
    std::cerr << e.what() << '\n';
    return 1;
}
