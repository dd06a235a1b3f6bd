// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include <perdure/bytes/codec.hpp>
#include <perdure/snapshot/codec.hpp>
#include <perdure/snapshot/own_bytes.hpp>

#include <cstddef>
#include <span>
#include <string>
#include <string_view>
#include <typeinfo>
#include <vector>

namespace {

struct word {
    std::string text;
    std::string serialize() const { return text; } // Not the one of Boost.Serialization.
    bool operator==(word const&) const = default;
};
/// Version 1 puts a mark before the text.
struct marked_word {
    std::string text;
};

} // namespace

BOOST_CLASS_VERSION(word, 1)
BOOST_CLASS_VERSION(marked_word, 1)

template <>
struct perdure::own_bytes<word> {
    static std::string save(word const& w) { return w.serialize(); }
    static void load(std::string_view bytes, word& w) { w.text = bytes; }
};
template <>
struct perdure::own_bytes<marked_word> {
    static std::string save(marked_word const& w, unsigned version)
    {
        return std::string(version, '!') + w.text;
    }
    static void load(std::string_view bytes, marked_word& w, unsigned version)
    {
        w.text = bytes.substr(version);
    }
};

namespace {

template <class T>
std::string archive_of(T const& value, perdure::class_versions const& readers = {})
{
    perdure::memory_sink sink;
    perdure::portable_oarchive archive(sink);
    archive.write_for(&readers);
    archive << value;
    archive.flush();
    return std::string(perdure::as_text(sink.bytes()));
}

/// Reads from two segments, of which the first has `split` bytes.
template <class T>
T value_in(std::string const& archive, std::size_t split = 0)
{
    auto const bytes = perdure::as_bytes(archive);
    std::span<std::byte const> const segments[] = {bytes.first(split), bytes.subspan(split)};
    perdure::segmented_source source(segments);
    T value;
    perdure::portable_codec{}.decode(source, value);
    return value;
}

} // namespace

TEST_CASE("own bytes: an archive has the class version, the count and the bytes", "[types]")
{
    CHECK(archive_of(word{"ab"}) == std::string("\1\0\0\0\2\0\0\0\0\0\0\0ab", 14));
    std::vector<word> const words{{"first"}, {""}, {"last"}};
    auto const archive = archive_of(words);
    for (std::size_t at = 0; at != archive.size(); ++at) {
        CHECK(value_in<std::vector<word>>(archive, at) == words);
        CHECK_THROWS(value_in<std::vector<word>>(archive.substr(0, at)));
    }
}

TEST_CASE("own bytes: older readers get their version, or nothing", "[types]")
{
    auto const older = archive_of(marked_word{"ab"}, {{typeid(marked_word).name(), 0}});
    CHECK(older.size() + 1 == archive_of(marked_word{"ab"}).size());
    CHECK(value_in<marked_word>(older).text == "ab");
    CHECK(value_in<marked_word>(archive_of(marked_word{"ab"})).text == "ab");

    perdure::error_code ec;
    perdure::detail::translate_encode(
        [] {
            archive_of(word{"ab"}, {{typeid(word).name(), 0}});
        },
        ec);
    CHECK(ec == perdure::errc::unsupported_version);
}
