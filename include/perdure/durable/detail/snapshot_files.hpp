// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SNAPSHOT_FILES_HPP
#define PERDURE_DURABLE_DETAIL_SNAPSHOT_FILES_HPP

#include <perdure/snapshot/format.hpp>
#include <perdure/snapshot/reader.hpp>
#include <perdure/world/files.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

// The snapshots of a state as stored files, which are copied without being decoded. These functions block.
namespace perdure::detail::snapshot_files {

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

/// The files of a directory, oldest first. Empty if there is no directory.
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

/// The header of a snapshot. Its position is 0 if it is damaged.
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
struct open_file {
    snapshot_file of;
    typename Files::file file;
};

/// Opens the newest snapshot of a directory, and all packs, because it may need any of them.
template <class Files>
std::vector<open_file<Files>> open_newest(Files& files, std::string const& directory,
                                          error_code& ec)
{
    std::vector<open_file<Files>> all;
    for (auto const& f : snapshots_in(files, directory)) {
        if (!f.pack)
            std::erase_if(all, [](auto const& o) { return !o.of.pack; });
        all.push_back({f, files.open(directory + '/' + name_of(f), open_mode::read, ec)});
        if (ec)
            break;
    }
    return all;
}

/// Verifies the snapshot among the files of open_newest(), with its chunks in packs.
template <class Files>
void verify(std::vector<open_file<Files>>& all, error_code& ec)
{
    auto const file_of = [&](snapshot_chunk const& c) -> typename Files::file* {
        for (auto& f : all)
            if (c.pack == (f.of.pack ? f.of.id : 0))
                return &f.file;
        ec = errc::truncated;
        return nullptr;
    };
    for (auto& f : all)
        if (!ec && !f.of.pack)
            verify_chunks(read_frame(f.file, f.of.size, ec), file_of, ec);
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

/// Sets `ec` to wrong_key if `keys` cannot decrypt one of the snapshots. `keys` may be null.
template <class Files>
void check_keys(Files& files, std::string const& directory, snapshot_keys const* keys,
                error_code& ec)
{
    for (auto const& f : snapshots_in(files, directory)) {
        if (ec || f.pack)
            continue;
        auto file = files.open(directory + '/' + name_of(f), open_mode::read, ec);
        auto const header = ec ? snapshot_header() : header_of(file, ec);
        if (!ec) [[maybe_unused]]
            chunk_cipher const cipher(header, keys, ec);
    }
}

} // namespace perdure::detail::snapshot_files

#endif
