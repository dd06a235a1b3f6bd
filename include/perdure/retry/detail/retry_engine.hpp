// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_RETRY_DETAIL_RETRY_ENGINE_HPP
#define PERDURE_RETRY_DETAIL_RETRY_ENGINE_HPP

#include <perdure/retry/circuit_breaker.hpp>
#include <perdure/retry/options.hpp>
#include <perdure/time.hpp>
#include <perdure/world/detail/waiter.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/cancellation_signal.hpp>

#include <array>
#include <chrono>
#include <cstdint>
#include <memory>

namespace perdure {

/// What one call may do that others of the same object may not.
struct call_options {
    /// It has to be done by then, and by retry_options::deadline: attempt::deadline, in a service that was called itself.
    time_point deadline = (time_point::max)();
    bool idempotent = false; ///< Doing it twice is as doing it once.
};

/// What a retry object is doing.
struct retry_status {
    std::size_t running = 0; ///< Attempts.
    std::size_t waiting = 0; ///< Calls that wait for a place, or before another attempt.
    /// Whether calls are made at all.
    circuit_breaker::state breaker = circuit_breaker::state::closed;
    double budget = 0; ///< How many more attempts there may be.
};

/// What a retry object did since it was constructed. Each call that has ended counts in one of the first four fields.
struct retry_counters {
    std::uint64_t succeeded = 0; ///< Calls.
    std::uint64_t failed = 0;    ///< Calls that ended with an error after at least one attempt.
    std::uint64_t refused = 0;   ///< Calls that the breaker, a limit or the deadline ended first.
    std::uint64_t cancelled = 0; ///< Calls that were cancelled and did not succeed.
    std::uint64_t attempts = 0;  ///< Attempts that were started.
    std::uint64_t retries = 0;   ///< Those that were not the first of their call, hedges included.
};

namespace detail {

class retry_engine;
class retry_call;

/* One attempt, without its types. It may outlive its call, if its operation does not end when it is cancelled: so it keeps all that is lent to that. */
struct retry_attempt {
    retry_call* call = nullptr; ///< Null once that does not wait for it any more.
    int place = 0;              ///< In its call.
    std::shared_ptr<retry_engine> engine{};
    std::shared_ptr<void> lent{}; ///< The function and its arguments.
    asio::cancellation_signal stop{};
    std::chrono::nanoseconds asked{0}; ///< By the other side, see attempt.
    time_point begun{};
    time_point until{}; ///< Then it is cancelled; if it was, it is waited for no longer.
    circuit_breaker::permit permit{};
    bool late = false; ///< It took too long.
    bool cancelled = false;
    bool starts = false;  ///< Its operation is being initiated,
    bool dropped = false; ///< and has destroyed the handler meanwhile.
};

/* One call, without its types: what the engine knows of it. At most two attempts run at the same time, in places 0 and 1. */
class retry_call {
public:
    /// Makes an attempt. It ends by a call of retry_engine::ended, never inside.
    virtual void start(std::shared_ptr<retry_attempt>) = 0;
    /// The result is that of the attempt at this place.
    virtual void keep(int place) = 0;
    /// There is none, but an error.
    virtual void fail(error_code) = 0;
    /// Which has handler and result.
    virtual waiting_operation& operation() = 0;

    std::shared_ptr<retry_engine> engine{};
    call_options options{};
    std::array<std::shared_ptr<retry_attempt>, 2> attempts{}; ///< That run; else null.
    std::chrono::nanoseconds asked{0};                        ///< By the last one that failed.
    time_point next{};      ///< When another attempt begins, if one is to.
    error_code cause{};     ///< Of the last failure.
    std::uint64_t id = 0;   ///< Of its own,
    std::uint32_t slot = 0; ///< and its place in the engine, from begin() on.
    unsigned made = 0;      ///< Attempts.
    int winner = -1;        ///< Whose result counts.
    int last = 0;           ///< The place of the last failure,
    bool late = false;      ///< which was an attempt that took too long.
    bool pauses = false;    ///< Until `next`.
    bool hedges = false;    ///< A second attempt may begin at `next`.
    bool cancelled = false;
    bool waits_for_rate = false; ///< That is why it pauses.
    bool succeeded = false;
    bool ends = false; ///< As soon as its attempts have.

protected:
    ~retry_call() = default;
};

/* What a retry object decides and times, behind the templates of basic_retry. Used from its executor. */
class retry_engine {
public:
    virtual ~retry_engine() = default;
    virtual asio::any_io_executor const& executor() const noexcept = 0;
    virtual void begin(retry_call&) = 0;
    /// An attempt came to its end. Its call may be gone afterwards.
    virtual void ended(std::shared_ptr<retry_attempt>, error_code) = 0;
    /// The caller does not want it any more. Nothing happens if it has ended.
    virtual void cancel(std::uint32_t slot, std::uint64_t id) = 0;
    /// The loop has shut down around an attempt, which will not end. Its call may be gone afterwards.
    virtual void lost(retry_attempt&) noexcept = 0;
    /// The object is gone: what pauses ends, what runs is told to.
    virtual void abandon() = 0;
    virtual retry_status status() const = 0;
    virtual retry_counters counters() const = 0;
};

/// @throws std::invalid_argument, see validate.
template <class World>
std::shared_ptr<retry_engine> make_retry_engine(World world, retry_options options);

} // namespace detail

} // namespace perdure

#endif
