// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_STORE_SLICED_SAVE_HPP
#define PERDURE_SNAPSHOT_DETAIL_STORE_SLICED_SAVE_HPP

#include <perdure/detail/fifo.hpp>
#include <perdure/detail/invariant.hpp>
#include <perdure/snapshot/detail/store/chunked_save.hpp>
#include <perdure/snapshot/slices.hpp>
#include <perdure/time.hpp>
#include <perdure/world/detail/run_on.hpp>

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

// Turns one source into chunks. Used by one slice at a time, on the loop or elsewhere.
class slice_producer {
public:
    // `prepare(byte_sink&)` sees the sink before the archive does.
    template <class Prepare>
    slice_producer(std::unique_ptr<slice_source> source, archive_limits limits, Prepare prepare)
        : source_(std::move(source)), sink_(take_chunk{&chunks_}), archive_((prepare(sink_), sink_), limits)
    {
    }
    slice_producer(slice_producer const&) = delete;
    slice_producer& operator=(slice_producer const&) = delete;

    // Until `enough()` says so, a chunk is complete, or nothing is left.
    template <class Enough>
    void run(Enough enough)
    {
        BOOST_ASSERT(!done_ && !failed_ && chunks_.empty());
        translate_encode(
            [&] {
                do {
                    if (!source_->encode_some(archive_)) {
                        archive_.flush();
                        sink_.finish();
                        done_ = true;
                    }
                } while (!done_ && chunks_.empty() && !enough());
            },
            failed_, &said_);
    }

    bool done() const noexcept { return done_; }
    error_code failed() const noexcept { return failed_; }
    // Why, in words.
    std::string detail() const { return with_place(said_, sink_.where()); }
    fifo<chunk_buffer> take() { return chunks_.take_all(); }

private:
    struct take_chunk {
        fifo<chunk_buffer>* to;
        chunk_buffer operator()(chunk_buffer b) const
        {
            to->push_back(std::move(b));
            return {};
        }
    };

    std::unique_ptr<slice_source> source_;
    fifo<chunk_buffer> chunks_;
    chunk_sink<take_chunk> sink_;
    portable_oarchive archive_;
    bool done_ = false;
    error_code failed_;
    std::string said_;
};

/* A save whose state is encoded in slices while its chunks are written: on the loop, between other
 * work, or on other executors, where several sources run side by side, each for one partition.
 *
 * A producer that has enough chunks waiting rests. Once a job has failed or the operation was cancelled, what runs is awaited and the
 * upload dropped.
 *
 * Invariants:
 *   1. a producer runs one slice at a time, and none after it has ended or failed;
 *   2. the counts of the parts add up to the chunks that wait.
 */
template <class State>
class sliced_save final : public chunked_save<State> {
public:
    sliced_save(std::shared_ptr<State> const& state,
                std::vector<std::unique_ptr<slice_source>> sources, slice_options options,
                std::optional<asio::any_io_executor> elsewhere)
        : chunked_save<State>(state, state->catalogue.options().trial_load,
                              static_cast<std::uint32_t>(sources.size())),
          options_(options),
          elsewhere_(std::move(elsewhere))
    {
        std::uint16_t partition = 0;
        for (auto& s : sources)
            parts_.emplace_back(std::move(s), *this, partition++);
    }
    ~sliced_save() override { this->leave(); }

private:
    struct part {
        part(std::unique_ptr<slice_source> s, sliced_save& save, std::uint16_t number)
            : producer(std::move(s), save.options_.archive, [&](byte_sink& sink) { save.prepare(sink, number); }),
              partition(number)
        {
        }
        slice_producer producer;
        std::uint16_t partition;
        std::uint32_t waiting = 0; // chunks
        bool running = false;
    };

    void produce() override
    {
        if (!this->given_up())
            for (auto& p : parts_)
                start_slice(p);
    }
    void taken(std::uint16_t partition) override
    {
        auto p = parts_.begin();
        while (p->partition != partition)
            ++p;
        BOOST_ASSERT(p->waiting != 0);
        --p->waiting;
    }
    bool is_producing() const override
    {
        for (auto const& p : parts_)
            if (p.running)
                return true;
        return false;
    }
    bool is_whole() const override
    {
        // A producer that runs elsewhere is not looked at, and its last chunks are still to come.
        for (auto const& p : parts_)
            if (p.running || !p.producer.done())
                return false;
        return true;
    }

    void start_slice(part& p)
    {
        if (p.running || p.producer.done() || p.waiting >= options_.chunks_ahead)
            return;
        p.running = true;
        auto const& world = this->state_->world;
        auto const encode = [&p](auto&...) { p.producer.run([] { return false; }); };
        auto end = [self = this->shared_from_this(), this, &p](error_code = {}) { end_slice(p); };
        if (elsewhere_ && !*elsewhere_)
            world.apart().file_job(encode, std::move(end));
        else if (elsewhere_)
            run_on(*elsewhere_, [encode, end = std::move(end), &world]() mutable {
                encode();
                // The reference goes back too: one that stayed here might be the last, and would destroy generator and
                // handlers on this thread, while the loop changes the store's list. A loop that is stopped keeps it
                // and destroys it in the end; if posting throws, there is no way back.
                auto const loop = world.get_executor();
                run_on(loop, std::move(end));
            });
        else
            run_on(world.get_executor(), [this, &p, end = std::move(end)] {
                slice_on_loop(p);
                end();
            });
    }

    void slice_on_loop(part& p)
    {
        if (this->given_up())
            return;
        auto const& world = this->state_->world;
        std::uint32_t calls = 0;
        auto const enough_calls = [&] { return options_.calls != 0 && ++calls >= options_.calls; };
        auto const until = after(world.now(), options_.budget);
        p.producer.run([&] { return enough_calls() || world.now() >= until; });
    }

    void end_slice(part& p)
    {
        BOOST_ASSERT(p.running);
        p.running = false;
        if (p.producer.failed() && !this->failed_) {
            this->failed_ = p.producer.failed();
            this->detail_ = p.producer.detail();
        }
        for (auto& c : p.producer.take()) {
            this->chunks_.push_back({std::move(c), p.partition});
            ++p.waiting;
        }
        PERDURE_COSTLY_ASSERT(check_invariants() == 0);
        produce();
        this->write_next();
    }

    // The number of the first invariant that does not hold, 0 if all do. It reads no producer.
    int check_invariants() const
    {
        std::size_t counted = 0;
        for (auto const& p : parts_)
            counted += p.waiting;
        return counted == this->chunks_.size() ? 0 : 2;
    }

    slice_options options_;
    std::optional<asio::any_io_executor> elsewhere_;
    fifo<part> parts_;
};

} // namespace perdure::detail

#endif
