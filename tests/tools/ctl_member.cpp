// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A member for ctl.py, which counts all the time, and prints each count.
//
//     ctl_member ID [admin] [shared] [tls] ID=ADDRESS...
//
// `tls` reads ID.pem, ID.key and authority.pem. The member ends with the script that has started it.

#include <perdure/replicated/replicated.hpp>
#include <perdure/replicated/tls.hpp>

#include <boost/asio/io_context.hpp>

#include <chrono>
#include <iostream>
#include <memory>
#include <string>
#include <unistd.h>
#include <utility>
#include <vector>

namespace {

struct counter {
    long value = 0;
    long apply(long by) { return value += by; }
    void serialize(auto& archive, unsigned) { archive& value; }
};

perdure::replicated_options options_of(std::vector<std::string> const& words)
{
    auto const id = [](std::string const& text) {
        return static_cast<perdure::member_id>(std::stoul(text));
    };
    auto const& self = words.at(0);
    perdure::replicated_options o{
        .directory = "data-" + self, .self = id(self), .group = "counters"};
    for (auto const& word : words)
        if (auto const sign = word.find('='); sign != std::string::npos)
            o.members.push_back({id(word), word.substr(sign + 1)});
        else if (word == "admin")
            o.remote_admin = true;
        else if (word == "shared")
            o.connections = std::make_shared<perdure::shared_connections>();
        else if (word == "tls")
            o.network.security = perdure::tls({self + ".pem", self + ".key", "authority.pem"});
    return o;
}

} // namespace

int main(int argc, char** argv)
{
    auto const script = ::getppid();
    boost::asio::io_context io(1);
    perdure::replicated<counter, long> total(io, options_of({argv + 1, argv + argc}));
    bool is_idle = false;
    total.async_open([&](perdure::error_code ec, auto const&) {
        if (ec)
            throw boost::system::system_error(ec);
        is_idle = true;
    });
    while (::getppid() == script) {
        io.restart();
        io.run_for(std::chrono::milliseconds(50));
        if (std::exchange(is_idle, false))
            total.async_execute(1, [&](perdure::error_code ec, long count) {
                if (!ec)
                    std::cout << count << '\n' << std::flush;
                is_idle = true;
            });
    }
}
