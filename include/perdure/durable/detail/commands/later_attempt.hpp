// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_COMMANDS_LATER_ATTEMPT_HPP
#define PERDURE_DURABLE_DETAIL_COMMANDS_LATER_ATTEMPT_HPP

#include <boost/config.hpp>

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <iterator>
#include <map>
#include <mutex>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>

namespace perdure::detail {

/// Identifies an object that takes commands with idempotency keys. Unlike an address, it never returns.
class BOOST_SYMBOL_VISIBLE receiver_id {
public:
    std::uint64_t value() const noexcept { return value_; }

private:
    static inline std::atomic<std::uint64_t> last_ = 0;
    std::uint64_t value_ = ++last_;
};

/* An attempt of a workflow's step, of which an earlier one may have had its effect.
 *
 * A step that puts the time into its command sends other bytes in each attempt, so the receiver must
 * not compare them with the first ones. This object compares the commands of its own attempt instead.
 *
 * A step's key reaches the receiver as a plain text, often with a prefix or a suffix, and through
 * functions of the program. So the process lists these objects, and receivers look their keys up.
 *
 * Thread safety: any thread may call all functions.
 */
class BOOST_SYMBOL_VISIBLE later_attempt {
public:
    enum class verdict : std::uint8_t {
        unknown, ///< The key belongs to no such attempt.
        spared,  ///< The receiver must not compare the command.
        reused,  ///< The attempt has sent another command with this key to this receiver.
    };

    /// @param step_key  ends with a digit
    explicit later_attempt(std::string step_key)
    {
        std::scoped_lock const lock(mutex_);
        place_ = running_.emplace(std::move(step_key), this);
        ++count_;
    }
    later_attempt(later_attempt const&) = delete;
    later_attempt& operator=(later_attempt const&) = delete;
    ~later_attempt()
    {
        std::scoped_lock const lock(mutex_);
        running_.erase(place_);
        --count_;
    }

    /// Whether judge() may know this key.
    static bool has_key(std::string_view key)
    {
        if (count_ == 0)
            return false;
        std::scoped_lock const lock(mutex_);
        return find(key) != nullptr;
    }

    /// @param state  the name of the receiver's state, which has its own keys
    /// @param fingerprint  equal for equal commands in this process
    static verdict judge(std::string_view key, receiver_id to, std::string_view state,
                         std::uint64_t fingerprint)
    {
        std::scoped_lock const lock(mutex_);
        auto* const attempt = find(key);
        if (!attempt)
            return verdict::unknown;
        auto const first = attempt->sent_.try_emplace(
            {to.value(), std::string(state), std::string(key)}, fingerprint);
        return first.first->second == fingerprint ? verdict::spared : verdict::reused;
    }

private:
    using list = std::multimap<std::string, later_attempt*, std::less<>>;

    static bool is_digit(char c) noexcept { return c >= '0' && c <= '9'; }
    static bool is_in_word(char c) noexcept
    {
        return is_digit(c) || ((c | 0x20) >= 'a' && (c | 0x20) <= 'z');
    }

    /// The newest attempt whose step's key is in this key, and splits no word or number of it.
    static later_attempt* find(std::string_view key)
    {
        for (std::size_t begin = 0; begin != key.size(); ++begin) {
            if (begin != 0 && is_in_word(key[begin - 1]))
                continue;
            for (auto end = key.size(); end != begin; --end) {
                if (!is_digit(key[end - 1]) || (end != key.size() && is_digit(key[end])))
                    continue;
                auto const [first, last] = running_.equal_range(key.substr(begin, end - begin));
                if (first != last)
                    return std::prev(last)->second;
            }
        }
        return nullptr;
    }

    static inline std::mutex mutex_;
    static inline list running_;
    static inline std::atomic<std::size_t> count_ = 0; ///< Spares other commands the mutex.

    list::iterator place_;
    /// The fingerprint of its first command, by receiver, state and key.
    std::map<std::tuple<std::uint64_t, std::string, std::string>, std::uint64_t> sent_;
};

} // namespace perdure::detail

#endif
