// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "checking.hpp"
#include "support/s3_front.hpp"
#include <perdure/snapshot/s3.hpp>
#include <perdure/standby/backup.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>

#include <exception>

namespace inspect_check {

namespace {

namespace asio = boost::asio;

// A state of `n` commands, backed up under a prefix.
void back_up(test::http_object_server const& server, std::string const& prefix, int n)
{
    asio::io_context io;
    perdure::durable_options o;
    o.directory = (root / ("for-s3-" + std::to_string(n))).string();
    perdure::durable<counter, int> state(io, o);
    perdure::backup copy(
        io, state,
        perdure::object_backend(perdure::s3_client({.endpoint = "http://127.0.0.1:" + server.port(),
                                                    .bucket = "b",
                                                    .access_key = "test",
                                                    .secret_key = "secret"}),
                                {.prefix = prefix}));
    auto const work = [&]() -> asio::awaitable<void> {
        co_await state.async_open();
        co_await copy.async_open();
        for (int i = 0; i != n; ++i)
            co_await state.async_execute(1);
        co_await copy.async_reach(state.applied());
        io.stop();
    };
    asio::co_spawn(io, work, [](std::exception_ptr const& e) { failures += e != nullptr; });
    io.run();
}

} // namespace

void backups_in_s3()
{
    test::http_object_server server((test::s3_front()));
    auto const restored = [&](std::string const& url) {
        fs::remove_all(root / "from-s3");
        auto const r = inspect("restore " + url + " from-s3 --json",
                               "AWS_ENDPOINT_URL_S3=http://127.0.0.1:" + server.port() +
                                   " AWS_REGION=us-east-1 AWS_ACCESS_KEY_ID=test "
                                   "AWS_SECRET_ACCESS_KEY=secret AWS_SESSION_TOKEN=");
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
    check(restored("s3://b/none").find("No such file") != std::string::npos, "there is none", {});

    back_up(server, "orders/", 7);
    check(restored("s3://b/orders").find("s3://b/orderscatalogue and s3://b/orders/catalogue") !=
              std::string::npos,
          "of two backups none is chosen by chance", {});
    expect_of("s3://b/orderscatalogue", "3");
    expect_of("s3://b/orders/", "7");
}

} // namespace inspect_check
