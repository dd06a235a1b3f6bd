// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#include "members.hpp"
#include <perdure/workflow/replicated_workflows.hpp>

#include <cstdint>
#include <filesystem>
#include <stdexcept>

namespace asio = boost::asio;

namespace {

// A state beside the workflows.
struct sale {
    std::uint64_t cents = 0;
    void serialize(auto& archive, unsigned) { archive& cents; }
};
struct till {
    std::uint64_t cents = 0;
    std::uint64_t apply(sale const& s) { return cents += s.cents; }
    void serialize(auto& archive, unsigned) { archive& cents; }
};

std::uint64_t price(std::string const& item)
{
    return item.size() * 100;
}
std::uint64_t ask_price(perdure::step_info const& step, std::string const& item)
{
    expect(step.key == item + "/price/0/2", "the step has the key " + step.key);
    return price(item);
}
std::string marks; // The directory in which all processes note their undos.
void give_back(perdure::step_info const& step, std::uint64_t)
{
    write_file(marks + '/' + step.key.substr(0, step.key.find('/')), {});
}
/// Whether the workflow's step was undone since the last call.
bool was_undone(std::string const& id)
{
    return std::filesystem::remove(marks + '/' + id);
}

// Is paid by one life of the processes, and sent or refused by the next one.
perdure::workflow<std::string> sell(perdure::steps& run, std::string item, int round)
{
    if (round != 3)
        co_await run.again(sell, item, round + 1);
    auto const cents = co_await run("price", ask_price, item).undo("give back", give_back);
    auto const paid = co_await run.signal<std::uint64_t>("paid");
    if (paid < cents)
        throw std::runtime_error(item + " costs " + std::to_string(cents));
    co_await run.apply<till, sale>(cents);
    co_await run.sleep(std::chrono::milliseconds(1));
    co_return item + " sent as " + co_await run.signal<std::string>("sent");
}

template <class Workflows>
void add(Workflows& to)
{
    to.add("sell", 1, sell);
    to.template keep<till, sale>("till");
}

// Member n sells lamp n, and another member is the buyer.
std::string lamp(unsigned member)
{
    return "lamp " + std::to_string((member - 1) % members + 1);
}

asio::awaitable<void> pay(perdure::workflows& shop, std::string id, std::uint64_t cents)
{
    auto const known = co_await shop.async_signal(id, "paid", cents);
    expect(known, "the workflow '" + id + "' is not there");
}

asio::awaitable<void> send(perdure::workflows& shop, std::string id)
{
    std::string const parcel = "parcel for " + id;
    co_await shop.async_signal_once("once", id, "sent", parcel);
    co_await shop.async_signal_once("once", id, "sent", parcel);
    auto const ended = co_await shop.async_result(id);
    expect(!ended.failed(), id + " has failed");
    auto const result = ended.get<std::string>();
    expect(result == id + " sent as parcel for " + id, id + " ended with '" + result + "'");
}

perdure::workflow_options alone_options(std::string const& directory)
{
    perdure::workflow_options options;
    options.directory = own_directory(directory) + "-alone";
    return options;
}

asio::awaitable<void> begin(asio::io_context& io, std::string directory)
{
    perdure::replicated_workflows shop(io, group_options(directory));
    add(shop);
    co_await shop.async_open();
    auto const self = this_member().self;
    auto const own = lamp(self), other = lamp(self + 1);
    co_await shop.async_start(own, sell, own, 1);
    co_await meet(directory, "started", {});
    co_await pay(shop, other, 600);
    std::string const bulb = "bulb of " + own; // nobody pays it
    co_await shop.async_start(bulb, sell, bulb, 1);
    co_await meet(directory, "paid", {}); // This group ends as by a crash.

    // Journals of one process, for the next one.
    perdure::workflows alone(io, alone_options(directory));
    add(alone);
    co_await alone.async_open();
    co_await alone.async_start(own, sell, own, 1);
    co_await pay(alone, own, 600);
    co_await alone.async_start(bulb, sell, bulb, 1);
    co_await alone.async_close();
}

asio::awaitable<void> end(asio::io_context& io, std::string directory)
{
    marks = directory;
    auto const self = this_member().self;
    auto const own = lamp(self), bulb = "bulb of " + own;
    auto const refused = bulb + " costs " + std::to_string(price(bulb));

    perdure::replicated_workflows shop(io, group_options(directory));
    add(shop);
    co_await shop.async_open();
    co_await send(shop, lamp(self + 2));
    co_await pay(shop, bulb, 1);
    auto ended = co_await shop.async_result(bulb);
    expect(ended.failed() && ended.error() == refused, bulb + ": " + ended.error());
    expect(was_undone(bulb) && !was_undone(own), "the wrong steps are undone");
    co_await meet(directory, "ended", {});
    for (unsigned member = 1; member <= members; ++member) { // This member's copy may lag.
        auto const sold = lamp(member);
        co_await shop.async_result(sold);
    }
    auto const taken = std::to_string(shop.state<till>().cents);
    co_await meet(directory, "counted", taken);
    expect(taken == "1800", "the till has " + taken);

    perdure::workflows alone(io, alone_options(directory));
    add(alone);
    auto const opened = co_await alone.async_open();
    expect(alone.list().size() == 2, "another number of workflows is under way");
    co_await send(alone, own);
    co_await pay(alone, bulb, 1);
    ended = co_await alone.async_result(bulb);
    expect(ended.failed() && ended.error() == refused, bulb + ": " + ended.error());
    expect(was_undone(bulb) && !was_undone(own), "the wrong steps are undone");
    expect(alone.state<till>().cents == 600, "the own till has another value");
    co_await alone.async_close();
}

} // namespace

void write(std::string const& directory)
{
    run([&](asio::io_context& io) { return begin(io, directory); });
}

void read(std::string const& directory)
{
    run([&](asio::io_context& io) { return end(io, directory); });
}
