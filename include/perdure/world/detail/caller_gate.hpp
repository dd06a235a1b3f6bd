// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORLD_DETAIL_CALLER_GATE_HPP
#define PERDURE_WORLD_DETAIL_CALLER_GATE_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/config.hpp>
#include <perdure/detail/new_shared.hpp>

#include <boost/asio/execution_context.hpp>

#include <atomic>
#include <chrono>
#include <memory>
#include <thread>

namespace perdure::detail {

/// Keeps other threads away from a loop that shuts down, because Asio forbids posts during that.
class caller_gate {
public:
    /// Returns false once it is closed. Otherwise leave() must follow.
    bool enter() noexcept
    {
        auto seen = word_.load();
        while (!(seen & closed))
            if (word_.compare_exchange_weak(seen, seen + 1))
                return true;
        return false;
    }
    void leave() noexcept { --word_; }
    bool is_closed() const noexcept { return (word_.load() & closed) != 0; }

    /// Waits for the threads that have entered. They post a call, or finish a blocking append.
    void close() noexcept
    {
        word_ |= closed;
        while (word_.load() != closed)
            std::this_thread::sleep_for(std::chrono::microseconds(100));
    }

private:
    static constexpr unsigned closed = 1U << 31;
    std::atomic<unsigned> word_{0}; ///< `closed`, plus the number of threads inside.
};

/// Stays inside a gate for its lifetime. False if the gate was closed.
class gate_visit {
public:
    explicit gate_visit(caller_gate& gate) noexcept : gate_(gate.enter() ? &gate : nullptr) {}
    gate_visit(gate_visit const&) = delete;
    gate_visit& operator=(gate_visit const&) = delete;
    ~gate_visit()
    {
        if (gate_)
            gate_->leave();
    }
    explicit operator bool() const noexcept { return gate_ != nullptr; }

private:
    caller_gate* gate_;
};

/// Holds the gate of a context. Objects share it, because they may outlive the context.
class gate_service final : public asio::execution_context::service {
public:
    using key_type = gate_service;
    inline static asio::execution_context::id id;

    explicit gate_service(asio::execution_context& context) : service(context) {}

    std::shared_ptr<caller_gate> const gate = new_shared<caller_gate>();

private:
    void shutdown() override {}
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
