// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SNAPSHOT_DETAIL_OBJECTS_HTTP_OBJECT_CLIENT_HPP
#define PERDURE_SNAPSHOT_DETAIL_OBJECTS_HTTP_OBJECT_CLIENT_HPP

#include <perdure/detail/redacted.hpp>
#include <perdure/snapshot/detail/objects/connection_pool.hpp>
#include <perdure/snapshot/detail/objects/http_status.hpp>
#include <perdure/snapshot/detail/objects/http_text.hpp>
#include <perdure/snapshot/object_backend.hpp>
#include <perdure/world/detail/http_blocking.hpp>


#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <initializer_list>
#include <memory>
#include <mutex>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace perdure::detail {

/// Where the store answers, and the limits of a call.
struct http_object_options {
    /// A name or an address.
    std::string host = "localhost";
    /// Of the server.
    std::string port = "80";
    std::string path = "/"; ///< Before every key, as in a URL: "/bucket/".
    /// For connecting, and for each sign of life after that; 0: no limit.
    std::chrono::seconds timeout{30};
    std::size_t body_bytes_max = std::size_t{64} << 20; ///< Longer answers are refused.
    /// For a whole call, with its repetitions and the pauses between them; 0: no limit.
    std::chrono::seconds call_timeout{300};
    /** Told on one line of each exchange that fails, also of those that are repeated: what was asked where, and what the
     *  server said. Called by the thread that waits for the exchange; it must not throw.
     */
    std::function<void(std::string_view)> on_failure{};
    /// Shared with other clients of this server. Null: the client keeps its own connection.
    std::shared_ptr<connection_pool> pool{};
};

/** Objects over HTTP/1.1: GET with Range, PUT with If-None-Match and If-Match, DELETE; models `object_client`.
 *
 *  Blocking, over a connection that is kept and opened again where it broke. `Protocol`, such as s3_protocol, makes the
 *  connection and completes each request. docs/formats/object_store.md shows the exchange.
 *
 *  A server that is busy, or that ends the connection without an answer, is asked again: at most five requests a call.
 *  Redirects are not followed: nobody but the host of the options gets a request.
 *
 *  @par Errors  errc::timed_out, errc::overloaded, errc::no_space, `permission_denied`, `no_such_file_or_directory`;
 *               `invalid_argument` for a key with a segment ".."; `protocol_error` for an answer that is compressed or is another
 *               part, which never equals condition::corruption, because the object may be intact; for other answers a code whose
 *               message names the status and that equals `io_error`; else what the system or Boost.Beast's parser says.
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
template <class Protocol>
class basic_http_object_client {
public:
    /// Connects when it is first used.
    /// @throws std::invalid_argument naming the option with which no request can be made.
    explicit basic_http_object_client(http_object_options options, Protocol protocol = {})
        : options_(std::move(options)),
          protocol_(std::move(protocol)),
          connection_(protocol_.make_connection())
    {
        check();
    }

    /// A whole object, and the tag of what it is now.
    std::vector<std::byte> get(std::string const& key, std::string& tag, error_code& ec)
    {
        begin();
        auto answer = exchange({verb::get, key}, {200}, ec).message;
        if (ec)
            return {};
        tag = std::string(answer[field::etag]);
        return std::move(answer.body());
    }

    /// Fills `out` from `offset` on and returns how many bytes; fewer only at the end.
    std::size_t get_range(std::string const& key, std::uint64_t offset, std::span<std::byte> out,
                          error_code& ec)
    {
        begin();
        std::size_t done = 0;
        std::size_t n = 0;
        // A server may send less at a time.
        for (ec = {}; done != out.size(); done += n) {
            n = get_part(key, offset + done, out.subspan(done), ec);
            if (n == 0)
                break;
        }
        return done;
    }

    /** get_range for a caller who reads on, up to `end`: what follows is on its way while that one works.
     *
     *  Precondition: out ends there or before.
     */
    std::size_t read_on(std::string const& key, std::uint64_t offset, std::uint64_t end,
                        std::span<std::byte> out, error_code& ec)
    {
        begin();
        auto const more = std::uint64_t{2} * ahead_ + (std::uint64_t{1} << 20);
        ahead_ = key == reading_ && offset == next_ && streams_
                     ? static_cast<std::size_t>(std::min<std::uint64_t>(more, options_.body_bytes_max))
                     : 0;
        std::size_t done = 0;
        std::size_t n = 0;
        for (ec = {}; done != out.size(); done += n) {
            auto const rest = out.subspan(done);
            n = key == reading_ && offset + done == next_ ? take(rest) : 0;
            if (n == 0)
                n = get_part(key, offset + done, rest, ec,
                             static_cast<std::size_t>(
                                 std::min<std::uint64_t>((std::max)(rest.size(), ahead_), end - offset - done)));
            if (n == 0)
                break;
            reading_ = key;
            next_ = offset + done + n;
        }
        return done;
    }

    /// Stores an object if there is none of its name.
    put_outcome put_new(std::string const& key, std::span<std::byte const> bytes, error_code& ec)
    {
        begin();
        return put({verb::put, key, bytes, "If-None-Match", "*"}, ec);
    }
    /// Replaces an object if `tag` is still its tag; an empty one is never.
    put_outcome put_if(std::string const& key, std::string const& tag,
                       std::span<std::byte const> bytes, error_code& ec)
    {
        ec = {};
        // Servers need not say the tag of what they stored, and without one the request would have no condition: it
        // has to be read first.
        if (tag.empty())
            return {};
        begin();
        auto outcome = put({verb::put, key, bytes, "If-Match", tag}, ec);
        auto const strong = detail::strong_tag(tag);
        if (ec || outcome.stored || strong == tag)
            return outcome;
        return put({verb::put, key, bytes, "If-Match", strong}, ec);
    }

    /// Takes an object away; no error if there is none.
    void remove(std::string const& key, error_code& ec)
    {
        begin();
        exchange({verb::delete_, key}, {200, 204, 404, 410}, ec);
    }

protected:
    using verb = detail::http::verb;
    using field = detail::http::field;
    using response = detail::http_answer;
    using clock = std::chrono::steady_clock;

    /// What is asked.
    struct request {
        verb method;                         ///< As in HTTP.
        std::string const& key;              ///< Of the object.
        std::span<std::byte const> bytes{};  ///< To be stored.
        /// The header that makes the difference: a range or a condition.
        std::string_view name{};
        std::string value{};        ///< Of that header.
        std::string query{};                 ///< With its question mark, escaped.
        std::span<std::byte> wanted{};       ///< Where the part that is asked for shall be.
        std::uint64_t first = 0;             ///< Of the object's bytes, in that part.
        /// The answer may take minutes; meanwhile a byte now and then shows that the server works on it.
        bool takes_time = false;
    };
    /// What came back.
    struct answered {
        response message;    ///< Of the last attempt.
        unsigned status = 0; ///< What it means.
        error_code unsure{}; ///< Of an earlier attempt that may have taken effect.
    };

    /// Begins a call: what follows may take as long as the options say.
    void begin()
    {
        patience_ = {limit(options_.timeout), clock::now() + limit(options_.call_timeout)};
    }

    /// For a server that has much to do before it says something.
    void wait_longer(clock::duration more) { patience_.step += more; }

    /// Waits between two requests.
    void pause_for(clock::duration time) const { connection_.pause(time); }

    /// A client for another thread. The two never call the program concurrently.
    basic_http_object_client sibling()
    {
        if (!callbacks_)
            callbacks_ = std::make_shared<std::mutex>();
        basic_http_object_client other(options_, protocol_);
        other.callbacks_ = callbacks_;
        other.connection_.cancellation = connection_.cancellation;
        return other;
    }

    /// Asks until there is an answer that is not "try again". An error for each status that is not expected.
    answered exchange(request const& asked, std::initializer_list<unsigned> expected,
                      error_code& ec)
    {
        borrow();
        auto result = repeat(asked, expected, ec);
        give_back();
        return result;
    }

    /// Says what went wrong with a request.
    void tell(request const& asked, std::string const& what) const
    {
        if (!options_.on_failure)
            return;
        auto const path = target(asked); // Without its query, which may hold a secret.
        auto const lock = lock_callbacks();
        options_.on_failure(std::string(to_string(asked.method)) + ' ' +
                            std::string(protocol_.scheme) + "://" + authority() +
                            path.substr(0, path.find('?')) + ": " + what);
    }

private:
    // See object_storage::obey().
    friend detail::call_cancellation& cancellation_of(basic_http_object_client& c)
    {
        return c.connection_.cancellation;
    }

    void borrow()
    {
        if (!options_.pool || std::exchange(has_borrowed_, true))
            return;
        if (auto idle = options_.pool->take()) {
            swap_connection(idle->connection);
            last_answer_ = idle->last_answer;
        }
    }
    // Unless read_on() still expects bytes from the connection.
    void give_back()
    {
        if (!has_borrowed_ || (connection_.is_open() && !connection_->is_done()))
            return;
        has_borrowed_ = false;
        connection_pool::entry idle{protocol_.make_connection(), last_answer_};
        swap_connection(idle.connection);
        options_.pool->put(std::move(idle));
    }
    // The cancellation stays with this client.
    void swap_connection(blocking_http& other)
    {
        std::swap(connection_, other);
        std::swap(connection_.cancellation, other.cancellation);
    }

    answered repeat(request const& asked, std::initializer_list<unsigned> expected, error_code& ec)
    {
        answered result;
        reading_.clear();
        if (('/' + asked.key + '/').find("/../") != std::string::npos) {
            ec = make_error_code(boost::system::errc::invalid_argument);
            tell(asked, "not sent, because '..' leads out of the place that the options name");
            return result;
        }
        for (int attempt = 1;; ++attempt) {
            // A connection may have been closed meanwhile, or hold bytes that nobody wants; or something on the way has forgotten it.
            bool const kept = clock::now() - last_answer_ <= idle_max && connection_.is_idle();
            ec = {};
            if (is_cancelled(ec))
                return result;
            auto const unready = [this] {
                auto const lock = lock_callbacks();
                return protocol_.prepare();
            }();
            if (!unready.empty())
                ec = make_error_code(boost::system::errc::permission_denied);
            else if (!kept)
                connection_.connect(options_.host, options_.port, patience_, ec);
            bool const sent = !ec;
            if (sent)
                result.message = try_once(asked, ec);
            if (ec && is_cancelled(ec))
                return result;
            auto const status = ec ? 0 : protocol_.status_of(asked.method, result.message);
            result.status = status;
            if (std::find(expected.begin(), expected.end(), status) != expected.end()) {
                check_encoding(asked, result.message, ec);
                return result;
            }

            auto const said = !unready.empty() ? unready
                              : ec             ? ec.message()
                                               : detail::text_of(result.message) +
                                         protocol_.advice(asked.method, result.message);
            bool const silent = Protocol::is_patient && is_silent(ec);
            bool const lost = silent || (sent && is_lost(ec));
            bool const again = !unready.empty() || lost ||
                               (!ec && protocol_.is_try_again(asked.method, result.message, status));
            if (!ec)
                ec = detail::error_of_answer(status, result.message);
            auto const pause =
                kept && lost && !silent ? clock::duration::zero() : pause_after(result.message, attempt);
            if (!again || attempt == attempts_max || pause >= patience_.end - clock::now()) {
                // Reading is how one finds out what is there.
                if (asked.method != verb::get || status != 404)
                    tell(asked, said);
                return result;
            }
            if (!(kept && lost) || silent) // Servers end connections that they keep, sooner or later.
                tell(asked, said + "; asked again");
            if ((sent && lost) || status >= 500)
                result.unsure = ec;
            connection_.pause(pause);
        }
    }

    bool is_cancelled(error_code& ec) const
    {
        if (!connection_.cancellation.ends_calls())
            return false;
        ec = asio::error::operation_aborted;
        return true;
    }
    std::unique_lock<std::mutex> lock_callbacks() const
    {
        return callbacks_ ? std::unique_lock(*callbacks_) : std::unique_lock<std::mutex>();
    }

    static constexpr int attempts_max = 5;
    static constexpr std::chrono::seconds idle_max{10};

    void check()
    {
        auto& o = options_;
        auto const refuse = [](std::string const& what) {
            throw std::invalid_argument("http_object_options." + what);
        };
        if (o.host.empty())
            o.host = "localhost";
        if (o.host.front() == '[' && o.host.back() == ']') // An IPv6 address as in a URL.
            o.host = o.host.substr(1, o.host.size() - 2);
        if (o.host.find_first_of("/@? \r\n") != std::string::npos ||
            std::count(o.host.begin(), o.host.end(), ':') == 1)
            refuse("host is '" + redacted(o.host) +
                   "'; it is a name or an address alone, such as 127.0.0.1, and the port has an "
                   "option of its own");
        if (!o.path.starts_with('/') && o.path.find("://") == std::string::npos)
            o.path.insert(0, 1, '/');
    }

    // At least a byte, or none at the end.
    std::size_t get_part(std::string const& key, std::uint64_t offset, std::span<std::byte> out,
                         error_code& ec, std::size_t ahead = 0)
    {
        request const asked{verb::get, key, {}, "Range", range_of(offset, (std::max)(out.size(), ahead)),
                            {}, out, offset};
        auto const answer = exchange(asked, {200, 206, 416}, ec).message;
        if (ec || answer.result_int() == 416) // Behind the end.
            return 0;
        std::uint64_t first = 0; // 200: it is the whole object.
        if (answer.result_int() == 206) {
            std::string const range(answer[field::content_range]);
            first = range.empty() ? offset : detail::parse_content_range(range);
            if (first > offset) {
                ec = make_error_code(boost::system::errc::protocol_error);
                tell(asked, "the answer is another part: '" + range + "'");
                return 0;
            }
        }
        if (streams_)
            return placed_;
        auto const& body = answer.body();
        if (offset - first >= body.size()) {
            // Only read_on sets `ahead`, and it knows that the object is longer. The connection may have been cut.
            if (ahead != 0 && !answer.has_content_length() && !answer.chunked()) {
                ec = detail::http::error::partial_message;
                tell(asked, "the answer has no length, and ends before the part");
            }
            return 0;
        }
        auto const sent = std::span(body).subspan(static_cast<std::size_t>(offset - first));
        auto const n = (std::min)(out.size(), sent.size());
        std::copy_n(sent.begin(), n, out.begin());
        return n;
    }
    // What has come of a part that is read on; nothing if it has to be asked for again.
    std::size_t take(std::span<std::byte> out)
    {
        if (!streams_ || !connection_.is_open())
            return 0;
        error_code ec;
        connection_.wait(patience_, connection_->read_into(out, placed_, ec));
        last_answer_ = clock::now();
        give_back();
        return placed_;
    }
    static std::string range_of(std::uint64_t offset, std::size_t size)
    {
        return "bytes=" + std::to_string(offset) + '-' + std::to_string(offset + size - 1);
    }

    put_outcome put(request const& asked, error_code& ec)
    {
        auto const answer = exchange(asked, {200, 201, 204, 412}, ec);
        if (ec)
            return {};
        if (answer.status != 412)
            return {true, std::string(answer.message[field::etag])};
        ec = answer.unsure; // If an earlier attempt took effect, it is what the condition met.
        return {};
    }

    response try_once(request const& asked, error_code& ec)
    {
        auto patience = patience_;
        patience.steady = Protocol::is_patient && !asked.takes_time;
        auto const head = head_of(asked);
        connection_.wait(patience, converse(asked, head, ec));
        last_answer_ = clock::now();
        return ec ? response() : std::move(connection_->answer());
    }
    // The part that was asked for comes where it is wanted, without a stay in memory of its own.
    asio::awaitable<void> converse(request const& asked, std::string_view head, error_code& ec)
    {
        co_await connection_->ask(head, asked.bytes, options_.body_bytes_max, ec);
        auto const& answer = connection_->answer();
        std::string const range(answer[field::content_range]);
        streams_ = !ec && !asked.wanted.empty() && answer.result_int() == 206 &&
                   connection_->has_length() &&
                   (range.empty() || detail::parse_content_range(range) == asked.first);
        if (streams_)
            co_await connection_->read_into(asked.wanted, placed_, ec);
        else
            co_await connection_->read_all(ec);
        // A part has at least a byte. Callers would take none for the end of the object.
        if (!ec && answer.result_int() == 206 && !connection_->has_length() && answer.body().empty())
            ec = detail::http::error::partial_message;
    }

    // Proxies compress unasked.
    void check_encoding(request const& asked, response const& answer, error_code& ec) const
    {
        auto const encoding = std::string(answer[field::content_encoding]);
        if (asked.method != verb::get || answer.result_int() >= 300 || encoding.empty() ||
            encoding == "identity")
            return;
        ec = make_error_code(boost::system::errc::protocol_error);
        tell(asked, "the answer is encoded as '" + encoding + "', which was not asked for");
    }

    // Written anew for each attempt, so that what depends on the time can be added here.
    std::string head_of(request const& asked) const
    {
        detail::http::fields fields;
        fields.set(field::host, authority());
        fields.set(field::accept_encoding, "identity");
        if (!asked.name.empty())
            fields.set(asked.name, asked.value);
        if (asked.method == verb::put || asked.method == verb::post)
            fields.set(field::content_length, std::to_string(asked.bytes.size()));
        auto const where = target(asked);
        protocol_.complete(to_string(asked.method), where, asked.bytes, fields);
        detail::http_fields all;
        for (auto const& f : fields)
            all.emplace_back(f.name_string(), f.value());
        return detail::http_head(to_string(asked.method), where, all);
    }

    static bool is_lost(error_code ec)
    {
        namespace errors = boost::system::errc;
        return ec == detail::http::error::end_of_stream ||
               ec == detail::http::error::partial_message || ec == errors::connection_reset ||
               ec == errors::broken_pipe || ec == errors::connection_aborted;
    }

    static bool is_silent(error_code ec)
    {
        namespace errors = boost::system::errc;
        return ec == errc::timed_out || ec == errors::connection_refused ||
               ec == errors::host_unreachable || ec == errors::network_unreachable;
    }

    static clock::duration pause_after(response const& answer, int attempt)
    {
        auto const asked = detail::parse_retry_after(std::string(answer[field::retry_after]),
                                                     std::string(answer[field::date]));
        return std::max<clock::duration>(
            (std::min)(asked.value_or(std::chrono::seconds::zero()), year),
            std::chrono::milliseconds(100) * (1 << attempt));
    }

    // In place of "for ever", so that sums stay in range.
    static constexpr std::chrono::seconds year = std::chrono::hours(24 * 365);
    static clock::duration limit(std::chrono::seconds s)
    {
        return s.count() > 0 ? (std::min)(s, year) : year;
    }

    std::string authority() const
    {
        auto const& host = options_.host;
        auto const port =
            connection_.port() != 0 ? std::to_string(connection_.port()) : options_.port;
        return (host.find(':') == std::string::npos ? host
                                                    : '[' + host.substr(0, host.find('%')) + ']') +
               (port == protocol_.port ? "" : ':' + port);
    }
    std::string target(request const& asked) const
    {
        return protocol_.escaped(options_.path, asked.key) + asked.query;
    }

    http_object_options options_;
    Protocol protocol_;
    detail::blocking_http connection_;
    bool has_borrowed_ = false; // connection_ belongs to the pool.
    std::shared_ptr<std::mutex> callbacks_; // Null without a sibling.
    detail::http_patience patience_{}; // Of the call under way.
    clock::time_point last_answer_{};
    bool streams_ = false;   // The last answer's body goes straight to the caller,
    std::size_t placed_ = 0; // and so many bytes of it went last.
    std::string reading_{};  // The object that is read on,
    std::uint64_t next_ = 0; // from there on,
    std::size_t ahead_ = 0;  // and how much was asked for at once.
};

} // namespace perdure::detail

#endif
