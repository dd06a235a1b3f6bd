// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SNAPSHOTS_DURABLE_SNAPSHOTS_HPP
#define PERDURE_DURABLE_DETAIL_SNAPSHOTS_DURABLE_SNAPSHOTS_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/new_shared.hpp>
#include <perdure/detail/shared_function.hpp>
#include <perdure/durable/detail/durable_image.hpp>
#include <perdure/durable/options.hpp>
#include <perdure/error.hpp>
#include <perdure/snapshot/detail/store/snapshot_engine.hpp>
#include <perdure/snapshot/options.hpp>
#include <perdure/snapshot/report.hpp>
#include <perdure/snapshot/store.hpp>
#include <perdure/world/detail/run_on.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/bind_executor.hpp>

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/// The snapshots of a durable state. Functions are called on the loop.
class durable_snapshots {
public:
    /// `image`: null if none was loaded.
    using loaded_function = shared_function<void(error_code, durable_image* image,
                                                 snapshot_info const&, snapshot_report const&)>;
    using saved_function = shared_function<void(error_code, snapshot_info)>;
    using settled_function = shared_function<void(error_code, snapshot_report)>;
    using read_function = snapshot_read_function;

    virtual ~durable_snapshots() = default;
    /// Before load(): the lowest position, as in the headers, from which the log can continue. An
    /// older snapshot then never replaces one whose loads were merely interrupted.
    virtual void log_starts_at(std::uint64_t /*position*/) {}
    /// Renames and removes no snapshot.
    virtual void load(loaded_function) = 0;
    /// After the state was recovered: puts the snapshots aside that the last load proved damaged,
    /// and gives the final report. One that cannot be renamed stays, which is no error.
    virtual void settle(settled_function) = 0;
    /// The positions, as in the headers, of the usable snapshots after the last load or save, oldest
    /// first. Nothing if they are unknown.
    virtual std::optional<std::vector<std::uint64_t>> kept() const { return std::nullopt; }
    /// Cancels all operations. Calls back when no job runs any more and the lock is released.
    virtual void close(shared_function<void()>) = 0;
    /// Encodes the image before it returns.
    virtual void save(durable_image const&, saved_function) = 0;
    /// See snapshot_engine.
    virtual void share_nothing() {}
    /// Whether it has save_apart().
    virtual bool saves_apart() const { return false; }
    /// Encodes a state into the file, off the loop. It must not change until `encoded` is called, or
    /// the save ends. `encoded` keeps it alive.
    virtual void save_apart(durable_image const&, shared_function<void()> const& /*encoded*/,
                            saved_function const&)
    {
    }
    /// Reads snapshots for a snapshot_replay. Null if this store cannot, and then it lacks save_encoded() too.
    virtual read_function reader() const { return nullptr; }
    /// Saves the bytes that a function makes off the loop. `next` is the first position that they lack.
    virtual void save_encoded(position /*next*/, shared_function<void(byte_sink&)> const&,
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
          store_(std::in_place, world, std::move(directory), std::move(options))
    {
    }

    void load(loaded_function f) override
    {
        store_->template async_load_newest<Image>(
            codec_, asio::bind_executor(executor_, [f = std::move(f), report = report_](
                                                       error_code ec, loaded_snapshot<Image> l) {
                *report = l.report;
                f(ec, l.value ? &*l.value : nullptr, l.info, l.report);
            }));
    }
    /// Such a store has carried out its verdicts while it loaded.
    void settle(settled_function f) override
    {
        run_on(executor_, [f = std::move(f), report = report_] { f({}, *report); });
    }
    /// Such a store can only be destroyed. No other function may be called afterwards.
    void close(shared_function<void()> f) override
    {
        store_.reset();
        run_on(executor_, std::move(f));
    }
    void save(durable_image const& image, saved_function f) override
    {
        if constexpr (!Image::always_sliced) {
            Image const& as_known = image;
            store_->async_save(as_known, image.complete, codec_,
                               asio::bind_executor(executor_, std::move(f)));
        }
    }
    void save(durable_slices slices, std::uint64_t position, slice_options const& options,
              asio::any_io_executor const& elsewhere, saved_function f) override
    {
        if constexpr (!Image::never_sliced) {
            if (elsewhere)
                store_->async_save_view(std::move(slices), position, elsewhere,
                                        asio::bind_executor(executor_, std::move(f)));
            else
                store_->async_save_in_slices(std::move(slices), position, options,
                                             asio::bind_executor(executor_, std::move(f)));
        }
    }

private:
    asio::any_io_executor executor_;
    durable_codec codec_;
    std::optional<Store> store_;
    std::shared_ptr<snapshot_report> report_ = new_shared<snapshot_report>();
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
