// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_RETRY_DETAIL_RETRY_ENGINE_HPP
#define PERDURE_RETRY_DETAIL_RETRY_ENGINE_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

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
#include <optional>

namespace perdure::detail {

class retry_engine;
class retry_call;

/* One attempt, without its types. It may outlive its call, if its operation does not end when it is
 * cancelled: so it owns everything that the operation uses.
 */
struct retry_attempt {
    retry_call* call = nullptr; ///< Null once the call no longer waits for this attempt.
    int place = 0;              ///< The attempt's index in its call.
    std::shared_ptr<retry_engine> engine{};
    std::shared_ptr<void> lent{}; ///< The function and its arguments.
    asio::cancellation_signal stop{};
    std::chrono::nanoseconds asked{0}; ///< The pause that the service requested; see attempt.
    time_point begun{};
    /// The attempt is cancelled at this time. If it already was, its grace period ends.
    time_point until{};
    circuit_breaker::permit permit{};
    bool late = false; ///< It took too long.
    bool cancelled = false;
    bool starts = false;  ///< Its operation is being initiated.
    bool dropped = false; ///< The initiation has destroyed the handler.
};

/* The engine's view of one call, without its types. At most two attempts run concurrently, in
 * places 0 and 1.
 */
class retry_call {
public:
    /// Starts an attempt. It ends with a call of retry_engine::ended, but never inside this
    /// function.
    virtual void start(std::shared_ptr<retry_attempt>) = 0;
    /// The result is that of the attempt at this place.
    virtual void keep(int place) = 0;
    /// Sets an error as the result.
    virtual void fail(error_code) = 0;
    /// The operation that holds the handler and the result.
    virtual waiting_operation& operation() = 0;

    std::shared_ptr<retry_engine> engine{};
    call_options options{};
    /// The start of its first wait for running_max or per_second.
    std::optional<time_point> queued{};
    /// The running attempts; unused places are null.
    std::array<std::shared_ptr<retry_attempt>, 2> attempts{};
    std::chrono::nanoseconds asked{0}; ///< The pause that the last failed attempt requested.
    time_point next{};                 ///< The start of the next attempt, if there is one.
    error_code cause{};                ///< The error of the last failure.
    std::uint64_t id = 0;              ///< The call's unique id, set by admit().
    std::uint32_t slot = 0;            ///< Its index in the engine, set by admit().
    unsigned made = 0;                 ///< The number of attempts so far.
    int winner = -1;                   ///< The place of the attempt whose result counts.
    int last = 0;                      ///< The place of the last failure.
    bool late = false;                 ///< The last failure was a timeout.
    bool pauses = false;               ///< The call pauses until `next`.
    bool hedges = false;               ///< A second attempt may begin at `next`.
    bool cancelled = false;
    bool waits_for_rate = false; ///< The pause is due to the rate limit.
    bool succeeded = false;
    /// A failed attempt may have taken effect. Its error is the result, and no later error replaces it.
    bool is_in_doubt = false;
    bool ends = false; ///< The call ends as soon as its attempts have ended.

protected:
    ~retry_call() = default;
};

/* The decisions and timers of a retry object, behind the templates of basic_retry. Used from its
 * executor.
 */
class retry_engine {
public:
    virtual ~retry_engine() = default;
    virtual asio::any_io_executor const& executor() const noexcept = 0;
    /// Gives the call its slot and id.
    virtual void admit(retry_call&) = 0;
    /// After admit(). The call may be gone afterwards.
    virtual void begin(retry_call&) = 0;
    /// An attempt came to its end. Its call may be gone afterwards.
    virtual void ended(std::shared_ptr<retry_attempt>, error_code) = 0;
    /// Cancels a call. Nothing happens if it has already ended.
    virtual void cancel(std::uint32_t slot, std::uint64_t id) = 0;
    /// The loop has shut down around an attempt, which will not end. Its call may be gone afterwards.
    virtual void lost(retry_attempt&) noexcept = 0;
    /// The retry object is gone. Paused calls end, and running attempts are cancelled.
    virtual void abandon() = 0;
    virtual retry_status status() const = 0;
    virtual retry_counters counters() const = 0;
};

/// @throws std::invalid_argument, see validate.
template <class World>
std::shared_ptr<retry_engine> make_retry_engine(World world, retry_options options);

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
