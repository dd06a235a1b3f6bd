// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Loads of large snapshots, whose chunks a second thread reads and verifies.

#include "snapshot/support.hpp"
#include "support/catch.hpp"
#include "support/memory_object.hpp"
#include <perdure/snapshot.hpp>
#include <perdure/snapshot/detail/store/partition_source.hpp>
#include <perdure/snapshot/directory_backend.hpp>
#include <perdure/snapshot/file.hpp>

#include <boost/asio/io_context.hpp>

#include <numeric>
#include <thread>

namespace read_ahead_test {

using perdure::errc;
using perdure::error_code;
using test::bytes;

constexpr std::size_t chunk = 1 << 20, chunks = 7;

/// No two chunks are equal.
bytes pattern()
{
    bytes all(chunks * chunk - 100);
    for (std::size_t i = 0; i < all.size(); i += 1000)
        all[i] = static_cast<std::byte>(1 + i % 251);
    return all;
}

void damage(std::string const& path, std::size_t number)
{
    auto all = test::read_file(path);
    all[number * chunk + chunk / 2] ^= std::byte{1};
    test::write_file(path, all);
}

enum class manner : std::uint8_t { reads, hides_errors, stops, throws, is_newer, is_foreign };

/// Counts the bytes that it gets, and whether they are the saved ones.
struct witness_codec : perdure::bytes_codec {
    bytes const* saved;
    std::size_t* seen;
    manner how;

    std::uint32_t id() const { return how == manner::is_foreign ? 1000 : bytes_codec::id(); }
    void decode(perdure::byte_source& source, bytes& value) const
    {
        if (source.rest() == 1)
            return bytes_codec::decode(source, value);
        for (std::size_t i = 0; i != chunks; ++i) {
            try {
                auto const piece = source.next();
                std::this_thread::
                    yield(); // The other thread must not overwrite the piece meanwhile.
                CHECK(std::memcmp(piece.data(), saved->data() + *seen, piece.size()) == 0);
                *seen += piece.size();
            } catch (boost::system::system_error const&) {
                if (how != manner::hides_errors)
                    throw;
            }
            if (how == manner::stops)
                return;
            if (how == manner::throws)
                throw std::runtime_error("not today");
            if (how == manner::is_newer)
                throw boost::system::system_error(errc::unsupported_version);
        }
    }
};

TEST_CASE("snapshot_store: damage in a large snapshot is found, whatever its type does",
          "[snapshot][asio]")
{
    auto const [how, damaged] = GENERATE(table<manner, std::size_t>({{manner::reads, 0},
                                                                     {manner::reads, 5},
                                                                     {manner::hides_errors, 2},
                                                                     {manner::stops, 6},
                                                                     {manner::throws, 6},
                                                                     {manner::is_newer, 6},
                                                                     {manner::is_foreign, 6}}));
    INFO("manner " << static_cast<int>(how) << ", chunk " << damaged);
    temporary_directory const directory;
    boost::asio::io_context io;
    perdure::snapshot_store store(io, directory.path(),
                                  {.trial_load = [](perdure::byte_source&) {}});
    auto const saved = pattern();
    std::size_t seen = 0;
    witness_codec const codec{{}, &saved, &seen, how};
    auto const check = [](error_code ec, perdure::snapshot_info const&) { CHECK(!ec); };
    store.async_save(bytes(1), 0, codec, check);
    io.run();
    store.async_save(saved, 0, perdure::bytes_codec(), check);
    io.restart();
    io.run();
    auto const path = directory / "snapshot-00000000000000000002.snap";

    error_code ec;
    auto const intact = store.load_newest<bytes>(ec, codec);
    CHECK(ec == (how == manner::is_newer     ? errc::unsupported_version
                 : how == manner::is_foreign ? errc::wrong_type
                                             : error_code()));
    CHECK(intact.report.fell_back() == (how == manner::throws));
    if (how == manner::reads)
        CHECK(seen == saved.size());

    damage(path, damaged);
    seen = 0;
    CHECK(perdure::load<bytes>(path, ec, {}, codec).empty());
    CHECK(ec == errc::checksum_mismatch);
    CHECK(seen <= damaged * chunk);

    seen = 0;
    auto const loaded = store.load_newest<bytes>(ec, codec);
    CHECK(seen <= damaged * chunk);
    CHECK(loaded.value == bytes(1));
    REQUIRE(loaded.report.passed.size() == 1);
    CHECK(loaded.report.passed[0].reason == errc::checksum_mismatch);
    CHECK(loaded.report.passed[0].put_aside);
}

TEST_CASE("snapshot_store: a load reads each byte once, and most of them on another thread",
          "[snapshot][asio]")
{
    struct counts {
        std::thread::id caller = std::this_thread::get_id();
        std::size_t here = 0, elsewhere = 0;
    };
    using directory_backend = perdure::directory_backend<perdure::posix_files<>>;
    struct counting_backend : directory_backend {
        struct object : directory_backend::object {
            counts* read = nullptr;
            std::size_t read_at(std::uint64_t offset, std::span<std::byte> to, error_code& ec)
            {
                (std::this_thread::get_id() == read->caller ? read->here : read->elsewhere) +=
                    to.size();
                return directory_backend::object::read_at(offset, to, ec);
            }
        };
        object find(std::string const& name, error_code& ec)
        {
            return {directory_backend::find(name, ec), read};
        }
        counts* read;
    };
    temporary_directory const directory;
    boost::asio::io_context io;
    counts read;
    perdure::snapshot_store store(io, counting_backend{{{}, directory.path()}, &read},
                                  {.incremental = {.enabled = GENERATE(false, true)}});
    std::vector<std::uint64_t> saved(chunks * chunk / 8);
    std::iota(saved.begin(), saved.end(), 0);
    store.async_save(saved, [](error_code ec, perdure::snapshot_info const&) { CHECK(!ec); });
    io.run();
    read = {};
    CHECK((store.load_newest<std::vector<std::uint64_t>>().value == saved));
    CHECK(read.here < chunk / 4);
    CHECK(read.elsewhere > chunks * chunk);
    CHECK(read.elsewhere < chunks * chunk + chunk / 4);
}

TEST_CASE("snapshot: a source may be destroyed while its thread reads or waits", "[snapshot][core]")
{
    temporary_directory const directory;
    error_code ec;
    auto const saved = pattern();
    perdure::save(directory / "file", saved, ec, {}, perdure::bytes_codec());
    auto const file = test::read_file(directory / "file");
    memory_object object(file);
    auto const frame = perdure::detail::read_frame(object, file.size(), ec);
    REQUIRE(!ec);
    perdure::detail::no_packs packs;
    perdure::detail::chunk_reader reader(object, frame, {}, packs);
    for (std::size_t const taken : {0U, 1U, 5U}) {
        perdure::detail::partition_source source(reader, frame, 0);
        source.read_ahead();
        for (std::size_t i = 0; i != taken; ++i)
            source.next();
        CHECK(source.rest() == saved.size() - taken * chunk);
    }
}

} // namespace read_ahead_test
