// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_STORE_CHUNK_CIPHER_HPP
#define PERDURE_SNAPSHOT_DETAIL_STORE_CHUNK_CIPHER_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/bytes/hash.hpp>
#include <perdure/error.hpp>
#include <perdure/snapshot/detail/store/layout.hpp>
#include <perdure/snapshot/encryption.hpp>
#include <perdure/world/detail/explained.hpp>
#include <perdure/world/detail/system.hpp>

#include <boost/assert.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <vector>

namespace perdure::detail {

/* Encrypts and authenticates one snapshot, as docs/formats/snapshot.md defines it. For a plain
 * snapshot, only name() may be called.
 *
 * Invariant: each snapshot has its own key, because its salt is random, and uses each nonce once.
 */
class chunk_cipher {
public:
    using tag = std::array<std::byte, snapshot_cipher::tag_bytes>;

    /// Makes the header that of an encrypted snapshot. A zero salt is drawn from the system.
    static void prepare(snapshot_header& h, snapshot_keys const& keys, hash128 salt, error_code& ec)
    {
        if (salt == hash128{})
            if (int const failed = fill_random(&salt, sizeof salt); failed != 0) {
                ec = error_code(failed, boost::system::system_category());
                return;
            }
        h.flags |= snapshot_format::flag_encrypted;
        h.key_id = keys.key_id();
        h.salt = salt;
        auto const cipher = keys.cipher_for(h.key_id, h.log_id, salt);
        if (!cipher || !cipher->seal(nonce_of(use::key_check, 0), {}, {}, h.key_check))
            ec = errc::wrong_key;
    }

    chunk_cipher() = default;
    /// `keys` may be null, and outlives this object. Sets `ec` if it lacks the snapshot's key.
    chunk_cipher(snapshot_header const& h, snapshot_keys const* keys, error_code& ec)
        : keys_(keys), key_id_(h.key_id), log_id_(h.log_id), salt_(h.salt)
    {
        if (!snapshot_format::is_encrypted(h.flags))
            return;
        if (keys != nullptr) {
            bool const shared = (h.flags & snapshot_format::flag_shared) != 0;
            own_ = cipher_for(salt_);
            names_ = cipher_for(shared ? hash128{} : hash128{~salt_.high, ~salt_.low});
        }
        tag check{};
        if (!own_ || !names_ || !own_->seal(nonce_of(use::key_check, 0), {}, {}, check) ||
            check != h.key_check)
            ec = explained(errc::wrong_key, "a snapshot needs key " + std::to_string(h.key_id));
    }

    bool encrypts() const noexcept { return own_ != nullptr; }

    /// The name of a chunk's content: its hash, which is encrypted because it would reveal bytes.
    hash128 name(std::span<std::byte const> raw, error_code& ec)
    {
        auto const hash = xxh3_128(raw.data(), raw.size());
        if (!encrypts())
            return hash;
        std::array<std::byte, 16> plain{};
        put(hash, plain.data());
        auto text = plain;
        tag unused{};
        if (!names_->seal(std::span(plain).first<12>(), {}, text, unused))
            ec = errc::wrong_key;
        return get(text.data());
    }

    /// Returns the bytes to store for `c`. They live until the next call.
    std::span<std::byte const> seal(snapshot_chunk const& c, std::span<std::byte const> text,
                                    error_code& ec)
    {
        BOOST_ASSERT(count_ != UINT32_MAX);
        sealed_.resize(text.size() + snapshot_format::encryption_overhead);
        put(salt_, sealed_.data());
        store_little(sealed_.data() + 16, count_);
        auto const body = std::span(sealed_).subspan(front_size, text.size());
        std::copy(text.begin(), text.end(), body.begin());
        if (!own_->seal(nonce_of(use::chunk, count_++), associated(c), body,
                        std::span(sealed_).last<snapshot_cipher::tag_bytes>()))
            ec = errc::wrong_key;
        return sealed_;
    }

    /// Decrypts the stored bytes of `c` in place, and returns the part that holds the text.
    std::span<std::byte const> open(snapshot_chunk const& c, std::span<std::byte> stored,
                                    error_code& ec)
    {
        BOOST_ASSERT(stored.size() > snapshot_format::encryption_overhead);
        auto const salt = get(stored.data()); // A shared chunk has that of an older snapshot.
        if (salt != salt_ && (!other_ || salt != other_salt_))
            other_ = cipher_for(other_salt_ = salt);
        auto* const cipher = salt == salt_ ? own_.get() : other_.get();
        auto const body =
            stored.subspan(front_size, stored.size() - snapshot_format::encryption_overhead);
        if (cipher == nullptr)
            ec = errc::wrong_key;
        else if (!cipher->open(nonce_of(use::chunk, load_little<std::uint32_t>(stored.data() + 16)),
                               associated(c), body, stored.last<snapshot_cipher::tag_bytes>()))
            ec = errc::checksum_mismatch;
        return body;
    }

    /// The bytes that an index's tag authenticates.
    static std::vector<std::byte> outline(std::span<std::byte const> header,
                                          std::span<std::byte const> entries,
                                          std::uint32_t partitions)
    {
        std::vector<std::byte> bytes;
        byte_writer w(bytes);
        w.bytes(header);
        w.bytes(entries);
        w.u32(partitions);
        return bytes;
    }
    tag seal_index(std::span<std::byte const> outline, error_code& ec)
    {
        tag result{};
        if (!own_->seal(nonce_of(use::index, 0), outline, {}, result))
            ec = errc::wrong_key;
        return result;
    }
    void check_index(std::span<std::byte const> outline, tag const& stored, error_code& ec)
    {
        if (!own_->open(nonce_of(use::index, 0), outline, {}, stored))
            ec = errc::checksum_mismatch;
    }

    /// Encrypts the record of a shape_watch, which reveals the sizes of values. Call it once.
    void seal_shapes(std::vector<std::byte>& shapes, error_code& ec)
    {
        tag result{};
        if (!own_->seal(nonce_of(use::shapes, 0), {}, shapes, result))
            ec = errc::wrong_key;
        shapes.insert(shapes.end(), result.begin(), result.end());
    }
    /// Leaves the record empty if it is not authentic.
    void open_shapes(std::vector<std::byte>& shapes)
    {
        std::span const all(shapes);
        auto const size = all.size() - (std::min)(all.size(), snapshot_cipher::tag_bytes);
        bool const is_authentic =
            size != 0 && own_->open(nonce_of(use::shapes, 0), {}, all.first(size),
                                    all.last<snapshot_cipher::tag_bytes>());
        shapes.resize(is_authentic ? size : 0);
    }

private:
    enum class use : std::uint8_t { chunk, index, key_check, shapes };
    static constexpr std::size_t front_size = 20;
    static_assert(front_size + snapshot_cipher::tag_bytes == snapshot_format::encryption_overhead);

    static std::array<std::byte, 12> nonce_of(use what, std::uint32_t number)
    {
        std::array<std::byte, 12> bytes{static_cast<std::byte>(what)};
        store_little(bytes.data() + 8, number);
        return bytes;
    }
    static std::array<std::byte, 22> associated(snapshot_chunk const& c)
    {
        std::array<std::byte, 22> bytes{};
        put(c.raw_hash, bytes.data());
        store_little(bytes.data() + 16, c.raw_size);
        store_little(bytes.data() + 20, static_cast<std::uint16_t>(c.compression));
        return bytes;
    }
    static void put(hash128 value, std::byte* to)
    {
        store_little(to, value.low);
        store_little(to + 8, value.high);
    }
    static hash128 get(std::byte const* from)
    {
        return {.high = load_little<std::uint64_t>(from + 8),
                .low = load_little<std::uint64_t>(from)};
    }
    std::unique_ptr<snapshot_cipher> cipher_for(hash128 salt) const
    {
        return keys_->cipher_for(key_id_, log_id_, salt);
    }

    snapshot_keys const* keys_ = nullptr;
    std::uint32_t key_id_ = 0;
    hash128 log_id_{}, salt_{}, other_salt_{};
    std::unique_ptr<snapshot_cipher> own_, names_, other_;
    std::uint32_t count_ = 0; ///< Of sealed chunks.
    std::vector<std::byte> sealed_;
};

} // namespace perdure::detail

#endif
