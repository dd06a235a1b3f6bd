// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "snapshot/support.hpp"
#include "support/catch.hpp"
#include "support/memory_object.hpp"
#include "support/test_data.hpp"
#include <perdure/durable/detail/snapshots/snapshot_cipher.hpp>
#include <perdure/snapshot/detail/store/catalogue.hpp>
#include <perdure/snapshot/file.hpp>
#include <perdure/snapshot/lz4.hpp>
#include <perdure/snapshot/memory_backend.hpp>
#include <perdure/wal/aes_gcm.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace {

using perdure::aes_gcm_encryption;
using perdure::errc;
using perdure::error_code;
using catalogue = perdure::detail::snapshot_catalogue<perdure::memory_backend>;
namespace format = perdure::detail::snapshot_format;

std::shared_ptr<aes_gcm_encryption> keys_with(std::uint32_t id, unsigned char key)
{
    return std::make_shared<aes_gcm_encryption>(id, aes_gcm_encryption::key{std::byte{key}});
}

perdure::snapshot_options encrypting(std::shared_ptr<aes_gcm_encryption> const& keys,
                                     perdure::snapshot_options o = {})
{
    perdure::detail::with_keys_of({.encryption = keys}, o);
    o.encrypts = keys != nullptr;
    return o;
}

std::string secrets()
{
    std::string text;
    for (int i = 0; i != 2000; ++i)
        text += "secret " + std::to_string(i);
    return text;
}

struct vault {
    std::shared_ptr<perdure::memory_objects> objects = std::make_shared<perdure::memory_objects>();
    std::shared_ptr<aes_gcm_encryption> keys = keys_with(1, 1);
    perdure::snapshot_options plain;

    catalogue open(std::shared_ptr<aes_gcm_encryption> const& with) const
    {
        return {perdure::memory_backend(objects), encrypting(with, plain)};
    }
    static void save(catalogue& c, std::string const& text)
    {
        error_code ec;
        auto writer = c.begin(0, 3, 1, ec);
        REQUIRE(!ec);
        for (std::size_t at = 0; at < text.size(); at += 5000)
            writer->append(perdure::as_bytes(text.substr(at, 5000)), ec);
        c.publish(*writer, ec);
        REQUIRE(!ec);
    }
    perdure::snapshot_counters save(std::shared_ptr<aes_gcm_encryption> const& with,
                                    std::string const& text) const
    {
        auto c = open(with);
        save(c, text);
        return c.counters();
    }
    /// The text, or the error's message.
    std::string load(std::shared_ptr<aes_gcm_encryption> const& with) const
    {
        std::string text;
        perdure::snapshot_report report;
        error_code ec;
        open(with).load_newest(
            3, [](std::uint32_t) { return true; },
            [&](perdure::detail::snapshot_content const& content, error_code&) {
                for (auto const part : content.bytes())
                    text += perdure::as_text(part);
            },
            report, ec);
        CHECK(!report.fell_back());
        CHECK(report.aside_before == 0);
        return ec ? ec.message() : text;
    }
    bool reveals(std::span<std::byte const> part) const
    {
        return std::ranges::any_of(objects->objects, [&](auto const& o) {
            return !std::ranges::search(*o.second.bytes, part).empty();
        });
    }
};

} // namespace

TEST_CASE("encrypted snapshots: only their key reads them, and keys can be rotated", "[snapshot]")
{
    vault v;
    v.plain.incremental = {.enabled = GENERATE(false, true), .chunk_size = 4096};
    if (GENERATE(false, true))
        v.plain.compression = perdure::lz4_compression();
    v.plain.trial_load = [](perdure::byte_source& source) {
        while (!source.next().empty()) {
        }
    };
    auto const text = secrets();
    auto const wrong_key = error_code(errc::wrong_key).message();

    v.save(nullptr, text);
    CHECK(v.reveals(perdure::as_bytes("secret")));
    CHECK(v.load(v.keys) == text);
    CHECK(v.save(v.keys, text).chunks_shared == 0);
    CHECK((v.save(v.keys, text).chunks_written == 0) == v.plain.incremental.enabled);
    CHECK(!v.reveals(perdure::as_bytes("secret")));
    v.save(v.keys, text + "more");
    CHECK(v.load(v.keys) == text + "more");

    CHECK(v.load(nullptr) == wrong_key);
    CHECK(v.load(keys_with(1, 2)) == wrong_key);
    CHECK(v.load(keys_with(2, 1)) == wrong_key);

    {
        auto c = v.open(v.keys);
        vault::save(c, text);
        v.keys->rotate(2, {std::byte{2}});
        vault::save(c, text);
    }
    CHECK(v.load(keys_with(2, 2)) == text);

    for (std::string const small : {"", "pin 1234"}) {
        v.save(v.keys, small);
        CHECK(v.load(v.keys) == small);
        CHECK(v.load(keys_with(2, 3)) == wrong_key);
        auto const hash = perdure::xxh3_128(small.data(), small.size());
        CHECK(!v.reveals(std::as_bytes(std::span(&hash.low, 1))));
    }
    v.save(nullptr, "pin 1234");
    CHECK(v.load(nullptr) == "pin 1234");
}

TEST_CASE("encrypted snapshots: damage shows without the key, and forgery with it", "[snapshot]")
{
    vault v;
    v.save(v.keys, secrets());
    auto const good = *v.objects->objects.at(catalogue::name_of(1)).bytes;
    auto const keys = encrypting(v.keys).keys;
    auto const read = [](std::vector<std::byte> const& file, perdure::snapshot_keys const* with) {
        memory_object object(file);
        error_code ec;
        perdure::detail::read_snapshot(object, {}, perdure::detail::no_packs{}, with, ec);
        return ec;
    };
    CHECK(!read(good, keys.get()));
    CHECK(read(good, nullptr) == errc::wrong_key);
    for (std::size_t at = 0; at < good.size(); at += at < 400 || at + 400 > good.size() ? 1 : 97) {
        CAPTURE(at);
        auto file = good;
        file[at] ^= std::byte{0x40};
        REQUIRE(read(file, nullptr) == perdure::condition::corruption);
        REQUIRE(read(file, keys.get()) == perdure::condition::corruption);
    }

    // A forger makes all checksums fit again.
    memory_object object(good);
    error_code ec;
    auto frame = perdure::detail::read_frame(object, good.size(), ec);
    auto file = good;
    file.resize(frame.footer.index_offset);
    SECTION("another position")
    {
        ++frame.header.position;
    }
    SECTION("without the last chunk")
    {
        file.resize(frame.chunks.back().offset);
        frame.chunks.pop_back();
    }
    auto const header = format::encode_header(frame.header);
    std::ranges::copy(header, file.begin());
    auto const end =
        format::encode_end(frame.chunks, header, 1, file.size(), 1, frame.header.flags, frame.tag);
    file.insert(file.end(), end.begin(), end.end());
    CHECK(read(file, nullptr) == errc::wrong_key);
    CHECK(read(file, keys.get()) == errc::checksum_mismatch);
}

TEST_CASE("encrypted snapshots: single files", "[snapshot][format]")
{
    temporary_directory const dir;
    std::string const value = "pin 1234";
    auto const options = encrypting(keys_with(7, 1), {.log_id = {1, 2}});
    perdure::save(dir / "a", value, options);
    perdure::save(dir / "b", value, options);
    CHECK(test::read_file(dir / "a") != test::read_file(dir / "b"));
    CHECK(perdure::load<std::string>(dir / "a", options) == value);
    CHECK(perdure::load<std::string>(std::string(test_data) + "/snapshot/encrypted-1.0.snap",
                                     options) == value);
    error_code ec;
    CHECK(perdure::load<std::string>(dir / "a", ec).empty());
    CHECK(ec == errc::wrong_key);
    CHECK_THROWS(perdure::save(dir / "c", value, {.encrypts = true}));
}
