// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "checking.hpp"
#include "support/s3_front.hpp"
#include <perdure/backup/backup.hpp>
#include <perdure/snapshot/s3.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>

#include <chrono>
#include <exception>

namespace inspect_check {

namespace {

namespace asio = boost::asio;

auto storage(test::http_object_server const& server, std::string const& prefix)
{
    return perdure::object_backend(
        perdure::s3_client({.endpoint = "http://127.0.0.1:" + server.port(),
                            .bucket = "b",
                            .access_key = "test",
                            .secret_key = "secret"}),
        {.prefix = prefix, .take_over = true});
}

// A state of `n` commands, backed up under a prefix. It takes a snapshot after each tenth.
void back_up(test::http_object_server const& server, std::string const& prefix, int n)
{
    asio::io_context io;
    perdure::durable_options o;
    o.directory = (root / ("for-s3-" + std::to_string(n))).string();
    perdure::durable<counter, int> state(io, o);
    perdure::backup copy(io, state, storage(server, prefix),
                         {.every = std::chrono::milliseconds(1)});
    auto const work = [&]() -> asio::awaitable<void> {
        co_await state.async_open();
        co_await copy.async_open();
        for (int i = 1; i <= n; ++i) {
            co_await state.async_execute(1);
            co_await copy.async_reach(state.applied());
            if (i % 10 == 0)
                co_await state.async_snapshot();
        }
        io.stop();
    };
    asio::co_spawn(io, work, [](std::exception_ptr const& e) { failures += e != nullptr; });
    io.run();
}

// Keeps the oldest snapshot, which looks sound by itself.
void lose_newest_objects(test::http_object_server const& server, std::string const& prefix)
{
    auto backend = storage(server, prefix);
    perdure::error_code ec;
    backend.open(ec);
    int snapshots = 0;
    for (auto const& o : backend.list(ec))
        if (!ec && (o.name.starts_with("log-") || (o.name.ends_with(".snap") && ++snapshots > 1)))
            backend.remove(o.name, ec);
    check(!ec && snapshots > 1, "the backup had several snapshots", {0, ec.message()});
}

} // namespace

void backups_in_s3()
{
    test::http_object_server server((test::s3_front()));
    auto const restore = [&](std::string const& url) {
        fs::remove_all(root / "from-s3");
        return inspect("restore " + url + " from-s3 --json",
                       "AWS_ENDPOINT_URL_S3=http://127.0.0.1:" + server.port() +
                           " AWS_REGION=us-east-1 AWS_ACCESS_KEY_ID=test "
                           "AWS_SECRET_ACCESS_KEY=secret AWS_SESSION_TOKEN=");
    };
    auto const restored = [&](std::string const& url) {
        auto const r = restore(url);
        return r.code == 0 ? std::to_string(value_in("from-s3")) : r.text;
    };
    auto const expect_of = [&](std::string const& url, std::string const& value) {
        auto const found = restored(url);
        check(found == value, url + " is found", {0, found});
    };
    back_up(server, "orders", 3);
    back_up(server, "sales/", 4);
    back_up(server, "a b/c-", 5);
    back_up(server, "", 6);
    expect_of("s3://b/orders", "3");
    expect_of("s3://b/sales", "4");
    expect_of("s3://b/sales/", "4");
    expect_of("'s3://b/a b/c-'", "5");
    expect_of("s3://b", "6");
    expect_of("s3://b --history 1 --position 2", "2");
    check(restored("s3://b --history 2").starts_with("perdure-inspect:"), "it has one history", {});
    for (std::string const url : {"s3://ann:sesame@b/orders", "s3://ann:open/sesame@b",
                                  "https://sesame@b/orders", "'s3://b/orders?token=sesame'"}) {
        auto const said = restored(url);
        check(said.find("has a password") != said.npos && said.find("sesame") == said.npos,
              "a password is refused, and not quoted", {});
    }
    check(restored("s3://b/none").find("No such file") != std::string::npos, "there is none", {});

    back_up(server, "orders/", 7);
    check(restored("s3://b/orders").find("s3://b/orderscatalogue and s3://b/orders/catalogue") !=
              std::string::npos,
          "of two backups none is chosen by chance", {});
    expect_of("s3://b/orderscatalogue", "3");
    expect_of("s3://b/orders/", "7");

    auto r = restore("s3://b/sales --position 9");
    check(r.code == 0 && r.says("the backup ends at 4"), "a position after the end is reported", r);
    r = restore("s3://b/sales --time 2200-01-01T00:00Z");
    check(r.code == 0 && r.says("ends before --time"), "a time after the end is reported", r);
    r = restore("s3://b/sales --position 4");
    check(r.code == 0 && !r.says("perdure-inspect:"), "the last position is in the backup", r);
    r = restore("s3://b/sales --time 2001-01-01T00:00Z");
    check(r.code != 0 && r.says("--history"), "an earlier history may have that time", r);
    back_up(server, "short/", 29);
    lose_newest_objects(server, "short/");
    r = restore("s3://b/short");
    check(r.code == 2 && r.says("has lost its newest objects"), "a lost end is corruption", r);
}

} // namespace inspect_check
