// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_READ_BATCH_OFFER_HPP
#define PERDURE_WAL_DETAIL_READ_BATCH_OFFER_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/error.hpp>
#include <perdure/wal/position.hpp>
#include <perdure/wal/reader_place.hpp>
#include <perdure/world/detail/cancellation_relay.hpp>

#include <boost/asio/error.hpp>

#include <memory>
#include <utility>

namespace perdure::detail {

/* Decides whether the program has got the records of a reader's last read (a batch).
 *
 *     none --a wait that cannot be cancelled succeeds----------------------------> delivered
 *     none --another wait succeeds--> offered --the program looks, or commits----> delivered
 *     none --a cancelled wait has read records--> withheld <--the next wait-- offered
 *
 * A wait completes at once with a withheld batch, and leaves that state as it would leave `none`. Until
 * then the reader shows no records, and its place from before that batch, so no commit can pass it.
 */
class batch_offer {
public:
    /// Begins a wait of a reader with this place and next position, and returns the wait's handler.
    template <class Handler>
    static auto begin(std::shared_ptr<batch_offer> offer, reader_place const& place, position next,
                      Handler handler)
    {
        if (offer->state_ == state::offered || offer->state_ == state::withheld)
            offer->state_ = state::withheld;
        else
            *offer = batch_offer(place, next);
        return with_interest(std::move(handler),
                             [offer = std::move(offer)](Handler&& h, caller_interest interest,
                                                        error_code const& ec) {
                                 std::move(h)(ec ? ec : offer->arrive(interest));
                             });
    }

    batch_offer() = default;

    bool is_withheld() const noexcept { return state_ == state::withheld; }
    /// The reader has moved, so its batch is gone.
    void forget() noexcept { state_ = state::none; }

    // The program calls these three through its reader. Each delivers a batch that was offered.

    /// Whether the program may see the reader's records.
    bool shows_records() noexcept
    {
        if (state_ == state::offered)
            state_ = state::delivered;
        return state_ == state::delivered;
    }
    reader_place shown_place(reader_place const& of_reader) noexcept
    {
        return shows_records() || !is_withheld() ? of_reader : place_before_;
    }
    position shown_next(position of_reader) noexcept
    {
        return shows_records() || !is_withheld() ? of_reader : next_before_;
    }

private:
    enum class state : unsigned char { none, withheld, offered, delivered };

    batch_offer(reader_place const& place, position next) : place_before_(place), next_before_(next)
    {
    }

    error_code arrive(caller_interest interest) noexcept
    {
        state_ = interest == caller_interest::certain  ? state::delivered
                 : interest == caller_interest::likely ? state::offered
                                                       : state::withheld;
        return is_withheld() ? error_code(asio::error::operation_aborted) : error_code();
    }

    state state_ = state::none;
    reader_place place_before_;
    position next_before_ = 0;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
