// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The row of a group with clients: docs/replicated.md and docs/upgrading.md.

#include "month/group.hpp"

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>

namespace month::group {

/// The new program. Its effect must never show, because one member stays old.
struct next_counters : counters {
    using wrapped_state = counters; // A real program would keep the name.
    static constexpr int apply_version = 2;
    long apply(std::string const& command, std::uint8_t version = apply_version)
    {
        return version == 1 ? counters::apply(command) : 0;
    }
};

class in_memory : public group_recipe {
public:
    using group_recipe::group_recipe;

    void check() override
    {
        group_recipe::check();
        cell_.await("equal members", [&] {
            return members_[1].values() == members_[2].values() &&
                   members_[2].values() == members_[3].values();
        });
        compare("each member", members_[1].values());
    }
    unsigned leader() override { return members_[1].status().leader; }
    void deploy() override
    {
        for (bool const is_new : {true, false}) {
            starts_new_program_ = is_new;
            replace(3);
            replace(2);
        }
    }

private:
    /// A process of either program. The functions are empty until it is open.
    struct member {
        std::function<perdure::replicated_status()> status{};
        std::function<std::string()> problems{};
        std::function<counts()> values{};
        std::function<void(completion)> close{};
    };

    template <class State>
    std::shared_ptr<void> run(world const& w, member_id id)
    {
        auto made = std::make_shared<perdure::basic_replicated<State, std::string, world>>(
            w, options_of(id));
        members_[id] = {};
        made->async_open(when_open([this, id, m = made.get()] {
            members_[id] = {[m] { return m->status(); }, [m] { return describe(m->problems()); },
                            [m] { return m->state().values; },
                            [m](completion done) { m->async_close(std::move(done)); }};
        }));
        return made;
    }
    void add_member(member_id id) override
    {
        machines_.add(name(id), [this, id](world const& w) {
            return starts_new_program_ ? run<next_counters>(w, id) : run<counters>(w, id);
        });
    }
    bool can_stop(member_id id) override
    {
        return members_[id].status && can_spare_any(members_[id].status());
    }
    std::string problems_of(member_id id) override
    {
        return members_[id].problems ? members_[id].problems() : "";
    }
    void close(member_id id) override { complete("closing", members_[id].close); }

    std::map<member_id, member> members_;
    bool starts_new_program_ = false;
};

bool const has_row = add_row({.name = "group",
                              .make = make<in_memory>,
                              .day = 10s,
                              .hour = 1min,
                              .minute = 200ms,
                              .snapshots_min = 6,
                              .cached_per_call = digest_bytes,
                              .noise_cycles = 3, // Each member has its own cycle.
                              .cause = "member_unreachable",
                              .has_group = true,
                              .serves_in_outage = true,
                              .hides_faults = true,
                              .in_ci = "kill deployment outage lost_majority"});

} // namespace month::group
