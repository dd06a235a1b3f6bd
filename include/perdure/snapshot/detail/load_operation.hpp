// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_LOAD_OPERATION_HPP
#define PERDURE_SNAPSHOT_DETAIL_LOAD_OPERATION_HPP

#include <perdure/detail/waiting_word.hpp>
#include <perdure/snapshot/codec.hpp>
#include <perdure/snapshot/detail/snapshot_engine.hpp>
#include <perdure/snapshot/detail/store_state.hpp>
#include <perdure/world/detail/run_on.hpp>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <tuple>
#include <utility>
#include <vector>

namespace perdure::detail {

inline void decode_partition(snapshot_content const& content, std::uint32_t partition,
                             snapshot_loader& loader, error_code& ec)
{
    translate_decode(
        [&] {
            segmented_source source(content.bytes(partition));
            loader.decode(partition, source);
        },
        ec);
}

/* Decodes the partitions of a snapshot side by side on `elsewhere`, and waits for them: on the
 * blocking side, which is made for that.
 */
inline void decode_side_by_side(snapshot_content const& content,
                                asio::any_io_executor const& elsewhere, snapshot_loader& loader,
                                error_code& ec)
{
    struct countdown {
        waiting_word<std::uint32_t>* left;
        explicit countdown(waiting_word<std::uint32_t>& l) : left(&l) {}
        countdown(countdown&& other) noexcept : left(std::exchange(other.left, nullptr)) {}
        ~countdown()
        {
            if (left != nullptr && left->fetch_sub(1) == 1)
                left->notify_all();
        }
    };
    auto const count = content.partitions();
    // A part that an executor drops was not decoded.
    std::vector<error_code> errors(count, make_error_code(boost::system::errc::operation_canceled));
    waiting_word<std::uint32_t> left(count);
    for (std::uint32_t i = 0; i != count; ++i)
        run_on(elsewhere, [&content, &loader, &errors, i, counted = countdown(left)] {
            decode_partition(content, i, loader, errors[i]);
        });
    for (auto n = left.load(); n != 0; n = left.load())
        left.wait(n);
    for (auto const& e : errors)
        if (e && !ec)
            ec = e;
}

/// The newest good snapshot that the loader takes.
template <class Catalogue>
snapshot_info load_newest(Catalogue& catalogue, snapshot_loader& loader,
                          std::optional<asio::any_io_executor> const& elsewhere,
                          snapshot_report& report, error_code& ec)
{
    return catalogue.load_newest(
        loader.codec(), [&](std::uint32_t version) { return loader.reads(version); },
        [&](snapshot_content const& content, error_code& failed) {
            // It may construct values. An exception would leave the mark that counts as a crash.
            bool takes = false;
            translate_decode([&] { takes = loader.begin(content.partitions()); }, failed);
            if (!takes)
                failed = failed ? failed : error_code(errc::wrong_type);
            else if (elsewhere)
                decode_side_by_side(content, *elsewhere, loader, failed);
            else
                decode_partition(content, 0, loader, failed);
            if (failed)
                loader.clear();
        },
        report, ec);
}

/* One load under way: a single file job. A load that is cancelled before its job has begun does
 * nothing; afterwards its result is discarded.
 */
template <class State>
class load_operation final : public snapshot_load,
                             public store_operation,
                             public std::enable_shared_from_this<load_operation<State>> {
public:
    load_operation(std::shared_ptr<State> state, std::shared_ptr<snapshot_loader> loader,
                   std::optional<asio::any_io_executor> elsewhere)
        : snapshot_load(state->world.get_executor()),
          state_(std::move(state)),
          loader_(std::move(loader)),
          elsewhere_(std::move(elsewhere))
    {
        state_->add(*this);
    }
    ~load_operation() override { state_->remove(*this); }

    void start() override
    {
        using found = std::pair<snapshot_info, snapshot_report>;
        state_->world.file_job(
            [state = state_, loader = loader_, elsewhere = elsewhere_](auto&, error_code& ec) {
                found f;
                f.first = load_newest(state->catalogue, *loader, elsewhere, f.second, ec);
                return f;
            },
            [self = this->shared_from_this()](error_code ec, found const& f) {
                self->waiting.complete_all(ec, f.first, f.second);
            });
    }

    void cancel() override { waiting.cancel_all(); }

private:
    std::shared_ptr<State> state_;
    std::shared_ptr<snapshot_loader> loader_;
    std::optional<asio::any_io_executor> elsewhere_;
};

} // namespace perdure::detail

#endif
