// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_READ_CONSUMER_FILE_HPP
#define PERDURE_WAL_DETAIL_READ_CONSUMER_FILE_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/bytes/crc32c.hpp>
#include <perdure/wal/consumer_status.hpp>
#include <perdure/wal/reader_place.hpp>
#include <perdure/world/detail/explained.hpp>
#include <perdure/world/detail/temporary_file.hpp>
#include <perdure/world/files.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

// The files in which consumers keep their places; see docs/formats/wal.md.
namespace perdure::detail {

inline constexpr std::string_view consumer_suffix = ".place";

inline std::string consumers_path(std::string const& directory)
{
    return directory + "/consumers";
}
inline std::string consumer_path(std::string const& directory, std::string const& name)
{
    return consumers_path(directory) + '/' + name + std::string(consumer_suffix);
}

/// One commit. A file has two, which take turns, so that a torn write leaves the one before.
struct place_entry {
    static constexpr std::size_t size = 80, checked = size - 4, distance = 4096;
    static constexpr std::string_view magic = "PERDPLC\n";
    static constexpr std::uint32_t version = 1;

    std::uint64_t number = 0; ///< Counts the commits.
    reader_place place{};

    std::uint64_t offset() const noexcept { return number % 2 * distance; }

    void encode(std::span<std::byte> to) const
    {
        span_writer out(to.first(checked));
        out.bytes(as_bytes(magic));
        out.u32(version);
        out.u64(number);
        auto copy = place;
        for (auto const* const n : numbers_of(copy))
            out.u64(*n);
        store_little(&to[checked], crc32c(to.first(checked)));
    }
    error_code decode(std::span<std::byte const> bytes)
    {
        byte_reader in(bytes.first(size));
        if (as_text(in.bytes(magic.size())) != magic ||
            load_little<std::uint32_t>(&bytes[checked]) != crc32c(bytes.first(checked)))
            return errc::checksum_mismatch;
        if (in.u32() != version)
            return errc::unsupported_version;
        number = in.u64();
        for (auto* const n : numbers_of(place))
            *n = in.u64();
        return is_possible(place) ? error_code() : errc::checksum_mismatch;
    }
};

using place_file_bytes = std::array<std::byte, place_entry::distance + place_entry::size>;

/// The intact entries of a file. If only one is intact, both are that one.
struct place_entries {
    place_entry newer, older;
};

/// The numbers of commits may wrap around.
constexpr bool is_later_commit(std::uint64_t number, std::uint64_t other) noexcept
{
    return (number - other) >> 63 == 0;
}

inline place_entries decode_places(place_file_bytes const& bytes, error_code& ec)
{
    place_entries found;
    ec = errc::checksum_mismatch;
    for (std::size_t const at : {std::size_t{0}, place_entry::distance}) {
        place_entry entry;
        auto const bad = entry.decode(std::span(bytes).subspan(at));
        if (bad == errc::unsupported_version) {
            ec = bad;
            return {};
        }
        if (bad || entry.offset() != at)
            continue;
        if (std::exchange(ec, {}))
            found = {entry, entry};
        else
            (is_later_commit(entry.number, found.newer.number) ? found.newer : found.older) = entry;
    }
    return found;
}

template <class File>
place_entries read_places(File& file, error_code& ec)
{
    place_file_bytes bytes{};
    file.read_at(0, bytes, ec);
    return ec ? place_entries() : decode_places(bytes, ec);
}

/// Makes a consumer's file, whole or not at all. It succeeds if another process was quicker.
template <class Files>
void create_consumer(Files& files, std::string const& directory, std::string const& name,
                     reader_place const& place, error_code& ec)
{
    files.create_directories(consumers_path(directory), ec);
    if (ec)
        return;
    auto const path = consumer_path(directory, name);
    temporary_file<Files> draft(
        files, [&](int attempt) { return path + ".new" + std::to_string(attempt); }, ec);
    place_file_bytes bytes{};
    for (place_entry entry{0, place}; entry.number != 2; ++entry.number)
        entry.encode(std::span(bytes).subspan(static_cast<std::size_t>(entry.offset())));
    std::span<std::byte const> const all(bytes);
    if (!ec)
        draft.append({&all, 1}, ec);
    if (!ec)
        draft.finish(ec);
    if (!ec)
        draft.publish(consumers_path(directory), path, rename_mode::no_replace, ec);
    if (ec == boost::system::errc::file_exists)
        ec = {};
}

/// A consumer's file for its only writer, who has its lock.
template <class Files>
class consumer_file {
public:
    bool is_open() const noexcept { return file_.is_open(); }
    reader_place const& place() const noexcept { return newest_.place; }

    /// Locks the file without reading it. It fails with `locked` if another object has it.
    void lock(Files& files, std::string const& directory, std::string const& name, error_code& ec)
    {
        path_ = consumer_path(directory, name);
        file_ = files.open(path_, open_mode::read_write, ec);
        if (!ec)
            file_.lock(ec);
        // A process may have been killed before its syncs, and commit() relies on the newest entry.
        if (!ec)
            file_.sync(sync_mode::data, ec);
        if (!ec)
            files.sync_directory(consumers_path(directory), ec);
        if (ec)
            close();
    }
    void read(error_code& ec) { newest_ = read_places(file_, ec).newer; }
    void close() { file_ = {}; }

    /// It overwrites bytes, so it needs no space. After an error, the file has either place.
    void commit(reader_place const& place, error_code& ec)
    {
        place_entry const next{newest_.number + 1, place};
        std::array<std::byte, place_entry::size> bytes{};
        next.encode(bytes);
        file_.write_at(next.offset(), bytes, ec);
        if (!ec)
            file_.sync(sync_mode::data, ec);
        if (!ec)
            newest_ = next;
    }

    /// Call it after a commit. It fails if the file's name no longer leads to that commit, because
    /// neither the log nor a restart would find it. Other errors prove nothing.
    void check_name(Files& files, error_code& ec) const
    {
        error_code unread;
        auto named = files.open(path_, open_mode::read, unread);
        auto const [newer, older] = unread ? place_entries() : read_places(named, unread);
        bool const is_other = newer.number != older.number &&
                              (newer.number != newest_.number || newer.place != newest_.place);
        if (is_other || unread == boost::system::errc::no_such_file_or_directory)
            ec = explained(make_error_code(boost::system::errc::no_such_file_or_directory),
                           '\'' + path_ + "' was removed or replaced; open a new consumer");
    }

private:
    std::string path_;
    typename Files::file file_;
    place_entry newest_;
};

/// A consumer as others find it.
struct stored_consumer {
    std::string name;
    reader_place place{}; ///< It is durable.
    error_code error{};   ///< Why the place is unknown.
};

/// Reads a consumer's place without its lock. Places that are `known` as durable need no sync.
template <class Files>
reader_place read_consumer(Files& files, std::string const& directory, std::string const& name,
                           std::vector<stored_consumer> const& known, error_code& ec)
{
    auto file = files.open(consumer_path(directory, name), open_mode::read, ec);
    auto const found = ec ? place_entries() : read_places(file, ec);
    bool is_durable = false;
    for (auto const& k : known)
        is_durable = is_durable || (k.name == name && k.place == found.newer.place);
    // The consumer may be before its own sync. A trim must not rely on what a power cut can undo.
    error_code unsynced;
    if (!ec && !is_durable)
        file.sync(sync_mode::data, unsynced);
    bool const is_forward = found.older.place.last < found.newer.place.last;
    return unsynced && is_forward ? found.older.place : found.newer.place;
}

/// All consumers of a log, sorted by their files' names. `ec`: they cannot be listed.
template <class Files>
std::vector<stored_consumer> read_consumers(Files& files, std::string const& directory,
                                            std::vector<stored_consumer> const& known,
                                            error_code& ec)
{
    std::vector<stored_consumer> all;
    for (auto const& entry : files.list(consumers_path(directory), ec)) {
        if (!entry.name.ends_with(consumer_suffix))
            continue;
        stored_consumer found{entry.name.substr(0, entry.name.size() - consumer_suffix.size())};
        if (!is_consumer_name(found.name))
            continue;
        found.place = read_consumer(files, directory, found.name, known, found.error);
        if (found.error != boost::system::errc::no_such_file_or_directory)
            all.push_back(std::move(found));
    }
    if (ec == boost::system::errc::no_such_file_or_directory)
        ec = {};
    return all;
}

} // namespace perdure::detail

#endif
