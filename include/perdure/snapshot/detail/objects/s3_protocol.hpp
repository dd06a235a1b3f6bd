// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_OBJECTS_S3_PROTOCOL_HPP
#define PERDURE_SNAPSHOT_DETAIL_OBJECTS_S3_PROTOCOL_HPP

#include <perdure/snapshot/detail/objects/http_status.hpp>
#include <perdure/snapshot/detail/objects/http_text.hpp>
#include <perdure/snapshot/detail/objects/tls_connection.hpp>
#include <perdure/snapshot/detail/objects/tls_trust.hpp>
#include <perdure/world/detail/http_blocking.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <functional>
#include <map>
#include <memory>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure::detail {

inline std::string hex_of(std::string_view bytes)
{
    std::string text;
    for (unsigned char const c : bytes)
        text += {"0123456789abcdef"[c >> 4], "0123456789abcdef"[c & 15]};
    return text;
}
inline std::string hash_of(std::span<std::byte const> bytes, EVP_MD const* kind)
{
    std::array<unsigned char, EVP_MAX_MD_SIZE> hash;
    unsigned size = 0;
    if (EVP_Digest(bytes.data(), bytes.size(), hash.data(), &size, kind, nullptr) != 1)
        return {};
    return {hash.begin(), hash.begin() + size};
}
inline std::string sha256(std::span<std::byte const> bytes)
{
    return hash_of(bytes, EVP_sha256());
}
/* The digests of an upload's body: x-amz-content-sha256, followed by Content-MD5.
 *
 * Buckets with Object Lock want the second one. Some systems have no MD5; they store in other buckets.
 */
inline std::string digests_of(std::span<std::byte const> body)
{
    auto const md5 = hash_of(body, EVP_md5());
    std::array<unsigned char, 32> text{}; // Base64, and a zero.
    auto const size =
        EVP_EncodeBlock(text.data(), reinterpret_cast<unsigned char const*>(md5.data()),
                        static_cast<int>(md5.size()));
    return hex_of(sha256(body)) + std::string(text.begin(), text.begin() + size);
}
inline std::string hmac_sha256(std::string const& key, std::string const& text)
{
    std::array<unsigned char, EVP_MAX_MD_SIZE> hash;
    unsigned size = 0;
    HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()),
         reinterpret_cast<unsigned char const*>(text.data()), text.size(), hash.data(), &size);
    return {hash.begin(), hash.begin() + size};
}

// Escapes `text` for a signed URL. Only letters, digits, "-._~" and the characters in `also` stay.
inline std::string signed_escape(std::string_view text, std::string_view also = {})
{
    std::string result;
    for (char const c : text)
        if ((c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
            std::string_view("-._~").find(c) != std::string_view::npos ||
            also.find(c) != std::string_view::npos) {
            result += c;
        } else {
            auto const byte = static_cast<unsigned char>(c);
            result += {'%', "0123456789ABCDEF"[byte >> 4], "0123456789ABCDEF"[byte & 15]};
        }
    return result;
}

// Returns the text of every <name> element in an answer.
inline std::vector<std::string> texts_in(http_answer const& answer, std::string const& name)
{
    auto rest = body_of(answer);
    std::vector<std::string> found;
    auto const begin = '<' + name + '>';
    for (auto at = rest.find(begin); at != rest.npos; at = rest.find(begin)) {
        rest.remove_prefix(at + begin.size());
        auto& text = found.emplace_back(rest.substr(0, rest.find("</" + name + '>')));
        for (std::string_view const quote : {"&quot;", "&#34;"}) // Around tags.
            for (auto i = text.find(quote); i != text.npos; i = text.find(quote))
                text.replace(i, quote.size(), 1, '"');
    }
    return found;
}
inline std::string text_in(http_answer const& answer, std::string const& name)
{
    auto const all = texts_in(answer, name);
    return all.empty() ? std::string() : all.front();
}

/* The S3 protocol for an HTTP client. Requests carry a version 4 signature, which covers the hash
 * of the body. So the server rejects a request that was changed or truncated in transit, or that
 * lost its condition.
 *
 * Source: Amazon S3 API reference, "Authenticating Requests (AWS Signature Version 4)" and "Error responses".
 */
struct s3_protocol {
    std::string_view scheme = "https";
    std::string_view port = "443";
    std::shared_ptr<tls_trust> tls{}; // null: plain HTTP
    std::string region{};
    std::string access_key{};
    std::string secret_key{};
    std::string session_token{};
    // Refreshes the three keys above. Returns an error message, or an empty string on success.
    std::function<std::string(s3_protocol&)> renew{};
    std::chrono::seconds ahead{}; // The offset of the server's clock from the local one.

    static constexpr bool is_patient = true;

    blocking_http make_connection() const
    {
        if (!tls)
            return blocking_http();
        return blocking_http([trust = tls](any_stream below, std::string const& host) {
            return any_stream(std::make_unique<stream_adapter<tls_connection>>(
                tls_connection(std::move(below), trust->context(), host)));
        });
    }
    static std::string escaped(std::string const& path, std::string const& key)
    {
        return signed_escape(escaped_path(path + key), "/%");
    }

    std::string prepare()
    {
        if (tls && tls->context() == nullptr)
            return "not sent, because OpenSSL cannot read the authorities";
        return renew ? renew(*this) : std::string();
    }

    // An error's code is more precise than its status, which may even be 200 if the answer had
    // already begun.
    static unsigned status_of(http::verb method, http_answer const& answer)
    {
        struct meaning {
            std::string_view code;
            unsigned status;
        };
        static constexpr meaning all[] = {{"RequestTimeout", 408},
                                          {"IncompleteBody", 408},
                                          {"BadDigest", 502},
                                          {"XAmzContentSHA256Mismatch", 502}, // Changed on the way.
                                          {"SlowDown", 503},
                                          {"ServiceUnavailable", 503},
                                          {"Throttling", 503},
                                          {"ThrottlingException", 503},
                                          {"RequestLimitExceeded", 503},
                                          {"BandwidthLimitExceeded", 503},
                                          {"QuotaExceeded", 507},
                                          {"XMinioAdminBucketQuotaExceeded", 507},
                                          {"PreconditionFailed", 412},
                                          {"ConditionalRequestConflict", 409},
                                          {"NoSuchUpload", 409},
                                          {"AccessDenied", 403},
                                          {"ExpiredToken", 403},
                                          {"TokenRefreshRequired", 403},
                                          {"InvalidToken", 403}};
        auto const status = answer.result_int();
        if (status < 300 && (method != http::verb::post || texts_in(answer, "Error").empty()))
            return status;
        auto const code = text_in(answer, "Code");
        for (auto const& m : all)
            if (m.code == code)
                return m.status;
        return status < 300 ? 500 : status;
    }

    // Whether to retry. It also corrects the region or the clock offset if the answer shows that
    // the signature had them wrong.
    bool is_try_again(http::verb method, http_answer const& answer, unsigned status)
    {
        auto const code = text_in(answer, "Code");
        auto place = std::string(answer["x-amz-bucket-region"]);
        if (place.empty())
            place = text_in(answer, "Region");
        if (status < 404 && !place.empty() && signed_escape(place) == place &&
            std::exchange(region, place) != place)
            return true;
        if (code == "RequestTimeTooSkewed") {
            auto const now =
                std::chrono::floor<std::chrono::seconds>(std::chrono::system_clock::now());
            auto const there = parse_http_date(std::string(answer[http::field::date]));
            auto const found = there ? *there - now : ahead;
            return std::exchange(ahead, found) != found;
        }
        // The keys may have expired in transit, or be so new that not every server knows them.
        if (renew && (code == "ExpiredToken" || code == "TokenRefreshRequired" ||
                      code == "InvalidToken" || code == "InvalidAccessKeyId"))
            return true;
        // The pieces are lost, so only a new upload can succeed.
        if (code == "NoSuchUpload" ||
            (method == http::verb::post && code == "ConditionalRequestConflict"))
            return false;
        return detail::is_try_again(status);
    }

    static std::string advice(http::verb method, http_answer const& answer)
    {
        if (auto const place = text_in(answer, "Endpoint"); !place.empty())
            return "; the bucket is at '" + place + "', which s3_options.endpoint has to name";
        if (method == http::verb::get && answer.result_int() == 403)
            return "; without the right s3:ListBucket this is said of all that is not there, too";
        return {};
    }

    void complete(std::string_view method, std::string_view target, std::span<std::byte const> body,
                  http::fields& headers) const
    {
        sign(method, target, body, headers,
             std::chrono::floor<std::chrono::seconds>(std::chrono::system_clock::now()) + ahead);
    }

    void sign(std::string_view method, std::string_view target, std::span<std::byte const> body,
              http::fields& headers, std::chrono::sys_seconds now) const
    {
        auto const day = std::chrono::floor<std::chrono::days>(now);
        std::chrono::year_month_day const date(day);
        std::chrono::hh_mm_ss const clock(now - day);
        std::array<char, 80> time;
        std::snprintf(time.data(), time.size(), "%04d%02u%02uT%02d%02d%02dZ",
                      static_cast<int>(date.year()), static_cast<unsigned>(date.month()),
                      static_cast<unsigned>(date.day()), static_cast<int>(clock.hours().count()),
                      static_cast<int>(clock.minutes().count()),
                      static_cast<int>(clock.seconds().count()));
        std::string hash(headers["x-amz-content-sha256"]); // A piece's digest is precomputed.
        if (hash.empty())
            hash = method == "PUT" ? digests_of(body) : hex_of(sha256(body));
        if (constexpr std::size_t sha256_digits = 64; hash.size() > sha256_digits) {
            headers.set("Content-MD5", hash.substr(sha256_digits));
            hash.resize(sha256_digits);
        }
        headers.set("x-amz-date", time.data());
        headers.set("x-amz-content-sha256", hash);
        if (!session_token.empty())
            headers.set("x-amz-security-token", session_token);

        std::map<std::string, std::string> sorted;
        for (auto const& h : headers) {
            std::string name(h.name_string());
            std::transform(name.begin(), name.end(), name.begin(),
                           [](char c) { return c >= 'A' && c <= 'Z' ? char(c + 32) : c; });
            if (name != "accept-encoding" && name != "content-length") // Proxies change them.
                sorted.emplace(std::move(name), h.value());
        }
        std::string names;
        std::string lines;
        for (auto const& [name, value] : sorted) {
            names += (names.empty() ? "" : ";") + name;
            lines += name + ':' + value + '\n';
        }
        auto const query = (std::min)(target.find('?'), target.size());
        auto const request = std::string(method) + '\n' + std::string(target.substr(0, query)) +
                             '\n' +
                             std::string(target.substr((std::min)(query + 1, target.size()))) +
                             '\n' + lines + '\n' + names + '\n' + hash;

        auto const today = std::string(time.data(), 8);
        auto const scope = today + '/' + region + "/s3/aws4_request";
        auto const text = "AWS4-HMAC-SHA256\n" + std::string(time.data()) + '\n' + scope + '\n' +
                          hex_of(sha256(std::as_bytes(std::span(request))));
        auto key = "AWS4" + secret_key;
        for (auto const& part : {today, region, std::string("s3"), std::string("aws4_request")})
            key = hmac_sha256(key, part);
        headers.set(http::field::authorization, "AWS4-HMAC-SHA256 Credential=" + access_key + '/' +
                                                    scope + ",SignedHeaders=" + names +
                                                    ",Signature=" + hex_of(hmac_sha256(key, text)));
    }
};

} // namespace perdure::detail

#endif
