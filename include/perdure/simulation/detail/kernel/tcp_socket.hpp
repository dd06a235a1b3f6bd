// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SIMULATION_DETAIL_KERNEL_TCP_SOCKET_HPP
#define PERDURE_SIMULATION_DETAIL_KERNEL_TCP_SOCKET_HPP

#include <perdure/simulation/detail/connection.hpp>
#include <perdure/simulation/detail/kernel/callback.hpp>
#include <perdure/simulation/detail/kernel/socket.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <memory>
#include <netinet/tcp.h>
#include <optional>
#include <span>
#include <utility>
#include <vector>

namespace perdure::simulation::detail::kernel {

class tcp_socket final : public internet_socket<asio::ip::tcp::endpoint> {
public:
    using endpoint = asio::ip::tcp::endpoint;

    tcp_socket(process& p, int f) : internet_socket(p, f, SOCK_STREAM) {}
    ~tcp_socket() override
    {
        if (!owner.is_alive())
            return;
        stop_listening();
        if (!link_)
            return;
        auto const linger = option<::linger>(SOL_SOCKET, SO_LINGER);
        if (linger.l_onoff != 0 && linger.l_linger == 0)
            link_->abort(side_);
        link_->close(side_);
    }

    unsigned ready() override
    {
        if (is_listening())
            return waiting_port() ? unsigned(EPOLLIN) : 0;
        if (!link_)
            return EPOLLOUT | EPOLLHUP;
        if (failure())
            return EPOLLIN | EPOLLOUT | EPOLLHUP | EPOLLRDHUP | (error_taken_ ? 0u : EPOLLERR);
        if (!link_->is_connected(side_))
            return 0;
        auto const ended = link_->has_ended(side_) || reads_ended_;
        return (link_->has_received(side_) ? EPOLLIN : 0u) | (ended ? EPOLLIN | EPOLLRDHUP : 0u) |
               (ended && writes_ended_ ? EPOLLHUP : 0u) | (has_room() ? EPOLLOUT : 0u);
    }
    long read(std::span<std::byte> to, transfer& how) override
    {
        if (!link_)
            return -ENOTCONN;
        if (!link_->has_received(side_)) {
            if (link_->has_ended(side_) || reads_ended_ || to.empty())
                return 0;
            return failure() ? -take_error() : -EAGAIN;
        }
        if ((how.flags & MSG_PEEK) != 0)
            return static_cast<long>(copy_bytes(link_->received(side_), to));
        error_code ec;
        auto const n = link_->read(side_, to, ec);
        // The network shortened this read. Edge-triggered readers take a short read for the last
        // one, so they need another event.
        if (n < to.size() && link_->has_received(side_))
            changed();
        return static_cast<long>(n);
    }
    long write(std::span<std::byte const> from, transfer&) override
    {
        if (auto const error = take_error())
            return -error;
        if (!link_ || failure() || writes_ended_)
            return -EPIPE;
        if (!link_->is_connected(side_) || !has_room())
            return -EAGAIN;
        error_code ec;
        auto const n = link_->write(side_, from, ec);
        written_ += n;
        note_life();
        watch_progress();
        if (has_room() && n < from.size())
            changed();
        return static_cast<long>(n);
    }
    long available() override { return link_ ? std::ssize(link_->received(side_)) : 0; }
    long unsent() override { return link_ ? static_cast<long>(link_->unsent(side_)) : 0; }

    // With SO_LINGER, close() waits until the bytes have reached the peer's machine.
    long close() override
    {
        auto const linger = option<::linger>(SOL_SOCKET, SO_LINGER);
        auto const until = owner.now() + std::chrono::seconds(linger.l_linger);
        while (linger.l_onoff != 0 && unsent() != 0 && !failure() && owner.now() < until)
            owner.sleep(std::chrono::milliseconds(10));
        return 0;
    }

    long bind(socket_address const& a) override
    {
        auto wanted = endpoint_of<endpoint>(a, family);
        if (link_ || local_.port() != 0)
            return -EINVAL;
        error_code ec;
        if (network().choose_stream_port(owner.machine(), wanted, ec))
            if (auto twin = twin_of(wanted))
                network().choose_stream_port(owner.machine(), *twin, ec);
        if (!ec)
            local_ = wanted;
        return result_of(ec);
    }
    long listen() override
    {
        if (link_ || is_listening())
            return link_ ? -EINVAL : 0;
        error_code ec;
        if (open_port(local_, ec)) {
            local_ = ports_.front()->local;
            if (auto const twin = twin_of(local_); twin && !open_port(*twin, ec))
                stop_listening();
        }
        await_input();
        return result_of(ec);
    }
    bool is_listening() const override { return !ports_.empty(); }
    std::shared_ptr<socket> accept() override
    {
        auto* const port = waiting_port();
        if (!port)
            return nullptr;
        auto const made = std::make_shared<tcp_socket>(owner, family);
        made->options = options;
        made->read_timeout = read_timeout;
        made->write_timeout = write_timeout;
        ++port->promised; // take() expects that it woke the caller for this connection.
        made->attach(port->take(), 1);
        port->promised = 0;
        return made;
    }
    long connect(socket_address const& a) override
    {
        auto const target = target_of(a);
        if (link_ && link_->is_connected(side_))
            return std::exchange(connecting_, false) ? -take_error() : -EISCONN;
        if (link_ && !failure())
            return -EALREADY;
        if (auto const error = take_error())
            return -error;
        if (is_listening())
            return -EISCONN;
        auto& m = owner.machine();
        auto* const other = network().find(target.address(), m);
        if (!other)
            return -EHOSTUNREACH;
        auto source = network().choose_source(m, target);
        if (local_.port() != 0)
            source.port(local_.port());
        auto const made = std::make_shared<connection>(network(), m, *other, source, target);
        network().add(made);
        attach(made, 0);
        made->connect();
        connecting_ = (flags & O_NONBLOCK) != 0;
        return -EINPROGRESS;
    }
    long shutdown(bool reads, bool writes) override
    {
        if (is_listening() && reads)
            stop_listening();
        else if (!peer())
            return -ENOTCONN;
        reads_ended_ = reads_ended_ || (link_ && reads);
        if (link_ && writes && !std::exchange(writes_ended_, true))
            link_->finish(side_);
        changed();
        return 0;
    }
    socket_address local() const override
    {
        return address_of(link_ ? link_->local(side_) : local_, family);
    }
    std::optional<socket_address> peer() const override
    {
        if (!link_ || !link_->is_connected(side_) || failure())
            return std::nullopt;
        return address_of(link_->remote(side_), family);
    }
    int take_error() override
    {
        if (!link_ || !failure() || std::exchange(error_taken_, true))
            return 0;
        auto const error = failure().value();
        return error == ECONNRESET && link_->has_ended(side_) ? EPIPE : error;
    }
    void options_changed() override
    {
        if (link_)
            link_->limit_queue(side_, option<unsigned>(IPPROTO_TCP, TCP_NOTSENT_LOWAT));
        if (!link_ || option(SOL_SOCKET, SO_KEEPALIVE) == 0)
            keepalive_.cancel();
        else if (unanswered_ == 0 || !keepalive_.is_set())
            keepalive_.set((std::max)(owner.now(), last_life_ + seconds_of(TCP_KEEPIDLE)));
        watch_progress();
    }

private:
    error_code failure() const
    {
        return timed_out_ ? error_code(asio::error::timed_out) : link_->failure(side_);
    }
    duration seconds_of(int name) const
    {
        return std::chrono::seconds(option(IPPROTO_TCP, name, default_option(IPPROTO_TCP, name)));
    }
    duration user_timeout() const
    {
        return std::chrono::milliseconds(option(IPPROTO_TCP, TCP_USER_TIMEOUT));
    }
    void note_life()
    {
        last_life_ = owner.now();
        unanswered_ = 0;
    }
    bool reaches_peer() const
    {
        auto& self = owner.machine();
        auto const* const peer = network().find(link_->remote(side_).address(), self);
        return peer && peer->powered && !peer->clock.is_suspended() &&
               !network().links().is_cut(self.id, peer->id) &&
               !network().links().is_cut(peer->id, self.id);
    }
    void time_out()
    {
        timed_out_ = true;
        link_->abort(side_);
        changed();
    }

    // As tcp(7) describes it. A connection with unsent bytes is not idle.
    void keep_alive()
    {
        if (failure())
            return;
        if (!link_->is_connected(side_) || unsent() != 0)
            note_life();
        auto const idle = owner.now() - last_life_;
        auto const count =
            option(IPPROTO_TCP, TCP_KEEPCNT, default_option(IPPROTO_TCP, TCP_KEEPCNT));
        if (idle < seconds_of(TCP_KEEPIDLE)) {
            keepalive_.set(last_life_ + seconds_of(TCP_KEEPIDLE));
        } else if (user_timeout() != duration() ? unanswered_ != 0 && idle >= user_timeout()
                                                : unanswered_ >= count) {
            time_out();
        } else if (reaches_peer()) {
            link_->probe(side_); // A peer that has lost the connection answers with a reset.
            note_life();
            keepalive_.set(owner.now() + seconds_of(TCP_KEEPIDLE));
        } else {
            ++unanswered_;
            keepalive_.set(owner.now() + seconds_of(TCP_KEEPINTVL));
        }
    }

    // For TCP_USER_TIMEOUT. The network reports no acknowledgements, so this looks 16 times in each timeout.
    void watch_progress()
    {
        if (!link_ || failure() || user_timeout() == duration() || progress_check_.is_set())
            return;
        if (link_->is_connected(side_) && unsent() == 0 && link_->room(side_) != 0) {
            stuck_since_.reset();
            return;
        }
        // The bytes that have reached the peer's machine, and those that the peer has read.
        auto const progress = (written_ - link_->unsent(side_)) + (written_ + link_->room(side_));
        if (std::exchange(progress_, progress) != progress || !stuck_since_)
            stuck_since_ = owner.now();
        if (owner.now() - *stuck_since_ >= user_timeout())
            time_out();
        else
            progress_check_.set(owner.now() + user_timeout() / 16);
    }

    bool open_port(endpoint const& local, error_code& ec)
    {
        if (auto port = network().listen<listening>(owner.machine(), local, owner.lane(), ec))
            ports_.push_back(std::move(port));
        return !ec;
    }
    void stop_listening()
    {
        for (auto const& port : std::exchange(ports_, {}))
            network().unlisten(owner.machine(), port->local);
    }
    listening* waiting_port() const
    {
        for (auto const& port : ports_)
            if (!port->accepted.empty())
                return port.get();
        return nullptr;
    }
    void attach(std::shared_ptr<connection> link, int side)
    {
        link_ = std::move(link);
        side_ = side;
        error_taken_ = timed_out_ = false;
        stuck_since_.reset();
        note_life();
        link_->waits(side_).lane = &owner.lane();
        await_input();
        options_changed();
    }
    // The network completes a ticket once, so each event asks for the next one.
    void await_input()
    {
        auto const ticket = input_.set();
        for (auto const& port : ports_) {
            port->waits = {ticket};
            port->promised = 0;
        }
        if (link_)
            link_->waits(side_).connect = link_->waits(side_).read = ticket;
    }
    // As on Linux, only a socket that was found full reports that it has room again.
    bool has_room()
    {
        if (!link_->is_writable(side_) && !room_.is_set())
            link_->waits(side_).write = room_.set();
        return link_->is_writable(side_);
    }

    std::vector<std::shared_ptr<listening>> ports_;
    std::shared_ptr<connection> link_;
    int side_ = 0;
    bool connecting_ = false, error_taken_ = false, reads_ended_ = false, writes_ended_ = false;
    bool timed_out_ = false;
    int unanswered_ = 0; // probes
    time_point last_life_{};
    deadline stuck_since_{};
    std::size_t written_ = 0, progress_ = 0;
    callback input_{owner, [this] {
                        note_life();
                        await_input();
                        changed();
                    }};
    callback room_{owner, [this] {
                       if (has_room())
                           changed();
                   }};
    callback keepalive_{owner, [this] { keep_alive(); }};
    callback progress_check_{owner, [this] { watch_progress(); }};
};

} // namespace perdure::simulation::detail::kernel

#endif
