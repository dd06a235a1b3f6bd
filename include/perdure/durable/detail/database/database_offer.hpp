// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_DATABASE_DATABASE_OFFER_HPP
#define PERDURE_DURABLE_DETAIL_DATABASE_DATABASE_OFFER_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/durable/detail/database/database_image.hpp>
#include <perdure/error.hpp>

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

/// The first bytes of a database_offer: docs/formats/durable.md#databases.
struct offer_listing {
    static constexpr std::size_t front_bytes = 8, bytes_max = 16 << 20;

    command_chain commands{};
    std::vector<copied_file> files{};

    /// A member's snapshot begins with a size that is not 0.
    static bool begins(std::span<std::byte const> bytes)
    {
        return bytes.size() >= front_bytes && byte_reader(bytes).u32() == 0;
    }

    std::vector<std::byte> encode() const
    {
        std::vector<std::byte> bytes(front_bytes);
        byte_writer out(bytes);
        out.u64(commands.last);
        out.u64(commands.hash);
        for (auto const& file : files) {
            out.sized_text(file.name);
            out.u64(file.size);
        }
        if (bytes.size() - front_bytes > bytes_max)
            throw_if(errc::too_large, "the names of a database's files exceed 16 MiB");
        store_little(bytes.data() + 4, static_cast<std::uint32_t>(bytes.size() - front_bytes));
        return bytes;
    }

    /// Removes it from the front of `bytes`. Returns nothing if they end too early.
    /// @throws boost::system::system_error  malformed
    static std::optional<offer_listing> take_from(std::span<std::byte const>& bytes)
    {
        byte_reader front(bytes);
        auto const kind = front.u32(), size = front.u32();
        if (kind != 0 || size > bytes_max)
            throw_if(errc::malformed, "the list of a database's files");
        byte_reader in(front.bytes(size));
        if (!front.ok())
            return std::nullopt;
        offer_listing listing{{in.u64(), in.u64()}};
        while (in.ok() && in.remaining() != 0) {
            listing.files.push_back({std::string(in.sized_text(size)), in.u64()});
            copied_file::check_name(listing.files.back().name);
        }
        if (!in.ok())
            throw_if(errc::malformed, "the list of a database's files");
        bytes = bytes.last(front.remaining());
        return listing;
    }
};

/* A copy for another member, which is read from the database's own files:
 *
 *     offer_listing | the files | a checkpoint
 *
 * So the sender writes nothing, and the receiver writes each byte once. But a frozen database cannot
 * reuse its space. An offer therefore fails once the database has grown by the size of a stored copy.
 */
class database_offer {
public:
    database_offer(std::shared_ptr<database_loading> loading,
                   std::shared_ptr<frozen_database> frozen, command_chain const& commands,
                   std::vector<std::byte> checkpoint)
        : loading_(std::move(loading)),
          frozen_(std::move(frozen)),
          listing_(offer_listing{commands, frozen_->files()}.encode()),
          checkpoint_(std::move(checkpoint))
    {
        ends_.push_back(listing_.size());
        for (auto const& file : frozen_->files())
            ends_.push_back(ends_.back() + file.size);
        ends_.push_back(ends_.back() + checkpoint_.size());
        disk_bytes_max_ = loading_->files->size() + (std::max)(size(), growth_min);
    }

    std::uint64_t size() const noexcept { return ends_.back(); }

    /// Blocks, and throws. It reads fewer bytes only at the end.
    std::size_t read(std::uint64_t offset, std::span<std::byte> out)
    {
        if (offset % check_interval < out.size() && loading_->files->size() > disk_bytes_max_) {
            loading_->has_outgrown_offer = true;
            throw_if(errc::overloaded, "the database grows faster than it is sent");
        }
        std::size_t done = 0;
        while (done != out.size() && offset + done < size())
            done += read_some(offset + done, out.subspan(done));
        return done;
    }

private:
    static constexpr std::uint64_t growth_min = 256 << 20, check_interval = 8 << 20;

    std::size_t read_some(std::uint64_t offset, std::span<std::byte> out)
    {
        auto const i =
            static_cast<std::size_t>(std::ranges::upper_bound(ends_, offset) - ends_.begin());
        out = out.first(
            static_cast<std::size_t>(std::min<std::uint64_t>(out.size(), ends_[i] - offset)));
        offset -= i == 0 ? 0 : ends_[i - 1];
        if (i == 0 || i + 1 == ends_.size())
            std::copy_n((i == 0 ? listing_ : checkpoint_).data() + offset, out.size(), out.data());
        else
            frozen_->read(i - 1, offset, out);
        return out.size();
    }

    std::shared_ptr<database_loading> loading_;
    std::shared_ptr<frozen_database> frozen_;
    std::vector<std::byte> listing_, checkpoint_;
    std::vector<std::uint64_t> ends_; ///< Of the listing, of each file, and of the checkpoint.
    std::uint64_t disk_bytes_max_ = 0;
};

} // namespace perdure::detail

#endif
