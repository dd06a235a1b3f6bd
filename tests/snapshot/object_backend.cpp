// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include "support/http_object_server.hpp"
#include "support/local_objects.hpp"
#include "support/plain_object_client.hpp"
#include <perdure/snapshot/conformance.hpp>
#include <perdure/snapshot/object_backend.hpp>

#include <map>
#include <memory>
#include <span>
#include <string>
#include <utility>

namespace {

using perdure::errc;
using perdure::error_code;
using test::local_client;
using test::object_store;

using backend = perdure::object_backend<local_client>;
using catalogue = perdure::detail::snapshot_catalogue<backend>;

std::string text(perdure::conformance_report const& r)
{
    std::string all = std::to_string(r.checks) + " checks";
    for (auto const& f : r.failures)
        all += "; " + f;
    return all;
}

bool save(auto& c, std::uint64_t n)
{
    error_code ec;
    auto writer = c.begin(n, 1, 1, ec);
    std::vector<std::byte> const content(3000, static_cast<std::byte>(n));
    if (!ec)
        writer->append(content, ec);
    if (!ec)
        c.publish(*writer, ec);
    return !ec;
}

// The position of the newest good one, and how many were bad.
std::uint64_t load(auto& c, error_code& ec, std::size_t* bad = nullptr)
{
    perdure::snapshot_report report;
    auto const info = c.load_newest(
        1, [](std::uint32_t) { return true; },
        [](perdure::detail::snapshot_content const&, error_code&) {}, report, ec);
    if (bad != nullptr)
        *bad = report.passed.size();
    return info.position;
}

} // namespace

TEST_CASE("object back end: conforms with conditional puts alone, over HTTP and in this process",
          "[snapshot][asio][threads]")
{
    auto const store = std::make_shared<object_store>();
    auto const local = perdure::check_snapshot_backend(
        [&] { return backend(local_client(store), {.part_bytes = 100'000}); });
    CHECK(text(local) == std::to_string(local.checks) + " checks");
    CHECK(local.checks > 90);
    CHECK(store->objects.size() < 8); // Parts of what was removed are gone.

    test::http_object_server server;
    auto const remote = perdure::check_snapshot_backend([&] {
        return perdure::object_backend<test::plain_object_client>(
            test::plain_object_client({.host = "127.0.0.1", .port = server.port(), .path = "/b/"}),
            {.prefix = "s/", .part_bytes = 1 << 20});
    });
    CHECK(text(remote) == std::to_string(local.checks) + " checks");
    CHECK(server.objects() < 10);
}

TEST_CASE("object back end: whichever requests fail or lose their answers, what was acknowledged stays, and nothing "
          "is published by halves",
          "[snapshot][core]")
{
    for (auto const& [after_effect, count] :
         {std::pair(false, 1), {true, 1}, {false, 2}, {true, 2}, {true, 3}}) {
        std::uint64_t failed = 0;
        for (std::uint64_t call = 1; call <= 60; ++call) {
            CAPTURE(after_effect, count, call);
            auto const store = std::make_shared<object_store>();
            store->fail_count = static_cast<std::uint64_t>(count);
            std::uint64_t acknowledged = 0;
            {
                catalogue c(backend(local_client(store), {.part_bytes = 1000}), {});
                store->fail_at = call;
                store->after_effect = after_effect;
                for (std::uint64_t n = 1; n <= 4; ++n)
                    if (save(c, n))
                        acknowledged = n;
                    else
                        ++failed;
            }
            store->fail_at = 0;
            store->repeat_removals();
            // The one that failed may have been the one that frees the storage.
            catalogue c(backend(local_client(store), {.part_bytes = 1000, .take_over = true}), {});
            error_code ec;
            std::size_t bad = 0;
            auto const found = load(c, ec, &bad);
            if (acknowledged != 0)
                CHECK(!ec);
            CHECK(bad == 0);
            CHECK(found >= acknowledged);
            CHECK(save(c, 9));
            CHECK(load(c, ec) == 9);
            CHECK(store->objects.size() < 30);
        }
        if (!after_effect)
            CHECK(failed > 2); // Most are tried again, and a lost answer is mostly found out about.
    }
}

TEST_CASE("object back end: an owner whose storage was taken over publishes nothing more",
          "[snapshot][core]")
{
    auto const store = std::make_shared<object_store>();
    catalogue first(backend(local_client(store)), {});
    REQUIRE(save(first, 1));
    error_code ec;
    auto slow = first.begin(2, 1, 1, ec);
    REQUIRE(!ec);
    std::byte const content{1};
    slow->append({&content, 1}, ec);

    catalogue polite(backend(local_client(store)), {});
    CHECK(load(polite, ec) == 0);
    CHECK(ec == errc::locked);
    catalogue second(backend(local_client(store), {.take_over = true}), {});
    CHECK(load(second, ec) == 1);
    REQUIRE(save(second, 3));

    first.publish(*slow, ec);
    CHECK(ec == errc::locked);
    CHECK(!save(first, 4));
    CHECK(load(second, ec) == 3);
    REQUIRE(save(second, 5));
}

TEST_CASE("object back end: a storage is taken over even if the request for it fails at first",
          "[snapshot][core]")
{
    auto const store = std::make_shared<object_store>();
    catalogue killed(backend(local_client(store)), {});
    REQUIRE(save(killed, 1));
    store->fail_at = store->calls + 2; // Behind the look at who has it.
    catalogue next(backend(local_client(store), {.take_over = true}), {});
    error_code ec;
    CHECK(load(next, ec) == 1);
    CHECK(!ec);
    CHECK(save(next, 2));
    CHECK(!save(killed, 3));
}

TEST_CASE("object back end: an opening whose answer was lost does not lock out the next attempt",
          "[snapshot][core]")
{
    auto const store = std::make_shared<object_store>();
    // After reading and making the catalogue: the request that takes it, and the one that checks.
    store->fail_at = 3;
    store->fail_count = 2;
    store->after_effect = true;
    catalogue c(backend(local_client(store)), {});
    CHECK(!save(c, 1));
    CHECK(save(c, 2));
    error_code ec;
    CHECK(load(c, ec) == 2);

    catalogue other(backend(local_client(store)), {});
    CHECK(load(other, ec) == 0);
    CHECK(ec == errc::locked);
}

TEST_CASE("object back end: an owner that was replaced does not come back by looking at what is there",
          "[snapshot][core]")
{
    auto const store = std::make_shared<object_store>();
    error_code ec;
    auto first = std::make_unique<catalogue>(backend(local_client(store)), perdure::snapshot_options());
    REQUIRE(save(*first, 1));
    catalogue second(backend(local_client(store), {.take_over = true}), {});
    REQUIRE(save(second, 2));

    CHECK(load(*first, ec) == 0); // It lists what is there, and so learns the other one's catalogue.
    CHECK(ec == errc::locked);
    CHECK(!save(*first, 3));
    REQUIRE(save(second, 4));

    first->ids(ec);
    first.reset(); // It frees nothing that is another's.
    catalogue polite(backend(local_client(store)), {});
    CHECK(load(polite, ec) == 0);
    CHECK(ec == errc::locked);
    CHECK(save(second, 5));
    CHECK(load(second, ec) == 5);
}

TEST_CASE("object back end: an owner that takes its storage back publishes no earlier upload",
          "[snapshot][core]")
{
    auto const store = std::make_shared<object_store>();
    backend first(local_client(store), {.part_bytes = 1000, .take_over = true});
    error_code ec;
    first.open(ec);
    auto upload = first.create("a", ec);
    std::vector<std::byte> const content(2500);
    std::span<std::byte const> const part = content;
    upload.append({&part, 1}, ec);
    REQUIRE(!ec);

    backend(local_client(store), {.take_over = true}).open(ec); // It removes the parts.
    first.list(ec);
    REQUIRE(ec == errc::locked);
    first.open(ec);
    REQUIRE(!ec);
    upload.commit(ec);
    CHECK(ec == errc::locked);
    CHECK(first.list(ec).empty());
}

TEST_CASE("object back end: parts that others left are never taken for its own", "[snapshot][core]")
{
    auto const store = std::make_shared<object_store>();
    error_code ec;
    {
        catalogue c(backend(local_client(store)), {});
        REQUIRE(save(c, 1));
    }
    store->objects.erase("catalogue"); // By hand, to free the storage.
    catalogue c(backend(local_client(store)), {});
    REQUIRE(save(c, 2));
    std::size_t bad = 0;
    CHECK(load(c, ec, &bad) == 2);
    CHECK(bad == 0);
}

TEST_CASE("object back end: other bytes under the key of a part are replaced", "[snapshot][core]")
{
    auto const store = std::make_shared<object_store>();
    backend b{local_client(store)};
    error_code ec;
    b.open(ec);
    auto upload = b.create("a", ec);
    auto const id =
        perdure::detail::decode_object_catalogue(store->objects.at("catalogue").bytes, ec).pending.at(0).id;
    auto& part = store->objects["part-" + std::to_string(id) + "-0"];
    part.bytes.resize(10);
    std::vector<std::byte> const content(10, std::byte{1});
    std::span<std::byte const> const whole = content;
    upload.append({&whole, 1}, ec);
    upload.commit(ec);
    CHECK(!ec);
    CHECK(part.bytes == content);
}

TEST_CASE("object back end: late removals spare the snapshots after a lost catalogue",
          "[snapshot][core]")
{
    bool const has_old_copy = GENERATE(false, true);
    CAPTURE(has_old_copy);
    auto const store = std::make_shared<object_store>();
    auto const open = [&] { return catalogue(backend(local_client(store)), {}); };
    error_code ec;
    {
        auto c = open();
        REQUIRE(save(c, 1));
    }
    auto const old_copy = store->objects.at("catalogue");
    {
        auto c = open();
        for (std::uint64_t n = 2; n <= 6; ++n)
            REQUIRE(save(c, n));
    }
    store->objects.erase("catalogue");
    if (has_old_copy)
        store->objects["catalogue"] = old_copy;

    auto c = open();
    for (std::uint64_t n = 7; n <= 12; ++n) {
        REQUIRE(save(c, n));
        store->repeat_removals();
        REQUIRE(load(c, ec) == n);
    }
}

TEST_CASE("object back end: a late removal spares the part that replaces a truncated one",
          "[snapshot][core]")
{
    // Its first part is truncated, and that request fails.
    struct truncating_client : local_client {
        using local_client::local_client;
        bool has_failed = false;

        perdure::put_outcome put_new(std::string const& key, std::span<std::byte const> bytes,
                                     error_code& ec)
        {
            if (key == "catalogue" || std::exchange(has_failed, true))
                return local_client::put_new(key, bytes, ec);
            local_client::put_new(key, bytes.first(bytes.size() / 2), ec);
            ec = errc::timed_out;
            return {};
        }
    };
    auto const store = std::make_shared<object_store>();
    perdure::detail::snapshot_catalogue<perdure::object_backend<truncating_client>> c(
        {truncating_client(store)}, {});
    REQUIRE(save(c, 1));
    store->repeat_removals();
    error_code ec;
    CHECK(load(c, ec) == 1);
}

TEST_CASE("object back end: what may have been published can be removed", "[snapshot][core]")
{
    auto const store = std::make_shared<object_store>();
    backend b(local_client(store), {});
    error_code ec;
    b.open(ec);
    auto upload = b.create("a", ec);
    std::byte const content{1};
    std::span const bytes(&content, 1);
    upload.append({&bytes, 1}, ec);
    REQUIRE(!ec);
    store->after_effect = true;
    store->fail_at = store->calls + 2; // Behind the part: changing the catalogue and reading it again.
    store->fail_count = 2;
    upload.commit(ec);
    CHECK(ec);
    store->fail_at = 0;
    b.remove("a", ec);
    CHECK(!ec);
    CHECK(b.list(ec).empty());
}

TEST_CASE("object back end: closing frees the storage even after a change whose answer was lost",
          "[snapshot][core]")
{
    auto const store = std::make_shared<object_store>();
    error_code ec;
    {
        backend b(local_client(store), {});
        b.open(ec);
        REQUIRE(!ec);
        store->after_effect = true;
        store->fail_at = store->calls + 1; // Changing the catalogue and reading it again.
        store->fail_count = 2;
        b.create("a", ec);
        CHECK(ec);
    }
    backend next(local_client(store), {});
    next.open(ec);
    CHECK(!ec);
}

TEST_CASE("object back end: a refused first write reports its own error", "[snapshot][core]")
{
    auto const store = std::make_shared<object_store>();
    store->refuses_new = true;
    backend b(local_client(store), {});
    error_code ec;
    b.open(ec);
    CHECK(ec == boost::system::errc::permission_denied);
}

TEST_CASE("object back end: no change brings back the catalogue of an emptied store",
          "[snapshot][core]")
{
    auto const store = std::make_shared<object_store>();
    store->replaces_missing = GENERATE(false, true);
    catalogue c(backend(local_client(store)), {});
    REQUIRE(save(c, 1));
    for (auto const& [key, object] : store->objects)
        CHECK(!key.starts_with("probe"));
    store->objects.clear();
    CHECK(!save(c, 2));
    CHECK(!store->objects.contains("catalogue"));
}

TEST_CASE("object back end: a part size of 0 is refused", "[snapshot][core]")
{
    auto const store = std::make_shared<object_store>();
    CHECK_THROWS_WITH(backend(local_client(store), {.part_bytes = 0}),
                      "object_backend_options.part_bytes is 0; a part holds at least a byte");
}

TEST_CASE("object back end: a lost answer of the server is found out about", "[snapshot][asio][threads]")
{
    test::http_object_server server;
    auto const make = [&](bool take_over) {
        return perdure::detail::snapshot_catalogue<perdure::object_backend<test::plain_object_client>>(
            {test::plain_object_client({.host = "127.0.0.1", .port = server.port()}),
             {.take_over = take_over}},
            {});
    };
    for (std::uint64_t n = 1; n <= 12; ++n) {
        CAPTURE(n);
        auto c = make(true);
        server.lose_answer(n);
        error_code ec;
        auto writer = c.begin(n, 1, 1, ec);
        std::byte const content{1};
        if (!ec)
            writer->append({&content, 1}, ec);
        bool const saved = !ec && (c.publish(*writer, ec), !ec);
        writer.reset();
        c = make(true);
        perdure::snapshot_report report;
        auto const info = c.load_newest(
            1, [](std::uint32_t) { return true; },
            [](perdure::detail::snapshot_content const&, error_code&) {}, report, ec);
        if (saved)
            CHECK(info.position == n);
    }
}

TEST_CASE("object back end: a server that does not say the tags of what it stores is asked for them",
          "[snapshot][asio][threads]")
{
    test::http_object_server server;
    server.hide_tags();
    using http_backend = perdure::object_backend<test::plain_object_client>;
    auto const make = [&] {
        return http_backend(test::plain_object_client({.host = "127.0.0.1", .port = server.port()}));
    };
    error_code ec;
    {
        perdure::detail::snapshot_catalogue<http_backend> c(make(), {});
        for (std::uint64_t n = 1; n <= 3; ++n) {
            auto writer = c.begin(n, 1, 1, ec);
            REQUIRE(!ec);
            std::byte const content{1};
            writer->append({&content, 1}, ec);
            c.publish(*writer, ec);
            REQUIRE(!ec);
        }
    }
    perdure::detail::snapshot_catalogue<http_backend> again(make(), {});
    CHECK(again.ids(ec) == std::vector<std::uint64_t>{2, 3});
    CHECK(!ec);
}

TEST_CASE("object catalogue: any changed byte and any cut is refused", "[snapshot][core][format]")
{
    perdure::detail::object_catalogue c;
    c.revision = 5;
    c.owner = 7;
    c.next_id = 12;
    c.add({"snapshot-2", 9, 1000, 100, false});
    c.add({"snapshot-1", 8, 10, 100, true});
    c.pending.push_back({10, 3});
    auto const bytes = perdure::detail::encode_object_catalogue(c);
    error_code ec;
    CHECK(perdure::detail::decode_object_catalogue(bytes, ec) == c);
    CHECK(!ec);
    CHECK(c.find("snapshot-1")->parts() == 1);
    auto leased = c;
    leased.lease_seconds = 90;
    auto const newer = perdure::detail::encode_object_catalogue(leased);
    CHECK(perdure::detail::decode_object_catalogue(newer, ec) == leased);
    CHECK(perdure::load_little<std::uint64_t>(bytes.data() + 8) == 1); // Version 1.0.
    CHECK(perdure::load_little<std::uint64_t>(newer.data() + 8) == 0x5a'0001'0001);
    CHECK(c.find("snapshot-2")->parts() == 10);
    for (std::size_t n = 0; n != bytes.size(); ++n) {
        perdure::detail::decode_object_catalogue(std::span(bytes.data(), n), ec);
        CHECK(ec);
        auto other = bytes;
        other[n] ^= std::byte{0x10};
        perdure::detail::decode_object_catalogue(other, ec);
        CHECK(ec == perdure::condition::corruption);
        // With a right checksum too no field makes it read out of bounds.
        perdure::store_little(other.data() + other.size() - 4,
                              perdure::crc32c(std::span<std::byte const>(other).first(other.size() - 4)));
        perdure::detail::decode_object_catalogue(other, ec);
    }
}
