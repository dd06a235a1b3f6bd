// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_DETAIL_STANDBY_CORE_HPP
#define PERDURE_STANDBY_DETAIL_STANDBY_CORE_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/standby/detail/primary_link.hpp>
#include <perdure/standby/detail/record_follower.hpp>
#include <perdure/standby/detail/standby_callers.hpp>
#include <perdure/standby/detail/standby_catch_up.hpp>
#include <perdure/standby/detail/standby_disk.hpp>
#include <perdure/standby/detail/standby_engine.hpp>
#include <perdure/standby/detail/standby_epochs.hpp>
#include <perdure/standby/detail/standby_state.hpp>
#include <perdure/time.hpp>
#include <perdure/world/detail/driver.hpp>
#include <perdure/world/detail/explained.hpp>

#include <boost/asio/error.hpp>

#include <cstdint>
#include <memory>
#include <string>
#include <utility>

namespace perdure::detail {

/* The life of a standby, from opening until it is promoted or closed. The work is done by its members:
 *
 *     look at the disk -> open `state`, if there is one -> hello over `link` -> welcome -> `catch_up` -> `epochs` -> `follower`
 *                               ^                                                              |
 *                               |______________________ the files have changed ________________|
 *
 * Invariants:
 *   1. only a promotion that is under way completes;
 *   2. the newest epoch of a promoted standby is its own, and no record is on its way to its log.
 */
template <class World>
class standby_core final : public standby_engine, public driver<standby_core<World>, World> {
    using base = driver<standby_core, World>;

public:
    standby_core(World world, standby_options o, durable_types const& types)
        : base(std::move(world)), options(std::move(o)), state(*this, types), timer_(this->world_)
    {
    }

    asio::any_io_executor const& executor() const noexcept override { return this->executor_; }
    std::shared_ptr<state_engine> const& copy() const noexcept override { return state.engine(); }

    void open(waiting<standby_report> who) override
    {
        if (phase_ != phase::initial)
            return who->complete_all(has_ended() ? errc::closed : errc::already_open, {});
        phase_ = phase::open;
        callers.wait_for_opening(std::move(who));
        patience_ends_ = after(world().now(), options.patience);
        state.fix_directory();
        file_job(
            [directory = options.directory](any_files& files, error_code& ec) {
                return standby_disk::look(files, directory, ec);
            },
            [this](error_code ec, standby_disk::found const& f) {
                if (ec)
                    return fail(ec, options.directory);
                epochs.known = f.epochs;
                link.open(ec);
                if (ec)
                    return fail(ec, "listening at " + options.network.listen);
                tick();
                if (f.state)
                    open_state();
                else if (options.primary.empty() && options.network.listen.empty())
                    fail(asio::error::invalid_argument,
                         "standby_options::primary is empty, and there is no copy yet; where the "
                         "primary listens, such as 10.0.0.1:7001");
                else
                    greet();
            });
    }

    void promote(std::uint64_t number, waiting<primary_epoch> who) override
    {
        if (!follows() || !state.is_open())
            return who->complete_all(follows() ? errc::overloaded : errc::closed, {});
        phase_ = phase::promoting;
        leave();
        callers.wait_for_promotion(std::move(who));
        epochs.begin_own(number);
    }

    void reach(position at, waiting<> who) override
    {
        if (phase_ == phase::initial || has_ended())
            return who->complete_all(errc::closed);
        callers.wait_for(at, std::move(who));
        follower.answer_callers();
    }

    void close(waiting<> who) override
    {
        if (phase_ == phase::initial || has_ended())
            return who->complete_all(errc::closed);
        end(errc::closed);
        if (!state.is_open())
            return who->complete_all({});
        state.close([who](error_code ec) { who->complete_all(ec); });
    }

    standby_status status() const override
    {
        standby_status s;
        s.following = follows() && link.stage == standby_stage::following && !catch_up.copy() &&
                      link.silence() < options.silence_max;
        s.promoted = phase_ == phase::promoted;
        s.epoch = epochs.known.newest();
        s.last = s.promoted && state.engine()->log() ? state.last_logged() : state.last();
        s.last_epoch = epochs.known.of(s.last);
        if (auto const age = follower.age(); age && !s.promoted)
            s.age = *age;
        s.cause = cause;
        s.detail = detail_;
        s.aside = catch_up.aside();
        return s;
    }

    void abandon() override
    {
        end(asio::error::operation_aborted);
        state.engine()->abandon();
    }

    // -- for its members

    using base::file_job, base::on_loop;
    World const& world() const noexcept { return this->world_; }
    /// It is open, and is not being promoted.
    bool follows() const noexcept { return phase_ == phase::open; }
    bool is_promoting() const noexcept { return phase_ == phase::promoting; }
    bool has_ended() const noexcept { return phase_ == phase::closed; }

    void open_state()
    {
        link.stage = standby_stage::busy;
        state.open([this](error_code ec, durable_report const& report) {
            callers.report.state = report;
            if (ec == condition::corruption && callers.report.mended == 0)
                catch_up.examine(ec);
            else if (ec)
                not_opened(ec, report.detail);
            else
                greet();
        });
    }

    void greet()
    {
        if (!follows())
            return;
        catch_up.drop_copy();
        link.begin_session();
        // A hello says where the log ends. Otherwise the last append that is under way greets again.
        if (state.is_idle())
            link.greet(catch_up.hello());
    }

    void opened(bool caught_up) { callers.opened(caught_up, state.last(), catch_up.aside()); }

    /// What status() gives as the reason why it does not follow.
    void note(error_code ec, std::string detail)
    {
        cause = ec;
        detail_ = std::move(detail);
    }

    /// It stops following for good. Opening fails; a state that is open can still be read and promoted.
    void fail(error_code ec, std::string detail)
    {
        leave();
        note(ec, detail);
        failed_ = true;
        callers.report.detail = std::move(detail);
        callers.report.last = state.last();
        if (callers.is_opening()) // An error of the durable state explains itself.
            end(ec.has_location() ? ec : explained(ec, detail_));
    }

    /// If the disk is full, tick() starts over with what is there, until there is space.
    void not_written(error_code ec, std::string const& what)
    {
        if (ec != errc::no_space)
            return fail(ec, what);
        leave();
        link.stage = standby_stage::greeting;
        link.restart_silence();
        note(ec, what + " waits for space");
    }

    /// The same while the state is closed. It must be opened again first: a copy would replace commands that are not put aside yet.
    void not_opened(error_code ec, std::string const& what)
    {
        if (ec != errc::no_space || (callers.is_opening() && !catch_up.has_begun()))
            return fail(ec, what);
        opens_again_ = true;
        note(ec, what + " waits for space");
    }

    void promoted(error_code ec)
    {
        BOOST_ASSERT(is_promoting());
        auto const who = callers.take_promoter();
        if (ec) { // It may be promoted again, or follow, unless its state takes no more.
            phase_ = phase::open;
            if (state.broken())
                fail(state.broken(),
                     "record " + std::to_string(state.last() + 1) + " of the primary");
            else
                greet();
            tick();
            return who->complete_all(ec, {});
        }
        BOOST_ASSERT(epochs.known.newest().primary == options.self);
        BOOST_ASSERT(state.is_idle());
        phase_ = phase::promoted;
        link.close();
        timer_.cancel();
        state.engine()->follow(false);
        opened(false);
        who->complete_all({}, epochs.known.newest());
    }

    standby_options options;
    error_code cause; ///< See note().
    standby_state<World> state;
    standby_catch_up<World> catch_up{*this};
    standby_epochs<World> epochs{*this};
    primary_link<World> link{*this};
    record_follower<World> follower{*this};
    standby_callers callers;

private:
    enum class phase : std::uint8_t { initial, open, promoting, promoted, closed };

    /// Gives up what was under way with the primary.
    void leave()
    {
        link.end_session();
        catch_up.drop_copy();
    }

    void end(error_code why)
    {
        phase_ = phase::closed;
        leave();
        timer_.cancel();
        link.close();
        catch_up.drop_damaged_log();
        callers.end(why);
    }

    /// Starts over when the primary was silent for too long.
    void tick()
    {
        this->set(timer_, options.silence_max / 5, [this] {
            if (!follows())
                return;
            auto const silence = options.silence_max;
            if (state.is_open() && world().now() >= patience_ends_)
                opened(false);
            if (std::exchange(opens_again_, false))
                state.change_files([](any_files&, error_code&) {},
                                   [this](error_code) { open_state(); });
            if (link.stage == standby_stage::copying)
                catch_up.copy()->ask_again(silence);
            if (link.stage != standby_stage::busy && !failed_ &&
                link.silence() >= (link.stage == standby_stage::greeting ? silence / 5 : silence))
                greet();
            tick();
        });
    }

    phase phase_ = phase::initial;
    bool failed_ = false;      ///< It does not try again.
    bool opens_again_ = false; ///< See not_opened().
    std::string detail_;
    alarm<World> timer_;
    time_point patience_ends_{};
};

} // namespace perdure::detail

#endif
