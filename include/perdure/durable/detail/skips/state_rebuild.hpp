// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SKIPS_STATE_REBUILD_HPP
#define PERDURE_DURABLE_DETAIL_SKIPS_STATE_REBUILD_HPP

#include <perdure/detail/shared_function.hpp>
#include <perdure/durable/detail/log/command_reader.hpp>
#include <perdure/durable/detail/snapshots/replay_rules.hpp>
#include <perdure/durable/detail/state_parts.hpp>
#include <perdure/world/detail/any_world.hpp>
#include <perdure/world/detail/run_on.hpp>

#include <cstddef>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Recovers a state from the last snapshot and the log, beside the live one, up to a position.
 *
 * File jobs load and read. Unlike a snapshot_replay, it applies the commands on the loop, as an
 * opening does, because few states allow `apply` on another thread. If the program
 * reads a durable state meanwhile, a new rebuild does all that within start().
 */
template <class Types>
class state_rebuild : public std::enable_shared_from_this<state_rebuild<Types>> {
public:
    /// Gets the reason for an error. With operation_aborted, a later rebuild may succeed.
    using done_function = shared_function<void(error_code, std::string const&)>;

    state_rebuild(any_world const& world, state_parts<Types>& parts, position target,
                  done_function done)
        : jobs_(world.apart()),
          executor_(world.get_executor()),
          parts_(parts),
          state_(parts.codec.types, parts.options.sessions, state_use::incoming),
          target_(target),
          done_(std::move(done))
    {
        if (auto const& beside = parts.codec.types.beside)
            for (auto const& named : *beside)
                state_.add(named);
        state_.copy_skips(parts.state);
        if (parts.checks_results())
            state_.results().check_up_to(target, parts.author());
    }

    /// @param blocks  only for a log whose reader never waits
    void start(replay_base base, bool blocks)
    {
        blocks_ = blocks;
        if (base.id == 0)
            return blocks ? advance() : continue_later();
        file_job(
            [this, base, read = parts_.snapshots->reader(), codec = parts_.codec](any_files&,
                                                                                  error_code& ec) {
                why_ = read(
                    base.id, [&](byte_source& source) { codec.decode(source, image_); }, ec);
            },
            [self = this->shared_from_this(), base](error_code ec) { self->loaded(base, ec); });
    }

    /// The parts are not used afterwards, and `done` is not called.
    void cancel() noexcept { done_ = nullptr; }

    applied_state<Types>& state() noexcept { return state_; }
    bool is_applying() const noexcept { return is_applying_; }

private:
    /// A large batch that still lets the loop do its other work.
    static constexpr std::size_t commands_a_turn = 2048;

    struct record {
        position at;
        std::size_t offset, size;
    };

    void file_job(shared_function<void(any_files&, error_code&)> const& work,
                  shared_function<void(error_code)> const& done)
    {
        if (!blocks_)
            return jobs_.file_job([work](any_files& files, error_code& ec) { work(files, ec); },
                                  [done](error_code ec) { done(ec); });
        auto files = jobs_.blocking_files();
        error_code ec;
        work(files, ec);
        done(ec);
    }

    void end(error_code ec, std::string const& why)
    {
        if (done_)
            std::exchange(done_, nullptr)(ec, why);
    }

    void loaded(replay_base base, error_code ec)
    {
        if (ec)
            return end(ec, "snapshot " + std::to_string(base.id) + " cannot be loaded: " + why_);
        resume_ = std::move(image_.resume);
        state_.load(std::move(image_), base.next);
        advance();
    }

    void continue_later()
    {
        run_on(executor_, [self = this->shared_from_this()] { self->advance(); });
    }

    void advance()
    {
        for (std::size_t n = 0; done_ && next_ != piece_.size() && state_.reached() < target_;
             ++n) {
            if (n == commands_a_turn && !blocks_)
                return continue_later();
            apply(piece_[next_++]);
        }
        if (!done_)
            return;
        if (state_.reached() == target_ && state_.whole())
            return end({}, {});
        if (state_.reached() >= target_)
            return end(errc::no_good_snapshot, "its snapshot has later commands");
        read_piece();
    }

    void apply(record const& r)
    {
        if (r.at != state_.reached() + 1)
            return end(errc::acknowledged_data_lost, "the log lacks " + next_record());
        auto const bytes = std::span<std::byte const>(bytes_).subspan(r.offset, r.size);
        if (bytes.empty() || parts_.recovery.is_named(r.at))
            return state_.skip(r.at);
        error_code refused;
        std::string why;
        auto const keep = parts_.lifetime.lock(); // `apply` may destroy the owner.
        is_applying_ = true;
        state_.replay(parts_.command_for(bytes), r.at, bytes, why, refused);
        is_applying_ = false;
        if (refused)
            end(refused, "record " + std::to_string(r.at) + " of the log " + why);
    }

    void read_piece()
    {
        if (!reader_)
            reader_ = parts_.log->read_commands(
                state_.reached() + 1, resume_, [weak = this->weak_from_this()] {
                    if (auto const self = weak.lock(); self && std::exchange(self->waits_, false))
                        self->continue_later();
                });
        auto ec = unread_;
        waits_ = !ec && !reader_->prepare(ec);
        if (ec)
            return end(ec, "the log cannot be read from " + next_record());
        if (waits_)
            return;
        piece_.clear();
        bytes_.clear();
        next_ = 0;
        file_job(
            [this](any_files& files, error_code& failed) {
                reader_->read(
                    files,
                    [this](position at, std::span<std::byte const> bytes) {
                        piece_.push_back({at, bytes_.size(), bytes.size()});
                        bytes_.insert(bytes_.end(), bytes.begin(), bytes.end());
                    },
                    failed);
            },
            [self = this->shared_from_this()](error_code failed) {
                self->unread_ = failed; // It counts only if the piece ends before the target.
                self->advance();
            });
    }

    std::string next_record() const { return "record " + std::to_string(state_.reached() + 1); }

    any_world jobs_;
    asio::any_io_executor executor_;
    state_parts<Types>& parts_;
    applied_state<Types> state_;
    position target_;
    done_function done_; ///< Empty after the end.
    std::vector<std::byte> resume_;
    std::size_t next_ = 0; ///< In the piece.
    error_code unread_;
    bool waits_ = false; ///< For the log.
    bool blocks_ = false;
    bool is_applying_ = false;

    // A running job owns these members.
    durable_image image_;
    std::string why_;
    std::unique_ptr<command_reader> reader_;
    std::vector<record> piece_;
    std::vector<std::byte> bytes_;
};

} // namespace perdure::detail

#endif
