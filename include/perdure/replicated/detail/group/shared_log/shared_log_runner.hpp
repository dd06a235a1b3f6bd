// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_GROUP_SHARED_LOG_SHARED_LOG_RUNNER_HPP
#define PERDURE_REPLICATED_DETAIL_GROUP_SHARED_LOG_SHARED_LOG_RUNNER_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/fifo.hpp>
#include <perdure/detail/flat_id_map.hpp>
#include <perdure/detail/id_map.hpp>
#include <perdure/detail/invariant.hpp>
#include <perdure/detail/new_shared.hpp>
#include <perdure/detail/shared_function.hpp>
#include <perdure/detail/volume.hpp>
#include <perdure/durable/detail/log/durable_log.hpp>
#include <perdure/error.hpp>
#include <perdure/replicated/detail/group/log/damaged_tail.hpp>
#include <perdure/replicated/detail/group/log/log_place.hpp>
#include <perdure/replicated/detail/group/shared_log/record_finder.hpp>
#include <perdure/replicated/detail/group/shared_log/save_planner.hpp>
#include <perdure/replicated/detail/group/shared_log/shared_log_engine.hpp>
#include <perdure/replicated/detail/group/shared_log/shared_log_format.hpp>
#include <perdure/replicated/detail/group/shared_log/stream_index.hpp>
#include <perdure/replicated/detail/group/shared_log/stream_pass.hpp>
#include <perdure/replicated/detail/group/shared_log/stream_records.hpp>
#include <perdure/replicated/detail/group/shared_log/write_throttle.hpp>
#include <perdure/wal/basic_wal.hpp>
#include <perdure/world/detail/alarm.hpp>
#include <perdure/world/detail/driver.hpp>
#include <perdure/world/detail/run_on.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/error.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/// A member, as its shared log knows it.
struct log_user {
    enum class request : std::uint8_t { open, begin_writing, close };

    log_place place;
    std::string group;
    std::function<void(wal_event const&)> on_event;
    shared_function<void(shared_log_news)> on_news{};
    std::weak_ptr<log_listener> listener{}; ///< Once the member may append.
    shared_function<void(error_code)> on_trim_failure{};

    request wants = request::open;
    shared_function<void(error_code)> done{}; ///< Of the request. It is posted.
    error_code failure{};                     ///< Of the log. It lasts until the member closes.
    std::string detail{};                     ///< Explains a request's error.

    // The results of the opening.
    wal_format::log_id log{};
    stream_id stream = 0; ///< 0 if the log has none for this member, until it begins writing.
    position first = 1, next = 1;
    bool has_damaged_tail = false;
    std::vector<position_range> lost{};
    std::uint64_t bytes = 0;
    std::shared_ptr<stream_records const> records{}; ///< Null: the replay reads them from the disk.

    position_range stored{};   ///< The listener has yet to hear of these.
    position written_next = 1; ///< The position after the last record that the log has written.
    std::uint64_t written_bytes = 0;
    bool wants_place = false; ///< It has one, or waits for one.

    bool is_gone = false; ///< Its log_share was destroyed.
    bool has_ended() const noexcept { return is_gone; }
};

/* Runs the log of a shared_log. It lives while a member uses it.
 *
 *     closed -> read -> open -> closed
 *                 `-------`--> failed -> closed
 *
 * As a member's own log does, it first reads, and changes files only when a member begins writing.
 * The reading keeps a short log in memory for the members that open soon. All other records come
 * from a record_finder. After a failure, the next member that opens reads the log anew.
 *
 * It measures the volume for all members, and frees space in this order: the save_planner asks for
 * snapshots, the members write new beginnings and trim, and the remaining old records are moved. All
 * of that writes, so the log waits before its volume is full, and then uses the reserve for it.
 *
 * Invariants:
 *   1. a directory and a stream have one user at a time;
 *   2. a member opens only when no record of its stream is in flight;
 *   3. at most one scan reads the log, and none while the log opens or closes.
 */
template <class World>
class shared_log_runner final : public shared_log_engine,
                                public log_listener,
                                public driver<shared_log_runner<World>, World> {
    using base = driver<shared_log_runner, World>;
    using base::executor_, base::on_loop, base::world_;
    using request = log_user::request;
    using bytes = std::span<std::byte const>;

public:
    /// @param options  of a member's log
    /// @param on_volume  see shared_log_state
    shared_log_runner(World world, wal_options options,
                      shared_function<void(volume const&)> on_volume)
        : base(std::move(world)), options_(std::move(options)), on_volume_(std::move(on_volume))
    {
    }

    asio::any_io_executor const& executor() const noexcept { return executor_; }
    /// Null while the log is closed.
    log_engine* log() const noexcept { return wal_ ? log_access::engine(*wal_).get() : nullptr; }
    recovery_outcome outcome() const noexcept { return report_.outcome; }

    // -- members

    /// Returns false if the member's directory or stream is in use.
    bool join(log_user& user)
    {
        auto const& binding = user.place.binding;
        if ((binding && owners_.contains(binding->stream)) ||
            !users_.emplace(user.place.directory, &user).second)
            return false;
        if (binding)
            owners_[user.stream = binding->stream] = &user;
        return true;
    }
    /// Posts nothing, because the loop may be gone.
    void leave(log_user& user)
    {
        waiting_.erase_if([&](log_user const* u) { return u == &user; });
        release(user);
    }

    void ask(log_user& user, request what, shared_function<void(error_code)> done)
    {
        BOOST_ASSERT(!user.done);
        user.wants = what;
        user.done = std::move(done);
        waiting_.push_back(&user);
        if (!std::exchange(is_posted_, true))
            run_on(executor_, on_loop([this] {
                       is_posted_ = false;
                       step();
                   }));
    }

    void append(log_user& user, record_list records, error_code& ec)
    {
        ec = user.failure;
        if (!ec)
            ec = write(index_.append(user.stream, records.size(), user.group), records);
        if (!ec)
            appended(user, records.size());
    }
    /// See log_engine::append_in_place.
    bool append_in_place(log_user& user, record_source const& records)
    {
        if (user.failure)
            return false;
        auto const batch = index_.append(user.stream, records.size(), user.group);
        encode(batch, {}, encoded_);
        batch_source const whole(encoded_, records);
        if (!log()->append_in_place(whole))
            return false;
        index_.submit(batch, whole.bytes_of(0));
        appended(user, records.size());
        return true;
    }
    void trim(log_user& user, position up_to)
    {
        if (user.failure || up_to < user.first || up_to >= user.next)
            return;
        auto mark = index_.mark(user.stream);
        mark.first = user.first = up_to + 1;
        write(mark);
    }

    /// See record_pass::read.
    void read(std::shared_ptr<log_user const> const& user, std::shared_ptr<stream_pass> const& pass,
              record_pass::visit_function const& visit,
              shared_function<void(error_code)> const& done)
    {
        if (is_changing_) { // The segments may change too.
            later_reads_.push_back([=, this] { read(user, pass, visit, done); });
            return;
        }
        auto const* const s = user->failure ? nullptr : index_.find(user->stream);
        auto wanted = s ? pass->next_piece(*s, user->written_bytes) : std::vector<position>();
        if (wanted.empty())
            return run_on(executor_, [done, ec = user->failure] {
                done(ec ? ec : errc::position_out_of_range);
            });
        if (!finder_)
            finder_ = new_shared<record_finder>(log()->directory(), options_.packing);
        keep_loaded();
        // A later trim removes its segments in a later job.
        world_.file_job(
            [finder = finder_, chain = log_view<World>{*log()}.chain(), wanted = std::move(wanted),
             pass, visit](any_files& files, error_code& ec) {
                finder->read(
                    files, chain, wanted, [&](bytes record) { pass->take(record, visit); }, ec);
            },
            [done, was_verified = phase_ == phase::read](error_code ec) {
                // The opening has just read these records, so only the system's cache held them.
                if (was_verified && ec == errc::acknowledged_data_lost)
                    ec = make_error_code(boost::system::errc::resource_unavailable_try_again);
                done(ec);
            });
    }

    /// These as in durable_log.
    position durable_position(log_user const& user) const
    {
        auto const* const s = user.failure ? nullptr : index_.find(user.stream);
        bool const is_durable =
            s && !s->extents.empty() && s->extents.back().at <= log()->durable();
        return is_durable ? user.written_next - 1 : 0;
    }
    void share_volume(log_user const& user, position needed, snapshot_sizes const& sizes)
    {
        auto const* const s = user.failure ? nullptr : index_.find(user.stream);
        if (s && sizes.frees_log)
            planner_.on_saved(user.stream, sizes.newest, stream_index::bytes_from(*s, needed));
        else
            planner_.remove(user.stream);
        ask_for_snapshots();
    }
    volume const& measured() const noexcept { return volume_; }
    bool take_place(log_user& user, std::uint64_t state_bytes)
    {
        user.wants_place = true;
        return places_.take(user.stream, state_bytes);
    }
    void leave_place(log_user& user)
    {
        if (std::exchange(user.wants_place, false))
            tell(places_.leave(user.stream), shared_log_news::has_place);
    }
    /// Gives the reserve to a full log, once no snapshot needs it and moves can free space. Any
    /// earlier, new commands would use it up.
    void use_last_space()
    {
        if (phase_ != phase::open || !places_.empty())
            return;
        std::uint64_t needed = 0;
        for (auto const& [id, s] : index_.streams())
            needed += planner_.held_by(id).value_or(s.bytes);
        if (volume_.taken > 2 * needed + index_.slack())
            log()->use_last_space();
    }

    // -- the program

    std::vector<std::string> unused() const override
    {
        std::set<std::string> names;
        for (auto const& [id, s] : index_.streams())
            if (is_unused(id, s))
                names.insert(s.group);
        return {names.begin(), names.end()};
    }
    bool forget(std::string const& group) override
    {
        bool has_found = false;
        for (auto const& [id, s] : index_.streams())
            if (is_unused(id, s) && s.group == group) {
                auto mark = index_.mark(id);
                mark.is_removed = true;
                has_found = !write(mark);
                loaded_.erase(id);
            }
        if (has_found)
            tidy();
        return has_found;
    }

private:
    enum class phase : std::uint8_t { closed, read, open, failed };

    bool is_unused(stream_id id, stream_index::stream const& s) const
    {
        return phase_ == phase::open && !is_changing_ && !s.is_removed && !owners_.contains(id);
    }

    void appended(log_user& user, std::size_t count)
    {
        user.next += count;
        if (!loaded_.empty())
            loaded_.erase(user.stream);
    }

    void tell(stream_id id, shared_log_news what)
    {
        if (auto const at = owners_.find(id); at != owners_.end() && at->second->on_news)
            at->second->on_news(what);
    }

    /// The member that gets its place notices that in its next step.
    void release(log_user& user)
    {
        if (auto const at = users_.find(user.place.directory);
            at != users_.end() && at->second == &user) {
            users_.erase(at);
            places_.leave(user.stream);
            planner_.remove(user.stream);
            owners_.erase(user.stream);
            if (user.place.binding)
                owners_.erase(user.place.binding->stream);
        }
    }

    // -- the members' requests

    /// Answers the requests that need not wait, and starts the work for the others.
    void step()
    {
        is_scan_in_the_way_ = false;
        waiting_.erase_if([this](log_user* user) {
            auto const ec = is_changing_ ? std::nullopt : serve(*user);
            if (ec)
                run_on(executor_, [done = std::exchange(user->done, nullptr), ec] { done(*ec); });
            return ec.has_value();
        });
        if (phase_ == phase::open && !is_changing_)
            tidy();
        for (; !is_changing_ && !later_reads_.empty(); later_reads_.pop_front())
            later_reads_.front()();
    }

    /// Returns nothing if the request must wait.
    std::optional<error_code> serve(log_user& user)
    {
        if (user.wants == request::close)
            return serve_close(user);
        if (user.failure)
            return user.failure;
        if (user.wants == request::begin_writing)
            return serve_begin_writing(user);
        if (phase_ == phase::read || phase_ == phase::open)
            return serve_open(user);
        if (phase_ == phase::closed)
            open_log(false);
        else if (may_interrupt())
            close_log();
        return std::nullopt;
    }

    std::optional<error_code> serve_open(log_user& user)
    {
        auto const& binding = user.place.binding;
        user.log = log()->id();
        if (binding && binding->log != user.log) {
            user.detail = "its records are in another shared log than the one in '" +
                          log()->directory() +
                          "'; mount or name that one. If it is lost, start this member with an "
                          "empty directory";
            return errc::wrong_log;
        }
        auto const* const s = index_.find(user.stream);
        if (!s) {
            // A stream is on disk before its binding, so this one is lost. A gap reports that.
            user.written_next = user.next = binding ? 2 : 1;
            if (binding)
                user.lost = {{1, 1}};
            user.stream = 0; // It stays the owner of the lost one, which keeps copies out.
            return error_code();
        }
        if (s->in_flight != 0)
            return unless_full();
        if (auto const found = loaded_.find(user.stream); found != loaded_.end())
            user.records = found->second;
        user.first = s->first;
        user.written_next = user.next = s->next;
        user.lost = stream_index::lost(*s);
        user.bytes = s->bytes;
        user.has_damaged_tail = s->has_damaged_tail;
        keep_loaded();
        return error_code();
    }

    std::optional<error_code> serve_begin_writing(log_user& user)
    {
        if (phase_ == phase::read) {
            if (may_interrupt())
                begin_writing();
            return std::nullopt;
        }
        if (user.stream == 0 && log()->is_full())
            return errc::no_space; // Each attempt would leave a stream.
        if (user.stream == 0) {
            do
                user.stream = world_.entropy();
            while (user.stream == 0 || index_.find(user.stream) || owners_.contains(user.stream));
            owners_[user.stream] = &user;
            if (auto const ec =
                    write({.stream = user.stream, .next = user.next, .group = user.group}))
                return ec;
        }
        if (auto noted = index_.mark(user.stream); std::exchange(noted.has_damaged_tail, false))
            if (auto const ec = write(noted)) // The member's own file has it now.
                return ec;
        return index_.find(user.stream)->extents.empty() ? unless_full() : error_code();
    }

    std::optional<error_code> serve_close(log_user& user)
    {
        leave_place(user);
        auto const* const s = user.failure ? nullptr : index_.find(user.stream);
        auto const written = s && s->in_flight != 0 ? unless_full() : error_code();
        if (!written)
            return std::nullopt;
        if (users_.size() == 1 && phase_ != phase::closed) {
            if (may_interrupt())
                close_log();
            return std::nullopt;
        }
        release(user);
        return user.failure ? user.failure : *written;
    }

    /// Requests wait for the disk, but not for space.
    std::optional<error_code> unless_full() const
    {
        return log()->is_full() ? std::optional<error_code>(errc::no_space) : std::nullopt;
    }
    /// Whether no scan is running. If one moves records, it ends soon.
    bool may_interrupt()
    {
        is_scan_in_the_way_ = is_scan_in_the_way_ || is_scanning_;
        return !is_scanning_;
    }

    // -- opening and closing the log

    /// Salvage reads the whole log, and so does recover(), which verifies it too. So the first attempt
    /// leaves that to recover(), and only a log that is not intact is opened again for salvage.
    void open_log(bool salvages)
    {
        auto options = options_;
        salvages_ = options.verify_everything = salvages;
        options.mode = salvages ? recovery_mode::salvage : recovery_mode::tail;
        options.on_event = on_loop([this](wal_event const& e) { tell(e); });
        wal_.emplace(world_, std::move(options));
        is_changing_ = true;
        log()->listen(this->weak_from_this());
        log()->defer_writing();
        log()->keep_last_space();
        log()->note_rarely();
        log()->open(on_loop([this](error_code ec, recovery_report const& found) {
                        report_ = found;
                        ec ? not_opened(ec, to_string(found)) : examine_tail();
                    }),
                    executor_);
    }

    void not_opened(error_code ec, std::string const& detail = {})
    {
        if (salvages_)
            return changed(phase::failed, ec, detail);
        log()->close(on_loop([this](error_code) {
                         forget_log();
                         open_log(true);
                     }),
                     executor_);
    }

    void examine_tail()
    {
        if (!salvages_ && log()->front() < log()->next())
            finder_ = new_shared<record_finder>(log()->directory(), options_.packing);
        world_.file_job(
            [in = log()->directory(), found = report_, front = log()->front(), next = log()->next(),
             finder = finder_,
             chain = log_view<World>{*log()}.chain()](any_files& files, error_code& ec) {
                // recover() may skip the trimmed records, but a finder must pass their headers.
                while (finder && !ec &&
                       finder->read(
                           files, chain, {&front, 1}, [](bytes) {}, ec) == 0) {
                }
                return ec ? shared_tail_note() : shared_tail_note::find(files, in, found, next, ec);
            },
            on_loop([this](error_code ec, shared_tail_note const& note) {
                tail_note_ = note;
                ec ? not_opened(ec) : measure([this] { recover(); });
            }));
    }

    void recover()
    {
        index_.begin_recovery(log()->front(), tail_note_.at);
        // Until the log is repaired, only a scan reaches the records after damage.
        auto const chain = log_view<World>{*log()}.chain();
        bool const is_whole = !chain.empty() && chain.back().positions.last + 1 >= log()->next();
        // Larger files are mostly needed records, which would be copied only to be dropped.
        bool const may_be_short = !is_whole || report_.bytes <= 8 * index_.slack();
        scan(
            log()->front(),
            [this, is_whole, is_short = new_shared<bool>(may_be_short)](
                position at, stream_batch const& batch, std::size_t size) {
                index_.recover(at, batch, size);
                *is_short = *is_short && (!is_whole || index_.live_bytes() <= 2 * index_.slack());
                if (!*is_short)
                    return loaded_.clear();
                auto& records = loaded_[batch.stream];
                if (!records)
                    records = new_shared<stream_records>();
                records->add(batch);
                if (batch.is_removed)
                    loaded_.erase(batch.stream);
            },
            [] { return true; },
            [this](error_code ec) {
                index_.end_recovery(log()->next());
                PERDURE_COSTLY_ASSERT(index_.check_invariants() == 0);
                keep_loaded();
                ec ? not_opened(ec) : changed(phase::read, {});
            });
    }

    void begin_writing()
    {
        is_changing_ = true;
        finder_ = nullptr;
        world_.file_job(
            [directory = log()->directory(), note = tail_note_](auto& files, error_code& ec) {
                note.save(files, directory, ec);
            },
            on_loop([this](error_code failed) {
                if (failed)
                    return changed(phase::failed, failed);
                log()->begin_writing(on_loop([this](error_code ec, recovery_report const&) {
                                         changed(phase::open, ec);
                                     }),
                                     executor_);
            }));
    }

    void close_log()
    {
        if (phase_ == phase::open && !log()->is_full() && index_.take_marks_due(true))
            write_marks();
        auto const was_open = phase_ == phase::open;
        delay_.cancel();
        next_measurement_.cancel();
        is_changing_ = true;
        log()->close(on_loop([this, was_open](error_code ec) {
                         for (auto* const user : waiting_)
                             if (was_open && user->wants == request::close && !user->failure)
                                 user->failure = ec;
                         forget_log();
                         changed(phase::closed, {});
                     }),
                     executor_);
        phase_ = phase::closed;
    }

    void forget_log()
    {
        wal_.reset();
        index_ = stream_index(options_.segment_bytes);
        loaded_.clear();
        finder_ = nullptr;
        share_.reset();
        planner_ = {};
        trimmed_before_ = moves_from_ = 0;
    }

    void changed(phase to, error_code ec, std::string const& detail = {})
    {
        is_changing_ = false;
        phase_ = to;
        if (ec)
            fail(ec, detail);
        step();
    }

    void fail(error_code ec, std::string const& detail = {})
    {
        phase_ = phase::failed;
        fifo<std::weak_ptr<log_listener>> writers;
        for (auto const& [directory, user] : users_) {
            if (user->failure)
                continue;
            user->failure = ec;
            user->detail = "the shared log in '" + log()->directory() +
                           "': " + (detail.empty() ? ec.message() : detail);
            writers.push_back(user->listener);
        }
        for (auto const& weak : writers)
            if (auto const listener = weak.lock())
                listener->written(ec, 0, 0);
    }

    // -- reading

    /// Calls `take(position, batch, size)` for the records from `from` on while `wants_more()`, and
    /// then `done`.
    void scan(position from, shared_function<void(position, stream_batch const&, std::size_t)> take,
              shared_function<bool()> wants_more, shared_function<void(error_code)> const& done)
    {
        struct visitor final : record_visitor {
            bool visit(position at, bytes record) override
            {
                if (auto const batch =
                        *failed ? stream_batch() : decode_stream_batch(record, *failed);
                    !*failed)
                    take(at, batch, record.size());
                return true;
            }
            bool wants_more() const override { return !*failed && continues(); }

            shared_function<void(position, stream_batch const&, std::size_t)> take;
            shared_function<bool()> continues;
            std::shared_ptr<error_code> failed = new_shared<error_code>();
        };
        BOOST_ASSERT(!is_scanning_);
        if (from == log()->next())
            return done({});
        is_scanning_ = true;
        auto v = std::make_unique<visitor>();
        v->take = std::move(take);
        v->continues = std::move(wants_more);
        auto ended = on_loop([this, failed = v->failed, done](error_code ec, position) {
            is_scanning_ = false;
            // Its checksum is right, so another program wrote it.
            done(*failed == errc::malformed ? errc::wrong_type : *failed ? *failed : ec);
        });
        log()->replay(from, std::move(v), std::move(ended), executor_);
    }

    void keep_loaded() { loaded_until_ = index_.bytes() + index_.slack(); }

    // -- writing

    /// Only a member's append needs the result, because the log reports its failure to written().
    error_code write(stream_batch const& batch, record_list records = {})
    {
        encode(batch, records, encoded_);
        bytes const record(encoded_);
        error_code ec;
        log()->append({&record, 1}, ec);
        if (!ec)
            index_.submit(batch, record.size());
        if (encoded_.capacity() > encoded_bytes_kept)
            encoded_ = std::vector<std::byte>();
        return ec;
    }

    void write_marks()
    {
        for (auto const& [id, s] : index_.streams())
            if (!s.is_removed && s.in_flight == 0) // Else a close might never find it at rest.
                write(index_.mark(id));
    }

    void written(error_code ec, position first, std::size_t count) override
    {
        if (phase_ != phase::open)
            return;
        if (!ec && (first != index_.next() || count > index_.in_flight()))
            ec = PERDURE_BROKEN_INVARIANT;
        if (ec)
            return changed(phase::failed, ec);
        auto const before = index_.bytes();
        for (; count != 0; --count) {
            auto const a = index_.on_stored();
            if (a.count != 0)
                planner_.on_appended(a.stream, a.bytes);
            auto const owner = owners_.find(a.stream);
            // The append of a member that is gone concerns nobody.
            if (a.count == 0 || owner == owners_.end() || owner->second->listener.expired())
                continue;
            auto& stored = owner->second->stored;
            if (stored.empty()) {
                stored.first = a.at;
                appended_.push_back(a.stream);
            }
            stored.last = a.at + a.count - 1;
            owner->second->written_next = a.at + a.count;
            owner->second->written_bytes += a.bytes;
        }
        index_.on_sealed();
        ask_for_snapshots();
        throttle_.on_stored(index_.bytes() - before, world_.now());
        report_appends();
        step();
    }

    void report_appends()
    {
        auto const later = throttle_.delay(world_.now());
        if (throttle_.asks_for_space() || world_.now() >= measured_at_ + std::chrono::seconds(1))
            measure_again();
        if (later) {
            if (!delay_.rings_by(*later))
                delay_.set(*later, on_loop([this] { report_appends(); }));
            return;
        }
        for (auto const id : std::exchange(appended_, {})) // A listener may destroy any member.
            if (auto const owner = owners_.find(id); owner != owners_.end()) {
                auto const stored = std::exchange(owner->second->stored, {});
                auto const listener = owner->second->listener.lock();
                if (listener && !stored.empty() && !owner->second->failure)
                    listener->written({}, stored.first, static_cast<std::size_t>(stored.count()));
            }
    }

    void postponed() override
    {
        if (phase_ != phase::open)
            return;
        // A new share makes the log try again at once, so this must not follow each attempt.
        if (world_.now() >= measured_at_ + std::chrono::milliseconds(100))
            measure_again();
        use_last_space();
        for (auto const& [directory, user] : users_)
            if (auto const listener = user->listener.lock())
                listener->postponed();
    }

    // -- the volume

    void measure_again()
    {
        if (phase_ == phase::open && !std::exchange(is_measuring_, true))
            measure([this] {
                is_measuring_ = false;
                step();
            });
    }
    void measure(shared_function<void()> const& then)
    {
        world_.file_job(
            [in = log()->directory()](any_files& files, error_code&) {
                volume found{files.free_space(in)};
                error_code missing; // The share is only smaller then.
                for (auto const& e : files.list(in, missing))
                    found.taken += e.size;
                return found;
            },
            on_loop([this, then](error_code ec, volume const& found) {
                if (!ec && log())
                    on_measured(found);
                then();
            }));
    }

    void on_measured(volume const& found)
    {
        volume_ = found;
        measured_at_ = world_.now();
        auto const segment = options_.segment_bytes == wal_options::segments_that_grow
                                 ? found.segment_max()
                                 : options_.segment_bytes;
        index_.set_segment_bytes(segment);
        throttle_.on_measured(found.free, std::max<std::uint64_t>(segment / 4, 64U << 10),
                              measured_at_);
        // No position divides the records into recent ones and others.
        saved_snapshots const share{~position{0}, 0, found.reserve(planner_.largest_state()),
                                    segment};
        if (std::exchange(share_, share) != share)
            log()->share_volume(share);
        ask_for_snapshots();
        if (!on_volume_)
            return;
        on_volume_(found);
        // Others may have filled the volume only for a moment, and an idle log would not notice.
        if (found.memory_max() < volume().memory_max() && !next_measurement_.is_set())
            this->set(next_measurement_, std::chrono::seconds(5), [this] { measure_again(); });
    }

    // -- freeing space

    void ask_for_snapshots()
    {
        while (auto const id = planner_.take_next(volume_))
            tell(id, shared_log_news::needs_snapshot);
    }

    void tidy()
    {
        if (index_.take_marks_due(false))
            write_marks();
        if (index_.bytes() > loaded_until_) {
            loaded_.clear();
            finder_ = nullptr;
        }
        // A log that was opened on a full disk may hold copies that are not durable yet.
        if (auto const needed = index_.first_needed();
            needed > trimmed_before_ && log()->durable() + 1 >= index_.next()) {
            trimmed_before_ = needed;
            log()->trim(needed - 1, on_loop([this](error_code ec) { not_trimmed(ec); }), executor_);
        }
        if (!is_scanning_ && index_.bytes() >= moves_from_ && !log()->is_full())
            if (auto const range = index_.to_move(); !range.empty())
                move(range);
    }

    void move(position_range range)
    {
        auto const reached = new_shared<position>(range.first - 1);
        scan(
            range.first,
            [this, range, reached](position at, stream_batch const& batch, std::size_t) {
                *reached = at;
                if (at <= range.last && phase_ == phase::open)
                    if (auto const copy = index_.copy(at, batch); copy && write(*copy))
                        pause_moves();
            },
            [this, range, reached] {
                // A scan holds off trims, and a busy log outruns it. So the next one skips dead records.
                return *reached < range.last && index_.first_needed() <= *reached + 1 &&
                       !is_scan_in_the_way_ && !index_.is_congested();
            },
            [this, range](error_code ec) {
                if (ec)
                    pause_moves();
                if (ec && phase_ == phase::open)
                    ask_for_rewrites(range.last);
                not_trimmed(ec);
                step();
            });
    }
    /// A scan cannot pass damage, even in a dead record.
    void ask_for_rewrites(position last)
    {
        for (auto const& [id, user] : owners_)
            if (auto const* const s = index_.find(id);
                s && !s->extents.empty() && s->extents.front().at <= last)
                tell(id, shared_log_news::cannot_read);
    }
    void pause_moves() { moves_from_ = index_.bytes() + index_.slack(); }

    // -- events

    void not_trimmed(error_code ec)
    {
        if (!ec || ec == asio::error::operation_aborted || ec == errc::closed)
            return;
        for (auto const& [directory, user] : users_)
            if (user->on_trim_failure)
                run_on(executor_, [report = user->on_trim_failure, ec] { report(ec); });
    }

    void tell(wal_event const& e)
    {
        step(); // Requests do not wait for space.
        fifo<std::string> directories;
        for (auto const& [directory, user] : users_)
            directories.push_back(directory);
        if (options_.on_event)
            options_.on_event(e);
        for (auto const& directory : directories) // A handler may destroy any member.
            if (auto const at = users_.find(directory); at != users_.end())
                if (auto const on_event = at->second->on_event)
                    on_event(e);
    }

    static constexpr std::size_t encoded_bytes_kept = std::size_t{8} << 20;

    wal_options options_;
    shared_function<void(volume const&)> on_volume_;
    std::optional<basic_wal<World>> wal_;
    phase phase_ = phase::closed;
    bool is_changing_ = false; ///< The log is on its way to another phase.
    bool salvages_ = false;    ///< See open_log().
    recovery_report report_;
    shared_tail_note tail_note_;
    stream_index index_{options_.segment_bytes};
    std::vector<std::byte> encoded_; ///< Keeps its memory from one write to the next.

    volume volume_;
    time_point measured_at_{};
    bool is_measuring_ = false;
    alarm<World> next_measurement_{world_};
    std::optional<saved_snapshots> share_; ///< As the log has it.
    save_planner planner_;
    save_places places_;

    write_throttle throttle_;
    std::vector<stream_id> appended_; ///< Their owners have yet to hear of log_user::stored.
    alarm<World> delay_{world_};

    std::map<std::string, log_user*> users_; ///< By directory.
    flat_id_map<stream_id, log_user*> owners_;
    fifo<log_user*> waiting_; ///< The users with a request.
    bool is_posted_ = false;  ///< A step is.

    id_map<stream_id, std::shared_ptr<stream_records>> loaded_; ///< Until their members append.
    std::shared_ptr<record_finder> finder_;
    std::uint64_t loaded_until_ = 0; ///< These two are dropped when the log has grown so far.
    fifo<shared_function<void()>> later_reads_;
    bool is_scanning_ = false;
    bool is_scan_in_the_way_ = false; ///< A request waits for its end.
    position trimmed_before_ = 0;
    std::uint64_t moves_from_ = 0; ///< After an error, moves wait until the log has grown so far.
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
