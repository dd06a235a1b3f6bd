// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_SHARED_LOG_LOG_SHARE_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_SHARED_LOG_LOG_SHARE_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/new_shared.hpp>
#include <perdure/durable/detail/log/durable_log.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/detail/group/log/log_place.hpp>
#include <perdure/replicated/detail/group/shared_log/shared_log_engine.hpp>
#include <perdure/replicated/detail/group/shared_log/shared_log_runner.hpp>
#include <perdure/world/detail/explained.hpp>
#include <perdure/world/detail/run_on.hpp>

#include <boost/asio/error.hpp>

#include <concepts>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/// Adapts the options of a log to a member's records.
inline wal_options for_members(wal_options o)
{
    // Salvage reports which records are lost, and the member fetches them from the others.
    o.mode = recovery_mode::salvage;
    o.verify_everything = true;
    // After a snapshot the log may be written anew in one group.
    o.waiting_bytes_max = wal_format::record_bytes_limit;
    // Other members may accept longer commands than this one.
    o.record_bytes_max = wal_format::record_bytes_limit;
    // A member syncs every group, and rarely reads one again.
    o.direct_io = o.direct_io.value_or(true);
    return o;
}

/// One member's view of a shared_log: its stream, with the positions and the promises of a log of
/// its own. options.hpp includes this file, so only templates can read replicated_options here.
template <class World>
class log_share final : public durable_log {
    using runner = shared_log_runner<World>;
    using request = log_user::request;

public:
    /// @param log  a shared_log
    static wal_options options_of(auto const& log) { return for_members(log.state_.options); }

    /// @throws std::invalid_argument if the member's options do not fit its shared log.
    static void check(std::same_as<replicated_options> auto const& o)
    {
        auto const require = [&o](bool holds, std::string const& what) {
            if (!holds)
                throw std::invalid_argument("the member in '" + o.directory +
                                            "' shares its log, so replicated_options::" + what);
        };
        require(!o.group.empty(), "group must name its group");
        require(!o.storage.log.read_only, "storage.log.read_only must be false");
        require(!o.storage.log.packing.encryption || o.log->state_.options.packing.encryption,
                "storage.log.packing would not encrypt its records; give the shared_log the "
                "encryption too");
    }

    /// @param log  a shared_log
    static shared_log_state const& contents_of(auto const& log) { return log.state_; }

    log_share(World world, std::same_as<replicated_options> auto const& o, log_place place,
              shared_function<void(shared_log_news)> on_news = {})
        : world_(std::move(world)),
          shared_(o.log, &o.log->state_),
          user_(new_shared<log_user>(
              log_user{std::move(place), o.group, o.storage.log.on_event, std::move(on_news)}))
    {
    }
    log_share(log_share const&) = delete;
    log_share& operator=(log_share const&) = delete;
    ~log_share() override
    {
        user_->is_gone = true;
        if (runner_)
            runner_->leave(*user_);
    }

    void open(std::weak_ptr<log_listener> listener, opened_function done) override
    {
        listener_ = std::move(listener);
        auto opened =
            guarded(std::weak_ptr(user_), [this, done](error_code ec) { done(ec, report(ec)); });
        if (auto const ec = join())
            return run_on(world_.get_executor(), [opened, ec]() mutable { opened(ec); });
        runner_->ask(*user_, request::open, std::move(opened));
    }

    void replay(position from, visit_function visit, replayed_function done) override
    {
        if (user_->records)
            replay_from_memory(from, visit, done);
        else
            replay_from_disk(reader(from), new_shared<std::vector<std::byte>>(), visit, done);
    }
    bool has_damaged_tail() const override { return user_->has_damaged_tail; }
    std::uint64_t newest_segment() const override { return 0; }
    /// A witness notes the segments of one state's log.
    bool set_witness(std::shared_ptr<log_witness> const&) override { return false; }

    /// A new stream is on disk before the directory is bound to it.
    void begin_writing(recovery_report& report, done_function done) override
    {
        auto begun = guarded(std::weak_ptr(user_), [this, &report, done](error_code ec) {
            if (!ec)
                ec = user_->failure;
            if (ec)
                report = this->report(ec);
            else
                user_->listener = listener_;
            done(ec);
        });
        user_->on_trim_failure = on_trim_failure;
        user_->records = nullptr;
        runner_->ask(
            *user_, request::begin_writing,
            guarded(std::weak_ptr(user_),
                    [this, begun, is_new = user_->stream == 0](error_code ec) mutable {
                        if (ec || !is_new)
                            return begun(ec);
                        world_.file_job(
                            [place = user_->place, to = log_binding{user_->log, user_->stream}](
                                auto& files, error_code& failed) { place.bind(files, to, failed); },
                            begun);
                    }));
    }

    void append(record_list records, error_code& ec) override
    {
        runner_->append(*user_, records, ec);
    }
    void append_from(record_source const& source, error_code& ec) override
    {
        if (!runner_->append_in_place(*user_, source))
            durable_log::append_from(source, ec);
    }
    std::shared_ptr<record_pass> reader(position from) override
    {
        return new_shared<stream_reader>(*this, from);
    }
    void trim(position up_to) override { runner_->trim(*user_, up_to); }
    /// The segments also have records of other members, so a trim alone frees nothing.
    void when_trimmed(done_function const& done) override
    {
        run_on(world_.get_executor(), [done] { done({}); });
    }

    void close(done_function done) override
    {
        auto closed = guarded(std::weak_ptr(user_), [this, done](error_code ec) {
            last_counters_ = counters();
            runner_ = nullptr;
            done(ec);
        });
        if (runner_)
            runner_->ask(*user_, request::close, std::move(closed));
        else
            run_on(world_.get_executor(), [closed]() mutable { closed(error_code(errc::closed)); });
    }

    void share_volume(position, position needed, snapshot_sizes const& sizes) override
    {
        if (runner_)
            runner_->share_volume(*user_, needed, sizes);
    }
    bool asks_for_snapshots() const noexcept override { return true; }
    void measure_volume(shared_function<void(volume const&)> done) override
    {
        if (runner_)
            done(runner_->measured());
    }
    bool take_place(std::uint64_t state_bytes) override
    {
        return !runner_ || runner_->take_place(*user_, state_bytes);
    }
    void leave_place() override
    {
        if (runner_)
            runner_->leave_place(*user_);
    }
    void release_spare() override
    {
        if (log())
            log()->release_spare();
    }
    void use_last_space() override
    {
        if (runner_)
            runner_->use_last_space();
    }

    std::vector<std::string> stuck_consumers() const override
    {
        return log() ? log()->stuck_consumers() : std::vector<std::string>();
    }
    std::optional<wal_event> trouble() const override
    {
        return log() ? log()->trouble() : std::nullopt;
    }
    bool is_full() const override { return log() && log()->is_full(); }
    bool has_failed() const override { return user_->failure.failed(); }

    wal_format::log_id id() const override { return user_->log; }
    position first_position() const override { return user_->first; }
    position next_position() const override { return user_->next; }
    position durable_position() const override
    {
        return log() ? runner_->durable_position(*user_) : 0;
    }
    std::uint64_t written_bytes() const override { return user_->written_bytes; }
    /// Those of the whole log.
    wal_counters counters() const override { return log() ? log()->counters() : last_counters_; }
    latency_histogram sync_times() const override
    {
        return log() ? log()->sync_times() : latency_histogram();
    }
    std::set<std::uint32_t> needed_keys() const override
    {
        return log() ? log()->needed_keys() : std::set<std::uint32_t>();
    }

private:
    static constexpr std::size_t piece_bytes = std::size_t{512} << 10;

    class stream_reader final : public record_pass {
    public:
        stream_reader(log_share const& share, position from)
            : share_(share), pass_(new_shared<stream_pass>(from))
        {
        }
        void read(visit_function visit, done_function done) override
        {
            if (share_.runner_)
                return share_.runner_->read(share_.user_, pass_, visit, done);
            run_on(share_.world_.get_executor(), [done] { done(errc::closed); });
        }

    private:
        log_share const& share_;
        std::shared_ptr<stream_pass> pass_;
    };

    log_engine* log() const { return runner_ ? runner_->log() : nullptr; }

    /// Passes on a piece for each turn of the loop.
    void replay_from_memory(position from, visit_function const& visit,
                            replayed_function const& done)
    {
        run_on(world_.get_executor(),
               guarded(std::weak_ptr(user_), [this, from, visit, done, records = user_->records] {
                   auto const user = user_; // The visitor may destroy this object.
                   std::size_t bytes = 0;
                   auto const pass = [&](position at, std::span<std::byte const> record) {
                       bytes += record.size();
                       if (at >= from && !user->has_ended())
                           visit(at, record);
                   };
                   auto next = records->visit(from, pass);
                   while (next != 0 && bytes < piece_bytes)
                       next = records->visit(next, pass);
                   if (!user->has_ended())
                       next == 0 ? done({}, user->next) : replay_from_memory(next, visit, done);
               }));
    }

    /// @param piece  keeps its memory from one piece to the next
    void replay_from_disk(std::shared_ptr<record_pass> const& in,
                          std::shared_ptr<std::vector<std::byte>> const& piece,
                          visit_function const& visit, replayed_function const& done)
    {
        piece->clear();
        in->read(
            [piece](position at, std::span<std::byte const> record) {
                byte_writer out(*piece);
                out.u64(at);
                out.sized_bytes(record);
            },
            guarded(std::weak_ptr(user_), [this, in, piece, visit, done](error_code ec) {
                auto const user = user_; // The visitor may destroy this object.
                for (byte_reader found(*piece); found.remaining() != 0 && !user->has_ended();) {
                    auto const at = found.u64();
                    visit(at, found.sized_bytes(found.remaining()));
                }
                if (user->has_ended())
                    return;
                if (!ec)
                    return replay_from_disk(in, piece, visit, done);
                if (ec == errc::acknowledged_data_lost)
                    ec = explained(ec, "the shared log in '" + shared_->options.directory +
                                           "'; close all its members and open them again, which "
                                           "repairs it");
                done(ec == errc::position_out_of_range ? error_code() : ec, user->next);
            }));
    }

    error_code join()
    {
        auto r = std::static_pointer_cast<runner>(shared_->engine.lock());
        if (!r) {
            auto options = for_members(shared_->options);
            options.type = shared_log_type;
            options.retention = {};
            options.waits_for_space = true;
            shared_->engine = r =
                new_shared<runner>(world_, std::move(options), shared_->on_volume);
        }
        if (r->executor() != world_.get_executor()) {
            user_->detail = "its shared log is open on another executor; give all groups the same";
            return asio::error::invalid_argument;
        }
        if (!r->join(*user_)) {
            user_->detail = "a member of this process has it open, or a copy of it";
            return errc::locked;
        }
        runner_ = std::move(r);
        return {};
    }

    /// Describes the stream as if it were a log.
    recovery_report report(error_code ec)
    {
        recovery_report r;
        r.mode = recovery_mode::salvage;
        r.detail = user_->detail;
        if (ec)
            return r;
        r.recovered = {user_->first, user_->next - 1};
        r.durable = r.recovered.last;
        r.lost = user_->lost;
        r.bytes = user_->bytes;
        if (!r.lost.empty())
            r.outcome = recovery_outcome::damaged;
        else if (user_->stream == 0)
            r.outcome = recovery_outcome::created;
        else if (runner_->outcome() == recovery_outcome::clean)
            r.outcome = recovery_outcome::clean;
        else
            r.outcome = recovery_outcome::recovered;
        return r;
    }

    World world_;
    std::shared_ptr<shared_log_state> shared_;
    std::shared_ptr<log_user> user_;
    std::shared_ptr<runner> runner_; ///< From open() to the end of close().
    std::weak_ptr<log_listener> listener_;
    wal_counters last_counters_;
};

template <class World>
std::unique_ptr<durable_log> make_log_share(World const& world, replicated_options const& o,
                                            log_place const& place,
                                            shared_function<void(shared_log_news)> const& on_news)
{
    return std::make_unique<log_share<World>>(world, o, place, on_news);
}

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
