// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// What examples/3_advanced/hdfs makes of a namenode's answers.

#include "examples/3_advanced/hdfs/webhdfs.hpp"

#include "examples/3_advanced/hdfs/hdfs_backend.hpp"
#include "support/catch.hpp"
#include "support/scripted_http_server.hpp"

#include <array>
#include <string>
#include <vector>

using perdure::error_code;
namespace errc = boost::system::errc;

namespace {

test::reply answer(std::string const& status, std::string const& body)
{
    return {"HTTP/1.1 " + status + "\r\nContent-Length: " + std::to_string(body.size()) +
                "\r\nConnection: close\r\n\r\n" + body,
            test::reply::close};
}
test::reply exception(std::string const& status, std::string const& name)
{
    return answer(status, R"({"RemoteException":{"exception":")" + name + R"(","message":"x"}})");
}

hdfs::server server_at(test::scripted_http_server const& s)
{
    return hdfs::server({.host = "127.0.0.1",
                         .port = s.port(),
                         .silence = std::chrono::minutes(5),
                         .patience = std::chrono::minutes(5)});
}

} // namespace

TEST_CASE("webhdfs: an answer that stays ends a call, and others are asked for again",
          "[snapshot][asio]")
{
    struct row {
        test::reply first;
        errc::errc_t expected; // success: the second answer counts
    };
    for (auto const& r : std::vector<row>{
             {answer("401 Authentication required", "<html/>"), errc::permission_denied},
             {answer("403 Forbidden", "<html/>"), errc::permission_denied},
             {exception("403 Forbidden", "AccessControlException"), errc::permission_denied},
             {exception("403 Forbidden", "DSQuotaExceededException"), errc::no_space_on_device},
             {exception("400 Bad Request", "IllegalArgumentException"), errc::invalid_argument},
             {exception("400 Bad Request", "UnsupportedOperationException"),
              errc::invalid_argument},
             {answer("404 Not Found", "there is no WebHDFS"), errc::invalid_argument},
             {exception("403 Forbidden", "SafeModeException"), errc::success},
             {exception("403 Forbidden", "StandbyException"), errc::success},
             {answer("503 Service Unavailable", ""), errc::success},
         }) {
        CAPTURE(r.first.bytes);
        test::scripted_http_server namenode({r.first, answer("200 OK", R"({"boolean":true})")});
        error_code ec;
        server_at(namenode).ask(hdfs::verb::post, "/a", "op=CONCAT&sources=/b", ec);
        CHECK(ec == r.expected);
        CHECK(namenode.requests().size() == (r.expected == errc::success ? 2 : 1));
    }
}

TEST_CASE("webhdfs: reading a file that is gone is an error", "[snapshot][asio]")
{
    test::scripted_http_server namenode({exception("404 Not Found", "FileNotFoundException")});
    std::array<std::byte, 4> bytes{};
    error_code ec;
    server_at(namenode).read("/a", 0, bytes, ec);
    CHECK(ec == errc::no_such_file_or_directory);
}

TEST_CASE("webhdfs: names are escaped in paths and in the query", "[snapshot][asio]")
{
    test::scripted_http_server namenode(
        {answer("200 OK", R"({"boolean":true})"), answer("200 OK", R"({"boolean":true})")});
    error_code ec;
    CHECK(server_at(namenode).move("/my snapshots/50%", "/a&b=c#\u00e4", ec));
    CHECK(namenode.requests().front().starts_with(
        "PUT /webhdfs/v1/my%20snapshots/50%25?user.name=perdure&op=RENAME&renameoptions=NONE"
        "&destination=/a%26b%3Dc%23%C3%A4 HTTP/1.1\r\n"));
}

TEST_CASE("webhdfs: a slow opener's empty directory does not hide the snapshots",
          "[snapshot][asio]")
{
    // While the slow one paused, another owner made held-1, filled it, and renamed it to free-1.
    auto const done = answer("200 OK", R"({"boolean":true})");
    auto const both = answer("200 OK", R"({"FileStatuses":{"FileStatus":[
        {"pathSuffix":"free-1","length":0},{"pathSuffix":"held-1","length":0}]}})");
    auto const empty = answer("200 OK", R"({"FileStatuses":{"FileStatus":[]}})");
    test::scripted_http_server namenode({empty, done, done, both, both, done});
    error_code ec;
    hdfs::backend(server_at(namenode), "/a").open(ec);
    REQUIRE(ec == perdure::errc::locked);

    hdfs::backend(server_at(namenode), "/a", true).open(ec);
    CHECK(namenode.requests().at(5).starts_with(
        "PUT /webhdfs/v1/a/free-1?user.name=perdure&op=RENAME&renameoptions=NONE"
        "&destination=/a/held-2 "));
}

TEST_CASE("webhdfs: no late request of a removal can hit a new file", "[snapshot][asio]")
{
    auto const done = answer("200 OK", R"({"boolean":true})");
    auto const busy = answer("503 Service Unavailable", "");
    auto const refused = exception("403 Forbidden", "AccessControlException");
    auto const listing = [](std::string const& name) {
        return answer("200 OK", R"({"FileStatuses":{"FileStatus":[{"length":0,"pathSuffix":")" +
                                    name + R"("}]}})");
    };
    test::scripted_http_server datanode({answer("201 Created", ""), answer("201 Created", "")});
    auto const go_there =
        answer("200 OK", R"({"Location":"http://127.0.0.1:)" + datanode.port() + R"(/"})");
    auto const empty_file = answer("200 OK", R"({"FileStatus":{"length":0}})");

    std::vector<test::reply> script;
    std::vector<std::string> expected;
    auto const expect = [&](std::string const& path, std::string const& operation,
                            test::reply const& reply) {
        expected.push_back("/webhdfs/v1/a" + path + "?user.name=perdure&op=" + operation);
        script.push_back(reply);
    };
    std::string const rename = "RENAME&renameoptions=NONE&destination=/a/held-2";
    std::string const delete_all = "DELETE&recursive=true";
    std::string const create = "CREATE&overwrite=false&noredirect=true";
    // A leftover that cannot be deleted does not stop the opening.
    expect("", "LISTSTATUS", listing("free-1"));
    expect("/free-1", rename, done);
    expect("", "LISTSTATUS", listing("held-2"));
    expect("/held-2", "LISTSTATUS", listing(".tmp-1-1"));
    expect("/held-2/.tmp-1-1", delete_all, refused);
    // An upload prepares the next removal, whose RENAME fails.
    expect("/held-2/.tmp-2-1", "MKDIRS", busy);
    expect("/held-2/.tmp-2-1", "DELETE", done);
    expect("/held-2/.tmp-2-2", "MKDIRS", done);
    expect("/held-2/x", rename + "/.tmp-2-2/removed", refused);
    // Another name does not wait for that removal.
    expect("/held-2/.tmp-2-3", create, go_there);
    expect("/held-2/.tmp-2-3", "GETFILESTATUS", empty_file);
    expect("/held-2/y.corrupt", "GETFILESTATUS", refused);
    // Each upload tries to finish it, and one of the same name must.
    expect("/held-2/.tmp-2-2", delete_all, refused);
    expect("/held-2/.tmp-2-4", create, go_there);
    expect("/held-2/.tmp-2-4", "GETFILESTATUS", empty_file);
    expect("/held-2/.tmp-2-2", delete_all, refused);
    // The next removal finishes it first.
    expect("/held-2/.tmp-2-2", delete_all, done);
    expect("/held-2/.tmp-2-5", "MKDIRS", done);
    expect("/held-2/x", rename + "/.tmp-2-5/removed", done);
    expect("/held-2/.tmp-2-5", delete_all, done);
    script.push_back(done); // For the close.

    test::scripted_http_server namenode(script);
    hdfs::backend b(server_at(namenode), "/a");
    error_code ec;
    b.open(ec);
    REQUIRE(!ec);
    auto other = b.create("y", ec);
    b.remove("x", ec);
    REQUIRE(ec == errc::permission_denied);
    other.commit(ec);
    b.create("x", ec).commit(ec);
    REQUIRE(ec == errc::permission_denied);
    b.remove("x", ec);
    CHECK(!ec);

    std::vector<std::string> sent;
    for (auto const& r : namenode.requests()) {
        auto const target = r.find('/');
        sent.push_back(r.substr(target, r.find(" HTTP/") - target));
    }
    CHECK(sent == expected);
}
