// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_COMMANDS_REMEMBERED_KEYS_HPP
#define PERDURE_DURABLE_DETAIL_COMMANDS_REMEMBERED_KEYS_HPP

#include <perdure/bytes/codec.hpp>
#include <perdure/detail/fifo.hpp>
#include <perdure/detail/invariant.hpp>
#include <perdure/durable/detail/commands/key_usage.hpp>
#include <perdure/durable/detail/commands/record.hpp>
#include <perdure/error.hpp>

#include <boost/system/system_error.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>

namespace perdure::detail {

/* The idempotency keys of the commands that were applied, with their results. A pure function of the log.
 *
 * There may be millions, and each snapshot copies them on the loop. So they stand in blocks, oldest first, and a copy shares the blocks:
 *
 *     8 time | 4 size, key | 4 size, result
 *     8 time | 4 has_fingerprint | 8 fingerprint | 4 size, key | 4 size, result
 *     8 time | 4 has_error | 8 fingerprint or 0 | 4 size, key | 4 size, error
 *
 * Invariants:
 *   1. the blocks hold size() whole entries, and no block is empty;
 *   2. no key appears twice;
 *   3. the index has all keys, unless this is a copy that has not needed it yet.
 */
class remembered_keys {
public:
    struct outcome {
        std::string_view result;
        std::uint64_t fingerprint = 0; ///< See command_key::fingerprint.
        bool is_error = false;         ///< `apply` threw, and `result` comes from stored_errors.
    };

    remembered_keys() = default;
    remembered_keys(remembered_keys const& other) : size_(other.size_), rate_(other.rate_)
    {
        for (auto const& b : other.blocks_)
            blocks_.push_back(b);
    }
    remembered_keys(remembered_keys&&) noexcept = default;
    remembered_keys& operator=(remembered_keys other) noexcept
    {
        blocks_ = std::move(other.blocks_);
        results_.swap(other.results_);
        size_ = other.size_;
        rate_ = other.rate_;
        room_ = other.room_;
        return *this;
    }

    std::size_t size() const noexcept { return size_; }
    key_usage usage() const
    {
        return {size_, size_ == 0 ? 0 : blocks_.front().reader().u64(), rate_};
    }

    /// Forgets the keys that have expired at the time of `now`.
    void expire(command_key const& now)
    {
        index();
        while (size_ != 0) {
            BOOST_ASSERT(!blocks_.empty());
            auto in = blocks_.front().reader();
            auto const oldest = read(in);
            BOOST_ASSERT(in.ok());
            bool const over = now.time >= oldest.time && now.time - oldest.time >= now.kept_for;
            // A key from a clock that was far ahead would hold all later ones forever.
            bool const in_the_way = size_ >= now.kept_max && oldest.time > now.time &&
                                    oldest.time - now.time >= now.kept_for;
            if (!over && !in_the_way)
                return;
            forget_oldest();
        }
    }

    /// There must be a key.
    void forget_oldest()
    {
        index();
        auto& first = blocks_.front();
        auto in = first.reader();
        [[maybe_unused]] auto const erased = results_.erase(read(in).key);
        BOOST_ASSERT(erased == 1);
        --size_;
        first.begin = first.end - in.remaining();
        if (first.begin == first.end)
            blocks_.pop_front();
    }

    /// The result of the command with this key; null if there was none.
    std::string_view const* find(std::string_view key)
    {
        index();
        auto const at = results_.find(key);
        return at == results_.end() ? nullptr : &at->second.result;
    }
    /// For a key that find() knows.
    outcome const& outcome_of(std::string_view key) const { return results_.at(key); }

    /// For a key that find() does not know.
    void add(std::string_view key, std::uint64_t time, std::string_view result,
             std::uint64_t fingerprint = 0, bool is_error = false)
    {
        PERDURE_COSTLY_ASSERT(!results_.contains(key));
        constexpr std::size_t block_bytes = 65536;
        bool const is_marked = fingerprint != 0 || is_error;
        auto const bytes = (is_marked ? 28U : 16U) + key.size() + result.size();
        if (blocks_.empty() || bytes > room_) {
            room_ = (std::max)(bytes, block_bytes);
            blocks_.push_back({std::make_shared<std::string>(room_, '\0'), 0, 0});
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
        byte_reader in(out.written());
        auto const added = read(in);
        BOOST_ASSERT(in.ok() && in.remaining() == 0);
        results_.emplace(added.key, added.kept);
        last.end += bytes;
        room_ -= bytes;
        rate_.add(time, size_++);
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
        ar << static_cast<std::uint64_t>(blocks_.size());
    }
    /// Writes the oldest block and drops it. Returns false if there is none.
    template <class Archive>
    bool save_block(Archive& ar)
    {
        if (blocks_.empty())
            return false;
        auto const& b = blocks_.front();
        std::string const used(b.bytes->data() + b.begin, b.end - b.begin);
        ar << used;
        blocks_.pop_front();
        return true;
    }
    /// Into an empty object.
    template <class Archive>
    void load(Archive& ar)
    {
        std::uint64_t count = 0;
        for (ar >> count; count != 0; --count) {
            auto const bytes = std::make_shared<std::string>();
            ar >> *bytes;
            blocks_.push_back({bytes, 0, bytes->size()});
            auto in = blocks_.back().reader();
            do {
                auto const e = read(in);
                if (!in.ok() || !results_.emplace(e.key, e.kept).second)
                    throw boost::system::system_error(make_error_code(errc::malformed),
                                                      "the idempotency keys");
                rate_.add(e.time, results_.size() - 1);
            } while (in.remaining() != 0);
        }
        size_ = results_.size();
    }

private:
    struct block {
        std::shared_ptr<std::string> bytes; ///< Those up to `end` never change.
        std::size_t begin = 0, end = 0;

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

    /// A copy has no index until it needs one.
    void index()
    {
        if (results_.size() == size_)
            return;
        for (auto const& b : blocks_)
            for (auto in = b.reader(); in.remaining() != 0;) {
                auto const e = read(in);
                results_.emplace(e.key, e.kept);
            }
        BOOST_ASSERT(results_.size() == size_);
    }

    fifo<block> blocks_;
    std::map<std::string_view, outcome> results_;
    std::size_t size_ = 0;
    key_rate rate_;
    /// Free bytes in the last block. A copy has none, because it does not own that block.
    std::size_t room_ = 0;
};

} // namespace perdure::detail

#endif
