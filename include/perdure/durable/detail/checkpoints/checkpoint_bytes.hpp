// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_CHECKPOINTS_CHECKPOINT_BYTES_HPP
#define PERDURE_DURABLE_DETAIL_CHECKPOINTS_CHECKPOINT_BYTES_HPP

#include <perdure/bytes/hash.hpp>
#include <perdure/durable/detail/snapshots/snapshot_trials.hpp>
#include <perdure/error.hpp>
#include <perdure/snapshot/archive_io.hpp>
#include <perdure/snapshot/codec.hpp>
#include <perdure/snapshot/detail/archive/save_notes.hpp>
#include <perdure/snapshot/detail/store/chunk_cipher.hpp>
#include <perdure/snapshot/detail/store/memory_trial.hpp>
#include <perdure/snapshot/detail/store/process_memory.hpp>
#include <perdure/snapshot/detail/store/reader.hpp>
#include <perdure/world/detail/any_world.hpp>

#include <boost/system/system_error.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* An encoded state, between the call that takes a checkpoint and the write of its snapshot.
 *
 * The bytes are in small pieces, so they are never in memory twice. When memory runs short, the rest
 * goes into a file without a name. So a state that fits into memory once can be saved. If the snapshot
 * is encrypted, so is that file, under a key of its own.
 */
class checkpoint_bytes {
public:
    /// Blocks. A failure sets `error`.
    /// @param directory  gets the file, if one is needed
    /// @param keys       encrypt that file; may be null
    /// @param readers    see portable_oarchive::write_for
    template <class State>
    checkpoint_bytes(State const& state, any_files files, std::string const& directory,
                     snapshot_keys const* keys, class_versions const* readers)
        : written(readers != nullptr ? *readers : class_versions())
    {
        sink to(*this, files, directory, keys);
        translate_encode(
            [&] {
                notes_.record(to, readers, [&] { portable_codec().encode(state, to); });
                to.finish();
            },
            error, &reason);
        if (error)
            pieces_.clear();
    }

    class_versions written; ///< See snapshot_options::written_versions.
    error_code error;
    std::string reason; ///< In the words of the type's exception.
    std::uint64_t size = 0;
    std::uint64_t hash = 0; ///< XXH3-64

    /// Runs the trial now if the program must not continue before it. Blocks. A failure sets `error`.
    void try_if_urgent(std::function<void(byte_source&)> const& trial, snapshot_trials& earlier)
    {
        auto& members = notes_.members();
        if (error || !members.may_copy_static())
            return;
        if (file_) {
            members.skip_trial("the process has too little memory; give it more");
            auto const repeat = [&earlier](byte_source&) { earlier.repeat_refusal(); };
            reason = try_in_memory(repeat, {}, members, error);
            return;
        }
        std::vector<std::span<std::byte const>> const segments(pieces_.begin(), pieces_.end());
        reason = try_in_memory(trial, segments, members, error);
    }

    /// Writes the bytes, and frees them on the way. Blocks, and throws the errors of the file.
    void move_to(byte_sink& to)
    {
        notes_.pass_to(to);
        for (auto& piece : pieces_)
            copy_to(to, std::exchange(piece, {}));
        auto const file = std::move(file_);
        std::vector<std::byte> piece;
        for (std::uint64_t at = 0; at != in_file_; at += piece.size()) {
            piece.resize(
                static_cast<std::size_t>(std::min<std::uint64_t>(piece_bytes, in_file_ - at)));
            error_code ec;
            read_exactly(*file, at, piece, ec);
            if (!ec && cipher_ &&
                !cipher_->open(nonce_at(at), {}, piece,
                               tags_[static_cast<std::size_t>(at / piece_bytes)]))
                ec = errc::checksum_mismatch;
            if (ec)
                throw boost::system::system_error(ec);
            copy_to(to, piece);
        }
    }

private:
    static constexpr std::size_t piece_bytes = 64 << 10;

    static std::array<std::byte, 12> nonce_at(std::uint64_t offset)
    {
        std::array<std::byte, 12> nonce{};
        store_little(nonce.data() + 4, offset);
        return nonce;
    }

    class sink final : public byte_sink {
    public:
        sink(checkpoint_bytes& bytes, any_files& files, std::string const& directory,
             snapshot_keys const* keys)
            : bytes_(bytes), files_(files), directory_(directory), keys_(keys)
        {
        }

        std::span<std::byte> exchange(std::size_t filled) override
        {
            used_ += filled;
            if (used_ == piece_bytes)
                keep_piece();
            piece_.resize(piece_bytes);
            return std::span(piece_).subspan(used_);
        }
        void finish()
        {
            keep_piece();
            bytes_.hash = hash_.digest_64();
        }

    private:
        static constexpr std::size_t pieces_between_looks = 64;
        /// The write of the snapshot needs buffers and threads.
        static constexpr std::uint64_t reserve_min = 32 << 20;

        void keep_piece()
        {
            piece_.resize(std::exchange(used_, 0));
            hash_.update(piece_.data(), piece_.size());
            bytes_.size += piece_.size();
            error_code ec;
            if (bytes_.file_) {
                if (bytes_.cipher_ && !bytes_.cipher_->seal(nonce_at(bytes_.in_file_), {}, piece_,
                                                            bytes_.tags_.emplace_back()))
                    ec = errc::wrong_key;
                else
                    bytes_.file_->write_at(bytes_.in_file_, piece_, ec);
                bytes_.in_file_ += piece_.size();
            } else {
                bytes_.pieces_.push_back(std::exchange(piece_, {}));
                if (bytes_.pieces_.size() % pieces_between_looks == 0 && is_memory_short())
                    begin_file(ec);
            }
            if (ec)
                throw boost::system::system_error(ec);
        }

        /// A quarter stays for the program, as in a trial load.
        bool is_memory_short()
        {
            auto const available = process_memory(files_).available();
            reserve_ = (std::max)(reserve_, available / 4);
            return available < reserve_;
        }

        /// If a crash leaves the name, the next store removes it.
        void begin_file(error_code& ec)
        {
            if (keys_ != nullptr) {
                snapshot_header h;
                chunk_cipher::prepare(h, *keys_, {}, ec); // It draws a salt.
                bytes_.cipher_ = keys_->cipher_for(h.key_id, h.log_id, h.salt);
                if (!ec && !bytes_.cipher_)
                    ec = errc::wrong_key;
                if (ec)
                    return;
            }
            auto const path = directory_ + "/.tmp-0-checkpoint";
            bytes_.file_ =
                std::make_shared<any_files::file>(files_.open(path, open_mode::create, ec));
            if (!ec)
                files_.remove(path, ec);
        }

        checkpoint_bytes& bytes_;
        any_files& files_;
        std::string const& directory_;
        snapshot_keys const* keys_;
        std::vector<std::byte> piece_;
        std::size_t used_ = 0; ///< Of `piece_`.
        std::uint64_t reserve_ = reserve_min;
        xxh3_stream hash_;
    };

    std::vector<std::vector<std::byte>> pieces_;
    save_notes notes_;
    /// Has the bytes after the pieces. It is shared, because a deferred operation may be copied.
    std::shared_ptr<any_files::file> file_;
    std::uint64_t in_file_ = 0;
    std::shared_ptr<snapshot_cipher> cipher_; ///< Null if the file is plain.
    std::vector<chunk_cipher::tag> tags_;     ///< One for each piece in the file.
};

} // namespace perdure::detail

#endif
