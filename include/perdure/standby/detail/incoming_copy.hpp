// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_DETAIL_INCOMING_COPY_HPP
#define PERDURE_STANDBY_DETAIL_INCOMING_COPY_HPP

#include <perdure/detail/invariant.hpp>
#include <perdure/standby/detail/message.hpp>
#include <perdure/standby/detail/standby_disk.hpp>
#include <perdure/standby/options.hpp>
#include <perdure/time.hpp>
#include <perdure/wal/basic_wal.hpp>
#include <perdure/world/detail/driver.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* A newer copy of the primary's state that is made beside the older one: the files of a snapshot,
 *  then the log after it.
 *
 *  Dropping it ends it. The next copy removes its leftover files.
 *
 * Invariants:
 *   1. the log begins once, after the last part of the snapshot.
 */
template <class World>
class incoming_copy final : public driver<incoming_copy<World>, World> {
    using base = driver<incoming_copy, World>;
    using base::on_loop, base::world_;

public:
    using ask_function = std::function<void(standby_format::copy_ask)>;
    using ready_function = std::function<void(error_code, std::string const& where)>;

    /// @param ask    asks the primary for a part
    /// @param ready  is called once: the log takes records, or an error has ended it
    incoming_copy(World const& world, standby_options const& options,
                  standby_format::welcome primary, ask_function ask, ready_function ready)
        : base(world),
          directory_(options.directory),
          log_options_(options.storage.log),
          primary_(std::move(primary)),
          ask_(std::move(ask)),
          ready_(std::move(ready))
    {
        log_options_.directory = directory_ + "/copy/log";
    }

    /// Makes room, and asks for the first part.
    void begin()
    {
        job([to = directory_](any_files& files,
                              error_code& ec) { standby_disk::begin_copy(files, to, ec); },
            [this] { ask(); });
    }

    /// The primary may have been taking a snapshot first.
    void ask_again(std::chrono::nanoseconds silence)
    {
        if (world_.now() - asked_ >= silence)
            ask();
    }

    /// False: the primary has begun anew, perhaps with a newer snapshot, and so must the copy.
    bool take(standby_format::copy_part const& m)
    {
        BOOST_ASSERT(!has_snapshot_);
        asked_ = world_.now(); // Not for those that are on their way.
        if (m.file != file_ || m.offset != offset_ || m.bytes.size() > m.size - m.offset)
            return true;
        bool const begins = m.offset == 0, begins_all = begins && m.file == 0;
        if ((!begins_all && m.from != from_) || (!begins && m.snapshot != snapshot_))
            return false;
        snapshot_ = m.snapshot;
        from_ = m.from;
        whole_ = m.whole;
        offset_ += m.bytes.size();
        bool const ends = offset_ == m.size;
        if (ends) {
            ++file_;
            offset_ = 0;
        }
        has_snapshot_ = file_ == m.files;
        // Some parts are on their way while this one is written.
        if (ends && !has_snapshot_)
            ask();
        else if (!ends) {
            asked_up_to_ = (std::max)(asked_up_to_, m.offset);
            while (asked_up_to_ + m.bytes.size() < m.size &&
                   asked_up_to_ < m.offset + parts_ahead * m.bytes.size()) {
                asked_up_to_ += m.bytes.size();
                ask_for_part();
            }
        }
        job(
            [path =
                 directory_ + "/copy/snapshots/" + standby_disk::name_of({m.snapshot, m.pack, 0}),
             at = m.offset, ends, bytes = std::vector<std::byte>(m.bytes.begin(), m.bytes.end())](
                any_files& files, error_code& ec) {
                auto file = files.open(path, open_mode::create, ec);
                if (!ec)
                    file.write_at(at, bytes, ec);
                if (!ec && ends)
                    file.sync(sync_mode::all, ec);
            },
            [this, last = has_snapshot_] {
                if (last)
                    begin_log();
            });
        return true;
    }
    /// Whether all parts have come.
    bool has_snapshot() const noexcept { return has_snapshot_; }

    // -- the log, once it is ready

    /// Its first position.
    position from() const noexcept { return from_; }
    /// Whether the state is whole when the log up to there is applied.
    bool is_whole(position last) const noexcept { return last >= whole_; }
    void append(position first, std::span<std::span<std::byte const> const> records,
                std::function<void(error_code, position)> f)
    {
        BOOST_ASSERT(log_);
        BOOST_ASSERT(first >= from_);
        log_->async_append_group_at(first, records, on_loop(std::move(f)));
    }
    void close(std::function<void(error_code)> f) { log_->async_close(on_loop(std::move(f))); }

private:
    static constexpr std::uint64_t parts_ahead = 4; ///< Asked for before they are needed.

    template <class Job, class F>
    void job(Job work, F f)
    {
        this->file_job(std::move(work), [this, f = std::move(f)](error_code ec) {
            ec ? ready_(ec, directory_ + "/copy") : f();
        });
    }

    /// Requests the next part, and stops waiting for the later parts that were requested.
    void ask()
    {
        asked_up_to_ = offset_;
        ask_for_part();
    }
    void ask_for_part()
    {
        asked_ = world_.now();
        ask_({.file = file_, .offset = asked_up_to_});
    }

    void begin_log()
    {
        BOOST_ASSERT(has_snapshot_);
        BOOST_ASSERT(!log_);
        job(
            [log = log_options_, directory = directory_, primary = primary_, from = from_,
             salt = world_.entropy()](any_files& files, error_code& ec) {
                files.sync_directory(directory + "/copy/snapshots", ec);
                if (!ec)
                    standby_disk::write_epochs(files, directory + "/copy", primary.epochs, ec);
                if (!ec)
                    write_log(
                        files, log, primary.log, from, salt, [](auto&&, error_code&) {}, ec);
            },
            [this] {
                log_.emplace(world_, log_options_);
                log_->async_open(on_loop(
                    [this](error_code ec, recovery_report const& r) { ready_(ec, to_string(r)); }));
            });
    }

    std::string directory_; ///< Of the state.
    wal_options log_options_;
    standby_format::welcome primary_; ///< The primary that it copies.
    ask_function ask_;
    ready_function ready_;
    std::uint32_t file_ = 0; ///< The part that comes next.
    std::uint64_t offset_ = 0, asked_up_to_ = 0;
    time_point asked_{};
    std::uint64_t snapshot_ = 0;
    bool has_snapshot_ = false;
    position from_ = 1, whole_ = 0;
    std::optional<basic_wal<World>> log_;
};

} // namespace perdure::detail

#endif
