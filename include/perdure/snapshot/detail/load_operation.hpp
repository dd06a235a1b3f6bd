// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_LOAD_OPERATION_HPP
#define PERDURE_SNAPSHOT_DETAIL_LOAD_OPERATION_HPP

#include <perdure/detail/shared_function.hpp>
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

/// Decodes a verified snapshot with the loader, as the catalogue wants it.
inline auto decoder(snapshot_loader& loader, std::optional<asio::any_io_executor> const& elsewhere)
{
    return [&loader, elsewhere](snapshot_content const& content, error_code& failed) {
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
    };
}

/// The same from the file, with memory for one chunk. Each chunk is verified again before it is decoded.
template <class Backend>
auto streaming_decoder(snapshot_inventory<Backend>& store, snapshot_loader& loader)
{
    return [&store, &loader](verified_snapshot const& snapshot, error_code& failed) {
        snapshot_frame frame;
        auto object = store.find(snapshot.header().id, frame, failed);
        if (!failed && !loader.begin(frame.footer.partitions))
            failed = errc::wrong_type;
        if (failed)
            return;
        auto packs = store.packs();
        chunk_reader chunks(object, frame, store.known, packs, store.options.keys.get());
        partition_source source(chunks, frame, 0);
        translate_decode([&] { loader.decode(0, source); }, failed);
        if (source.read_error())
            failed = source.read_error();
        if (failed)
            loader.clear();
    };
}

/// Refuses the snapshots of other codecs and versions than the loader's.
inline auto refusal(snapshot_loader const& loader)
{
    return [&loader](snapshot_header const& h) {
        return h.codec != loader.codec()        ? error_code(errc::wrong_type)
               : !loader.reads(h.codec_version) ? error_code(errc::unsupported_version)
                                                : error_code();
    };
}

/* One load under way, or the settling of one: a single file job. If it is cancelled, its result is
 * discarded.
 */
template <class State>
class load_operation final : public snapshot_load,
                             public store_operation,
                             public std::enable_shared_from_this<load_operation<State>> {
public:
    using job = shared_function<void(snapshot_info&, snapshot_report&, error_code&)>;

    load_operation(std::shared_ptr<State> state, job work)
        : snapshot_load(state->world.get_executor()),
          state_(std::move(state)),
          work_(std::move(work))
    {
        state_->add(*this);
    }
    ~load_operation() override { state_->remove(*this); }

    void start() override
    {
        state_->run(
            state_->world,
            [this, has_log = state_->has_log, before = state_->predecessors()](error_code& ec) {
                state_->open(before, ec);
                if (!ec)
                    work_(info_, report_, ec);
                if (has_log && (!ec || ec == errc::no_snapshot || ec == errc::no_good_snapshot))
                    kept_ = state_->inventory().kept();
            },
            [this, self = this->shared_from_this()](error_code ec) {
                state_->kept = std::move(kept_);
                waiting.complete_all(ec, info_, report_);
                state_->ended(*this);
            });
    }

    void cancel() override { waiting.cancel_all(); }

private:
    std::shared_ptr<State> state_;
    // The running job owns these members.
    job work_;
    snapshot_info info_;
    snapshot_report report_;
    typename State::positions kept_;
};

} // namespace perdure::detail

#endif
