// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef STORE_REDIS_HPP
#define STORE_REDIS_HPP

#include <algorithm>
#include <charconv>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

/* The protocol of Redis, version 2 (RESP2): requests and replies.
 * https://redis.io/docs/latest/develop/reference/protocol-spec/
 */
namespace store::redis {

/// The words of a request; the first is the command.
using request = std::vector<std::string>;

constexpr std::size_t word_max = std::size_t(512) << 20; ///< Bytes, as in Redis.

struct protocol_error : std::runtime_error {
    using std::runtime_error::runtime_error;
};

/// Takes bytes as they arrive, and returns whole requests.
class reader {
public:
    static constexpr std::size_t line_max = std::size_t(1) << 16;
    static constexpr std::size_t request_max = std::size_t(1) << 30;
    static constexpr std::size_t words_max = std::size_t(1) << 20; ///< Of one request.

    void add(std::string_view bytes)
    {
        if (at_ > bytes_.size() /
                      2) // Rarely, so that a long pipeline is not moved for each of its requests.
            bytes_.erase(0, std::exchange(at_, 0));
        bytes_ += bytes;
    }

    /// Returns the next request if it is complete. @throws protocol_error with the text of a Redis
    /// server.
    std::optional<request> next()
    {
        if (missing_ == 0) {
            auto const first = line();
            if (!first)
                return std::nullopt;
            if (!first->starts_with('*'))
                return typed(*first);
            if (!first->starts_with("*-")) // That is an empty one.
                missing_ = number(first->substr(1), words_max, "invalid multibulk length");
            size_ = 0;
        }
        for (; missing_ != 0; --missing_) {
            if (!word_) {
                auto const header = line();
                if (!header)
                    return std::nullopt;
                if (!header->starts_with('$'))
                    throw protocol_error("expected '$'");
                word_ = number(header->substr(1), word_max, "invalid bulk length");
                words_.emplace_back();
                size_ += *word_;
                if (size_ > request_max)
                    throw protocol_error("too big request");
            }
            // Allocates only for the bytes that have arrived, not for the announced length.
            auto const some = std::min(*word_, bytes_.size() - at_);
            words_.back().append(bytes_, at_, some);
            at_ += some;
            *word_ -= some;
            if (*word_ != 0 || bytes_.size() - at_ < 2)
                return std::nullopt;
            at_ += 2;
            word_.reset();
        }
        return std::exchange(words_, {});
    }

private:
    /// Parses an inline command. Quotes keep a word together. In "", a backslash begins \n, \r, \t,
    /// \b, \a or \x41; in '', it escapes '.
    static request typed(std::string_view text)
    {
        constexpr std::string_view blanks = " \t\v\f\r";
        request words;
        for (std::size_t i = 0; (i = text.find_first_not_of(blanks, i)) != text.npos;) {
            auto& word = words.emplace_back();
            char quote = 0;
            for (; i != text.size() && (quote != 0 || blanks.find(text[i]) == text.npos); ++i) {
                char const c = text[i];
                if (quote == 0 && (c == '"' || c == '\''))
                    quote = c;
                else if (quote == 0 || (c != quote && c != '\\'))
                    word += c;
                else if (c == '\\')
                    i = unescape(text, i, quote, word);
                else if (i + 1 != text.size() && blanks.find(text[i + 1]) == text.npos)
                    break; // Something follows the closing quote.
                else
                    quote = 0;
            }
            if (quote != 0)
                throw protocol_error("unbalanced quotes in request");
        }
        return words;
    }

    /// Appends the character for the escape sequence at `i`. @returns the index of the sequence's
    /// last character.
    static std::size_t unescape(std::string_view text, std::size_t i, char quote, std::string& word)
    {
        auto const next = i + 1 != text.size() ? text[i + 1] : '\0';
        if (quote == '\'' ? next != '\'' : i + 1 == text.size()) {
            word += '\\';
            return i;
        }
        auto const digits = text.substr(std::min(i + 2, text.size()), 2);
        unsigned char byte = 0;
        if (next == 'x' && digits.size() == 2 &&
            std::from_chars(digits.data(), digits.data() + 2, byte, 16).ptr == digits.data() + 2) {
            word += static_cast<char>(byte);
            return i + 3;
        }
        constexpr std::string_view names = "nrtba", meant = "\n\r\t\b\a";
        auto const at = quote == '"' ? names.find(next) : names.npos;
        word += at == names.npos ? next : meant[at];
        return i + 1;
    }

    /// Returns a line without its newline, and without the carriage return that clients put before
    /// that.
    std::optional<std::string_view> line()
    {
        auto const end = bytes_.find('\n', at_);
        if (end == std::string::npos) {
            if (bytes_.size() - at_ > line_max)
                throw protocol_error("too big inline request");
            return std::nullopt;
        }
        auto const begin = std::exchange(at_, end + 1);
        auto const text = std::string_view(bytes_).substr(begin, end - begin);
        return text.substr(0, text.size() - (text.ends_with('\r') ? 1 : 0));
    }

    static std::size_t number(std::string_view text, std::size_t most, char const* otherwise)
    {
        std::size_t n = 0;
        auto const [end, ec] = std::from_chars(text.data(), text.data() + text.size(), n);
        if (ec != std::errc() || end != text.data() + text.size() || n > most)
            throw protocol_error(otherwise);
        return n;
    }

    std::string bytes_;
    std::size_t at_ = 0; ///< The first unread byte.
    // The request that is being read.
    request words_;
    std::size_t missing_ = 0;         ///< Words.
    std::optional<std::size_t> word_; ///< Bytes that the last one of `words_` lacks.
    std::size_t size_ = 0;
};

// -- replies

inline std::string const ok = "+OK\r\n";
inline std::string const none = "$-1\r\n";

/// Makes an error of one line, even if it quotes a client's words.
inline std::string error(std::string_view why)
{
    auto line = "-" + std::string(why.substr(0, 1000));
    std::ranges::replace_if(
        line, [](char c) { return c == '\r' || c == '\n'; }, ' ');
    return line + "\r\n";
}
inline std::string integer(std::int64_t n)
{
    return ":" + std::to_string(n) + "\r\n";
}
inline std::string bulk(std::string_view text)
{
    return "$" + std::to_string(text.size()) + "\r\n" + std::string(text) + "\r\n";
}
/// Begins an array; its elements follow.
inline std::string array(std::size_t size)
{
    return "*" + std::to_string(size) + "\r\n";
}

// -- the other side

inline std::string encode(request const& words)
{
    std::string all = array(words.size());
    for (auto const& w : words)
        all += bulk(w);
    return all;
}

/// Packs several requests into one, each after its number of words.
inline void pack(request& all, request const& one)
{
    all.push_back(std::to_string(one.size()));
    all.insert(all.end(), one.begin(), one.end());
}
/// Unpacks the requests from this word on. A wrong number gives short requests.
inline std::vector<request> unpack(request const& all, std::size_t from)
{
    std::vector<request> result;
    for (auto at = all.begin() + static_cast<std::ptrdiff_t>((std::min)(from, all.size()));
         at != all.end();) {
        std::ptrdiff_t size = 0;
        std::from_chars(at->data(), at->data() + at->size(), size);
        auto const begin = ++at;
        at += std::clamp<std::ptrdiff_t>(size, 0, all.end() - at);
        result.emplace_back(begin, at);
    }
    return result;
}

/// Returns the size of the reply at the start of `bytes`, or 0 if it is incomplete. It must not be
/// an array.
inline std::size_t reply_size(std::string_view bytes)
{
    auto const line = bytes.find("\r\n");
    if (line == std::string_view::npos)
        return 0;
    long long text = -1;
    if (bytes.front() == '$')
        std::from_chars(bytes.data() + 1, bytes.data() + line, text);
    auto const size = text < 0 ? line + 2 : line + 2 + static_cast<std::size_t>(text) + 2;
    return size <= bytes.size() ? size : 0;
}

} // namespace store::redis

#endif
