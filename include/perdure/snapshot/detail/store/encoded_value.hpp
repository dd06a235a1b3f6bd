// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_STORE_ENCODED_VALUE_HPP
#define PERDURE_SNAPSHOT_DETAIL_STORE_ENCODED_VALUE_HPP

#include <perdure/detail/fifo.hpp>
#include <perdure/snapshot/archive_io.hpp>
#include <perdure/snapshot/detail/archive/save_notes.hpp>
#include <perdure/snapshot/detail/store/snapshot_engine.hpp>

#include <algorithm>
#include <cstddef>
#include <exception>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace perdure::detail {

/// A borrowed value that the caller's thread has encoded, because its save starts later. It gives
/// the store the same bytes, or the same failure, once.
class encoded_value final : public snapshot_value, private byte_sink {
public:
    /// @param readers  see portable_oarchive::write_for
    encoded_value(snapshot_value const& value, class_versions const* readers)
    {
        try {
            notes_.record(*this, readers, [&] { value.encode(*this); });
        } catch (...) {
            thrown_ = std::current_exception();
        }
        if (!pieces_.empty())
            pieces_.back().resize(used_);
    }

    void encode(byte_sink& sink) const override
    {
        if (thrown_) {
            sink.failed(where_);
            std::rethrow_exception(thrown_);
        }
        notes_.pass_to(sink);
        auto room = sink.exchange(0);
        for (; !pieces_.empty(); pieces_.pop_front())
            for (std::span<std::byte const> rest = pieces_.front(); !rest.empty();) {
                auto const count = (std::min)(rest.size(), room.size());
                std::copy_n(rest.data(), count, room.data());
                rest = rest.subspan(count);
                room = sink.exchange(count);
            }
    }

private:
    static constexpr std::size_t piece_bytes = 1 << 16;

    std::span<std::byte> exchange(std::size_t filled) override
    {
        used_ += filled;
        if (pieces_.empty() || used_ == piece_bytes) {
            pieces_.push_back(std::vector<std::byte>(piece_bytes));
            used_ = 0;
        }
        return std::span(pieces_.back()).subspan(used_);
    }
    void failed(std::string_view where) override { where_ = where; }

    /// Each is freed when the store has it, so that a large value is not in memory twice.
    mutable fifo<std::vector<std::byte>> pieces_;
    std::size_t used_ = 0; ///< Of the last piece.
    save_notes notes_;
    std::exception_ptr thrown_;
    std::string where_;
};

} // namespace perdure::detail

#endif
