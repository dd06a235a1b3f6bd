// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_ARCHIVE_FIELD_LIST_HPP
#define PERDURE_SNAPSHOT_DETAIL_ARCHIVE_FIELD_LIST_HPP

#include <perdure/snapshot/archive_io.hpp>
#include <perdure/snapshot/detail/archive/member_kind.hpp>
#include <perdure/snapshot/detail/archive/value_digest.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

namespace perdure::detail {

/// The values that one `serialize` passes to a saving archive, each with a digest of its bytes.
/// Unlike a member_list, it works for any class.
class field_list final : public byte_sink {
public:
    static constexpr std::size_t outside = SIZE_MAX;
    struct field {
        std::size_t offset; ///< In the object, or `outside`.
        std::uint64_t digest;
        std::string name; ///< For people.
    };

    /// @param skipped  offsets of values that are left out
    field_list(void const* object, std::size_t size, std::span<std::size_t const> skipped)
        : object_(object), size_(size), skipped_(skipped)
    {
    }

    /// Returns whether to save the value. Call it after a flush.
    bool begin(passed_value const& value)
    {
        ++calls_;
        auto const offset = (std::min)(offset_in(object_, value.address), size_);
        is_ordered_ = value.number_size != 0 || value.kind == kind_of<std::string>;
        // Other local variables may hold the elements of a hash table, in any order.
        if (offset == size_ ? !is_ordered_ : std::ranges::find(skipped_, offset) != skipped_.end())
            return false;
        fields.push_back({offset == size_ ? outside : offset, 0,
                          value.name != nullptr ? '\'' + std::string(value.name) + '\''
                                                : std::to_string(calls_)});
        return true;
    }

    std::span<std::byte> exchange(std::size_t filled) override
    {
        if (fields.empty())
            return buffer_;
        auto& digest = fields.back().digest;
        for (auto const byte : std::span(buffer_).first(filled)) {
            auto const alone =
                digest_of_bytes(&byte, 1); // Nearly linear, so a sum needs its square.
            digest = is_ordered_ ? digest_of_bytes(&byte, 1, digest + 1) : digest + alone * alone;
        }
        return buffer_;
    }

    std::vector<field> fields;

private:
    void const* object_;
    std::size_t size_;
    std::span<std::size_t const> skipped_;
    std::uint32_t calls_ = 0;
    bool is_ordered_ = false; ///< Otherwise the digest ignores the order of the bytes.
    std::array<std::byte, 256> buffer_{};
};

} // namespace perdure::detail

#endif
