// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The tools work on a whole cluster: on the prefix of its backup, and on a node's directory.

#include "sharded/local_nodes.hpp"
#include "support/http_object_server.hpp"
#include "support/s3_front.hpp"
#include "support/temporary_directory.hpp"
#include <perdure/sharded/backup.hpp>
#include <perdure/snapshot/directory_backend.hpp>
#include <perdure/snapshot/s3.hpp>
#include <perdure/wal/aes_gcm.hpp>

#include <boost/asio/io_context.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <memory>
#include <sstream>
#include <string>
#include <sys/wait.h>
#include <tuple>
#include <vector>

namespace {

namespace fs = std::filesystem;
using Catch::Contains, Catch::EndsWith;
using perdure::member_id;

struct shard_total {
    long value = 0;
    long apply(long by) { return value += by; }
    long get() const { return value; }
    void serialize(auto& archive, unsigned) { archive& value; }
    static constexpr bool exactly_once = true;
    static constexpr std::tuple queries{&shard_total::get};
};
using cluster = sharded_tests::local_nodes<shard_total, long>;

/// What a tool prints, followed by its exit code.
std::string run(std::string const& tool, std::string const& arguments)
{
    temporary_directory const files;
    std::string const output = files / "output";
    // NOLINTNEXTLINE(bugprone-command-processor,cert-env33-c): as an operator does.
    int const status = std::system((tool + ' ' + arguments + " > " + output + " 2>&1").c_str());
    std::ostringstream text;
    text << std::ifstream(output).rdbuf();
    return text.str() + "exit " + std::to_string(WEXITSTATUS(status));
}
std::string ctl(std::string const& arguments)
{
    return run(PERDURE_CTL, arguments);
}
void expect(std::string const& got, int code, std::string const& text)
{
    CHECK_THAT(got, EndsWith("exit " + std::to_string(code)) && Contains(text));
}

void add_to_all(cluster& nodes)
{
    for (std::uint32_t n = 0; n != nodes.options.shards; ++n)
        REQUIRE(
            !nodes.run<long>(nodes[1].async_execute(perdure::shard_key::of_shard(n), 1L)).first);
}

/// Backs up one unit in each of four shards.
void back_up(auto const& storage, std::string const& place, char const* separator = "/")
{
    boost::asio::io_context io;
    cluster nodes(io, 1);
    nodes.start(1);
    add_to_all(nodes);
    perdure::sharded_backup const copy(io, nodes[1], storage);
    nodes.await([&] {
        return std::ranges::count_if(copy.status(), [](auto const& s) {
                   return s.second.last != 0 && s.second.age.count() == 0;
               }) == 4;
    });
    for (int attempt = 0; attempt != 100 && !ctl("times " + place).contains("All shards");
         ++attempt)
        io.run_for(std::chrono::milliseconds(500));
    expect(ctl("verify " + place), 0, "is sound, and has 4 shards");

    // Only the node's journal gets the next command.
    auto const before = copy.status().at(2).last;
    io.run_for(std::chrono::milliseconds(1100));
    REQUIRE(!nodes.run<long>(nodes[1].async_execute(perdure::shard_key::of_shard(2), 0L)).first);
    nodes.await([&] { return copy.status().at(2).last > before; });
    auto const last = std::to_string(copy.status().at(2).last);
    expect(ctl("times " + place), 0, " to " + last + ", times");
    expect(ctl("verify " + place), 0,
           "shard-2-of-4/ is sound, and gives the state up to entry " + last);
    expect(ctl("verify " + place + separator + "shard-2-of-4"), 0,
           "gives the state up to entry " + last);
    REQUIRE(!nodes.run(nodes[1].async_close()).first);
}

/// Restores three nodes with the tool, and returns their units.
long restore(std::string const& arguments, perdure::log_packing const& packing = {})
{
    boost::asio::io_context io;
    cluster nodes(io, 3);
    nodes.options.storage.log.packing = packing;
    nodes.options.copies = 2;
    nodes.options.nodes[0].zone = nodes.options.nodes[1].zone = "a";
    nodes.options.nodes[1].weight = 2.5;
    for (member_id id = 1; id <= 3; ++id) {
        auto const directory = nodes.directory(id).string();
        expect(ctl("restore " + arguments + ' ' + directory + " --copies 2 --node " +
                   std::to_string(id) + " --nodes 1:a,2:a:2.5,3"),
               0, id == 3 ? "2 of 4 shards" : "has the share of node");
        if (id == 3 && !packing.encryption)
            expect(run(PERDURE_INSPECT, "verify " + directory), 0, "shard-1");
        nodes.start(id);
    }
    long sum = 0;
    for (auto const& shard : nodes
                                 .run<std::vector<perdure::shard_result<long>>>(
                                     nodes[1].async_query_all(&shard_total::get))
                                 .second)
        sum += shard.value;
    return sum;
}

void flip(fs::path const& file, std::streamoff at)
{
    std::fstream f(file, std::ios::in | std::ios::out | std::ios::binary);
    auto const byte = f.seekg(at).get();
    f.seekp(at).put(static_cast<char>(~byte));
}

} // namespace

TEST_CASE("tools: a cluster's backup in S3")
{
    test::http_object_server server((test::s3_front()));
    ::setenv("AWS_ENDPOINT_URL_S3", ("http://127.0.0.1:" + server.port()).c_str(), 1);
    ::setenv("AWS_REGION", "us-east-1", 1);
    ::setenv("AWS_ACCESS_KEY_ID", "test", 1);
    ::setenv("AWS_SECRET_ACCESS_KEY", "secret", 1);
    auto s3 = perdure::s3_options_from_environment();
    s3.bucket = "b";
    std::string const prefix = GENERATE("meters/", "meters");
    back_up(
        [s3, prefix](std::string const& name) {
            return perdure::object_backend(perdure::s3_client(s3),
                                           {.prefix = prefix + name, .take_over = true});
        },
        "s3://b/meters", prefix.ends_with('/') ? "/" : "");
    CHECK(restore("s3://b/meters") == 4);
    expect(ctl("verify s3://b/other"), 1, "has no backup");
}

TEST_CASE("tools: a cluster's backup in a directory, with its faults")
{
    temporary_directory const files;
    std::string const place = files / "backup", out = files / "out";
    back_up(
        [place](std::string const& name) {
            return perdure::directory_backend(perdure::posix_files<>(), place + '/' + name);
        },
        place);
    auto const restore_one = "restore " + place + ' ' + out + " --node 1 --nodes 1";
    auto const future = " --time 2200-01-01T00:00:00Z";
    expect(ctl("times " + place), 0, "shard 3, history 1: positions");
    expect(ctl("restore " + place + ' ' + out), 64, "--node 2 --nodes 1,2,3");
    expect(ctl(restore_one + "0"), 64, "check --node");
    expect(ctl(restore_one + ",x"), 64, "an id in --nodes");
    expect(ctl(restore_one + " --position 3"), 64, "use --time");
    expect(ctl("verify " + place + "/shard-0-of-4 --shards 4"), 64, "has no cluster");
    expect(ctl("verify " + place + future), 1, "shard 2 lags");
    expect(ctl("verify " + place + future + " --accept-lag"), 0, "shard 2 lags");
    expect(ctl(restore_one + future), 1, "shard 0, 1, 2, 3 has not reached");
    expect(run(PERDURE_INSPECT, "verify " + out), 3, "unfinished restore");
    expect(ctl(restore_one + future + " --accept-lag"), 0, "may lack commands");

    fs::rename(place + "/shard-3-of-4", files / "away");
    expect(ctl("verify " + place), 1, "shard-3-of-4/ is missing");
    expect(ctl("times " + place), 1, "no complete state of shard 3");
    expect(ctl(restore_one), 1, "shard-3-of-4");
    fs::rename(files / "away", place + "/shard-3-of-4");

    auto const shard = place + "/shard-2-of-4";
    expect(ctl("verify " + shard + future), 1, "it lags");
    for (auto const& entry : fs::directory_iterator(place))
        if (entry.path().filename().string().starts_with("node-"))
            fs::remove_all(entry);
    expect(ctl("restore " + shard + ' ' + out + "-2"), 1, "may lack commands");
    expect(ctl("verify " + shard + " --accept-lag"), 0, "may lack commands");

    fs::remove_all(place + "/cluster");
    expect(ctl("verify " + place), 1, "--shards");
    expect(ctl("verify --shards 4 " + place), 1, "with cluster/");
    expect(ctl("verify --shards 4 --accept-lag " + place), 0, "compare their times");
    expect(ctl("restore " + shard + ' ' + out + "-2"), 1, "with cluster/");
    expect(ctl("restore " + shard + ' ' + out + "-2 --accept-lag"), 0, "may lack the commands");
    CHECK(restore("--shards 4 --accept-lag " + place) == 4);

    for (auto const& object : fs::directory_iterator(place + "/shard-1-of-4"))
        if (object.path().filename().string().starts_with("log-"))
            flip(object, 60);
    CHECK_THAT(ctl("verify --shards 4 --accept-lag " + place),
               Contains("is damaged") && !EndsWith("exit 0"));
}

TEST_CASE("tools: an encrypted journal of a cluster that has died")
{
    temporary_directory const files;
    std::string const place = files / "backup", key = files / "key", out = files / "out";
    std::ofstream(key) << std::string(64, '0');
    perdure::log_packing packing;
    packing.encryption =
        std::make_shared<perdure::aes_gcm_encryption>(1, perdure::aes_gcm_encryption::key{});
    auto const with_keys = place + " --log-keys 1=" + key;
    {
        boost::asio::io_context io;
        cluster nodes(io, 1);
        nodes.options.storage.log.packing = packing;
        nodes.start(1);
        add_to_all(nodes);
        perdure::sharded_backup const copy(io, nodes[1], [place](std::string const& name) {
            return perdure::directory_backend(perdure::posix_files<>(), place + '/' + name);
        });
        auto const is_complete = [&] {
            return std::ranges::count_if(copy.status(), [](auto const& s) {
                       return s.second.last != 0 && s.second.age.count() == 0;
                   }) == 4;
        };
        nodes.await(is_complete);
        for (int attempt = 0; attempt != 100 && !ctl("times " + with_keys).contains("All shards");
             ++attempt)
            io.run_for(std::chrono::milliseconds(500));
        io.run_for(std::chrono::milliseconds(2100)); // The shards begin to hold their records.
        add_to_all(nodes);
        nodes.await(is_complete);
    }
    expect(ctl("times " + with_keys), 0, "All shards are complete");
    expect(ctl("verify " + with_keys), 0, "is sound, and has 4 shards");
    expect(ctl("restore " + place + ' ' + out + " --node 1 --nodes 1"), 1, "key");
    CHECK(restore(with_keys, packing) == 8);

    fs::remove_all(place + "/cluster"); // Only the journal had the second units.
    expect(ctl("restore " + with_keys + ' ' + out + " --shards 4 --node 1 --nodes 1"), 1,
           "with cluster/");
    CHECK(restore(with_keys + " --shards 4 --accept-lag", packing) == 4);
}

TEST_CASE("tools: a node's directory")
{
    boost::asio::io_context io;
    cluster nodes(io, 1);
    nodes.options.storage.snapshot_every_bytes = 200;
    nodes.options.consensus.bytes_kept = 100;
    nodes.start(1);
    auto const directory = nodes.directory(1);
    auto const verify = [&] { return run(PERDURE_INSPECT, "verify " + directory.string()); };
    for (int round = 0; round != 30; ++round)
        add_to_all(nodes);
    expect(verify(), 0, "shard-3");
    REQUIRE(!nodes.run(nodes[1].async_close()).first);
    expect(verify(), 0, "map-group");

    auto const snapshots = directory / "shard-2/snapshots";
    SECTION("a damaged snapshot")
    {
        for (auto const& file : fs::directory_iterator(snapshots))
            if (file.path().extension() == ".snap")
                flip(file, 40);
        expect(verify(), 2, "the fault is in " + (directory / "shard-2").string());
    }
    SECTION("lost snapshots")
    {
        fs::remove_all(snapshots);
        expect(verify(), 2, "no intact snapshot");
    }
    SECTION("a lost log")
    {
        fs::remove_all(directory / "shared-log");
        expect(verify(), 2, "lacks the records");
    }
}
