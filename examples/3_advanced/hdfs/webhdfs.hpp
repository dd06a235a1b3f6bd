// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* A client for the REST interface of HDFS, which has these traps:
 *
 * - An unfinished file looks complete. So write each attempt under its own name, check the length,
 *   and then rename it.
 * - A deletion that got no answer may arrive after its name was written again.
 * - A refused rename has status 200, unless you pass `renameoptions=NONE`.
 * - A namenode that restarts refuses requests for half a minute, and it sends clients to a dead
 *   datanode for ten minutes.
 */

#ifndef HDFS_WEBHDFS_HPP
#define HDFS_WEBHDFS_HPP

#include <perdure/error.hpp>

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/beast/core/flat_buffer.hpp>
#include <boost/beast/core/tcp_stream.hpp>
#include <boost/beast/http.hpp>
#include <boost/json.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

namespace hdfs {

namespace asio = boost::asio;
namespace beast = boost::beast;
namespace http = beast::http;
namespace json = boost::json;
using http::verb;
using perdure::error_code;

/// The namenode's address for HTTP, and how long to try.
struct server_options {
    std::string host{};
    std::string port = "9870";
    std::string user = "perdure";
    std::chrono::seconds silence{5}; ///< Then an attempt has failed.
    std::chrono::seconds patience{
        90}; ///< Then a call has: a namenode needs half a minute to come back, a dead datanode is known after some time.
};

/// Escapes a path or value for a URL (RFC 3986), except for slashes and commas.
inline std::string escaped(std::string_view text)
{
    constexpr std::string_view digits = "0123456789ABCDEF", as_they_are = "-._~/,";
    std::string all;
    for (char const c : text) {
        auto const byte = static_cast<unsigned char>(c);
        if ((c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
            as_they_are.find(c) != as_they_are.npos)
            all += c;
        else
            all += {'%', digits[byte >> 4], digits[byte & 15]};
    }
    return all;
}

/** The calls of WebHDFS that snapshots need. All of them block. A failed call is repeated, and
 * where it matters, it first checks whether the previous attempt took effect.
 */
class server {
public:
    server(server_options o) : options_(std::move(o)) {}

    struct file {
        std::string name;
        std::uint64_t size = 0;
    };

    /// Makes an idempotent call; the values in the query must be escaped. Returns the namenode's
    /// answer, or null if there is no such file.
    json::value ask(verb method, std::string const& path, std::string const& query, error_code& ec)
    {
        json::value said;
        again(ec, [&] {
            return status_is_final(call(method, url(path, query), {}, said, ec), said, ec);
        });
        return said;
    }

    std::vector<file> list(std::string const& path, error_code& ec)
    {
        std::vector<file> all;
        auto const said = ask(verb::get, path, "op=LISTSTATUS", ec);
        if (ec || said.is_null())
            return all;
        for (auto const& f : said.at("FileStatuses").at("FileStatus").as_array())
            all.push_back({json::value_to<std::string>(f.at("pathSuffix")),
                           f.at("length").to_number<std::uint64_t>()});
        return all;
    }

    /// Returns -1 if there is no such file.
    long length(std::string const& path, error_code& ec)
    {
        auto const said = ask(verb::get, path, "op=GETFILESTATUS", ec);
        return ec || said.is_null() ? -1 : said.at("FileStatus").at("length").to_number<long>();
    }

    /// Returns the name that the file got. A datanode that dies leaves a partial file that looks
    /// complete, so each attempt has its own name, and checks the length.
    template <class Name>
    std::string create(Name new_name, std::string_view content, error_code& ec)
    {
        std::string path;
        again(ec, [&] {
            path = new_name();
            json::value said;
            auto status = call(verb::put, url(path, "op=CREATE&overwrite=false&noredirect=true"),
                               {}, said, ec);
            if (ec || !said.is_object() || !said.as_object().contains("Location"))
                return is_refused(status, said, ec);
            auto const datanode = json::value_to<std::string>(said.at("Location"));
            status = call(verb::put, datanode, content, said, ec);
            if (ec || status != 201)
                return is_refused(status, said, ec);
            return length(path, ec) == static_cast<long>(content.size()) && !ec;
        });
        return path;
    }

    /// Returns the name that the directory got, or none after an error. Each attempt has its own,
    /// so a late one cannot bring back a deleted directory.
    template <class Name>
    std::string make_directory(Name new_name, error_code& ec)
    {
        std::string path;
        again(ec, [&] {
            json::value said;
            if (!path.empty()) // The last attempt may have taken the last name of a quota.
                if (!status_is_final(call(verb::delete_, url(path, "op=DELETE"), {}, said, ec),
                                     said, ec))
                    return false;
            path = new_name();
            ec = {};
            return status_is_final(call(verb::put, url(path, "op=MKDIRS"), {}, said, ec), said, ec);
        });
        return ec ? "" : path;
    }

    /// False if there is no source, or the target exists.
    bool move(std::string const& from, std::string const& to, error_code& ec)
    {
        auto const said =
            ask(verb::put, from, "op=RENAME&renameoptions=NONE&destination=" + escaped(to), ec);
        bool const refused = ec == boost::system::errc::file_exists;
        if (refused)
            ec = {};
        return !ec && !refused && !said.is_null();
    }

    /// The same for a file of this length, where an attempt may have taken effect although its answer was lost. @par Errors file_exists
    void rename(std::string const& from, std::string const& to, std::uint64_t size, error_code& ec)
    {
        if (move(from, to, ec) || ec)
            return;
        // Nobody else knows `from`.
        if (length(from, ec) >= 0 || length(to, ec) != static_cast<long>(size))
            ec = ec ? ec : make_error_code(boost::system::errc::file_exists);
    }

    void read(std::string const& path, std::uint64_t offset, std::span<std::byte> to,
              error_code& ec)
    {
        again(ec, [&] {
            json::value said;
            auto const query = "op=OPEN&noredirect=true&offset=" + std::to_string(offset) +
                               "&length=" + std::to_string(to.size());
            auto status = call(verb::get, url(path, query), {}, said, ec);
            if (ec || !said.is_object() || !said.as_object().contains("Location"))
                return is_refused(status, said, ec);
            std::string body;
            auto const datanode = json::value_to<std::string>(said.at("Location"));
            status = exchange(verb::get, datanode, {}, body, ec);
            if (ec || status != 200)
                return is_refused(status, said = parsed(body), ec);
            if (body.size() != to.size())
                return false; // A datanode that lacks a block sends what it has.
            std::ranges::copy(std::as_bytes(std::span(body)), to.begin());
            return true;
        });
    }

private:
    std::string url(std::string const& path, std::string const& query) const
    {
        return "http://" + options_.host + ':' + options_.port + "/webhdfs/v1" + escaped(path) +
               "?user.name=" + escaped(options_.user) + '&' + query;
    }

    /// Repeats `attempt` until it reports that it is done, or the timeout has passed.
    template <class Attempt>
    void again(error_code& ec, Attempt attempt)
    {
        auto const end = std::chrono::steady_clock::now() + options_.patience;
        while (ec = {}, !attempt()) {
            if (std::chrono::steady_clock::now() > end) {
                ec = ec ? ec : perdure::errc::timed_out;
                return;
            }
            std::this_thread::sleep_for(std::chrono::milliseconds(200));
        }
    }

    /// Whether another attempt would end otherwise; if not, what the answer means.
    static bool status_is_final(unsigned status, json::value& said, error_code& ec)
    {
        if (ec || status == 0)
            return false;
        std::string what;
        if (auto const* const o = said.if_object(); o && o->contains("RemoteException"))
            what = json::value_to<std::string>(o->at("RemoteException").at("exception"));
        if (what.empty() && status == 200)
            return true;
        if (what == "FileNotFoundException") {
            said = nullptr;
            return true;
        }
        if (what == "FileAlreadyExistsException")
            ec = make_error_code(boost::system::errc::file_exists);
        else if (status == 401 || what == "AccessControlException" || what == "SecurityException" ||
                 what == "InvalidToken" ||
                 (status == 403 && what.empty())) // of a gateway before the namenode
            ec = make_error_code(boost::system::errc::permission_denied);
        else if (what.ends_with("QuotaExceededException"))
            ec = make_error_code(boost::system::errc::no_space_on_device);
        else if (status >= 400 && status < 500 && status != 403 && status != 408 && status != 429)
            ec = make_error_code(boost::system::errc::invalid_argument);
        return ec
            .failed(); // Not of RetriableException, SafeModeException, StandbyException, and a datanode that is gone.
    }

    /// The same for an unexpected answer, where a missing file is an error too.
    static bool is_refused(unsigned status, json::value& said, error_code& ec)
    {
        if (!status_is_final(status == 200 ? 0 : status, said, ec))
            return false;
        if (!ec)
            ec = make_error_code(boost::system::errc::no_such_file_or_directory);
        return true;
    }

    /// Returns an empty object if the body is not JSON, such as a datanode's answer.
    static json::value parsed(std::string const& body)
    {
        error_code no_json;
        auto said = json::parse(body, no_json);
        return no_json ? json::object() : said;
    }

    unsigned call(verb method, std::string const& where, std::string_view content,
                  json::value& said, error_code& ec)
    {
        std::string body;
        auto const status = exchange(method, where, content, body, ec);
        said = parsed(body);
        return status;
    }

    /// Sends one request on a new connection. `where` is http://host:port/rest.
    unsigned exchange(verb method, std::string_view where, std::string_view content,
                      std::string& body, error_code& ec)
    {
        where.remove_prefix(where.find("//") + 2);
        auto const slash = where.find('/');
        auto const address = where.substr(0, slash);
        auto const colon = address.rfind(':');

        asio::io_context io;
        beast::tcp_stream stream(io);
        auto const wait = [&](auto begin) {
            stream.expires_after(options_.silence);
            begin([&](error_code result, auto const&...) { ec = result; });
            io.restart();
            io.run();
        };
        asio::ip::tcp::resolver resolver(io);
        auto const found =
            resolver.resolve(address.substr(0, colon), address.substr(colon + 1), ec);
        if (ec)
            return 0;
        wait([&](auto done) { stream.async_connect(found, done); });
        if (ec)
            return 0;
        http::request<http::span_body<char const>> asked{
            method, std::string(where.substr(slash)), 11,
            std::span<char const>(content.data(), content.size())};
        asked.set(http::field::host, address);
        asked.set(http::field::connection, "close");
        asked.set(http::field::content_type, "application/octet-stream");
        asked.prepare_payload();
        http::request_serializer<http::span_body<char const>> bytes(asked);
        while (!bytes.is_done() && !ec) // In parts, so that each has its time.
            wait([&](auto done) { http::async_write_some(stream, bytes, done); });
        beast::flat_buffer buffer;
        for (;;) {
            http::response_parser<http::string_body> answer;
            answer.body_limit(std::uint64_t{1} << 30);
            while (!answer.is_done() && !ec)
                wait([&](auto done) { http::async_read_some(stream, buffer, answer, done); });
            if (ec)
                return 0;
            // A datanode says 100 Continue although nobody asked.
            if (answer.get().result_int() >= 200) {
                body = std::move(answer.get().body());
                return answer.get().result_int();
            }
        }
    }

    server_options options_;
};

} // namespace hdfs

#endif
