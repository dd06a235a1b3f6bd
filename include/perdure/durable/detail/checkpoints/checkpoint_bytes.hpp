// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_CHECKPOINTS_CHECKPOINT_BYTES_HPP
#define PERDURE_DURABLE_DETAIL_CHECKPOINTS_CHECKPOINT_BYTES_HPP

#include <perdure/bytes/hash.hpp>
#include <perdure/durable/detail/snapshots/process_memory.hpp>
#include <perdure/error.hpp>
#include <perdure/snapshot/archive_io.hpp>
#include <perdure/snapshot/codec.hpp>
#include <perdure/snapshot/detail/archive/shape_watch.hpp>
#include <perdure/snapshot/detail/store/reader.hpp>
#include <perdure/world/detail/any_world.hpp>

#include <boost/system/system_error.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* An encoded state, between the call that takes a checkpoint and the write of its snapshot.
 *
 * The bytes are in small pieces, so they are never in memory twice. When memory runs short, the rest
 * goes into a file without a name. So a state that fits into memory once can be saved.
 */
class checkpoint_bytes {
public:
    /// Blocks. A failure sets `error`. @param directory  gets the file, if one is needed
    template <class State>
    checkpoint_bytes(State const& state, any_files files, std::string const& directory)
    {
        sink to(*this, files, directory);
        translate_encode(
            [&] {
                shapes_ = record_shapes(to, [&] { portable_codec().encode(state, to); });
                to.finish();
            },
            error, &reason);
        if (error)
            pieces_.clear();
    }

    error_code error;
    std::string reason; ///< In the words of the type's exception.
    std::uint64_t size = 0;
    std::uint64_t hash = 0; ///< XXH3-64

    /// Writes the bytes, and frees them on the way. Blocks, and throws the errors of the file.
    void move_to(byte_sink& to)
    {
        pass_shapes(shapes_, to);
        for (auto& piece : pieces_)
            copy_to(to, std::exchange(piece, {}));
        auto const file = std::move(file_);
        for (std::uint64_t at = 0, filled = 0;; at += filled) {
            auto const room = to.exchange(static_cast<std::size_t>(filled));
            filled = std::min<std::uint64_t>(room.size(), in_file_ - at);
            if (filled == 0)
                return;
            error_code ec;
            read_exactly(*file, at, room.first(static_cast<std::size_t>(filled)), ec);
            if (ec)
                throw boost::system::system_error(ec);
        }
    }

private:
    class sink final : public byte_sink {
    public:
        sink(checkpoint_bytes& bytes, any_files& files, std::string const& directory)
            : bytes_(bytes), files_(files), directory_(directory)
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
        static constexpr std::size_t piece_bytes = 64 << 10;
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
            auto const path = directory_ + "/.tmp-0-checkpoint";
            bytes_.file_ =
                std::make_shared<any_files::file>(files_.open(path, open_mode::create, ec));
            if (!ec)
                files_.remove(path, ec);
        }

        checkpoint_bytes& bytes_;
        any_files& files_;
        std::string const& directory_;
        std::vector<std::byte> piece_;
        std::size_t used_ = 0; ///< Of `piece_`.
        std::uint64_t reserve_ = reserve_min;
        xxh3_stream hash_;
    };

    std::vector<std::vector<std::byte>> pieces_;
    std::vector<std::byte> shapes_; ///< See shape_watch.
    /// Has the bytes after the pieces. It is shared, because a deferred operation may be copied.
    std::shared_ptr<any_files::file> file_;
    std::uint64_t in_file_ = 0;
};

} // namespace perdure::detail

#endif
