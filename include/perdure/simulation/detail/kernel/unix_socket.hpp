// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SIMULATION_DETAIL_KERNEL_UNIX_SOCKET_HPP
#define PERDURE_SIMULATION_DETAIL_KERNEL_UNIX_SOCKET_HPP

#include <perdure/simulation/detail/kernel/file_calls.hpp>
#include <perdure/simulation/detail/kernel/socket.hpp>

#include <algorithm>
#include <cstddef>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <sys/un.h>
#include <utility>
#include <vector>

namespace perdure::simulation::detail::kernel {

/// A Unix domain socket. A machine has one process, so both ends belong to that one.
class unix_socket final : public socket, public std::enable_shared_from_this<unix_socket> {
public:
    unix_socket(process& p, int t) : socket(p, AF_UNIX, t) {}
    ~unix_socket() override
    {
        if (auto const other = other_.lock(); other && type != SOCK_DGRAM) {
            other->reads_ended_ = other->writes_ended_ = true;
            other->error_ = inbox_.empty() ? 0 : ECONNRESET;
            other->changed();
        }
    }

    static void pair(unix_socket& a, unix_socket& b)
    {
        a.other_ = b.weak_from_this();
        b.other_ = a.weak_from_this();
        a.peer_ = b.name_;
        b.peer_ = a.name_;
    }

    unsigned ready() override
    {
        if (listening_)
            return waiting_.empty() ? 0 : unsigned(EPOLLIN);
        if (!peer_ && type != SOCK_DGRAM)
            return EPOLLOUT | EPOLLHUP;
        auto const other = other_.lock();
        return (inbox_.empty() ? 0u : EPOLLIN) | (reads_ended_ ? EPOLLIN | EPOLLRDHUP : 0u) |
               (reads_ended_ && writes_ended_ ? EPOLLHUP : 0u) | (error_ != 0 ? EPOLLERR : 0u) |
               (other && other->is_full(*this) ? 0u : EPOLLOUT);
    }
    long read(std::span<std::byte> to, transfer& how) override
    {
        if (!peer_ && type != SOCK_DGRAM)
            return is_stream() ? -EINVAL : -ENOTCONN;
        if (inbox_.empty())
            return reads_ended_ ? -take_error() : -EAGAIN;
        auto& first = inbox_.front();
        auto const n = copy_bytes(first.bytes, to);
        how.peer = first.sender;
        how.cut_off = is_stream() ? 0 : first.bytes.size() - n;
        if ((how.flags & MSG_PEEK) != 0)
            return static_cast<long>(n);
        queued_ -= n + how.cut_off;
        if (n + how.cut_off == first.bytes.size())
            inbox_.pop_front();
        else
            first.bytes.erase(first.bytes.begin(), first.bytes.begin() + static_cast<long>(n));
        for (auto const& weak : std::exchange(refused_, {}))
            if (auto const sender = weak.lock())
                sender->changed();
        return static_cast<long>(n);
    }
    long write(std::span<std::byte const> from, transfer& how) override
    {
        if (writes_ended_)
            return -EPIPE;
        auto const target = how.peer && type == SOCK_DGRAM ? find(*how.peer) : other_.lock();
        if (!target)
            return peer_ ? -ECONNREFUSED : -ENOTCONN;
        if (!is_stream() && from.size() > capacity)
            return -EMSGSIZE;
        if (target->is_full(*this))
            return -EAGAIN;
        if (is_stream() && from.empty())
            return 0;
        if (is_stream())
            from = from.first((std::min)(from.size(), capacity - target->queued_));
        if (!is_stream() || target->inbox_.empty())
            target->inbox_.push_back({name_, {}});
        auto& last = target->inbox_.back().bytes;
        last.insert(last.end(), from.begin(), from.end());
        target->queued_ += from.size();
        target->is_full(*this);
        target->changed();
        return static_cast<long>(from.size());
    }
    long available() override { return inbox_.empty() ? 0 : std::ssize(inbox_.front().bytes); }

    long bind(socket_address const& a) override
    {
        if (name_.size > sizeof(sa_family_t))
            return -EINVAL;
        auto const path = path_of(a);
        auto& bound = owner.state<names>().all[path];
        // As on Linux, the file stays after the socket is closed, until somebody removes it.
        auto const result = !path.starts_with('/')
                                ? (bound.expired() ? 0 : -EEXIST)
                                : on_disk(owner, [&](files& all, error_code& ec) {
                                      all.open(path, open_mode::create_new, ec);
                                  });
        if (result < 0)
            return result == -EEXIST ? -EADDRINUSE : result;
        bound = weak_from_this();
        name_ = a;
        return 0;
    }
    long listen() override
    {
        if (type == SOCK_DGRAM || peer_)
            return peer_ ? -EINVAL : -EOPNOTSUPP;
        listening_ = true;
        return 0;
    }
    bool is_listening() const override { return listening_; }
    std::shared_ptr<socket> accept() override
    {
        if (waiting_.empty())
            return nullptr;
        auto first = std::move(waiting_.front());
        waiting_.pop_front();
        return first;
    }
    long connect(socket_address const& a) override
    {
        auto const target = find(a);
        if (type == SOCK_DGRAM) {
            other_ = target;
            peer_ = target->name_;
            return 0;
        }
        if (peer_ || !target->listening_)
            return peer_ ? -EISCONN : -ECONNREFUSED;
        auto const& made =
            target->waiting_.emplace_back(std::make_shared<unix_socket>(owner, type));
        made->name_ = target->name_;
        pair(*this, *made);
        target->changed();
        changed();
        return 0;
    }
    long shutdown(bool reads, bool writes) override
    {
        end(reads, writes);
        if (auto const other = other_.lock(); other && type != SOCK_DGRAM)
            other->end(writes, reads);
        return 0;
    }
    socket_address local() const override { return name_; }
    std::optional<socket_address> peer() const override { return peer_; }
    int take_error() override { return std::exchange(error_, 0); }

private:
    static constexpr std::size_t capacity = 212'992; // Linux's default

    struct names {
        explicit names(process&) {}
        std::map<std::string, std::weak_ptr<unix_socket>> all;
    };
    struct message {
        socket_address sender;
        std::vector<std::byte> bytes;
    };

    static socket_address unnamed()
    {
        sa_family_t const only = AF_UNIX;
        return {&only, sizeof only};
    }
    // A name that begins with a zero byte is no file.
    std::string path_of(socket_address const& a) const
    {
        std::string const name(reinterpret_cast<char const*>(&a.bytes) + sizeof(sa_family_t),
                               a.size - sizeof(sa_family_t));
        if (a.bytes.ss_family != AF_UNIX || name.empty())
            throw call_error{EINVAL};
        return name[0] == '\0' ? name : full_path(owner, AT_FDCWD, name.substr(0, name.find('\0')));
    }
    std::shared_ptr<unix_socket> find(socket_address const& a) const
    {
        auto const path = path_of(a);
        if (path.starts_with('/') && !owner.machine().disk.exists(path))
            throw call_error{ENOENT};
        auto found = owner.state<names>().all[path].lock();
        if (!found || found->type != type)
            throw call_error{found ? EPROTOTYPE : ECONNREFUSED};
        return found;
    }
    // If the socket is full, the next read notifies the sender.
    bool is_full(unix_socket& sender)
    {
        auto const is_sender = [&](auto const& weak) { return weak.lock().get() == &sender; };
        if (queued_ >= capacity && std::none_of(refused_.begin(), refused_.end(), is_sender))
            refused_.push_back(sender.weak_from_this());
        return queued_ >= capacity;
    }
    void end(bool reads, bool writes)
    {
        reads_ended_ = reads_ended_ || reads;
        writes_ended_ = writes_ended_ || writes;
        changed();
    }

    socket_address name_ = unnamed();
    std::optional<socket_address> peer_;
    std::weak_ptr<unix_socket> other_;
    std::deque<message> inbox_;
    std::size_t queued_ = 0;
    std::vector<std::weak_ptr<unix_socket>> refused_;
    std::deque<std::shared_ptr<unix_socket>> waiting_;
    bool listening_ = false, reads_ended_ = false, writes_ended_ = false;
    int error_ = 0;
};

} // namespace perdure::simulation::detail::kernel

#endif
