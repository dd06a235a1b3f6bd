// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_INPUT_TEXT_HPP
#define PERDURE_TOOLS_AVAILABILITY_INPUT_TEXT_HPP

#include "input.hpp"
#include "text_error.hpp"
#include <perdure/detail/valid_text.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>

// The one way in which the tool reads text: as editors, spreadsheets and other systems save it.
namespace tool {

inline constexpr std::size_t text_bytes_max = std::size_t{4} << 20;
inline constexpr std::size_t table_bytes_max = std::size_t{128} << 20; ///< if it must fit in memory
inline constexpr std::size_t xml_bytes_max = std::size_t{256} << 20;

/// The text that was read, as UTF-8 without a byte order mark. Lines end with one line feed, and
/// blanks of any width are plain spaces, except in XML, which has its own rules.
struct input_text {
    std::string text;
    bool xml = false;
};

namespace detail {

inline void append_utf8(std::string& out, std::uint32_t c)
{
    auto const tail = [&](int shift) { out += static_cast<char>(0x80 | (c >> shift & 0x3f)); };
    if (c < 0x80) {
        out += static_cast<char>(c);
    } else if (c < 0x800) {
        out += static_cast<char>(0xc0 | c >> 6);
        tail(0);
    } else if (c < 0x10000) {
        out += static_cast<char>(0xe0 | c >> 12);
        tail(6);
        tail(0);
    } else {
        out += static_cast<char>(0xf0 | c >> 18);
        tail(12);
        tail(6);
        tail(0);
    }
}

/// Decodes UTF-16 or UTF-32 by the order of its bytes.
inline std::string from_wide(std::string_view bytes, std::size_t width, bool big)
{
    std::string out;
    std::size_t line = 1;
    std::size_t at = 0;
    auto const next = [&] {
        std::uint32_t unit = 0;
        for (std::size_t i = 0; i < width; ++i) {
            auto const byte = static_cast<unsigned char>(bytes[at + (big ? i : width - 1 - i)]);
            unit = unit << 8 | byte;
        }
        at += width;
        return unit;
    };
    auto const refuse = [&] {
        throw text_error(line, "the text is cut off or damaged: it is no UTF-" +
                                   std::to_string(8 * width));
    };
    while (at < bytes.size()) {
        if (bytes.size() - at < width) {
            refuse();
        }
        auto c = next();
        if (width == 2 && c >= 0xd800 && c < 0xdc00 && bytes.size() - at >= width) {
            auto const low = next();
            c = low >= 0xdc00 && low < 0xe000 ? 0x10000 + ((c - 0xd800) << 10) + (low - 0xdc00)
                                              : 0xd800;
        }
        if ((c >= 0xd800 && c < 0xe000) || c > 0x10ffff) {
            refuse();
        }
        line += c == '\n' ? 1 : 0;
        append_utf8(out, c);
    }
    return out;
}

/// Western European text of older Windows programs; ISO 8859-1 but for a few signs that it lacks.
inline std::string from_windows_1252(std::string_view bytes)
{
    static constexpr std::array<std::uint16_t, 32> signs = {
        0x20ac, 0x81,   0x201a, 0x192,  0x201e, 0x2026, 0x2020, 0x2021, 0x2c6,  0x2030, 0x160,
        0x2039, 0x152,  0x8d,   0x17d,  0x8f,   0x90,   0x2018, 0x2019, 0x201c, 0x201d, 0x2022,
        0x2013, 0x2014, 0x2dc,  0x2122, 0x161,  0x203a, 0x153,  0x9d,   0x17e,  0x178};
    std::string out;
    for (char const c : bytes) {
        auto const byte = static_cast<unsigned char>(c);
        append_utf8(out, byte >= 0x80 && byte < 0xa0 ? signs[byte - 0x80U] : byte);
    }
    return out;
}

using perdure::detail::utf8_length;

inline void check_utf8(std::string_view text)
{
    std::size_t line = 1;
    for (std::size_t at = 0; at < text.size();) {
        auto const length = utf8_length(text, at);
        if (length == 0) {
            char byte[8];
            std::snprintf(byte, sizeof byte, "0x%02X", static_cast<unsigned char>(text[at]));
            throw text_error(line, std::string("the byte ") + byte +
                                       " is no UTF-8; save the file as UTF-8, or say --encoding "
                                       "windows-1252 if it comes from an older Windows program");
        }
        line += text[at] == '\n' ? 1 : 0;
        at += length;
    }
}

/// Line feeds for the line ends of Windows and old Macs.
inline void unify_lines(std::string& text)
{
    std::size_t to = 0;
    for (std::size_t at = 0; at < text.size(); ++at) {
        if (text[at] != '\r') {
            text[to++] = text[at];
        } else if (at + 1 == text.size() || text[at + 1] != '\n') {
            text[to++] = '\n';
        }
    }
    text.resize(to);
}

/// Replaces characters that look like a space, a minus or a line end with plain ones, and drops
/// those without width.
inline std::string plain_signs(std::string_view text)
{
    std::string out;
    out.reserve(text.size());
    for (std::size_t at = 0; at < text.size();) {
        auto const length = std::max<std::size_t>(utf8_length(text, at), 1);
        auto const c = text.substr(at, length);
        at += length;
        if (c == "\u00a0" || c == "\u202f" || c == "\u205f" || c == "\u3000" ||
            (c >= "\u2000" && c <= "\u200a")) {
            out += ' ';
        } else if (c == "\u2212" || c == "\u2011") {
            out += '-';
        } else if (c == "\xc2\x85" || c == "\u2028" || c == "\u2029") {
            out += '\n';
        } else if (c != "\ufeff" && c != "\u200b" && c != "\u200e" && c != "\u200f") {
            out += c;
        }
    }
    return out;
}

/// Returns the encoding that <?xml encoding="..."?> declares, in lower case.
inline std::string declared_encoding(std::string_view text)
{
    auto const declaration = text.substr(0, std::min(text.find("?>"), std::size_t{200}));
    auto const word = declaration.find("encoding");
    if (!declaration.starts_with("<?xml") || word == std::string_view::npos) {
        return {};
    }
    auto const begin = declaration.find_first_of("'\"", word);
    auto const end =
        begin == std::string_view::npos ? begin : declaration.find(declaration[begin], begin + 1);
    std::string name(end == std::string_view::npos
                         ? std::string_view()
                         : declaration.substr(begin + 1, end - begin - 1));
    std::ranges::transform(name, name.begin(), [](char c) {
        return c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
    });
    return name;
}

/// Whether the first sign of a text in any encoding is that of XML.
inline bool begins_like_xml(std::string_view bytes)
{
    auto const first =
        bytes.find_first_not_of(std::string_view("\0 \t\r\n\xef\xbb\xbf\xff\xfe", 10));
    return first != std::string_view::npos && bytes[first] == '<';
}

} // namespace detail

/** Reads bytes as what was meant.
 *  @param encoding "windows-1252", or nothing: UTF-8, or UTF-16 and UTF-32 as their bytes show
 *  @throws text_error where the bytes are no text in this encoding
 */
inline input_text decode(std::string_view bytes, std::string_view encoding = {})
{
    using namespace detail;
    input_text in;
    in.xml = begins_like_xml(bytes);
    auto const starts = [&](std::string_view mark) { return bytes.starts_with(mark); };
    auto const zero = [&](std::size_t i) { return i < bytes.size() && bytes[i] == 0; };
    std::string_view const mark32_big("\0\0\xfe\xff", 4), mark32_little("\xff\xfe\0\0", 4);
    if (starts(mark32_big) || starts(mark32_little)) {
        in.text = from_wide(bytes.substr(4), 4, starts(mark32_big));
    } else if (starts("\xfe\xff") || starts("\xff\xfe")) {
        in.text = from_wide(bytes.substr(2), 2, starts("\xfe\xff"));
    } else if (bytes.size() >= 4 && zero(0) != zero(1) && zero(0) == zero(2) &&
               zero(1) == zero(3)) {
        in.text = from_wide(bytes, 2, zero(0)); // without a mark, every other byte tells
    } else {
        bytes.remove_prefix(starts("\xef\xbb\xbf") ? 3 : 0);
        auto const declared = in.xml ? declared_encoding(bytes) : std::string();
        bool const western = encoding == "windows-1252" || declared == "windows-1252" ||
                             declared == "iso-8859-1" || declared == "latin1";
        in.text = western ? from_windows_1252(bytes) : std::string(bytes);
        check_utf8(in.text);
    }
    unify_lines(in.text);
    if (!in.xml) {
        in.text = plain_signs(in.text);
    } else if (in.text.starts_with("<?xml")) {
        // The declaration speaks of an encoding that the text no longer has.
        auto const end = std::min(in.text.find("?>"), in.text.size() - 2) + 2;
        std::replace_if(
            in.text.begin(), in.text.begin() + static_cast<std::ptrdiff_t>(end),
            [](char c) { return c != '\n'; }, ' ');
    }
    return in;
}

/// Gives the text that decode() would give, piece by piece while it is ASCII.
class text_reader {
public:
    explicit text_reader(input const& in) : in_(in) {}

    /// Returns false at the end.
    bool append_to(std::string& text)
    {
        auto piece = is_done_ ? std::string() : in_.piece(next_++);
        if (piece.empty()) {
            return false;
        }
        unsigned char beyond_ascii = 0;
        for (char const c : piece) {
            beyond_ascii |= static_cast<unsigned char>(c | (c - 1));
        }
        if (beyond_ascii >= 0x80) {
            std::string bytes;
            for (std::size_t i = 0; !(piece = in_.piece(i)).empty(); ++i) {
                in_.require_at_most(table_bytes_max, "text beyond ASCII");
                bytes += piece;
            }
            text.append(decode(bytes, in_.encoding).text, given_);
            is_done_ = true;
            return true;
        }
        bool const splits_line_end = std::exchange(after_return_, piece.back() == '\r');
        piece.erase(0, splits_line_end && piece.front() == '\n' ? 1 : 0);
        if (piece.find('\r') != std::string::npos) {
            detail::unify_lines(piece);
        }
        given_ += piece.size();
        text += piece;
        return true;
    }

private:
    input const& in_;
    std::size_t next_ = 0, given_ = 0;
    bool is_done_ = false, after_return_ = false;
};

/// The first bytes of the text.
inline std::string head_of(input const& in, std::size_t most)
{
    std::string text;
    for (text_reader reader(in); text.size() < most && reader.append_to(text);) {
    }
    return text.substr(0, most);
}

/// @throws std::runtime_error, which names the `kind`, if the input has more bytes than `most`
inline std::string whole_text(input const& in, std::size_t most, std::string const& kind)
{
    std::string text;
    for (text_reader reader(in); reader.append_to(text);) {
        in.require_at_most(most, kind);
    }
    return text;
}

inline bool is_xml(input const& in)
{
    return detail::begins_like_xml(in.piece(0));
}

/// Reads a model. @throws std::runtime_error if it cannot be read or is too large; text_error as decode()
inline input_text read_input(input const& in)
{
    bool const xml = is_xml(in);
    std::string bytes, piece;
    for (std::size_t i = 0; !(piece = in.piece(i)).empty(); ++i) {
        in.require_at_most(xml ? xml_bytes_max : text_bytes_max, xml ? "XML" : "text");
        bytes += piece;
    }
    return decode(bytes, in.encoding);
}

} // namespace tool

#endif
