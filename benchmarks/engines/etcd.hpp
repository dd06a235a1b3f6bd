// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BENCHMARKS_ENGINES_ETCD_HPP
#define PERDURE_BENCHMARKS_ENGINES_ETCD_HPP

#include "../support/comparison.hpp"
#include "../support/measure.hpp"
#include "../support/summary.hpp"
#include <perdure/replicated/etcd.hpp>

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/beast/core/flat_buffer.hpp>
#include <boost/beast/http.hpp>

#include <chrono>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <string>
#include <vector>

namespace benchmark {

/// Changes a key by a text that is ready but for the revision, on a connection that is kept; blocking.
class bare_etcd_client {
public:
    /// `marked`: each change writes a second key, as ours do. Without it nobody could tell whether a request took effect whose answer was lost.
    bare_etcd_client(std::uint16_t port, bool marked)
        : socket_(io_),
          key_(marked ? "bWFya2Vk" : "YmFyZQ=="),
          mark_(marked ? R"(,{"request_put":{"key":"bWFyaw==","value":"MTIzNDU2Nzg5MDEyMzQ1Ng=="}})"
                       : "")
    {
        socket_.connect({boost::asio::ip::address_v4::loopback(), port});
        socket_.set_option(boost::asio::ip::tcp::no_delay(true));
    }
    void swap()
    {
        namespace http = boost::beast::http;
        http::request<http::string_body> request(http::verb::post, "/v3/kv/txn", 11);
        request.set(http::field::host, "127.0.0.1");
        request.body() = R"({"compare":[{"key":")" + key_ + R"(","target":"MOD","mod_revision":")" +
                         revision_ + R"("}],"success":[{"request_put":{"key":")" + key_ +
                         R"(","value":"dmFsdWU="}})" + mark_ + "]}";
        request.prepare_payload();
        http::write(socket_, request);
        http::response<http::string_body> response;
        http::read(socket_, buffer_, response);
        auto const& text = response.body();
        auto const at = text.find("\"revision\":\"") + 12;
        revision_ = text.substr(at, text.find('"', at) - at);
        if (text.find("\"succeeded\":true") == text.npos) {
            std::fprintf(stderr, "the bare request changed nothing: %s\n", text.c_str());
            std::exit(1);
        }
    }

private:
    boost::asio::io_context io_;
    boost::asio::ip::tcp::socket socket_;
    boost::beast::flat_buffer buffer_;
    std::string key_, mark_, revision_ = "0";
};

inline void measure_etcd(settings const& s, summary& totals, comparison& picture)
{
    std::string const what = "etcd: compare and swap, in times a bare request with such a mark";
    auto const* const script = std::getenv("PERDURE_ETCD");
    if (!script)
        return totals.not_run(what, "PERDURE_ETCD names no script");
    constexpr std::uint16_t port = 23710;
    auto const directory = std::filesystem::absolute("benchmark_etcd").string();
    std::filesystem::remove_all(directory);
    std::filesystem::create_directory(directory);
    auto const run = [&](std::string const& command) {
        auto const line = "cd '" + directory + "' && '" + script + "' " + command;
        return std::system(line.c_str());
    };
    if (run("start " + std::to_string(port)) != 0)
        return totals.not_run(what, "etcd did not start");

    {
        boost::asio::io_context io;
        perdure::etcd ours(io, {.members = {"127.0.0.1:" + std::to_string(port)}});
        bare_etcd_client bare(port, false), marked(port, true);
        std::uint64_t revision = 0;
        auto const swap = [&] {
            bool done = false;
            ours.async_compare_and_swap("ours", revision, "value", {},
                                        [&](perdure::error_code ec, std::uint64_t now) {
                                            if (ec || now == 0)
                                                std::exit(1);
                                            revision = now;
                                            done = true;
                                        });
            io.restart();
            run_until(io, [&] { return done; });
        };
        // In turns, one by one: the disk's moods hit both.
        std::vector<double> own, with_mark, without;
        auto const microseconds = [](auto const& f) {
            auto const from = std::chrono::steady_clock::now();
            f();
            return std::chrono::duration<double, std::micro>(std::chrono::steady_clock::now() -
                                                             from)
                .count();
        };
        for (int i = 0; i != (s.smoke ? 20 : 5000); ++i) {
            own.push_back(microseconds(swap));
            with_mark.push_back(microseconds([&] { marked.swap(); }));
            without.push_back(microseconds([&] { bare.swap(); }));
        }
        auto const one = median(own), peer = median(with_mark);
        print_row("etcd: one compare and swap; floor: a bare request without a mark", one, "us",
                  peer, "with a mark", median(without));
        picture.add("compare and swap in etcd", one / 1e3, median(without) / 1e3, "ms");
        totals.add(what, one / peer, "times");
    }
    run("stop");
    std::filesystem::remove_all(directory);
}

} // namespace benchmark

#endif
