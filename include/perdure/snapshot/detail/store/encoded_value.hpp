// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_STORE_ENCODED_VALUE_HPP
#define PERDURE_SNAPSHOT_DETAIL_STORE_ENCODED_VALUE_HPP

#include <perdure/detail/fifo.hpp>
#include <perdure/snapshot/archive_io.hpp>
#include <perdure/snapshot/detail/archive/save_notes.hpp>
#include <perdure/snapshot/detail/store/memory_trial.hpp>
#include <perdure/snapshot/detail/store/snapshot_engine.hpp>

#include <cstddef>
#include <exception>
#include <functional>
#include <memory>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure::detail {

/// A borrowed value that the caller's thread has encoded, because its save starts later. It gives
/// the store the same bytes, or the same failure, once.
class encoded_value final : public snapshot_value, private byte_sink {
public:
    /// @param usual_trial  see snapshot_engine::trial
    encoded_value(snapshot_value const& value, snapshot_engine const& store,
                  std::function<void(byte_source&)> const& usual_trial)
    {
        try {
            notes_.record(*this, store.written_versions(), [&] { value.encode(*this); });
            if (notes_.members().may_copy_static())
                if (auto const trial = store.trial(usual_trial))
                    try_now(trial);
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
    /// Its text is only the trial's reason.
    struct refusal : boost::system::system_error {
        refusal(error_code const& ec, std::string const& why) : system_error(ec), reason(why) {}
        char const* what() const noexcept override { return reason.what(); }
        std::runtime_error reason; // Its copies cannot throw.
    };

    void try_now(std::function<void(byte_source&)> const& trial)
    {
        std::vector<std::span<std::byte const>> segments;
        for (auto const& chunk : chunks_)
            segments.emplace_back(chunk.bytes());
        error_code ec;
        auto const why = try_in_memory(trial, segments, notes_.members(), ec);
        if (ec)
            throw refusal(ec, why);
    }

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
