// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_DETAIL_MAKE_SENDER_ENGINE_HPP
#define PERDURE_DETECTOR_DETAIL_MAKE_SENDER_ENGINE_HPP

#include <perdure/detail/new_shared.hpp>
#include <perdure/detector/detail/heartbeat_codec.hpp>
#include <perdure/detector/detail/heartbeat_keys.hpp>
#include <perdure/detector/detail/heartbeat_schedule.hpp>
#include <perdure/detector/detail/require.hpp>
#include <perdure/detector/detail/sender_engine.hpp>
#include <perdure/detector/detail/sending_sockets.hpp>
#include <perdure/detector/detail/throw_if_not_open.hpp>
#include <perdure/world/detail/alarm.hpp>
#include <perdure/world/detail/any_datagrams.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

template <class World>
class sender_state final : public sender_engine,
                           public std::enable_shared_from_this<sender_state<World>> {
public:
    sender_state(World w, heartbeat_sender_options o)
        : world_(std::move(w)),
          options_(std::move(o)),
          sockets_(world_, options_.from),
          timer_(world_),
          schedule_(checked(options_.interval), world_.now())
    {
        content_.cluster = options_.cluster;
        content_.node = options_.node;
        content_.boot = options_.boot;
        content_.interval = options_.interval;
    }

    asio::any_io_executor executor() const override { return world_.get_executor(); }

    void open(error_code& ec) override
    {
        sockets_.open(options_.listeners, ec, on_closed_port);
        if (ec)
            return;
        opened_ = true;
        content_.leaving = false;
        schedule_.set_interval(content_.interval, world_.now());
        wait();
    }
    void open() override
    {
        error_code ec;
        open(ec);
        throw_if_not_open(ec, "heartbeat_sender::open", options_.from);
    }

    void close() override
    {
        opened_ = false;
        timer_.cancel();
        sockets_.close();
    }

    void leave() override
    {
        announce_leave(1);
        close();
    }
    void announce_leave(int copies) override
    {
        if (!opened_)
            return;
        content_.leaving = true;
        for (auto const sequence = schedule_.take(world_.now()); copies != 0; --copies)
            send(sequence);
    }

    void set_progress(work_progress progress) override { content_.progress = progress; }
    std::optional<work_progress> progress() override
    {
        return options_.progress && !content_.leaving ? options_.progress() : content_.progress;
    }
    void set_interval(std::chrono::microseconds interval) override
    {
        content_.interval = checked(interval);
        schedule_.set_interval(interval, world_.now());
        if (opened_)
            wait();
    }

    void add_listener(asio::ip::udp::endpoint const& listener) override
    {
        auto& all = options_.listeners;
        if (std::find(all.begin(), all.end(), listener) == all.end())
            all.push_back(listener);
    }
    void remove_listener(asio::ip::udp::endpoint const& listener) override
    {
        std::erase(options_.listeners, listener);
    }
    void send_to(asio::ip::udp::endpoint const& to, std::span<std::byte const> bytes) override
    {
        if (opened_)
            sockets_.send({&to, 1}, bytes);
    }

    boot_id boot() const override { return content_.boot; }
    asio::ip::udp::endpoint local_endpoint() const override { return sockets_.local_endpoint(); }
    heartbeat_sender_counters counters() const override
    {
        auto c = sockets_.counters();
        c.skipped = schedule_.skipped();
        return c;
    }
    error_code last_error() const override { return sockets_.last_error(); }

private:
    static std::chrono::microseconds checked(std::chrono::microseconds interval)
    {
        require_option(interval >= std::chrono::milliseconds(1) &&
                           interval <= std::chrono::hours(1),
                       "heartbeat_sender_options::interval", std::chrono::nanoseconds(interval),
                       "at least 1 ms and at most an hour");
        return interval;
    }

    void wait()
    {
        if (!has_schedule)
            return;
        timer_.set(schedule_.next_deadline(), [weak = this->weak_from_this()] {
            auto const self = weak.lock();
            if (!self || !self->opened_)
                return;
            if (auto const sequence = self->schedule_.handle_timeout(self->world_.now()))
                self->send(*sequence);
            self->wait();
        });
    }

    void send(std::uint64_t sequence)
    {
        content_.sequence = sequence;
        content_.progress = progress();
        std::array<std::byte, heartbeat_size_max> room;
        if (opened_) // `progress` may have closed the sender.
            sockets_.send(options_.listeners,
                          encode_heartbeat(content_, description, options_.keys, room));
    }

    World world_;
    heartbeat_sender_options options_;
    sending_sockets<World> sockets_;
    alarm<World> timer_;
    heartbeat_schedule schedule_;
    heartbeat content_;
    bool opened_ = false;
};

template <class World>
std::shared_ptr<sender_engine> make_sender_engine(World world, heartbeat_sender_options options)
{
    options.keys = heartbeat_keys("heartbeat_sender_options::", options);
    return new_shared<sender_state<World>>(std::move(world), std::move(options));
}

} // namespace perdure::detail

#endif
