// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_COMMANDS_REMEMBERED_KEYS_HPP
#define PERDURE_DURABLE_DETAIL_COMMANDS_REMEMBERED_KEYS_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/detail/invariant.hpp>
#include <perdure/durable/detail/commands/key_index.hpp>
#include <perdure/durable/detail/commands/key_usage.hpp>
#include <perdure/durable/detail/commands/record.hpp>
#include <perdure/error.hpp>

#include <boost/system/system_error.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure::detail {

/* The idempotency keys of the commands that were applied, with their results. A pure function of the log.
 *
 * There may be millions, and each snapshot copies them on the loop. So they stand in blocks, oldest first, and a copy shares the blocks:
 *
 *     8 time | 4 size, key | 4 size, result
 *     8 time | 4 has_fingerprint | 8 fingerprint | 4 size, key | 4 size, result
 *     8 time | 4 has_error | 8 fingerprint or 0 | 4 size, key | 4 size, error
 *
 * An entry's place is the number of its block, and 16 bits for its offset.
 *
 * Invariants:
 *   1. the blocks from `first_` on hold size() whole entries, and none of these blocks is empty;
 *   2. no key appears twice;
 *   3. if there is an index, it has all keys.
 */
class remembered_keys {
public:
    struct outcome {
        std::string_view result;
        std::uint64_t fingerprint = 0; ///< See command_key::fingerprint.
        bool is_error = false;         ///< `apply` threw, and `result` comes from stored_errors.
    };

    remembered_keys() = default;
    remembered_keys(remembered_keys const& other)
        : blocks_(other.blocks_.begin() + static_cast<std::ptrdiff_t>(other.first_),
                  other.blocks_.end()),
          size_(other.size_),
          rate_(other.rate_),
          secret_(other.secret_)
    {
    }
    remembered_keys(remembered_keys&& other) noexcept { swap(other); }
    remembered_keys& operator=(remembered_keys other) noexcept
    {
        swap(other);
        return *this;
    }

    /// See secret_hash. Call it before the first key is added or loaded.
    void set_secret(std::uint64_t seed) noexcept { secret_ = seed; }

    std::size_t size() const noexcept { return size_; }
    key_usage usage() const
    {
        return {size_, size_ == 0 ? 0 : blocks_[first_].reader().u64(), rate_};
    }

    /// Forgets the keys that have expired at the time of `now`.
    void expire(command_key const& now)
    {
        auto const is_over = [&now](std::uint64_t time) {
            return now.time >= time && now.time - time >= now.kept_for;
        };
        free_some_blocks();
        while (size_ != 0) {
            if (is_over(blocks_[first_].latest)) { // After a quiet day, all keys expire at once.
                size_ -= blocks_[first_++].keys;
                continue;
            }
            auto const oldest = blocks_[first_].reader().u64();
            // A key from a clock that was far ahead would hold all later ones forever.
            bool const in_the_way =
                size_ >= now.kept_max && oldest > now.time && oldest - now.time >= now.kept_for;
            if (!is_over(oldest) && !in_the_way)
                return;
            forget_oldest();
        }
    }

    /// There must be a key.
    void forget_oldest()
    {
        auto& first = blocks_[first_];
        auto in = first.reader();
        read(in);
        BOOST_ASSERT(in.ok());
        --size_;
        first.begin = first.end - in.remaining();
        if (--first.keys == 0)
            ++first_;
    }

    /// That of the command with this key, if there was one. Valid until the table changes.
    std::optional<outcome> find(std::string_view key)
    {
        if (size_ == 0)
            return std::nullopt;
        auto const at = index().find(key, oldest_place(),
                                     [&](std::uint64_t p) { return entry_at(p).key == key; });
        return at ? std::optional(entry_at(*at).kept) : std::nullopt;
    }
    /// A hint that the key will be looked up soon.
    void prefetch(std::string_view key) const noexcept
    {
        if (index_)
            index_->prefetch(key);
    }

    /// For a key that find() does not know.
    void add(std::string_view key, std::uint64_t time, std::string_view result,
             std::uint64_t fingerprint = 0, bool is_error = false)
    {
        PERDURE_COSTLY_ASSERT(!find(key));
        auto& places = index();
        bool const is_marked = fingerprint != 0 || is_error;
        auto const bytes = (is_marked ? 28U : 16U) + key.size() + result.size();
        if (size_ == 0 || bytes > room_) {
            auto const room = (std::max)(bytes, block_bytes);
            blocks_.push_back({std::make_shared<std::string>(room, '\0')});
            room_ = room;
        }
        auto& last = blocks_.back();
        BOOST_ASSERT(last.end + room_ == last.bytes->size());
        span_writer out(std::as_writable_bytes(std::span(*last.bytes)).subspan(last.end, bytes));
        out.u64(time);
        if (is_marked) {
            out.u32(is_error ? has_error : has_fingerprint);
            out.u64(fingerprint);
        }
        out.sized_text(key);
        out.sized_text(result);
        places.add(key, place_of(blocks_.size() - 1, last.end), oldest_place());
        room_ -= bytes;
        count_last(time, bytes);
    }

    /// Calls `f(time, key, outcome)` for each key, the oldest first.
    void for_each(auto&& f) const
    {
        for (auto i = first_; i != blocks_.size(); ++i)
            for (auto in = blocks_[i].reader(); in.remaining() != 0;) {
                auto const e = read(in);
                f(e.time, e.key, e.kept);
            }
    }

    /// The number of bytes that save() writes.
    std::uint64_t saved_bytes() const noexcept
    {
        std::uint64_t sum = 8;
        for (auto i = first_; i != blocks_.size(); ++i)
            sum += 8 + blocks_[i].end - blocks_[i].begin;
        return sum;
    }

    template <class Archive>
    void save(Archive& ar) const
    {
        if constexpr (requires { ar.save_later(*this); }) { // See session_slices.
            ar.save_later(*this);
        } else {
            auto rest = *this;
            for (rest.save_count(ar); rest.save_block(ar);) {
            }
        }
    }
    /// save() in steps, for a copy that has no other use.
    template <class Archive>
    void save_count(Archive& ar) const
    {
        ar << static_cast<std::uint64_t>(blocks_.size() - first_);
    }
    /// Writes the oldest block and drops it. Returns false if there is none.
    template <class Archive>
    bool save_block(Archive& ar)
    {
        if (first_ == blocks_.size())
            return false;
        auto const b = std::move(blocks_[first_++]);
        size_ -= b.keys;
        ar << static_cast<std::uint64_t>(b.end - b.begin); // As a string.
        ar.save_binary(b.bytes->data() + b.begin, b.end - b.begin);
        return true;
    }
    /// Into an empty object. @param keeps  false: it only checks the entries, and stays empty
    template <class Archive>
    void load(Archive& ar, bool keeps = true)
    try {
        std::uint64_t count = 0;
        for (ar >> count; count != 0; --count) {
            auto const bytes = std::make_shared<std::string>();
            ar >> *bytes;
            if (keeps)
                blocks_.push_back({bytes});
            byte_reader in(as_bytes(*bytes));
            for (auto ahead = in; keeps && ahead.remaining() != 0;)
                prefetch(read(ahead).key);
            do {
                auto const offset = bytes->size() - in.remaining();
                auto const e = read(in);
                if (!in.ok() || offset >= block_bytes - 1 || find(e.key))
                    throw boost::system::system_error(make_error_code(errc::malformed),
                                                      "the idempotency keys");
                if (keeps) {
                    index().add(e.key, place_of(blocks_.size() - 1, offset), oldest_place());
                    count_last(e.time, bytes->size() - in.remaining() - offset);
                }
            } while (in.remaining() != 0);
        }
    } catch (...) {
        *this = {};
        throw;
    }

private:
    static constexpr std::size_t block_bytes = 65536; ///< A longer entry has its own block.

    struct block {
        std::shared_ptr<std::string> bytes; ///< Those up to `end` never change.
        std::size_t begin = 0, end = 0;
        std::size_t keys = 0;
        std::uint64_t latest = 0; ///< None of its keys has a later time.

        byte_reader reader() const
        {
            return byte_reader(as_bytes(std::string_view(bytes->data() + begin, end - begin)));
        }
    };
    struct entry {
        std::uint64_t time = 0;
        std::string_view key;
        outcome kept;
    };
    /// No key has these sizes, so they can mark the other forms of an entry.
    static constexpr std::uint32_t has_fingerprint = 0xffff'ffff, has_error = 0xffff'fffe;

    static entry read(byte_reader& in)
    {
        entry e;
        e.time = in.u64();
        auto key_bytes = in.u32();
        e.kept.is_error = key_bytes == has_error;
        if (key_bytes == has_fingerprint || e.kept.is_error) {
            e.kept.fingerprint = in.u64();
            key_bytes = in.u32();
        }
        e.key = as_text(in.bytes(key_bytes));
        e.kept.result = in.sized_text(in.remaining());
        return e;
    }

    std::uint64_t place_of(std::size_t i, std::size_t offset) const noexcept
    {
        return (erased_ + i) * block_bytes + offset;
    }
    /// There must be a block that has not expired.
    std::uint64_t oldest_place() const noexcept { return place_of(first_, blocks_[first_].begin); }
    entry entry_at(std::uint64_t place) const
    {
        auto const& b = blocks_[static_cast<std::size_t>(place / block_bytes - erased_)];
        byte_reader in(as_bytes(*b.bytes).subspan(static_cast<std::size_t>(place % block_bytes)));
        return read(in);
    }

    /// The last block has got an entry.
    void count_last(std::uint64_t time, std::size_t bytes) noexcept
    {
        auto& last = blocks_.back();
        last.end += bytes;
        ++last.keys;
        last.latest = (std::max)(last.latest, time);
        rate_.add(time, size_++);
    }

    /// Freeing thousands of blocks at once would hold up the loop.
    void free_some_blocks()
    {
        for (int i = 0; i != 4 && freed_ != first_; ++i)
            blocks_[freed_++].bytes = nullptr;
        if (freed_ > blocks_.size() / 2) {
            blocks_.erase(blocks_.begin(), blocks_.begin() + static_cast<std::ptrdiff_t>(freed_));
            erased_ += freed_;
            first_ -= std::exchange(freed_, 0);
        }
    }

    /// A copy has no index until it needs one.
    key_index<secret_hash>& index()
    {
        if (index_)
            return *index_;
        auto made = std::make_unique<key_index<secret_hash>>(secret_hash(secret_));
        for (auto i = first_; i != blocks_.size(); ++i)
            for (auto in = blocks_[i].reader(); in.remaining() != 0;) {
                auto const place = place_of(i, blocks_[i].end - in.remaining());
                made->add(read(in).key, place, oldest_place());
            }
        return *(index_ = std::move(made));
    }

    void swap(remembered_keys& other) noexcept
    {
        blocks_.swap(other.blocks_);
        index_.swap(other.index_);
        std::swap(erased_, other.erased_);
        std::swap(freed_, other.freed_);
        std::swap(first_, other.first_);
        std::swap(size_, other.size_);
        std::swap(rate_, other.rate_);
        std::swap(secret_, other.secret_);
        std::swap(room_, other.room_);
    }

    std::vector<block> blocks_;
    std::unique_ptr<key_index<secret_hash>> index_;
    std::uint64_t erased_ = 0; ///< The number of the block at the front of `blocks_`.
    std::size_t freed_ = 0;    ///< So many blocks have no memory any more.
    std::size_t first_ = 0;    ///< So many blocks have expired.
    std::size_t size_ = 0;
    key_rate rate_;
    std::uint64_t secret_ = 0;
    /// Free bytes in the last block. A copy has none, because it does not own that block.
    std::size_t room_ = 0;
};

} // namespace perdure::detail

#endif
