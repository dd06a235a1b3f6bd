// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_BENCHMARKS_REPLICATED_BARE_GROUP_HPP
#define PERDURE_BENCHMARKS_REPLICATED_BARE_GROUP_HPP

#include "../wal/setup.hpp"

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>

#include <array>
#include <csignal>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <filesystem>
#include <poll.h>
#include <string>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>
#include <vector>

namespace benchmark {

/** The floor of a group: three processes that make only the system calls of replication, each with one thread that blocks.
 *
 *  The leader reads all requests that have come, and sends them to both followers. All three append them to a file and sync it. The leader
 *  answers when its own sync and that of one follower have ended. There is no state, no checksum and no election. Make it before any thread.
 */
class bare_group {
    using tcp = boost::asio::ip::tcp;

public:
    bare_group(std::string const& directory, std::size_t request_bytes)
    {
        boost::asio::io_context io;
        tcp::acceptor clients(io, {boost::asio::ip::address_v4::loopback(), 0});
        tcp::acceptor members(io, {boost::asio::ip::address_v4::loopback(), 0});
        service_ = clients.local_endpoint();
        std::array<tcp::socket, 2> near{tcp::socket(io), tcp::socket(io)};
        for (auto& socket : near) {
            socket.connect(members.local_endpoint());
            auto far = members.accept();
            socket.set_option(tcp::no_delay(true));
            far.set_option(tcp::no_delay(true));
            start(directory, [&](raw_file& log) { follow(far.native_handle(), log); });
        }
        start(directory, [&](raw_file& log) {
            lead(clients.native_handle(), {near[0].native_handle(), near[1].native_handle()},
                 request_bytes, log);
        });
    }
    bare_group(bare_group const&) = delete;
    bare_group& operator=(bare_group const&) = delete;
    ~bare_group()
    {
        for (auto const child : children_) {
            ::kill(child, SIGKILL);
            ::waitpid(child, nullptr, 0);
        }
    }

    /// A request gets 8 bytes.
    tcp::endpoint service() const { return service_; }

private:
    template <class F>
    void start(std::string const& directory, F f)
    {
        auto const own = directory + "/bare-" + std::to_string(children_.size());
        std::filesystem::create_directory(own);
        children_.push_back(::fork());
        if (children_.back() != 0)
            return;
        ::prctl(PR_SET_PDEATHSIG, SIGKILL);
        raw_file log(own);
        f(log);
        std::_Exit(0);
    }

    /// Answers with the number of bytes that it has synced.
    static void follow(int leader, raw_file& log)
    {
        std::vector<std::byte> bytes(1 << 20);
        std::uint64_t synced = 0;
        for (ssize_t n = 0; (n = ::recv(leader, bytes.data(), bytes.size(), 0)) > 0;) {
            log.append(bytes.data(), static_cast<std::size_t>(n), true);
            synced += static_cast<std::uint64_t>(n);
            ::send(leader, &synced, sizeof synced, MSG_NOSIGNAL);
        }
    }

    static void lead(int acceptor, std::array<int, 2> followers, std::size_t request_bytes,
                     raw_file& log)
    {
        std::vector<pollfd> clients{{acceptor, POLLIN, 0}};
        std::vector<std::byte> batch;
        std::vector<int> waiting;
        for (std::uint64_t sent = 0;; waiting.clear(), batch.clear()) {
            ::poll(clients.data(), clients.size(), -1);
            for (auto c = clients.begin() + 1; c != clients.end(); ++c) {
                if (c->revents == 0)
                    continue;
                batch.resize(batch.size() + request_bytes);
                if (::recv(c->fd, &batch[batch.size() - request_bytes], request_bytes,
                           MSG_WAITALL) > 0) {
                    waiting.push_back(c->fd);
                } else {
                    batch.resize(batch.size() - request_bytes);
                    ::close(c->fd);
                    c->fd = -1;
                }
            }
            std::erase_if(clients, [](pollfd const& c) { return c.fd < 0; });
            if (clients.front().revents != 0)
                clients.push_back({::accept(acceptor, nullptr, nullptr), POLLIN, 0});
            if (batch.empty())
                continue;
            for (auto const f : followers)
                ::send(f, batch.data(), batch.size(), MSG_NOSIGNAL);
            sent += batch.size();
            log.append(batch.data(), batch.size(), true);
            wait_for_one(followers, sent);
            for (auto const c : waiting)
                ::send(c, &sent, sizeof sent, MSG_NOSIGNAL);
        }
    }

    static void wait_for_one(std::array<int, 2> followers, std::uint64_t sent)
    {
        std::array<pollfd, 2> both{{{followers[0], POLLIN, 0}, {followers[1], POLLIN, 0}}};
        for (bool has_all = false; !has_all;) {
            ::poll(both.data(), both.size(), -1);
            for (auto const& f : both) {
                std::uint64_t synced = 0;
                if (f.revents != 0 && ::recv(f.fd, &synced, sizeof synced, MSG_WAITALL) <= 0)
                    std::_Exit(1);
                has_all = has_all || synced == sent;
            }
        }
    }

    tcp::endpoint service_;
    std::vector<pid_t> children_;
};

} // namespace benchmark

#endif
