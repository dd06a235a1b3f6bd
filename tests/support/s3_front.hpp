// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SUPPORT_S3_FRONT_HPP
#define PERDURE_TESTS_SUPPORT_S3_FRONT_HPP

#include "support/http_object_server.hpp"
#include <perdure/snapshot/detail/objects/s3_protocol.hpp>

#include <chrono>
#include <cstdio>
#include <functional>
#include <map>
#include <memory>
#include <string>

namespace test {

/// Makes an http_object_server one of S3, with the bucket "b" and the keys "test" and "secret": signatures, multipart uploads, marks.
class s3_front {
    using request = http_object_server::request;
    using response = http_object_server::response;
    using verb = boost::beast::http::verb;
    using status = boost::beast::http::status;

public:
    /// Uploads that are neither published nor dropped.
    std::size_t uploads() const { return state_->uploads.size(); }
    /// From now on the n-th upload that is to be published ends with an error behind the status 200.
    void fail_publishing(int n) { state_->fail_publishing = n; }

    response operator()(request const& r, std::function<response(request const&)> const& store)
    {
        if (!is_signed(r))
            return text(status::forbidden, "<Code>SignatureDoesNotMatch</Code>");
        std::string const target(r.target());
        auto const path = target.substr(0, target.find('?'));
        auto const query = target.substr(path.size());
        auto& uploads = state_->uploads;
        if (query == "?uploads=") {
            auto const id = "u/" + std::to_string(++state_->last) + "=";
            uploads[id] = {path, std::string(r[mark]), {}};
            return text(status::ok, "<UploadId>" + id + "</UploadId>");
        }
        if (query.starts_with("?prefix=")) {
            auto path_begin = "/b/" + query.substr(8, query.find('&') - 8);
            for (auto at = path_begin.find("%2F"); at != path_begin.npos;
                 at = path_begin.find("%2F"))
                path_begin.replace(at, 3, "/");
            std::string found;
            for (auto const& [id, u] : uploads)
                if (u.path.starts_with(path_begin))
                    found += "<UploadId>" + id + "</UploadId>";
            return text(status::ok, found);
        }
        if (auto const at = query.find("uploadId="); at != query.npos) {
            auto id = query.substr(at + 9);
            id.replace(id.find("%2F"), 3, "/").replace(id.find("%3D"), 3, "=");
            auto const found = uploads.find(id);
            if (found == uploads.end())
                return text(status::not_found, "<Code>NoSuchUpload</Code>");
            auto& u = found->second;
            if (r.method() == verb::put) {
                int number = 0;
                std::sscanf(query.c_str(), "?partNumber=%d", &number);
                u.parts[number] = r.body();
                auto answer = text(status::ok, "");
                answer.set("ETag", tag(r.body()));
                return answer;
            }
            if (r.method() == verb::delete_) {
                uploads.erase(found);
                return text(status::no_content, "");
            }
            return publish(r, found, store);
        }
        auto answer = store(r);
        if (r.method() == verb::get && state_->marks.contains(path))
            answer.set(mark, state_->marks[path]);
        return answer;
    }

private:
    struct upload {
        std::string path;
        std::string mark;
        std::map<int, std::string> parts;
    };
    struct everything {
        std::map<std::string, upload> uploads;
        std::map<std::string, std::string> marks; // of objects
        int last = 0;
        int fail_publishing = 0;
    };
    static constexpr char const* mark = "x-amz-meta-perdure";

    static response text(status s, std::string body)
    {
        response answer{s, 11};
        answer.body() = std::move(body);
        return answer;
    }
    static std::string tag(std::string const& bytes)
    {
        return '"' + std::to_string(std::hash<std::string>()(bytes)) + '"';
    }

    response publish(request const& r, std::map<std::string, upload>::iterator found,
                     std::function<response(request const&)> const& store)
    {
        request whole{verb::put, found->second.path, 11};
        std::string list;
        for (auto const& [n, part] : found->second.parts) {
            list += "<Part><PartNumber>" + std::to_string(n) + "</PartNumber><ETag>" + tag(part) +
                    "</ETag></Part>";
            whole.body() += part;
        }
        if (r.body() != "<CompleteMultipartUpload>" + list + "</CompleteMultipartUpload>")
            return text(status::bad_request, "<Code>InvalidPart</Code>");
        if (state_->fail_publishing != 0 && --state_->fail_publishing == 0)
            return text(status::ok, "  <Error><Code>InternalError</Code></Error>");
        whole.set("If-None-Match", r["If-None-Match"]);
        auto answer = store(whole);
        if (answer.result() != status::ok)
            return answer;
        state_->marks[found->second.path] = found->second.mark;
        state_->uploads.erase(found);
        return text(status::ok, "<ETag>" + std::string(answer["ETag"]) + "</ETag>");
    }

    // By what a client would have signed: the hash of the body and every header that is named.
    static bool is_signed(request const& r)
    {
        perdure::detail::s3_protocol p;
        p.region = "us-east-1";
        p.access_key = "test";
        p.secret_key = "secret";
        int year = 0;
        unsigned month = 0, day = 0, h = 0, m = 0, s = 0;
        std::sscanf(std::string(r["x-amz-date"]).c_str(), "%4d%2u%2uT%2u%2u%2u", &year, &month,
                    &day, &h, &m, &s);
        auto const time = std::chrono::sys_days(std::chrono::year(year) /
                                                std::chrono::month(month) / std::chrono::day(day)) +
                          std::chrono::hours(h) + std::chrono::minutes(m) + std::chrono::seconds(s);
        boost::beast::http::fields headers(r);
        headers.erase("Authorization");
        headers.erase("x-amz-content-sha256"); // Of the body that came.
        p.sign(boost::beast::http::to_string(r.method()), r.target(),
               std::as_bytes(std::span(r.body())), headers, time);
        return headers["Authorization"] == r["Authorization"];
    }

    std::shared_ptr<everything> state_ = std::make_shared<everything>();
};

} // namespace test

#endif
