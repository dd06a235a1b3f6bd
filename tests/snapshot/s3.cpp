// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "support/catch.hpp"
#include "support/depth.hpp"
#include "support/http_object_server.hpp"
#include "support/s3_front.hpp"
#include "support/scripted_http_server.hpp"
#include "support/temporary_directory.hpp"
#include <perdure/snapshot/conformance.hpp>
#include <perdure/snapshot/s3.hpp>

#include <boost/asio/io_context.hpp>
#include <boost/asio/ssl/context.hpp>
#include <boost/asio/ssl/stream.hpp>

#include <atomic>
#include <chrono>
#include <cstdio>
#include <fstream>
#include <functional>
#include <future>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/x509.h>
#include <sstream>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

namespace {

namespace asio = boost::asio;
using perdure::error_code;
using perdure::s3_client;
using perdure::s3_options;
using test::http_fault;

// Threads of Asio's own pool end later than OpenSSL would clean up, and could no longer give back what they have of it.
[[maybe_unused]] bool const openssl_stays =
    OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, nullptr) == 1;

// Objects of many small pieces, and snapshots of several objects.
struct small_client : s3_client {
    using s3_client::s3_client;
    static constexpr std::size_t piece_bytes_min = 1000;
    static constexpr std::size_t pieces_max = 3;
};
using backend = perdure::object_backend<small_client>;
using catalogue = perdure::detail::snapshot_catalogue<backend>;

s3_options options_for(test::http_object_server const& server)
{
    return {.endpoint = "http://127.0.0.1:" + server.port(),
            .bucket = "b",
            .access_key = "test",
            .secret_key = "secret",
            .timeout = std::chrono::seconds(1),
            .call_timeout = std::chrono::seconds(30)};
}

backend open(test::http_object_server const& server, bool take_over = false)
{
    return {small_client(options_for(server)),
            {.prefix = "of one/", .part_bytes = 1000, .take_over = take_over}};
}

error_code save(catalogue& c, std::uint64_t n, std::size_t size = 8000)
{
    error_code ec;
    auto writer = c.begin(n, 1, 1, ec);
    std::vector<std::byte> const content(size, static_cast<std::byte>(n));
    if (!ec)
        writer->append(content, ec);
    if (!ec)
        c.publish(*writer, ec);
    return ec;
}

// The position of the newest good one; 0 if there is none, or if a newer one is bad.
std::uint64_t load(catalogue& c)
{
    perdure::snapshot_report report;
    error_code ec;
    auto const info = c.load_newest(
        1, [](std::uint32_t) { return true; },
        [](perdure::detail::snapshot_content const&, error_code&) {}, report, ec);
    return ec || !report.passed.empty() ? 0 : info.position;
}

std::string refusal(s3_options const& o)
{
    try {
        s3_client client(o);
    } catch (std::exception const& e) {
        return e.what();
    }
    return "taken";
}

} // namespace

TEST_CASE("S3: the signature of Amazon's own example", "[snapshot][core]")
{
    perdure::detail::s3_protocol p;
    p.region = "us-east-1";
    p.access_key = "AKIAIOSFODNN7EXAMPLE";
    p.secret_key = "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY";
    perdure::detail::http::fields headers;
    headers.set("Range", "bytes=0-9");
    headers.set("Host", "examplebucket.s3.amazonaws.com");
    p.sign("GET", "/test.txt", {}, headers,
           std::chrono::sys_days(std::chrono::year(2013) / 5 / 24));
    CHECK(headers["Authorization"] ==
          "AWS4-HMAC-SHA256 Credential=AKIAIOSFODNN7EXAMPLE/20130524/us-east-1/s3/aws4_request,"
          "SignedHeaders=host;range;x-amz-content-sha256;x-amz-date,"
          "Signature=f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41");
}

TEST_CASE("S3: the back end conforms, and leaves no pieces", "[snapshot][asio][threads]")
{
    test::s3_front front;
    test::http_object_server server(front);
    auto const report = perdure::check_snapshot_backend([&] {
        return perdure::object_backend(s3_client(options_for(server)), {.prefix = "a+b c%/é="});
    });
    std::ostringstream text;
    text << report;
    CHECK(text.str() == std::to_string(report.checks) + " checks, 0 failed");
    CHECK(report.checks > 90);
    CHECK(server.objects() < 10);
    CHECK(front.uploads() == 0);
}

TEST_CASE("S3: whichever request meets a fault, what was acknowledged stays, nothing is there by "
          "halves, and nothing is left behind",
          "[snapshot][asio][threads]")
{
    // What went wrong with a fault at each of the first requests.
    auto const search = [](http_fault fault, std::uint64_t step) {
        std::string wrong;
        unsigned refused = 0;
        for (std::uint64_t at = 1; at <= 50; at += step * by_depth(1u, 3u, 7u)) {
            test::s3_front front;
            test::http_object_server server(front);
            auto const check = [&](bool ok, std::string const& what) {
                if (!ok)
                    wrong += "fault " + std::to_string(static_cast<int>(fault)) + " at request " +
                             std::to_string(at) + ": " + what + '\n';
            };
            std::uint64_t acknowledged = 0;
            {
                catalogue c(open(server), {});
                server.fail(at, fault);
                for (std::uint64_t n = 1; n <= 2; ++n)
                    if (!save(c, n))
                        acknowledged = n;
                    else
                        ++refused;
            }
            catalogue c(open(server, true), {});
            check(load(c) >= acknowledged,
                  "what was acknowledged is gone, or what is there is bad");
            for (std::uint64_t n = 3; n <= 5; ++n)
                check(!save(c, n), "the storage takes no more");
            check(load(c) == 5, "the newest one is not found");
            // Two generations of three objects, and the catalogue.
            check(server.objects() == 7, std::to_string(server.objects()) + " objects");
            check(front.uploads() == 0, std::to_string(front.uploads()) + " uploads are left");
        }
        if (refused != 0)
            wrong += std::to_string(refused) + " saves failed for a fault that passes: " +
                     std::to_string(static_cast<int>(fault)) + '\n';
        return wrong;
    };
    std::vector<std::future<std::string>> searches;
    for (auto const& [fault, step] : {std::pair(http_fault::lost_answer, 1),
                                      {http_fault::cut, 1},
                                      {http_fault::busy, 2},
                                      {http_fault::conflict, 2},
                                      {http_fault::silence, 7},
                                      {http_fault::slow_byte, 17}})
        searches.push_back(std::async(std::launch::async, search, fault, step));
    for (auto& s : searches) {
        auto const wrong = s.get();
        CAPTURE(wrong);
        CHECK(wrong.empty());
    }
}

TEST_CASE("S3: what the documents let a server say is understood", "[snapshot][asio][threads]")
{
    using test::reply;
    using call = std::function<std::string(s3_client&)>;
    auto const text = [](error_code ec, std::string const& result) {
        return (ec ? ec.message() : result) +
               (ec == perdure::condition::transient ? " (passes)" : "");
    };
    call const put = [&](s3_client& c) {
        error_code ec;
        auto const tag = c.put_new("k", std::vector<std::byte>(3), ec).tag;
        return text(ec, tag);
    };
    call const get = [&](s3_client& c) {
        error_code ec;
        std::string tag;
        c.get("k", tag, ec);
        return text(ec, tag);
    };
    call const publish = [&](s3_client& c) {
        error_code ec;
        auto pieces = c.begin_pieces("k", ec);
        if (!ec)
            c.put_piece(pieces, std::vector<std::byte>(3), ec);
        auto const tag = ec ? "" : c.publish_pieces(pieces, ec).tag;
        return text(ec, tag);
    };
    call const drop = [&](s3_client& c) {
        error_code ec;
        c.drop_pieces("a%20b/k", ec);
        return text(ec, "dropped");
    };
    auto const answer = [](std::string const& status, std::string const& body = {},
                           std::string const& headers = {}) {
        return "HTTP/1.1 " + status + "\r\n" + headers +
               "Content-Length: " + std::to_string(body.size()) + "\r\n\r\n" + body;
    };
    auto const error = [&](std::string const& status, std::string const& code,
                           std::string const& more = {}, std::string const& headers = {}) {
        return answer(
            status, "<?xml version=\"1.0\"?>\n<Error><Code>" + code + "</Code>" + more + "</Error>",
            headers);
    };
    auto const stored = answer("200 OK", {}, "ETag: \"2\"\r\n");
    auto const begun = answer("200 OK", "<UploadId>1</UploadId>");
    auto const published = answer("200 OK", "  <R><ETag>&quot;3&quot;</ETag></R>");
    auto const found = answer("206 Partial Content", "x", "ETag: \"3\"\r\n");
    auto const missing = error("404 Not Found", "NoSuchKey");
    std::string const blanks(150, ' ');
    struct {
        std::string name;
        call make;
        std::vector<reply> server; // What it says to each request; there must be as many.
        std::string result;        // Begins so.
        std::string asked{};       // What the last request contains.
        std::string told{};        // What on_failure gets, among other things.
    } const exchanges[] = {
        {"it has waited too long for bytes",
         put,
         {error("400 Bad Request", "RequestTimeout"), stored},
         "\"2\""},
        {"something changed bytes on the way",
         put,
         {error("400 Bad Request", "BadDigest"), stored},
         "\"2\""},
        {"too many requests",
         put,
         {error("400 Bad Request", "ThrottlingException"), stored},
         "\"2\""},
        {"a checksum, for Object Lock",
         put,
         {stored},
         "\"2\"",
         "Content-MD5: aT6a+E09/MceZA4AW9xeLg==\r\n"},
        {"keys that have ended",
         put,
         {error("400 Bad Request", "ExpiredToken")},
         "Permission denied"},
        {"another region",
         put,
         {error("400 Bad Request", "AuthorizationHeaderMalformed", "<Region>eu-central-1</Region>"),
          stored},
         "\"2\"",
         "/eu-central-1/s3/aws4_request"},
        {"another place",
         put,
         {error("301 Moved Permanently", "PermanentRedirect", "<Endpoint>b.example.org</Endpoint>",
                "x-amz-bucket-region: eu-west-1\r\n"),
          error("301 Moved Permanently", "PermanentRedirect", "<Endpoint>b.example.org</Endpoint>",
                "x-amz-bucket-region: eu-west-1\r\n")},
         "the object store answered 301",
         {},
         "'b.example.org', which s3_options.endpoint has to name"},
        {"another time",
         put,
         {error("403 Forbidden", "RequestTimeTooSkewed", {},
                "Date: Sun, 06 Nov 1994 08:49:37 GMT\r\n"),
          stored},
         "\"2\"",
         "x-amz-date: 19941106T08"},
        {"no right to list",
         get,
         {error("403 Forbidden", "AccessDenied")},
         "Permission denied",
         {},
         "s3:ListBucket"},
        {"an object of pieces", publish, {begun, stored, published, found}, "\"3\"", "bytes=0-0"},
        {"an object that appears after its confirmation",
         publish,
         {begun, stored, published, missing, error("403 Forbidden", "AccessDenied"), found},
         "\"3\""},
        {"another object than the confirmed one",
         publish,
         {begun, stored, published, answer("206 Partial Content", "x", "ETag: \"4\"\r\n")},
         "no answer came in time (passes)"},
        {"white space while it works",
         publish,
         {begun, stored, {answer("200 OK", blanks + "<ETag>\"3\"</ETag>"), reply::slowly}, found},
         "\"3\""},
        {"an error after the answer had begun",
         publish,
         {begun, stored, answer("200 OK", "  <Error><Code>InternalError</Code></Error>"), published,
          found},
         "\"3\""},
        {"a conflict, after which the pieces are lost",
         publish,
         {begun, stored, error("409 Conflict", "ConditionalRequestConflict"),
          error("403 Forbidden", "AccessDenied")},
         "the object store answered 409 Conflict (passes)"},
        {"pieces that are lost",
         publish,
         {begun, error("404 Not Found", "NoSuchUpload")},
         "the object store answered 409 Conflict (passes)"},
        {"it may be in its own way, and cannot be read",
         publish,
         {begun, stored, error("500 Internal Server Error", "InternalError"),
          error("412 Precondition Failed", "PreconditionFailed"),
          error("403 Forbidden", "AccessDenied")},
         "the object store answered 500"},
        {"pieces of a key with an escape",
         drop,
         {answer("200 OK")},
         "dropped",
         "?prefix=a%20b%2Fk&uploads="},
        {"a conflict that passes",
         publish,
         {begun, stored, error("409 Conflict", "OperationAborted"), published, found},
         "\"3\""},
    };
    for (auto const& e : exchanges) {
        CAPTURE(e.name);
        test::scripted_http_server server(e.server);
        std::string told;
        s3_client client({.endpoint = "http://127.0.0.1:" + server.port(),
                          .access_key = "test",
                          .secret_key = "secret",
                          .timeout = std::chrono::seconds(1),
                          .on_failure = [&](std::string_view line) { told += line; }});
        auto const result = e.make(client);
        CAPTURE(result, told);
        CHECK(result.starts_with(e.result));
        CHECK(told.find(e.told) != std::string::npos);
        auto const requests = server.requests();
        REQUIRE(requests.size() == e.server.size());
        CHECK(requests.back().find(e.asked) != std::string::npos);
    }
}

TEST_CASE("S3: keys may change while a program runs", "[snapshot][asio][threads]")
{
    std::string const stored = "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n";
    std::string const ended = "<Error><Code>ExpiredToken</Code></Error>";
    test::scripted_http_server server({stored,
                                       "HTTP/1.1 400 Bad Request\r\nContent-Length: " +
                                           std::to_string(ended.size()) + "\r\n\r\n" + ended,
                                       stored});
    int asked = 0;
    s3_options o{.endpoint = "http://127.0.0.1:" + server.port()};
    o.keys = [&]() -> perdure::s3_keys {
        if (++asked == 1)
            throw std::runtime_error("none yet");
        return {"key" + std::to_string(asked), "secret", asked == 2 ? "" : "token"};
    };
    std::string told;
    o.on_failure = [&](std::string_view line) { told += line; };
    s3_client client(o);
    error_code ec;
    client.put_new("k", {}, ec);
    CHECK(!ec);
    CHECK(told.find("s3_options.keys failed: none yet; asked again") != std::string::npos);
    client.put_new("k", {}, ec);
    CHECK(!ec);
    auto const requests = server.requests();
    REQUIRE(requests.size() == 3);
    CHECK(requests[0].find("Credential=key2/") != std::string::npos);
    CHECK(requests[2].find("Credential=key4/") != std::string::npos);
    CHECK(requests[2].find("x-amz-security-token: token\r\n") != std::string::npos);
}

TEST_CASE("S3: snapshots need no right to list the bucket", "[snapshot][asio][threads]")
{
    test::http_object_server server(
        [front = test::s3_front()](auto const& r, auto const& store) mutable {
            auto answer = front(r, store);
            if (r.method() == boost::beast::http::verb::get && answer.result_int() == 404)
                answer.result(403);
            return answer;
        });
    for (std::uint64_t n = 1; n <= 3; ++n) {
        catalogue c(open(server), {});
        CHECK(!save(c, n));
        CHECK(load(c) == n);
    }
}

TEST_CASE("S3: an error behind the status 200 is one", "[snapshot][asio][threads]")
{
    test::s3_front front;
    test::http_object_server server(front);
    catalogue c(open(server), {});
    front.fail_publishing(1);
    CHECK(!save(c, 1));
    CHECK(load(c) == 1);
}

TEST_CASE("S3: a snapshot is not saved if its confirmed object never appears",
          "[snapshot][asio][threads]")
{
    test::http_object_server server(
        [front = test::s3_front()](auto const& r, auto const& store) mutable {
            if (r.method() != boost::beast::http::verb::post ||
                std::string(r.target()).find("?uploadId=") == std::string::npos)
                return front(r, store);
            return test::http_object_server::response(boost::beast::http::status::ok, 11,
                                                      "<ETag>\"1\"</ETag>");
        });
    auto options = options_for(server);
    options.call_timeout = std::chrono::seconds(5);
    std::string told;
    options.on_failure = [&](std::string_view line) { told += line; };
    catalogue c(backend(small_client(options), {.part_bytes = 1000}), {});
    CHECK(save(c, 1) == perdure::condition::transient);
    CHECK(told.find("confirms the object, but does not return it") != std::string::npos);
}

TEST_CASE("S3: an object of a life before is not taken for its own", "[snapshot][asio][threads]")
{
    test::s3_front front;
    test::http_object_server server(front);
    error_code ec;
    {
        catalogue c(open(server), {});
        REQUIRE(!save(c, 1));
    }
    s3_client(options_for(server)).remove("of one/catalogue", ec); // By hand, to free the storage.
    catalogue c(open(server), {});
    REQUIRE(!save(c, 2));
    CHECK(load(c) == 2);
}

TEST_CASE("S3: another object under the key of an upload fails that save alone",
          "[snapshot][asio][threads]")
{
    test::s3_front front;
    test::http_object_server server(front);
    catalogue c(open(server), {});
    error_code ec;
    {
        auto writer = c.begin(1, 1, 1, ec);
        s3_client other(options_for(server));
        std::string tag;
        auto const bytes = other.get("of one/catalogue", tag, ec);
        auto const id = perdure::detail::decode_object_catalogue(bytes, ec).pending.at(0).id;
        REQUIRE(other.put_new("of one/part-" + std::to_string(id) + "-0", bytes, ec).stored);
        writer->append(std::vector<std::byte>(8000), ec);
        if (!ec)
            c.publish(*writer, ec);
        CHECK(ec == boost::system::errc::resource_unavailable_try_again);
    }
    CHECK(server.objects() == 1); // The catalogue.
    CHECK(!save(c, 2));
    CHECK(load(c) == 2);
}

TEST_CASE("S3: a store of snapshots", "[snapshot][asio][threads]")
{
    test::http_object_server server((test::s3_front()));
    std::vector<int> const value{1, 2, 3};
    for (int life = 1; life <= 2; ++life) {
        asio::io_context io;
        perdure::snapshot_store store(io, perdure::object_backend(s3_client(options_for(server))),
                                      {.trial_load = perdure::trial_load_of<std::vector<int>>()});
        for (int n = 0; n != 3; ++n)
            store.async_save(value,
                             [](error_code ec, perdure::snapshot_info const&) { CHECK(!ec); });
        io.run();
        CHECK(store.load_newest<std::vector<int>>().value == value);
        error_code ec;
        CHECK(store.ids(ec).size() == 2);
    }
}

TEST_CASE("S3: options of which no request can be made are refused", "[snapshot][core]")
{
    s3_options const good{
        .endpoint = "http://[::1]:9000/under/", .access_key = "a", .secret_key = "s"};
    CHECK(refusal(good) == "taken");
    auto o = good;
    o.endpoint = "localhost:9000";
    CHECK(refusal(o) == "s3_options.endpoint is 'localhost:9000'; it begins with https:// or "
                        "http://, and a host follows");
    o.endpoint = "https://:1";
    CHECK(refusal(o) == "s3_options.endpoint is 'https://:1' without a host");
    o = good;
    o.secret_key.clear();
    CHECK(refusal(o) == "s3_options.secret_key is empty");
    o.secret_key = "s\n"; // As a file may end.
    CHECK(refusal(o) == "s3_options.secret_key has a blank or a line break");
    o = good;
    o.endpoint = "https://localhost";
    o.authorities = "/none";
    CHECK(refusal(o).starts_with("s3_options.authorities is '/none': "));
}

TEST_CASE("S3: options from the environment", "[snapshot][core]")
{
    ::setenv("AWS_CONFIG_FILE", "/dev/null", 1);
    ::setenv("AWS_ENDPOINT_URL", "http://127.0.0.1:1", 1);
    ::setenv("AWS_SECRET_ACCESS_KEY", "s", 1);
    for (auto const* const name : {"AWS_ENDPOINT_URL_S3", "AWS_REGION", "AWS_DEFAULT_REGION"})
        ::unsetenv(name);
    auto o = perdure::s3_options_from_environment();
    CHECK(o.endpoint == "http://127.0.0.1:1");
    CHECK(o.secret_key == "s");
    CHECK(o.region == "us-east-1");
    ::setenv("AWS_ENDPOINT_URL_S3", "http://127.0.0.1:2", 1);
    ::setenv("AWS_DEFAULT_REGION", "eu-central-1", 1);
    ::setenv("AWS_REGION", "", 1); // As if it were not set.
    o = perdure::s3_options_from_environment();
    CHECK(o.endpoint == "http://127.0.0.1:2");
    CHECK(o.region == "eu-central-1");
    ::setenv("AWS_REGION", "eu-west-1", 1);
    CHECK(perdure::s3_options_from_environment().region == "eu-west-1");
}

TEST_CASE("S3: the credential_process of a profile signs requests", "[snapshot][asio][threads]")
{
    temporary_directory const files;
    std::string const config = files / "config", keys = files / "keys";
    std::ofstream(keys) << R"({"Version": 1, "AccessKeyId": "role", "More": {"AccessKeyId": ["}"]},
        "SecretAccessKey": "s", "SessionToken": "a\/b\u002Bc", "Expiration": null})";
    std::ofstream(config)
        << "[default]\r\ncredential_process = false\r\n[ profile  shop ] # ours\r\n"
        << "credential_process=cat " << keys << "\r\n[profile other]\ncredential_process = false";
    ::setenv("AWS_CONFIG_FILE", config.c_str(), 1);
    ::setenv("AWS_PROFILE", "shop", 1);
    ::unsetenv("AWS_ACCESS_KEY_ID");
    std::string signature, token;
    {
        test::http_object_server server([&](auto const& r, auto const& store) {
            signature = std::string(r["Authorization"]);
            token = std::string(r["x-amz-security-token"]);
            return store(r);
        });
        auto o = options_for(server);
        o.access_key.clear();
        o.credential_process = perdure::s3_options_from_environment().credential_process;
        error_code ec;
        s3_client(o).put_new("k", {}, ec);
        CHECK(!ec);
    }
    CHECK(signature.find("Credential=role/") != std::string::npos);
    CHECK(token == "a/b+c");
}

TEST_CASE("S3: keys of a credential_process are renewed before they expire", "[snapshot][core]")
{
    using namespace std::chrono;
    using Catch::Contains;
    using perdure::detail::credential_process;
    temporary_directory const files;
    std::string const file = files / "keys";
    auto const offer = [&](char const* key, char const* until) {
        std::ofstream(file) << R"({"Version":1,"SecretAccessKey":"s","AccessKeyId":")" << key
                            << R"(","Expiration":")" << until << "\"}";
    };
    sys_seconds const noon = sys_days(year(2027) / 1 / 1) + hours(12);
    credential_process process("cat " + file, seconds(60));
    offer("a", "2027-01-01T15:00:00.123+02:00");
    CHECK(process.at(noon).access_key == "a");
    offer("b", "2027-01-01T14:00:00Z");
    CHECK(process.at(noon + minutes(54)).access_key == "a");
    CHECK(process.at(noon + minutes(56)).access_key == "b");
    offer("c", "tomorrow");
    CHECK(process.at(noon + minutes(119)).access_key == "b");
    CHECK_THROWS_WITH(process.at(noon + minutes(120)), Contains("Expiration must be"));
    // Keys that never expire may be revoked, and clients share them.
    offer("d", "");
    CHECK(process.at(noon + hours(3)).access_key == "d");
    offer("e", "");
    process.on_new_client();
    CHECK(process.at(noon + hours(3) + seconds(59)).access_key == "d");
    CHECK(process.at(noon + hours(3) + seconds(60)).access_key == "e");
    offer("f", "");
    CHECK(process.at(noon + hours(4)).access_key == "e");
    for (auto const& [command, message] : {std::pair("exit 3", "exit code is 3"),
                                           {"echo {", "no JSON"},
                                           {"echo {}", "Version 1"},
                                           {"yes 2>&1", "64 KiB"}})
        CHECK_THROWS_WITH(credential_process(command, seconds(60)).at(noon), Contains(message));
    CHECK_THROWS_WITH(credential_process("sleep 100", seconds(0)).at(noon), Contains("not ended"));
}

TEST_CASE("S3: over TLS, only with a server whose certificate is right",
          "[snapshot][asio][threads]")
{
    temporary_directory const files;
    auto const certificate_file = files / "localhost.pem";
    auto const context = std::make_shared<asio::ssl::context>(asio::ssl::context::tls_server);
    {
        std::unique_ptr<EVP_PKEY, void (*)(EVP_PKEY*)> const key(EVP_EC_gen("P-256"),
                                                                 EVP_PKEY_free);
        std::unique_ptr<X509, void (*)(X509*)> const c(X509_new(), X509_free);
        X509_gmtime_adj(X509_getm_notBefore(c.get()), -60);
        X509_gmtime_adj(X509_getm_notAfter(c.get()), 3600);
        auto const call = [](X509_NAME* name, char const* text) {
            X509_NAME_add_entry_by_txt(name, "CN", MBSTRING_ASC,
                                       reinterpret_cast<unsigned char const*>(text), -1, -1, 0);
        };
        call(X509_get_subject_name(c.get()), "localhost");
        // As with an intermediate authority, the client does not know the trusted one's issuer.
        call(X509_get_issuer_name(c.get()), "company");
        X509_set_pubkey(c.get(), key.get());
        REQUIRE(X509_sign(c.get(), key.get(), EVP_sha256()) > 0);
        auto* const f = std::fopen(certificate_file.c_str(), "w");
        REQUIRE(f);
        REQUIRE(PEM_write_X509(f, c.get()) == 1);
        std::fclose(f);
        SSL_CTX_use_certificate(context->native_handle(), c.get());
        SSL_CTX_use_PrivateKey(context->native_handle(), key.get());
    }
    std::atomic<int> handshakes = 0;
    test::http_object_server server(
        test::s3_front(), [&](test::http_object_server& s, asio::ip::tcp::socket& socket) {
            ++handshakes;
            asio::ssl::stream<asio::ip::tcp::socket&> stream(socket, *context);
            error_code ec;
            stream.handshake(asio::ssl::stream_base::server, ec);
            if (!ec)
                s.serve(stream);
            socket.shutdown(asio::ip::tcp::socket::shutdown_both, ec);
        });
    auto const store_and_read = [&](std::string const& host, std::string authorities,
                                    bool verify = true) {
        auto o = options_for(server);
        o.endpoint = "https://" + host + ':' + server.port();
        o.authorities = std::move(authorities);
        o.verify_certificate = verify;
        s3_client client(o);
        error_code ec;
        std::vector<std::byte> const bytes(300'000, std::byte{7});
        client.put_new("k", bytes, ec);
        std::string tag;
        if (!ec && client.get("k", tag, ec) != bytes)
            return std::string("other bytes");
        client.remove("k", ec);
        return ec ? ec.message() : "done";
    };
    CHECK(store_and_read("localhost", certificate_file) == "done");
    CHECK(store_and_read("localhost", "").find("certificate verify failed") == 0);
    CHECK(store_and_read("127.0.0.1", certificate_file).find("certificate verify failed") == 0);
    CHECK(store_and_read("127.0.0.1", "", false) == "done");

    // Clients share a connection only if they trust alike.
    auto o = options_for(server);
    o.endpoint = "https://localhost:" + server.port();
    o.verify_certificate = false;
    s3_client careless(o);
    o.verify_certificate = true;
    o.authorities = certificate_file;
    s3_client trusting(o);
    error_code ec;
    for (auto* const client : {&careless, &trusting}) {
        client->remove("k", ec);
        CHECK(!ec);
    }
    int const before = handshakes;
    CHECK(store_and_read("localhost", certificate_file) == "done");
    CHECK(handshakes == before);
    CHECK(store_and_read("localhost", "").find("certificate verify failed") == 0);
    // A new client reads the file anew, and only its requests parse it.
    std::ofstream(certificate_file) << "-----BEGIN CERTIFICATE-----\n";
    o.call_timeout = std::chrono::seconds(1);
    s3_client(o).remove("k", ec);
    CHECK(ec == boost::system::errc::permission_denied);
}

TEST_CASE("s3: no message quotes the password of an endpoint", "[snapshot]")
{
    using Catch::Contains;
    for (auto const& [given, shown] :
         {std::pair("https://ann:sesame@127.0.0.1", "https://***@127.0.0.1"),
          {"http://ann:sesame@127.0.0.1:1/b", "http://***@127.0.0.1:1/b"},
          {"http://ann:se@sa:me@[::1]:1", "http://***@[::1]:1"},
          {"http://ann:12/sesame@127.0.0.1", "http://***@127.0.0.1"},
          {"http://ann:ses?ame@127.0.0.1", "http://***"},
          {"http://ann:ses#ame@127.0.0.1", "http://***"},
          {"http://sesame@", "http://***@"},
          {"ftp://ann:sesame@127.0.0.1", "ftp://***@127.0.0.1"},
          {"http:/ann:sesame@127.0.0.1", "***@127.0.0.1"},
          {"ann:ses://ame@127.0.0.1", "***@127.0.0.1"},
          {"http://127.0.0.1:1/?token=sesame", "http://127.0.0.1:1/?***"},
          {"http://127.0.0.1:1?token=ses@ame", "http://***"},
          {"http://a:b@127.0.0.1?token=sesame", "http://***@127.0.0.1?***"},
          {"127.0.0.1:1/b", "127.0.0.1:1/b"}})
        CHECK_THROWS_WITH(s3_client({.endpoint = given, .access_key = "a", .secret_key = "s"}),
                          Contains(std::string("s3_options.endpoint is '") + shown + "'; it "));
    CHECK_THROWS_WITH(s3_client({.endpoint = "http://127.0.0.1:1",
                                 .bucket = "ann:sesame@b",
                                 .access_key = "a",
                                 .secret_key = "s"}),
                      Contains("bucket is '***@b'"));
}
