// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SAVE_STATE_HPP
#define PERDURE_DURABLE_DETAIL_SAVE_STATE_HPP

#include <perdure/durable/detail/applied_state.hpp>
#include <perdure/durable/detail/durable_image.hpp>
#include <perdure/durable/detail/durable_snapshots.hpp>
#include <perdure/durable/detail/thrown.hpp>
#include <perdure/durable/options.hpp>
#include <perdure/error.hpp>

#include <boost/asio/any_io_executor.hpp>

#include <exception>
#include <functional>
#include <memory>
#include <utility>

namespace perdure::detail {

/** Saves a state in the way that its type offers: from a view, in slices while it changes, or whole.
 *
 *  @param image    what is known beside the state.
 *  @param owner    of the state and of `types`.
 *  @param encoded  if it is not empty, a state that is saved whole is encoded beside the loop, and must not change until that calls this.
 */
template <class Types>
void save_state(durable_snapshots& to, applied_state<Types> const& state, Types const& types,
                durable_options const& options, durable_image image,
                std::shared_ptr<void const> owner, durable_snapshots::saved_function done,
                std::function<void()> encoded = nullptr)
try {
    image.saved = &state.value();
    image.sessions = state.sessions();
    image.complete = state.reached() + 1;
    auto const next = image.complete;
    if (!types.new_slices && encoded) {
        auto slices = options.slices;
        slices.archive = options.archive;
        return to.save_apart(durable_slices(std::move(image), types, options.archive,
                                            std::move(owner), std::move(encoded)),
                             next, slices, done);
    }
    if (!types.new_slices)
        return to.save(image, done);
    std::unique_ptr<state_slices> slices(types.new_slices(state.value()));
    durable_slices::end_function at_end;
    if (!types.slices_own_a_view) // The generator refers to the state.
        at_end = [&state, owner = std::move(owner)] {
            return std::pair(state.reached() + 1, &state.sessions());
        };
    to.save(
        durable_slices(std::move(image), types, options.archive, std::move(slices), std::move(at_end)),
        next, options.slices,
        types.slices_own_a_view ? options.snapshot_executor : asio::any_io_executor(), done);
} catch (...) { // By view() or slices(): nothing was begun.
    done(code_of(std::current_exception(), errc::cannot_encode), {});
}

} // namespace perdure::detail

#endif
