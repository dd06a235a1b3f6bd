// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_REPLICATED_GROUP_SITE_HPP
#define PERDURE_TESTS_REPLICATED_GROUP_SITE_HPP

#include "support/catch.hpp"
#include "support/simulated_group.hpp"
#include <perdure/replicated/replicated.hpp>
#include <perdure/simulation/cluster.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

namespace test::operation {

using namespace perdure;
using namespace std::chrono_literals;

/// Counts the bytes of its commands.
struct letters {
    static constexpr bool exactly_once = true;
    long count = 0;
    long apply(std::string const& text) { return count += static_cast<long>(text.size()); }
    void serialize(auto& archive, unsigned)
    {
        if (auto const n = failures.lock())
            throw std::runtime_error("failure " + std::to_string(++*n));
        archive& count;
    }
    static inline std::weak_ptr<int> failures; ///< While it exists, saves and loads fail.
};

struct ending {
    std::optional<error_code> ec{};
    long value = 0;
};
using pending = std::shared_ptr<ending>;
using tuning = std::function<void(replicated_options&)>;

/// Members on simulated machines, whose names are their ids. Member 1 leads at first.
struct site : simulated_group<'1'> {
    using member = basic_replicated<letters, std::string, simulation::world>;

    explicit site(member_id count, tuning t = {}, simulation::options const& o = {})
        : simulated_group(1, o), tune(std::move(t))
    {
        install(count, [this](simulation::world const& w, replicated_options given) {
            auto const id = given.self;
            // The machine keeps the list of members that it had at its first start.
            given.members = lists.try_emplace(id, listed).first->second;
            given.patience = 3s;
            given.joins = std::exchange(joins_once[id], 0);
            if (tune)
                tune(given);
            auto m = std::make_shared<member>(w, std::move(given));
            m->async_open([this, id](error_code ec, replicated_report const&) { opened[id] = ec; });
            return std::make_shared<std::shared_ptr<member>>(std::move(m));
        });
        pass(2s);
        REQUIRE(!wait(hand_over(1, 1)).ec->failed());
    }

    std::shared_ptr<member>& owned(member_id id) const
    {
        return *process_of<std::shared_ptr<member>>(id);
    }
    member& operator[](member_id id)
    {
        REQUIRE(machines.run_until([&] { return opened.contains(id); }, 10s));
        return *owned(id);
    }
    void start(member_id id)
    {
        opened.erase(id);
        machines.restart(name(id));
    }
    void crash(member_id id) { machines.crash(name(id)); }
    /// Its process continues.
    void destroy(member_id id) const { owned(id).reset(); }
    void wipe(member_id id)
    {
        crash(id);
        machines.wipe(name(id));
    }
    /// Lets one or two founders add members. Their next start forgets it, as in a group that has
    /// grown with perdure 0.7.
    void secure_founders()
    {
        for (auto const& [id, list] : lists)
            if (list.size() <= 2) {
                joins_once[id] = (*this)[id].status().identity;
                machines.kill(name(id));
                start(id);
            }
        REQUIRE(!wait(hand_over(1, 1)).ec->failed());
    }
    void grow(member_id id)
    {
        if (lists.at(1).size() <= 2 && id % 2 == 0)
            secure_founders();
        listed.push_back(address_of(id));
        add_machine(id);
        REQUIRE(!wait(add(1, address_of(id))).ec->failed());
    }
    void pass(simulation::duration time) { machines.run_for(time); }

    template <class Start>
    static pending call(Start start)
    {
        auto e = std::make_shared<ending>();
        start([e](error_code ec, auto... value) { *e = {ec, value...}; });
        return e;
    }
    pending execute(member_id on, std::size_t size)
    {
        return call([&](auto done) { (*this)[on].async_execute(std::string(size, 'x'), done); });
    }
    template <class Identity>
    pending once(member_id on, Identity const& identity, std::size_t size)
    {
        return call([&](auto done) {
            (*this)[on].async_execute_once(identity, std::string(size, 'x'), done);
        });
    }
    pending query(member_id on)
    {
        return call([&](auto done) {
            (*this)[on].async_query([](letters const& l) { return l.count; }, done);
        });
    }
    pending add(member_id on, member_address const& who)
    {
        return call(
            [&](auto done) { (*this)[on].async_add_member(who, member_role::voter, done); });
    }
    pending remove(member_id on, member_id who)
    {
        return call([&](auto done) { (*this)[on].async_remove_member(who, done); });
    }
    pending hand_over(member_id on, member_id to)
    {
        return call([&](auto done) { (*this)[on].async_hand_over(to, done); });
    }
    ending wait(pending const& p)
    {
        REQUIRE(machines.run_until([&] { return p->ec.has_value(); }, 30s));
        return *p;
    }
    /// The result of an operation that must succeed.
    long result(pending const& p)
    {
        auto const e = wait(p);
        REQUIRE(*e.ec == error_code());
        return e.value;
    }
    member_status seen(member_id by, member_id id)
    {
        return (*this)[by].status().members.at(id - 1);
    }

    /// The newest segment of a member's log, and the offset at which its records end.
    std::pair<std::string, std::size_t> log_end(member_id id)
    {
        auto& disk = machines.disk(name(id));
        std::pair<std::string, std::size_t> last;
        for (auto const& path : disk.paths()) {
            auto const bytes = disk.contents(path);
            auto const end = std::find_if(bytes.rbegin(), bytes.rend(),
                                          [](std::byte b) { return b != std::byte{}; });
            if (auto const used = static_cast<std::size_t>(bytes.rend() - end);
                path.ends_with(".seg") && used > wal_format::page_bytes + 512)
                last = std::max(last, std::pair(path, used));
        }
        REQUIRE(last.second != 0);
        return last;
    }
    /// Flips a bit in the last write of a member's log.
    void damage_tail(member_id id)
    {
        auto const [path, end] = log_end(id);
        machines.disk(name(id)).flip(path, end - 200);
    }
    /// Keeps a member's disk busy for about so many milliseconds.
    void occupy_disk(member_id id, int milliseconds, std::function<void()> const& then)
    {
        machines.world_of(name(id)).async_file_job(
            [milliseconds](auto& files, error_code& ec) {
                for (int i = 0; i != milliseconds; ++i)
                    files.sync_directory("absent", ec); // The disk would remember real ones.
            },
            [then](error_code) { then(); });
    }

    tuning tune;
    std::map<member_id, std::vector<member_address>> lists;
    std::map<member_id, error_code> opened;
    std::map<member_id, std::uint64_t> joins_once;
};

} // namespace test::operation

#endif
