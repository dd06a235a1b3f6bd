// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SYSTEM_FAILOVER_STORAGE_NODE_HPP
#define PERDURE_TESTS_SYSTEM_FAILOVER_STORAGE_NODE_HPP

#include "messages.hpp"
#include "quorum_client.hpp"
#include "shard_map.hpp"
#include "store_state.hpp"
#include <perdure/detector/heartbeat_sender.hpp>
#include <perdure/durable/durable.hpp>
#include <perdure/repair.hpp>

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/ip/udp.hpp>
#include <boost/asio/use_awaitable.hpp>

#include <functional>
#include <memory>
#include <set>
#include <string>
#include <utility>

namespace failover {

struct storage_options {
    node_id id = 0;
    std::string directory;            ///< For its log and snapshots.
    address_book addresses;           ///< Of all nodes, its own among them.
    asio::ip::udp::endpoint detector; ///< Where heartbeats go.
    std::chrono::milliseconds heartbeat_interval{100};
    std::uint64_t boot = 0; ///< Greater at every start, for heartbeats; 0: by the system's clock.
    std::uint64_t snapshot_every_bytes = 32U << 20;
    bool check_epochs = true; ///< False is a planted bug of the simulation.
    /// Told whenever this process has promised to keep a version; the simulation holds it to that.
    std::function<void(put_request const& put, std::uint64_t revision)> promised;
    /// Told when its log has lost records, before it asks the other owners for what was in them.
    std::function<void(perdure::position_range)> lost;
    perdure::wal_options log; ///< The directory is filled in.
};

/** One storage process: a durable map from key to version and content, served over a stream.
 *
 *  The host starts it on its World and keeps it; it recovers, then listens, then sends heartbeats, so
 *  that whoever is up can be asked.
 */
template <class World, class Durable = perdure::basic_durable<store_state, store_command, World,
                                                              store_command_codec>>
class storage_node : public std::enable_shared_from_this<storage_node<World, Durable>> {
public:
    storage_node(World world, storage_options options)
        : world_(world),
          options_(std::move(options)),
          store_(world, durable_options()),
          nodes_(world, options_.id, options_.addresses),
          client_(nodes_, std::make_shared<shard_map>())
    {
    }

    /// Recovers and serves; throws system_error when the store cannot be opened.
    asio::awaitable<void> run(std::function<void(perdure::durable_report const&)> recovered = {})
    {
        auto const self = this->shared_from_this();
        report_ = co_await store_.async_open(asio::use_awaitable);
        if (report_.loaded.id != 0)
            recovered_values_ = state().values.size();
        if (recovered)
            recovered(report_);
        nodes_.respond([weak = this->weak_from_this()](bytes body) -> asio::awaitable<bytes> {
            auto const node = weak.lock();
            if (!node)
                co_return encode(reply{});
            reply const answered = co_await node->answer(std::move(body));
            co_return encode(answered);
        });
        heartbeats_.emplace(world_, heartbeat_options());
        heartbeats_->open();
    }

    /// Where its count of syncs comes from, for stats.
    void count_syncs_by(std::function<std::uint64_t()> count) { count_syncs_ = std::move(count); }

    store_state const& state() const { return store_.state(); }

private:
    perdure::durable_options durable_options()
    {
        perdure::durable_options result;
        result.directory = options_.directory;
        result.snapshot_every_bytes = options_.snapshot_every_bytes;
        result.log = options_.log;
        result.sessions.results = 1; // A writer has one write under way.
        result.lost_ranges = [this](perdure::position_range lost, auto done) {
            stats_.records_lost += lost.count();
            if (options_.lost)
                options_.lost(lost);
            asio::co_spawn(world_.get_executor(), replace(this->shared_from_this(), lost, done),
                           ignore_lost_connections{});
        };
        return result;
    }

    perdure::heartbeat_sender_options heartbeat_options() const
    {
        perdure::heartbeat_sender_options result;
        result.cluster = cluster;
        result.node = options_.id;
        result.interval = options_.heartbeat_interval;
        result.boot = options_.boot;
        result.listeners = {options_.detector};
        return result;
    }

    asio::awaitable<reply> answer(bytes body)
    {
        auto const message = decode_request(body);
        if (!message)
            co_return reply{};
        try {
            auto handling = std::visit([this](auto const& m) { return this->handle(m); }, *message);
            co_return co_await std::move(handling);
        } catch (boost::system::system_error const&) {
            co_return reply{}; // The log has failed or is closing: nothing is promised.
        }
    }

    bool is_stale(std::size_t slot_number, epoch_number epoch) const
    {
        return options_.check_epochs && epoch < state().map.slots[slot_number].epoch;
    }

    asio::awaitable<reply> handle(put_request const& put)
    {
        ++stats_.puts;
        put_request mine = put;
        co_return co_await execute(std::move(mine));
    }

    asio::awaitable<reply> execute(put_request put)
    {
        if (!options_.check_epochs)
            put.slot_epoch = any_epoch;
        auto const before = state().revision;
        store_result came_to;
        store_command command(put);
        if (put.from.sequence == 0) {
            came_to = co_await store_.async_execute(std::move(command), asio::use_awaitable);
        } else {
            auto const [ec, result] = co_await store_.async_execute_once(
                put.from, std::move(command), asio::as_tuple(asio::use_awaitable));
            if (!ec)
                came_to = result;
            else if (ec == perdure::errc::session_expired)
                came_to.status = reply_status::new_client;
        }
        stats_.refused += came_to.status == reply_status::stale_epoch;
        if (came_to.status == reply_status::ok) {
            stats_.repeated += came_to.revision <= before;
            if (options_.promised)
                options_.promised(put, came_to.revision);
        }
        reply result;
        result.status = came_to.status;
        co_return result;
    }

    asio::awaitable<reply> handle(get_request const& get)
    {
        reply result;
        if (is_stale(slot_of(get.key), get.slot_epoch)) {
            result.status = reply_status::stale_epoch;
            co_return result;
        }
        if (auto const found = state().values.find(get.key); found != state().values.end())
            result.value = found->second;
        result.status = reply_status::ok;
        co_return result;
    }

    asio::awaitable<reply> handle(adopt_request const& adopt)
    {
        reply result;
        store_command command(adopt);
        auto const came_to =
            co_await store_.async_execute(std::move(command), asio::use_awaitable);
        result.status = came_to.status;
        co_return result;
    }

    asio::awaitable<reply> handle(repair_request const& asked)
    {
        reply result;
        for (auto const& [number, epoch] : asked.slots)
            if (options_.check_epochs && state().map.slots[number].epoch < epoch) {
                result.status = reply_status::behind;
                co_return result;
            }
        slot_values mine(state().values, asked.slots);
        perdure::error_code ec;
        result.answer = perdure::answer_repair(mine, asked.question, ec);
        if (!ec)
            result.status = reply_status::ok;
        co_return result;
    }

    // Takes over what the sources have more recently. Each copy carries the epoch of the pull, so a
    // pull that was overtaken by another change of the map fails instead of counting.
    asio::awaitable<reply> handle(pull_request const& pull)
    {
        std::map<std::size_t, epoch_number> const epochs(pull.slots.begin(), pull.slots.end());
        slot_values mine(state().values, pull.slots);
        std::uint32_t whole = 0;
        reply result;
        for (node_id source : pull.sources) {
            if (source == options_.id)
                continue;
            perdure::repair mend(mine, unhurried);
            std::vector<put_request> values;
            while (co_await mend_further(mend, source, pull.slots, values)) {
                for (put_request& value : values) {
                    value.slot_epoch = options_.check_epochs ? epochs.at(slot_of(value.key)) : any_epoch;
                    result.bytes += value.content.size();
                }
                result.count += values.size();
                if (values.empty())
                    continue;
                store_command command(restore_request{{}, values});
                auto const came_to =
                    co_await store_.async_execute(std::move(command), asio::use_awaitable);
                if (came_to.status != reply_status::ok)
                    co_return result;
                for (put_request const& value : std::exchange(values, {}))
                    if (options_.promised)
                        options_.promised(value, state().revision);
            }
            whole += !mend.next();
        }
        stats_.pulled += result.count;
        if (whole >= pull.needed)
            result.status = reply_status::ok;
        co_return result;
    }

    asio::awaitable<reply> handle(forward_request const& forward)
    {
        write_numbers numbers([world = world_] { return world.entropy(); }, forward.numbers);
        bool const acknowledged = co_await client_.try_put_at(
            forward.at, forward.key, forward.version, forward.content, numbers);
        reply result;
        result.status = acknowledged ? reply_status::ok : reply_status::failed;
        co_return result;
    }

    asio::awaitable<reply> handle(stats_request const&)
    {
        reply result;
        result.status = reply_status::ok;
        result.stats = stats_;
        result.stats.keys = state().values.size();
        result.stats.forwards_refused = client_.stale_answers();
        result.stats.syncs = count_syncs_();
        result.stats.recovered_from_snapshot = recovered_values_;
        result.stats.recovered_from_log = report_.commands_replayed;
        result.stats.recovery_microseconds = static_cast<std::uint64_t>(
            std::chrono::duration_cast<std::chrono::microseconds>(report_.took).count());
        co_return result;
    }

    asio::awaitable<reply> handle(map_request const&)
    {
        reply result;
        result.status = reply_status::ok;
        result.map = state().map;
        co_return result;
    }

    asio::awaitable<reply> handle(restore_request const&)
    {
        co_return reply{}; // Stands in logs only.
    }

    // -- lost records ----------------------------------------------------------------------------

    using lost_records = std::vector<bytes>;

    /* What to put in place of lost records. The other owners have other logs, so not the records
     * themselves, but what those were for: the map, and every value that the owners of our slots
     * have. All of it goes into the first record; the others do nothing.
     *
     * That is as good where the lost ones are older than any call that is under way, as those are
     * that rot. We answer nobody until it is done.
     */
    asio::awaitable<void> replace(std::shared_ptr<storage_node> /*keeps this alive*/,
                                  perdure::position_range lost,
                                  std::function<void(perdure::error_code, lost_records)> done)
    {
        std::optional<restore_request> found;
        typename World::timer timer(world_);
        while (!(found = co_await ask_owners())) {
            timer.expires_after(restore_pause);
            co_await timer.async_wait(asio::use_awaitable);
        }
        stats_.values_restored += found->values.size();
        auto const record = [](store_command what) {
            auto const command = store_command_codec::encode(what);
            return perdure::detail::encode_durable_record({.command = command});
        };
        lost_records records(static_cast<std::size_t>(lost.count()), record(restore_request{}));
        records.front() = record(std::move(*found));
        done({}, std::move(records));
    }

    // Nothing unless all other owners of our slots have answered, each of which may be the only one
    // that has a value beside us, and two owners of every other slot: one of them would know if it
    // had become ours.
    asio::awaitable<std::optional<restore_request>> ask_owners()
    {
        restore_request found{state().map, {}};
        std::vector<node_id> answered;
        for (auto const& [node, address] : options_.addresses) {
            if (node == options_.id)
                continue;
            request message = map_request{};
            auto const known = co_await ask(node, std::move(message), restore_timeout);
            if (known.status != reply_status::ok || !known.map)
                continue;
            found.map.merge(*known.map);
            answered.push_back(node);
        }
        slot_list ours;
        std::set<node_id> owners;
        for (std::size_t i = 0; i != slot_count; ++i) {
            slot const& s = found.map.slots[i];
            auto others = s.write_targets();
            bool const mine = std::erase(others, options_.id) != 0;
            if (mine ? count_in(others, answered) != others.size()
                     : count_in(s.owners, answered) < quorum)
                co_return std::nullopt;
            if (mine) {
                ours.emplace_back(static_cast<std::uint32_t>(i), 0);
                owners.insert(others.begin(), others.end());
            }
        }
        auto known = state().values; // With what was found so far.
        slot_values mine(known, ours);
        for (node_id owner : owners) {
            perdure::repair mend(mine, unhurried);
            std::vector<put_request> values;
            while (co_await mend_further(mend, owner, ours, values))
                for (put_request& value : std::exchange(values, {})) {
                    known[value.key] = {value.version, value.content};
                    found.values.push_back(std::move(value));
                }
            if (mend.next())
                co_return std::nullopt;
        }
        co_return found;
    }

    // -- other nodes -----------------------------------------------------------------------------

    // What this node has in some slots.
    class slot_values final : public perdure::repair_copy {
    public:
        slot_values(std::map<std::string, versioned> const& values, slot_list const& slots) : values_(&values)
        {
            for (auto const& [number, epoch] : slots)
                slots_.insert(number);
        }
        void read(std::span<perdure::key_range const> ranges, visitor const& visit,
                  perdure::error_code&) override
        {
            perdure::read_sorted(
                *values_, ranges,
                [](auto const& v) {
                    return perdure::repair_item{v.first, v.second.version, perdure::as_bytes(v.second.content)};
                },
                [&](perdure::repair_item const& i) { return !slots_.contains(slot_of(i.key)) || visit(i); });
        }

    private:
        std::map<std::string, versioned> const* values_;
        std::set<std::size_t> slots_;
    };

    // Asks the next question, and adds to `found` what the node has more recently. False at the end, or without an answer.
    asio::awaitable<bool> mend_further(perdure::repair& mend, node_id node, slot_list const& slots,
                                       std::vector<put_request>& found)
    {
        auto question = mend.next();
        if (!question)
            co_return false;
        request message = repair_request{slots, std::move(*question)};
        auto const answered = co_await ask(node, std::move(message), pull_timeout);
        if (answered.status != reply_status::ok)
            co_return false;
        perdure::error_code ec;
        mend.take(
            answered.answer,
            [&](perdure::repair_item const& i) {
                found.push_back({std::string(i.key), i.version, std::string(perdure::as_text(i.bytes)), any_epoch, {}});
            },
            ec);
        co_return !ec;
    }

    // A reply of status `failed` stands for "no answer".
    asio::awaitable<reply> ask(node_id node, request message, std::chrono::nanoseconds timeout)
    {
        try {
            bytes encoded = encode(message);
            auto const body = co_await nodes_.call(node, std::move(encoded), timeout);
            if (auto decoded = decode_reply(body))
                co_return std::move(*decoded);
        } catch (boost::system::system_error const&) {
        }
        co_return reply{};
    }

    static constexpr std::chrono::seconds pull_timeout{5};
    static constexpr std::chrono::milliseconds restore_timeout{500}, restore_pause{100};
    static constexpr epoch_number any_epoch = ~epoch_number(0); ///< Older than none.
    static constexpr perdure::repair_options unhurried{.bytes_per_second = 0, .answer_bytes = 64u << 10};

    World world_;
    storage_options options_;
    Durable store_;
    peers<World> nodes_;
    quorum_client<World> client_;
    std::optional<perdure::basic_heartbeat_sender<World>> heartbeats_;
    perdure::durable_report report_;
    std::uint64_t recovered_values_ = 0;
    std::function<std::uint64_t()> count_syncs_ = [] { return std::uint64_t(0); };
    node_stats stats_;
};

} // namespace failover

#endif
