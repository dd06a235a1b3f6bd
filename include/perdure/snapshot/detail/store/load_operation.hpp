// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_STORE_LOAD_OPERATION_HPP
#define PERDURE_SNAPSHOT_DETAIL_STORE_LOAD_OPERATION_HPP

#include <perdure/detail/shared_function.hpp>
#include <perdure/detail/waiting_word.hpp>
#include <perdure/snapshot/codec.hpp>
#include <perdure/snapshot/detail/archive/shape_watch.hpp>
#include <perdure/snapshot/detail/store/partition_source.hpp>
#include <perdure/snapshot/detail/store/snapshot_engine.hpp>
#include <perdure/snapshot/detail/store/store_state.hpp>
#include <perdure/snapshot/detail/store/unreadable.hpp>
#include <perdure/world/detail/run_on.hpp>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

namespace perdure::detail {

/// Calls `work(i)` for each i below `count` on `elsewhere`, and blocks until that executor has run
/// or dropped all calls.
template <class Work>
void run_side_by_side(std::uint32_t count, asio::any_io_executor const& elsewhere, Work const& work)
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
    waiting_word<std::uint32_t> left(count);
    for (std::uint32_t i = 0; i != count; ++i)
        run_on(elsewhere, [&work, i, counted = countdown(left)] { work(i); });
    for (auto n = left.load(); n != 0; n = left.load())
        left.wait(n);
}

/// Returns the reason if the type has failed, and nothing if the file has.
inline std::string decode_partition(partition_source& source, std::uint32_t partition,
                                    snapshot_loader& loader, error_code& ec) noexcept
{
    std::string reason;
    translate_decode(
        [&] {
            try {
                loader.decode(partition, source);
            } catch (...) {
                reason = with_place(thrown_reason(), source.where());
                throw;
            }
        },
        ec);
    if (!source.verify_rest())
        return reason;
    ec = source.read_error();
    return {};
}

/// Decodes a snapshot from its file, with memory for a few chunks. Each chunk is verified before it
/// is decoded. Returns the reason if the loader has failed on an intact file.
/// @param changes  gets snapshot_report::changed_types
template <class Backend>
std::string
decode_snapshot(snapshot_inventory<Backend>& store, std::uint64_t id, snapshot_loader& loader,
                std::optional<asio::any_io_executor> const& elsewhere, bool may_start_thread,
                std::vector<std::string>& changes, error_code& ec)
{
    snapshot_frame frame;
    auto object = store.find(id, frame, ec);
    if (ec)
        return {};
    auto packs = store.packs();
    chunk_reader chunks(object, frame, store.known, packs, store.options.keys.get());
    auto const count = frame.footer.partitions;
    bool takes = false;
    // It may construct values. An exception would leave the mark that counts as a crash.
    translate_decode([&] { takes = loader.begin(count); }, ec);
    if (!takes) {
        error_code damage;
        chunks.verify(damage);
        if (damage)
            ec = damage;
        if (ec)
            return {};
        ec = errc::wrong_type;
        return partitions_reason;
    }

    std::optional<shape_watch> watch;
    if (error_code reported_later; !frame.shapes.empty()) // By the first read.
        watch.emplace(chunks.shapes(reported_later));
    std::mutex turns; // A back end takes one call at a time. It also guards the results.
    std::string reason;
    std::uint32_t ended = 0, first_failed = 2 * count;
    auto const decode = [&](std::uint32_t partition) {
        partition_source source(chunks, frame, partition, &turns);
        context_of(source).held = store.held.get();
        if (watch && partition == 0)
            shape_watch_of(source) = &*watch;
        if (may_start_thread && count == 1)
            source.read_ahead();
        error_code failed;
        auto why = decode_partition(source, partition, loader, failed);
        std::lock_guard const held(turns);
        ++ended;
        // The file's errors come before the type's.
        if (auto const rank = source.read_error() ? partition : count + partition;
            failed && rank < first_failed) {
            first_failed = rank;
            ec = failed;
            reason = std::move(why);
        }
    };
    if (elsewhere)
        run_side_by_side(count, *elsewhere, decode);
    else
        decode(0);
    if (!ec && ended != count)
        ec = make_error_code(boost::system::errc::operation_canceled);
    if (!ec && watch) {
        reason = judge_changes(*watch, store.options.accepts_changed_types, changes);
        if (!reason.empty()) // An older snapshot would be misread too.
            ec = errc::wrong_type;
    }
    if (ec)
        loader.clear();
    return reason;
}

/// Loads the snapshot that `choice` picks.
template <class Backend>
snapshot_info load_chosen(snapshot_choice<Backend>& choice, snapshot_inventory<Backend>& store,
                          snapshot_loader& loader,
                          std::optional<asio::any_io_executor> const& elsewhere,
                          bool may_start_thread, error_code& ec)
{
    auto const refusal = [&](snapshot_header const& h) {
        return h.codec != loader.codec()        ? error_code(errc::wrong_type)
               : !loader.reads(h.codec_version) ? error_code(errc::unsupported_version)
                                                : error_code();
    };
    auto const decode = [&](verified_snapshot const& snapshot, error_code& failed) {
        if (auto why = class_reason(store.options, snapshot.header(), loader.owner());
            !why.empty()) {
            failed = errc::wrong_type;
            return why;
        }
        return decode_snapshot(store, snapshot.header().id, loader, elsewhere, may_start_thread,
                               choice.changed_types, failed);
    };
    return choice.load(&snapshot_inventory<Backend>::verified, refusal, decode, ec);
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
                keys_ = state_->inventory().keys();
            },
            [this, self = this->shared_from_this()](error_code ec) {
                state_->kept = std::move(kept_);
                state_->keys = std::move(keys_);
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
    kept_keys keys_;
};

} // namespace perdure::detail

#endif
