// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SHARDED_DETAIL_RESHARDER_HPP
#define PERDURE_SHARDED_DETAIL_RESHARDER_HPP

#include <perdure/bytes/hash.hpp>
#include <perdure/durable/detail/checked_options.hpp>
#include <perdure/durable/detail/commands/written_versions.hpp>
#include <perdure/durable/detail/offline/offline_state.hpp>
#include <perdure/durable/shard_keys.hpp>
#include <perdure/replicated/detail/group/log/restored_log.hpp>
#include <perdure/sharded/detail/checked_options.hpp>
#include <perdure/sharded/detail/consistent_cut.hpp>
#include <perdure/sharded/detail/share_builder.hpp>

#include <boost/system/system_error.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <numeric>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure::detail {

/// The members of a state that a resharder calls. Those that it lacks are null.
struct shard_hooks {
    void (*keep_shard)(any_state&, shard_keys const&) = nullptr;
    bool (*keeps_key)(std::string_view, shard_keys const&) = nullptr;
    std::uint64_t (*logical_clock)(any_state const&) = nullptr;
    std::span<std::uint64_t const> (*heard_clocks)(any_state const&) = nullptr;
    void (*adopt)(any_state&, any_state const&, shard_keys const&, shard_keys const&) = nullptr;
    void (*adopted)(any_state&, shard_keys const&) = nullptr;
};

/* Makes a node's new shards by replaying old ones. Each gets the directory that a restore makes of a
 * group's backup, so its opening founds a group as usual: see restored_log.
 *
 * The disk and the memory have one old shard at a time. So adopt() fetches each one twice: first for
 * its clocks, and then up to the cut.
 *
 * `Offline` is offline_memory or an offline_database. All functions block, and may throw.
 */
template <class Offline>
class resharder {
public:
    /// All arguments outlive this object.
    resharder(any_world const& world, sharded_options const& options, durable_types types,
              shard_hooks const& hooks, restore_point const& to, share_order const& order)
        : world_(world),
          options_(options),
          types_(std::move(types)),
          hooks_(hooks),
          to_(to),
          order_(order),
          fetched_(world, options_for_reading())
    {
        types_.key_secret = draw_key_secret(world);
        hold_versions(types_, options.storage);
        // With this, a backup that has named states is refused. A shard could not keep them.
        types_.beside = std::make_shared<std::map<std::string, durable_types>>();
    }

    /// Each new shard is an old one without the keys of the others.
    void split()
    {
        std::map<std::uint32_t, std::vector<std::uint32_t>> by_old;
        for (auto const n : order_.share)
            by_old[n % order_.old_shards].push_back(n);
        for (auto const& [old, parts] : by_old) {
            auto const from = order_.fetch(old, to_);
            for (auto const n : parts) {
                new_shard made{{n, options_.shards}};
                auto const state = replay(old, [](position, Offline const&) {});
                if (hooks_.keep_shard)
                    state->change([&](any_state& s) { hooks_.keep_shard(s, made.keys); });
                take_keys(made, old, *state);
                write(made, state->image(), from.records.last);
                order_.report(n, from);
            }
        }
    }

    /// Each new shard takes its part of all old ones, as of one cut. Returns the digest of that cut.
    std::uint64_t adopt()
    {
        auto const cut = find_cut();
        std::vector<new_shard> share;
        share.reserve(order_.share.size());
        for (auto const n : order_.share) {
            auto types = types_;
            types.keys = {n, options_.shards};
            share.push_back({types.keys, new_states(types, state_use::trial)});
        }
        std::vector<restored_backup> from;
        std::vector<std::byte> digested;
        position last = 0;
        for (std::uint32_t old = 0; old != order_.old_shards; ++old) {
            for (auto const n : {cut[old].to.last, cut[old].clock, position{cut[old].to.history}})
                byte_writer(digested).u64(n);
            if (share.empty())
                continue;
            last = (std::max)(last, cut[old].to.last);
            from.push_back(order_.fetch(old, cut[old].to));
            if (cut[old].drops_commands)
                order_.ends_at(from.back().unix_ms);
            auto const state = replay(old, [](position, Offline const&) {});
            if (hooks_.logical_clock(*state->value()) != cut[old].clock)
                refuse_clocks(old, "differs between two replays");
            for (auto& made : share) {
                hooks_.adopt(*made.state, *state->value(), {old, order_.old_shards}, made.keys);
                take_keys(made, old, *state);
            }
        }
        for (auto& waiting : share) {
            auto made = std::move(waiting);
            hooks_.adopted(*made.state, made.keys);
            write(made, {.saved = made.state.get()}, last);
            order_.report(made.keys.shard(), from[made.keys.shard() % order_.old_shards]);
        }
        return xxh3_64(digested.data(), digested.size()) | 1;
    }

private:
    /// The traces of all shards first cover this many records, which takes up to about 100 MB.
    static constexpr position traced_records = 1 << 22;

    struct kept_key {
        std::uint64_t time, fingerprint;
        std::string key, result;
        bool is_error;
    };
    struct new_shard {
        shard_keys keys;
        std::unique_ptr<any_state> state{};
        std::vector<kept_key> idempotency_keys{};
    };
    struct shard_cut {
        restore_point to;
        std::uint64_t clock = 0;
        bool drops_commands = false;
    };

    // -- the old shards

    durable_options options_for_reading() const
    {
        auto o = options_.storage;
        o.directory = order_.fetched;
        o.log.packing = to_.packing;
        if (to_.keys_of_snapshots)
            o.snapshots.keys = to_.keys_of_snapshots;
        return checked(std::move(o));
    }

    /// Calls `f(at, record)` for each fetched record from `next` on. It is empty if it has no command.
    template <class F>
    void read_commands(position next, std::vector<std::byte> const& resume, bool is_group, F f)
    {
        struct {
            F& f;
            void look_ahead(position, std::span<std::byte const>) {}
            error_code replay(decided_command const& c) { return f(c.at, c.record), error_code(); }
            void pass_over(position at) { f(at, std::span<std::byte const>()); }
        } target{f};
        error_code ec;
        restored_log entries(resume.empty() ? log_point() : decode_log_point(resume, ec));
        fetched_.read_log([&](position at, std::span<std::byte const> record) {
            if (ec || at < next)
                return !ec;
            if (at != next++)
                ec = errc::acknowledged_data_lost;
            else if (is_group)
                ec = entries.take(at, record, target);
            else
                f(at, record);
            return !ec;
        });
        if (ec)
            throw boost::system::system_error(ec, "its log");
    }

    /// Replays the fetched shard. Calls `observe(at, state)` after the snapshot and after each record.
    template <class Observe>
    std::unique_ptr<Offline> replay(std::uint32_t old, Observe observe)
    try {
        bool is_group = false;
        fetched_.read_log([&](position, std::span<std::byte const> first) {
            is_group = restored_log::owns(first);
            return false;
        });
        durable_codec codec{types_, fetched_.options().archive,
                            is_group ? snapshot_layout::of_member() : snapshot_layout()};
        codec.types.keys = {old, order_.old_shards};
        codec.types.opens_sessions_late = !is_group;
        fetched_.check_owner(codec.types);
        auto state = std::make_unique<Offline>(fetched_, codec);
        position next = 0;
        auto const resume = state->load(next);
        // A skip follows its command, so a fetch up to the cut may lack it. An earlier one had it.
        auto& skips = skips_[old];
        read_commands(next, resume, is_group, [&](position at, std::span<std::byte const> record) {
            if (auto const r = skip_record_of(record); r && r->what == skip_record::step::skip)
                skips.emplace(at, *r);
        });
        for (auto const& [at, r] : skips)
            state->look_ahead(r);
        observe(next - 1, *state);
        read_commands(next, resume, is_group, [&](position at, std::span<std::byte const> record) {
            state->apply(at, record);
            observe(at, *state);
        });
        state->finish();
        return state;
    } catch (boost::system::system_error const& e) {
        std::string const what = e.what(); // It ends with the code's message, as the new one will.
        throw boost::system::system_error(
            e.code(), "replaying shard " + std::to_string(old) + " of the backup: " +
                          what.substr(0, what.rfind(": " + e.code().message())));
    }

    [[noreturn]] static void refuse_clocks(std::uint32_t old, char const* flaw)
    {
        throw std::logic_error("restore_shards: the logical_clock or heard_clocks of shard " +
                               std::to_string(old) + ' ' + flaw);
    }

    /// Fetches a shard, and pins `cut.to` to the end that it has got.
    clock_trace trace(std::uint32_t old, shard_cut& cut, position records)
    {
        auto const from = order_.fetch(old, cut.to);
        cut.to.last = from.records.last;
        cut.to.history = from.history;
        cut.to.unix_ms = restore_point().unix_ms;
        clock_trace t;
        replay(old, [&](position at, Offline const& state) {
            if (at + records < cut.to.last || !state.value())
                return;
            auto const heard = hooks_.heard_clocks(*state.value());
            if (heard.size() > order_.old_shards)
                refuse_clocks(old, "has more elements than the cluster had shards");
            if (!t.add(at, hooks_.logical_clock(*state.value()), heard))
                refuse_clocks(old, "has fallen");
        });
        return t;
    }

    std::vector<shard_cut> find_cut()
    {
        std::vector<shard_cut> cut(order_.old_shards, {to_});
        std::vector<clock_trace> traces;
        traces.reserve(cut.size());
        auto records = traced_records / cut.size();
        for (std::uint32_t old = 0; old != cut.size(); ++old)
            traces.push_back(trace(old, cut[old], records));
        for (bool is_final = false; !std::exchange(is_final, true);) {
            auto const ends = latest_cut(traces);
            records = (std::min)(2 * records, traced_records);
            for (std::uint32_t old = 0; old != cut.size(); ++old) {
                auto& c = cut[old];
                c.drops_commands = c.drops_commands || ends[old] <= c.to.last;
                c.to.last = (std::max)(ends[old], position{1}) - 1;
                c.clock = traces[old].clock_before(ends[old]);
                c.to.must_reach_last = ends[old] > traces[old].first();
                if (!c.to.must_reach_last) {
                    traces[old] = trace_earlier(old, c, records);
                    is_final = false;
                }
            }
        }
        return cut;
    }

    clock_trace trace_earlier(std::uint32_t old, shard_cut& cut, position records)
    try {
        return trace(old, cut, records);
    } catch (boost::system::system_error const& e) {
        if (e.code() != errc::no_snapshot)
            throw;
        throw boost::system::system_error(
            e.code(), "the backup has no moment of all shards, because even the oldest state of "
                      "shard " +
                          std::to_string(old) +
                          " depends on commands that another shard's backup lacks");
    }

    // -- the new shards

    /// A key does not say which routing key it came with, so it goes wherever that may have gone.
    void take_keys(new_shard& made, std::uint32_t old, Offline const& state) const
    {
        auto const common = std::gcd(order_.old_shards, options_.shards);
        if (old % common != made.keys.shard() % common)
            return;
        state.keys().for_each([&](std::uint64_t time, std::string_view key, auto const& kept) {
            // The first byte is the size of a state's name: see applied_state::key_of.
            if (!hooks_.keeps_key || hooks_.keeps_key(key.substr(1), made.keys))
                made.idempotency_keys.push_back({time, kept.fingerprint, std::string(key),
                                                 std::string(kept.result), kept.is_error});
        });
    }

    /// The sessions of clients stay behind, because no client of the old cluster can call the new one.
    void write(new_shard& made, durable_image image, position last)
    {
        image.sessions.set_secret(types_.key_secret);
        auto& keys = image.sessions.keys();
        std::ranges::stable_sort(made.idempotency_keys, {}, &kept_key::time);
        for (auto const& k : std::exchange(made.idempotency_keys, {}))
            if (!keys.find(k.key))
                keys.add(k.key, k.time, k.result, k.fingerprint, k.is_error);
        // The opening replaces these members, and raises the position above all old ones.
        log_point const point{
            .index = (std::max)(last, position{1}),
            .members = {.group = 1, .index = 1, .members = {{.id = options_.self, .disk = 1}}}};
        image.resume = encode(point);
        image.complete = point.index + 1;
        std::vector<std::byte> end{backup_end_tag};
        byte_writer(end).u32(options_.self);

        auto o = options_.storage;
        o.directory = order_.directory + '/' + name_of_group(made.keys.shard());
        offline_directory to(world_, checked(std::move(o)));
        to.write({types_, to.options().archive, snapshot_layout::of_member()}, image, end);
    }

    any_world const& world_;
    sharded_options const& options_;
    durable_types types_;
    shard_hooks const& hooks_;
    restore_point const& to_;
    share_order const& order_;
    offline_directory fetched_;
    /// By old shard, and by their own positions.
    std::map<std::uint32_t, std::map<position, skip_record>> skips_;
};

} // namespace perdure::detail

#endif
