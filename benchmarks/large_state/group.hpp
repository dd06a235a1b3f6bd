// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BENCHMARKS_LARGE_STATE_GROUP_HPP
#define PERDURE_BENCHMARKS_LARGE_STATE_GROUP_HPP

#include "../wal/setup.hpp"
#include "workload.hpp"
#include <perdure/replicated/client.hpp>
#include <perdure/replicated/replicated.hpp>

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <filesystem>
#include <map>
#include <string>
#include <thread>
#include <vector>

namespace large_state {

/// Writes `count` rows. Its padding only fills the log.
struct fill {
    std::uint64_t first = 0, count = 0;
    std::string padding{};
    void serialize(auto& archive, unsigned) { archive& first& count& padding; }
};

struct shared_table {
    static constexpr bool exactly_once = true;
    std::map<std::string, std::string> rows;
    void apply(fill const& f)
    {
        for (auto i = f.first; i != f.first + f.count; ++i)
            rows[key_of(i)] = value_of(i);
    }
    void serialize(auto& archive, unsigned) { archive& rows; }
};

struct replayed_shared_table : shared_table {
    static constexpr bool snapshots_by_replay = true;
};

/// A client, and three members with a thread each. They run until the process ends.
template <class State>
class group {
public:
    explicit group(perdure::durable_options const& storage)
    {
        for (auto const& m : members_)
            std::thread([o = perdure::replicated_options{.directory = std::to_string(m.id),
                                                         .self = m.id,
                                                         .members = members_},
                         storage]() mutable {
                o.storage = storage;
                boost::asio::io_context io;
                perdure::replicated<State, fill> member(io, o);
                member.async_open([](perdure::error_code ec, auto const&) { check(ec); });
                io.run();
            }).detach();
        call({});
    }

    /// Returns its seconds.
    double call(fill const& command) { return calls(command, 1, 1).front(); }

    /// Returns the seconds of each call, sorted.
    std::vector<double> calls(fill const& command, std::size_t count, std::size_t concurrent)
    {
        std::vector<double> times;
        for (std::size_t begun = 0; times.size() != count; io_.run_one())
            for (; begun != count && begun - times.size() != concurrent; ++begun)
                client_.async_execute(command, [&times, from = now()](perdure::error_code ec) {
                    check(ec);
                    times.push_back(now() - from);
                });
        std::sort(times.begin(), times.end());
        return times;
    }

    /// Whether each member has a snapshot, and no mark of a trial load.
    bool all_have_saved() const
    {
        return std::all_of(members_.begin(), members_.end(), [](auto const& m) {
            std::string names;
            for (auto const& f :
                 std::filesystem::directory_iterator(std::to_string(m.id) + "/snapshots"))
                names += f.path().filename().string();
            auto const has = [&](char const* part) { return names.find(part) != names.npos; };
            return has(".snap") && !has(".tmp") && !has(".attempt");
        });
    }

private:
    std::vector<perdure::member_address> free_addresses()
    {
        namespace ip = boost::asio::ip;
        std::vector<ip::tcp::acceptor> taken;
        std::vector<perdure::member_address> all;
        for (perdure::member_id id = 1; id <= 3; ++id) {
            taken.emplace_back(io_, ip::tcp::endpoint(ip::address_v4::loopback(), 0));
            all.push_back(
                {id, "127.0.0.1:" + std::to_string(taken.back().local_endpoint().port())});
        }
        return all;
    }

    boost::asio::io_context io_;
    std::vector<perdure::member_address> members_ = free_addresses();
    perdure::replicated_client<State, fill> client_{
        io_, {.members = members_, .patience = std::chrono::minutes(1)}};
};

template <class State>
void print_longest_call(char const* row, std::uint64_t keys,
                        perdure::durable_options const& storage)
{
    group<State> g(storage);
    for (std::uint64_t first = 0; first < keys; first += 1000)
        g.call({first, 1000});
    std::atomic<bool> has_ended = false;
    double longest_call = 0, longest_sync = 0;
    std::thread probe([&] {
        for (benchmark::raw_file file("."); !has_ended; ::usleep(5000))
            longest_sync = std::max(longest_sync, file.cycle(64, 1));
    });
    // Long commands make the snapshots due, and short ones follow.
    constexpr std::size_t padding = 1 << 16;
    for (std::uint64_t i = 0; !g.all_have_saved(); ++i) {
        auto const bytes = i * padding <= storage.snapshot_every_bytes ? padding : 0;
        longest_call = std::max(longest_call, g.call({i % keys, 1, std::string(bytes, '.')}));
    }
    has_ended = true;
    probe.join();
    std::printf(
        "group of three, %s: the longest call during snapshots %.2f s, the longest sync %.2f s\n",
        row, longest_call, longest_sync);
}

inline void print_tail(std::size_t count, perdure::durable_options const& storage)
{
    auto const times =
        group<shared_table>(storage).calls({0, 0, std::string(1 << 16, '.')}, count, 64);
    std::printf("group of three, 64 commands of 64 KiB in flight, %s snapshots: median %.0f ms, "
                "99th percentile %.0f ms\n",
                storage.snapshot_every_bytes != 0 ? "with" : "without", 1e3 * times[count / 2],
                1e3 * times[count * 99 / 100]);
}

} // namespace large_state

#endif
