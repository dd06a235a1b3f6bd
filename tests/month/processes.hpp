// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_MONTH_PROCESSES_HPP
#define PERDURE_TESTS_MONTH_PROCESSES_HPP

#include "month/recipe.hpp"
#include <perdure/replicated.hpp>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/use_awaitable.hpp>

#include <exception>
#include <map>
#include <memory>
#include <string>
#include <utility>

namespace month {

namespace asio = boost::asio;
using asio::use_awaitable;
using task = asio::awaitable<void>;

/// The surroundings of one process. Its model is a global variable, because each cell forks.
struct place {
    cell& here;
    world w;
    unsigned self = 1;
    bool const& is_away; ///< Whether an outage lasts.
    unsigned version = 1;
};

/// A recipe's program, in coroutines as the examples have it. A kill destroys them.
struct process : place {
    explicit process(place const& p) : place(p) {}
    virtual ~process() = default;

    virtual task open() = 0;
    /// Throws a system_error if the call fails. Its caller then repeats the same request.
    virtual task serve(request) = 0;
    virtual task check() = 0;
    virtual task close() { co_return; }
    virtual std::string problems() = 0;
    virtual unsigned leader() { return 0; }
    /// The process that must serve the request; 0: none can.
    virtual unsigned route(request) { return self; }

    task sleep(duration time) const
    {
        world::timer timer(w);
        timer.expires_after(time);
        co_await timer.async_wait(use_awaitable);
    }
    void spawn(task work) const
    {
        asio::co_spawn(w.get_executor(), std::move(work), [](std::exception_ptr const& e) {
            if (e)
                std::rethrow_exception(e);
        });
    }
    std::string text_of(request r) const
    {
        auto text = std::to_string(r.id);
        text.resize(here.given.command_bytes, ' ');
        return text;
    }
    perdure::replicated_options group(std::string const& port) const
    {
        perdure::replicated_options o{
            .directory = port,
            .self = self,
            .members = {{1, "10.0.0.1:" + port}, {2, "10.0.0.2:" + port}, {3, "10.0.0.3:" + port}},
            .storage = here.storage()};
        o.consensus.bytes_kept = here.given.cycle_bytes() / 4; // As with the defaults.
        return o;
    }
    /// Replaces a retention of a million ids. It fills early, but outlasts the calls of any day.
    unsigned ids_kept() const
    {
        auto const days = here.given.event == routine::outage ? 6U : 2U;
        return days * here.given.calls + here.given.burst + 1;
    }

    bool is_open = false;
};

/// Runs a program on one machine, or on three, of which an outage takes the last ones.
class processes : public recipe {
public:
    using program = std::shared_ptr<process> (*)(place const&);
    processes(cell& c, unsigned count, program main) : cell_(c), count_(count), main_(main) {}

    void start() override
    {
        for (unsigned id = 1; id <= count_; ++id)
            cell_.machines.add(std::to_string(id), [this, id](world const& w) {
                auto made = main_({cell_, w, id, is_away_, version_});
                made->spawn(then_set(made->open(), made->is_open));
                all_[id] = made;
                return made;
            });
        if (is_away_)
            set_away(true);
    }
    bool is_ready() override { return serving(1) && (count_ == 1 || (serving(2) && serving(3))); }
    void call(request fresh, reply done) override
    {
        auto const r = unanswered_.try_emplace(fresh.caller, fresh).first->second;
        auto* const entrance = serving(1 + static_cast<unsigned>(fresh.id % count_));
        if (auto* const p = entrance ? serving(entrance->route(r)) : nullptr)
            p->spawn(answer(*p, r, std::move(done)));
    }
    void check() override
    {
        for (unsigned id = 1; id <= count_; ++id)
            run("a check", id, &process::check);
    }
    std::string problems() override
    {
        std::string all;
        for (auto const& [id, p] : all_)
            all += p.expired() ? "" : p.lock()->problems();
        return all;
    }
    unsigned leader() override { return serving(1)->leader(); }
    void restart() override
    {
        for (unsigned id = 1; id <= count_; ++id) {
            run("closing", id, &process::close);
            cell_.machines.restart(std::to_string(id));
            cell_.await("a restart", [&] { return is_ready() && problems().empty(); });
        }
    }
    void kill() override { cell_.machines.restart(std::to_string(1 + kills_++ % count_)); }
    void deploy() override
    {
        for (unsigned const version : {2U, 1U}) {
            version_ = version;
            restart();
            cell_.machines.run_for(2s); // Callers return after a second.
        }
    }
    void set_away(bool is_away) override
    {
        is_away_ = is_away;
        for (auto const id : cell_.given.members_away)
            if (all_.contains(id))
                is_away ? cell_.machines.crash(std::to_string(id))
                        : cell_.machines.restart(std::to_string(id));
    }

private:
    static task then_set(task work, bool& is_done)
    {
        co_await std::move(work);
        is_done = true;
    }
    task answer(process& p, request r, reply done)
    {
        try {
            co_await p.serve(r);
            unanswered_.erase(r.caller);
            done({});
        } catch (boost::system::system_error const& e) {
            done(e.code());
        }
    }
    process* serving(unsigned id) const
    {
        auto const p = id == 0 ? nullptr : all_.at(id).lock();
        return p && p->is_open ? p.get() : nullptr;
    }
    void run(char const* what, unsigned id, task (process::*work)())
    {
        bool is_done = false;
        serving(id)->spawn(then_set((serving(id)->*work)(), is_done));
        cell_.await(what, [&] { return is_done; });
    }

    cell& cell_;
    unsigned count_ = 1, version_ = 1, kills_ = 0;
    program main_ = nullptr;
    bool is_away_ = false;
    std::map<unsigned, std::weak_ptr<process>> all_;
    std::map<unsigned, request> unanswered_; ///< By caller.
};

/// A deployment replaces `Process` with `Next`.
template <class Process, unsigned Count, class Next = Process>
std::unique_ptr<recipe> on_machines(cell& c)
{
    return std::make_unique<processes>(c, Count, [](place const& p) -> std::shared_ptr<process> {
        if (p.version == 2)
            return std::make_shared<Next>(p);
        return std::make_shared<Process>(p);
    });
}

inline constexpr omission no_versions{
    "deployment", "it stores none of the user's types, so a deployment is a restart"};
inline constexpr omission as_states{"tight_volume", "the rows of states cover it"};

} // namespace month

#endif
