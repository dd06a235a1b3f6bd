// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_MEMORY_STORAGE_HPP
#define PERDURE_DURABLE_DETAIL_MEMORY_STORAGE_HPP

#include <perdure/detail/new_shared.hpp>
#include <perdure/durable/detail/snapshots/encoded_image.hpp>
#include <perdure/durable/detail/state_parts.hpp>
#include <perdure/durable/detail/state_storage.hpp>

#include <string>
#include <utility>

namespace perdure::detail {

/// Keeps a state in the engine's applied_state, and applies its commands on the loop. It saves the
/// state in the way that its type offers: from a view, in slices while it changes, or whole.
template <class Types>
class memory_storage final : public state_storage {
public:
    void resume(durable_image* image, position next, done_function done) override
    {
        if (image)
            state().load(std::move(*image), next);
        done({});
    }

    error_code replay(decided_command const& c) override
    {
        auto& command = parts().command_for(c.record);
        bool const was_whole = state().whole();
        error_code refused;
        auto const result = parts().recovery.replay(command, c.at, c.record, refused);
        if (!refused && !skip_record_of(c.record))
            parts().report_result(c.at, command, was_whole ? result : errc::result_forgotten, true);
        return refused;
    }

    std::size_t clients() const noexcept override { return state().clients(); }
    key_usage keys() const override { return state().keys(); }
    void add_problems(std::vector<health_problem>& all) const override
    {
        if (auto const& d = state().results().suspected())
            all.push_back({.kind = problem_kind::results_changed,
                           .text = "has replayed commands " + std::to_string(d->after + 1) +
                                   " to " + std::to_string(d->up_to) +
                                   " with other results than the log shows",
                           .remedy = "if only their type or an unsaved member differs, take a "
                                     "snapshot; otherwise stop, and keep the old effect in apply"});
    }
    bool awaits_session(client_command const& c) const override
    {
        return !state().is_lent() && state().awaits_session(c); // See applied_state::may_lend.
    }
    bool recall(any_command& command, client_command const& from, error_code& ec) override
    {
        if (state().accepts(from))
            return false;
        state().apply(command, from, 0, ec);
        return true;
    }

    void decided(std::span<decided_command const> batch) override
    {
        if (batch.empty())
            return;
        host.core->on_decided(batch);
        host.core->on_turn(); // A backlog must shrink even if each turn of the loop brings a batch.
        host.step();
        if (parts().log)
            host.core->keep_inbox();
    }

    std::exception_ptr apply(decided_command const& c, any_command* own) override
    {
        auto const& request = host.core->request();
        bool const is_command = own || !c.record.empty();
        error_code ec;
        if (own && c.record.empty())
            state().apply(*own, request.from, c.at, ec, request.opens_session);
        else
            apply_record(c, own, ec);
        if (own)
            own->conclude(ec);
        return is_command && !host.core->halted() ? state().thrown() : nullptr;
    }

    snapshot_kind usual_snapshot() const noexcept override
    {
        if (!parts().codec.types.new_slices)
            return snapshot_kind::paused;
        return parts().codec.types.slices_own_a_view ? snapshot_kind::view : snapshot_kind::slices;
    }

    void save(durable_snapshots& to, durable_image image, bool may_be_ahead, bool is_large,
              durable_snapshots::saved_function done) override
    {
        throw_if_broken(state().rebuilds());
        auto const kind = usual_snapshot();
        if (kind == snapshot_kind::view || (kind == snapshot_kind::slices && may_be_ahead))
            save_in_slices(to, std::move(image), done);
        else if (!is_large)
            to.save(image, std::move(done));
        else if (!save_keys_apart(to, image, done))
            save_apart(to, image, done);
    }

    void install(durable_image&& fetched, position at,
                 shared_function<void()> const& replacing) override
    {
        host.owner->when_applied(
            [this, image = std::move(fetched), at, replacing](error_code) mutable {
                replacing();
                state().load(std::move(image), at + 1);
                parts().restart_comparison(at);
                host.core->on_progress(state().reached(), state().whole());
            });
    }

private:
    applied_state<Types>& state() const noexcept { return parts().state; }

    /// No snapshot may have a half changed state. Slices ask before each step, and the state
    /// may have been rebuilt since their last one.
    void throw_if_broken(std::uint64_t rebuilds) const
    {
        if (state().broken() || state().rebuilds() != rebuilds)
            throw boost::system::system_error(make_error_code(errc::apply_threw));
    }

    /// Applies a command from its bytes, as all other copies do.
    void apply_record(decided_command const& c, any_command* own, error_code& ec)
    {
        bool const was_whole = state().whole();
        if (c.record.empty()) {
            state().skip(c.at);
        } else {
            auto& command = own ? *own : parts().command_for(c.record);
            char const* reason = "";
            error_code refused;
            state().apply_record(command, c.at, c.record, ec, reason, refused);
            if (refused) {
                if (state().results().find_difference(c.at, c.record))
                    parts().recovery.refuse(c.at, reason);
                parts().halt_at(c, ec = refused, reason);
            } else if (!state().broken() && !skip_record_of(c.record)) {
                parts().report_result(c.at, command, ec, was_whole);
            }
        }
        if (!was_whole)
            parts().restart_comparison(state().reached());
    }

    void save_in_slices(durable_snapshots& to, durable_image image,
                        durable_snapshots::saved_function const& done)
    {
        auto const& options = parts().options;
        auto const& types = parts().codec.types;
        auto const next = image.complete;
        std::unique_ptr<state_slices> slices(types.new_slices(state().value()));
        durable_slices::end_function at_end;
        if (!types.slices_own_a_view) // The generator refers to the state.
            at_end = [this, runner = parts().lifetime.lock(), rebuilds = state().rebuilds()] {
                throw_if_broken(rebuilds);
                return std::pair(state().reached() + 1, &state().sessions());
            };
        to.save(durable_slices(std::move(image), types, options.archive, std::move(slices),
                               std::move(at_end)),
                next, options.slices,
                types.slices_own_a_view ? options.snapshot_executor : asio::any_io_executor(),
                done);
    }

    /// Returns false unless the snapshot is large only because of its idempotency keys.
    bool save_keys_apart(durable_snapshots& to, durable_image const& image,
                         durable_snapshots::saved_function const& done)
    {
        if (image.sessions.keys().saved_bytes() < 1 << 20)
            return false;
        auto const encoded = new_shared<encoded_image>();
        if (!encoded->encode(parts().codec, image))
            return false;
        to.save_encoded(
            image.complete, [encoded](byte_sink& sink) { encoded->write(sink); }, done);
        return true;
    }

    /// A large state is encoded beside the loop. Commands pause meanwhile, but the loop does not.
    void save_apart(durable_snapshots& to, durable_image const& image,
                    durable_snapshots::saved_function const& done)
    {
        auto const resume = [this, runner = parts().lifetime.lock(),
                             resumed = new_shared<bool>(false)] {
            if (!std::exchange(*resumed, true)) {
                host.core->resume();
                host.step();
            }
        };
        to.save_apart(image, resume, [resume, done](error_code ec, snapshot_info const& info) {
            resume(); // See snapshot_engine::stream.
            done(ec, info);
        });
        host.core->pause();
    }
};

} // namespace perdure::detail

#endif
