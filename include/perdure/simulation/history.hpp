// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_SIMULATION_HISTORY_HPP
#define PERDURE_SIMULATION_HISTORY_HPP

#include <perdure/config.hpp>

#include <algorithm>
#include <chrono>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <ostream>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

namespace perdure::simulation {

/// The outcome of an operation, as far as its client knows.
enum class outcome : std::uint8_t {
    /// No answer came, or an inconclusive one. The operation took effect, will do so at any later
    /// time, or never will.
    unknown,
    returned,  ///< It took effect before it returned.
    no_effect, ///< It never takes effect.
};

namespace detail {

// A value of the user's on the line of its operation; "{..}" where there is no way to print it.
template <class T>
void print_value(std::ostream& out, T const& value)
{
    if constexpr (std::same_as<T, bool>) {
        out << (value ? "true" : "false");
    } else if constexpr (std::convertible_to<T const&, std::string_view>) {
        out << '"';
        for (char const c : std::string_view(value)) {
            constexpr char digits[] = "0123456789abcdef";
            auto const code = static_cast<unsigned char>(c);
            if (code < ' ' || code == 0x7f)
                out << "\\x" << digits[code >> 4] << digits[code & 15];
            else
                out << (c == '"' || c == '\\' ? "\\" : "") << c;
        }
        out << '"';
    } else if constexpr (requires { out << value; }) {
        out << value;
    } else if constexpr (requires {
                             value.has_value();
                             *value;
                         }) {
        if (value.has_value())
            print_value(out, *value);
        else
            out << "nothing";
    } else if constexpr (requires { std::variant_size<T>::value; }) {
        std::visit([&out](auto const& v) { print_value(out, v); }, value);
    } else {
        out << "{..}";
    }
}

inline std::string microseconds_text(std::chrono::nanoseconds t)
{
    auto const us = std::chrono::duration_cast<std::chrono::microseconds>(t).count();
    auto const fraction = std::to_string(1000 + us % 1000);
    return std::to_string(us / 1000) + "." + fraction.substr(1);
}

} // namespace detail

/** The concurrent operations of a service's clients, and their results: the input for
 *  check_linearizability().
 *
 *      simulation::history<long, long> history([&] { return cluster.now(); });
 *
 *      auto const call = history.call(client, by);           // in a client, before
 *      auto const total = co_await service.async_add(by);
 *      history.returned(call, total);                        // and after
 *
 *  If a client never reports the end of an operation, its outcome is unknown. So you need not do
 *  anything if the co_await throws or the client's process crashes. But if an error proves that the
 *  operation had no effect, had_no_effect() makes the check stricter.
 *
 *  `Command` and `Result` are values. They are printed by `<<` where they have it, also inside std::optional and std::variant.
 *
 *  @par Order          An operation comes before another one if it returned before that one was
 *                      called. Events that one history records keep their order, even within one
 *                      instant of virtual time. Operations passed to add() are concurrent if their
 *                      times only touch.
 *  @par Thread safety  Distinct objects: safe. Shared objects: unsafe.
 */
template <class Command, class Result = std::monostate>
class history {
public:
    /// Returns the current time.
    using clock = std::function<std::chrono::nanoseconds()>;

    /// One operation of a client.
    struct operation {
        std::uint64_t client = 0;          ///< The client's id, used only for display.
        Command command{};                 ///< The request.
        std::chrono::nanoseconds called{}; ///< The time just before the request.
        /// The time of the return; meaningless if there was none.
        std::chrono::nanoseconds ended{};
        simulation::outcome outcome{};  ///< How it ended.
        std::optional<Result> result{}; ///< The response; empty if none was recorded.

        /// On one line.
        friend std::ostream& operator<<(std::ostream& out, operation const& o)
        {
            bool const returned = o.outcome == outcome::returned;
            out << "client " << o.client << (returned ? ", " : ", from ")
                << detail::microseconds_text(o.called);
            if (returned)
                out << " to " << detail::microseconds_text(o.ended);
            out << " ms: ";
            detail::print_value(out, o.command);
            if (o.result) {
                out << " -> ";
                detail::print_value(out, *o.result);
            }
            return out << (returned                          ? ""
                           : o.outcome == outcome::no_effect ? ", had no effect"
                                                             : ", outcome unknown");
        }
    };

    /// Identifies an operation of this history by its index in operations().
    enum class call_id : std::size_t {};

    /** All clients share one clock: `cluster.now()` and not the drifting one of a process, or std::chrono::steady_clock.
     *
     *  Without one, each event is a microsecond after the one before, which is all that the check needs.
     */
    explicit history(clock now = {}) : clock_(std::move(now)) {}

    /// Records that a client is about to start an operation.
    call_id call(std::uint64_t client, Command command)
    {
        operations_.push_back({client, std::move(command), tick(false), {}, {}, {}});
        return static_cast<call_id>(operations_.size() - 1);
    }

    /// The operation took effect, and returned this result.
    /// @throws std::logic_error if its outcome was already recorded.
    void returned(call_id id, Result result)
    {
        returned(id);
        operations_[static_cast<std::size_t>(id)].result = std::move(result);
    }
    /// The operation took effect, and its result does not matter.
    void returned(call_id id)
    {
        auto& o = open(id);
        o.ended = tick(true);
        o.outcome = outcome::returned;
    }
    /// The operation failed with an error that proves it will never take effect.
    void had_no_effect(call_id id) { open(id).outcome = outcome::no_effect; }

    /// Takes over an operation that was recorded elsewhere. @throws std::invalid_argument if it ended before it was called.
    void add(operation o)
    {
        if (o.outcome == outcome::returned && o.ended < o.called)
            throw std::invalid_argument("simulation::history: an operation of client " +
                                        std::to_string(o.client) + " returned " +
                                        std::to_string((o.called - o.ended).count()) +
                                        " ns before it was called");
        operations_.push_back(std::move(o));
    }

    /// All of them, in the order in which they were recorded.
    std::vector<operation> const& operations() const noexcept { return operations_; }

    /// One line an operation.
    friend std::ostream& operator<<(std::ostream& out, history const& h)
    {
        for (auto const& o : h.operations_)
            out << o << '\n';
        return out;
    }

private:
    operation& open(call_id id)
    {
        auto const index = static_cast<std::size_t>(id);
        if (index >= operations_.size() || operations_[index].outcome != outcome::unknown)
            throw std::logic_error(
                "simulation::history: operation " + std::to_string(index) +
                (index < operations_.size() ? " has ended already" : " is not of this history"));
        return operations_[index];
    }

    // Many events may share an instant of virtual time. A call that follows a return gets a later
    // time, so that times alone determine the order.
    std::chrono::nanoseconds tick(bool returns)
    {
        auto const least = last_ + std::chrono::nanoseconds(!returns && last_returned_);
        last_ = clock_ ? (std::max)(clock_(), least) : last_ + std::chrono::microseconds(1);
        last_returned_ = returns;
        return last_;
    }

    clock clock_;
    std::vector<operation> operations_;
    std::chrono::nanoseconds last_{};
    bool last_returned_ = false;
};

} // namespace perdure::simulation

#endif
