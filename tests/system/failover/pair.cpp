// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "pair.hpp"

#include "ledger.hpp"
#include "pair_machine.hpp"
#include "processes.hpp"
#include "quorum_client.hpp"
#include "report.hpp"
#include "timeline.hpp"

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>

#include <cstdio>
#include <exception>
#include <stdexcept>

namespace failover {

using namespace std::chrono_literals;

namespace {

/// The driver: it keeps both machines running, writes and reads, kills and freezes whoever is primary, and judges in the end.
class pair_demonstration {
    using World = perdure::system_world;

public:
    pair_demonstration(options o, tree source)
        : options_(std::move(o)),
          tree_(std::move(source)),
          world_(io_),
          all_(free_addresses(io_, pair_addresses::count,
                              asio::ip::make_address(options_.ipv6 ? "::1" : "127.0.0.1"))),
          addresses_(all_),
          office_(io_, 3, options_.data / "driver", addresses_, options_.etcd),
          nodes_(world_, driver, addresses_.requests),
          ledger_([this](std::string const& key, std::uint64_t version) {
              return content_of(tree_, key, version);
          })
    {
        for (auto const& [path, content] : tree_.files)
            keys_.push_back(path);
    }

    int run()
    {
        int status = 1;
        asio::co_spawn(io_, act(), [&](std::exception_ptr const& error) {
            try {
                if (error)
                    std::rethrow_exception(error);
                status = judge();
            } catch (std::exception const& e) {
                timeline_.say(std::string("the run failed: ") + e.what());
            }
            io_.stop();
        });
        io_.run();
        return status;
    }

private:
    static constexpr std::size_t writers = 16;

    asio::awaitable<void> act()
    {
        for (node_id const id : {1, 2})
            start(id);
        co_await office_.open();
        asio::co_spawn(io_, supervise(), ignore_lost_connections{});
        co_await primary_other_than(0);
        for (std::size_t i = 0; i != writers; ++i)
            asio::co_spawn(io_, write(i), ignore_lost_connections{});
        began_ = world_.now();
        co_await pause(4s);

        first_fault_ = world_.now();
        auto const killed = primary_;
        timeline_.fault(name(killed) + " is killed");
        machines_[killed].send(SIGKILL);
        co_await primary_other_than(killed);
        co_await pause(4s);

        auto const frozen = primary_;
        timeline_.fault(name(frozen) + " is frozen for 3 s");
        machines_[frozen].send(SIGSTOP);
        auto const thaw = world_.now() + 3s;
        co_await primary_other_than(frozen);
        co_await pause(thaw - world_.now());
        timeline_.fault(name(frozen) + " goes on, and takes itself for the primary");
        machines_[frozen].send(SIGCONT);
        co_await pause(3s);
        last_fault_ = world_.now();
        co_await pause(3s);

        ended_ = world_.now();
        stopping_ = true;
        while (running_ != 0)
            co_await pause(10ms);
        timeline_.say("writing has ended; every file is read from both machines");
        for (node_id const id : {1, 2})
            for (auto const& key : ledger_.keys())
                co_await check_copy(id, key);
    }

    // -- the machines

    void start(node_id id)
    {
        auto const data = options_.data / ("machine-" + std::to_string(id));
        std::filesystem::create_directories(data);
        std::vector<std::string> arguments{"--mode",           "standby", "--storage",
                                           std::to_string(id), "--data",  data.string()};
        for (auto const& [n, address] : all_) {
            std::ostringstream text;
            text << address;
            arguments.insert(arguments.end(), {"--address", text.str()});
        }
        if (!options_.etcd.empty())
            arguments.insert(arguments.end(), {"--etcd", options_.etcd});
        machines_[id] =
            child_process::run_self(std::move(arguments), (data / "output.txt").string());
    }

    /// Starts anew whoever has ended, as systemd or Kubernetes do.
    asio::awaitable<void> supervise()
    {
        for (;;) {
            co_await pause(20ms);
            for (auto& [id, machine] : machines_)
                if (machine.has_ended()) {
                    co_await pause(1s);
                    timeline_.say(name(id) + " is started again, as a standby");
                    start(id);
                }
        }
    }

    /// Waits until somebody else is in office.
    asio::awaitable<void> primary_other_than(node_id before)
    {
        auto const from = world_.now();
        do {
            if (world_.now() - from > 30s)
                throw std::runtime_error("nobody took over within 30 s");
            co_await pause(5ms);
            auto const who = co_await office_->async_elected(office, asio::use_awaitable);
            primary_ = who.revision == 0 ? 0 : static_cast<node_id>(std::stoul(who.value));
        } while (primary_ == 0 || primary_ == before);
        char text[100];
        std::snprintf(text, sizeof text, "machine %u is primary after %.0f ms", primary_,
                      milliseconds(world_.now() - from));
        timeline_.say(text);
    }

    // -- the load

    /// The answer of a machine; `failed` if there is none.
    asio::awaitable<reply> ask(node_id id, request message, std::chrono::nanoseconds patience)
    {
        try {
            auto body = encode(message);
            auto const answered = co_await nodes_.call(id, std::move(body), patience);
            if (auto const decoded = decode_reply(answered))
                co_return *decoded;
        } catch (boost::system::system_error const&) {
        }
        co_return reply{};
    }

    /// Writes each of its files, and now and then again, and reads what it wrote.
    asio::awaitable<void> write(std::size_t mine)
    {
        ++running_;
        node_id to = primary_;
        for (std::size_t at = mine; !stopping_; at += writers) {
            auto const& key = keys_[at % keys_.size()];
            if (keys_.size() < writers && mine >= keys_.size())
                break;
            auto const version = ledger_.begin_write(key);
            put_request const put{key, version, ledger_.content(key, version)};
            auto const begin = world_.now();
            int attempts = 1;
            // A write that came to nothing, or whose end nobody knows, is given again: the version tells it from a newer one.
            for (;; ++attempts) {
                request message(put);
                auto const done = co_await ask(to, std::move(message), 2s);
                if (done.status == reply_status::ok)
                    break;
                to = to == 1 ? 2 : 1;
                co_await pause(10ms);
            }
            ledger_.acknowledged(key, version);
            samples_.push_back({world_.now(), world_.now() - begin, attempts});

            auto const floor = ledger_.floor(key);
            request message(get_request{key});
            auto const got = co_await ask(to, std::move(message), 2s);
            if (got.status == reply_status::ok)
                ledger_.check_read(key, floor, got.value);
        }
        --running_;
    }

    asio::awaitable<void> check_copy(node_id id, std::string key)
    {
        reply got;
        auto const deadline = world_.now() + 10s; // A standby may be a moment behind.
        do {
            request message(get_request{key});
            got = co_await ask(id, std::move(message), 2s);
        } while (got.value.version < ledger_.floor(key) && world_.now() < deadline);
        ledger_.check_copy(key, id, got.value);
    }

    // -- judgement

    int judge()
    {
        std::printf("\nResult\n  acknowledged writes   %llu of %zu files\n",
                    static_cast<unsigned long long>(ledger_.writes_acknowledged()), keys_.size());
        std::printf("  verified copies       %llu, byte for byte, on both machines\n",
                    static_cast<unsigned long long>(ledger_.copies_checked()));
        std::printf("  verified reads        %llu, during the faults\n",
                    static_cast<unsigned long long>(ledger_.reads_checked()));
        std::printf("  lost, old, different  %llu\n",
                    static_cast<unsigned long long>(ledger_.violation_count()));
        for (auto const& v : ledger_.violations())
            std::printf("    %s\n", v.c_str());
        std::printf("\nWriting\n");
        print(summarise("before", samples_, began_, first_fault_));
        print(summarise("during", samples_, first_fault_, last_fault_));
        print(summarise("after", samples_, last_fault_, ended_));
        std::printf("\nWith two machines a write waits for both, so writing stands still until the "
                    "missing one is back; reading goes on.\n");
        bool const good = ledger_.violation_count() == 0 && ledger_.writes_acknowledged() != 0;
        std::printf("\n%s\n",
                    good ? "Nothing that was acknowledged was lost." : "FAILED: see above.");
        return good ? 0 : 1;
    }

    asio::awaitable<void> pause(std::chrono::nanoseconds d)
    {
        World::timer timer(world_);
        timer.expires_after(d);
        co_await timer.async_wait(asio::use_awaitable);
    }
    static std::string name(node_id id) { return "machine " + std::to_string(id); }

    options options_;
    tree tree_;
    timeline timeline_;
    asio::io_context io_{1};
    World world_;
    address_book all_;
    pair_addresses addresses_;
    std::map<node_id, child_process> machines_;
    office_keeper office_;
    peers<World> nodes_;
    ledger ledger_;
    std::vector<std::string> keys_;
    std::vector<write_sample> samples_;
    node_id primary_ = 0;
    std::size_t running_ = 0;
    bool stopping_ = false;
    perdure::time_point began_{}, first_fault_{}, last_fault_{}, ended_{};
};

} // namespace

int demonstrate_pair(options const& o, tree source)
{
    return pair_demonstration(o, std::move(source)).run();
}

int run_pair_machine(options const& o)
{
    address_book addresses;
    node_id id = 0;
    for (auto const& a : o.addresses)
        addresses[++id] = parse_endpoint<asio::ip::tcp::endpoint>(a);
    asio::io_context io(1);
    pair_machine machine(io, o.storage, o.data, pair_addresses(addresses), o.etcd);
    asio::co_spawn(io, machine.run(), [&](std::exception_ptr const& error) {
        if (error)
            std::rethrow_exception(error);
        io.stop();
    });
    io.run();
    return 0;
}

} // namespace failover
