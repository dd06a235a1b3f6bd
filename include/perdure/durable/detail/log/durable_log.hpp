// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_LOG_DURABLE_LOG_HPP
#define PERDURE_DURABLE_DETAIL_LOG_DURABLE_LOG_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/latency_histogram.hpp>
#include <perdure/detail/new_shared.hpp>
#include <perdure/detail/record_source.hpp>
#include <perdure/detail/shared_function.hpp>
#include <perdure/detail/volume.hpp>
#include <perdure/durable/detail/log/record_cursor.hpp>
#include <perdure/durable/detail/log/snapshot_sizes.hpp>
#include <perdure/durable/detail/state_metrics.hpp>
#include <perdure/error.hpp>
#include <perdure/wal/basic_wal.hpp>
#include <perdure/wal/detail/format/layout.hpp>
#include <perdure/wal/detail/write/log_engine.hpp>
#include <perdure/wal/options.hpp>
#include <perdure/wal/position.hpp>
#include <perdure/wal/recovery_report.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/error.hpp>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/// One pass over the durable records of an open log. It holds none, so a trim may overtake it.
class record_pass {
public:
    using visit_function = shared_function<void(position, std::span<std::byte const>)>;

    virtual ~record_pass() = default;
    /// Visits the next records in a file job, perhaps none, and then calls `done` on the loop.
    /// At the end of the log, the error is position_out_of_range. Precondition: the log exists.
    virtual void read(visit_function, shared_function<void(error_code)> done) = 0;
};

/// The records of a state, on a disk of this machine: a durable_wal, or a member's log_share.
/// Functions are called on the loop.
class durable_log {
public:
    using opened_function = shared_function<void(error_code, recovery_report)>;
    using visit_function = record_pass::visit_function;
    using replayed_function = shared_function<void(error_code, position)>;
    using done_function = shared_function<void(error_code)>;

    virtual ~durable_log() = default;

    // -- opening

    /// See log_engine::defer_writing. `listener` receives the outcome of each append.
    virtual void open(std::weak_ptr<log_listener> listener, opened_function) = 0;
    virtual void replay(position from, visit_function, replayed_function) = 0;
    /// Whether it has dropped a damaged tail that the report of open() does not show. Note that on
    /// disk before begin_writing(), because later openings do not report it.
    virtual bool has_damaged_tail() const = 0;
    /// See log_engine::newest_segment. 0 if the log has no segments of its own.
    virtual std::uint64_t newest_segment() const = 0;
    /// See log_opener::set_witness.
    virtual bool set_witness(std::shared_ptr<log_witness> const&) = 0;
    /// Updates the report of open(), which stays valid until `done` is called.
    virtual void begin_writing(recovery_report&, done_function done) = 0;

    // -- records

    /// After a crash, all of the records exist or none. `ec` says why they were refused.
    virtual void append(record_list, error_code& ec) = 0;
    /// The same for records that are not encoded yet.
    virtual void append_from(record_source const& source, error_code& ec)
    {
        std::size_t size = 0;
        for (std::size_t i = 0; i != source.size(); ++i)
            size += source.bytes_of(i);
        auto const buffer = std::make_unique_for_overwrite<std::byte[]>(size);
        std::vector<std::span<std::byte const>> records;
        for (auto* to = buffer.get(); records.size() != source.size();
             to += records.back().size()) {
            record_writer writer(to);
            source.encode(records.size(), writer);
            records.emplace_back(to, source.bytes_of(records.size()));
        }
        append(records, ec);
    }
    virtual std::shared_ptr<record_pass> reader(position from) = 0;
    virtual void trim(position up_to) = 0;
    /// Calls `done` once the trims so far have freed what they can.
    virtual void when_trimmed(done_function const& done) = 0;
    virtual void close(done_function) = 0;

    // -- the volume

    /// Call it at the opening, and after each snapshot.
    /// @param next    the first record that the newest snapshot lacks
    /// @param needed  the first record that stays until a further snapshot
    virtual void share_volume(position next, position needed, snapshot_sizes const&) = 0;
    /// Whether the log watches the volume for its owner, and asks for a snapshot when it needs one.
    virtual bool asks_for_snapshots() const noexcept = 0;
    virtual void measure_volume(shared_function<void(volume const&)> done) = 0;
    /// Whether the owner may save a state of about this size now. If not, it waits for a place, and
    /// the log wakes it. It keeps the place, or its position in the line, until leave_place().
    virtual bool take_place(std::uint64_t state_bytes) = 0;
    virtual void leave_place() = 0;
    /// See log_engine::release_spare.
    virtual void release_spare() = 0;
    /// See log_engine::use_last_space.
    virtual void use_last_space() = 0;

    // -- observers

    /// Whether it waits for space.
    virtual bool is_full() const = 0;
    /// Whether it has failed for good.
    virtual bool has_failed() const = 0;
    /// See log_engine::trouble.
    virtual std::optional<wal_event> trouble() const = 0;
    virtual std::vector<std::string> stuck_consumers() const = 0;
    virtual wal_format::log_id id() const = 0;
    virtual position first_position() const = 0;
    virtual position next_position() const = 0;
    /// The records up to here are on disk for certain.
    virtual position durable_position() const = 0;
    /// As wal_counters::bytes, but only for this state's records.
    virtual std::uint64_t written_bytes() const = 0;
    virtual wal_counters counters() const = 0;
    virtual latency_histogram sync_times() const = 0;
    /// See log_engine::needed_keys.
    virtual std::set<std::uint32_t> needed_keys() const = 0;

    log_status status() const { return {id(), counters(), sync_times(), is_full(), has_failed()}; }

    /// Receives the error of each trim that fails, while the log exists.
    done_function on_trim_failure;

protected:
    auto trim_handler() const
    {
        return [report = on_trim_failure](error_code ec) {
            if (ec && ec != asio::error::operation_aborted && ec != errc::closed && report)
                report(ec);
        };
    }
};

/// A basic_wal, whose engine is called without the templates for completion tokens.
template <class World>
class durable_wal : public durable_log {
public:
    template <class Source>
    durable_wal(Source const& world, wal_options options) : log_(world, std::move(options))
    {
    }

    basic_wal<any_world>& wal() noexcept { return log_; }
    /// These three as in log_engine.
    void drop_uncertain() { engine().drop_uncertain(); }
    void note_rarely() { engine().note_rarely(); }
    void stop_waiting_for_space() { engine().stop_waiting_for_space(); }

    void open(std::weak_ptr<log_listener> listener, opened_function f) override
    {
        engine().listen(std::move(listener));
        engine().defer_writing();
        engine().keep_last_space();
        engine().open(std::move(f), engine().executor());
    }
    bool has_damaged_tail() const override { return false; } // Its report shows that.
    std::uint64_t newest_segment() const override { return engine().newest_segment(); }
    bool set_witness(std::shared_ptr<log_witness> const& witness) override
    {
        engine().set_witness(witness);
        return true;
    }
    void begin_writing(recovery_report& report, done_function done) override
    {
        engine().begin_writing(
            [&report, done = std::move(done)](error_code ec, recovery_report const& found) {
                if (ec != asio::error::operation_aborted)
                    report = found;
                done(ec);
            },
            engine().executor());
    }
    void append(record_list records, error_code& ec) override { engine().append(records, ec); }
    void append_from(record_source const& source, error_code& ec) override
    {
        if (!engine().append_in_place(source))
            durable_log::append_from(source, ec);
    }
    void replay(position from, visit_function visit, replayed_function f) override
    {
        engine().replay(from, new_visitor(std::move(visit)), std::move(f), engine().executor());
    }
    std::shared_ptr<record_pass> reader(position from) override
    {
        return new_shared<own_reader>(*this, from);
    }
    void trim(position up_to) override
    {
        engine().trim(up_to, trim_handler(), engine().executor());
    }
    void when_trimmed(done_function const& done) override
    {
        engine().trim(first_position() - 1, done, engine().executor());
    }
    void close(done_function f) override { engine().close(std::move(f), engine().executor()); }

    void share_volume(position next, position, snapshot_sizes const& sizes) override
    {
        engine().share_volume(sizes.limits_log ? std::optional(saved_snapshots{next, sizes.kept})
                                               : std::nullopt);
    }
    bool asks_for_snapshots() const noexcept override { return false; }
    void measure_volume(shared_function<void(volume const&)> done) override
    {
        world().file_job([in = engine().directory()](any_files& files,
                                                     error_code&) { return files.free_space(in); },
                         [done = std::move(done)](error_code ec, std::uint64_t free) {
                             if (!ec)
                                 done({free});
                         });
    }
    bool take_place(std::uint64_t) override { return true; } // It has no other owner.
    void leave_place() override {}
    void release_spare() override { engine().release_spare(); }
    void use_last_space() override { engine().use_last_space(); }
    bool is_full() const override { return engine().is_full(); }
    position durable_position() const override { return engine().durable(); }
    std::optional<wal_event> trouble() const override { return engine().trouble(); }
    std::vector<std::string> stuck_consumers() const override { return engine().stuck_consumers(); }
    bool has_failed() const override { return engine().failure().failed(); }
    latency_histogram sync_times() const override { return engine().sync_times(); }
    std::set<std::uint32_t> needed_keys() const override { return engine().needed_keys(); }

    wal_format::log_id id() const override { return log_.id(); }
    position first_position() const override { return log_.first_position(); }
    position next_position() const override { return log_.next_position(); }
    std::uint64_t written_bytes() const override { return log_.counters().bytes; }
    wal_counters counters() const override { return log_.counters(); }

private:
    class own_reader final : public record_pass {
    public:
        own_reader(durable_wal const& log, position from)
            : log_(log), cursor_(new_shared<record_cursor>(log.log_, from))
        {
        }
        void read(visit_function visit, done_function done) override
        {
            cursor_->refresh(log_.log_);
            log_.world().file_job(
                [cursor = cursor_, visit = std::move(visit)](any_files& files, error_code& ec) {
                    cursor->read(files, visit, ec);
                },
                std::move(done));
        }

    private:
        durable_wal const& log_;
        std::shared_ptr<record_cursor> cursor_;
    };

    World const& world() const noexcept { return log_view<World>{engine()}.world(); }
    log_engine& engine() const noexcept { return *log_access::engine(log_); }

    basic_wal<World> log_;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
