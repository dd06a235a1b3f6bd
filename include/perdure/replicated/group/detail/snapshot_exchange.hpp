// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_GROUP_DETAIL_SNAPSHOT_EXCHANGE_HPP
#define PERDURE_REPLICATED_GROUP_DETAIL_SNAPSHOT_EXCHANGE_HPP

#include <perdure/bytes/crc32c.hpp>
#include <perdure/detail/invariant.hpp>
#include <perdure/durable/detail/durable_image.hpp>
#include <perdure/durable/detail/snapshot_trials.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/group/detail/group_message.hpp>
#include <perdure/replicated/group/options.hpp>
#include <perdure/snapshot/detail/exchanged_snapshots.hpp>
#include <perdure/snapshot/report.hpp>
#include <perdure/time.hpp>

#include <boost/asio/bind_executor.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Transfers snapshots between members, from file to file: one that this member fetches, and one that others fetch.
 *
 * The receiver asks for one part after the other, and so sets the pace. Used on the loop.
 *
 * Invariants:
 * 1. Parts are kept only during a fetch, and begin with the first byte.
 * 2. At most one snapshot is being opened for others.
 */
template <class World>
class snapshot_exchange : public std::enable_shared_from_this<snapshot_exchange<World>> {
public:
    using store_type = exchanged_snapshots<World>;

    struct calls {
        std::function<void(member_id to, std::vector<std::byte> message)> send;
        /// A snapshot was fetched and is stored here; null: that failed.
        std::function<void(std::shared_ptr<durable_image>)> fetched;
        /// A member asks for a snapshot, and no stored one is suitable.
        std::function<void(group_message::snapshot_ask const&)> wanted;
    };

    /// `patience`: how long the other side may be silent.
    snapshot_exchange(World world, std::shared_ptr<store_type> store, durable_codec codec,
                      std::shared_ptr<snapshot_trials> trials, std::chrono::nanoseconds patience,
                      calls c)
        : world_(std::move(world)),
          store_(std::move(store)),
          codec_(std::move(codec)),
          trials_(std::move(trials)),
          patience_(patience),
          calls_(std::move(c))
    {
    }

    /// Releases a snapshot that nobody fetches any more, and ends a fetch that has timed out.
    void expire(time_point now)
    {
        BOOST_ASSERT(arriving_ ? fetching() : taken_ == 0);
        if (now >= hold_until_)
            held_ = nullptr;
        if (from_ != 0 && now >= take_until_) {
            stop_fetching();
            calls_.fetched(nullptr);
        }
    }

    // -- the one that is fetched

    void fetch(member_id from, log_index reaching)
    {
        stop_fetching();
        from_ = from;
        reaching_ = reaching;
        ask();
    }
    bool fetching() const noexcept { return from_ != 0; }
    void stop_fetching()
    {
        from_ = 0;
        forget_parts();
    }

    void take(member_id from, group_message::checked_part const& p)
    {
        if (from_ != 0 && from == from_ && crc32c(p.part.bytes) != p.checksum)
            return ask();
        take(from, p.part, p.digest);
    }
    /// Two files of one index and size can differ, for example in the order of a hash map. `digest`
    /// tells them apart. Releases up to 0.3.0 send none.
    void take(member_id from, group_message::snapshot_part const& p, std::uint64_t digest = 0)
    {
        if (from_ == 0 || from != from_)
            return;
        if (arriving_ && (p.index != index_ || p.size != size_ || digest != digest_))
            forget_parts(); // The sender has a newer one by now.
        if (p.offset != taken_)
            return taken_ == 0 ? ask() : void(); // Else it comes a second time.
        if (!arriving_)
            begin(p);
        digest_ = digest;
        taken_ += p.bytes.size();
        take_until_ = (time_point::max)(); // The local disk has no timeout.
        bool const last = taken_ == size_;
        arriving_->add(p.bytes, [weak = this->weak_from_this(), last, number = number_] {
            if (auto const self = weak.lock(); self && !last && self->number_ == number)
                self->ask();
        });
        if (last)
            arriving_->finish();
    }

    // -- the one that others fetch

    void give(member_id to, group_message::snapshot_ask const& a) { give(to, a, true); }

    /// A snapshot was stored here. @param whole  see applied_state::whole.
    void stored(log_index index, bool whole)
    {
        if (whole)
            whole_ = index;
        if (auto const [to, a] = std::exchange(waiting_, {}); to != 0)
            give(to, a, false);
    }

private:
    using opened = typename store_type::opened;

    /// @param may_wait  for another snapshot, if none will do.
    void give(member_id to, group_message::snapshot_ask const& a, bool may_wait)
    {
        hold_until_ = after(world_.now_with_suspend(), patience_);
        if (!held_ || !will_do(*held_, a))
            return open(to, a, may_wait);
        auto const offset = a.offset < held_->info().raw_size ? a.offset : 0;
        auto const bytes = std::make_shared<std::vector<std::byte>>(snapshot_part_bytes);
        world_.async_file_job(
            [store = store_, held = held_, bytes, offset](auto&, error_code& ec) {
                bytes->resize(store->read_at(*held, offset, *bytes, ec));
                return crc32c(*bytes);
            },
            on_loop([to, a, may_wait, offset, bytes,
                     held = held_](snapshot_exchange& self, error_code ec, std::uint32_t checksum) {
                auto const& of = held->info();
                group_message::checked_part const p{
                    of.digest.low, checksum, {of.position, of.raw_size, offset, *bytes}};
                if (!ec)
                    return self.calls_.send(to, a.wants_check ? encode(p) : encode(p.part));
                self.held_ = nullptr;
                if (may_wait)
                    self.want(to, a); // The file is bad. The state is still here.
            }));
    }

    /// Calls `f` only if this object still exists.
    template <class F>
    auto on_loop(F f)
    {
        return asio::bind_executor(world_.get_executor(),
                                   [weak = this->weak_from_this(), f = std::move(f)]<class... R>(
                                       error_code ec, R&&... results) mutable {
                                       if (auto const self = weak.lock())
                                           f(*self, ec, std::forward<R>(results)...);
                                   });
    }

    void ask()
    {
        take_until_ = after(world_.now_with_suspend(), patience_);
        calls_.send(from_, encode(group_message::snapshot_ask{
                               .reaching = reaching_, .offset = taken_, .wants_check = true}));
    }

    void begin(group_message::snapshot_part const& p)
    {
        BOOST_ASSERT(!arriving_ && p.offset == 0);
        index_ = p.index;
        size_ = p.size;
        auto const image = std::make_shared<durable_image>();
        arriving_ = store_->take([image, codec = codec_, trials = trials_](byte_source& source) {
            auto const bytes = source.rest();
            codec.decode(source, *image);
            trials->loaded(bytes);
        });
        arriving_->waiting.push(
            on_loop([image, number = number_](snapshot_exchange& self, error_code ec,
                                              snapshot_info const&) {
                if (self.number_ != number)
                    return;
                BOOST_ASSERT(self.fetching()); // A fetch ends once.
                self.stop_fetching();
                self.calls_.fetched(ec ? nullptr : image);
            }));
        arriving_->start(p.index, codec_.id(), codec_.version());
    }

    void forget_parts()
    {
        ++number_;
        taken_ = 0;
        if (arriving_)
            std::exchange(arriving_, nullptr)->cancel();
    }

    bool will_do(opened const& s, group_message::snapshot_ask const& a) const
    {
        bool const may_be_ahead = codec_.types.snapshots_may_be_ahead;
        return s.info().position >= a.reaching &&
               (a.may_be_ahead || !may_be_ahead || s.info().position == whole_);
    }

    void open(member_id to, group_message::snapshot_ask const& a, bool may_wait)
    {
        if (std::exchange(opening_, true))
            return; // It will ask again.
        store_->open_newest(on_loop([to, a, may_wait](snapshot_exchange& self, error_code ec,
                                                      std::shared_ptr<opened> const& found) {
            BOOST_ASSERT(self.opening_);
            self.opening_ = false;
            if (!ec && self.will_do(*found, a)) {
                self.held_ = found;
                self.give(to, a, may_wait);
            } else if (may_wait) {
                self.want(to, a);
            }
        }));
    }

    void want(member_id to, group_message::snapshot_ask const& a)
    {
        waiting_ = {to, a};
        calls_.wanted(a);
    }

    World world_;
    std::shared_ptr<store_type> store_;
    durable_codec codec_;
    std::shared_ptr<snapshot_trials> trials_;
    std::chrono::nanoseconds patience_;
    calls calls_;

    member_id from_ = 0; ///< 0: nothing is fetched.
    log_index reaching_ = 0;
    log_index index_ = 0;                                     ///< Of the snapshot whose parts come,
    std::uint64_t size_ = 0;                                  ///< and of all its bytes.
    std::uint64_t digest_ = 0;                                ///< Of the sender's file.
    std::uint64_t taken_ = 0;                                 ///< So many came.
    std::shared_ptr<typename store_type::arriving> arriving_; ///< Null before the first part.
    std::uint64_t number_ = 0; ///< Results with another number are stale.
    time_point take_until_{};

    std::shared_ptr<opened> held_;
    bool opening_ = false;
    log_index whole_ = 0; ///< The last one here that holds no effects of later entries.
    std::pair<member_id, group_message::snapshot_ask>
        waiting_{}; ///< The last request that had to wait; 0: none.
    time_point hold_until_{};
};

} // namespace perdure::detail

#endif
