// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_DETAIL_JOURNAL_DRIVER_HPP
#define PERDURE_WORKFLOW_DETAIL_JOURNAL_DRIVER_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/workflow/detail/ended_ids.hpp>
#include <perdure/workflow/detail/journal_store.hpp>
#include <perdure/workflow/detail/workflow_engine.hpp>
#include <perdure/workflow/detail/workflow_observer.hpp>
#include <perdure/workflow/detail/workflow_state.hpp>
#include <perdure/world/detail/driver.hpp>
#include <perdure/world/detail/run_on.hpp>

#include <boost/asio/error.hpp>

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Writes to the journals of workflows, and knows how workflows ended. workflow_core derives from it.
 *
 * Invariants:
 *   1. each command completes once;
 *   2. a result is reported only for a workflow that no longer lives.
 */
template <class World>
class journal_driver : public workflow_engine, public driver<journal_driver<World>, World> {
public:
    bool has_ended() const noexcept { return closing_; }
    asio::any_io_executor const& executor() const noexcept override { return home_->executor; }
    step_home const& home() const noexcept override { return *home_; }
    workflow_counters counters() const noexcept override { return observer_.counters(); }
    void provide(std::type_index type, void* service) override { home_->services[type] = service; }
    void add(workflow_function f) override { program_->functions.push_back(std::move(f)); }
    state_engine const* journals() const noexcept override
    {
        return journals_ ? &journals_->engine() : nullptr;
    }
    replicated_engine group() const override
    {
        if (!journals_)
            throw std::invalid_argument(
                "the workflows are closed, so no state can join their group");
        return journals_->group();
    }
    void keep(own_state_type t) override
    {
        for (auto const& own : home_->own_states)
            if (own.name == t.name || own.type == t.type)
                throw std::invalid_argument("workflows::keep: '" + t.name +
                                            "' or a state of its type is kept already");
        home_->own_states.push_back(std::move(t));
    }
    void const* own_state(std::type_index type) const override
    {
        for (auto const& own : home_->own_states)
            if (own.type == type && journals_)
                return journals_->state().own(own.name).value();
        throw std::logic_error("the workflows keep no state of type " + std::string(type.name()));
    }
    void when_current(std::function<void(error_code)> f) override
    {
        if (auto const ec = refusal())
            return f(ec);
        journals_->when_current(std::move(f));
    }
    void change(workflow_change what, changed_handler f) override
    {
        execute({.what = kind::change, .change = std::move(what)},
                [f](error_code ec, workflow_applied a) { f(ec, std::move(a.result)); });
    }

    void start(std::string id, void (*function)(), std::vector<std::byte> arguments,
               waiting<bool> who) override
    {
        auto journal = new_journal(function, arguments);
        if (!journal)
            return who->complete_all(asio::error::invalid_argument, false);
        if (ended_ids_.contains(id))
            return who->complete_all({}, false);
        execute({.what = kind::begin, .id = std::move(id), .journal = std::move(*journal)},
                [this, who](error_code ec, workflow_applied const& a) {
                    if (a.taken != 0)
                        observer_.count_start();
                    who->complete_all(ec, a.taken != 0);
                });
    }

    void tell(std::string id, workflow_entry what, waiting<bool> who) override
    {
        execute(entry(std::move(id), 0, std::move(what)), answer(who));
    }

    void give_up(std::string id, std::string const& step, waiting<bool> who) override
    {
        if (auto const ec = refusal())
            return who->complete_all(ec, false);
        if (auto const* const j = journal_of(id))
            for (auto const& tried : j->attempts)
                if (tried.name == step && !tried.error.empty()) {
                    auto c = entry(std::move(id), j->round,
                                   {.name = step,
                                    .number = tried.number,
                                    .failed = true,
                                    .error = tried.error});
                    c.epoch = state().epoch(); // In the name of whoever runs it.
                    return execute(std::move(c), answer(who));
                }
        who->complete_all({}, false);
    }

    void result(std::string id, waiting<workflow_result> who) override
    {
        if (!journals_)
            return who->complete_all(errc::closed, {});
        if (journals_->alone() || journal_of(id) || state().ended().contains(id))
            return wait_for_end(std::move(id), std::move(who));
        // Other members may know it already.
        journals_->when_current([weak = this->weak_from_this(), id, who](error_code ec) {
            if (auto const self = weak.lock(); !ec && self && self->journals_)
                self->wait_for_end(id, who);
            else
                who->complete_all(ec ? ec : errc::closed, {});
        });
    }

    void close(waiting<> who) override
    {
        if (!journals_ || closing_)
            return who->complete_all(errc::closed);
        if (runs_here_)
            execute({.what = kind::rest}, nothing);
        closing_ = true;
        stop_running();
        journals_->close([self = this->shared_from_this(), who](error_code ec) {
            self->abandon();
            who->complete_all(ec);
        });
    }

    void abandon() override
    {
        closing_ = true;
        stop_running();
        room_.cancel();
        without_room_.clear();
        journals_.reset();
        for (auto const& [id, who] : std::exchange(results_, {}))
            who->cancel_all();
    }

protected:
    using kind = workflow_command::kind;
    static constexpr auto nothing = [](auto const&...) {};

    /// `make_journals` gets the types of their state.
    template <class Make>
    journal_driver(World world, workflow_options options, Make const& make_journals)
        : driver<journal_driver, World>(std::move(world)),
          options_(std::move(options)),
          home_(program_->home)
    {
        home_->executor = this->executor_;
        journals_ = make_journals(types_of_workflows(program_));
    }

    /// Something is new in the journals.
    virtual void changed() = 0;
    /// What steps come to from now on counts for nothing, and they are done again by who runs the workflows next.
    virtual void stop_running() = 0;

    workflow_journals const& state() const { return journals_->state().journals; }
    /// Null if no workflow with this id lives.
    workflow_journal const* journal_of(std::string const& id) const
    {
        auto const at = state().living().find(id);
        return at == state().living().end() ? nullptr : &at->second;
    }

    std::int64_t wall_clock() const
    {
        using namespace std::chrono;
        return options_.wall_clock
                   ? options_.wall_clock()
                   : duration_cast<nanoseconds>(system_clock::now().time_since_epoch()).count();
    }

    /// Reads the clock only for a listener.
    void report(prepared_event const& e, workflow_event_kind what, std::string const& error = {})
    {
        observer_.report(e, what, e.event ? wall_clock() : 0, error);
    }

    /// Of a workflow that begins now; nothing if its function was not added.
    std::optional<workflow_journal> new_journal(void (*function)(),
                                                std::vector<std::byte> const& arguments) const
    {
        for (auto const& f : program_->functions)
            if (f.address == function)
                return workflow_journal{.function = f.name,
                                        .version = f.version,
                                        .seed = this->world_.entropy(),
                                        .begun = wall_clock(),
                                        .arguments = arguments};
        return std::nullopt;
    }

    /// What happens to a workflow now.
    workflow_command entry(std::string id, std::uint32_t round, workflow_entry e) const
    {
        e.time = wall_clock();
        return {.id = std::move(id), .entry = std::move(e), .round = round};
    }

    /// f(error_code, workflow_applied)
    template <class F>
    void execute(workflow_command&& c, F f)
    {
        auto self = this->shared_from_this();
        if (auto const ec = closing_ ? error_code(errc::closed) : refusal())
            return run_on(executor(), [self, f, ec]() mutable { f(ec, workflow_applied()); });
        if (c.epoch == 0)
            c.epoch = home_->epoch;
        journals_->execute(std::move(c), [self, f](error_code ec, workflow_applied a) mutable {
            self->changed();
            if (self->is_fatal(ec))
                self->stop(ec);
            f(ec, ec ? workflow_applied() : std::move(a));
        });
    }

    /// As execute, for what workflows did. If too much waits for the group, it is given again later: else its step would run again.
    void deliver(workflow_command&& c, std::function<void(error_code, workflow_applied const&)> f)
    {
        if (c.epoch == 0)
            c.epoch = home_->epoch;
        if (c.what == kind::end && journals_) // Anew each time, since others end meanwhile.
            c.kept = state().order().size() + ending_ - ended_ids_.written(state().order());
        if (!journals_ || journals_->alone())
            return execute(std::move(c), std::move(f));
        auto const copy = std::make_shared<workflow_command>(c);
        execute(std::move(c), [this, copy, f](error_code ec, workflow_applied const& a) {
            if (ec != errc::overloaded || closing_)
                return f(ec, a);
            without_room_.push_back([this, copy, f] { deliver(std::move(*copy), f); });
            if (without_room_.size() == 1)
                this->set(room_, std::chrono::milliseconds(50), [this] {
                    for (auto const& again : std::exchange(without_room_, {}))
                        again();
                });
        });
    }

    /// Writes down what a workflow did, and calls `done(workflow_applied)` or `too_large()`.
    template <class Done, class TooLarge>
    void write(workflow_command&& c, Done done, TooLarge too_large)
    {
        deliver(std::move(c),
                [this, done, too_large](error_code ec, workflow_applied const& a) mutable {
                    if (!ec)
                        done(a);
                    else
                        not_written(ec, too_large);
                });
    }

    /// The same for its end. The state forgets those of which the id is written down.
    template <class Done, class TooLarge>
    void write_end(workflow_command&& c, Done done, TooLarge too_large)
    {
        ++ending_;
        deliver(std::move(c),
                [this, done, too_large](error_code ec, workflow_applied const& a) mutable {
                    BOOST_ASSERT(ending_ != 0);
                    --ending_;
                    if (a.taken != 0)
                        done();
                    if (ec)
                        not_written(ec, too_large);
                    write_ids();
                });
    }

    /// What a workflow did may not be in its journal. In a group nobody knows: so all go on from their journals, in a new epoch that what is still on its way does not have.
    template <class TooLarge>
    void not_written(error_code ec, TooLarge too_large)
    {
        if (is_too_large(ec))
            too_large();
        else if (journals_ && !journals_->alone())
            stop_running();
    }

    /// The journals take no more commands: their opening, log or state has failed, or their group is being closed or was destroyed.
    void stop(error_code ec)
    {
        if (ec == errc::closed && runs_here_)
            execute({.what = kind::rest}, nothing);
        stopped_by_ = ec;
        stop_running();
        for (auto const& [id, who] : std::exchange(results_, {}))
            who->complete_all(ec, {});
    }

    /// A workflow has ended.
    void tell_result(std::string const& id)
    {
        BOOST_ASSERT(journals_);
        PERDURE_COSTLY_ASSERT(!journal_of(id));
        auto const end = state().ended().find(id);
        while (auto const who = results_.extract(id))
            if (end == state().ended().end())
                who.mapped()->complete_all(errc::result_forgotten, {});
            else
                who.mapped()->complete_all({}, workflow_result(end->second));
    }

    /// A caller may have begun to wait for a workflow whose end was not replayed yet.
    void tell_replayed_results()
    {
        for (auto const& [id, who] : std::exchange(results_, {}))
            wait_for_end(id, who);
    }

    workflow_options options_;
    std::shared_ptr<workflow_program> program_ = std::make_shared<workflow_program>();
    std::shared_ptr<step_home> home_;
    std::unique_ptr<journal_store> journals_;
    std::multimap<std::string, waiting<workflow_result>> results_; ///< Who waits for them.
    ended_ids ended_ids_;
    workflow_observer observer_{options_.on_event};
    error_code stopped_by_;  ///< See stop.
    bool runs_here_ = false; ///< This process runs the workflows.

private:
    static bool is_too_large(error_code ec) noexcept
    {
        return ec == errc::too_large || ec == errc::record_too_large;
    }
    /// Whether this error of a command stops the workflows until the next opening. A group reports its own failure, through on_change.
    bool is_fatal(error_code ec) const
    {
        return ec && !is_too_large(ec) && ec != errc::closed && !closing_ && !stopped_by_ &&
               journals_->alone();
    }
    /// Why a call cannot reach the journals. A group refuses calls itself.
    error_code refusal() const
    {
        if (!journals_)
            return errc::closed;
        return journals_->alone() ? stopped_by_ : error_code();
    }

    void wait_for_end(std::string id, waiting<workflow_result> who)
    {
        bool const lives = journal_of(id) != nullptr;
        // Even for an unknown id, because a start that failed may be on disk.
        if (stopped_by_ && !state().ended().contains(id))
            return who->complete_all(stopped_by_, {});
        auto const at = results_.emplace(std::move(id), std::move(who));
        if (!lives)
            tell_result(std::string(at->first));
    }

    /// Says whether a command had an effect.
    static auto answer(waiting<bool> const& who)
    {
        return [who](error_code ec, workflow_applied const& a) {
            who->complete_all(ec, a.taken != 0);
        };
    }

    void write_ids()
    {
        workflow_command c;
        if (!journals_ || !runs_here_ || writes_ids_ ||
            !ended_ids_.next(c, journal_of(ended_ids::journal_id()), state().order(),
                             options_.results_kept, options_.ids_kept))
            return;
        writes_ids_ = true;
        execute(std::move(c), [this](error_code ec, workflow_applied const&) {
            BOOST_ASSERT(writes_ids_);
            writes_ids_ = false;
            if (is_too_large(ec))
                ended_ids_.write_fewer();
        });
    }

    std::uint64_t ending_ = 0; ///< Ends that are on their way to the journals.
    bool writes_ids_ = false;  ///< Likewise.
    bool closing_ = false;
    std::vector<std::function<void()>> without_room_; ///< See deliver.
    alarm<World> room_{this->world_};
};

} // namespace perdure::detail

#endif
