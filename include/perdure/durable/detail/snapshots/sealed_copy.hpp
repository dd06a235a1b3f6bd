// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SNAPSHOTS_SEALED_COPY_HPP
#define PERDURE_DURABLE_DETAIL_SNAPSHOTS_SEALED_COPY_HPP

#include <perdure/detail/fields.hpp>
#include <perdure/durable/detail/snapshots/snapshot_files.hpp>
#include <perdure/error.hpp>
#include <perdure/snapshot/detail/store/chunk_cipher.hpp>
#include <perdure/snapshot/detail/store/reader.hpp>
#include <perdure/snapshot/detail/store/writer.hpp>
#include <perdure/snapshot/options.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* Keeps the plain text of an arriving snapshot off the disk of a standby that encrypts.
 *
 * A snapshot can be read only once its index has come, which is at the end of the last file. So the
 * parts wait in `.sealed` files, each encrypted on its own, and finish() makes the snapshot from
 * them. All functions block.
 *
 * Invariant: each part has its own nonce, and each copy its own key, because its salt is random.
 */
template <class Files, std::size_t PartBytes>
class sealed_copy {
    using snapshot_file = snapshot_files::snapshot_file;

public:
    /// @param options  with keys
    /// @param salt     drawn at random
    sealed_copy(std::string directory, snapshot_options options, hash128 salt)
        : directory_(std::move(directory)),
          options_(std::move(options)),
          cipher_(options_.keys->cipher_for(options_.keys->key_id(), {}, salt))
    {
    }

    /// Takes the next part. @returns false for a snapshot that is encrypted already.
    bool write(Files& files, snapshot_file of, std::uint64_t offset,
               std::span<std::byte const> bytes, error_code& ec)
    {
        if (!of.pack && offset == 0) {
            std::size_t size = 0;
            error_code damaged;
            is_encrypted_ = snapshot_format::is_encrypted(
                snapshot_format::decode_header(bytes, size, damaged).flags);
        }
        if (is_encrypted_)
            return false;
        if (offset == 0)
            sealed_.push_back({this, of, sealed_.size()});
        if (sealed_.empty() || offset != sealed_.back().of.size || offset % part_bytes != 0 ||
            bytes.size() > part_bytes)
            ec = errc::malformed;
        else
            sealed_.back().append(files, bytes, ec);
        return true;
    }

    /// Replaces the sealed files. @param salt  drawn at random, for the snapshot
    void finish(Files& files, hash128 salt, error_code& ec)
    {
        for (auto& f : sealed_)
            if (!ec)
                f.file.emplace(files.open(f.path(), open_mode::read, ec));
        if (!ec && !is_encrypted_ && !sealed_.empty())
            encrypt(files, sealed_.back(), salt, ec);
        for (auto& f : std::exchange(sealed_, {})) {
            if (!ec && is_encrypted_) // Packs come before the header that shows it.
                snapshot_files::copy_file(files, f, f.of.size, path_of(f.of), ec);
            f.file.reset();
            if (!ec)
                files.remove(f.path(), ec);
        }
    }

private:
    static constexpr std::size_t part_bytes = PartBytes; ///< Only a file's last part has fewer.
    static constexpr std::size_t tag_bytes = snapshot_cipher::tag_bytes;

    /// It reads as the file that the primary has sent.
    struct sealed_file {
        sealed_copy* copy;
        snapshot_file of; ///< With the size so far.
        std::size_t number;
        std::optional<typename Files::file> file{};

        std::string path() const { return copy->path_of(of) + ".sealed"; }
        std::vector<std::byte> nonce(std::uint64_t part) const
        {
            return encode_fields(static_cast<std::uint32_t>(number), part);
        }

        void append(Files& files, std::span<std::byte const> bytes, error_code& ec)
        {
            auto const part = of.size / part_bytes;
            std::vector<std::byte> sealed(bytes.size() + tag_bytes);
            std::span<std::byte> const all(sealed);
            std::ranges::copy(bytes, sealed.begin());
            if (!copy->cipher_ ||
                !copy->cipher_->seal(snapshot_cipher::nonce(nonce(part).data(), 12), {},
                                     all.first(bytes.size()), all.last<tag_bytes>())) {
                ec = errc::wrong_key;
                return;
            }
            of.size += bytes.size();
            if (auto out = files.open(path(), open_mode::create, ec); !ec)
                out.write_at(part * (part_bytes + tag_bytes), sealed, ec);
        }

        std::size_t read_at(std::uint64_t offset, std::span<std::byte> out, error_code& ec)
        {
            ec = {};
            std::size_t done = 0;
            while (done != out.size() && offset + done < of.size) {
                auto const text = open((offset + done) / part_bytes, ec);
                if (ec)
                    break;
                auto const rest =
                    text.subspan(static_cast<std::size_t>((offset + done) % part_bytes));
                auto const taken = rest.first((std::min)(rest.size(), out.size() - done));
                std::ranges::copy(taken, out.subspan(done).begin());
                done += taken.size();
            }
            return done;
        }

        /// The result lives until the next call on any file.
        std::span<std::byte const> open(std::uint64_t part, error_code& ec)
        {
            auto const size = static_cast<std::size_t>(
                std::min<std::uint64_t>(part_bytes, of.size - part * part_bytes));
            copy->part_.resize(size + tag_bytes);
            std::span<std::byte> const all(copy->part_);
            if (auto const wanted = nonce(part); std::exchange(copy->opened_, wanted) != wanted) {
                read_exactly(*file, part * (part_bytes + tag_bytes), all, ec);
                if (!ec && !copy->cipher_->open(snapshot_cipher::nonce(wanted.data(), 12), {},
                                                all.first(size), all.last<tag_bytes>()))
                    ec = errc::checksum_mismatch;
            }
            return all.first(size);
        }
    };

    struct upload {
        typename Files::file* file;
        std::uint64_t size = 0;

        void append(std::span<std::span<std::byte const> const> parts, error_code& ec)
        {
            for (auto const part : parts)
                if (!ec && !part.empty())
                    file->write_at(std::exchange(size, size + part.size()), part, ec);
        }
        void commit(error_code& ec) { file->sync(sync_mode::all, ec); }
    };

    std::string path_of(snapshot_file const& f) const { return directory_ + '/' + name_of(f); }

    void encrypt(Files& files, sealed_file& plain, hash128 salt, error_code& ec)
    {
        auto const frame = read_frame(plain, plain.of.size, ec);
        auto header = frame.header;
        header.flags = 0; // The new file needs no packs.
        if (!ec)
            chunk_cipher::prepare(header, *options_.keys, salt, ec);
        if (ec)
            return;
        auto file = files.open(path_of(plain.of), open_mode::create, ec);
        if (ec)
            return;
        auto find = [this](std::uint64_t pack, error_code& missing) -> sealed_file* {
            for (auto& f : sealed_)
                if (f.of.pack && f.of.id == pack)
                    return &f;
            missing = errc::truncated;
            return nullptr;
        };
        auto known = options_.decompressors;
        if (options_.compression.decompress != nullptr)
            known.push_back(options_.compression);
        chunk_reader<sealed_file, decltype(find)> chunks(plain, frame, known, find);
        snapshot_writer<upload> writer({&file}, std::move(header), options_.compression,
                                       options_.keys.get());
        writer.partitions(frame.footer.partitions);
        add_shapes(writer, chunks.shapes(ec));
        std::vector<std::byte> raw;
        for (std::uint32_t i = 0; !ec && i != frame.chunks.size(); ++i) {
            raw.resize(frame.chunks[i].raw_size);
            chunks.read(i, raw, ec);
            if (!ec)
                writer.append(raw, ec, frame.chunks[i].partition);
        }
        if (!ec)
            writer.commit(ec);
    }

    std::string directory_;
    snapshot_options options_;
    std::unique_ptr<snapshot_cipher> cipher_;
    bool is_encrypted_ = false;
    std::vector<sealed_file> sealed_;
    std::vector<std::byte> part_, opened_; ///< The part that was read last, and its nonce.
};

} // namespace perdure::detail

#endif
