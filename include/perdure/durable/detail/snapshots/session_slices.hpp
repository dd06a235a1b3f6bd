// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SNAPSHOTS_SESSION_SLICES_HPP
#define PERDURE_DURABLE_DETAIL_SNAPSHOTS_SESSION_SLICES_HPP

#include <perdure/detail/fifo.hpp>
#include <perdure/durable/detail/commands/client_sessions.hpp>
#include <perdure/durable/detail/commands/remembered_keys.hpp>

#include <boost/assert.hpp>

#include <cstdint>
#include <utility>
#include <vector>

namespace perdure::detail {

/// Writes the bytes of client_sessions::save in slices, because there may be millions of keys.
class session_slices {
public:
    /// Writes all that precedes the keys. The sessions may change afterwards.
    template <class Archive>
    void begin(Archive& ar, client_sessions const& sessions)
    {
        until_keys<Archive> front{ar, *this};
        sessions.save(front);
    }

    /// After begin(): the number of bytes that save_some() will write.
    std::uint64_t bytes() const noexcept
    {
        std::uint64_t sum = 8 * after_keys_.size();
        for (auto const& keys : keys_)
            sum += keys.saved_bytes();
        return sum;
    }

    /// Returns whether it needs another call.
    template <class Archive>
    bool save_some(Archive& ar)
    {
        if (keys_.empty())
            return false;
        if (!has_count_)
            keys_.front().save_count(ar);
        has_count_ = keys_.front().save_block(ar);
        if (!has_count_)
            keys_.pop_front();
        if (keys_.empty())
            for (auto const number : std::exchange(after_keys_, {}))
                ar << number;
        return true;
    }

private:
    template <class Archive>
    struct until_keys {
        Archive& ar;
        session_slices& later;

        template <class T>
        until_keys& operator<<(T const& value)
        {
            BOOST_ASSERT(later.keys_.empty());
            ar << value;
            return *this;
        }
        until_keys& operator<<(std::uint64_t number)
        {
            if (later.keys_.empty())
                ar << number;
            else
                later.after_keys_.push_back(number);
            return *this;
        }
        void save_later(remembered_keys const& keys) { later.keys_.emplace_back(keys); }
    };

    fifo<remembered_keys> keys_;
    std::vector<std::uint64_t> after_keys_;
    bool has_count_ = false; ///< The archive has that of the first keys.
};

} // namespace perdure::detail

#endif
