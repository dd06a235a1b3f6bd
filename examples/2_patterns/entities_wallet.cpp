// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Wallets as entities, with transfers, reservations that expire, events and paging. They begin on one
// disk, and then move with their data to 16 shards, and to 64. Here one process plays each cluster.

#include <perdure/backup.hpp>
#include <perdure/entities.hpp>
#include <perdure/sharded/backup.hpp>
#include <perdure/sharded/reshard.hpp>
#include <perdure/snapshot/directory_backend.hpp>
#include <perdure/world/posix_files.hpp>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>

#include <chrono>
#include <cstdint>
#include <exception>
#include <filesystem>
#include <map>
#include <print>
#include <stdexcept>
#include <string>
#include <variant>

namespace asio = boost::asio;
using namespace std::chrono_literals;

//[ commands
struct deposit {
    long cents = 0;
    void serialize(auto& archive, unsigned) { archive& cents; }
};
struct pay {
    std::string to;
    long cents = 0;
    void serialize(auto& archive, unsigned) { archive& to& cents; }
};
struct reserve {
    std::string id;
    long cents = 0;
    std::chrono::seconds lasts{600};
    void serialize(auto& archive, unsigned) { archive& id& cents& lasts; }
};
struct settle { // Pays a reservation to somebody, or without `to`, gives it back.
    std::string id, to{};
    void serialize(auto& archive, unsigned) { archive& id& to; }
};
using command = std::variant<deposit, pay, reserve, settle>;
//]

//[ account
struct account {
    using context = perdure::entity_context<command>;
    long cents = 0;
    std::map<std::string, long> reserved;

    void apply(deposit const& d, context& c)
    {
        if (d.cents <= 0)
            throw std::invalid_argument("a deposit must be positive");
        cents += d.cents;
        c.publish("mail", c.key() + " has received " + std::to_string(d.cents));
    }
    bool apply(pay const& p, context& c)
    {
        if (p.cents <= 0 || p.cents > cents)
            return false;
        cents -= p.cents;
        c.send(p.to, deposit{p.cents});
        return true;
    }
    bool apply(reserve const& r, context& c)
    {
        if (r.cents <= 0 || r.cents > cents || !reserved.emplace(r.id, r.cents).second)
            return false;
        cents -= r.cents;
        c.set_timer(r.id, r.lasts, settle{r.id});
        return true;
    }
    bool apply(settle const& s, context& c)
    {
        auto const held = reserved.extract(s.id);
        c.cancel_timer(s.id);
        if (held)
            c.send(s.to.empty() ? c.key() : s.to, deposit{held.mapped()});
        return !held.empty();
    }
    void serialize(auto& archive, unsigned) { archive& cents& reserved; }
};
//]

//[ events
asio::awaitable<void> send_mail(auto& bank, std::size_t count)
{
    while (count != 0) { // A service runs this loop for ever.
        auto const events = co_await bank.async_receive("mail");
        for (auto const& e : events)
            std::println("mail: {}", e.value); // e.id tells a repetition
        events.acknowledge();
        count -= events.size();
    }
}
//]

//[ paging
asio::awaitable<void> show_accounts(auto& bank)
{
    for (perdure::key_page page{.size = 2};;) {
        auto const keys = co_await bank.async_list(page);
        for (auto const& key : keys)
            std::print("{} {}; ", key, co_await bank[key].async_query(&account::cents));
        if (keys.size() < page.size)
            break;
        page.after = keys.back();
    }
    std::println();
}
//]

auto backup_in(std::string const& directory)
{
    return [directory](std::string const& name) {
        return perdure::directory_backend(perdure::posix_files<>(), directory + '/' + name);
    };
}

asio::awaitable<void> on_one_disk(asio::io_context& io)
{
    perdure::durable_entities<account, command> bank(io, {.directory = "wallet/one"});
    co_await bank.async_open();
    perdure::backup copy(io, bank, backup_in("wallet/backup-1")(""));
    co_await copy.async_open();

    co_await bank["ann"].async_execute(deposit{1000});
    co_await bank["ann"].async_execute_once("request-1", pay{"bob", 100});
    co_await bank["ann"].async_execute(reserve{"taxi", 30, 1s});
    co_await bank["ann"].async_execute(reserve{"hotel", 200});
    co_await send_mail(bank, 3); // The last one is for the taxi's reservation, which has expired.
    co_await show_accounts(bank);
    co_await bank.async_close();
}

asio::awaitable<void> on_shards(asio::io_context& io, std::uint32_t before, std::uint32_t shards)
{
    perdure::sharded_options const options{.directory = "wallet/shards-" + std::to_string(shards),
                                           .self = 1,
                                           .nodes = {{1, "127.0.0.1:0"}},
                                           .shards = shards};
    perdure::sharded_entities<account, command> bank(io, options);
    perdure::restore_shards(bank, backup_in("wallet/backup-" + std::to_string(before)),
                            {.shards = before});
    perdure::sharded_backup const copy(io, bank,
                                       backup_in("wallet/backup-" + std::to_string(shards)));
    co_await bank.async_open();

    co_await bank["ann"].async_execute_once("request-1",
                                            pay{"bob", 100}); // It has no second effect.
    if (!co_await bank["ann"].async_execute(settle{"hotel", "inn"}))
        co_await bank["inn"].async_execute(pay{"cid", 50});
    co_await send_mail(bank, 1);
    std::print("{} shards: ", shards);
    co_await show_accounts(bank);
    co_await bank.async_close();
}

int main()
{
    std::filesystem::remove_all("wallet");
    auto const run = [](auto work) {
        asio::io_context io;
        asio::co_spawn(io, work(io), [&io](std::exception_ptr const& e) {
            if (e)
                std::rethrow_exception(e);
            io.stop();
        });
        io.run();
    };
    run(on_one_disk);
    run([](asio::io_context& io) { return on_shards(io, 1, 16); });
    run([](asio::io_context& io) { return on_shards(io, 16, 64); });
}
