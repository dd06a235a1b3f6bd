// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A list-append service and its callers, with default options, TLS and request threads.
//
//   network_lists ID JOINS confirmed|stale ID=ADDRESS...
//
// ID 0 is a client. `stale` plants a bug: reads use the member's own state without confirmation.
// The program prints each call, and answers each line of its input. service.py reads both.

#include <perdure/replicated.hpp>
#include <perdure/replicated/metrics.hpp>
#include <perdure/replicated/tls.hpp>
#include <perdure/world.hpp>

#include <boost/asio/post.hpp>
#include <boost/asio/use_future.hpp>
#include <boost/serialization/map.hpp>
#include <boost/serialization/string.hpp>
#include <boost/serialization/vector.hpp>

#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <iostream>
#include <map>
#include <mutex>
#include <openssl/rand.h>
#include <sstream>
#include <stdexcept>
#include <string>
#include <thread>
#include <tuple>
#include <variant>
#include <vector>

namespace asio = boost::asio;
using namespace std::chrono_literals;
using std::chrono::steady_clock;

namespace {

constexpr unsigned list_count = 3;

struct append {
    unsigned list = 0;
    std::uint64_t value = 0;
    std::string padding{};
    void serialize(auto& archive, unsigned) { archive& list& value& padding; }
};

struct put {
    std::uint16_t slot = 0;
    std::string document{};
    void serialize(auto& archive, unsigned) { archive& slot& document; }
};

using any_command = std::variant<append, put>;

struct lists {
    std::vector<std::vector<std::uint64_t>> values{list_count};
    std::map<std::uint16_t, std::string> documents{};
    std::uint64_t puts = 0;

    std::uint64_t apply(any_command const& command)
    {
        if (auto const* c = std::get_if<append>(&command)) {
            values[c->list].push_back(c->value);
            return values[c->list].size();
        }
        auto const& c = std::get<put>(command);
        documents[c.slot] = c.document;
        return ++puts;
    }
    /// The last value of a list, and its position.
    std::string tail(unsigned list) const
    {
        auto const& v = values[list];
        return std::to_string(v.empty() ? 0 : v.back()) + ' ' + std::to_string(v.size());
    }
    /// A hash of the documents, and all lists.
    std::string dump() const
    {
        std::size_t hash = 0;
        for (auto const& [slot, document] : documents)
            hash = hash * 31 + slot + std::hash<std::string>()(document);
        auto text = std::to_string(hash);
        for (auto const& list : values) {
            text += ';';
            for (auto const value : list)
                text += ' ' + std::to_string(value);
        }
        return text;
    }
    void serialize(auto& archive, unsigned) { archive& values& documents& puts; }

    static constexpr bool exactly_once = true;
    static constexpr std::tuple queries{&lists::tail};
};

using member = perdure::replicated<lists, any_command>;
using client = perdure::replicated_client<lists, any_command>;

/// All hosts share this clock, so their calls can be ordered.
double now()
{
    return std::chrono::duration<double>(steady_clock::now().time_since_epoch()).count();
}

std::mutex output;

void print(auto const&... words)
{
    std::scoped_lock const lock(output);
    ((std::cout << std::fixed << words << ' '), ...) << std::endl;
}

void randomize(void* bytes, std::size_t size)
{
    if (RAND_bytes(static_cast<unsigned char*>(bytes), static_cast<int>(size)) != 1)
        throw std::runtime_error("OpenSSL has no random bytes");
}

std::uint64_t draw()
{
    std::uint64_t number = 0;
    randomize(&number, sizeof number);
    return number;
}

/// Compression cannot shorten it.
std::string noise(std::size_t size)
{
    std::string text(size, '\0');
    randomize(text.data(), size);
    return text;
}

/// The promise that docs/replicated.md makes for a command with this error.
char const* outcome_of(perdure::error_code ec)
{
    using perdure::errc;
    if (ec == errc::unavailable || ec == errc::overloaded || ec == errc::closed)
        return "refused";
    return ec == errc::result_forgotten ? "forgotten" : "unknown";
}

bool append_one(auto& group, unsigned list, std::size_t bytes)
{
    auto const value = draw();
    any_command const command = append{list, value, noise(bytes)};
    bool const has_key = draw() % 2 == 0;
    auto const key = std::to_string(value);
    auto const began = now();
    for (int attempt = 1;; ++attempt) {
        try {
            auto const position =
                has_key ? group.async_execute_once(key, command, asio::use_future).get()
                        : group.async_execute(command, asio::use_future).get();
            print("append", began, now(), "ok", list, value, position);
            return true;
        } catch (boost::system::system_error const& e) {
            if (has_key && attempt < 3 && e.code() == perdure::errc::timed_out)
                continue;
            auto const* outcome = attempt == 1 ? outcome_of(e.code()) : "unknown";
            print("append", began, now(), outcome, list, value, 0, e.what());
            return false;
        }
    }
}

bool read_one(auto const& tail, unsigned list)
{
    auto const began = now();
    try {
        auto const found = tail(list);
        print("read", began, now(), "ok", list, found);
        return true;
    } catch (boost::system::system_error const& e) {
        print("read", began, now(), "refused", list, 0, 0, e.what());
        return false;
    }
}

bool put_one(auto& group, std::int64_t slot, std::size_t bytes)
{
    any_command const command = put{static_cast<std::uint16_t>(slot), noise(bytes)};
    auto const began = now();
    try {
        group.async_execute(command, asio::use_future).get();
        print("put", began, now(), "ok", 0, 0, 0);
        return true;
    } catch (boost::system::system_error const& e) {
        print("put", began, now(), outcome_of(e.code()), 0, 0, 0, e.what());
        return false;
    }
}

/// See Load in service.py. Times are in microseconds.
struct load {
    int threads = 0;
    std::size_t bytes = 0;
    std::int64_t count = 0, interval = 0, slots = 1, back_off = 0;
};

/// The threads of a load. A call gets its number, and returns whether it has succeeded.
class callers {
public:
    void start(load const& l, std::function<bool(std::int64_t)> const& call)
    {
        stop();
        stopped_ = false;
        next_ = 0;
        due_ = steady_clock::now();
        for (int i = 0; i != l.threads; ++i)
            threads_.emplace_back([=, this] { work(l, call); });
    }

    /// Waits for the calls that have begun.
    void stop()
    {
        {
            std::scoped_lock const lock(mutex_);
            stopped_ = true;
        }
        stopping_.notify_all();
        threads_.clear();
    }

private:
    void work(load const& l, std::function<bool(std::int64_t)> const& call)
    {
        auto const is_stopped = [this] { return stopped_; };
        std::unique_lock lock(mutex_);
        while (!stopped_ && next_ != l.count) {
            auto const number = next_++;
            auto const due = due_ = std::max(due_ + l.interval * 1us, steady_clock::now());
            if (l.interval != 0 && stopping_.wait_until(lock, due, is_stopped))
                return;
            lock.unlock();
            bool const succeeded = call(number);
            lock.lock();
            if (!succeeded)
                stopping_.wait_for(lock, l.back_off * 1us, is_stopped);
        }
    }

    std::mutex mutex_;
    std::condition_variable stopping_;
    bool stopped_ = false;
    std::int64_t next_ = 0;
    steady_clock::time_point due_{};
    std::vector<std::jthread> threads_;
};

/// Answers requests until the input ends. `other` gets those that do not concern the callers.
void serve(auto& group, auto const& tail, auto const& other)
{
    callers running;
    for (std::string request; std::cin >> request;) {
        std::string answer;
        if (request == "puts" || request == "appends") {
            load l;
            std::cin >> l.threads >> l.bytes >> l.count >> l.interval >> l.slots >> l.back_off;
            running.start(l, [=, &group](std::int64_t number) {
                if (request == "puts")
                    return put_one(group, number % l.slots, l.bytes);
                auto const list = static_cast<unsigned>(draw() % list_count);
                return draw() % 3 == 0 ? read_one(tail, list) : append_one(group, list, l.bytes);
            });
        } else if (request == "stop") {
            running.stop();
        } else {
            answer = other(request);
        }
        print("answer", answer);
    }
    running.stop();
}

std::string status_of(member const& group)
{
    auto const status = group.status();
    bool const whole = status.leader != 0 && status.problems.empty() &&
                       std::ranges::all_of(status.members, [](perdure::member_status const& m) {
                           return m.caught_up && m.role == perdure::member_role::voter;
                       });

    std::ostringstream metrics;
    perdure::write_metrics(metrics, group);
    auto const text = metrics.str();
    auto const elections = text.find(' ', text.find("\nperdure_group_elections_total"));

    std::ostringstream line;
    line << status.leader << ' ' << whole << ' ' << std::stoull(text.substr(elections)) << ' '
         << group.state().puts << ' ' << status.identity << ' ' << status;
    return line.str();
}

void run_member(perdure::replicated_options const& options, bool stale)
{
    perdure::loop_thread loop;
    member group(loop.get_executor(), options);
    group.async_open(asio::use_future).get();
    auto const on_loop = [&](std::function<std::string()> const& f) {
        return asio::post(loop.get_executor(), asio::use_future([f] { return f(); })).get();
    };
    auto const query = [&](std::function<std::string(lists const&)> const& f) {
        return group.async_query([f](lists const& state) { return f(state); }, asio::use_future)
            .get();
    };
    auto const tail = [&](unsigned list) {
        return stale ? on_loop([&] { return group.state().tail(list); })
                     : query([list](lists const& state) { return state.tail(list); });
    };
    serve(group, tail, [&](std::string const& request) {
        if (request == "status")
            return on_loop([&] { return status_of(group); });
        if (request == "dump")
            return query(&lists::dump);
        if (request != "close")
            throw std::invalid_argument("a member has no request " + request);
        group.async_close(asio::use_future).get();
        return std::string();
    });
}

void run_client(perdure::replicated_options const& options)
{
    perdure::loop_thread loop;
    client group(loop.get_executor(),
                 {.members = options.members, .group = options.group, .network = options.network});
    auto const tail = [&](unsigned list) {
        return group.async_query(&lists::tail, list)(asio::use_future).get();
    };
    serve(group, tail, [](std::string const& request) -> std::string {
        throw std::invalid_argument("a client has no request " + request);
    });
}

} // namespace

int main(int argc, char** argv)
{
    std::vector<std::string> const arguments(argv + 1, argv + argc);
    if (arguments.size() < 4) {
        std::cerr << "usage: network_lists ID JOINS confirmed|stale ID=ADDRESS...\n";
        return 2;
    }
    std::cin.tie(nullptr); // Otherwise reading would flush the output without its lock.
    auto const id = [](std::string const& text) {
        return static_cast<perdure::member_id>(std::stoul(text));
    };
    perdure::replicated_options options{.directory = "data/" + arguments[0],
                                        .self = id(arguments[0]),
                                        .group = "lists",
                                        .joins = std::stoull(arguments[1]),
                                        .remote_admin = true};
    for (auto at = arguments.begin() + 3; at != arguments.end(); ++at)
        options.members.push_back({id(*at), at->substr(at->find('=') + 1)});

    auto const keys = "tls-" + (options.self == 0 ? "client" : arguments[0]);
    options.network.security = perdure::tls({.certificate = keys + "/node.pem",
                                             .key = keys + "/node.key",
                                             .authorities = keys + "/members.pem"});
    auto const log = [](auto const& event) { print("event", now(), event); };
    options.network.on_event = log;
    options.storage.on_event = log;
    options.storage.on_health = log;

    if (options.self == 0)
        run_client(options);
    else
        run_member(options, arguments[2] == "stale");
}
