// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_DURABLE_SNAPSHOTS_HPP
#define PERDURE_DURABLE_DETAIL_DURABLE_SNAPSHOTS_HPP

#include <perdure/durable/detail/durable_image.hpp>
#include <perdure/durable/options.hpp>
#include <perdure/error.hpp>
#include <perdure/snapshot/options.hpp>
#include <perdure/snapshot/report.hpp>
#include <perdure/snapshot/store.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/bind_executor.hpp>

#include <cstdint>
#include <functional>
#include <string>
#include <utility>

namespace perdure::detail {

/// The snapshots of a durable state. Functions are called on the loop.
class durable_snapshots {
public:
    /// `image`: null if none was loaded.
    using loaded_function = std::function<void(error_code, durable_image* image,
                                               snapshot_info const&, snapshot_report const&)>;
    using saved_function = std::function<void(error_code, snapshot_info)>;

    virtual ~durable_snapshots() = default;
    virtual void load(loaded_function) = 0;
    /// Encodes the image before it returns.
    virtual void save(durable_image const&, saved_function) = 0;
    /// See snapshot_engine.
    virtual void share_nothing() {}
    /// Whether it has save_apart().
    virtual bool saves_apart() const { return false; }
    /// Saves a state that does not change meanwhile. It is encoded off the loop.
    virtual void save_apart(durable_slices, std::uint64_t /*position*/, slice_options const&,
                            saved_function const&)
    {
    }
    /// `elsewhere` is where the slices are made; empty: on the loop.
    virtual void save(durable_slices, std::uint64_t position, slice_options const&,
                      asio::any_io_executor const& elsewhere, saved_function) = 0;
};

/// Adapts a basic_snapshot_store, or a custom replacement. `Image` is a durable_image.
template <class Store, class Image = durable_image>
class durable_snapshots_of final : public durable_snapshots {
public:
    template <class World>
    durable_snapshots_of(World const& world, std::string directory, snapshot_options options,
                         durable_codec codec)
        : executor_(world.get_executor()),
          codec_(std::move(codec)),
          store_(world, std::move(directory), std::move(options))
    {
    }

    void load(loaded_function f) override
    {
        store_.template async_load_newest<Image>(
            codec_, on_loop([f = std::move(f)](error_code ec, loaded_snapshot<Image> l) {
                f(ec, l.value ? &*l.value : nullptr, l.info, l.report);
            }));
    }
    void save(durable_image const& image, saved_function f) override
    {
        if constexpr (!Image::always_sliced) {
            Image const& as_known = image;
            store_.async_save(as_known, image.complete, codec_, on_loop(std::move(f)));
        }
    }
    void save(durable_slices slices, std::uint64_t position, slice_options const& options,
              asio::any_io_executor const& elsewhere, saved_function f) override
    {
        if constexpr (!Image::never_sliced) {
            if (elsewhere)
                store_.async_save_view(std::move(slices), position, elsewhere,
                                       on_loop(std::move(f)));
            else
                store_.async_save_in_slices(std::move(slices), position, options,
                                            on_loop(std::move(f)));
        }
    }

private:
    template <class F>
    auto on_loop(F f)
    {
        return asio::bind_executor(executor_, std::move(f));
    }

    asio::any_io_executor executor_;
    durable_codec codec_;
    Store store_;
};

} // namespace perdure::detail

#endif
