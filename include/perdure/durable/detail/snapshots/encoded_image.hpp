// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SNAPSHOTS_ENCODED_IMAGE_HPP
#define PERDURE_DURABLE_DETAIL_SNAPSHOTS_ENCODED_IMAGE_HPP

#include <perdure/durable/detail/durable_image.hpp>
#include <perdure/durable/detail/snapshots/session_slices.hpp>
#include <perdure/snapshot/archive_io.hpp>
#include <perdure/snapshot/detail/archive/save_notes.hpp>
#include <perdure/snapshot/portable_oarchive.hpp>

#include <cstddef>
#include <span>
#include <stdexcept>

namespace perdure::detail {

/// The snapshot of a small state with many idempotency keys. The loop encodes all but the keys, and
/// another thread writes these from a copy, so commands need not wait for them.
class encoded_image final : private byte_sink {
public:
    /// Returns false if the state is too large for the loop, if commands must wait for its
    /// trial, or if it throws. An ordinary save then reports that exception.
    bool encode(durable_codec const& codec, durable_image const& image)
    try {
        notes_.record(*this, nullptr, [&] {
            codec.encode_with(image, *this, [&](portable_oarchive& ar) {
                keys_.begin(ar, image.sessions);
                keys_at_ = static_cast<std::size_t>(ar.position());
                leave_out(ar, keys_.bytes()); // The notes have positions in the whole snapshot.
            });
        });
        return !notes_.members().may_copy_static();
    } catch (...) {
        return false;
    }

    /// Call it once, on any thread.
    void write(byte_sink& sink)
    {
        notes_.pass_to(sink);
        portable_oarchive ar(sink);
        auto const bytes = memory_.bytes();
        ar.save_binary(bytes.data(), keys_at_);
        while (keys_.save_some(ar)) {
        }
        ar.save_binary(bytes.data() + keys_at_, bytes.size() - keys_at_);
        ar.flush();
    }

private:
    /// The loop encodes as much for a state without keys.
    static constexpr std::size_t bytes_max = 4 << 20;

    std::span<std::byte> exchange(std::size_t filled) override
    {
        if (memory_.bytes().size() + filled >= bytes_max)
            throw std::length_error("a large state");
        return memory_.exchange(filled);
    }

    memory_sink memory_;
    save_notes notes_;
    session_slices keys_;
    std::size_t keys_at_ = 0;
};

} // namespace perdure::detail

#endif
