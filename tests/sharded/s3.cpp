// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The backups of a real node's shards share what they need to reach S3.

#include "local_nodes.hpp"
#include "support/http_object_server.hpp"
#include "support/s3_front.hpp"
#include "support/temporary_directory.hpp"
#include <perdure/sharded/backup.hpp>
#include <perdure/snapshot/s3.hpp>

#include <boost/asio/io_context.hpp>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <filesystem>
#include <fstream>
#include <string>
#include <thread>
#include <tuple>

namespace {

struct shard_counter {
    long value = 0;
    long apply(long by) { return value += by; }
    long get() const { return value; }
    void serialize(auto& archive, unsigned) { archive& value; }
    static constexpr bool exactly_once = true;
    static constexpr std::tuple queries{&shard_counter::get};
};

} // namespace

TEST_CASE("sharded: 32 backups use one set of keys and a few connections, and so does a restore")
{
    constexpr std::uint32_t shards = 32;
    std::atomic<int> connections = 0;
    test::http_object_server server(test::s3_front(), [&](auto& s, auto& socket) {
        ++connections;
        std::this_thread::sleep_for(
            std::chrono::milliseconds(50)); // The others want one meanwhile.
        s.serve(socket);
    });
    temporary_directory const files;
    std::string const keys = files / "keys", runs = files / "runs";
    std::ofstream(keys) << R"({"Version": 1, "AccessKeyId": "test", "SecretAccessKey": "secret"})";
    perdure::s3_options const s3{.endpoint = "http://127.0.0.1:" + server.port(),
                                 .bucket = "b",
                                 .timeout = std::chrono::seconds(60),
                                 .credential_process = "echo >> " + runs + "; cat " + keys};
    auto const storage = [s3](std::string const& name) {
        return perdure::object_backend(perdure::s3_client(s3), {.prefix = name, .take_over = true});
    };

    boost::asio::io_context io;
    sharded_tests::local_nodes<shard_counter, long> nodes(io, 1);
    nodes.options.shards = shards;
    nodes.start(1);
    for (std::uint32_t n = 0; n != shards; ++n)
        REQUIRE(
            !nodes.run<long>(nodes[1].async_execute(perdure::shard_key::of_shard(n), 1L)).first);
    {
        perdure::sharded_backup const copy(io, nodes[1], storage);
        nodes.await([&] {
            return std::ranges::count_if(copy.status(), [](auto const& s) {
                       return s.second.last != 0 && s.second.age.count() == 0;
                   }) == shards;
        });
        CHECK(std::filesystem::file_size(runs) <= 3); // One, and another in each minute.
        CHECK(connections <= 12); // Nine, unless a slow machine lets some expire.
        REQUIRE(!nodes.run(nodes[1].async_close()).first);
    }

    int const before = connections;
    auto options = nodes.options;
    options.self = 1;
    options.directory = files / "restored";
    CHECK(perdure::restore_shards(io, options, storage).share.size() == shards);
    CHECK(std::filesystem::file_size(runs) <= 6);
    CHECK(connections - before <= 3);
}
