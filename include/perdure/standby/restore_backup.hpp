// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_RESTORE_BACKUP_HPP
#define PERDURE_STANDBY_RESTORE_BACKUP_HPP

#include <perdure/snapshot/backend.hpp>
#include <perdure/standby/detail/backup_part.hpp>
#include <perdure/standby/detail/standby_disk.hpp>
#include <perdure/wal/closed_log.hpp>
#include <perdure/world/posix_files.hpp>

#include <boost/system/errc.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <map>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure {

/// Up to where a state is taken back; by default all that is there.
struct restore_point {
    position last = wal_format::position_limit; ///< The last record.
    std::uint64_t unix_ms = ~std::uint64_t{0};  ///< Nothing that was sent later.
};

/// What was restored.
struct restored_backup {
    position_range records{};  ///< Of the log.
    std::uint64_t unix_ms = 0; ///< When the last of them was sent.
    std::vector<position>
        snapshots{}; ///< That are there: which record is the first that each does not have.
    std::vector<std::string> damaged{}; ///< The objects that were left out because of damage.
    /// The objects that this program could not read because their format is newer.
    std::vector<std::string> unreadable{};
};

namespace detail {

/// What the attempts of one restore have found out.
struct restore_progress {
    std::string object{}; ///< The one that was read last.
    position needed = 0;  ///< A restore that ends before this record has lost some to damage.
};

/// One attempt: fills the directory `draft` from these objects, and stops at the first error.
template <class Backend, class Files>
restored_backup restore_draft(Backend& from, std::vector<stored_object> const& objects,
                              Files& files, std::string const& draft, restore_point to,
                              std::uint64_t salt, restore_progress& progress, error_code& ec)
{
    namespace disk = standby_disk;
    restored_backup done;
    auto const snapshots = draft + "/snapshots";
    for (auto const& part : {draft, snapshots, draft + "/log"}) {
        if (!ec)
            files.create_directories(part, ec);
        if (!ec)
            disk::empty_directory(files, part, ec);
    }
    auto const find = [&](std::string const& name) {
        progress.object = name;
        return from.find(name, ec);
    };
    auto const read = [&](std::string const& name, std::vector<std::byte>& bytes) {
        auto object = find(name);
        if (!ec)
            bytes.resize(static_cast<std::size_t>(object.size(ec)));
        if (!ec && object.read_at(0, bytes, ec) != bytes.size() && !ec)
            ec = errc::truncated;
    };

    // The log as far as it is wanted, and only what is without a gap up to there.
    std::vector<std::string> redundant;
    auto parts = backup_format::parts_in(objects, redundant);
    std::vector<std::byte> bytes;
    wal_format::log_id log{};
    auto const read_part = [&](auto const& part, auto&& f) {
        read(backup_format::name_of({part.first, part.second.last}), bytes);
        if (!ec)
            log = backup_format::read(bytes, f, ec);
    };
    while (!ec && !parts.empty() && done.records.empty()) {
        auto const newest = std::prev(parts.end());
        if (newest->first <= to.last)
            read_part(*newest, [&](position at, std::uint64_t ms, auto) {
                if (at <= to.last && ms <= to.unix_ms) {
                    done.records = {newest->first, at};
                    done.unix_ms = ms;
                } else if (ms > to.unix_ms && at <= progress.needed) {
                    progress.needed = 0; // The damage is after the wanted time.
                }
            });
        if (done.records.empty())
            parts.erase(newest);
    }
    while (!done.records.empty()) {
        auto const next = parts.find(done.records.first);
        if (next == parts.begin())
            break;
        auto const before = std::prev(next);
        if (before->second.last + 1 != next->first) {
            parts.erase(parts.begin(), next);
            break;
        }
        done.records.first = before->first;
    }

    // The snapshots from which it goes on.
    std::map<position, stored_object> whole;
    for (auto const& o : objects) {
        if (ec || o.put_aside || !o.name.ends_with(".snap"))
            continue;
        auto object = find(o.name);
        auto const header = ec ? snapshot_header() : disk::header_of(object, ec);
        if (!ec && header.position == 0)
            read_frame(object, o.size, ec); // Reports what is wrong with the header.
        if (header.position == 0)
            continue;
        whole[header.position] = o;
        log = {header.log_id.high, header.log_id.low};
    }
    bool const limited = to.last != wal_format::position_limit || to.unix_ms != ~std::uint64_t{0};
    if (limited && !done.records.empty())
        whole.erase(whole.upper_bound(done.records.last + 1), whole.end());
    else if (limited && to.unix_ms == ~std::uint64_t{0})
        whole.erase(whole.upper_bound(to.last + 1), whole.end());
    else if (limited)
        whole.clear(); // Nobody knows when they were taken.
    if (!whole.empty() && (done.records.empty() || whole.rbegin()->first > done.records.last + 1)) {
        parts.clear(); // The log ends before it, or there is none.
        done.records = {whole.rbegin()->first, whole.rbegin()->first - 1};
    }
    whole.erase(whole.begin(), whole.lower_bound(done.records.first));
    // One that was taken in slices may hold effects of what came after the last record that is wanted.
    if (limited && (whole.size() > 1 || (!whole.empty() && done.records.first == 1)))
        whole.erase(std::prev(whole.end()));
    for (auto const& [at, o] : whole)
        done.snapshots.push_back(at);
    bool const begins = !whole.empty() || (!done.records.empty() && done.records.first == 1);
    if (!ec && (!begins || done.records.last < progress.needed))
        ec = errc::no_snapshot;

    wal_options options;
    options.directory = draft + "/log";
    options.record_bytes_max =
        wal_format::record_bytes_limit; // Whatever was in the log is in this one.
    if (!ec)
        write_log(
            files, options, log, done.records.first, salt,
            [&](auto&& add, error_code& failed) {
                for (auto const& part : parts) {
                    read_part(part, [&](position at, auto, std::span<std::byte const> record) {
                        if (at <= done.records.last)
                            add(record);
                    });
                    failed = ec;
                    if (ec)
                        return;
                }
            },
            ec);

    auto const copy = [&](stored_object const& o) {
        auto object = find(o.name);
        if (!ec)
            disk::copy_file(files, object, o.size, snapshots + '/' + o.name, ec);
    };
    for (auto const& o : objects)
        if (!ec && !o.put_aside && o.name.ends_with(".pack"))
            copy(o);
    for (auto const& [at, o] : whole) {
        if (!ec)
            copy(o);
        if (!ec)
            disk::verify_snapshot(files, snapshots, o.name, o.size, ec);
    }
    if (!ec)
        files.sync_directory(snapshots, ec);
    return done;
}

} // namespace detail

/** Makes a directory of what basic_backup has sent, in which the durable state can be opened. Blocks.
 *
 *  Damaged objects are left out, if the others still lead to the last wanted record. restored_backup::damaged names them.
 *
 *  @param from       the storage, as basic_backup got it
 *  @param directory  where there is none, or an empty one; in case of an error what is in `directory`.unfinished can be removed
 *  @param salt       drawn at random
 *  @par Errors       file_exists. no_snapshot: there is no state as of there. checksum_mismatch and others: an object that it needs is damaged.
 *                    unsupported_version: an object has a newer format; restored_backup::unreadable names it. What storage and system report.
 */
template <snapshot_backend Backend, world_file_operations Files = posix_files<>>
restored_backup restore_backup(Backend& from, std::string const& directory, restore_point to,
                               std::uint64_t salt, error_code& ec, Files files = {})
{
    from.open(ec);
    auto objects = ec ? std::vector<stored_object>() : from.list(ec);
    if (!ec && !files.list(directory, ec).empty())
        ec = make_error_code(boost::system::errc::file_exists);
    if (ec == boost::system::errc::no_such_file_or_directory)
        ec = {};
    auto const draft = directory + ".unfinished";
    restored_backup done;
    detail::restore_progress progress;
    std::vector<std::string> damaged;
    error_code damage;
    while (!ec) { // Again without each object that turns out to be damaged.
        done = detail::restore_draft(from, objects, files, draft, to, salt, progress, ec);
        if (ec == errc::unsupported_version)
            done.unreadable.push_back(progress.object);
        if (ec != condition::corruption ||
            std::erase_if(objects, [&](auto const& o) { return o.name == progress.object; }) == 0)
            break;
        damage = std::exchange(ec, {});
        damaged.push_back(progress.object);
        auto const lost = backup_format::range_of(progress.object).value_or(position_range());
        progress.needed =
            (std::max)({progress.needed, done.records.last, (std::min)(lost.last, to.last)});
    }
    done.damaged = std::move(damaged);
    if (damage && ec == errc::no_snapshot)
        ec = damage;
    if (!ec)
        files.sync_directory(draft, ec);
    if (!ec)
        files.rename(draft, directory, rename_mode::replace, ec);
    if (!ec)
        files.sync_directory(
            directory.find('/') == directory.npos
                ? "."
                : directory.substr(0, (std::max)(directory.rfind('/'), std::size_t{1})),
            ec);
    return done;
}

} // namespace perdure

#endif
