// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WORKFLOW_WORKFLOW_HPP
#define PERDURE_WORKFLOW_WORKFLOW_HPP

#include <perdure/workflow/steps.hpp>

#include <algorithm>
#include <coroutine>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <optional>
#include <span>
#include <type_traits>
#include <utility>
#include <vector>

namespace perdure {

namespace detail {

/// How a workflow's coroutine ended.
struct workflow_end {
    std::vector<std::byte> result{};
    std::uint64_t type = any_type; ///< The fingerprint of the result.
    std::exception_ptr error{};

    void unhandled_exception() { error = std::current_exception(); }
};

template <class T>
struct workflow_return : workflow_end {
    void return_value(T const& v)
    {
        result = to_archive(v);
        type = fingerprint_of<T>();
    }
};
template <>
struct workflow_return<void> : workflow_end {
    void return_void() {}
};

} // namespace detail

/** The return type of a workflow's coroutine; T is its result.
 *
 *      perdure::workflow<std::string> buy(perdure::steps& run, order o)
 *      {
 *          auto place = run("reserve", reserve, o.item).undo("release", release);   // both begin now
 *          auto card = run("charge", charge, o.cents).undo("refund", refund);
 *          co_return co_await place + "/" + co_await card;
 *      }
 *
 *  `workflows` replays it from its beginning after each start of the process. Steps that have ended
 *  do not run again, but return their recorded results. It can wait for steps only; anything else
 *  does not compile.
 *
 *  @par Thread safety  That of the `workflows` object that runs it.
 */
template <class T>
class workflow {
public:
    /// @cond
    struct promise_type : detail::workflow_return<T> {
        workflow get_return_object()
        {
            return workflow(std::coroutine_handle<promise_type>::from_promise(*this));
        }
        std::suspend_always initial_suspend() noexcept { return {}; }
        std::suspend_always final_suspend() noexcept { return {}; }

        template <class U>
        auto await_transform(step<U> s)
        {
            struct awaiter {
                using value_type = std::conditional_t<std::is_void_v<U>, detail::no_value, U>;
                step<U> of;
                std::optional<value_type> value{};

                std::span<detail::asked_step* const> all() const { return {&of.step_, 1}; }
                bool await_ready()
                {
                    return of.of_->is_cancelled(all()) || of.of_->take(*of.step_, value);
                }
                void await_suspend(std::coroutine_handle<> h)
                {
                    of.of_->wait(h, all(), [this] { return await_ready(); });
                }
                U await_resume()
                {
                    of.of_->throw_if_cancelled(all());
                    if (auto const& e = of.of_->entry(of.step_->place); e.failed)
                        throw step_failed("'" + *of.step_->name + "' failed: " + e.error);
                    if constexpr (!std::is_void_v<U>)
                        return std::move(*value);
                }
            };
            return awaiter{s};
        }
        auto await_transform(first_step s)
        {
            struct awaiter {
                first_step of;
                std::size_t picked = 0;

                bool pick()
                {
                    detail::entry_place best = 0;
                    for (std::size_t i = 0; i != of.all_.size(); ++i)
                        if (auto const place = of.of_->place_of(*of.all_[i]);
                            place != 0 && (best == 0 || place < best)) {
                            best = place;
                            picked = i;
                        }
                    for (auto const* const s : of.all_)
                        of.of_->park_at_newer_signal(*s, best);
                    if (best == 0 || !of.of_->diverged_.empty())
                        return false;
                    of.of_->took(*of.all_[picked]);
                    return true;
                }
                bool await_ready() { return of.of_->is_cancelled(of.all_) || pick(); }
                void await_suspend(std::coroutine_handle<> h)
                {
                    of.of_->wait(h, of.all_, [this] { return await_ready(); });
                }
                std::size_t await_resume()
                {
                    of.of_->throw_if_cancelled(of.all_);
                    return picked;
                }
            };
            for (auto* const raced : s.all_)
                raced->is_raced = true;
            return awaiter{std::move(s)};
        }
        auto await_transform(begin_again b)
        {
            struct awaiter {
                begin_again of;
                bool await_ready() const { return of.of_->is_cancelled({}); }
                void await_suspend(std::coroutine_handle<>)
                {
                    if (of.of_->diverged_.empty())
                        of.of_->next_ = of.next_;
                }
                [[noreturn]] void await_resume() const
                {
                    of.of_->throw_if_cancelled({});
                    throw workflow_cancelled();
                }
            };
            return awaiter{std::move(b)};
        }
        template <class Other>
        std::suspend_never await_transform(Other&&)
        {
            static_assert(
                sizeof(Other) == 0,
                "a workflow can wait for its steps only: what it waits for has to be in its "
                "journal; make this a step: co_await run(\"name\", f, args...)");
            return {};
        }
    };

    /// @endcond

    workflow(workflow&& other) noexcept : handle_(std::exchange(other.handle_, nullptr)) {}
    workflow& operator=(workflow&&) = delete;
    ~workflow()
    {
        if (handle_)
            handle_.destroy();
    }

    /// For the engine: gives up ownership of the coroutine, and returns it with the place where it
    /// stores its outcome.
    std::pair<std::coroutine_handle<>, detail::workflow_end*> release() noexcept
    {
        auto const h = std::exchange(handle_, nullptr);
        return {h, &h.promise()};
    }

private:
    explicit workflow(std::coroutine_handle<promise_type> h) : handle_(h) {}
    std::coroutine_handle<promise_type> handle_;
};

} // namespace perdure

#endif
