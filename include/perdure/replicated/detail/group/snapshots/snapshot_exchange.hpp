// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_SNAPSHOTS_SNAPSHOT_EXCHANGE_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_SNAPSHOTS_SNAPSHOT_EXCHANGE_HPP

#include <perdure/bytes/crc32c.hpp>
#include <perdure/detail/id_map.hpp>
#include <perdure/detail/invariant.hpp>
#include <perdure/detail/new_shared.hpp>
#include <perdure/detail/shared_function.hpp>
#include <perdure/durable/detail/database/database_driver.hpp>
#include <perdure/durable/detail/durable_image.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/detail/group/network/group_message.hpp>
#include <perdure/replicated/detail/group/snapshots/fetch_patience.hpp>
#include <perdure/replicated/detail/link/part_window.hpp>
#include <perdure/replicated/options.hpp>
#include <perdure/snapshot/detail/store/exchanged_snapshots.hpp>
#include <perdure/snapshot/report.hpp>
#include <perdure/time.hpp>
#include <perdure/world/detail/driver.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Transfers snapshots between members, from file to file. A member fetches one at a time.
 *
 * This is Raft's InstallSnapshot, except that the receiver requests each part, and so sets the pace.
 * Several requests are in flight, and both sides keep their place when a connection is lost.
 * The files of a database bypass both stores: see database_offer.
 *
 * Invariants:
 * 1. Parts are kept only during a fetch, and begin with the first byte.
 * 2. At most one snapshot is being opened for others.
 * 3. No member's request displaces another's, because a member repeats it only after a long timeout.
 * 4. A member gets all parts from the file with which it began, as long as that can be read.
 */
template <class World>
class snapshot_exchange : public driver<snapshot_exchange<World>, World> {
    using base = driver<snapshot_exchange, World>;
    using base::on_loop, base::world_;

public:
    using store_type = exchanged_snapshots<World>;

    struct calls {
        shared_function<void(member_id to, std::vector<std::byte> message)> send;
        /// A snapshot was fetched and is stored here; null: that failed.
        shared_function<void(std::shared_ptr<durable_image>)> fetched;
        /// A member asks for a snapshot, and no stored one is suitable.
        shared_function<void(group_message::snapshot_ask const&)> wanted;
        std::weak_ptr<database_driver> database; ///< Empty for other states.
    };

    /// @param timeout  the time that the other side may be silent at least: see fetch_patience
    snapshot_exchange(World world, std::shared_ptr<store_type> store, durable_codec codec,
                      std::chrono::nanoseconds timeout, calls c)
        : base(std::move(world)),
          store_(std::move(store)),
          codec_(std::move(codec)),
          timeout_(timeout),
          calls_(std::move(c))
    {
    }

    /// Releases a snapshot that nobody fetches any more, and ends a fetch that has timed out.
    /// @param has_other_sender  a member besides source() answers
    void expire(time_point now, bool has_other_sender)
    {
        BOOST_ASSERT(has_parts() ? fetching() : window_.received() == 0);
        readers_.erase_if([now](auto const& r) { return now >= r.second.release_at; });
        if (readers_.empty())
            served_ = nullptr;
        if (!awaits_part())
            return;
        if (has_parts() && !has_other_sender)
            patience_.on_no_other_sender(now);
        if (patience_.has_ended(now)) {
            given_up_ = from_;
            stop_fetching();
            calls_.fetched(nullptr);
        } else if (has_parts() && patience_.take_probe(now)) {
            request_part(window_.probe(now));
        }
    }

    /// Reports the incomplete message of source(), because one part may take longer than a timeout.
    void on_arriving(std::span<std::byte const> message, time_point now)
    {
        if (std::exchange(arriving_bytes_, message.size()) == message.size() || message.empty())
            return;
        auto const what = static_cast<group_message::kind>(message.front());
        if (what == group_message::kind::checked_part)
            patience_.on_progress(now);
    }

    void on_connected(member_id peer)
    {
        if (peer != from_)
            return;
        window_.on_reconnected();
        request_parts();
    }
    /// The last parts may be lost, even if all were sent.
    void on_disconnected(member_id peer)
    {
        if (auto const r = readers_.find(peer); r != readers_.end() && r->second.was_sent_all)
            keep_for(peer, r->second.file, false);
    }

    /// Why this member could not store or load the last snapshot. Each error is returned once.
    error_code take_failure() noexcept { return std::exchange(failure_, {}); }

    /// Whether expire() still has something to end.
    bool is_busy() const noexcept { return from_ != 0 || served_ || !readers_.empty() || opening_; }

    // -- fetching

    void fetch(member_id from, log_index reaching)
    {
        stop_fetching();
        from_ = from;
        reaching_ = reaching;
        window_ = part_window(snapshot_part_bytes, parts_max);
        patience_.wait(world_.now_with_suspend());
        request_parts();
    }
    member_id source() const noexcept { return from_; }
    bool fetching() const noexcept { return from_ != 0; }
    void stop_fetching()
    {
        if (has_parts())
            patience_.on_parts_gone();
        from_ = 0;
        discard_parts();
    }

    void on_part(member_id from, group_message::checked_part const& p)
    {
        if (from != from_ || crc32c(p.part.bytes) == p.checksum)
            return on_part(from, p.part, p.digest);
        window_.on_answer(p.part.offset, world_.now_with_suspend());
        request_parts();
    }
    /// Two files of one index and size can differ, for example in the order of a hash map. `digest`
    /// tells them apart.
    void on_part(member_id from, group_message::snapshot_part const& p, std::uint64_t digest)
    {
        if (from != from_ && from == given_up_ && p.offset == 0)
            patience_.on_late_part();
        if (from_ == 0 || from != from_ || window_.has_all())
            return;
        auto const now = world_.now_with_suspend();
        window_.on_answer(p.offset, now);
        if (has_parts() && (p.index != index_ || p.size != size_ || digest != digest_)) {
            // The sender has a newer one by now, and need only keep its log after that.
            reaching_ = (std::max)(reaching_, p.index);
            discard_parts();
            patience_.wait(now);
        }
        if (p.offset != window_.received())
            return request_parts();
        if (!has_parts())
            begin(p);
        digest_ = digest;
        window_.advance(p.bytes.size(), size_, now);
        patience_.on_progress(now);
        awaits_disk_ = true;
        bool const last = window_.has_all();
        if (to_database_)
            return to_database_(p.bytes, last);
        incoming_->add(p.bytes, next_request());
        if (last)
            incoming_->finish();
    }

    // -- serving

    bool has_readers() const noexcept { return !readers_.empty(); }
    void serve(member_id to, group_message::snapshot_ask const& a) { serve(to, a, true); }

    /// A snapshot was stored here. @param whole  see applied_state::whole.
    void stored(bool whole)
    {
        auto const database = calls_.database.lock();
        auto const offer = database ? database->take_offer() : nullptr;
        if (offer)
            served_ = offer;
        for (auto const& [to, a] : std::exchange(awaits_snapshot_, {}))
            serve(to, a, database && !whole && !offer); // A checkpoint was in the way.
    }

private:
    static constexpr std::size_t parts_max = 64; ///< In flight. They fill 1 Gbit/s at 130 ms.

    using opened = typename store_type::opened;
    struct request {
        group_message::snapshot_ask ask{};
        bool may_wait = false;
    };
    /// A member that fetches from here.
    struct reader {
        std::shared_ptr<served_snapshot> file{};
        time_point release_at{};
        bool was_sent_all = false;
    };

    /// @param may_wait  If no snapshot is suitable, the request waits for a new one.
    void serve(member_id to, group_message::snapshot_ask const& a, bool may_wait)
    {
        auto const r = readers_.find(to);
        bool const continues =
            a.offset != 0 && r != readers_.end() && is_suitable(r->second.file->info, a);
        if (!continues && !can_serve(a))
            return open(to, a, may_wait);
        auto const served = continues ? r->second.file : served_;
        auto const offset = a.offset < served->info.raw_size ? a.offset : 0;
        keep_for(to, served, offset + snapshot_part_bytes >= served->info.raw_size);
        auto const bytes = new_shared<std::vector<std::byte>>(snapshot_part_bytes);
        world_.file_job(
            [served, bytes, offset](auto&, error_code& ec) {
                bytes->resize(served->read(offset, *bytes, ec));
                return crc32c(*bytes);
            },
            on_loop([this, to, a, may_wait, offset, bytes, served](error_code ec,
                                                                   std::uint32_t checksum) {
                auto const& of = served->info;
                group_message::checked_part const p{
                    of.digest.low, checksum, {of.position, of.raw_size, offset, *bytes}};
                if (!ec)
                    return calls_.send(to, encode(p));
                readers_.erase_if([&](auto const& each) { return each.second.file == served; });
                if (served_ && served_ != served)
                    return serve(to, a, may_wait);
                served_ = nullptr;
                if (may_wait) // The file is damaged, so the state is saved again.
                    wait_for_snapshot(to, a);
            }));
    }

    /// A pause of the receiver's disk or link must not cost it all parts.
    void keep_for(member_id member, std::shared_ptr<served_snapshot> file, bool was_sent_all)
    {
        auto const time = (was_sent_all ? 1 : fetch_patience::timeouts_max) * timeout_;
        readers_[member] = {std::move(file), after(world_.now_with_suspend(), time), was_sent_all};
    }

    void request_parts()
    {
        if (!awaits_part())
            return;
        while (auto const offset = window_.next_request(world_.now_with_suspend()))
            request_part(*offset);
    }
    void request_part(std::uint64_t offset)
    {
        calls_.send(from_, encode(group_message::snapshot_ask{reaching_, offset}));
    }

    /// Only this wait has a timeout. The local disk has none.
    bool awaits_part() const noexcept { return fetching() && !awaits_disk_ && !window_.has_all(); }
    bool has_parts() const noexcept { return incoming_ || to_database_; }

    shared_function<void()> next_request()
    {
        return [weak = this->weak_from_this(), attempt = attempt_] {
            if (auto const self = weak.lock(); self && self->attempt_ == attempt) {
                self->awaits_disk_ = false;
                self->patience_.wait(self->world_.now_with_suspend());
                self->request_parts();
            }
        };
    }

    void begin(group_message::snapshot_part const& p)
    {
        BOOST_ASSERT(!has_parts() && p.offset == 0);
        index_ = p.index;
        size_ = p.size;
        auto const arrived = [weak = this->weak_from_this(), attempt = attempt_](
                                 error_code ec, std::span<std::byte const> checkpoint) {
            if (auto const self = weak.lock(); self && self->attempt_ == attempt)
                self->store_checkpoint(ec, checkpoint);
        };
        if (auto const database = calls_.database.lock())
            to_database_ = database->receive(p.bytes, next_request(), arrived);
        if (!to_database_)
            begin_storing(codec_.version());
    }

    void store_checkpoint(error_code const& ec, std::span<std::byte const> checkpoint)
    {
        if (ec) {
            failure_ = ec;
            stop_fetching();
            return calls_.fetched(nullptr);
        }
        begin_storing(checkpoint_version);
        incoming_->add(checkpoint, nullptr);
        incoming_->finish();
    }

    void begin_storing(std::uint32_t version)
    {
        auto const image = new_shared<durable_image>();
        incoming_ = store_->take(
            [image, codec = codec_](byte_source& source) { codec.decode(source, *image); });
        incoming_->waiting.push(
            on_loop([this, image, attempt = attempt_](error_code ec, snapshot_info const& info) {
                if (attempt_ != attempt)
                    return;
                BOOST_ASSERT(fetching()); // A fetch ends once.
                failure_ = ec;
                image->fetched_id = info.id;
                stop_fetching();
                calls_.fetched(ec ? nullptr : image);
            }));
        incoming_->start(index_, codec_.id(), version);
    }

    void discard_parts()
    {
        ++attempt_;
        window_.restart();
        awaits_disk_ = false;
        to_database_ = nullptr;
        if (incoming_)
            std::exchange(incoming_, nullptr)->cancel();
    }

    bool can_serve(group_message::snapshot_ask const& a) const
    {
        return served_ && is_suitable(served_->info, a);
    }
    static bool is_suitable(snapshot_info const& s, group_message::snapshot_ask const& a)
    {
        return s.position >= a.reaching && s.codec_version != checkpoint_version;
    }

    void open(member_id to, group_message::snapshot_ask const& a, bool may_wait)
    {
        if (std::exchange(opening_, true)) {
            awaits_opening_[to] = {a, may_wait};
            return;
        }
        store_->open_newest(
            on_loop([this, to, a, may_wait](error_code ec, std::shared_ptr<opened> const& found) {
                BOOST_ASSERT(opening_);
                opening_ = false;
                if (!ec && is_suitable(found->info(), a))
                    served_ = to_serve(found);
                if (can_serve(a)) // An offer may have come meanwhile.
                    serve(to, a, may_wait);
                else if (may_wait)
                    wait_for_snapshot(to, a);
                for (auto const& [next, r] : std::exchange(awaits_opening_, {}))
                    serve(next, r.ask, r.may_wait);
            }));
    }

    std::shared_ptr<served_snapshot> to_serve(std::shared_ptr<opened> const& found) const
    {
        auto served = new_shared<served_snapshot>();
        served->info = found->info();
        served->read = [store = store_, found](std::uint64_t offset, std::span<std::byte> out,
                                               error_code& ec) {
            return store->read_at(*found, offset, out, ec);
        };
        return served;
    }

    void wait_for_snapshot(member_id to, group_message::snapshot_ask const& a)
    {
        awaits_snapshot_[to] = a;
        calls_.wanted(a);
    }

    std::shared_ptr<store_type> store_;
    durable_codec codec_;
    std::chrono::nanoseconds timeout_;
    calls calls_;

    error_code failure_;
    member_id from_ = 0; ///< 0: nothing is fetched.
    log_index reaching_ = 0;
    log_index index_ = 0;      ///< The last entry of the snapshot that arrives.
    std::uint64_t size_ = 0;   ///< Its size in bytes.
    std::uint64_t digest_ = 0; ///< Of the sender's file.
    std::shared_ptr<typename store_type::arriving> incoming_; ///< Null before the first part.
    database_driver::part_function to_database_;              ///< It takes the parts of an offer.
    std::uint64_t attempt_ = 0; ///< Results with another number are stale.
    part_window window_{snapshot_part_bytes, parts_max};
    fetch_patience patience_{timeout_};
    member_id given_up_ = 0; ///< The last sender that was silent for too long.
    std::size_t arriving_bytes_ = 0;
    bool awaits_disk_ = false;

    std::shared_ptr<served_snapshot> served_; ///< For members that begin.
    id_map<member_id, reader> readers_;
    bool opening_ = false;
    id_map<member_id, request> awaits_opening_; ///< They came while `opening_` was set.
    id_map<member_id, group_message::snapshot_ask> awaits_snapshot_; ///< No stored one is suitable.
};

} // namespace perdure::detail

#endif
