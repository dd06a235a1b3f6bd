// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SNAPSHOTS_SNAPSHOT_FILES_HPP
#define PERDURE_DURABLE_DETAIL_SNAPSHOTS_SNAPSHOT_FILES_HPP

#include <perdure/snapshot/detail/store/layout.hpp>
#include <perdure/snapshot/detail/store/reader.hpp>
#include <perdure/world/files.hpp>

#include <algorithm>
#include <array>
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

template <class File>
void verify_pack_header(File& file, std::uint64_t id, error_code& ec)
{
    std::array<std::byte, snapshot_format::pack_header_size> header{};
    read_exactly(file, 0, header, ec);
    if (!ec)
        snapshot_format::check_pack_header(header, id, ec);
}

/// @param file  the snapshot or the pack that has the chunk
template <class File>
void verify_chunk(File& file, snapshot_frame const& frame, std::uint32_t number,
                  std::vector<std::byte>& buffer, error_code& ec)
{
    auto find = [&file](std::uint64_t, error_code&) { return &file; };
    buffer.resize(frame.chunks[number].stored_size);
    chunk_reader(file, frame, {}, find).read_stored(number, buffer, ec);
}

/// Verifies the checksums of a snapshot's chunks, and the headers of their packs. `file_of(chunk)` returns the file that has the chunk, or null to skip it. It may set `ec`.
template <class FileOf>
void verify_chunks(snapshot_frame const& frame, FileOf file_of, error_code& ec)
{
    std::vector<std::byte> stored;
    std::vector<std::uint64_t> packs; // A snapshot has few.
    for (std::uint32_t i = 0; !ec && i != frame.chunks.size(); ++i) {
        auto* const file = file_of(frame.chunks[i]);
        if (ec || file == nullptr)
            continue;
        if (auto const pack = frame.chunks[i].pack;
            pack != 0 && std::ranges::find(packs, pack) == packs.end())
            verify_pack_header(*file, packs.emplace_back(pack), ec);
        if (!ec)
            verify_chunk(*file, frame, i, stored, ec);
    }
}

template <class Files>
struct open_file {
    snapshot_file of;
    typename Files::file file;
};

/// Opens the packs that a snapshot needs, and then the snapshot as the last file. A missing pack
/// gives `truncated`.
template <class Files>
std::vector<open_file<Files>> open_snapshot(Files& files, std::string const& directory,
                                            std::uint64_t id, error_code& ec)
{
    auto const open = [&](snapshot_file f) {
        auto file = files.open(directory + '/' + name_of(f), open_mode::read, ec);
        f.size = ec ? 0 : file.size(ec);
        return open_file<Files>{f, std::move(file)};
    };
    auto snapshot = open({id});
    auto const frame = ec ? snapshot_frame() : read_frame(snapshot.file, snapshot.of.size, ec);
    std::vector<open_file<Files>> all;
    for (auto const& c : frame.chunks) {
        auto const has_chunk = [&](auto const& f) { return f.of.id == c.pack; };
        if (ec || c.pack == 0 || std::any_of(all.rbegin(), all.rend(), has_chunk))
            continue;
        all.push_back(open({c.pack, true}));
        if (ec == boost::system::errc::no_such_file_or_directory)
            ec = errc::truncated;
    }
    all.push_back(std::move(snapshot));
    return all;
}

/// The same for the newest snapshot of a directory. Empty if there is none.
template <class Files>
std::vector<open_file<Files>> open_newest(Files& files, std::string const& directory,
                                          error_code& ec)
{
    std::uint64_t newest = 0;
    for (auto const& f : snapshots_in(files, directory))
        if (!f.pack)
            newest = (std::max)(newest, f.id);
    if (newest == 0)
        return {};
    return open_snapshot(files, directory, newest, ec);
}

/// Reads a part of an open file. The result is shorter only at the file's end.
template <class Files>
std::vector<std::byte> read_part(open_file<Files>& f, std::uint64_t offset, std::size_t bytes_max,
                                 error_code& ec)
{
    auto const rest = f.of.size - (std::min)(f.of.size, offset);
    std::vector<std::byte> bytes(
        static_cast<std::size_t>((std::min<std::uint64_t>)(bytes_max, rest)));
    if (!bytes.empty() && f.file.read_at(offset, bytes, ec) != bytes.size() && !ec)
        ec = errc::truncated;
    return ec ? std::vector<std::byte>() : std::move(bytes);
}

/// Verifies the snapshot among the files of open_snapshot(), with its chunks in packs.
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

/// Sets `ec` to wrong_key if `keys` cannot decrypt the snapshot that begins with these bytes. `keys` may be null.
inline void check_key(std::span<std::byte const> front, snapshot_keys const* keys, error_code& ec)
{
    std::size_t size = 0;
    error_code damaged;
    [[maybe_unused]] chunk_cipher const cipher(snapshot_format::decode_header(front, size, damaged),
                                               keys, ec);
}

} // namespace perdure::detail::snapshot_files

#endif
