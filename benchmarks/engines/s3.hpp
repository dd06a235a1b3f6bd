// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BENCHMARKS_ENGINES_S3_HPP
#define PERDURE_BENCHMARKS_ENGINES_S3_HPP

/* 1 GiB of numbers, saved as a snapshot, read back and verified, and loaded. The bare client stores the same bytes from memory, in
 * pieces of the same size with the same signatures, and reads them into memory with the checksums that a snapshot has. They take
 * turns; the medians are printed.
 */

#include "../support/comparison.hpp"
#include "../support/measure.hpp"
#include "../support/summary.hpp"
#include <perdure/bytes/crc32c.hpp>
#include <perdure/bytes/hash.hpp>
#include <perdure/detail/page_array.hpp>
#include <perdure/snapshot/s3.hpp>

#include <boost/asio/connect.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/beast/core/flat_buffer.hpp>
#include <boost/beast/http.hpp>

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <span>
#include <string>
#include <unistd.h>
#include <vector>

namespace benchmark {

namespace s3 {

namespace asio = boost::asio;
namespace http = boost::beast::http;

using numbers = std::vector<std::uint64_t>;
struct state {
    numbers values;
    auto slices() const { return perdure::sequence_slices(values); }
    void load_slices(perdure::portable_iarchive& ar) { perdure::load_slices_of(ar, values); }
};
constexpr std::size_t piece = std::size_t{16} << 20;

inline double timed(auto&& work)
{
    ::sync(); // What was written before is not its work.
    auto const begin = std::chrono::steady_clock::now();
    work();
    return std::chrono::duration<double>(std::chrono::steady_clock::now() - begin).count();
}

[[noreturn]] inline void fail(std::string const& what)
{
    std::fprintf(stderr, "%s\n", what.c_str());
    std::exit(1);
}

// Boost.Beast over one connection, and nothing else.
class bare_client {
public:
    explicit bare_client(std::string const& endpoint) : host_(endpoint.substr(7))
    {
        signer_.region = "us-east-1";
        signer_.access_key = "test";
        signer_.secret_key = "testtest";
    }

    void store(std::string const& key, std::span<std::byte const> bytes)
    {
        auto const begun = ask(http::verb::post, key + "?uploads=", {}).body();
        auto const at = begun.find("<UploadId>") + 10;
        auto const id = begun.substr(at, begun.find("</UploadId>") - at);
        std::string list;
        for (std::size_t n = 1; !bytes.empty(); ++n) {
            auto const some = bytes.first(std::min(piece, bytes.size()));
            auto const answer =
                ask(http::verb::put, key + "?partNumber=" + std::to_string(n) + "&uploadId=" + id,
                    some);
            list += "<Part><PartNumber>" + std::to_string(n) + "</PartNumber><ETag>" +
                    std::string(answer[http::field::etag]) + "</ETag></Part>";
            bytes = bytes.subspan(some.size());
        }
        list = "<CompleteMultipartUpload>" + list + "</CompleteMultipartUpload>";
        ask(http::verb::post, key + "?uploadId=" + id, std::as_bytes(std::span(list)));
    }

    // Fills `out`, a chunk at a time from one answer, each with the checksums of a snapshot's chunk.
    void load(std::string const& key, std::span<std::byte> out)
    {
        send(http::verb::get, key, {});
        http::response_parser<http::empty_body> parser;
        parser.body_limit(std::uint64_t(-1));
        http::read_header(socket_, buffer_, parser);
        keep_ = parser.keep_alive();
        if (parser.content_length().value_or(0) != out.size())
            fail("the bare client got something else");
        auto const before = asio::buffer_copy(asio::buffer(out.data(), out.size()), buffer_.data());
        buffer_.consume(before);
        std::size_t there = before;
        while (!out.empty()) {
            auto const chunk = out.first(std::min(out.size(), std::size_t{1} << 20));
            while (there != chunk.size()) // asio::read takes 64 KB at a time.
                there +=
                    socket_.read_some(asio::buffer(chunk.data() + there, chunk.size() - there));
            there = 0;
            keep(perdure::crc32c(chunk));
            keep(perdure::xxh3_128(chunk.data(), chunk.size()));
            out = out.subspan(chunk.size());
        }
    }

    void remove(std::string const& key) { ask(http::verb::delete_, key, {}); }

private:
    void send(http::verb method, std::string const& target, std::span<std::byte const> bytes)
    {
        if (!keep_) {
            auto const colon = host_.find(':');
            socket_ = asio::ip::tcp::socket(io_);
            asio::connect(socket_, asio::ip::tcp::resolver(io_).resolve(host_.substr(0, colon),
                                                                        host_.substr(colon + 1)));
            socket_.set_option(asio::ip::tcp::no_delay(true));
        }
        http::request<http::span_body<char const>> r{method, "/snapshots/" + target, 11};
        r.set(http::field::host, host_);
        r.body() = {reinterpret_cast<char const*>(bytes.data()), bytes.size()};
        r.prepare_payload();
        signer_.complete(http::to_string(method), r.target(), bytes, r);
        http::write(socket_, r);
    }
    http::response<http::string_body> ask(http::verb method, std::string const& target,
                                          std::span<std::byte const> bytes)
    {
        send(method, target, bytes);
        http::response<http::string_body> answer;
        http::read(socket_, buffer_, answer);
        keep_ = answer.keep_alive();
        if (answer.result_int() >= 300)
            fail("the bare client got " + std::to_string(answer.result_int()) + ' ' +
                 answer.body());
        return answer;
    }

    std::string host_;
    bool keep_ = false; // the connection
    asio::io_context io_;
    asio::ip::tcp::socket socket_{io_};
    boost::beast::flat_buffer buffer_;
    perdure::detail::s3_protocol signer_;
};

} // namespace s3

/// Needs PERDURE_S3: a server with the bucket "snapshots" and the keys "test" and "testtest".
inline void measure_s3(settings const& s, summary& totals, comparison& picture)
{
    using namespace s3;
    auto const* const endpoint = std::getenv("PERDURE_S3");
    if (endpoint == nullptr)
        return totals.not_run("S3", "PERDURE_S3 names no server");
    numbers value((s.smoke ? std::size_t{16} << 20 : std::size_t{1} << 30) / sizeof(std::uint64_t));
    for (std::size_t i = 0; i != value.size(); ++i)
        value[i] = i * 0x9e3779b97f4a7c15;
    auto const bytes = std::as_bytes(std::span(value));

    std::vector<double> save, read, load, bare_store, bare_read, bare_load;
    auto const ours = [&] {
        asio::io_context io;
        perdure::snapshot_store store(
            io, perdure::object_backend(perdure::s3_client({.endpoint = endpoint,
                                                            .bucket = "snapshots",
                                                            .access_key = "test",
                                                            .secret_key = "testtest"}),
                                        {.prefix = "benchmark/", .part_bytes = piece}));
        save.push_back(timed([&] {
            store.async_save_in_slices(perdure::sequence_slices(value), 0, {},
                                       [](perdure::error_code ec, perdure::snapshot_info const&) {
                                           if (ec)
                                               fail("not saved: " + ec.message());
                                       });
            io.run();
        }));
        read.push_back(timed([&] {
            perdure::error_code ec;
            auto const content = store.read(store.ids(ec).back(), ec);
            if (ec)
                fail("not read: " + ec.message());
        }));
        load.push_back(timed([&] {
            perdure::error_code ec;
            if (store.load_newest<state>(ec, perdure::slices_codec()).value->values.size() !=
                value.size())
                fail("another state was loaded");
        }));
    };
    auto const theirs = [&] {
        bare_client bare(endpoint);
        bare_store.push_back(timed([&] { bare.store("bare", bytes); }));
        bare_read.push_back(timed([&] {
            perdure::detail::page_array<std::byte> content(bytes.size()); // As snapshots use it.
            bare.load("bare", {content.data(), content.size()});
        }));
        bare_load.push_back(timed([&] {
            numbers loaded(value.size());
            bare.load("bare", std::as_writable_bytes(std::span(loaded)));
            if (loaded.back() != value.back())
                fail("the bare client loaded something else");
        }));
        bare.remove("bare");
    };
    for (int turn = 0; turn != (s.smoke ? 1 : 5); ++turn) {
        // Memory that the other one has used before is there sooner.
        if (turn % 2 == 0)
            ours(), theirs();
        else
            theirs(), ours();
        std::fprintf(stderr,
                     "turn %d: save %.2f s, read %.2f, load %.2f; bare client: %.2f, %.2f, %.2f\n",
                     turn + 1, save.back(), read.back(), load.back(), bare_store.back(),
                     bare_read.back(), bare_load.back());
    }
    print_row("S3: save 1 GiB", median(save), "s", median(bare_store), "bare client");
    print_row("S3: read and verify 1 GiB", median(read), "s", median(bare_read), "bare client");
    print_row("S3: load 1 GiB into a new vector", median(load), "s", median(bare_load),
              "bare client");
    picture.add("1 GiB to S3", median(save), median(bare_store), "s");
    picture.add("1 GiB from S3", median(read), median(bare_read), "s");
    totals.add("S3: speed of a save, of a bare client's", median(bare_store) / median(save), "");
    totals.add("S3: speed of reading one, of a bare client's", median(bare_read) / median(read),
               "");
}

} // namespace benchmark

#endif
