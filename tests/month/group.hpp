// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_MONTH_GROUP_HPP
#define PERDURE_TESTS_MONTH_GROUP_HPP

#include "month/counters.hpp"
#include <perdure/replicated.hpp>

#include <algorithm>
#include <array>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace month {

using perdure::member_id;

/// Each of three members keeps the digests of at least 8192 results: see docs/tuning.md.
/// Eight calls are nine commands.
inline constexpr unsigned digest_bytes = 3 * 29;

inline bool can_spare_any(perdure::replicated_status const& s)
{
    return std::ranges::count(s.members, true, &perdure::member_status::can_stop) == 3;
}

/// Three members, and two clients that the callers share. A derived class supplies the members.
class group_recipe : public counting_recipe {
public:
    using counting_recipe::counting_recipe;

    void start() override
    {
        for (auto const id : ids)
            listed_.push_back({id, machines_.address(name(id)).to_string() + ":7001"});
        for (auto const id : ids)
            add_member(id);
        if (is_away_)
            machines_.kill(name(3));
        for (auto const* const machine : {"client 1", "client 2"})
            machines_.add(machine, [this](world const& w) {
                perdure::replicated_client_options const o{.members = listed_};
                clients_.push_back(std::make_unique<client>(w, o));
            });
    }
    bool is_ready() override { return can_stop(1) && can_stop(2) && can_stop(3); }
    void call(request r, reply done) override
    {
        count(*clients_[r.caller % 2], r, std::move(done));
    }
    void check() override
    {
        complete("a query", [&](completion const& done) {
            clients_[0]->async_query (&counters::all)(
                [this, done](error_code ec, counts const& found) {
                    if (!ec)
                        compare("the group", found);
                    done(ec);
                });
        });
    }
    std::string problems() override
    {
        std::string all;
        for (auto const id : ids)
            if (auto const own = machines_.is_up(name(id)) ? problems_of(id) : ""; !own.empty())
                all += name(id) + ": " + own;
        return all;
    }
    void restart() override
    {
        for (auto const id : ids)
            replace(id);
    }
    void kill() override { machines_.restart(name(1 + kills_++ % 3)); }
    void set_away(bool is_away) override
    {
        is_away_ = is_away;
        for (auto const id : cell_.given.members_away)
            if (id <= listed_.size())
                is_away ? machines_.crash(name(id)) : machines_.restart(name(id));
    }

protected:
    static constexpr std::array<member_id, 3> ids{1, 2, 3};
    static std::string name(member_id id) { return "member " + std::to_string(id); }

    virtual void add_member(member_id) = 0;
    virtual bool can_stop(member_id) = 0;
    virtual std::string problems_of(member_id) = 0;
    virtual void close(member_id) = 0;

    perdure::replicated_options options_of(member_id id) const
    {
        perdure::replicated_options o{
            .directory = "state", .self = id, .members = listed_, .storage = cell_.storage()};
        o.consensus.bytes_kept = cell_.given.cycle_bytes() / 4; // As with the defaults.
        return o;
    }
    void execute(std::string const& command)
    {
        complete("a command", [&](completion const& done) {
            clients_[0]->async_execute(command,
                                       result_handler([done](error_code ec, long) { done(ec); }));
        });
    }
    /// One step of docs/upgrading.md.
    void replace(member_id id)
    {
        cell_.await("can_stop", [&] { return is_ready(); });
        close(id);
        machines_.restart(name(id));
    }

private:
    using client = perdure::basic_replicated_client<counters, std::string, world>;

    std::vector<perdure::member_address> listed_;
    std::vector<std::unique_ptr<client>> clients_;
    bool is_away_ = false;
    member_id kills_ = 0;
};

} // namespace month

#endif
