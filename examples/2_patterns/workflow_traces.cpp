// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* workflow_traces HOST PORT: sends OpenTelemetry spans to a collector, as OTLP over HTTP. One trace follows an order through a workflow, a retried
 * call, messages to a warehouse, and a second process:
 *
 *   POST /orders
 *     buy                      starts in process 1 and ends in process 2
 *       reserve                a step
 *         ask the warehouse    the first attempt of perdure::retry, which fails
 *           take an item       in the warehouse
 *         ask the warehouse
 *           take an item
 *       ship                   in process 2: the first attempt of the step, which fails
 *       ship
 */

#include <perdure/bytes/hash.hpp>
#include <perdure/replicated/peer_link.hpp>
#include <perdure/retry.hpp>
#include <perdure/workflow.hpp>

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/beast/core.hpp>
#include <boost/beast/http.hpp>
#include <boost/locale/encoding_utf.hpp>
#include <boost/property_tree/json_parser.hpp>
#include <boost/property_tree/ptree.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <cstdlib>
#include <ctime>
#include <exception>
#include <filesystem>
#include <iomanip>
#include <iostream>
#include <map>
#include <random>
#include <sstream>
#include <stdexcept>
#include <string>
#include <sys/wait.h>
#include <unistd.h>
#include <utility>
#include <vector>

namespace asio = boost::asio;
namespace http = boost::beast::http;
using namespace std::chrono_literals;

// -- Spans, and their way to the collector. A context is the text of a W3C `traceparent` header: "00-<trace id>-<span id>-01".

std::string hex(std::uint64_t number, int digits = 16)
{
    std::ostringstream text;
    text << std::hex << std::setfill('0') << std::setw(digits) << number;
    return text.str();
}
std::uint64_t random_id()
{
    std::random_device source;
    return std::uniform_int_distribution<std::uint64_t>(1)(source);
}
std::string new_trace()
{
    return "00-" + hex(random_id()) + hex(random_id()) + '-' + hex(random_id()) + "-01";
}
/// The context of another span in the same trace.
std::string child_of(std::string context, std::uint64_t id = random_id())
{
    return context.replace(36, 16, hex(id));
}

std::chrono::nanoseconds now()
{
    return std::chrono::system_clock::now().time_since_epoch();
}

struct span {
    std::string name{};
    std::string context{};
    std::string parent{}; ///< A context; empty for the root of a trace.
    std::chrono::nanoseconds start = now();
    std::chrono::nanoseconds end = now();
    std::string error{};
    std::map<std::string, std::string> attributes{};
};

std::string json(std::string const& text)
{
    std::string out = "\"";
    // One byte that is not UTF-8 could spoil the whole request, so this drops such bytes.
    for (unsigned char const c : boost::locale::conv::utf_to_utf<char>(text))
        if (c < 0x20 || c == '"' || c == '\\')
            out += "\\u" + hex(c, 4);
        else
            out += static_cast<char>(c);
    return out + '"';
}
std::string json(std::map<std::string, std::string> const& attributes)
{
    std::string out;
    for (auto const& [key, value] : attributes)
        out += (out.empty() ? R"({"key":)" : R"(,{"key":)") + json(key) +
               R"(,"value":{"stringValue":)" + json(value) + "}}";
    return '[' + out + ']';
}
std::string json(span const& s)
{
    std::ostringstream out;
    out << R"({"name":)" << json(s.name) << R"(,"kind":1,"traceId":)"
        << json(s.context.substr(3, 32)) << R"(,"spanId":)" << json(s.context.substr(36, 16));
    if (!s.parent.empty())
        out << R"(,"parentSpanId":)" << json(s.parent.substr(36, 16));
    if (!s.error.empty())
        out << R"(,"status":{"code":2,"message":)" << json(s.error) << '}';
    out << R"(,"startTimeUnixNano":")" << s.start.count() << R"(","endTimeUnixNano":")"
        << s.end.count() << R"(","attributes":)" << json(s.attributes) << '}';
    return out.str();
}

using http_request = http::request<http::string_body>;
using http_response = http::response<http::string_body>;

asio::awaitable<http_response> post(std::string host, std::string port, http_request request)
{
    asio::ip::tcp::resolver names(co_await asio::this_coro::executor);
    auto const addresses = co_await names.async_resolve(host, port, asio::use_awaitable);
    boost::beast::tcp_stream stream(names.get_executor());
    stream.expires_after(10s);
    co_await stream.async_connect(addresses, asio::use_awaitable);
    co_await http::async_write(stream, request, asio::use_awaitable);
    boost::beast::flat_buffer buffer;
    for (;;) {
        http::response_parser<http::string_body> parser;
        co_await http::async_read_header(stream, buffer, parser, asio::use_awaitable);
        // From here on the status decides about a retry, even if the body does not arrive.
        co_await http::async_read(stream, buffer, parser, asio::as_tuple(asio::use_awaitable));
        if (parser.get().result_int() >= 200) // A server may send interim responses first.
            co_return parser.release();
    }
}

/// The pause that the header Retry-After asks for, as seconds or as a date; 0 without one.
std::chrono::seconds retry_after(http_response const& response)
{
    std::string const text(response[http::field::retry_after]);
    for (auto const* const format : // The three forms of a date in HTTP.
         {"%a, %d %b %Y %H:%M:%S GMT", "%a, %d-%b-%y %H:%M:%S GMT", "%a %b %d %H:%M:%S %Y"})
        if (std::tm date{}; ::strptime(text.c_str(), format, &date))
            return std::chrono::seconds(::timegm(&date) - std::time(nullptr));
    return std::chrono::seconds(std::clamp(std::strtol(text.c_str(), nullptr, 10), 0L, 86'400L));
}

/// A collector may reject some spans and still answer with 200. OTLP forbids sending those again.
void report_partial_success(std::string const& body)
try {
    boost::property_tree::ptree answer;
    std::istringstream text(body.empty() ? "{}" : body);
    boost::property_tree::read_json(text, answer);
    auto const rejected = answer.get("partialSuccess.rejectedSpans", 0L);
    auto const message = answer.get("partialSuccess.errorMessage", "");
    if (rejected != 0 || !message.empty())
        std::cerr << "the collector has rejected " << rejected << " spans: " << message << '\n';
} catch (boost::property_tree::json_parser_error const&) {
    std::cerr << "the collector's answer is not JSON, so it may have rejected spans\n";
}

/// Gathers the spans of one service. A real one calls flush() every few seconds, and drops the spans if that fails.
class tracer {
public:
    explicit tracer(std::string const& service)
        : resource_(json({{"service.name", service}, {"process.pid", std::to_string(::getpid())}}))
    {
    }

    void add(span const& s) { spans_ += (spans_.empty() ? "" : ",") + json(s); }

    asio::awaitable<void> flush(std::string host, std::string port)
    {
        if (spans_.empty())
            co_return;
        http_request request(http::verb::post, "/v1/traces", 11);
        bool const is_v6 = host.find(':') != std::string::npos;
        request.set(http::field::host, (is_v6 ? '[' + host + ']' : host) + ':' + port);
        request.set(http::field::content_type, "application/json");
        request.body() = R"({"resourceSpans":[{"resource":{"attributes":)" + resource_ +
                         R"(},"scopeSpans":[{"scope":{"name":"perdure"},"spans":[)" +
                         std::exchange(spans_, {}) + "]}]}]}";
        request.keep_alive(false);
        request.prepare_payload();

        asio::steady_timer pause(co_await asio::this_coro::executor);
        auto const give_up = std::chrono::steady_clock::now() + 30s;
        for (std::chrono::milliseconds backoff = 100ms;; backoff *= 2) {
            http_response response(http::status::service_unavailable, 11);
            try {
                response = co_await post(host, port, request);
            } catch (boost::system::system_error const& e) {
                response.body() = e.what();
            }
            auto const status = response.result_int();
            if (status / 100 == 2)
                co_return report_partial_success(response.body());
            // OTLP allows a retry only after these, and after a failed connection.
            bool const passes = status == 429 || (status >= 502 && status <= 504);
            auto const jittered = backoff + backoff * static_cast<int>(random_id() % 100) / 100;
            auto const wait = std::max<std::chrono::milliseconds>(jittered, retry_after(response));
            if (!passes || wait > 30s || std::chrono::steady_clock::now() + wait > give_up)
                throw std::runtime_error("the spans are lost, after status " +
                                         std::to_string(status) + ": " + response.body());
            pause.expires_after(wait);
            co_await pause.async_wait(asio::use_awaitable);
        }
    }

private:
    std::string resource_;
    std::string spans_;
};

// -- Events become spans. The ids of workflows and steps are hashes, so that every process finds the same ones without storing them.

std::string workflow_span(std::string const& context, std::string const& id)
{
    return child_of(context, perdure::hash_key(context + id));
}
/// An attempt that a crash interrupts runs again with the same number, in another epoch.
std::string step_span(std::string const& context, std::string const& key, std::uint32_t attempt,
                      std::uint64_t epoch)
{
    return child_of(context, perdure::hash_key(context + key + hex(attempt) + hex(epoch)));
}

void trace(tracer& spans, perdure::workflow_event const& e)
{
    if (e.kind == perdure::workflow_event_kind::step_started || e.context.empty())
        return;
    span s{.name = e.function,
           .context = workflow_span(e.context, e.id),
           .parent = e.context,
           .start = e.since,
           .end = e.time,
           .error = e.error,
           .attributes = {{"workflow.id", e.id}}};
    if (e.attempt != 0) {
        s.name = e.step;
        s.parent = std::exchange(s.context, step_span(e.context, e.key, e.attempt, e.epoch));
        s.attributes[e.undo ? "undo.attempt" : "step.attempt"] = std::to_string(e.attempt);
    }
    spans.add(s);
}

/// An `on_event` for the other parts. Their events belong to no request, so each becomes its own trace.
auto traced_as(std::string const& name, tracer& spans)
{
    return [name, &spans](auto const& event) {
        std::ostringstream line;
        line << event;
        spans.add({.name = name, .context = new_trace(), .attributes = {{"event", line.str()}}});
    };
}

// -- The warehouse. A message is a context, a space, and the item.

std::string text_of(perdure::peer_message const& m)
{
    return {reinterpret_cast<char const*>(m.bytes.data()), m.bytes.size()};
}

asio::awaitable<void> keep_warehouse(perdure::peer_link& link, tracer& spans)
{
    for (bool busy = true;; busy = false) {
        auto const message = co_await link.async_receive(asio::use_awaitable);
        auto const text = text_of(message);
        auto const parent = text.substr(0, text.find(' '));
        spans.add({.name = "take an item",
                   .context = child_of(parent),
                   .parent = parent,
                   .attributes = {{"item", text.substr(parent.size() + 1)}}});
        std::string const answer = busy ? "busy" : "shelf 7";
        co_await link.async_send(message.from, answer, asio::use_awaitable);
    }
}

// -- The shop.

constexpr perdure::member_id warehouse_id = 1, shop_id = 2;

/// One attempt of perdure::retry. The context is an argument like any other.
asio::awaitable<std::string> ask(perdure::attempt a, perdure::peer_link* link, tracer* spans,
                                 std::string parent, std::string item)
{
    span s{.name = "ask the warehouse",
           .context = child_of(parent),
           .parent = parent,
           .attributes = {{"retry.attempt", std::to_string(a.number)}}};
    auto const question = s.context + ' ' + item;
    co_await link->async_send(warehouse_id, question, asio::use_awaitable);
    auto const answer = text_of(co_await link->async_receive(asio::use_awaitable));
    s.end = now();
    s.error = answer == "busy" ? answer : "";
    spans->add(s);
    if (answer == "busy")
        throw boost::system::system_error(make_error_code(perdure::errc::overloaded));
    co_return answer;
}

asio::awaitable<std::string> reserve(perdure::step_info step, std::string item)
{
    auto const context = step_span(step.context, step.key, step.attempt(), step.epoch);
    co_return co_await step.service<perdure::retry>().async_call(
        ask, &step.service<perdure::peer_link>(), &step.service<tracer>(), context, item);
}

void ship(perdure::step_info const& step, std::string const& place)
{
    if (step.attempt() == 1)
        throw std::runtime_error("no van at \"" + place + '"');
}

perdure::workflow<void> buy(perdure::steps& run, std::string context, std::string item)
{
    run.set_context(context); // An argument is in the journal, so it survives a restart.
    auto const place = co_await run("reserve", reserve, item);
    co_await run.signal<int>("paid");
    co_await run("ship", ship, place).retry({.backoff = {.first = 10ms}});
}

void rethrow(std::exception_ptr const& e)
{
    if (e)
        std::rethrow_exception(e);
}

asio::awaitable<void> serve(asio::io_context& io, int process, std::string host, std::string port)
{
    tracer spans("shop"), warehouse_spans("warehouse");

    // The warehouse would be another program.
    perdure::peer_link warehouse(io, {.self = warehouse_id,
                                      .listen = "127.0.0.1:0",
                                      .cluster = "shop",
                                      .welcomes_strangers = true});
    warehouse.open();
    asio::co_spawn(io, keep_warehouse(warehouse, warehouse_spans), rethrow);

    perdure::peer_link link(
        io, {.self = shop_id, .cluster = "shop", .on_event = traced_as("peer_link", spans)});
    link.add_peer({warehouse_id, warehouse.address()});
    link.open();
    perdure::retry calls(
        io, {.backoff = {.after_overload = 10ms}, .on_event = traced_as("retry", spans)});

    perdure::workflows orders(io, {.directory = "orders-traced",
                                   .on_event = [&spans](auto const& e) { trace(spans, e); }});
    orders.provide(spans);
    orders.provide(link);
    orders.provide(calls);
    orders.add("buy", 1, buy);
    co_await orders.async_open();

    if (process == 1) {
        span request{.name = "POST /orders", .context = new_trace()};
        co_await orders.async_start("order-17", buy, request.context, "lamp");
        request.end = now();
        spans.add(request);
        for (asio::steady_timer pause(io); orders.list().at(0).waits_for.at(0) != "signal paid";) {
            pause.expires_after(10ms);
            co_await pause.async_wait(asio::use_awaitable);
        }
        std::cout << "order-17 is reserved in trace " << request.context.substr(3, 32) << std::endl;
    } else {
        co_await orders.async_signal("order-17", "paid", 1999);
        co_await orders.async_result("order-17");
        std::cout << "order-17 is shipped by another process" << std::endl;
    }
    co_await warehouse_spans.flush(host, port);
    co_await spans.flush(host, port);
    std::_Exit(0); // Like a crash, it closes nothing.
}

int main(int argc, char** argv)
{
    if (argc != 3) {
        std::cerr << "usage: workflow_traces HOST PORT, where a collector takes OTLP over HTTP\n";
        return 2;
    }
    std::filesystem::remove_all("orders-traced");
    int status = 0;
    for (int process = 1; process != 3 && status == 0; ++process) {
        if (::fork() == 0)
            try {
                asio::io_context io;
                asio::co_spawn(io, serve(io, process, argv[1], argv[2]), rethrow);
                io.run();
            } catch (std::exception const& e) {
                std::cerr << "workflow_traces: " << e.what() << '\n';
                return 1;
            }
        ::wait(&status);
    }
    return status == 0 ? 0 : 1;
}
