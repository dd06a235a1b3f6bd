// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* A member on perdure, for members.py. It has the default options, except for these variables:
 *
 *   ELECTION_MS   the election timeout
 *   FILE_THREADS  the groups write their files on a pool of so many threads; 0: on the event loop
 *   NO_SPARES     all followers get each command at once
 *   OWN_LOGS      each of several groups has its own log, instead of a shared one
 *   SECRET_FILE   the members have this secret
 *   GROWS         see member.hpp
 */

#include "member.hpp"
#include <perdure/replicated/replicated.hpp>
#include <perdure/secret.hpp>
#include <perdure/world/system_world.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/thread_pool.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <iostream>
#include <memory>
#include <optional>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

namespace {

namespace asio = boost::asio;
using benchmark::load;
using perdure::error_code;

std::size_t applied = 0; // By all groups.

struct counter {
    std::uint64_t bytes = 0;
    benchmark::table kept{};
    std::uint64_t apply(std::string const& command)
    {
        ++applied;
        if (benchmark::state_grows)
            kept.put(command);
        return bytes += command.size();
    }
    void serialize(auto& archive, unsigned) { archive& bytes& kept; }
};
using group = perdure::replicated<counter, std::string>;

void check(error_code ec, char const* what)
{
    if (!ec)
        return;
    std::cerr << what << " failed: " << ec.message() << '\n';
    std::_Exit(1);
}

class member {
public:
    member(asio::io_context& io, benchmark::member_arguments given) : given_(std::move(given))
    {
        perdure::replicated_options options;
        options.self = given_.self;
        for (perdure::member_id id = 1; id <= 3; ++id)
            options.members.push_back({id, "127.0.0.1:" + given_.ports[id - 1]});
        if (given_.groups > 1)
            options.connections = std::make_shared<perdure::shared_connections>();
        if (given_.groups > 1 && !std::getenv("OWN_LOGS"))
            options.log = std::make_shared<perdure::shared_log>(
                perdure::wal_options{.directory = given_.directory + "/log"});
        if (auto const* const ms = std::getenv("ELECTION_MS"))
            options.consensus.election_timeout = std::chrono::milliseconds(std::stoi(ms));
        if (std::getenv("NO_SPARES"))
            options.spare_delay = {};
        if (auto const* const file = std::getenv("SECRET_FILE"))
            options.network.security = perdure::secret(file);
        asio::any_io_executor for_files;
        if (auto const* const threads = std::getenv("FILE_THREADS")) {
            for_files = io.get_executor();
            if (auto const count = std::stoul(threads); count != 0)
                for_files = pool_.emplace(count).get_executor();
        }

        while (groups_.size() != given_.groups) {
            options.group = std::to_string(groups_.size());
            options.directory = given_.directory + "/" + options.group;
            groups_.push_back(
                std::make_unique<group>(for_files ? perdure::system_world(io, for_files)
                                                  : perdure::system_world(io.get_executor()),
                                        options));
            groups_.back()->async_open([this](error_code ec, perdure::replicated_report const&) {
                check(ec, "opening");
                ++opened_;
            });
        }
    }

    void obey(std::string const& line)
    {
        std::istringstream words(line);
        std::string order;
        words >> order;
        if (order == "run") {
            load_.emplace(words);
            for (std::size_t i = 0; load_->give(); ++i)
                execute(*groups_[i % groups_.size()]);
            return;
        }
        if (order == "rows")
            return count_rows();
        std::size_t with_leader = 0, led = 0;
        for (auto const& g : groups_) {
            auto const leader = g->status().leader;
            if (leader != 0)
                ++with_leader;
            if (leader == given_.self)
                ++led;
            else if (leader != 0 && order == "lead") // The order is repeated until it works.
                g->async_hand_over(given_.self, [](error_code) {});
        }
        benchmark::answer_status(with_leader, led, applied);
    }

private:
    /// Precondition: there is one group.
    void count_rows()
    {
        if (opened_ == 0)
            return benchmark::answer_rows(0);
        groups_.front()->async_query(
            [](counter const& c) { return c.kept.rows.size(); },
            [](error_code ec, std::size_t rows) { benchmark::answer_rows(ec ? 0 : rows); });
    }

    void execute(group& g)
    {
        g.async_execute(given_.next_command(),
                        [this, &g, at = load_->now()](error_code ec, std::uint64_t) {
                            check(ec, "a command");
                            load_->ended(at, load::clock::now());
                            if (load_->give())
                                execute(g);
                            else if (load_->none_in_flight())
                                load_->answer();
                        });
    }

    benchmark::member_arguments given_;
    std::optional<asio::thread_pool> pool_;
    std::vector<std::unique_ptr<group>> groups_;
    std::size_t opened_ = 0;
    std::optional<load> load_;
};

} // namespace

int main(int, char** argv)
{
    benchmark::run_member<member>(argv);
}
