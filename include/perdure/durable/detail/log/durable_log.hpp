// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_LOG_DURABLE_LOG_HPP
#define PERDURE_DURABLE_DETAIL_LOG_DURABLE_LOG_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/latency_histogram.hpp>
#include <perdure/detail/record_source.hpp>
#include <perdure/detail/shared_function.hpp>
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
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/// The records of a state, on a disk of this machine. Functions are called on the loop.
class durable_log {
public:
    using opened_function = shared_function<void(error_code, recovery_report)>;
    using visit_function = shared_function<void(position, std::span<std::byte const>)>;
    using replayed_function = shared_function<void(error_code, position)>;
    using done_function = shared_function<void(error_code)>;

    virtual ~durable_log() = default;
    /// See recovery_options::drops_uncertain. Call it before open().
    virtual void drop_uncertain() {}
    /// See log_engine::defer_writing. `listener` receives the outcome of each append.
    virtual void open(std::weak_ptr<log_listener> listener, opened_function) = 0;
    /// Updates the report of open(), which stays valid until `done` is called.
    virtual void begin_writing(recovery_report&, done_function done)
    {
        std::exchange(done, nullptr)({});
    }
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
    virtual void replay(position from, visit_function, replayed_function) = 0;
    virtual void trim(position up_to) = 0;
    virtual void close(done_function) = 0;
    /// See wal_options::waits_for_space.
    virtual void stop_waiting_for_space() {}
    /// See log_engine::release_spare.
    virtual void release_spare() {}
    /// See log_engine::use_last_space.
    virtual void use_last_space() {}
    /// Whether it waits for space.
    virtual bool is_full() const { return false; }
    /// The last record that is on disk for certain. 0 if the log does not tell.
    virtual position durable_position() const { return 0; }
    /// See log_engine::trouble.
    virtual std::optional<wal_event> trouble() const { return std::nullopt; }
    virtual std::vector<std::string> stuck_consumers() const { return {}; }
    /// Whether it has failed for good.
    virtual bool has_failed() const { return false; }
    /// Whether it has dropped a damaged tail that the report of open() does not show. Note that on
    /// disk before begin_writing(), because later openings do not report it.
    virtual bool has_damaged_tail() const { return false; }

    /// Null for a member's part of a shared log.
    virtual basic_wal<any_world>* wal() noexcept { return nullptr; }
    virtual wal_format::log_id id() const = 0;
    virtual position first_position() const = 0;
    virtual position next_position() const = 0;
    virtual wal_counters counters() const = 0;
    virtual latency_histogram sync_times() const { return {}; }
    /// See log_engine::needed_keys.
    virtual std::set<std::uint32_t> needed_keys() const { return {}; }

    /// See log_opener::set_witness.
    bool set_witness(std::shared_ptr<log_witness> const& witness)
    {
        if (wal())
            log_access::engine(*wal())->set_witness(witness);
        return wal() != nullptr;
    }

    /// See log_engine::share_volume.
    /// @param next  the first record that the newest snapshot lacks
    void share_volume(position next, std::optional<std::uint64_t> snapshot_bytes)
    {
        if (wal())
            log_access::engine(*wal())->share_volume(
                snapshot_bytes ? std::optional(saved_snapshots{next, *snapshot_bytes})
                               : std::nullopt);
    }
    /// Calls `done` once the trims so far have ended. Precondition: wal().
    void when_trimmed(done_function const& done)
    {
        auto& engine = *log_access::engine(*wal());
        engine.trim(first_position() - 1, done, engine.executor());
    }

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

    void drop_uncertain() override { engine().drop_uncertain(); }
    void open(std::weak_ptr<log_listener> listener, opened_function f) override
    {
        engine().listen(std::move(listener));
        engine().defer_writing();
        engine().keep_last_space();
        engine().open(std::move(f), engine().executor());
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
    void trim(position up_to) override
    {
        engine().trim(up_to, trim_handler(), engine().executor());
    }
    void close(done_function f) override { engine().close(std::move(f), engine().executor()); }
    void stop_waiting_for_space() override { engine().stop_waiting_for_space(); }
    void release_spare() override { engine().release_spare(); }
    void use_last_space() override { engine().use_last_space(); }
    bool is_full() const override { return engine().is_full(); }
    position durable_position() const override { return engine().durable(); }
    std::optional<wal_event> trouble() const override { return engine().trouble(); }
    std::vector<std::string> stuck_consumers() const override { return engine().stuck_consumers(); }
    bool has_failed() const override { return engine().failure().failed(); }
    latency_histogram sync_times() const override { return engine().sync_times(); }
    std::set<std::uint32_t> needed_keys() const override { return engine().needed_keys(); }

    basic_wal<any_world>* wal() noexcept override { return &log_; }

    wal_format::log_id id() const override { return log_.id(); }
    position first_position() const override { return log_.first_position(); }
    position next_position() const override { return log_.next_position(); }
    wal_counters counters() const override { return log_.counters(); }

private:
    log_engine& engine() const noexcept { return *log_access::engine(log_); }

    basic_wal<World> log_;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
