// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_STORE_STORED_SNAPSHOT_HPP
#define PERDURE_SNAPSHOT_DETAIL_STORE_STORED_SNAPSHOT_HPP

#include <perdure/error.hpp>
#include <perdure/snapshot/detail/store/chunk_sharing.hpp>
#include <perdure/snapshot/detail/store/reader.hpp>
#include <perdure/snapshot/options.hpp>
#include <perdure/snapshot/report.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* A snapshot that stays open, of one partition, and whose encoded bytes are read from any place on. One chunk is in memory at a time.
 *
 * `PackName` gives the name of the pack with an id. Blocking, for file jobs.
 */
template <snapshot_backend Backend, class PackName>
class stored_snapshot {
public:
    /// The back end, compressors and keys must outlive this object. After an error, the object is
    /// unusable.
    stored_snapshot(Backend& backend, std::string const& name, PackName pack_name,
                    std::span<compressor const> known, snapshot_keys const* keys, error_code& ec)
        : object_(backend.find(name, ec)),
          packs_(backend, std::move(pack_name)),
          chunks_(object_, frame_, known, packs_, keys)
    {
        std::uint64_t const size = ec ? 0 : object_.size(ec);
        if (!ec)
            frame_ = read_frame(object_, size, ec);
        if (!ec)
            chunks_.authenticate(ec);
        if (!ec && frame_.footer.partitions != 1)
            ec = errc::wrong_type;
        if (ec)
            return;
        info_ = describe(frame_.header, frame_.footer, size);
        std::uint64_t end = 0;
        for (auto const& c : frame_.chunks) {
            ends_.push_back(end += c.raw_size);
            // Opened now, a pack stays readable when newer snapshots do without it.
            if (c.pack != 0 && !ec)
                packs_(c.pack, ec);
        }
    }

    snapshot_info const& info() const noexcept { return info_; }

    /// Fills `out` with verified bytes; fewer only at the end.
    std::size_t read_at(std::uint64_t offset, std::span<std::byte> out, error_code& ec)
    {
        std::size_t done = 0;
        for (ec = {}; done != out.size();) {
            auto const at = std::upper_bound(ends_.begin(), ends_.end(), offset + done);
            if (at == ends_.end())
                break;
            load(static_cast<std::size_t>(at - ends_.begin()), ec);
            if (ec)
                return 0;
            auto const rest = std::span(chunk_).last(static_cast<std::size_t>(*at - offset - done));
            auto const n = (std::min)(rest.size(), out.size() - done);
            std::copy_n(rest.begin(), n, out.begin() + static_cast<std::ptrdiff_t>(done));
            done += n;
        }
        return done;
    }

private:
    void load(std::size_t number, error_code& ec)
    {
        if (!chunk_.empty() && loaded_ == number)
            return;
        loaded_ = number;
        chunk_.resize(frame_.chunks[number].raw_size);
        chunks_.read(static_cast<std::uint32_t>(number), chunk_, ec);
        if (ec)
            chunk_.clear();
    }

    snapshot_info info_;
    typename Backend::object object_;
    snapshot_frame frame_;
    open_packs<Backend, PackName> packs_;
    chunk_reader<typename Backend::object, open_packs<Backend, PackName>> chunks_;
    std::vector<std::uint64_t> ends_; ///< The chunks' end offsets in the encoded bytes.
    std::vector<std::byte> chunk_;    ///< Empty if none is loaded.
    std::size_t loaded_ = 0;
};

} // namespace perdure::detail

#endif
