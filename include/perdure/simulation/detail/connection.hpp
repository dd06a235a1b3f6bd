// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SIMULATION_DETAIL_CONNECTION_HPP
#define PERDURE_SIMULATION_DETAIL_CONNECTION_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/simulation/detail/network.hpp>

#include <boost/asio/error.hpp>
#include <boost/asio/ip/tcp.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <limits>
#include <memory>
#include <optional>
#include <span>
#include <utility>
#include <vector>

namespace perdure::simulation::detail {

/** A TCP connection: the kernels' state at both ends, side 0 being the one that connects.
 *
 *  Segments of one direction arrive in order; the first that is lost or meets a cut link is sent
 *  again, ever more rarely, and breaks the connection after stream_timeout. A segment needs both
 *  directions of the link, because its acknowledgement comes back. A segment to a side that is gone
 *  is answered by a reset; while the machine has no power by nothing.
 *
 *  If the network has a rate, written bytes first wait in `queued`. Only the first segment there
 *  holds a place at the machine's interface, so connections take turns. None leaves while an earlier
 *  one is sent again.
 */
class connection final : public tcp_connection, public std::enable_shared_from_this<connection> {
public:
    using tcp = asio::ip::tcp;

    connection(network& n, machine& from, machine& to, tcp::endpoint source, tcp::endpoint target)
        : network_(n), sides_{side(from, source), side(to, target)}
    {
        sides_[1].gone = true; // until it is accepted by its machine
    }

    tcp::endpoint const& local(int i) const noexcept { return at(i).endpoint; }
    tcp::endpoint const& remote(int i) const noexcept { return at(1 - i).endpoint; }

    /// Waiting operations of a side, in the lane of its process.
    struct waiting {
        detail::lane* lane = nullptr;
        lane::ticket connect = lane::none, read = lane::none, write = lane::none;
    };
    waiting& waits(int i) noexcept { return at(i).waits; }

    // ---- opening

    void connect()
    {
        begin_trying(at(0));
        at(0).retry_after = std::chrono::seconds(1); // for the first packet (RFC 6298, section 2)
        after(delay(), [](connection& c) { c.try_connect(); });
    }
    /// The accepting side is connected from the beginning, the other when it knows.
    bool is_connected(int i) const noexcept { return i == 1 || connected_; }
    error_code const& failure(int i) const noexcept { return at(i).broken; }

    // ---- transfer

    bool has_received(int i) const { return !at(i).received.empty(); }
    /// The bytes that have arrived and were not read yet.
    std::span<std::byte const> received(int i) const { return at(i).received; }
    /// The peer sends no more, and all that it sent has come.
    bool has_ended(int i) const { return at(i).ended; }
    bool is_readable(int i) const { return !at(i).received.empty() || at(i).ended || at(i).broken; }
    /// Takes what has come, at most `out`.
    std::size_t read(int i, std::span<std::byte> out, error_code& ec)
    {
        auto& s = at(i);
        if (s.received.empty()) {
            ec = s.broken  ? s.broken
                 : s.ended ? error_code(asio::error::eof)
                           : asio::error::would_block;
            return 0;
        }
        auto const n = shorten(s, (std::min)(out.size(), s.received.size()));
        auto const end = s.received.begin() + static_cast<std::ptrdiff_t>(n);
        std::copy(s.received.begin(), end, out.begin());
        s.received.erase(s.received.begin(), end);
        // The sender learns of the room a little later, and may have used it up by then.
        after(delay(), [i](connection& c) {
            if (c.is_writable(1 - i))
                c.wake(c.at(1 - i), c.at(1 - i).waits.write);
        });
        return n;
    }

    bool is_writable(int i) const { return at(i).broken || at(i).finished || room(i) != 0; }
    /// Takes as much as there is room for.
    std::size_t write(int i, std::span<std::byte const> in, error_code& ec)
    {
        auto& s = at(i);
        if (s.broken || s.finished) {
            ec = s.broken ? s.broken : error_code(asio::error::broken_pipe);
            return 0;
        }
        auto const n = shorten(s, std::min<std::size_t>(in.size(), room(i)));
        if (n != 0)
            enqueue(i, in.first(n), false);
        return n;
    }
    /// Sends an empty segment if nothing is under way, to learn whether the peer is gone (keepalive).
    void probe(int i)
    {
        if (!at(i).broken && !at(i).finished && at(i).outgoing.empty() && at(i).queued.empty())
            enqueue(i, {}, false);
    }
    /// Bytes that were written and have not reached the peer's machine.
    std::size_t unsent(int i) const { return at(i).unsent; }
    std::size_t room(int i) const
    {
        auto const used = at(i).unsent + at(1 - i).received.size();
        auto const window = static_cast<std::size_t>(network_.options().stream_window);
        auto const in_window = window > used ? window - used : 0;
        if (!is_paced(i))
            return in_window;
        auto const& s = at(i);
        return (std::min)(in_window, s.queue_limit - (std::min)(s.queue_limit, s.queued_bytes));
    }
    /// Bounds the bytes that wait for the machine's interface, as TCP_NOTSENT_LOWAT does: 0 lifts the bound.
    void limit_queue(int i, std::size_t bytes)
    {
        at(i).queue_limit = bytes != 0 ? bytes : unlimited;
    }

    // ---- ends

    /// No more will be written; what was written still arrives.
    void finish(int i)
    {
        if (!std::exchange(at(i).finished, true) && !at(i).broken)
            enqueue(i, {}, true);
    }
    /// The process has closed its side or was killed: its kernel goes on sending, and refuses what
    /// comes.
    void close(int i)
    {
        auto& s = at(i);
        s.waits = {};
        if (std::exchange(s.gone, true))
            return;
        if (s.received.empty() && !s.broken && is_connected(i))
            finish(i);
        else
            abort(i);
    }
    /// The side is gone, and the peer hears of it by a reset.
    void abort(int i)
    {
        at(i).gone = true;
        at(i).discard();
        reset_peer(i);
    }
    bool is_on(int i, machine const& m) const noexcept override { return at(i).host == &m; }
    void lose_power(int i) override
    {
        auto& s = at(i);
        s.waits = {};
        if (std::exchange(s.gone, true))
            return;
        s.discard();
        // A peer that waits for room probes the window, and so finds that nobody is there.
        if (!std::exchange(s.received, {}).empty() && is_writable(1 - i))
            wake(at(1 - i), at(1 - i).waits.write);
        if (network_.random().chance(network_.options().reset_on_crash))
            reset_peer(i);
    }
    void lose_process(int i) override { close(i); }

    /// The kernel of the accepting machine has taken the connection in.
    void accept() noexcept { at(1).gone = false; }
    void refuse() override
    {
        after(delay(), [](connection& c) {
            c.fail(0, asio::error::connection_refused, event::connection_refused);
        });
    }

private:
    static constexpr std::size_t unlimited = (std::numeric_limits<std::size_t>::max)();

    struct segment {
        std::vector<std::byte> bytes;
        bool last;
        duration sent{};
        std::optional<duration> arrival{}; // if it has passed `queued`
    };
    struct side {
        side(machine& m, tcp::endpoint e) : host(&m), endpoint(std::move(e)) {}

        void discard()
        {
            outgoing.clear();
            queued.clear();
            queued_bytes = 0;
        }

        machine* host;
        tcp::endpoint endpoint;
        waiting waits{};
        std::vector<std::byte> received{};
        bool ended = false;    // everything that the peer sent is in `received`
        bool finished = false; // nothing more may be written
        bool gone = false;     // nobody is there any more
        error_code broken{};
        std::deque<segment> outgoing{};
        std::size_t unsent = 0; // bytes in `queued` and `outgoing`
        duration arrival{};     // of the newest segment, if nothing goes wrong
        duration tried_since{};
        duration retry_after{};
        bool under_way = false;
        std::deque<segment> queued{};
        std::size_t queued_bytes = 0;
        std::size_t queue_limit = unlimited;
        bool departing = false;      // the first of `queued` is at the interface
        bool retransmitting = false; // the first of `outgoing` was lost
    };

    side& at(int i) noexcept { return sides_[static_cast<std::size_t>(i)]; }
    side const& at(int i) const noexcept { return sides_[static_cast<std::size_t>(i)]; }

    duration now() const noexcept { return at(0).host->now(); }
    network_options options() const
    {
        return at(0).host == at(1).host ? network::loopback() : network_.options_between(*at(0).host, *at(1).host);
    }
    duration delay() { return network_.draw_delay(options()); }

    template <class F>
    void after(duration d, F f)
    {
        network_.lane().post_after(d, [self = shared_from_this(), f] { f(*self); });
    }
    void wake(side& s, lane::ticket t)
    {
        if (s.waits.lane)
            s.waits.lane->complete(t, {});
    }
    std::size_t shorten(side& s, std::size_t n)
    {
        auto const shorter = network_.random().below(std::max<std::size_t>(n, 1));
        if (!network_.random().chance(options().shortened_transfer) || shorter == 0)
            return n;
        s.host->record(event::transfer_shortened);
        return static_cast<std::size_t>(shorter);
    }

    // A packet and its answer can pass between the machines now.
    bool passes(int from)
    {
        auto const& a = *at(from).host;
        auto const& b = *at(1 - from).host;
        auto const& links = network_.links();
        auto const lost = network_.random().chance(options().loss);
        return !lost && b.powered && !b.clock.is_suspended() && a.powered &&
               !links.is_cut(a.id, b.id) && !links.is_cut(b.id, a.id);
    }
    void begin_trying(side& s)
    {
        s.tried_since = now();
        s.retry_after = network_.options().retransmit_after;
    }
    // False if it has been tried for too long.
    template <class Again>
    bool try_again(int i, duration limit, Again again)
    {
        auto& s = at(i);
        if (now() - s.tried_since >= limit) {
            fail(i, asio::error::timed_out, event::connection_timed_out);
            return false;
        }
        s.host->record(event::segment_retransmitted, at(1 - i).host->id);
        after(s.retry_after, again);
        s.retry_after = std::min<duration>(s.retry_after * 2, std::chrono::minutes(2));
        return true;
    }

    void try_connect()
    {
        if (at(0).gone || at(0).broken)
            return;
        if (!passes(0) || !network_.arrive(*at(1).host, *this, at(1).endpoint)) {
            // Linux gives a connection request up after 127 s.
            auto const limit =
                std::min<duration>(network_.options().stream_timeout, std::chrono::seconds(127));
            try_again(0, limit, [](connection& c) { c.try_connect(); });
            return;
        }
        if (at(1).gone)
            return; // refused
        after(delay(), [](connection& c) { c.connected(); });
    }
    void connected()
    {
        connected_ = true;
        if (at(0).gone)
            return reset_peer(0);
        at(0).host->record(event::connection_opened, at(1).host->id);
        wake(at(0), at(0).waits.connect);
        send(0);
        send(1);
    }

    // The queue keeps the order even if the test has removed the rate meanwhile.
    bool is_paced(int i) const { return options().bytes_per_second != 0 || !at(i).queued.empty(); }

    void enqueue(int i, std::span<std::byte const> bytes, bool last)
    {
        auto& from = at(i);
        from.unsent += bytes.size();
        if (is_paced(i))
            return queue_segments(i, bytes, last);
        from.arrival = (std::max)(from.arrival, now() + delay());
        from.outgoing.push_back({std::vector(bytes.begin(), bytes.end()), last, now()});
        send(i);
    }
    void queue_segments(int i, std::span<std::byte const> bytes, bool last)
    {
        // A segment takes 4 ms, which is far below any timeout and needs few events.
        auto const most = static_cast<std::size_t>(
            std::clamp<std::uint64_t>(options().bytes_per_second / 250, 1448, 65536));
        auto& s = at(i);
        s.queued_bytes += bytes.size();
        do {
            if (s.queued.size() < 2 || s.queued.back().bytes.size() >= most)
                s.queued.push_back({{}, false, now()});
            auto& to = s.queued.back().bytes;
            auto const part = bytes.first((std::min)(bytes.size(), most - to.size()));
            to.insert(to.end(), part.begin(), part.end());
            bytes = bytes.subspan(part.size());
        } while (!bytes.empty());
        s.queued.back().last = last;
        depart(i);
    }
    void depart(int i)
    {
        auto& s = at(i);
        if (s.queued.empty() || s.retransmitting || std::exchange(s.departing, true))
            return;
        after(network_.depart(*s.host, *at(1 - i).host, s.queued.front().bytes.size()) - now(),
              [i](connection& c) { c.departed(i); });
    }
    void departed(int i)
    {
        auto& s = at(i);
        s.departing = false;
        if (s.queued.empty())
            return;
        auto& first = s.outgoing.emplace_back(std::move(s.queued.front()));
        s.queued.pop_front();
        s.queued_bytes -= first.bytes.size();
        first.arrival = s.arrival = (std::max)(s.arrival, now() + delay());
        if (s.queued_bytes <= s.queue_limit / 2 && is_writable(i))
            wake(s, s.waits.write);
        send(i);
        depart(i);
    }
    void send(int i)
    {
        auto& s = at(i);
        if (!connected_ || s.outgoing.empty() || std::exchange(s.under_way, true))
            return;
        begin_trying(s);
        auto const arrival = s.outgoing.front().arrival.value_or(s.arrival);
        after((std::max)(arrival - now(), duration()), [i](connection& c) { c.try_send(i); });
    }
    void try_send(int i)
    {
        auto& s = at(i);
        auto& peer = at(1 - i);
        if (s.outgoing.empty() || s.broken) {
            s.under_way = false;
            return;
        }
        s.retransmitting =
            !passes(i) || network_.swallows(*s.host, *peer.host, s.outgoing.front().bytes.size());
        if (s.retransmitting) {
            try_again(i, network_.options().stream_timeout, [i](connection& c) { c.try_send(i); });
            return;
        }
        s.under_way = false;
        if (peer.gone) {
            s.discard();
            after(delay(), [i](connection& c) {
                c.fail(i, asio::error::connection_reset, event::connection_reset);
            });
            return;
        }
        auto const first = std::move(s.outgoing.front());
        s.outgoing.pop_front();
        s.unsent -= first.bytes.size();
        peer.received.insert(peer.received.end(), first.bytes.begin(), first.bytes.end());
        peer.ended = first.last;
        peer.host->record(event::bytes_delivered, s.host->id, first.bytes.size(),
                          digest(first.bytes), first.sent);
        wake(peer, peer.waits.read);
        send(i);
        depart(i);
    }

    // The peer is told that the connection is gone, if that reaches it.
    void reset_peer(int i)
    {
        after(delay(), [i](connection& c) {
            auto const& links = c.network_.links();
            if (!links.is_cut(c.at(i).host->id, c.at(1 - i).host->id))
                c.fail(1 - i, asio::error::connection_reset, event::connection_reset);
        });
    }
    void fail(int i, error_code ec, event what)
    {
        auto& s = at(i);
        if (s.gone || s.broken)
            return;
        s.broken = ec;
        s.discard();
        s.host->record(what, at(1 - i).host->id);
        for (auto const t : {s.waits.connect, s.waits.read, s.waits.write})
            wake(s, t);
    }

    network& network_;
    std::array<side, 2> sides_;
    bool connected_ = false;
};

/// The kernel's side of an acceptor.
struct listening final : tcp_listener {
    static constexpr std::size_t backlog = 128;

    listening(detail::lane& l, asio::ip::tcp::endpoint const& e) : lane(&l) { local = e; }

    bool arrive(tcp_connection& c) override
    {
        if (accepted.size() >= backlog)
            return false;
        auto& arrived = static_cast<connection&>(c);
        arrived.accept();
        accepted.push_back(arrived.shared_from_this());
        wake();
        return true;
    }
    /// Each connection completes one waiting operation, which then takes it.
    void wake()
    {
        for (auto const t : waits) {
            if (promised == accepted.size())
                return;
            promised += lane->complete(t, {});
        }
    }
    /// Null if the port was closed meanwhile.
    std::shared_ptr<connection> take()
    {
        if (accepted.empty())
            return nullptr;
        auto first = std::move(accepted.front());
        accepted.pop_front();
        --promised;
        return first;
    }
    /// Those that nobody has accepted are gone.
    void close() override
    {
        promised = 0;
        for (auto const& c : std::exchange(accepted, {}))
            c->abort(1);
    }

    detail::lane* lane;
    std::deque<std::shared_ptr<connection>> accepted{};
    std::size_t promised = 0; // of these, to operations that are about to complete
    std::vector<lane::ticket> waits{};
};

} // namespace perdure::simulation::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
