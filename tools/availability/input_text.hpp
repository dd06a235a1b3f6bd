// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TOOLS_AVAILABILITY_INPUT_TEXT_HPP
#define PERDURE_TOOLS_AVAILABILITY_INPUT_TEXT_HPP

#include "input.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <stdexcept>
#include <string>
#include <string_view>
#include <unicode/ucnv.h>
#include <unicode/ucsdet.h>
#include <unicode/ustring.h>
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

inline std::string encoding_of(std::string_view bytes)
{
    UErrorCode status = U_ZERO_ERROR;
    std::shared_ptr<UCharsetDetector> const detector(ucsdet_open(&status), ucsdet_close);
    ucsdet_setText(detector.get(), bytes.data(), static_cast<std::int32_t>(bytes.size()), &status);
    std::int32_t count = 0;
    auto const* const matches = ucsdet_detectAll(detector.get(), &count, &status);
    // ICU gives 80 to valid UTF-8 with few accents, and more to the same prose as Latin-1.
    for (std::int32_t i = 0; i < count && ucsdet_getConfidence(matches[i], &status) >= 80; ++i)
        if (std::string name = ucsdet_getName(matches[i], &status); name.starts_with("UTF-"))
            return name;
    // It tells other encodings apart by their languages, and a table has too few words for that.
    bool const is_sure = count != 0 && ucsdet_getConfidence(matches[0], &status) >= 50;
    std::string const name = is_sure ? ucsdet_getName(matches[0], &status) : "ISO-8859-1";
    return name == "ISO-8859-1" ? "windows-1252" : name; // A later piece may have its extra signs.
}

/// Replaces characters that look like a space, a minus or a line end with plain ones, and drops
/// those without width.
inline std::string plain_signs(std::u16string text)
{
    std::erase_if(text,
                  [](auto c) { return c == 0xfeff || c == 0x200b || c == 0x200e || c == 0x200f; });
    for (auto& c : text) {
        if (c == 0xa0 || c == 0x202f || c == 0x205f || c == 0x3000 || (c >= 0x2000 && c <= 0x200a))
            c = ' ';
        else if (c == 0x2212 || c == 0x2011)
            c = '-';
        else if (c == 0x85 || c == 0x2028 || c == 0x2029)
            c = '\n';
    }
    std::string utf8(3 * text.size(), 0);
    std::int32_t size = 0;
    UErrorCode status = U_ZERO_ERROR;
    u_strToUTF8WithSub(utf8.data(), static_cast<std::int32_t>(utf8.size()), &size, text.data(),
                       static_cast<std::int32_t>(text.size()), 0xfffd, nullptr, &status);
    return utf8.substr(0, static_cast<std::size_t>(size));
}

} // namespace detail

/// Gives an input's text piece by piece, as UTF-8 with plain signs and line feeds.
class text_reader {
public:
    explicit text_reader(input const& in)
        : in_(in), converter_(in.encoding.empty() ? nullptr : detail::converter_for(in.encoding))
    {
    }

    /// Returns false at the end. @throws std::invalid_argument where the bytes are no text
    bool append_to(std::string& text)
    {
        auto piece = in_.piece(next_++);
        bool const has_more = !piece.empty();
        unsigned char bits = 0;
        for (char const c : piece)
            bits |= static_cast<unsigned char>(c | (c - 1));
        // ASCII says nothing about the encoding, so ICU sees the first piece that has more, and
        // the next one for the rest of its last character.
        if (!converter_ && bits >= 0x80)
            converter_ = detail::converter_for(detail::encoding_of(piece + in_.piece(next_)));
        if (converter_)
            piece = converted(piece);
        if (after_return_ || piece.find('\r') != std::string::npos) {
            for (char const c : piece)
                if (!std::exchange(after_return_, c == '\r') || c != '\n')
                    text += c == '\r' ? '\n' : c;
        } else {
            text += piece;
        }
        return has_more;
    }

private:
    std::string converted(std::string const& bytes)
    {
        std::u16string text(2 * bytes.size() + 4, 0);
        auto const* from = bytes.data();
        auto* to = text.data();
        UErrorCode status = U_ZERO_ERROR;
        ucnv_toUnicode(converter_.get(), &to, to + text.size(), &from, from + bytes.size(), nullptr,
                       static_cast<UBool>(bytes.empty()), &status);
        if (std::exchange(status, U_ZERO_ERROR) > U_ZERO_ERROR)
            throw std::invalid_argument(
                std::string("the text is cut off, damaged, or no ") +
                ucnv_getName(converter_.get(), &status) +
                "; save it as UTF-8, or name its encoding, as with --encoding windows-1252");
        text.resize(static_cast<std::size_t>(to - text.data()));
        return detail::plain_signs(std::move(text));
    }

    input const& in_;
    std::shared_ptr<UConverter> converter_;
    std::size_t next_ = 0;
    bool after_return_ = false;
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
