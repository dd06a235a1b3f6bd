// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_MEMBERSHIP_LONE_WRITER_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_MEMBERSHIP_LONE_WRITER_HPP

#include <perdure/detail/shared_function.hpp>
#include <perdure/durable/detail/log/durable_log.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/detail/consensus/log_point.hpp>
#include <perdure/replicated/detail/consensus/lone_member.hpp>
#include <perdure/wal/position.hpp>
#include <perdure/world/detail/explained.hpp>

#include <cstddef>
#include <cstdint>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

/// Does what `perdure-inspect alone` does, during an opening. So it also reaches a shared log that
/// other members have open. See replicated_group::continue_alone.
class lone_writer final : public log_listener {
public:
    explicit lone_writer(std::uint64_t identity) : identity_(identity) {}

    /// @param resume  of the snapshot that was loaded; empty if there is none
    void begin(std::vector<std::byte> const& resume, position first)
    {
        member_ = {};
        failure_ = {};
        next_ = first;
        if (!resume.empty())
            member_.restore(decode_log_point(resume, failure_));
    }
    void take(position at, std::span<std::byte const> record)
    {
        if (std::exchange(next_, at + 1) != at)
            member_.replay_gap();
        if (!failure_)
            member_.replay(record, failure_);
    }

    /// Calls `done` once the log has the records, perhaps inside this call or one of the log.
    void write(durable_log& log, shared_function<void(error_code)> const& done)
    {
        auto const members = member_.members();
        if (failure_ || members.group == identity_) // An earlier attempt has written them.
            return done(failure_);
        if (!member_.has_state() || !member_.self(members))
            return done(explained(errc::acknowledged_data_lost,
                                  "a copy that must continue alone, but has no complete state"));
        records_ = member_.go_on_alone(identity_);
        missing_ = records_.size();
        done_ = done;
        std::vector<std::span<std::byte const>> const all(records_.begin(), records_.end());
        error_code refused;
        log.append(all, refused);
        if (refused)
            written(refused, 0, 0);
    }

private:
    void written(error_code ec, position, std::size_t count) override
    {
        missing_ -= ec ? missing_ : count;
        if (missing_ == 0 && done_)
            std::exchange(done_, nullptr)(ec);
    }
    void postponed() override {}

    std::uint64_t identity_;
    lone_member member_;
    position next_ = 0;
    error_code failure_;
    std::vector<std::vector<std::byte>> records_;
    std::size_t missing_ = 0; ///< The records that are not on disk yet.
    shared_function<void(error_code)> done_;
};

} // namespace perdure::detail

#endif
