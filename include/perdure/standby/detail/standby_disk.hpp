// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_STANDBY_DETAIL_STANDBY_DISK_HPP
#define PERDURE_STANDBY_DETAIL_STANDBY_DISK_HPP

#include <perdure/snapshot/format.hpp>
#include <perdure/snapshot/reader.hpp>
#include <perdure/standby/epochs.hpp>
#include <perdure/wal/closed_log.hpp>
#include <perdure/world/detail/small_file.hpp>
#include <perdure/world/files.hpp>

#include <boost/system/errc.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

/* What a standby does to its directory while its state is closed. File jobs: all of it blocks.
 *
 *     epochs            who was primary, from which position on
 *     backups           storages that have this history; see backup_mirror
 *     log, snapshots    of the durable state
 *     copy/             a newer copy that is being made; copy/ready: it takes the place of the older one, copy/moving: that is gone
 *     aside/            logs of what the present primary does not have
 */
namespace perdure::detail::standby_disk {

/// A snapshot, or a pack of chunks that snapshots share.
struct snapshot_file {
    std::uint64_t id = 0;
    bool pack = false;
    std::uint64_t size = 0;
};

inline std::string name_of(snapshot_file const& f)
{
    auto const digits = std::to_string(f.id);
    return "snapshot-" + std::string(20 - (std::min<std::size_t>)(digits.size(), 20), '0') +
           digits + (f.pack ? ".pack" : ".snap");
}

/// Those of a directory, the oldest first; none if there is no directory.
template <class Files>
std::vector<snapshot_file> snapshots_in(Files& files, std::string const& directory)
{
    std::vector<snapshot_file> all;
    error_code ec;
    for (auto const& entry : files.list(directory, ec)) {
        snapshot_file f{0, entry.name.ends_with(".pack"), entry.size};
        for (char const c : entry.name)
            if (c >= '0' && c <= '9')
                f.id = f.id * 10 + static_cast<std::uint64_t>(c - '0');
        if (entry.name == name_of(f))
            all.push_back(f);
    }
    return all;
}

/// What a snapshot says of itself; position 0 if it is damaged.
template <class File>
snapshot_header header_of(File& file, error_code& ec)
{
    std::vector<std::byte> front(snapshot_format::header_size_max);
    front.resize(file.read_at(0, front, ec));
    std::size_t size = 0;
    error_code damaged;
    return snapshot_format::decode_header(front, size, damaged);
}

/// Verifies the checksums of a snapshot's chunks. `file_of(chunk)` returns the file that has the chunk, or null to skip it. It may set `ec`.
template <class FileOf>
void verify_chunks(snapshot_frame const& frame, FileOf file_of, error_code& ec)
{
    std::vector<std::byte> stored;
    for (std::uint32_t i = 0; !ec && i != frame.chunks.size(); ++i) {
        auto* const file = file_of(frame.chunks[i]);
        if (ec || file == nullptr)
            continue;
        auto find = [file](std::uint64_t, error_code&) { return file; };
        stored.resize(frame.chunks[i].stored_size);
        chunk_reader(*file, frame, {}, find).read_stored(i, stored, ec);
    }
}

template <class Files>
bool exists(Files& files, std::string const& path)
{
    error_code ec;
    return files.open(path, open_mode::read, ec).is_open();
}

/// Removes the files of a directory, but for evidence of damage. The lock of a log goes first: one that has a lock and no segment is one that was lost.
template <class Files>
void empty_directory(Files& files, std::string const& directory, error_code& ec)
{
    auto entries = files.list(directory, ec);
    if (ec == boost::system::errc::no_such_file_or_directory) {
        ec = {};
        return;
    }
    std::ranges::stable_partition(entries, [](auto const& e) { return e.name == "wal-lock"; });
    for (std::size_t i = 0; i != entries.size() && !ec; ++i) {
        if (entries[i].is_directory || entries[i].name.find(".broken") != std::string::npos ||
            entries[i].name.ends_with(".corrupt"))
            continue;
        files.remove(directory + '/' + entries[i].name, ec);
        if (!ec && entries[i].name == "wal-lock")
            files.sync_directory(directory, ec);
    }
    if (!ec)
        files.sync_directory(directory, ec);
}

template <class Files>
void write_epochs(Files& files, std::string const& directory, epoch_history const& h,
                  error_code& ec)
{
    write_small_file(files, directory, "epochs", standby_format::encode_file(h), ec);
}

/// Empty if there is no file.
template <class Files>
epoch_history read_epochs(Files& files, std::string const& directory, error_code& ec)
{
    auto const bytes = read_small_file(files, directory + "/epochs", ec);
    if (ec == boost::system::errc::no_such_file_or_directory) {
        ec = {};
        return {};
    }
    return ec ? epoch_history() : standby_format::decode_file(bytes, ec);
}

template <class Files>
void move_all(Files& files, std::string const& from, std::string const& to, error_code& ec)
{
    files.create_directories(to, ec);
    if (ec)
        return;
    auto const entries = files.list(from, ec);
    for (std::size_t i = 0; i != entries.size() && !ec; ++i)
        if (!entries[i].is_directory && entries[i].name != "LOCK" && entries[i].name != "wal-lock")
            files.rename(from + '/' + entries[i].name, to + '/' + entries[i].name,
                         rename_mode::replace, ec);
    if (!ec)
        files.sync_directory(to, ec);
    if (!ec)
        files.sync_directory(from, ec);
}

/// The state gets another history than the one that its backups have.
template <class Files>
void forget_backups(Files& files, std::string const& directory, error_code& ec)
{
    files.remove(directory + "/backups", ec);
    if (ec == boost::system::errc::no_such_file_or_directory)
        ec = {};
    else if (!ec)
        files.sync_directory(directory, ec);
}

/// Has a copy that is complete take the place of the state, or goes on with that after a crash.
template <class Files>
void switch_to_copy(Files& files, std::string const& directory, error_code& ec)
{
    auto const copy = directory + "/copy";
    ec = {};
    if (exists(files, copy + "/ready")) {
        forget_backups(files, directory, ec);
        if (!ec)
            empty_directory(files, directory + "/log", ec);
        if (!ec)
            empty_directory(files, directory + "/snapshots", ec);
        if (!ec)
            files.rename(copy + "/ready", copy + "/moving", rename_mode::replace, ec);
        if (!ec)
            files.sync_directory(copy, ec);
    }
    if (ec || !exists(files, copy + "/moving"))
        return;
    for (std::string const part : {"/log", "/snapshots"})
        if (!ec)
            move_all(files, copy + part, directory + part, ec);
    if (!ec && exists(files, copy + "/epochs")) {
        files.rename(copy + "/epochs", directory + "/epochs", rename_mode::replace, ec);
        if (!ec)
            files.sync_directory(directory, ec);
    }
    if (!ec)
        files.remove(copy + "/moving", ec);
    if (!ec)
        files.sync_directory(copy, ec);
}

/// Makes room for a copy.
template <class Files>
void begin_copy(Files& files, std::string const& directory, error_code& ec)
{
    for (std::string const part : {"/copy", "/copy/log", "/copy/snapshots"}) {
        files.create_directories(directory + part, ec);
        if (!ec)
            empty_directory(files, directory + part, ec);
        if (ec)
            return;
    }
}

/// What a standby finds when it begins.
struct found {
    epoch_history epochs;
    bool state = false; ///< Whether there is a log to be opened.
};

template <class Files>
found look(Files& files, std::string const& directory, error_code& ec)
{
    found f;
    files.create_directories(directory, ec);
    if (!ec)
        switch_to_copy(files, directory, ec);
    if (!ec)
        f.epochs = read_epochs(files, directory, ec);
    error_code none;
    for (auto const& entry : files.list(directory + "/log", none))
        f.state = f.state || entry.name.ends_with(wal_format::segment_suffix);
    return f;
}

/// @param source  of `size` bytes: a file, or an object of a backup
template <class Files, class Source>
void copy_file(Files& files, Source& source, std::uint64_t size, std::string const& to,
               error_code& ec)
{
    auto target = files.open(to, open_mode::create, ec);
    std::vector<std::byte> part(1 << 20);
    for (std::uint64_t at = 0; at < size && !ec;) {
        auto const n = source.read_at(at, part, ec);
        if (!ec && n == 0)
            ec = errc::truncated;
        if (!ec)
            target.write_at(at, std::span(part).first(n), ec);
        at += n;
    }
    if (!ec)
        target.sync(sync_mode::all, ec);
}

/// The newest snapshot, with all that it may need.
template <class Files>
void copy_snapshot(Files& files, std::string const& from, std::string const& to, error_code& ec)
{
    files.create_directories(to, ec);
    auto all = snapshots_in(files, from);
    auto const newest = std::ranges::find(all.rbegin(), all.rend(), false, &snapshot_file::pack);
    for (auto const& f : all)
        if (!ec && (f.pack || (newest != all.rend() && f.id == newest->id))) {
            auto source = files.open(from + '/' + name_of(f), open_mode::read, ec);
            if (!ec)
                copy_file(files, source, f.size, to + '/' + name_of(f), ec);
        }
    if (!ec)
        files.sync_directory(to, ec);
}

/// Which records were put aside, and whether the state can be opened as of there.
struct parted {
    position_range kept{};
    bool cut = false;
};

/** Puts aside what stands behind `common`, and takes the state back to there, if a snapshot or the whole log allows it. If not, it is
 *  as it was.
 *
 *  `fuzzy`: snapshots may hold effects of later records, up to where the next one begins.
 */
template <class Files>
parted part(Files& files, std::string const& directory, wal_options const& log, position common,
            bool fuzzy, std::string const& aside, std::uint64_t salt, error_code& ec)
{
    parted out;
    auto const snapshots = directory + "/snapshots";
    forget_backups(files, directory, ec);
    if (!ec)
        out.kept = copy_log_end(files, log, common + 1, aside + "/log", salt, ec);
    if (!ec && out.kept.first > common + 1)
        copy_snapshot(files, snapshots, aside + "/snapshots", ec);
    if (ec)
        return out;
    std::vector<snapshot_file> earlier, later;
    for (auto const& f : snapshots_in(files, snapshots)) {
        if (f.pack)
            continue;
        auto file = files.open(snapshots + '/' + name_of(f), open_mode::read, ec);
        auto const at = ec ? 0 : header_of(file, ec).position;
        if (ec)
            return out;
        (at == 0 || at > common + 1 ? later : earlier).push_back(f);
    }
    if (fuzzy && !earlier.empty()) {
        later.push_back(earlier.back());
        earlier.pop_back();
    }
    // Without a snapshot, the log has to be there from its beginning.
    detail::log_files<Files> disk({log.directory, log.second_directory}, log.packing);
    auto const front = detail::open_to_cut(files, disk, log, salt + 5, ec).front;
    disk.close_all();
    if (ec || (earlier.empty() && front != 1) || front > common + 1)
        return out;
    for (auto const& f : later) {
        files.remove(snapshots + '/' + name_of(f), ec);
        if (ec)
            return out;
    }
    if (!later.empty())
        files.sync_directory(snapshots, ec);
    if (!ec)
        cut_log(files, log, common, "", salt + 10, ec);
    out.cut = !ec;
    return out;
}

} // namespace perdure::detail::standby_disk

#endif
