// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SNAPSHOTS_USUAL_SNAPSHOTS_HPP
#define PERDURE_DURABLE_DETAIL_SNAPSHOTS_USUAL_SNAPSHOTS_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/new_shared.hpp>
#include <perdure/detail/shared_function.hpp>
#include <perdure/durable/detail/durable_image.hpp>
#include <perdure/durable/detail/snapshots/durable_snapshots.hpp>
#include <perdure/error.hpp>
#include <perdure/snapshot/detail/store/snapshot_edge.hpp>
#include <perdure/snapshot/detail/store/snapshot_engine.hpp>
#include <perdure/snapshot/report.hpp>
#include <perdure/snapshot/slices.hpp>

#include <boost/asio/any_io_executor.hpp>

#include <cstdint>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

namespace perdure::detail {

/// The snapshots of this library's own store, without the templates for a program's types. `Codec`
/// is a durable_codec. It is a template parameter, so that merely including this header costs
/// nothing.
template <class Codec>
class usual_snapshots : public durable_snapshots {
public:
    usual_snapshots(std::shared_ptr<snapshot_engine> store, Codec codec)
        : store_(std::move(store)), codec_(std::move(codec))
    {
    }
    ~usual_snapshots() override { store_->cancel_all(); }

    void log_starts_at(std::uint64_t position) override { log_start_ = position; }
    void load(loaded_function f) override
    {
        auto const loader = new_shared<value_loader<durable_image, Codec>>(codec_);
        auto const op = store_->load_for_log(loader, log_start_);
        op->waiting.push([loader, f = std::move(f)](error_code ec, snapshot_info const& info,
                                                    snapshot_report const& report) {
            auto image = ec ? std::nullopt : loader->take();
            f(ec, image ? &*image : nullptr, info, report);
        });
        op->start();
    }
    void settle(settled_function f) override
    {
        auto const op = store_->settle();
        op->waiting.push([f = std::move(f)](error_code ec, snapshot_info const&,
                                            snapshot_report const& report) { f(ec, report); });
        op->start();
    }
    std::optional<std::vector<std::uint64_t>> kept() const override { return store_->kept(); }
    kept_keys const& keys() const override { return store_->keys(); }
    void close(shared_function<void()> f) override { store_->close(std::move(f)); }

    void save(durable_image const& image, saved_function f) override
    {
        start(*store_->save(value_to_save(image, codec_), nullptr), image.complete, std::move(f));
    }
    void save(durable_slices slices, std::uint64_t position, slice_options const& options,
              asio::any_io_executor const& elsewhere, saved_function f) override
    {
        check(options);
        std::vector<std::unique_ptr<slice_source>> one;
        one.push_back(
            std::unique_ptr<slice_source>(new generated_slices<durable_slices>(std::move(slices))));
        auto const where = elsewhere ? std::optional(elsewhere) : std::nullopt;
        start(*store_->save(std::move(one), options, where), position, std::move(f));
    }
    void drop_older(shared_function<void(bool)> f) override { store_->drop_older(std::move(f)); }
    void share_nothing() override { store_->share_nothing(); }
    void save_apart(durable_image const& image, shared_function<void()> const& encoded,
                    saved_function const& f) override
    {
        auto encode = [image, codec = codec_](byte_sink& sink) { codec.encode(image, sink); };
        start(*store_->stream(std::move(encode), encoded), image.complete, f, image.is_checkpoint);
    }
    read_function reader() const override { return store_->reader(); }
    void save_encoded(position next, shared_function<void(byte_sink&)> const& encode,
                      saved_function const& f) override
    {
        start(*store_->stream(encode, nullptr), next, f);
    }

private:
    void start(snapshot_save& op, std::uint64_t position, saved_function f,
               bool is_checkpoint = false)
    {
        op.waiting.push(std::move(f));
        op.start(codec_.stored_position(position), codec_.id(),
                 is_checkpoint ? checkpoint_version : codec_.version());
    }

    std::shared_ptr<snapshot_engine> store_;
    Codec codec_;
    std::uint64_t log_start_ = 0;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
