// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SUPPORT_DURABLE_WITH_HPP
#define PERDURE_TESTS_SUPPORT_DURABLE_WITH_HPP

#include <perdure/durable/detail/checked_options.hpp>
#include <perdure/durable/detail/log/disk_log.hpp>
#include <perdure/durable/detail/snapshots/snapshot_trials.hpp>
#include <perdure/durable/detail/snapshots/usual_snapshots.hpp>
#include <perdure/durable/detail/state_parts.hpp>
#include <perdure/durable/durable.hpp>

#include <cstddef>
#include <memory>
#include <string>
#include <utility>

/// A log that reports positions which are lower by lag(). It stands in for a bug.
class lagging_log : public perdure::detail::durable_wal<perdure::detail::any_world> {
public:
    using durable_wal::durable_wal;

    void open(std::weak_ptr<perdure::detail::log_listener> to, opened_function f) override
    {
        listener_ = std::make_shared<listener>(*this, std::move(to));
        durable_wal::open(listener_, std::move(f));
    }
    perdure::position next_position() const override
    {
        return durable_wal::next_position() - lag();
    }

private:
    struct listener final : perdure::detail::log_listener {
        listener(lagging_log const& l, std::weak_ptr<log_listener> t) : log(l), to(std::move(t)) {}
        void written(perdure::error_code ec, perdure::position first, std::size_t count) override
        {
            if (auto const owner = to.lock())
                owner->written(ec, ec ? first : first - log.lag(), count);
        }
        void postponed() override
        {
            if (auto const owner = to.lock())
                owner->postponed();
        }

        lagging_log const& log;
        std::weak_ptr<log_listener> to;
    };

    virtual perdure::position lag() const = 0;

    std::shared_ptr<listener> listener_;
};

/// The library's own store, as a base for durable_with.
struct own_snapshots : perdure::detail::usual_snapshots<perdure::detail::durable_codec> {
    own_snapshots(perdure::detail::any_world const& world, perdure::durable_options const& o,
                  perdure::detail::durable_codec const& codec)
        : usual_snapshots(
              perdure::detail::make_snapshot_engine(world, o.directory + "/snapshots", o.snapshots),
              codec)
    {
    }
};

/// A durable state whose log and store misbehave on purpose.
template <class State, class Command, class World, class Codec, class Log,
          class Snapshots = own_snapshots>
class durable_with : public perdure::basic_durable<State, Command, World, Codec> {
    using base = perdure::basic_durable<State, Command, World, Codec>;

public:
    durable_with(World const& world, perdure::durable_options options)
        : base(perdure::detail::durable_access::around<base>(
              make(perdure::detail::erase(world), perdure::detail::checked(std::move(options)))))
    {
    }

private:
    static auto make(perdure::detail::any_world const& world, perdure::durable_options options)
    {
        namespace detail = perdure::detail;
        detail::durable_codec codec{detail::types_of<State, Command, Codec>(), options.archive};
        codec.types.opens_sessions_late = true;
        auto const trials = detail::try_snapshots(options, codec, world.blocking_files());
        auto records = options.log;
        records.directory = options.directory + "/log";
        if (options.lost_ranges) { // As in make_durable_engine.
            records.mode = perdure::recovery_mode::salvage;
            records.verify_everything = true;
        }
        auto const make_records = [world](perdure::wal_options o) {
            return std::unique_ptr<detail::durable_wal<detail::any_world>>(
                new Log(world, std::move(o)));
        };
        auto const log = std::make_shared<detail::disk_log<detail::any_world>>(
            world, detail::disk_parts{make_records, std::move(records), options.lost_ranges});
        auto const snapshots = [world, codec](perdure::durable_options const& o) {
            return std::unique_ptr<detail::durable_snapshots>(new Snapshots(world, o, codec));
        };
        return detail::make_state_engine(world, std::move(options), codec, log, snapshots, trials,
                                         nullptr);
    }
};

#endif
