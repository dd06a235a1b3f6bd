// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_DURABLE_PARTS_HPP
#define PERDURE_DURABLE_DETAIL_DURABLE_PARTS_HPP

#include <perdure/durable/detail/durable_image.hpp>
#include <perdure/durable/detail/durable_types_of.hpp>
#include <perdure/durable/detail/log/durable_log.hpp>
#include <perdure/durable/detail/snapshots/durable_snapshots.hpp>
#include <perdure/snapshot/codec.hpp>
#include <perdure/snapshot/options.hpp>
#include <perdure/wal/options.hpp>

#include <memory>
#include <string>
#include <utility>

namespace perdure::detail {

/// The log and the store that a durable state is put together from.
class durable_parts {
public:
    virtual ~durable_parts() = default;
    virtual std::unique_ptr<durable_log> make_log(wal_options) = 0;
    virtual std::unique_ptr<durable_snapshots> make_snapshots(std::string directory,
                                                              snapshot_options, durable_codec) = 0;
};

/// An image with a typed state, for a custom store that looks at it.
template <class State>
struct durable_image_of : durable_image {
    State const* state = nullptr; ///< The state to save.

    void save_state(portable_oarchive& ar) const { ar << *state; }
    static constexpr bool always_sliced = saved_in_slices<State>;
    static constexpr bool never_sliced = !always_sliced;

    durable_image_of() = default;
    durable_image_of(durable_image const& image)
        : durable_image(image), state(&static_cast<typed_state<State> const&>(*image.saved).value)
    {
    }
};

/// The log and store that were given as template arguments of basic_durable.
template <class State, class World, class Log, class Snapshots>
class durable_parts_of final : public durable_parts {
public:
    explicit durable_parts_of(World world) : world_(std::move(world)) {}

    std::unique_ptr<durable_log> make_log(wal_options options) override
    {
        return std::make_unique<durable_log_of<Log>>(world_, std::move(options));
    }
    std::unique_ptr<durable_snapshots>
    make_snapshots(std::string directory, snapshot_options options, durable_codec codec) override
    {
        return std::make_unique<durable_snapshots_of<Snapshots, durable_image_of<State>>>(
            world_, std::move(directory), std::move(options), codec);
    }

private:
    World world_;
};

} // namespace perdure::detail

#endif
