// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_JSON_SCANNER_HPP
#define PERDURE_TOOLS_AVAILABILITY_JSON_SCANNER_HPP

#include "input_text.hpp"
#include "text_error.hpp"

#include <algorithm>
#include <charconv>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace tool::detail {

/// Walks through JSON without building its tree, which for a year of samples would take gigabytes.
/// Every member throws text_error if the text is something else.
class json_scanner {
public:
    explicit json_scanner(std::string_view text) : text_(text) {}

    /// The first character of the next value; 0 at the end.
    char peek()
    {
        at_ = std::min(text_.find_first_not_of(" \t\n", at_), text_.size());
        return at_ == text_.size() ? '\0' : text_[at_];
    }
    [[nodiscard]] bool done() { return peek() == '\0' && at_ == text_.size(); }

    /// Calls `read(key)`, which must take the member's value.
    template <class Read>
    void object(Read const& read)
    {
        sequence('{', '}', [&] {
            auto const key = string();
            expect(':');
            read(key);
        });
    }
    /// Calls `read()`, which must take the element.
    template <class Read>
    void array(Read const& read)
    {
        sequence('[', ']', read);
    }
    /// A string, or the text of a number or a word such as null.
    std::string scalar()
    {
        if (peek() == '"')
            return string();
        auto const end = std::min(text_.find_first_of(" \t\n,:[]{}\"", at_), text_.size());
        if (end == at_)
            refuse("a value is expected");
        std::string word(text_.substr(at_, end - at_));
        at_ = end;
        return word;
    }
    void skip()
    {
        if (peek() == '{')
            object([this](std::string const&) { skip(); });
        else if (peek() == '[')
            array([this] { skip(); });
        else
            scalar();
    }

    [[noreturn]] void refuse(std::string const& why) const
    {
        auto const before = text_.substr(0, at_);
        throw text_error(static_cast<std::size_t>(std::ranges::count(before, '\n')) + 1,
                         at_ >= text_.size()
                             ? "the JSON is cut off"
                             : "at byte " + std::to_string(at_ + 1) + " of the JSON, " + why);
    }

private:
    static constexpr int depth_max = 100;

    bool accept(char c)
    {
        bool const found = peek() == c;
        at_ += found ? 1 : 0;
        return found;
    }
    void expect(char c)
    {
        if (!accept(c))
            refuse(std::string("'") + c + "' is expected");
    }
    template <class Read>
    void sequence(char open, char close, Read const& read)
    {
        expect(open);
        if (++depth_ > depth_max)
            refuse("values are nested more than 100 deep");
        if (!accept(close)) {
            do
                read();
            while (accept(','));
            expect(close);
        }
        --depth_;
    }

    char next()
    {
        if (at_ == text_.size())
            refuse("");
        return text_[at_++];
    }
    std::uint32_t code_unit()
    {
        char const digits[] = {next(), next(), next(), next()};
        std::uint32_t code = 0;
        if (std::from_chars(digits, digits + 4, code, 16).ptr != digits + 4)
            refuse("four hexadecimal digits are expected");
        return code;
    }
    std::string string()
    {
        constexpr std::string_view escapes = "\"\\/bfnrt", meanings = "\"\\/\b\f\n\r\t";
        expect('"');
        std::string out;
        for (char c = next(); c != '"'; c = next()) {
            if (c != '\\') {
                out += c;
            } else if (c = next(); c == 'u') {
                auto code = code_unit();
                if (code >> 10 == 0x36 &&
                    text_.substr(at_).starts_with("\\u")) { // a surrogate pair
                    at_ += 2;
                    code = 0x10000 + ((code & 0x3ff) << 10) + (code_unit() & 0x3ff);
                }
                append_utf8(out, code);
            } else if (auto const i = escapes.find(c); i != std::string_view::npos) {
                out += meanings[i];
            } else {
                refuse("a backslash has no meaning");
            }
        }
        return out;
    }

    std::string_view text_;
    std::size_t at_ = 0;
    int depth_ = 0;
};

} // namespace tool::detail

#endif
