// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_INPUT_TEXT_HPP
#define PERDURE_TOOLS_AVAILABILITY_INPUT_TEXT_HPP

#include "input.hpp"
#include "text_error.hpp"

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <stdexcept>
#include <string>
#include <string_view>
#include <unicode/ucnv.h>
#include <unicode/utf8.h>
#include <utility>

// The one way in which the tool reads text: as editors, spreadsheets and other systems save it.
namespace tool {

inline constexpr std::size_t text_bytes_max = std::size_t{4} << 20;
inline constexpr std::size_t table_bytes_max = std::size_t{128} << 20; ///< if it must fit in memory
inline constexpr std::size_t xml_bytes_max = std::size_t{256} << 20;

namespace detail {

/// @throws std::invalid_argument if ICU has no such encoding
inline std::shared_ptr<UConverter> converter_for(std::string const& name)
{
    UErrorCode status = U_ZERO_ERROR;
    std::shared_ptr<UConverter> converter(ucnv_open(name.c_str(), &status), ucnv_close);
    ucnv_setToUCallBack(converter.get(), UCNV_TO_U_CALLBACK_STOP, nullptr, nullptr, nullptr,
                        &status);
    if (U_FAILURE(status))
        throw std::invalid_argument(
            "the encoding '" + name +
            "' is unknown; name one such as utf-8 or windows-1252 with --encoding");
    return converter;
}

/// The plain sign for a character that looks like a space, a minus or a line end; else 0.
inline char plain_sign(UChar32 c)
{
    if (c == 0xa0 || c == 0x202f || c == 0x205f || c == 0x3000 || (c >= 0x2000 && c <= 0x200a))
        return ' ';
    if (c == 0x2212 || c == 0x2011)
        return '-';
    return c == '\r' || c == 0x85 || c == 0x2028 || c == 0x2029 ? '\n' : '\0';
}

} // namespace detail

/// Gives an input's text piece by piece, as UTF-8 with plain signs and line feeds. The input is
/// UTF-8, unless its byte order mark or else the user names another encoding.
class text_reader {
public:
    explicit text_reader(input const& in) : in_(in)
    {
        auto const first = in.piece(0);
        UErrorCode status = U_ZERO_ERROR;
        if (auto const* const marked = ucnv_detectUnicodeSignature(
                first.data(), static_cast<std::int32_t>(first.size()), nullptr, &status))
            encoding_ = marked;
        from_ = detail::converter_for(encoding_);
    }
    text_reader(text_reader const&) = delete;
    text_reader& operator=(text_reader const&) = delete;

    /// Returns false at the end. @throws text_error where the bytes are no text
    bool append_to(std::string& text)
    {
        auto const bytes = in_.piece(next_++);
        auto const* from = bytes.data();
        utf8_.resize(4 * (bytes.size() + pivot_.size()));
        auto* to = utf8_.data();
        UErrorCode status = U_ZERO_ERROR;
        ucnv_convertEx(to_.get(), from_.get(), &to, to + utf8_.size(), &from, from + bytes.size(),
                       pivot_.data(), &pivot_from_, &pivot_to_, pivot_.data() + pivot_.size(), 0,
                       static_cast<UBool>(bytes.empty()), &status);
        auto const old_size = text.size();
        append_plain({utf8_.data(), to}, text);
        auto const added = std::string_view(text).substr(old_size);
        if (line_ == 1 && added.find('\0') < added.find('\n'))
            throw text_error(1, "the text has zero bytes; if it is UTF-16 without a byte order "
                                "mark, pass --encoding utf-16le or --encoding utf-16be");
        line_ += static_cast<std::size_t>(std::ranges::count(added, '\n'));
        if (status > U_ZERO_ERROR)
            throw text_error(
                line_ + static_cast<std::size_t>(std::count(pivot_from_, pivot_to_, u'\n')),
                "the text is not valid " + encoding_ +
                    "; correct this line, or name the encoding of the whole file, as with "
                    "--encoding windows-1252 for a spreadsheet's export");
        return !bytes.empty();
    }

private:
    /// Drops characters without width, and keeps one of the zero bytes that a power cut has left.
    void append_plain(std::string_view utf8, std::string& text)
    {
        auto const is_special = [](char c) {
            return c == '\r' || static_cast<signed char>(c) <= 0;
        };
        auto const* const bytes = reinterpret_cast<std::uint8_t const*>(utf8.data());
        for (std::size_t at = 0; at != utf8.size();) {
            auto const rest = utf8.substr(at);
            auto const before = std::exchange(last_, ' ');
            if (!is_special(rest[0]) && (rest[0] != '\n' || before != '\r')) {
                auto const run =
                    std::string_view(rest.begin(), std::ranges::find_if(rest, is_special));
                text += run;
                at += run.size();
                continue;
            }
            auto const begin = at;
            U8_NEXT_UNSAFE(bytes, at, last_);
            if (char const sign = detail::plain_sign(last_); sign != 0)
                text += sign;
            else if (last_ != '\n' && (last_ != 0 || before != 0) && last_ != 0xfeff &&
                     last_ != 0x200b && last_ != 0x200e && last_ != 0x200f)
                text += utf8.substr(begin, at - begin);
        }
    }

    input const& in_;
    std::string encoding_ = in_.encoding.empty() ? "UTF-8" : in_.encoding, utf8_;
    std::shared_ptr<UConverter> from_, to_ = detail::converter_for("UTF-8");
    std::array<UChar, 1024> pivot_{}; ///< ICU's buffer between the two converters
    UChar *pivot_from_ = pivot_.data(), *pivot_to_ = pivot_.data();
    std::size_t next_ = 0, line_ = 1;
    UChar32 last_ = ' ';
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
inline std::string whole_text(input const& in, std::size_t most = text_bytes_max,
                              std::string const& kind = "text")
{
    std::string text;
    for (text_reader reader(in); reader.append_to(text);)
        in.require_at_most(most, kind);
    return text;
}

/// Whether the first sign of a text in any encoding is that of XML.
inline bool is_xml(input const& in)
{
    auto const bytes = in.piece(0);
    auto const first =
        bytes.find_first_not_of(std::string_view("\0 \t\r\n\xef\xbb\xbf\xff\xfe", 10));
    return first != std::string::npos && bytes[first] == '<';
}

struct input_text {
    std::string text;
    bool xml = false; ///< Then `text` has the bytes, because XML names its encoding itself.
};

/// Reads a model. @throws as whole_text()
inline input_text read_input(input const& in)
{
    if (!is_xml(in))
        return {whole_text(in)};
    std::string bytes, piece;
    for (std::size_t i = 0; !(piece = in.piece(i)).empty(); ++i) {
        in.require_at_most(xml_bytes_max, "XML");
        bytes += piece;
    }
    return {bytes, true};
}

} // namespace tool

#endif
