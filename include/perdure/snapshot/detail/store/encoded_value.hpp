// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_STORE_ENCODED_VALUE_HPP
#define PERDURE_SNAPSHOT_DETAIL_STORE_ENCODED_VALUE_HPP

#include <perdure/detail/fifo.hpp>
#include <perdure/snapshot/archive_io.hpp>
#include <perdure/snapshot/detail/archive/save_notes.hpp>
#include <perdure/snapshot/detail/store/snapshot_engine.hpp>

#include <cstddef>
#include <exception>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>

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
    }

    void encode(byte_sink& sink) const override
    {
        if (thrown_) {
            sink.failed(where_);
            std::rethrow_exception(thrown_);
        }
        notes_.pass_to(sink);
    }
    chunk_buffer take_chunk() const override
    {
        if (chunks_.empty())
            return {};
        auto first = std::move(chunks_.front());
        chunks_.pop_front();
        return first;
    }

private:
    std::span<std::byte> exchange(std::size_t filled) override
    {
        constexpr std::size_t full = snapshot_format::chunk_size;
        if (filled != 0)
            chunks_.back().size += filled;
        if (chunks_.empty() || chunks_.back().size == full)
            chunks_.push_back({std::make_unique_for_overwrite<std::byte[]>(full)});
        return std::span(chunks_.back().memory.get(), full).subspan(chunks_.back().size);
    }
    void failed(std::string_view where) override { where_ = where; }

    mutable fifo<chunk_buffer> chunks_;
    save_notes notes_;
    std::exception_ptr thrown_;
    std::string where_;
};

} // namespace perdure::detail

#endif
