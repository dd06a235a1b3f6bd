// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SNAPSHOTS_NESTED_ARCHIVE_HPP
#define PERDURE_DURABLE_DETAIL_SNAPSHOTS_NESTED_ARCHIVE_HPP

#include <perdure/error.hpp>
#include <perdure/snapshot/archive_io.hpp>
#include <perdure/snapshot/codec.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

namespace perdure::detail {

// An archive inside another one, as `u64 size | bytes`. Neither direction holds all its bytes.

inline constexpr std::size_t nested_buffer_bytes = 1 << 16;

/// Counts its bytes, and passes them on to an archive if it has one.
class nested_sink final : public byte_sink {
public:
    explicit nested_sink(portable_oarchive* outer) : outer_(outer)
    {
        if (outer)
            watch_inside(*outer, *this);
    }

    std::span<std::byte> exchange(std::size_t filled) override
    {
        if (outer_ && filled != 0)
            outer_->save_binary(buffer_.data(), filled);
        size_ += filled;
        return buffer_;
    }
    std::uint64_t size() const noexcept { return size_; }

private:
    portable_oarchive* outer_;
    std::vector<std::byte> buffer_ = std::vector<std::byte>(nested_buffer_bytes);
    std::uint64_t size_ = 0;
};

/// Calls `value.save(portable_oarchive&)` twice, because the size comes first.
template <class Value>
void save_nested(portable_oarchive& outer, Value const& value, archive_limits const& limits,
                 class_versions const* readers = nullptr)
{
    auto const encode = [&](portable_oarchive* to) {
        nested_sink sink(to);
        portable_oarchive inner(sink, limits);
        inner.write_for(readers);
        value.save(inner);
        inner.flush();
        return sink.size();
    };
    auto const size = encode(nullptr);
    outer << size;
    if (encode(&outer) != size)
        throw_archive_error(errc::cannot_encode, "a named state has changed while it was saved");
}

/// The next bytes of an archive.
class nested_source final : public byte_source {
public:
    nested_source(portable_iarchive& outer, std::uint64_t size) : outer_(outer), rest_(size)
    {
        if (size > outer.remaining())
            throw_archive_error(errc::malformed, "the bytes end within a named state");
        watch_inside(outer, *this);
    }

    std::span<std::byte const> next() override
    {
        buffer_.resize(
            static_cast<std::size_t>(std::min<std::uint64_t>(rest_, nested_buffer_bytes)));
        outer_.load_binary(buffer_.data(), buffer_.size());
        rest_ -= buffer_.size();
        return buffer_;
    }
    std::uint64_t rest() const override { return rest_; }

private:
    portable_iarchive& outer_;
    std::uint64_t rest_;
    std::vector<std::byte> buffer_;
};

} // namespace perdure::detail

#endif
