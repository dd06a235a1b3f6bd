// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* Keeps accounts in a bucket of S3, or of a compatible service.
 *
 *     export AWS_ENDPOINT_URL=https://s3.example.org AWS_REGION=us-east-1 AWS_ACCESS_KEY_ID=... AWS_SECRET_ACCESS_KEY=...
 *     snapshot_s3 BUCKET
 */

#include <perdure/snapshot/s3.hpp>

#include <boost/asio/io_context.hpp>
#include <boost/serialization/map.hpp>
#include <boost/system/system_error.hpp>

#include <exception>
#include <iostream>
#include <map>
#include <string>

int main(int argc, char** argv)
try {
    auto options = perdure::s3_options_from_environment();
    options.bucket = argc > 1 ? argv[1] : "";
    options.on_failure = [](std::string_view line) { std::cerr << line << '\n'; };

    boost::asio::io_context io;
    perdure::snapshot_store store(
        io, perdure::object_backend(perdure::s3_client(options), {.prefix = "accounts/"}),
        {.type = "accounts"});

    using accounts = std::map<std::string, int>;
    auto state = store.load_newest<accounts>().value.value_or(accounts());
    state["Ada"] += 100;
    store.async_save(state, [&](perdure::error_code ec, perdure::snapshot_info const& info) {
        if (ec)
            throw boost::system::system_error(ec, "not saved");
        std::cout << "Ada has " << state["Ada"] << ", saved as " << info << '\n';
    });
    io.run();
} catch (std::exception const& e) {
    std::cerr << e.what() << '\n';
    return 1;
}
