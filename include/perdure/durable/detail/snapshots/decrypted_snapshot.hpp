// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SNAPSHOTS_DECRYPTED_SNAPSHOT_HPP
#define PERDURE_DURABLE_DETAIL_SNAPSHOTS_DECRYPTED_SNAPSHOT_HPP

#include <perdure/durable/detail/snapshots/snapshot_files.hpp>
#include <perdure/error.hpp>
#include <perdure/snapshot/detail/store/reader.hpp>
#include <perdure/snapshot/detail/store/writer.hpp>
#include <perdure/snapshot/options.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <memory>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

/* An encrypted snapshot and its packs, seen as one plain snapshot file. It is for a receiver that
 * lacks the key. The plain text never touches this machine's disk: only the bytes between the chunks
 * stay in memory, and each read decrypts its chunks again. All functions block.
 */
template <class Files>
class decrypted_snapshot {
public:
    using open_files = std::vector<snapshot_files::open_file<Files>>;

    /// Reads and verifies the whole snapshot. @param files  from snapshot_files::open_snapshot()
    decrypted_snapshot(open_files files, snapshot_options const& o, error_code& ec)
        : files_(std::move(files)),
          keys_(o.keys),
          known_(decompressors_of(o)),
          frame_(read_frame(files_.back().file, files_.back().of.size, ec))
    {
        if (ec)
            return;
        auto header = frame_.header;
        header.flags = header.key_id = 0;
        header.salt = {};
        header.key_check = {};
        snapshot_writer<outliner> writer({this}, std::move(header));
        writer.partitions(frame_.footer.partitions);
        add_shapes(writer, chunks_.shapes(ec));
        for (std::uint32_t i = 0; !ec && i != frame_.chunks.size(); ++i)
            if (auto const raw = chunk(i, ec); !ec)
                writer.append(raw, ec, frame_.chunks[i].partition);
        if (!ec)
            writer.commit(ec);
    }
    decrypted_snapshot(decrypted_snapshot const&) = delete;
    decrypted_snapshot& operator=(decrypted_snapshot const&) = delete;

    snapshot_files::snapshot_file file() const { return {files_.back().of.id, false, size_}; }

    /// As snapshot_files::read_part().
    std::vector<std::byte> read_part(std::uint64_t offset, std::size_t bytes_max, error_code& ec)
    {
        std::vector<std::byte> out;
        while (!ec && out.size() != bytes_max && offset < size_) {
            auto const& p =
                *std::prev(std::ranges::upper_bound(pieces_, offset, {}, &piece::offset));
            auto const all = p.bytes.empty() ? chunk(p.chunk, ec) : std::span(p.bytes);
            auto const rest = all.subspan(static_cast<std::size_t>(offset - p.offset));
            auto const taken = rest.first((std::min)(rest.size(), bytes_max - out.size()));
            out.insert(out.end(), taken.begin(), taken.end());
            offset += taken.size();
        }
        return ec ? std::vector<std::byte>() : std::move(out);
    }

private:
    /// A run of the plain file.
    struct piece {
        std::uint64_t offset = 0;
        std::vector<std::byte> bytes{}; ///< Empty if it is the content of a chunk.
        std::uint32_t chunk = 0;
    };

    /// The upload of the writer, which appends a header, a frame or the end, and a frame's content.
    struct outliner {
        decrypted_snapshot* to;
        std::uint32_t chunks = 0;

        void append(std::span<std::span<std::byte const> const> parts, error_code&)
        {
            to->pieces_.push_back({to->size_, {parts[0].begin(), parts[0].end()}});
            to->size_ += parts[0].size();
            if (!parts[1].empty())
                to->pieces_.push_back({to->size_, {}, chunks++});
            to->size_ += parts[1].size();
        }
        void commit(error_code&) {}
    };

    struct pack_finder {
        open_files* files;

        typename Files::file* operator()(std::uint64_t id, error_code& ec) const
        {
            for (auto& f : *files)
                if (f.of.pack && f.of.id == id)
                    return &f.file;
            ec = errc::truncated;
            return nullptr;
        }
    };

    /// The result lives until the next call.
    std::span<std::byte const> chunk(std::uint32_t number, error_code& ec)
    {
        raw_.resize(frame_.chunks[number].raw_size);
        chunks_.read(number, raw_, ec);
        return raw_;
    }

    static std::vector<compressor> decompressors_of(snapshot_options const& o)
    {
        auto all = o.decompressors;
        if (o.compression.decompress != nullptr)
            all.push_back(o.compression);
        return all;
    }

    open_files files_;
    std::shared_ptr<snapshot_keys const> keys_;
    std::vector<compressor> known_;
    snapshot_frame frame_;
    pack_finder packs_{&files_};
    chunk_reader<typename Files::file, pack_finder> chunks_{files_.back().file, frame_, known_,
                                                            packs_, keys_.get()};
    std::vector<piece> pieces_;
    std::uint64_t size_ = 0;
    std::vector<std::byte> raw_;
};

} // namespace perdure::detail

#endif
