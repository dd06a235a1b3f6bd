// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_CHANGE_WATCH_HPP
#define PERDURE_DURABLE_DETAIL_CHANGE_WATCH_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/fifo.hpp>
#include <perdure/detail/new_shared.hpp>
#include <perdure/detail/shared_function.hpp>
#include <perdure/error.hpp>
#include <perdure/wal/position.hpp>
#include <perdure/world/detail/ask.hpp>
#include <perdure/world/waiter_queue.hpp>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/async_result.hpp>

#include <memory>
#include <utility>

namespace perdure::detail {

/// The facts about a state that async_changed may report now.
struct state_news {
    bool is_safe = false;    ///< The program may look at the state.
    position changed_at = 0; ///< Its last change.
    position shown = 0;      ///< At least changed_at. The records between were for others.
    error_code end{};        ///< Why there will be no later change.
};

template <class Source>
class change_watch;

/// An engine whose state a program can wait for.
class change_source : public call_target {
public:
    virtual asio::any_io_executor const& executor() const noexcept = 0;
    virtual state_news news() = 0;
    /// All handlers that may read the state pass through it: see handler_gate.
    std::shared_ptr<waiter_gate> const& gate() const noexcept { return gate_; }
    /// Calls `look`, which must not call the program, whenever news() may have changed.
    virtual void watch(shared_function<void()> look) { watchers_.push_back(std::move(look)); }

protected:
    ~change_source() = default;

    void tell_watchers() const
    {
        for (auto const& look : watchers_)
            look();
    }

    fifo<shared_function<void()>> watchers_;
    std::shared_ptr<waiter_gate> gate_; ///< Null if nothing is ever half changed.

private:
    friend change_watch<change_source>;
    std::shared_ptr<change_watch<change_source>> changes_; ///< Made by the first wait.
};

/* Keeps the callers of async_changed. It queues no changes, because one position says whether a
 * caller has missed any. `Source` is change_source, so that only programs that wait compile this.
 *
 * Invariant: no caller waits for a change that look() has seen in a safe state.
 */
template <class Source>
class change_watch {
public:
    explicit change_watch(Source& source) : source_(source), waiting_(source.executor())
    {
        waiting_.complete_through(source.gate());
    }

    template <class Handler>
    static void wait(Source& source, position since, Handler handler)
    {
        if (!source.changes_) {
            source.changes_ = new_shared<change_watch>(source);
            source.watch([weak = std::weak_ptr(source.changes_)] {
                if (auto const self = weak.lock())
                    self->look();
            });
        }
        auto& self = *source.changes_;
        self.waiting_.push(std::move(handler), since);
        if (since < self.seen_)
            self.seen_ = since;
        self.look();
    }

private:
    void look()
    {
        if (waiting_.empty())
            return;
        auto const now = source_.news();
        if (now.is_safe && std::exchange(seen_, now.changed_at) < now.changed_at)
            waiting_.complete_if([&now](position since) { return since < now.changed_at; }, {},
                                 now.shown);
        if (now.end)
            waiting_.complete_all(now.end, 0);
    }

    Source& source_;                                             ///< It owns this object.
    waiter_queue<void(error_code, position), position> waiting_; ///< Each with its `since`.
    position seen_ = 0;                                          ///< No `since` is lower.
};

/// Starts async_changed on an engine that is a change_source.
template <class Source = change_source, class Engine, class Token>
auto wait_for_change(std::shared_ptr<Engine> const& engine, position since, Token&& token)
{
    return ask_to_wait<position, position>(
        engine,
        [since](Engine& e, auto&& who) {
            change_watch<Source>::wait(e, since, std::forward<decltype(who)>(who));
        },
        std::forward<Token>(token));
}

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
