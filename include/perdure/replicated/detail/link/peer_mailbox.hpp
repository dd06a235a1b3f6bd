// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_REPLICATED_DETAIL_LINK_PEER_MAILBOX_HPP
#define PERDURE_REPLICATED_DETAIL_LINK_PEER_MAILBOX_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/invariant.hpp>
#include <perdure/replicated/detail/link/peer_engine.hpp>
#include <perdure/replicated/peer_link_event.hpp>
#include <perdure/world/detail/any_world.hpp>
#include <perdure/world/detail/handover_queue.hpp>
#include <perdure/world/waiter_queue.hpp>

#include <boost/asio/error.hpp>

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <utility>
#include <vector>

namespace perdure::detail {

/// Connects the peer engine to the callers that wait for a message, for room to send, or for the
/// close.
///
/// Invariant: the count of unread bytes is that of the unread messages.
class peer_mailbox final : public peer_listener {
    using message_view = std::span<std::byte const>;

public:
    peer_mailbox(any_world world, peer_link_options options)
        : engine_(make_peer_engine(std::move(world), std::move(options), *this)),
          immediate_(engine_->executor()),
          receivers_(engine_->executor()),
          closers_(engine_->executor())
    {
    }
    peer_mailbox(peer_mailbox const&) = delete;
    peer_mailbox& operator=(peer_mailbox const&) = delete;

    asio::any_io_executor const& executor() const noexcept { return engine_->executor(); }
    ~peer_mailbox() { abandon(); }

    peer_engine& engine() const noexcept { return *engine_; }

    void abandon()
    {
        engine_->stop();
        ended_by_ = asio::error::operation_aborted;
        senders_.clear();
        receivers_.cancel_all();
        closers_.cancel_all();
    }

    template <class Handler>
    void close(Handler&& handler)
    {
        closers_.push(std::forward<Handler>(handler));
        if (ended_by_)
            return closers_.complete_all(ended_by_);
        if (std::exchange(closing_, true))
            return;
        for (auto& [to, waiting] : std::exchange(senders_, {}))
            waiting.complete_all(errc::closed);
        engine_->close();
    }

    // -- sending

    /// A new message never overtakes senders that wait.
    error_code try_send(member_id to, std::uint8_t channel, message_view message)
    {
        auto const queue = senders_.find({to, channel});
        // The queue is empty if all its senders were cancelled.
        return queue != senders_.end() && !queue->second.empty()
                   ? error_code(errc::overloaded)
                   : engine_->send(to, channel, message);
    }

    template <class Handler>
    void send(member_id to, std::uint8_t channel, message_view message, Handler&& handler)
    {
        auto const ec = try_send(to, channel, message);
        if (must_wait(ec)) {
            auto const queue = senders_.try_emplace({to, channel}, engine_->executor()).first;
            queue->second.push(std::forward<Handler>(handler),
                               std::vector(message.begin(), message.end()));
        } else {
            immediate_.push(std::forward<Handler>(handler));
            immediate_.complete_front(ec);
        }
    }

    void remove_peer(member_id id)
    {
        engine_->remove_peer(id);
        send_waiting(id);
    }

    // -- receiving

    bool try_receive(peer_message& to)
    {
        auto message = receivers_.poll([this] { return take(); });
        if (message)
            to = std::move(*message);
        return message.has_value();
    }

    template <class Handler>
    void receive(Handler&& handler)
    {
        receivers_.push(handover_queue<peer_message>::claiming(std::forward<Handler>(handler)));
        deliver();
    }

private:
    using sender_queue = waiter_queue<void(error_code), std::vector<std::byte>>;

    static bool must_wait(error_code ec)
    {
        return ec == errc::overloaded || ec == asio::error::not_connected;
    }

    void peer_connected(member_id id, std::uint64_t) override { send_waiting(id); }
    void peer_written(member_id id) override { send_waiting(id); }
    void peer_forgotten(member_id id) override { send_waiting(id); }

    void send_waiting(member_id id)
    {
        for (auto queue = senders_.lower_bound({id, 0});
             queue != senders_.end() && queue->first.first == id;) {
            auto& waiting = queue->second;
            while (!waiting.empty()) {
                auto const ec = engine_->send(id, queue->first.second, waiting.front());
                if (must_wait(ec))
                    break;
                waiting.complete_front(ec);
            }
            queue = waiting.empty() ? senders_.erase(queue) : std::next(queue);
        }
    }

    void message_received(member_id from, message_view bytes) override
    {
        unread_.push_back({from, {bytes.begin(), bytes.end()}});
        unread_bytes_ += cost(unread_.back());
        if (unread_bytes_ > engine_->options().unread_bytes_max)
            engine_->set_reading(false);
    }
    void messages_end() override { deliver(); }

    void peers_closed() override
    {
        ended_by_ = errc::closed;
        deliver();
        closers_.complete_all(error_code());
    }

    void deliver()
    {
        receivers_.deliver([this] { return take(); });
        if (ended_by_)
            receivers_.fail_all(ended_by_);
    }

    std::optional<peer_message> take()
    {
        if (unread_.empty())
            return std::nullopt;
        auto first = std::move(unread_.front());
        unread_.pop_front();
        unread_bytes_ -= cost(first);
        BOOST_ASSERT(unread_.empty() == (unread_bytes_ == 0));
        if (unread_bytes_ <= engine_->options().unread_bytes_max / 2)
            engine_->set_reading(true);
        return first;
    }

    static std::size_t cost(peer_message const& m) { return sizeof m + m.bytes.size(); }

    std::shared_ptr<peer_engine> engine_;
    /// Senders that wait for room.
    std::map<std::pair<member_id, std::uint8_t>, sender_queue> senders_;
    sender_queue immediate_; ///< Completes the senders that need not wait.
    std::deque<peer_message> unread_;
    std::size_t unread_bytes_ = 0;
    handover_queue<peer_message> receivers_;
    waiter_queue<void(error_code)> closers_;
    bool closing_ = false;
    error_code ended_by_; ///< The error that later receives and closes get.
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
