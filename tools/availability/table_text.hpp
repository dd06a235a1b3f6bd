// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_TABLE_TEXT_HPP
#define PERDURE_TOOLS_AVAILABILITY_TABLE_TEXT_HPP

#include "text_error.hpp"

#include <algorithm>
#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

// Separated values (RFC 4180): cells in quotes may hold separators, line ends and doubled quotes.
namespace tool {

inline constexpr std::size_t row_bytes_max = std::size_t{1} << 20;

/// A line of a table. Its cells point into the text, without the blanks around them.
struct table_row {
    std::size_t line = 0;
    std::vector<std::string_view> cells{};                    ///< The last one is not empty.
    std::vector<std::shared_ptr<std::string const>> edited{}; ///< cells that differ from the text
    bool is_lost = false; ///< It has zero bytes, which a power cut leaves in place of rows.

    [[nodiscard]] std::string_view cell(std::size_t column) const
    {
        return column < cells.size() ? cells[column] : std::string_view();
    }
};

namespace detail {

inline std::string_view trimmed(std::string_view text)
{
    auto const is_blank = [](char c) { return c == ' ' || c == '\t' || c == '\n'; };
    while (!text.empty() && is_blank(text.front()))
        text.remove_prefix(1);
    while (!text.empty() && is_blank(text.back()))
        text.remove_suffix(1);
    return text;
}

[[noreturn]] inline void refuse_long_row(std::size_t line)
{
    throw text_error(line, "the row is longer than the limit of 1 MiB, or a quote never ends");
}

} // namespace detail

struct row_splitter {
    /// Takes the next row off the text. Returns false if the text has no complete one.
    /// @param is_all  no more text follows
    bool take(std::string_view& rest, table_row& row, bool is_all = true)
    {
        auto const text = rest.substr(0, row_bytes_max);
        auto const quote_before = open_quote;
        row.line = line;
        row.cells.clear();
        row.edited.clear();
        auto const first_line = text.substr(0, text.find('\n'));
        row.is_lost = first_line.contains('\0');
        bool const has_quotes = first_line.contains('"');
        std::size_t at = 0;
        do {
            auto const begin = at;
            if (!has_quotes || row.is_lost) // This is faster, and ignores a quote that was cut.
                at = std::min(first_line.find(separator, at), first_line.size());
            while (at < text.size() && text[at] != separator && text[at] != '\n' && text[at] != '"')
                ++at;
            row.cells.push_back(at < text.size() && text[at] == '"'
                                    ? cell_with_quotes(text, at = begin, row)
                                    : detail::trimmed({text.data() + begin, at - begin}));
        } while (at < text.size() && text[at] != '\n' && ++at != 0);
        if (at == text.size() && text.size() != rest.size())
            detail::refuse_long_row(row.line);
        if (at == text.size() && (!is_all || text.empty())) {
            line = row.line;
            open_quote = quote_before;
            return false;
        }
        while (!row.cells.empty() && row.cells.back().empty())
            row.cells.pop_back();
        rest.remove_prefix(std::min(at + 1, rest.size()));
        ++line;
        return true;
    }

    char separator = ',';
    std::size_t line = 1;
    std::optional<std::size_t> open_quote{}; ///< the line of the first one that has swallowed rows

private:
    std::string_view cell_with_quotes(std::string_view text, std::size_t& at, table_row& row)
    {
        auto const inside = text.substr(at + 1);
        std::string cell;
        for (; at < text.size() && text[at] != separator && text[at] != '\n'; ++at) {
            if (text[at] != '"' || !detail::trimmed(cell).empty()) {
                cell += text[at];
                continue;
            }
            auto const first_line = line;
            for (++at; at < text.size() && (text[at] != '"' || text.substr(at, 2) == "\"\"");) {
                line += text[at] == '\n' ? 1U : 0U;
                cell += text[at];
                at += text[at] == '"' ? 2U : 1U;
            }
            // A quote that text follows is the beginning of a later cell, not the end of this one.
            auto const next = text.find_first_not_of(' ', at + 1);
            bool const begins_cell = first_line != line && next != std::string_view::npos &&
                                     text[next] != separator && text[next] != '\n';
            if (!open_quote && (at == text.size() || begins_cell))
                open_quote = first_line;
            if (at == text.size())
                break;
        }
        auto const value = detail::trimmed(cell);
        if (inside.starts_with(value))
            return inside.substr(0, value.size());
        return *row.edited.emplace_back(std::make_shared<std::string const>(value));
    }
};

/// Returns up to `most` rows that are not empty. @throws text_error if they would fill the memory
inline std::vector<table_row> read_table(std::string_view text, row_splitter& splitter,
                                         std::size_t most = static_cast<std::size_t>(-1))
{
    std::vector<table_row> rows;
    std::size_t cells = 0;
    for (table_row row; rows.size() != most && splitter.take(text, row);) {
        if (cells += row.cells.size(); rows.size() == 2'000'000 || cells > 20'000'000)
            throw text_error(row.line, "a list has at most 2 000 000 rows and 20 000 000 cells");
        if (!row.cells.empty())
            rows.push_back(row);
    }
    return rows;
}

} // namespace tool

#endif
