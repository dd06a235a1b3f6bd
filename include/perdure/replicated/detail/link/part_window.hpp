// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_LINK_PART_WINDOW_HPP
#define PERDURE_REPLICATED_DETAIL_LINK_PART_WINDOW_HPP

#include <perdure/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

namespace perdure::detail {

/* Decides which parts of a file a receiver requests (a sliding window with go-back-N).
 *
 * The window has as many parts as arrive in one and a half of the shortest round trip. That fills
 * a fast link, and builds no long queue on a slow one, where heartbeats would wait in it. The highest
 * recent count applies, so that a pause of a busy machine does not close the window.
 *
 * The sender answers in order. So an answer proves that earlier requests without one are lost,
 * and no timer has to guess that. After a loss the window begins again with one part.
 *
 * Invariant: once next_request() returns nothing, the first missing part is requested.
 */
class part_window {
public:
    part_window(std::uint64_t part_bytes, std::size_t parts_max) noexcept
        : part_bytes_(part_bytes), parts_max_(parts_max)
    {
    }

    /// The bytes that have arrived without a gap.
    std::uint64_t received() const noexcept { return received_; }
    bool has_all() const noexcept { return size_ != 0 && received_ == size_; }

    /// The offset to request now. Call it until it returns nothing.
    std::optional<std::uint64_t> next_request(time_point now)
    {
        if (has_all())
            return std::nullopt;
        if (find(received_) == in_flight_.end())
            next_ = received_;
        else if (next_ >= size_ || in_flight_.size() >= width())
            return std::nullopt;
        return add_request(now);
    }
    /// The offset to request after a long silence (a tail loss probe). It is a new part if one is
    /// left, so it wastes nothing on a link that is only slow.
    std::uint64_t probe(time_point now) { return next_ < size_ ? add_request(now) : received_; }

    /// Call it for each part that comes, even if it is of no use.
    void on_answer(std::uint64_t offset, time_point now)
    {
        auto const r = find(offset);
        if (r == in_flight_.end())
            return;
        if (!r->is_repeated) // Otherwise this may answer the earlier request.
            round_trip_ = (std::min<std::chrono::nanoseconds>)(round_trip_, now - r->sent_at);
        if (offset > received_) { // The sender's queue may have overflowed.
            arrivals_.clear();
            peak_ = 0;
        }
        in_flight_.erase(in_flight_.begin(), r + 1);
    }
    /// The part at received() is accepted. @param size  of the whole file
    void advance(std::uint64_t bytes, std::uint64_t size, time_point now)
    {
        received_ += bytes;
        size_ = size;
        auto const horizon = round_trip_ * 3 / 2 + jitter;
        std::erase_if(arrivals_, [&](time_point at) { return now - at > horizon; });
        if (arrivals_.size() == parts_max_)
            arrivals_.erase(arrivals_.begin());
        arrivals_.push_back(now);
        if (arrivals_.size() >= peak_ || now - peak_at_ > peak_lifetime) {
            peak_ = arrivals_.size();
            peak_at_ = now;
        }
    }

    /// The requests in flight were lost with their connection.
    void on_reconnected() noexcept
    {
        in_flight_.clear();
        arrivals_.clear();
    }
    /// The sender has another file. It still answers the requests in flight.
    void restart() noexcept
    {
        received_ = size_ = 0;
        arrivals_.clear();
    }
    /// One file is complete. The window keeps its width for the next.
    void begin_next_file() noexcept
    {
        received_ = size_ = requested_ = 0;
        in_flight_.clear();
    }

private:
    static constexpr std::chrono::milliseconds jitter{10}; ///< Of the two loops and disks.
    static constexpr std::chrono::seconds peak_lifetime{3};

    struct request {
        std::uint64_t offset = 0;
        time_point sent_at{};
        bool is_repeated = false;
    };

    std::size_t width() const noexcept
    {
        return arrivals_.empty() ? 1 : (std::max<std::size_t>)(peak_, 2);
    }
    std::vector<request>::iterator find(std::uint64_t offset)
    {
        return std::ranges::find(in_flight_, offset, &request::offset);
    }
    std::uint64_t add_request(time_point now)
    {
        in_flight_.push_back({next_, now, next_ < requested_});
        next_ += part_bytes_;
        requested_ = (std::max)(requested_, next_);
        return in_flight_.back().offset;
    }

    std::uint64_t part_bytes_;
    std::size_t parts_max_;
    std::uint64_t size_ = 0; ///< Known from the first part on.
    std::uint64_t received_ = 0, next_ = 0;
    std::uint64_t requested_ = 0; ///< No byte from here on was ever requested.
    std::vector<request> in_flight_;
    std::vector<time_point> arrivals_;
    std::size_t peak_ = 0; ///< Their highest recent number.
    time_point peak_at_{};
    std::chrono::nanoseconds round_trip_ = std::chrono::seconds(2); ///< The shortest so far.
};

} // namespace perdure::detail

#endif
