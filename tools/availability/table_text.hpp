// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_TABLE_TEXT_HPP
#define PERDURE_TOOLS_AVAILABILITY_TABLE_TEXT_HPP

#include <algorithm>
#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace tool {

/// A line of a table; its cells without the blanks around them.
struct table_row {
    std::size_t line = 0;
    std::vector<std::string> cells;

    [[nodiscard]] std::string_view cell(std::size_t column) const
    {
        return column < cells.size() ? std::string_view(cells[column]) : std::string_view();
    }
    [[nodiscard]] bool empty() const
    {
        return std::ranges::all_of(cells, [](std::string const& c) { return c.empty(); });
    }
};

namespace detail {

inline std::string_view trimmed(std::string_view text)
{
    auto const first = text.find_first_not_of(" \t\n");
    return first == std::string_view::npos
               ? std::string_view()
               : text.substr(first, text.find_last_not_of(" \t\n") - first + 1);
}

} // namespace detail

/** Separated values (RFC 4180): cells in quotes may hold separators, line ends and doubled quotes.
 *  @param open_quote  gets the line of the first quote that is not closed, and so has swallowed rows
 */
inline std::vector<table_row> read_table(std::string_view text, char separator,
                                         std::optional<std::size_t>& open_quote)
{
    std::vector<table_row> rows;
    table_row row{1, {}};
    std::string cell;
    std::size_t line = 1;
    std::size_t quoted = 0; // the line where the open quote is
    auto const end_cell = [&] {
        row.cells.emplace_back(detail::trimmed(cell));
        cell.clear();
    };
    for (std::size_t at = 0; at < text.size(); ++at) {
        char const c = text[at];
        line += c == '\n' ? 1 : 0;
        if (quoted != 0) {
            if (c != '"') {
                cell += c;
            } else if (at + 1 < text.size() && text[at + 1] == '"') {
                cell += text[++at];
            } else {
                // A quote that text follows is the beginning of a later cell, not the end of this one.
                auto const next = text.find_first_not_of(' ', at + 1);
                if (quoted != line && !open_quote && next != std::string_view::npos &&
                    text[next] != separator && text[next] != '\n') {
                    open_quote = quoted;
                }
                quoted = 0;
            }
        } else if (c == '"' && detail::trimmed(cell).empty()) {
            cell.clear();
            quoted = line;
        } else if (c == separator) {
            end_cell();
        } else if (c == '\n') {
            end_cell();
            rows.push_back(std::exchange(row, table_row{line, {}}));
        } else {
            cell += c;
        }
    }
    if (quoted != 0 && !open_quote) {
        open_quote = quoted;
    }
    end_cell();
    rows.push_back(std::move(row));
    std::erase_if(rows, [](table_row const& r) { return r.empty(); });
    return rows;
}

} // namespace tool

#endif
