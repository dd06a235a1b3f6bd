// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_STORE_MAKE_SNAPSHOT_ENGINE_HPP
#define PERDURE_SNAPSHOT_DETAIL_STORE_MAKE_SNAPSHOT_ENGINE_HPP

#include <perdure/detail/new_shared.hpp>
#include <perdure/detail/shared_function.hpp>
#include <perdure/snapshot/detail/store/guarded_trial.hpp>
#include <perdure/snapshot/detail/store/load_operation.hpp>
#include <perdure/snapshot/detail/store/save_operation.hpp>
#include <perdure/snapshot/detail/store/sliced_save.hpp>
#include <perdure/snapshot/detail/store/snapshot_engine.hpp>
#include <perdure/snapshot/detail/store/store_state.hpp>
#include <perdure/snapshot/detail/store/streamed_save.hpp>

#include <boost/assert.hpp>

#include <cstdint>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

template <class World, class Backend>
class stored_snapshots : public snapshot_engine {
protected:
    using state = store_state<World, Backend>;

public:
    stored_snapshots(World const& world, Backend backend, snapshot_options options)
        : executor_(world.get_executor()),
          state_(new_shared<state>(
              world, snapshot_catalogue<Backend>(std::move(backend), std::move(options))))
    {
    }

    ~stored_snapshots() override
    {
        if (state_.use_count() == 1)
            return;
        try {
            state_->close(nullptr);
        } catch (...) { // The last operation releases the lock.
        }
    }

    asio::any_io_executor const& executor() const noexcept override { return executor_; }
    void cancel_all() override { state_->cancel_all(); }

    void share_nothing() override { state_->shares_nothing = true; }
    class_versions const* written_versions() const noexcept override
    {
        return state_->inventory().held->for_saving();
    }
    std::function<void(byte_source&)> trial(std::function<void(byte_source&)> usual) const override
    {
        if (auto const& own = state_->catalogue.options().trial_load; own || !usual)
            return own;
        return [s = state_.get(), usual = std::move(usual)](byte_source& source) {
            auto* const members = context_of(source).original;
            members->skip_trial(guarded_trial(usual, source, s->world.blocking_files()));
        };
    }
    std::shared_ptr<snapshot_save> save(snapshot_value const& value,
                                        std::function<void(byte_source&)> load) override
    {
        auto op = new_shared<save_operation<state>>(state_, state_->catalogue.options().trial_load);
        op->encode(value);
        op->prepare_trial(trial(std::move(load)));
        return op;
    }
    std::shared_ptr<snapshot_save> save(std::vector<std::unique_ptr<slice_source>> sources,
                                        slice_options options,
                                        std::optional<asio::any_io_executor> elsewhere) override
    {
        return new_shared<sliced_save<state>>(state_, std::move(sources), options,
                                              std::move(elsewhere));
    }
    std::shared_ptr<snapshot_load> load(std::shared_ptr<snapshot_loader> loader,
                                        std::optional<asio::any_io_executor> elsewhere) override
    {
        return loading([s = state_.get(), loader = std::move(loader),
                        elsewhere = std::move(elsewhere)](snapshot_info& info,
                                                          snapshot_report& report, error_code& ec) {
            info = load_alone(*s, *loader, elsewhere, report, ec);
        });
    }

    std::shared_ptr<snapshot_load> load_for_log(std::shared_ptr<snapshot_loader> loader,
                                                std::uint64_t log_start) override
    {
        state_->has_log = true;
        return loading([s = state_.get(), loader = std::move(loader),
                        log_start](snapshot_info& info, snapshot_report& report, error_code& ec) {
            auto& choice = s->choice.emplace(s->inventory(), log_start);
            info =
                load_chosen(choice, s->inventory(), *loader, {}, s->world.lets_threads_wait(), ec);
            report = choice.report();
        });
    }
    std::shared_ptr<snapshot_load> settle() override
    {
        return loading([s = state_.get()](snapshot_info&, snapshot_report& report, error_code&) {
            if (s->choice)
                report = s->choice->settle();
        });
    }
    std::shared_ptr<snapshot_save> stream(shared_function<void(byte_sink&)> encode,
                                          shared_function<void()> encoded) override
    {
        return new_shared<streamed_save<state>>(state_, std::move(encode), std::move(encoded));
    }
    std::optional<std::vector<std::uint64_t>> kept() const override { return state_->kept; }
    kept_keys const& keys() const override { return state_->keys; }
    snapshot_read_function reader() const override
    {
        if constexpr (!state::reads_beside)
            return nullptr;
        else
            return [s = state_](std::uint64_t id, auto const& load, error_code& ec) {
                return s->catalogue.trial(id, load, ec);
            };
    }
    void drop_older(shared_function<void(bool)> done) override
    {
        auto const left = new_shared<std::pair<typename state::positions, kept_keys>>();
        // A save in flight may have a pack to which no snapshot refers yet.
        state_->run(
            state_->world,
            [s = state_.get(), left, is_idle = state_->idle()](error_code&) {
                if (is_idle && s->inventory().drop_older())
                    *left = {s->inventory().kept(), s->inventory().keys()};
            },
            [s = state_, left, done = std::move(done)](error_code) {
                if (left->first) {
                    s->kept = left->first;
                    s->keys = left->second;
                }
                done(left->first.has_value());
            });
    }
    void close(shared_function<void()> done) override { state_->close(std::move(done)); }

    snapshot_info load_newest(snapshot_loader& loader, snapshot_report& report,
                              error_code& ec) override
    {
        auto const held = hold();
        return open(ec) ? load_alone(*state_, loader, {}, report, ec) : snapshot_info();
    }
    std::vector<std::uint64_t> ids(error_code& ec) override
    {
        auto const held = hold();
        return open(ec) ? state_->catalogue.ids(ec) : std::vector<std::uint64_t>();
    }
    snapshot_content read(std::uint64_t id, error_code& ec) override
    {
        auto const held = hold();
        return open(ec) ? state_->catalogue.read(id, ec) : snapshot_content();
    }
    void put_aside(std::uint64_t id, error_code& ec) override
    {
        auto const held = hold();
        if (open(ec))
            state_->catalogue.put_aside(id, ec);
    }
    snapshot_counters counters() const override
    {
        auto const held = hold();
        return state_->catalogue.counters();
    }

protected:
    std::shared_ptr<state> const& shared() const noexcept { return state_; }

private:
    /// For a store without a log.
    static snapshot_info load_alone(state& s, snapshot_loader& loader,
                                    std::optional<asio::any_io_executor> const& elsewhere,
                                    snapshot_report& report, error_code& ec)
    {
        snapshot_choice<Backend> choice(s.inventory(), std::nullopt);
        auto info =
            load_chosen(choice, s.inventory(), loader, elsewhere, s.world.lets_threads_wait(), ec);
        report = choice.conclude(ec);
        return info;
    }

    std::shared_ptr<snapshot_load> loading(typename load_operation<state>::job work) const
    {
        return new_shared<load_operation<state>>(state_, std::move(work));
    }

    /// For blocking functions. A cancelled operation's file job may outlast its handler.
    [[nodiscard]] auto hold() const
    {
        error_code released; // Never: an owner that closes the store makes no such calls.
        return state_->lock(released);
    }
    bool open(error_code& ec) const
    {
        state_->open(state_->predecessors(), ec);
        return !ec;
    }

    asio::any_io_executor executor_;
    std::shared_ptr<state> state_;
};

template <class World, snapshot_backend Backend>
std::shared_ptr<snapshot_engine> make_snapshot_engine(World const& world, Backend backend,
                                                      snapshot_options options)
{
    return new_shared<stored_snapshots<World, Backend>>(world, std::move(backend),
                                                        std::move(options));
}

template <class World>
std::shared_ptr<snapshot_engine> make_snapshot_engine(World const& world, std::string directory,
                                                      snapshot_options options)
{
    if (directory.empty())
        throw std::invalid_argument(
            "snapshot_store: the directory is empty; name a directory for the snapshots");
    return make_snapshot_engine(
        world, directory_backend(world.blocking_files(), std::move(directory)), std::move(options));
}

#if !PERDURE_SNAPSHOT_BODIES // Snapshots in a directory were compiled elsewhere; those on other back ends are not.
extern template std::shared_ptr<snapshot_engine> make_snapshot_engine(any_world const&, std::string,
                                                                      snapshot_options);
#endif

} // namespace perdure::detail

#endif
