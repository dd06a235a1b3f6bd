// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* Runs perdure-watch against a port of this program, which goes away and comes back. */

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>

#include <cstdio>
#include <fcntl.h>
#include <iostream>
#include <memory>
#include <signal.h>
#include <string>
#include <sys/types.h>

using boost::asio::ip::tcp;

namespace {

/// The next line that the tool prints.
std::string line(std::FILE* from)
{
    std::string text;
    for (int c = 0; (c = std::fgetc(from)) != EOF && c != '\n';)
        text += static_cast<char>(c);
    std::cout << text << '\n';
    return text;
}

bool holds(std::string const& text, char const* part)
{
    if (text.find(part) != text.npos)
        return true;
    std::cout << "without " << part << '\n';
    return false;
}

/// Connections are taken by the system, as long as somebody listens: not by the tool, which would inherit the socket.
std::unique_ptr<tcp::acceptor> listen(boost::asio::io_context& io, tcp::endpoint const& at)
{
    auto a = std::make_unique<tcp::acceptor>(io, at);
    fcntl(a->native_handle(), F_SETFD, FD_CLOEXEC);
    return a;
}

} // namespace

int main(int, char** argv)
{
    std::string const tool = argv[1];
    boost::asio::io_context io;
    auto listening = listen(io, {boost::asio::ip::address_v4::loopback(), 0});
    auto const at = listening->local_endpoint();
    auto const target = "127.0.0.1:" + std::to_string(at.port());

    std::FILE* const once = popen((tool + " --once " + target).c_str(), "r");
    bool good = holds(line(once), "up: alive after ");
    good = pclose(once) == 0 && good;

    auto const watching = "echo $$; exec " + tool + " --json --interval 300 " + target;
    std::FILE* const watch = popen(watching.c_str(), "r");
    auto const pid = static_cast<pid_t>(std::stol(line(watch)));
    good = holds(line(watch), "\"status\":\"up\",\"because\":\"alive after ") && good;
    listening.reset();
    good =
        holds(line(watch), "\"status\":\"suspect\",\"because\":\"refused: nobody listens") && good;
    good = holds(line(watch), "\"status\":\"down\"") && good;
    listening = listen(io, at);
    good = holds(line(watch), "\"status\":\"up\"") && good;
    kill(pid, SIGTERM);
    pclose(watch);
    std::cout << (good ? "as it should be\n" : "NOT as it should be\n");
    return good ? 0 : 1;
}
