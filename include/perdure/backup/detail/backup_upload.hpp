// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BACKUP_DETAIL_BACKUP_UPLOAD_HPP
#define PERDURE_BACKUP_DETAIL_BACKUP_UPLOAD_HPP

#include <perdure/backup/detail/backup_contents.hpp>
#include <perdure/backup/detail/backup_reading.hpp>
#include <perdure/backup/detail/backup_storage.hpp>
#include <perdure/backup/detail/sent_bytes.hpp>
#include <perdure/durable/detail/snapshots/snapshot_files.hpp>
#include <perdure/world/detail/any_files.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/// A snapshot on its way to the storage, after the packs that the storage lacks. Its files stay open,
/// because the state may replace them meanwhile. All functions block.
class backup_upload {
public:
    /// Opens a snapshot of the directory, and reads its frame.
    backup_upload(any_files& files, std::string directory, std::uint64_t id,
                  std::string const& series, bool is_group, error_code& ec)
        : directory_(std::move(directory))
    {
        auto& own = add(files, 0, series + snapshot_files::name_of({id}), ec);
        if (!ec)
            frame_ = read_frame(own.file, own.object.size, ec);
        snapshot = backup_reading::described(own.object, frame_, is_group);
    }

    backup_contents::snapshot snapshot;
    snapshot_header const& header() const noexcept { return frame_.header; }

    /** Opens the packs, and verifies all that will be sent, because the storage gives up older
     *  objects for it.
     *
     *  @par Errors  wrong_log: the storage has other objects under these names, as it does if the
     *               directory went back.
     */
    void prepare(any_files& files, backup_storage const& storage, backup_contents const& contents,
                 error_code& ec)
    {
        if (contents.is_taken(snapshot.name) ||
            std::ranges::any_of(snapshot.packs,
                                [&](auto const& p) { return contents.is_taken(p); }))
            ec = errc::wrong_log;
        auto const local = [&](snapshot_chunk const& c) -> any_files::file* {
            if (storage.is_cancelled(ec))
                return nullptr;
            if (auto const found = files_.find(c.pack); found != files_.end())
                return &found->second.file;
            auto const name = backup_reading::pack_of(snapshot.name, c.pack);
            if (!contents.packs().contains(name))
                return &add(files, c.pack, name, ec).file;
            return nullptr;
        };
        snapshot_files::verify_chunks(frame_, local, ec);
        for (std::uint32_t i = 0; i != frame_.chunks.size(); ++i) {
            auto const& c = frame_.chunks[i];
            if (auto const own = files_.find(c.pack); own != files_.end())
                own->second.chunks[c.offset + snapshot_format::frame_size + c.stored_size] = i;
            else if (!is_verified(contents, backup_reading::pack_of(snapshot.name, c.pack), c))
                shared_.push_back(c);
        }
    }

    /// Whether the last error of send() lies in the snapshot's own files or in its stored packs.
    bool is_unreadable() const noexcept { return is_unreadable_; }
    /// The stored pack in which that error lies. Empty if it lies in none.
    std::string const& failed_pack() const noexcept { return failed_pack_; }
    bool is_done() const noexcept { return files_.empty(); }
    /// The file that is being sent. The storage may have it although its upload has failed.
    std::string const& current() const { return files_.rbegin()->second.object.name; }

    /// Sends a piece, and returns its size. After an error, its file is sent again from the beginning.
    std::size_t send(backup_storage& storage, backup_contents& contents, std::size_t bytes_max,
                     error_code& ec)
    {
        if (verified_ != shared_.size()) {
            verify_shared(storage, bytes_max, ec);
            return 0;
        }
        auto const id = files_.rbegin()->first;
        auto& local = files_.rbegin()->second;
        auto const& object = local.object;
        std::vector<std::byte> piece(
            static_cast<std::size_t>((std::min<std::uint64_t>)(bytes_max, object.size - sent_)));
        read_exactly(local.file, sent_, piece, ec);
        if (!ec)
            verify_piece(id, local, piece, ec);
        is_unreadable_ = ec.failed();
        if (!ec && sent_ == 0)
            storage.begin_file(object.name, ec);
        if (!ec && !piece.empty())
            storage.append_to_file(piece, ec);
        sent_ += piece.size();
        if (!ec && sent_ != object.size)
            return piece.size();
        sent_ = 0;
        if (!ec)
            storage.end_file(ec);
        if (ec)
            return 0;
        if (id == 0)
            contents.snapshot_stored(snapshot);
        else
            contents.pack_stored(object.name, object.size);
        files_.erase(id);
        return piece.size();
    }

private:
    struct local_file {
        stored_object object;
        any_files::file file;
        std::map<std::uint64_t, std::uint32_t> chunks; ///< Their numbers, by their ends.
    };

    /// Verifies all that the piece completes. An upload may take hours, so the file may have
    /// rotted since prepare().
    void verify_piece(std::uint64_t id, local_file const& f, std::span<std::byte const> piece,
                      error_code& ec)
    {
        if (sent_ == 0)
            unverified_ = {};
        unverified_.append(piece);
        auto const end = sent_ + piece.size();
        auto next = f.chunks.upper_bound(sent_);
        for (std::vector<std::byte> buffer; !ec && next != f.chunks.end() && next->first <= end;
             ++next)
            snapshot_files::verify_chunk(unverified_, frame_, next->second, buffer, ec);
        if (!ec && end == f.object.size && id == 0)
            read_frame(unverified_, end, ec);
        else if (!ec && end == f.object.size)
            snapshot_files::verify_pack_header(unverified_, id, ec);
        // Only a snapshot has something to verify behind its last chunk.
        if (next != f.chunks.end())
            unverified_.drop_before(frame_.chunks[next->second].offset);
        else if (id != 0)
            unverified_.drop_before(end);
    }

    /// Whether the newest stored snapshot has this very chunk. Others are read from the storage.
    static bool is_verified(backup_contents const& contents, std::string const& pack,
                            snapshot_chunk const& c)
    {
        auto const& all = contents.snapshots();
        return !all.empty() && all.back().packs.contains(pack) &&
               all.back().chunks.contains({c.pack, c.offset, c.stored_crc});
    }

    /// Reads only some chunks, because the records wait meanwhile.
    void verify_shared(backup_storage& storage, std::size_t bytes_max, error_code& ec)
    {
        snapshot_frame some;
        some.header = frame_.header;
        auto next = verified_;
        for (std::uint64_t bytes = 0; next != shared_.size() && bytes < bytes_max; ++next) {
            some.chunks.push_back(shared_[next]);
            bytes += shared_[next].stored_size;
        }
        backup_object pack;
        std::string name;
        auto const stored = [&](snapshot_chunk const& c) {
            name = backup_reading::pack_of(snapshot.name, c.pack);
            pack = storage.find(name, ec);
            return &pack;
        };
        auto const verify = [&] {
            snapshot_files::verify_chunks(some, stored, ec);
            return ec ? name : std::string();
        };
        failed_pack_ = backup_reading::confirming_damage(verify, ec);
        failures_ = ec ? failures_ + 1 : 0;
        is_unreadable_ = ec == condition::corruption || failures_ == 3;
        if (!ec)
            verified_ = next;
    }

    local_file& add(any_files& files, std::uint64_t pack, std::string const& name, error_code& ec)
    {
        auto& f = files_[pack];
        f.file = files.open(directory_ + '/' + backup_names::local(name), open_mode::read, ec);
        f.object = {name, ec ? 0 : f.file.size(ec)};
        return f;
    }

    std::string directory_;
    snapshot_frame frame_;
    std::map<std::uint64_t, local_file> files_; ///< The unsent packs by id, and the snapshot as 0.
    std::uint64_t sent_ = 0;                    ///< Of the last file.
    sent_bytes unverified_;
    std::vector<snapshot_chunk>
        shared_;               ///< In stored packs. They are read before anything is sent.
    std::size_t verified_ = 0; ///< So many of them.
    int failures_ = 0;         ///< To read the next ones.
    std::string failed_pack_;
    bool is_unreadable_ = false;
};

} // namespace perdure::detail

#endif
