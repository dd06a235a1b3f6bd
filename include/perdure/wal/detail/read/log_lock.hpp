// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_READ_LOG_LOCK_HPP
#define PERDURE_WAL_DETAIL_READ_LOG_LOCK_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/bytes/crc32c.hpp>
#include <perdure/detail/directory_lock.hpp>
#include <perdure/detail/shortage.hpp>
#include <perdure/wal/detail/format/end_note.hpp>
#include <perdure/wal/detail/format/layout.hpp>
#include <perdure/wal/position.hpp>
#include <perdure/world/detail/own_lock_file.hpp>
#include <perdure/world/files.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>

namespace perdure::detail {

/// The durable contents of a log's lock file; see docs/formats/wal.md.
struct lock_notes {
    std::optional<wal_format::log_id> log;
    std::uint64_t second_token = 0; ///< See second_directory.hpp. 0: the log has never had one.
    bool uses_second = false;       ///< Segments may be in the second directory.
    position removed_before = 0;    ///< See recovery_options.
    end_note end{};
    friend bool operator==(lock_notes const&, lock_notes const&) = default;
};

/// The lock file of a log: who the log is, and who has it open.
template <class Files>
class log_lock {
public:
    static std::string path(std::string const& directory)
    {
        return directory + '/' + std::string(wal_format::lock_name);
    }

    /// Takes the lock, or fails with `locked`; then owner() says who has it.
    void take(Files& fs, std::string const& directory, error_code& ec)
    {
        lock(fs, directory, open_mode::create, ec);
        std::string const name(wal_format::lock_name);
        if (!ec)
            own_lock_file(fs, file_, directory, name, name + ".new", ec);
        identity_ = identity();
    }

    /// The same for somebody who only reads: without a lock file, or where a reader cannot lock it, nobody is kept out.
    void take_for_reading(Files& fs, std::string const& directory, error_code& ec)
    {
        lock(fs, directory, open_mode::read, ec);
        if (ec != errc::locked && !is_shortage(ec))
            ec = {};
    }

    /// The notes of a log that may be in use. A missing or unreadable file has the defaults.
    static lock_notes peek(Files& fs, std::string const& directory)
    {
        log_lock unlocked;
        error_code ec;
        unlocked.file_ = fs.open(path(directory), open_mode::read, ec);
        return unlocked.read(ec);
    }

    /// Entries that are missing or damaged have their defaults.
    lock_notes read(error_code& ec)
    {
        ec = {};
        lock_notes notes;
        std::array<std::byte, end_offset + entry_bytes> bytes{};
        if (file_.is_open())
            file_.read_at(0, bytes, ec);
        auto const entry_at = [&](std::size_t n) {
            return decode(std::span(bytes).subspan(n * entry_bytes).template first<entry_bytes>());
        };
        if (auto const id = entry_at(identity_entry))
            notes.log = wal_format::log_id{id->first, id->second};
        if (auto const second = entry_at(second_entry)) {
            notes.second_token = second->first;
            notes.uses_second = second->second != 0;
        }
        for (std::size_t const n : {front_entry, front_entry + 1})
            if (auto const front = entry_at(n); front && front->first > notes.removed_before) {
                notes.removed_before = front->first;
                next_front_ = n == front_entry ? 1 : 0;
            }
        if (auto const end = entry_at(end_offset / entry_bytes);
            end && notes.log && end->second <= wal_format::position_limit)
            notes.end = {end->first, end->second,
                         is_another_file(load_little<std::uint64_t>(&bytes[end_offset + file_at]))};
        return notes;
    }

    /// Writes all entries but the end, so that write_front() needs no space.
    void write(lock_notes const& notes, error_code& ec)
    {
        std::array<std::byte, owner_offset> bytes{};
        if (notes.log)
            encode({notes.log->high, notes.log->low}, &bytes[identity_entry * entry_bytes]);
        if (notes.second_token != 0)
            encode({notes.second_token, notes.uses_second ? 1 : 0},
                   &bytes[second_entry * entry_bytes]);
        if (notes.removed_before != 0)
            encode({notes.removed_before, 0},
                   &bytes[(front_entry + (next_front_ ^ 1)) * entry_bytes]);
        write_durably(0, bytes, ec);
    }

    /// Records removed_before. Two entries take turns, so that a torn write leaves the last value.
    void write_front(position front, error_code& ec)
    {
        std::array<std::byte, entry_bytes> bytes{};
        encode({front, 0}, bytes.data());
        write_durably((front_entry + next_front_) * entry_bytes, bytes, ec);
        if (!ec)
            next_front_ ^= 1;
    }

    /// A failure loses only the proof, so it is ignored. The note of an idle log binds its copies too.
    void write_end(end_note const& end, bool is_idle)
    {
        std::array<std::byte, entry_bytes> bytes{};
        encode({end.sequence, end.durable}, bytes.data(), is_idle ? 0 : identity_);
        error_code ec;
        file_.write_at(end_offset, bytes, ec);
        if (!ec && is_idle)
            file_.sync(sync_mode::data, ec);
    }

    void write_owner(std::string const& owner, end_note const& end, error_code& ec)
    {
        std::array<std::byte, 512> bytes{};
        span_writer w(bytes);
        w.sized_text(owner);
        encode({end.sequence, end.durable}, &bytes[end_offset - owner_offset],
               end.is_copied ? ~identity() : 0);
        file_.write_at(owner_offset, bytes, ec);
    }

    std::string owner()
    {
        std::array<std::byte, 512> bytes;
        error_code ec;
        auto const n = file_.read_at(owner_offset, bytes, ec);
        byte_reader r({bytes.data(), n});
        std::string who(r.sized_text(400));
        return who.empty() ? "another process or object" : who;
    }

private:
    using entry = std::pair<std::uint64_t, std::uint64_t>;
    static constexpr std::size_t entry_bytes = 64, checked_bytes = entry_bytes - 4;
    static constexpr std::size_t identity_entry = 0, second_entry = 1, front_entry = 2;
    static constexpr std::size_t owner_offset = 512;
    /// In the owner's sector, so that a version that does not update the note erases it.
    static constexpr std::size_t end_offset = 960;
    /// In the end note: the identity of the file that it was written to, or 0 for any file.
    static constexpr std::size_t file_at = 24;
    static constexpr std::string_view magic = "PERDLCK\n";

    // Other hosts see only the file's lock.
    void lock(Files& fs, std::string const& directory, open_mode mode, error_code& ec)
    {
        directory_.reset();
        file_ = fs.open(path(directory), mode, ec);
        if (!ec)
            file_.lock(ec);
        if (!ec)
            directory_ = directory_lock::take(fs, directory, directory_use::log, ec);
    }

    std::uint64_t identity() const
    {
        if constexpr (requires { file_.identity(); })
            return file_.identity();
        else
            return 0;
    }
    bool is_another_file(std::uint64_t noted) const { return noted != 0 && noted != identity(); }

    static std::optional<entry> decode(std::span<std::byte const, entry_bytes> bytes)
    {
        if (as_text(bytes.first(8)) != magic || load_little<std::uint32_t>(&bytes[checked_bytes]) !=
                                                    crc32c(bytes.first(checked_bytes)))
            return std::nullopt;
        return entry{load_little<std::uint64_t>(&bytes[8]), load_little<std::uint64_t>(&bytes[16])};
    }
    static void encode(entry const& e, std::byte* to, std::uint64_t file = 0)
    {
        std::span const checked(to, checked_bytes);
        span_writer w(checked);
        w.bytes(as_bytes(magic));
        w.u64(e.first);
        w.u64(e.second);
        w.u64(file);
        store_little(to + checked_bytes, crc32c(checked));
    }

    void write_durably(std::uint64_t at, std::span<std::byte const> bytes, error_code& ec)
    {
        file_.write_at(at, bytes, ec);
        if (!ec)
            file_.sync(sync_mode::all, ec);
    }

    directory_lock::held directory_;
    typename Files::file file_;
    std::uint64_t identity_ = 0; // Set by take(), so that a note costs one system call.
    std::size_t next_front_ = 0;
};

} // namespace perdure::detail

#endif
