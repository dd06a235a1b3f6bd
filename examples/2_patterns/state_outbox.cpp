// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// An outbox in a state: one command sells a lamp and queues its mail, so no crash can separate them.
// The first life of the program ends between sending a mail and noting that. The second sends it again.

#include <perdure/durable.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/serialization/map.hpp>
#include <boost/serialization/string.hpp>

#include <cstdint>
#include <exception>
#include <filesystem>
#include <iostream>
#include <map>
#include <set>
#include <stdexcept>
#include <string>
#include <variant>

namespace asio = boost::asio;
using asio::use_awaitable;

namespace {

struct sell {
    std::string customer;
    void serialize(auto& archive, unsigned) { archive& customer; }
};
struct sent {
    std::uint64_t id = 0;
    void serialize(auto& archive, unsigned) { archive& id; }
};
using command = std::variant<sell, sent>;

//[ state
struct shop {
    std::uint64_t sold = 0;
    std::map<std::uint64_t, std::string> outbox; // by id

    void apply(command const& c)
    {
        if (auto const* const sale = std::get_if<sell>(&c))
            outbox[++sold] = "a lamp for " + sale->customer;
        else
            outbox.erase(std::get<sent>(c).id);
    }
    void serialize(auto& archive, unsigned) { archive& sold& outbox; }
};
//]

/// Stands for another service, which ignores ids that it has seen.
struct mail_service {
    std::set<std::uint64_t> seen;
    std::uint64_t crash_after = 0;

    void send(std::uint64_t id, std::string const& text)
    {
        std::cout << (seen.insert(id).second ? "mailed: " : "ignored: ") << text << '\n';
        if (id == crash_after)
            throw std::runtime_error("the program crashes");
    }
};

asio::awaitable<void> run(asio::io_context& io, mail_service& mail)
{
    perdure::durable<shop, command> state(io, {.directory = "outbox.state"});
    co_await state.async_open(use_awaitable);
    if (mail.seen.empty())
        for (auto const* const customer : {"Ada", "Bo", "Cy"})
            co_await state.async_execute(sell{customer}, use_awaitable);

    //[ send
    auto const waiting =
        co_await state.async_query([](shop const& s) { return s.outbox; }, use_awaitable);
    for (auto const& [id, text] : waiting) {
        mail.send(id, text);
        co_await state.async_execute(sent{id}, use_awaitable);
    }
    //]
    auto const left =
        co_await state.async_query([](shop const& s) { return s.outbox.size(); }, use_awaitable);
    std::cout << left << " mails are left\n";
    co_await state.async_close(use_awaitable);
}

} // namespace

int main()
{
    std::filesystem::remove_all("outbox.state");
    mail_service mail;
    for (std::uint64_t const crash_after : {2u, 0u}) {
        mail.crash_after = crash_after;
        asio::io_context io;
        asio::co_spawn(io, run(io, mail), [](std::exception_ptr const& e) {
            try {
                if (e)
                    std::rethrow_exception(e);
            } catch (std::exception const& failure) {
                std::cout << failure.what() << '\n';
            }
        });
        io.run();
    }
}
