// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SEARCH_GROUP_MEMBERS_HPP
#define PERDURE_TESTS_SEARCH_GROUP_MEMBERS_HPP

#include "search/cluster.hpp"
#include "search/group_options.hpp"
#include "search/run.hpp"
#include <perdure/replicated/group_member.hpp>
#include <perdure/replicated/report.hpp>

#include <algorithm>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace search {

using done_function = std::function<void(error_code)>;

/// The object that makes a process a member of a group, whatever its type.
struct member_object {
    virtual ~member_object() = default;
    virtual void open(std::function<void(error_code, perdure::replicated_report)> done) = 0;
    virtual void close(done_function done) = 0;
    /// Replaces the object by one that is moved from it.
    virtual void move() = 0;
    virtual perdure::group_member& group() = 0;
};

template <class Replicated, class Interface = member_object>
struct member_object_of : Interface {
    member_object_of(world const& w, perdure::replicated_options const& o)
        : held(std::make_unique<Replicated>(w, o))
    {
    }
    /// In the group of another state.
    member_object_of(auto const& first, std::string const& name)
        : held(std::make_unique<Replicated>(first, name))
    {
    }
    void open(std::function<void(error_code, perdure::replicated_report)> done) override
    {
        held->async_open(std::move(done));
    }
    void close(done_function done) override { held->async_close(std::move(done)); }
    void move() override { held = std::make_unique<Replicated>(std::move(*held)); }
    perdure::group_member& group() override { return *held; }

    std::unique_ptr<Replicated> held;
};

/** The machines of a group. The program on each keeps one member open, whose files begin with "disk".
 *
 *  This class has the programs' life cycle. group_operator adds the operator's actions, and a service the work and the model.
 */
class group_members {
public:
    group_members(group_members const&) = delete;
    group_members& operator=(group_members const&) = delete;

protected:
    /// A machine, and the member that it runs or may run.
    struct member {
        perdure::member_id id;
        machine& host;
        int port = 7000;
        /// As the last change that succeeded has left it. Empty: the group does not have this member.
        std::optional<perdure::member_role> role{};
        bool is_in_service = false; ///< If not, the process opens nothing.
        std::uint64_t joins = 0;    ///< It has it only while the group grows.
        bool may_stop = false;      ///< Its program is wrong.
        bool is_damaged = false;
        perdure::replicated_options options{};
        file_set image{};

        std::unique_ptr<member_object> object{};
        std::uint64_t generation =
            0; ///< Identifies the object, so that late handlers change nothing.
        bool is_open = false;

        perdure::member_address address() const { return {id, host.address(port)}; }
        perdure::replicated_status status() const { return object->group().status(); }
    };

    explicit group_members(run const& r) : run_(r), cluster_(r), keeps_lists_(r.has("old_lists", 3))
    {
        perdure::member_id founders = 3;
        r.draw("founders", founders, {1, 1, 2, 2, 4, 5}, 2);
        grows_ = founders < 3 && r.has("grown", 4);
        auto const machines =
            grows_ || r.drew("add_member") || r.drew("take_back") || r.drew("changes") ? 5
                                                                                       : founders;
        for (perdure::member_id id = 1; id <= machines; ++id) {
            auto& m = members_.emplace_back(member{id, cluster_[text('m', id)]});
            if (id <= founders)
                m.role = perdure::member_role::voter;
        }
        options_.members = addresses();
        draw(r, cluster_, options_);
        shares_log_ = renew_shared_log(options_);
    }
    ~group_members() = default;

    virtual std::unique_ptr<member_object> make(member& m,
                                                perdure::replicated_options const& o) = 0;
    virtual void opened(member&) {}
    /// For other objects that live as long as the member's process.
    virtual std::shared_ptr<void> run_beside(member&) { return nullptr; }

    void start_machines()
    {
        for (auto& m : members_) {
            if (m.role)
                put_into_service(m);
            m.host.install([this, &m](machine&) {
                reopen(m);
                return std::shared_ptr<void>(nullptr,
                                             [&m, beside = run_beside(m)](void*) { drop(m); });
            });
        }
    }
    void put_into_service(member& m)
    {
        m.is_in_service = true;
        m.options = options_;
        m.options.members = addresses();
    }

    /// Adds the faults of programs, and those of machines that lose no data.
    void add_faults(std::vector<machine*> hosts = {})
    {
        for (auto& m : members_)
            hosts.push_back(&m.host);
        cluster_.process_faults(hosts);
        cluster_.shortages(hosts);
        cluster_.network_faults(hosts);
        cluster_.fault("drift", 2, hosts, [this](machine& m, random_stream& random) {
            auto const most = static_cast<std::int64_t>(options_.consensus.clock_drift * 400'000);
            cluster_.simulator().set_drift(m.name, one_of(random, {-most, most}));
        });
        program_fault("close", [this](member& m) { close(m, [this, &m] { reopen(m); }); });
        program_fault("destroy", [this](member& m) { reopen(m); });
        program_fault("move", [](member& m) { m.object->move(); });
    }

    // -- the group, as the operator knows it

    std::vector<member*> group()
    {
        std::vector<member*> all;
        for (auto& m : members_)
            if (m.role)
                all.push_back(&m);
        return all;
    }
    std::vector<perdure::member_address> addresses()
    {
        std::vector<perdure::member_address> all;
        for (auto const* const m : group())
            all.push_back(m->address());
        return all;
    }
    member& any_member(random_stream& random)
    {
        auto const all = group();
        auto& m = *all[random.below(all.size())];
        note("  on ", m.host.name);
        return m;
    }
    member& leader_or_any(random_stream& random)
    {
        for (auto* const m : group())
            if (m->is_open && m->status().leader == m->id && random.chance(0.7)) {
                note("  on ", m->host.name, ", which leads");
                return *m;
            }
        return any_member(random);
    }
    /// Whether these members would found a second group if they started empty, and heard from nobody.
    bool may_found_again(std::vector<member*> const& empty) const
    {
        auto const is_empty = [&](perdure::member_address const& listed) {
            return std::ranges::count(empty, listed.id, [](member* m) { return m->id; }) != 0;
        };
        return joins_ == 0 && keeps_lists_ && std::ranges::any_of(empty, [&](member const* m) {
                   return std::ranges::all_of(m->options.members, is_empty);
               });
    }
    /// For the message of a failure.
    std::string statuses() const
    {
        std::string all;
        for (auto const& m : members_)
            if (m.object)
                all += text(" [", m.status(), ']');
        return all;
    }

    // -- the programs

    /// Runs `f` on the member's loop, if the member is open by then.
    static void when_open(member& m, std::function<void()> f)
    {
        m.host.post([&m, f = std::move(f)] {
            if (m.is_open)
                f();
        });
    }
    /// Calls `then` on the member's loop, unless the object is replaced first.
    static void close(member& m, std::function<void()> const& then)
    {
        m.is_open = false;
        m.object->close(m.host.handler<>("close", [&m, then, of = m.generation](error_code) {
            if (of == m.generation)
                then();
        }));
    }

    static void start_empty(member& m)
    {
        m.host.kill();
        m.host.replace_files("disk", {});
        m.host.start();
    }

    static bool is_passing(error_code ec)
    {
        return ec == errc::no_space || ec == errc::log_failed || ec == errc::locked ||
               ec.category() != perdure::category();
    }

    /// Starts an operation on a machine, and waits for its end.
    error_code call(machine& on, std::string const& what,
                    std::function<void(done_function)> const& start)
    {
        auto const result = std::make_shared<std::optional<error_code>>();
        on.post([start, result] { start([result](error_code ec) { *result = ec; }); });
        if (!cluster_.wait([&] { return result->has_value(); }, 30s))
            fail("an operation never completes: ", what, "; on ", on.name, statuses());
        return **result;
    }
    /// The time that a group gets after the faults. On shared connections, pauses may have raised
    /// the election timeout to 16 times its value, and it then drops by 0.5 s each second.
    duration recovery_time() const
    {
        return 15s + (options_.connections ? 2 * 15 : 0) * options_.consensus.election_timeout;
    }
    /// Repeats an operation until it succeeds.
    void must_work(machine& on, std::string const& what,
                   std::function<void(done_function)> const& start)
    {
        auto const end = now() + recovery_time();
        for (; auto const ec = call(on, what, start); pass(300ms))
            if (now() > end)
                fail(what, " does not work after the faults: ", ec, "; on ", on.name, statuses());
    }

    duration now() { return cluster_.simulator().now(); }
    void pass(duration time) { cluster_.simulator().run_for(time); }
    /// As cluster::wait(), for conditions that cost too much to check after each event.
    bool poll(std::function<bool()> const& done, duration bound)
    {
        for (auto const end = now() + bound; !done(); pass(100ms))
            if (now() >= end)
                return false;
        return true;
    }

    run const& run_;
    std::deque<member> members_;
    cluster cluster_;
    perdure::replicated_options options_{.directory = "disk1"};
    bool shares_log_ = false;
    bool grows_ = false; ///< The group gets more members before the faults begin.
    /// A disk was set back to an image. The manual then promises neither one history nor progress.
    bool is_set_back_ = false;
    std::uint64_t identity_ = 0; ///< Of the group, once the operator has seen it.
    std::uint64_t joins_ = 0;    ///< The same, once the operator gives it to members.

private:
    static void drop(member& m)
    {
        ++m.generation;
        m.is_open = false;
        m.object.reset();
    }

    void reopen(member& m)
    {
        drop(m);
        if (!m.is_in_service)
            return;
        m.object = make(m, options_of(m));
        m.object->open(m.host.handler<perdure::replicated_report>(
            "open",
            [this, &m, of = m.generation](error_code ec, perdure::replicated_report const& report) {
                if (of != m.generation)
                    return;
                m.is_open = !ec;
                if (!ec) {
                    opened(m);
                    return note("  ", m.host.name, " opened: ", report);
                }
                if (m.is_damaged && !is_passing(ec))
                    return cluster_.simulator().after(0s, [&m] { start_empty(m); });
                require(is_passing(ec), "an intact member does not open: ", ec, "; ", report);
                reopen_later(m);
            }));
    }
    void reopen_later(member& m)
    {
        m.is_open = false;
        m.host.post_after(200ms, [this, &m, of = m.generation] {
            if (of == m.generation)
                reopen(m);
        });
    }

    perdure::replicated_options options_of(member& m)
    {
        auto o = m.options;
        o.self = m.id;
        o.joins = joins_ != 0 ? joins_ : m.joins;
        o.storage.accepts_changed_results = m.may_stop; // The other members must notice it.
        if (!keeps_lists_)
            o.members = addresses();
        std::erase_if(o.members, [&](auto const& other) { return other.id == m.id; });
        o.members.push_back(m.address());
        if (o.members.size() != options_.members.size())
            o.consensus.sizes = {}; // They must fit the list, and count only at the founding.
        if (!o.listen.empty())
            o.listen += text(':', m.port);
        if (o.connections)
            o.connections = std::make_shared<perdure::shared_connections>();
        if (o.memory)
            o.memory = std::make_shared<perdure::memory_budget>(memory_bytes(run_));
        renew_shared_log(o);
        o.storage.on_event = [this, &m, of = m.generation](perdure::durable_event const& e) {
            // The fallback to the live state would hide this fault.
            require(!e.detail.starts_with("the replay gives another"), "a replay differs; ", e);
            if (of == m.generation && e.kind == perdure::durable_event_kind::stopped)
                stopped(m, e);
        };
        return o;
    }
    void stopped(member& m, perdure::durable_event const& e)
    {
        note("  ", m.host.name, " stopped: ", e.cause);
        if (is_passing(e.cause))
            return reopen_later(m);
        m.is_open = false;
        // The group no longer holds back new forms for a member that it has removed.
        auto const is_outdated =
            e.cause == errc::unsupported_version &&
            std::ranges::count(m.status().members, m.id, &perdure::member_status::id) == 0;
        require(m.may_stop || is_set_back_ || is_outdated, "a member stops: ", e.cause, "; ",
                e.detail, statuses());
    }

    void program_fault(std::string name, std::function<void(member&)> const& act)
    {
        cluster_.fault(std::move(name), 2, [this, act](random_stream& random) {
            auto& m = any_member(random);
            m.host.at_any_step(random, [&m, act] {
                if (m.object)
                    act(m);
            });
        });
    }

    /// Each member starts with the list of members that it had on its first day.
    bool const keeps_lists_;
};

} // namespace search

#endif
