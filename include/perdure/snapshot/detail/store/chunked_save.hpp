// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_STORE_CHUNKED_SAVE_HPP
#define PERDURE_SNAPSHOT_DETAIL_STORE_CHUNKED_SAVE_HPP

#include <perdure/detail/fifo.hpp>
#include <perdure/detail/new_shared.hpp>
#include <perdure/snapshot/detail/archive/member_watch.hpp>
#include <perdure/snapshot/detail/archive/shape_watch.hpp>
#include <perdure/snapshot/detail/store/snapshot_engine.hpp>
#include <perdure/snapshot/detail/store/store_state.hpp>
#include <perdure/snapshot/detail/store/writer.hpp>
#include <perdure/world/detail/print_problem.hpp>

#include <boost/assert.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>

namespace perdure::detail {

/* One save in flight, whose chunks come from a derived class. Each chunk is a separate file job
 * that starts when the previous one has ended, so that other jobs can run in between.
 *
 *     begin -> chunk ... chunk -> commit -> trial -> settle -> end
 *       |________|_________|___________ drop ___________________|
 *
 * If the bytes are all in memory, their trial is a `check` instead, which runs beside the chunks.
 *
 * The user's handler waits in a queue. Once publishing has begun it cannot be called back, so it moves into a second one, where
 * cancellation does not reach it.
 *
 * Invariants:
 *   1. one job is under way at a time, besides the check;
 *   2. a snapshot is published only when all its chunks are written, and neither they nor the check have failed;
 *   3. while the check runs, no chunk is freed and the save does not end.
 */
template <class State>
class chunked_save : public snapshot_save,
                     public store_operation,
                     public std::enable_shared_from_this<chunked_save<State>> {
public:
    ~chunked_save() override { leave(); }

    void start(std::uint64_t position, std::uint32_t codec, std::uint32_t codec_version) override
    {
        BOOST_ASSERT(writing_ && !*writer_);
        if (failed_)
            return dropped({});
        // A user's codec may use archives in any way.
        needs_shapes_ = codec < first_user_codec;
        auto const& world = state_->world;
        auto const salt = state_->catalogue.options().encrypts.value_or(false)
                              ? hash128{world.entropy(), world.entropy()}
                              : hash128{};
        state_->run(
            world,
            [this, position, codec, codec_version, salt, predecessors = state_->predecessors(),
             alone = std::exchange(state_->shares_nothing, false)](error_code& ec) {
                if (alone)
                    state_->catalogue.share_nothing();
                state_->open(predecessors, ec);
                if (ec)
                    return;
                state_->inventory().salt = salt;
                if (auto begun = state_->catalogue.begin(position, codec, codec_version, ec, owner))
                    writer_->emplace(std::move(*begun));
                if (!ec && partitions_)
                    (*writer_)->partitions(*partitions_);
            },
            then{this->shared_from_this(), &chunked_save::written});
    }

    void cancel() override
    {
        waiting.cancel_all();
        publishing_.cancel_all();
    }
    std::shared_ptr<void> upload() const override { return writer_; }

protected:
    struct chunk {
        chunk_buffer bytes;
        std::uint16_t partition = 0;
    };

    /// `trial` loads the snapshot before it counts; empty: it counts at once.
    chunked_save(std::shared_ptr<State> const& state, std::function<void(byte_source&)> trial,
                 std::optional<std::uint32_t> partitions)
        : snapshot_save(state->world.get_executor()),
          state_(state),
          jobs_(state->world),
          trial_(std::move(trial)),
          partitions_(partitions),
          writer_(new_shared<typename State::upload_type>()),
          has_log_(state->has_log),
          publishing_(state->world.get_executor())
    {
        state_->add(*this);
    }

    /// There may be room for more chunks.
    virtual void produce() = 0;
    /// A chunk of this partition has left chunks_.
    virtual void taken(std::uint16_t /*partition*/) {}
    /// Whether a producer is still running and must be awaited.
    virtual bool is_producing() const { return false; }
    /// Whether all chunks have been produced.
    virtual bool is_whole() const = 0;

    /// For the sink of a partition, before its first byte.
    void prepare(byte_sink& sink, std::uint16_t partition = 0)
    {
        if (partition == 0)
            shape_watch_of(sink) = &shapes_;
        context_of(sink) = {partition == 0 ? &members_ : nullptr,
                            state_->inventory().held->for_saving()};
    }

    /// Before members of a derived class are destroyed: they may own the store, which would cancel *this.
    void leave() noexcept { state_->remove(*this); }
    bool given_up() const { return failed_ || waiting.empty(); }

    /// Starts the next job, unless one is under way.
    void write_next()
    {
        if (writing_)
            return;
        if (given_up()) {
            if (!is_producing() && !is_checking_)
                run(lacks_space(failed_) ? &chunked_save::drop_and_make_room : &chunked_save::drop,
                    &chunked_save::dropped);
        } else if (check_) {
            state_->run(state_->world.apart(), std::exchange(check_, nullptr),
                        then{this->shared_from_this(), &chunked_save::checked}, false);
            is_checking_ = true;
            write_next();
        } else if (!chunks_.empty()) {
            chunk_ = std::move(chunks_.front());
            chunks_.pop_front();
            auto const partition = chunk_.partition;
            if (++chunks_begun_ == chunks_of_large)
                move_apart();
            run(&chunked_save::write, &chunked_save::written);
            taken(partition);
            produce();
        } else if (is_checking_) {
            return; // checked() continues.
        } else if (is_whole()) {
            BOOST_ASSERT(!is_producing() && publishing_.empty());
            publishing_.take_all(waiting);
            run(&chunked_save::commit, &chunked_save::committed);
        } else {
            produce();
        }
    }

    /// From now on, the syncs of the store's log do not wait for this save's writes, syncs and removals.
    void move_apart()
    {
        if (has_log_)
            jobs_ = state_->world.apart();
    }

    /// For a job that has the store's mutex.
    void append(std::span<std::byte const> bytes, std::uint16_t partition, error_code& ec)
    {
        BOOST_ASSERT(*writer_ && !bytes.empty());
        BOOST_ASSERT(partition < partitions_.value_or(1));
        // A short chunk is the last one, so the watch has seen everything.
        if (needs_shapes_ && !std::exchange(has_chunks_, true))
            is_watched_whole_ || (partition == 0 && bytes.size() < snapshot_format::chunk_size)
                ? give_shapes()
                : reserve_shapes(**writer_);
        (*writer_)->append(bytes, ec, partition);
    }
    /// The same: waits until the disk has the chunks so far, if the back end is a directory.
    void await_chunks([[maybe_unused]] error_code& ec)
    {
        if constexpr (State::reads_beside)
            if (auto* const file = upload_of(**writer_))
                await_disk(*file, ec);
    }
    /// Continues on the loop after a job that has written.
    void written(error_code ec)
    {
        BOOST_ASSERT(writing_);
        writing_ = false;
        if (is_checking_)
            checked_chunks_.push_back(std::move(chunk_));
        chunk_ = {};
        if (!failed_)
            failed_ = ec;
        write_next();
    }

    std::shared_ptr<State> state_;
    any_world jobs_;      ///< Runs the jobs after the first.
    fifo<chunk> chunks_;  ///< Not written yet.
    bool writing_ = true; ///< A job is under way, or it has not started, or has ended.
    error_code failed_;
    std::string detail_; ///< Describes the error.
    shape_watch shapes_; ///< For the archive of the first partition.
    member_watch members_ = member_watch::of_snapshot(); ///< The same, and for its trial.
    bool is_watched_whole_ = false;                      ///< The watch sees nothing after start().

    /// A job that may refuse the chunks. It may read their bytes, but not chunks_. Only the commit waits for it.
    shared_function<void(error_code&)> check_;
    std::function<void(byte_source&)> trial_;

private:
    static constexpr std::uint32_t first_user_codec = 1000;
    static constexpr std::size_t chunks_of_large = 4;

    struct then {
        std::shared_ptr<chunked_save> self;
        void (chunked_save::*step)(error_code);
        void operator()(error_code ec) const { ((*self).*step)(ec); }
    };
    void run(void (chunked_save::*job)(error_code&), void (chunked_save::*step)(error_code))
    {
        writing_ = true;
        state_->run(
            jobs_, [this, job](error_code& ec) { (this->*job)(ec); },
            then{this->shared_from_this(), step});
    }

    void give_shapes()
    {
        if (std::exchange(needs_shapes_, false))
            add_shapes(**writer_, shapes_.take_record());
    }

    static bool lacks_space(error_code const& ec)
    {
        return ec == boost::system::errc::no_space_on_device;
    }

    // -- each job, and its continuation on the loop

    void write(error_code& ec) { append(chunk_.bytes.bytes(), chunk_.partition, ec); }

    void checked(error_code ec)
    {
        is_checking_ = false;
        checked_chunks_.clear();
        if (ec) // A failed write may pass, but a refusal would come again.
            failed_ = ec;
        write_next();
    }

    // Destroying the upload removes the bytes that it wrote.
    void drop(error_code&) { writer_->reset(); }
    void drop_and_make_room(error_code& ec)
    {
        drop(ec);
        state_->inventory().make_room();
        find_kept();
    }
    void dropped(error_code)
    {
        info_.detail = std::move(detail_);
        complete(failed_);
    }

    void commit(error_code& ec)
    {
        BOOST_ASSERT(*writer_);
        give_shapes();
        info_ = state_->catalogue.commit(**writer_, ec);
        writer_->reset();
        if (lacks_space(ec))
            state_->inventory().make_room();
        if (ec || !trial_)
            find_kept();
    }
    void committed(error_code ec)
    {
        BOOST_ASSERT(writing_ && !failed_);
        if (ec || !trial_)
            return complete(ec);
        // A trial load takes as long as a load, and other jobs, such as the flushes of a log, must not wait for it.
        state_->run(
            State::reads_beside ? state_->world.apart() : state_->world,
            [this](error_code& refused) { try_loading(refused); },
            then{this->shared_from_this(), &chunked_save::tried}, false);
    }

    void try_loading(error_code& ec)
    {
        auto* original = &members_;
        auto const load = [&](byte_source& partition) {
            context_of(partition).original = std::exchange(original, nullptr);
            if (members_.needs_trial())
                return trial_(partition);
            while (!partition.next().empty()) { // The stored bytes must still be intact.
            }
        };
        why_ = state_->catalogue.trial(info_.id, load, ec);
    }
    void tried(error_code ec)
    {
        refused_ = ec;
        run(&chunked_save::settle, &chunked_save::complete);
    }

    void settle(error_code& ec)
    {
        ec = refused_;
        info_ = state_->catalogue.settle(std::move(info_), std::move(why_), refused_);
        if (!ec)
            state_->catalogue.open(ec); // Reports a check that failed during the removal.
        find_kept();
    }
    void find_kept()
    {
        if (!has_log_)
            return;
        kept_ = state_->inventory().kept();
        keys_ = state_->inventory().keys();
        has_kept_ = true;
    }
    void complete(error_code ec)
    {
        BOOST_ASSERT(writing_ && !is_producing() && !is_checking_);
        if (has_kept_) {
            state_->kept = std::move(kept_);
            state_->keys = std::move(keys_);
        }
        if (!ec)
            info_.detail = members_.unproven();
        // A store has no list of problems, and most callers look only at the error.
        if (!ec && !members_.forgotten().empty() && prints_problems(state_->world) &&
            !std::exchange(state_->has_warned, true))
            print_problem("snapshot_store", std::string(members_.forgotten()));
        waiting.complete_all(ec, info_);
        publishing_.complete_all(ec, info_);
        state_->ended(*this);
        trial_ = nullptr; // It may own the owner of *this.
    }

    bool is_checking_ = false;
    fifo<chunk> checked_chunks_; ///< They are written, but the check may still read them.

    // A running job owns these members.
    std::optional<std::uint32_t> partitions_;
    std::shared_ptr<typename State::upload_type> writer_; ///< Closing the store drops it.
    bool has_log_;
    typename State::positions kept_;
    kept_keys keys_;
    bool has_kept_ = false;
    bool needs_shapes_ = false, has_chunks_ = false;
    chunk chunk_;
    std::size_t chunks_begun_ = 0;
    snapshot_info info_;
    error_code refused_; ///< The trial's error.
    std::string why_;    ///< The trial's explanation.

    waiter_queue<void(error_code, snapshot_info)> publishing_;
};

} // namespace perdure::detail

#endif
