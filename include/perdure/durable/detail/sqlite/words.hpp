// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_SQLITE_WORDS_HPP
#define PERDURE_DURABLE_DETAIL_SQLITE_WORDS_HPP

#include <algorithm>
#include <cstddef>
#include <initializer_list>
#include <sqlite3.h>
#include <string>
#include <string_view>

namespace perdure::detail::sqlite {

inline bool is_among(char const* name, std::initializer_list<char const*> names) noexcept
{
    return name && std::ranges::any_of(names, [name](auto const* other) {
               return sqlite3_stricmp(name, other) == 0;
           });
}

/// Splits SQL that SQLite has accepted into tokens, and skips comments and semicolons.
class words {
public:
    explicit words(std::string_view sql) : rest_(sql) { advance(); }

    bool empty() const noexcept { return next_.empty(); }

    /// Skips the next token if it is this keyword or sign, without quotes.
    bool skip(std::string_view word) noexcept
    {
        if (!std::ranges::equal(next_, word, {}, lower))
            return false;
        advance();
        return true;
    }

    /// Returns the next token in lower case, without its quotes.
    std::string take()
    {
        std::string word;
        char const quote = empty() ? '\0' : closing_quote(next_[0]);
        auto const text = quote != '\0' ? next_.substr(1, next_.size() - 2) : next_;
        for (std::size_t i = 0; i < text.size(); i += text[i] == quote ? 2U : 1U)
            word += lower(text[i]);
        advance();
        return word;
    }

private:
    static char lower(char c) noexcept
    {
        return c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
    }
    static char closing_quote(char c) noexcept
    {
        return c == '[' ? ']' : c == '"' || c == '\'' || c == '`' ? c : '\0';
    }
    static bool is_in_name(char c) noexcept
    {
        return (lower(c) >= 'a' && lower(c) <= 'z') || (c >= '0' && c <= '9') || c == '_' ||
               c == '$' || static_cast<unsigned char>(c) >= 0x80;
    }

    std::size_t end_of(std::string_view mark, std::size_t from) const noexcept
    {
        auto const at = rest_.find(mark, from);
        return at == std::string_view::npos ? rest_.size() : at + mark.size();
    }

    std::size_t space_size() const noexcept
    {
        if (rest_.starts_with("--"))
            return end_of("\n", 2);
        if (rest_.starts_with("/*"))
            return end_of("*/", 2);
        if (rest_.starts_with("\xef\xbb\xbf")) // A byte order mark.
            return 3;
        return (std::min)(rest_.find_first_not_of(" \t\n\v\f\r;"), rest_.size());
    }

    std::size_t token_size() const noexcept
    {
        char const quote = closing_quote(rest_[0]);
        std::size_t size = 0;
        if (quote == '\0') {
            while (size != rest_.size() && is_in_name(rest_[size]))
                ++size;
            return (std::max)(size, std::size_t{1});
        }
        do
            size = end_of({&quote, 1}, size + 1);
        while (size != rest_.size() && rest_[size] == quote);
        return size;
    }

    void advance() noexcept
    {
        while (auto const size = space_size())
            rest_.remove_prefix(size);
        next_ = rest_.substr(0, rest_.empty() ? 0 : token_size());
        rest_.remove_prefix(next_.size());
    }

    std::string_view rest_, next_;
};

} // namespace perdure::detail::sqlite

#endif
