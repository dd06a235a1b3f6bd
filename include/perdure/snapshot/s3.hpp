// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_S3_HPP
#define PERDURE_SNAPSHOT_S3_HPP

// Needs OpenSSL 1.1.1 or newer: link perdure::snapshot_s3.

#include <perdure/detail/redacted.hpp>
#include <perdure/snapshot/detail/objects/credential_process.hpp>
#include <perdure/snapshot/detail/objects/http_object_client.hpp>
#include <perdure/snapshot/detail/objects/s3_protocol.hpp>
#include <perdure/snapshot/detail/objects/shared_by_key.hpp>
#include <perdure/snapshot/detail/objects/tls_trust.hpp>
#include <perdure/snapshot/detail/store/make_snapshot_engine.hpp>
#include <perdure/snapshot/object_backend.hpp>
#include <perdure/snapshot/store.hpp>

#include <boost/system/errc.hpp>
#include <boost/system/system_error.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <fstream>
#include <functional>
#include <memory>
#include <openssl/rand.h>
#include <span>
#include <sstream>
#include <stdexcept>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

namespace perdure {

/// The credentials for S3.
struct s3_keys {
    std::string access_key{};    ///< The id of the secret key.
    std::string secret_key{};    ///< Signs every request, and is never sent.
    std::string session_token{}; ///< Only temporary keys have one.
};

/// The location of a bucket, and the credentials for it. The client reads no other configuration.
struct s3_options {
    /// For example "https://s3.example.org", with a port if it is not the default. http:// sends
    /// everything unencrypted.
    std::string endpoint{};
    /// Empty if the endpoint names the bucket, as in "https://snapshots.s3.example.org".
    std::string bucket{};
    std::string region = "us-east-1"; ///< The server's name for its region.
    std::string access_key{};         ///< The id of the secret key.
    std::string secret_key{};         ///< Signs every request, and is never sent.
    std::string session_token{};      ///< Only temporary keys have one.
    /// A PEM file with the certificate authorities to trust. If empty, the system's are used.
    std::string authorities{};
    /// If false, any server is trusted, so an impostor can read and change everything.
    bool verify_certificate = true;
    /// The timeout for connecting, and for each sign of life after that. A timeout causes a retry.
    /// Too high: a dead connection is replaced late.
    /// Too low: requests to a slow server are repeated.
    std::chrono::seconds timeout{5};
    /// The timeout of a whole call with all its attempts; 0: no limit.
    /// Too high: an outage is reported late. Too low: large parts fail on a slow link.
    std::chrono::seconds call_timeout{120};
    /// Called with one line for each request that fails, even if it is repeated. It runs on the
    /// thread that waits for the request, and must not throw.
    std::function<void(std::string_view)> on_failure{};
    /** Returns the current keys, in place of the three above, for programs that run longer than
     *  their keys are valid.
     *
     *  Called before every request by the thread that waits for it, so keep the keys until they are about to end. While it
     *  throws or gives none, the request waits as for a server that is busy.
     */
    std::function<s3_keys()> keys{};
    /** A shell command that prints expiring keys, as for AWS's setting of this name. For any kind of role,
     *  use `aws configure export-credentials --format process`. It counts if `access_key` and `keys` are empty.
     *
     *  It runs before the first request, and again five minutes before the keys expire. It gets no input, and
     *  30 seconds (on Windows: no limit). While it gives no valid keys, requests wait as for `keys`.
     */
    std::string credential_process{};
};

/** Options from the variables that Amazon's clients read, as far as they are set; of two on one line the first one counts:
 *  AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL;
 *  AWS_REGION, AWS_DEFAULT_REGION;
 *  AWS_ACCESS_KEY_ID; AWS_SECRET_ACCESS_KEY; AWS_SESSION_TOKEN;
 *  AWS_CA_BUNDLE, for `authorities`.
 *
 *  Without AWS_ACCESS_KEY_ID, it takes `credential_process` from the profile AWS_PROFILE or `default`, in the file
 *  AWS_CONFIG_FILE or ~/.aws/config.
 */
inline s3_options s3_options_from_environment()
{
    s3_options o;
    for (auto const& [name, to] :
         {std::pair("AWS_ENDPOINT_URL", &o.endpoint), std::pair("AWS_ENDPOINT_URL_S3", &o.endpoint),
          std::pair("AWS_DEFAULT_REGION", &o.region), std::pair("AWS_REGION", &o.region),
          std::pair("AWS_ACCESS_KEY_ID", &o.access_key),
          std::pair("AWS_SECRET_ACCESS_KEY", &o.secret_key),
          std::pair("AWS_SESSION_TOKEN", &o.session_token),
          std::pair("AWS_CA_BUNDLE", &o.authorities)})
        if (auto const* const value = std::getenv(name); value != nullptr && *value != '\0')
            *to = value;
    if (o.access_key.empty())
        o.credential_process = detail::configured_credential_process();
    return o;
}

/** Objects of an S3 bucket; models `object_client` and `pieces_client`. For object_backend:
 *
 *      perdure::object_backend backend(perdure::s3_client({.endpoint = "https://s3.example.org", .bucket = "snapshots", ...}));
 *
 *  Every request is signed with the hash of its body, so a server stores exactly those bytes or
 *  nothing. Conditions are `If-None-Match: *` and `If-Match` with a tag, which all servers
 *  understand. A server that does not answer is asked again, five times a call; if an answer is
 *  lost, the client checks the request's outcome before it reports one.
 *
 *  A client is cheap. Living clients with equal options share their TLS context, their idle
 *  connections, and the keys of a `credential_process`. The first request makes each of these.
 *  A new client makes that command run again, but at most once a minute.
 *
 *  Attempts, keys and errors otherwise as its base class; errors of TLS are OpenSSL's.
 *
 *  @par Permissions
 *  - `s3:GetObject` under your prefix, for everything. It is enough to restore.
 *  - `s3:PutObject`, `s3:DeleteObject` and `s3:AbortMultipartUpload` there, for saving.
 *  - `s3:ListBucketMultipartUploads`, to remove unfinished uploads, which otherwise cost money.
 *  - Optionally `s3:ListBucket`, to tell a missing object from a forbidden one.
 *  - `kms:Decrypt` and `kms:GenerateDataKey`, if the bucket has your encryption key.
 *
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
class s3_client : public detail::basic_http_object_client<detail::s3_protocol> {
public:
    /// The minimum size of each piece but the last. S3 itself accepts 5 MiB, but larger pieces need
    /// fewer requests.
    static constexpr std::size_t piece_bytes_min = std::size_t{16} << 20;
    /// The maximum number of pieces in an object.
    static constexpr std::size_t pieces_max = 10'000;

    /// A multipart upload. The object appears only when all its pieces are published.
    struct pieces {
        std::string key{};    ///< The object's key.
        std::string mark{};   ///< A random mark that distinguishes the object from others.
        std::string upload{}; ///< The server's id for the upload.
        std::vector<std::string> tags{}; ///< The tags of the pieces.
        std::uint64_t bytes = 0;         ///< The total size.
    };

    /// Connects when it is first used.
    /// @throws std::invalid_argument naming the option with which no request can be made; boost::system::system_error if
    ///         `authorities` cannot be read.
    explicit s3_client(s3_options const& o) : s3_client(o, protocol_of(o))
    {
        calls_program_ = o.keys || o.on_failure;
    }

    /// Begins an object of several pieces.
    pieces begin_pieces(std::string const& key, error_code& ec)
    {
        std::string random(16, '\0');
        RAND_bytes(reinterpret_cast<unsigned char*>(random.data()), 16);
        pieces p{key, detail::hex_of(random)};
        begin();
        request const asked{verb::post, key, {}, mark_header, p.mark, "?uploads="};
        auto const answer = exchange(asked, {200}, ec).message;
        auto const names = detail::texts_in(answer, "UploadId");
        if (!ec && names.empty()) {
            ec = make_error_code(boost::system::errc::protocol_error);
            tell(asked, "the answer names no upload: " + detail::text_of(answer));
        }
        if (!ec)
            p.upload = names.front();
        return p;
    }

    /// Computes the digest that is signed for a piece. Any thread may call it, so it can run while
    /// the previous piece is being sent.
    static std::string digest(std::span<std::byte const> piece)
    {
        return detail::digests_of(piece);
    }

    /// Adds the next piece, of piece_bytes_min at least if it is not the last.
    void put_piece(pieces& to, std::span<std::byte const> bytes, error_code& ec)
    {
        put_piece(to, bytes, digest(bytes), ec);
    }
    /// The same with the piece's digest.
    void put_piece(pieces& to, std::span<std::byte const> bytes, std::string const& digest,
                   error_code& ec)
    {
        begin();
        request const asked{.method = verb::put,
                            .key = to.key,
                            .bytes = bytes,
                            .name = "x-amz-content-sha256",
                            .value = digest,
                            .query = "?partNumber=" + std::to_string(to.tags.size() + 1) +
                                     "&uploadId=" + detail::signed_escape(to.upload)};
        auto const answer = exchange(asked, {200}, ec).message;
        if (ec)
            return;
        to.tags.emplace_back(answer[field::etag]);
        to.bytes += bytes.size();
    }

    /** Makes it an object if there is none of its name.
     *
     *  It succeeds only after it has found the object. It waits up to s3_options::call_timeout for
     *  one that the server has confirmed, or up to an hour if that has no limit.
     *
     *  After an error that equals condition::transient, the pieces may be lost, so start the upload
     *  again. The same applies to put_piece.
     */
    put_outcome publish_pieces(pieces const& p, error_code& ec)
    {
        std::string list = "<CompleteMultipartUpload>";
        for (std::size_t n = 0; n != p.tags.size(); ++n)
            list += "<Part><PartNumber>" + std::to_string(n + 1) + "</PartNumber><ETag>" +
                    p.tags[n] + "</ETag></Part>";
        list += "</CompleteMultipartUpload>";
        request const asked{.method = verb::post,
                            .key = p.key,
                            .bytes = std::as_bytes(std::span(list)),
                            .name = "If-None-Match",
                            .value = "*",
                            .query = "?uploadId=" + detail::signed_escape(p.upload),
                            .takes_time = true};
        for (int attempt = 1;; ++attempt) {
            begin();
            // Some servers copy the pieces: 64 MB/s.
            wait_longer(std::chrono::seconds(p.bytes >> 26));
            auto const [answer, status, unsure] = exchange(asked, {200, 404, 412}, ec);
            // The answer may begin before the server knows how it ends.
            auto const tags = detail::texts_in(answer, "ETag");
            bool const confirmed = status == 200 && !tags.empty();

            // Only the object is proof. After an attempt that succeeded, the upload is gone, or the
            // object conflicts with itself. And versitygw confirms a repeated request even if a
            // crash has ended the first one, and no object exists.
            error_code unread;
            auto const there =
                look_up(p, confirmed ? assembly_max_ : std::chrono::seconds(), unread);
            bool const seen = !unread && there.result_int() < 300;
            if (seen && (there[mark_header] == p.mark ||
                         (confirmed && there[field::etag] == tags.front()))) {
                ec = {};
                return {true, std::string(there[field::etag])};
            }
            // The conflicting object may be this one, and a refused caller may remove it.
            if (status == 412 && !seen && (unsure || attempt != 1))
                ec = unsure ? unsure : detail::error_of_status(500);
            if (ec || status == 412)
                return {};
            if (confirmed && !unread) {
                ec = errc::timed_out;
                tell(asked, "the server confirms the object, but does not return it: " +
                                (seen ? "another one has its key" : detail::text_of(there)));
                return {};
            }
            ec = unread ? unread : detail::error_of_answer(status == 200 ? 500 : status, answer);
            if (!confirmed)
                tell(asked, detail::text_of(answer));
            if (status != 200 || attempt == 3)
                return {};
        }
    }

    /// Forgets all pieces that are not published under this key.
    void drop_pieces(std::string const& key, error_code& ec)
    {
        begin();
        // A piece that is stored concurrently may appear after its upload was dropped.
        for (int round = 0; round != 3; ++round) {
            std::string const bucket;
            // Escapes in the key stay, as they do in a path.
            auto const prefix = detail::signed_escape(detail::escaped_path(key), "%");
            request const list{
                .method = verb::get, .key = bucket, .query = "?prefix=" + prefix + "&uploads="};
            auto const names = detail::texts_in(exchange(list, {200}, ec).message, "UploadId");
            if (ec || names.empty())
                return;
            for (auto const& name : names) {
                request const drop{.method = verb::delete_,
                                   .key = key,
                                   .query = "?uploadId=" + detail::signed_escape(name)};
                exchange(drop, {200, 204, 404, 409}, ec);
            }
        }
    }

private:
    // See object_storage::leave().
    friend bool is_self_contained(s3_client const& c, std::type_identity<s3_client>)
    {
        return !c.calls_program_;
    }
    // See object_storage::renewer().
    friend detail::basic_http_object_client<detail::s3_protocol>
    sibling_of(s3_client& c, std::type_identity<s3_client>)
    {
        return c.sibling();
    }
    bool calls_program_ = false;

    static constexpr std::string_view mark_header = "x-amz-meta-perdure";

    s3_client(s3_options const& o, detail::s3_protocol const& protocol)
        : basic_http_object_client(http_options_of(o, protocol), protocol),
          assembly_max_(o.call_timeout.count() <= 0 ? std::chrono::hours(1) : o.call_timeout)
    {
    }

    // Reads the headers of the object with this upload's key. Waits for it to appear.
    response look_up(pieces const& p, std::chrono::seconds wait_max, error_code& ec)
    {
        request const asked = p.bytes == 0 ? request{verb::get, p.key}
                                           : request{verb::get, p.key, {}, "Range", "bytes=0-0"};
        for (auto const began = clock::now();;) {
            begin();
            auto there = exchange(asked, {200, 206, 403, 404}, ec).message;
            auto const waited = std::chrono::floor<std::chrono::seconds>(clock::now() - began);
            if (ec || there.result_int() < 300 || waited >= wait_max)
                return there;
            pause_for(std::chrono::milliseconds(250));
        }
    }

    static detail::s3_protocol protocol_of(s3_options o)
    {
        using std::chrono::floor, std::chrono::seconds, std::chrono::system_clock;
        if (!o.keys && o.access_key.empty() && !o.credential_process.empty()) {
            auto const process = detail::shared_by_key<detail::credential_process>(
                o.endpoint + '\n' + o.bucket + '\n' + o.credential_process, o.credential_process,
                seconds(30));
            process->on_new_client();
            o.keys = [process] {
                auto const k = process->at(floor<seconds>(system_clock::now()));
                return s3_keys{k.access_key, k.secret_key, k.session_token};
            };
        }
        s3_keys const given{o.access_key, o.secret_key, o.session_token};
        if (auto const wrong = wrong_with(o.region, o.keys ? s3_keys{"-", "-"} : given);
            !wrong.empty())
            throw std::invalid_argument("s3_options." + wrong);
        // Reports of failed requests quote both.
        for (auto const& [name, value] :
             {std::pair("endpoint", &o.endpoint), {"bucket", &o.bucket}})
            if (value->find_first_of("@?#") != std::string::npos)
                throw std::invalid_argument(
                    std::string("s3_options.") + name + " is '" + detail::redacted(*value) +
                    "'; it takes no user, password or query, so set access_key and secret_key");
        detail::s3_protocol p;
        if (o.endpoint.starts_with("http://")) {
            p.scheme = "http";
            p.port = "80";
        } else if (o.endpoint.starts_with("https://")) {
            p.tls = tls_of(o);
        } else {
            throw std::invalid_argument(
                "s3_options.endpoint is '" + o.endpoint +
                "'; it begins with https:// or http://, and a host follows");
        }
        p.region = o.region;
        p.access_key = o.access_key;
        p.secret_key = o.secret_key;
        p.session_token = o.session_token;
        if (o.keys)
            p.renew = [keys = o.keys](detail::s3_protocol& to) {
                try {
                    auto now = keys();
                    if (auto const wrong = wrong_with(to.region, now); !wrong.empty())
                        return "not sent, because of what s3_options.keys gave, " + wrong;
                    to.access_key = std::move(now.access_key);
                    to.secret_key = std::move(now.secret_key);
                    to.session_token = std::move(now.session_token);
                    return std::string();
                } catch (std::exception const& e) {
                    return std::string("not sent, because s3_options.keys failed: ") + e.what();
                }
            };
        return p;
    }

    // A key that was read from a file may have the file's last line break.
    static std::string wrong_with(std::string const& region, s3_keys const& keys)
    {
        for (auto const& [name, value] : {std::pair("region", &region),
                                          {"access_key", &keys.access_key},
                                          {"secret_key", &keys.secret_key},
                                          {"session_token", &keys.session_token}}) {
            if (value->empty() && value != &keys.session_token)
                return std::string(name) + " is empty";
            if (value->find_first_of(" \t\r\n") != std::string::npos)
                return std::string(name) + " has a blank or a line break";
        }
        return {};
    }

    // The file is read now, because it may be gone or out of reach at the first request.
    static std::shared_ptr<detail::tls_trust> tls_of(s3_options const& o)
    {
        std::ostringstream content;
        if (!o.authorities.empty())
            content << std::ifstream(o.authorities, std::ios::binary).rdbuf();
        auto const pem = std::move(content).str();
        if (!o.authorities.empty() && !pem.contains("CERTIFICATE-----"))
            throw boost::system::system_error(
                make_error_code(boost::system::errc::invalid_argument),
                "s3_options.authorities is '" + o.authorities +
                    "': it cannot be read, or has no certificate in PEM");
        return detail::shared_by_key<detail::tls_trust>((o.verify_certificate ? '+' : '-') + pem,
                                                        pem, o.verify_certificate);
    }

    static detail::http_object_options http_options_of(s3_options const& o,
                                                       detail::s3_protocol const& p)
    {
        std::string_view rest(o.endpoint);
        rest.remove_prefix(p.scheme.size() + 3);
        auto const slash = (std::min)(rest.find('/'), rest.size());
        auto host = rest.substr(0, slash);
        detail::http_object_options result;
        result.port = p.port;
        if (auto const colon = host.rfind(':'); colon != host.npos && !host.ends_with(']')) {
            result.port = host.substr(colon + 1);
            host = host.substr(0, colon);
        }
        if (host.empty())
            throw std::invalid_argument("s3_options.endpoint is '" + o.endpoint +
                                        "' without a host");
        result.host = host;
        result.path = rest.substr(slash);
        if (!result.path.ends_with('/'))
            result.path += '/';
        if (!o.bucket.empty())
            result.path += o.bucket + '/';
        result.timeout = o.timeout;
        result.call_timeout = o.call_timeout;
        result.on_failure = o.on_failure;
        // A connection was verified with one context, so only the clients of that one may use it.
        result.pool = detail::shared_by_key<detail::connection_pool>(
            result.host + ' ' + result.port + ' ' +
            std::to_string(reinterpret_cast<std::uintptr_t>(p.tls.get())));
        return result;
    }

    // The longest wait for a confirmed object. It always has a limit, because the object may never
    // appear.
    std::chrono::seconds assembly_max_;
};

} // namespace perdure

#endif
