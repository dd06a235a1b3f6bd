// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SIMULATION_DETAIL_KERNEL_UDP_SOCKET_HPP
#define PERDURE_SIMULATION_DETAIL_KERNEL_UDP_SOCKET_HPP

#include <perdure/simulation/detail/kernel/callback.hpp>
#include <perdure/simulation/detail/kernel/socket.hpp>
#include <perdure/simulation/detail/network.hpp>

#include <cstddef>
#include <memory>
#include <optional>
#include <span>
#include <utility>
#include <vector>

namespace perdure::simulation::detail::kernel {

class udp_socket final : public internet_socket<asio::ip::udp::endpoint> {
public:
    using endpoint = asio::ip::udp::endpoint;

    udp_socket(process& p, int f) : internet_socket(p, f, SOCK_DGRAM) {}
    ~udp_socket() override
    {
        if (owner.is_alive())
            close_ports();
    }

    unsigned ready() override
    {
        return EPOLLOUT | (waiting_port() ? EPOLLIN : 0U) |
               (reads_ended_ ? EPOLLIN | EPOLLRDHUP : 0U) |
               (reads_ended_ && writes_ended_ ? EPOLLHUP : 0U);
    }
    long read(std::span<std::byte> to, transfer& how) override
    {
        auto* const port = waiting_port();
        bool const waits = (flags & O_NONBLOCK) == 0 && (how.flags & MSG_DONTWAIT) == 0;
        if (!port)
            return reads_ended_ && waits ? 0 : -EAGAIN;
        auto const& first = port->received.front();
        auto const n = copy_bytes(first.bytes, to);
        how.peer = address_of(first.peer, family);
        how.cut_off = first.bytes.size() - n;
        if ((how.flags & MSG_PEEK) == 0)
            port->received.pop_front();
        return static_cast<long>(n);
    }
    long write(std::span<std::byte const> from, transfer& how) override
    {
        if (!how.peer && !peer_)
            return -EDESTADDRREQ;
        if (writes_ended_) {
            how.flags |= MSG_NOSIGNAL; // Only streams raise SIGPIPE.
            return -EPIPE;
        }
        auto const target = how.peer ? target_of(*how.peer) : *peer_;
        if (target.address().is_multicast() ||
            target.address() == asio::ip::address_v4::broadcast())
            owner.refuse("sendto for multicast or broadcast");
        if (from.size() > 65507)
            return -EMSGSIZE;
        if (auto const result = ports_.empty() ? open_ports(local_) : 0; result < 0)
            return result;
        auto const& source = (target.address().is_v4() ? ports_.back() : ports_.front())->local;
        if (source.protocol() != target.protocol())
            return -ENETUNREACH;
        network().send(owner.machine(), source, target, from);
        return static_cast<long>(from.size());
    }
    long available() override
    {
        auto const* const port = waiting_port();
        return port ? std::ssize(port->received.front().bytes) : 0;
    }

    long bind(socket_address const& a) override
    {
        return ports_.empty() ? open_ports(endpoint_of<endpoint>(a, family)) : -EINVAL;
    }
    long connect(socket_address const& a) override
    {
        peer_ = a.bytes.ss_family == AF_UNSPEC ? std::nullopt : std::optional(target_of(a));
        return ports_.empty() ? open_ports(local_) : 0;
    }
    // As on Linux, it has its effect even without a peer. Programs use that to wake a reader.
    long shutdown(bool reads, bool writes) override
    {
        reads_ended_ = reads_ended_ || reads;
        writes_ended_ = writes_ended_ || writes;
        changed();
        return peer_ ? 0 : -ENOTCONN;
    }
    socket_address local() const override
    {
        auto e = local_;
        if (peer_ && e.address().is_unspecified())
            e.address(detail::network::address_for(owner.machine(), peer_->address()));
        return address_of(e, family);
    }
    std::optional<socket_address> peer() const override
    {
        return peer_ ? std::optional(address_of(*peer_, family)) : std::nullopt;
    }

private:
    long open_ports(endpoint const& wanted)
    {
        error_code ec;
        for (std::optional next(wanted); next; next = twin_of(ports_.back()->local)) {
            auto port = network().bind(owner.machine(), *next, owner.lane(), ec);
            if (!port) {
                close_ports();
                return result_of(ec);
            }
            ports_.push_back(std::move(port));
        }
        local_ = ports_.front()->local;
        await_input();
        return 0;
    }
    void close_ports()
    {
        for (auto const& port : std::exchange(ports_, {}))
            network().unbind(owner.machine(), *port);
    }
    // A connected socket drops datagrams from other senders.
    datagram_port* waiting_port()
    {
        for (auto const& port : ports_) {
            while (peer_ && !port->received.empty() && port->received.front().peer != *peer_)
                port->received.pop_front();
            if (!port->received.empty())
                return port.get();
        }
        return nullptr;
    }
    void await_input()
    {
        auto const ticket = input_.set();
        for (auto const& port : ports_)
            port->waits = {{ticket, true}};
    }

    std::vector<std::shared_ptr<datagram_port>> ports_;
    std::optional<endpoint> peer_;
    bool reads_ended_ = false, writes_ended_ = false;
    callback input_{owner, [this] {
                        await_input();
                        changed();
                    }};
};

} // namespace perdure::simulation::detail::kernel

#endif
