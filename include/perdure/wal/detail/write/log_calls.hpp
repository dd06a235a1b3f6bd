// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_WRITE_LOG_CALLS_HPP
#define PERDURE_WAL_DETAIL_WRITE_LOG_CALLS_HPP

#include <perdure/wal/detail/read/backward_reader.hpp>
#include <perdure/wal/detail/write/log_state.hpp>
#include <perdure/wal/detail/write/log_view.hpp>
#include <perdure/wal/detail/write/unproven_end.hpp>

#include <algorithm>
#include <chrono>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

// The calls of a log_state with a waiter for each record, and those that block their thread.

/// Starts a wait of a handler with `start(waiter, at_once)`.
template <class Log, class Start>
void wait_on_loop(Log& log, log_waiter& w, Start start)
{
    // Erasing a handler takes over its slot and passes signals on to a slot of its own.
    if (auto slot = w.handler.cancellation_slot(); slot.is_connected()) {
        w.id = log.collector.new_id();
        slot.assign([weak = log.weak_from_this(), id = w.id](asio::cancellation_type type) {
            if (auto const alive = weak.lock(); alive && type != asio::cancellation_type::none) {
                completion_batch aborted(*alive->completions);
                alive->collector.cancel(id, aborted);
                aborted.post();
            }
        });
    }
    completion_batch at_once(*log.completions);
    if (auto const duty = start(std::move(w), at_once); duty != log_collector::duty::none)
        if (gate_visit const visit{log.pump_posts})
            log.pump.act(duty);
    at_once.post();
}

/// The same for this thread, until the wait is over.
template <class Log, class Start>
position wait_here(Log& log, durability how, position at, error_code& ec, Start start)
{
    gate_visit const visit(*log.blocking_calls);
    if (!visit) {
        ec = asio::error::operation_aborted;
        return 0;
    }
    thread_waiter self;
    completion_batch at_once(*log.completions);
    auto const duty = start(log_waiter{at, how, 0, {}, {}, &self}, at_once);
    at_once.post();
    log.pump.act(duty);
    if (duty == log_collector::duty::lead)
        log.pump.lead();
    while (self.wait() == thread_waiter::word::lead)
        log.pump.lead();
    ec = self.ec();
    return self.at();
}

template <class Log>
auto appending(Log& log, record_list records)
{
    return [&log, records](log_waiter&& w, completion_batch& at_once) {
        return log.collector.append(records, std::move(w), at_once);
    };
}
template <class Log>
auto until_durable(Log& log)
{
    return [&log](log_waiter&& w, completion_batch& at_once) {
        std::lock_guard lock(log.mutex);
        auto const at = w.at;
        auto const ec = log.core.answer(at, log.collector.next());
        if (!ec)
            return log.collector.wait(std::move(w));
        at_once.add(std::move(w), *ec, at);
        return log_collector::duty::none;
    };
}

template <class World>
void log_calls<World>::append(record_list records, log_waiter&& waiter) const
{
    auto& log = log_state<World>::of(engine);
    wait_on_loop(log, waiter, appending(log, records));
}
template <class World>
position log_calls<World>::append_blocking(record_list records, durability how,
                                           error_code& ec) const
{
    auto& log = log_state<World>::of(engine);
    return wait_here(log, how, 0, ec, appending(log, records));
}
template <class World>
void log_calls<World>::wait_durable(log_waiter&& waiter) const
{
    auto& log = log_state<World>::of(engine);
    wait_on_loop(log, waiter, until_durable(log));
}
template <class World>
void log_calls<World>::wait_durable_blocking(position at, error_code& ec) const
{
    auto& log = log_state<World>::of(engine);
    // Records stay durable after the loop's end.
    if (auto const known = log.locked()->answer(at, log.collector.next()))
        ec = *known;
    else
        wait_here(log, durability::disk, at, ec, until_durable(log));
}

template <class World>
recovery_report log_calls<World>::open(error_code& ec) const
{
    for (auto& log = log_state<World>::of(engine);;) {
        ec = log.begin_opening(opening_steps::both);
        if (ec)
            return {};
        auto job = log_opening_job(log, opening_steps::both);
        auto files = log.world().blocking_files();
        auto const ending = ending_owners::last(log.directory());
        auto found = job(files, ec);
        auto report = log_opened(log, opening_steps::both, ec, std::move(found));
        if (!ec)
            retain_after_opening(log);
        // A log of this process that was destroyed may still end on the disk.
        if (ec != errc::locked || ending == 0 || !log.world().lets_threads_wait() ||
            !ending_owners::wait(log.directory(), ending, std::chrono::seconds(10)))
            return report;
    }
}

template <class World>
position log_calls<World>::replay(position from, record_visitor& visitor, error_code& ec) const
{
    auto const& log = log_state<World>::of(engine);
    if (log.refuses_to_read(from, ec))
        return from;
    unproven_end const unproven(log.locked()->writing());
    log_reader reader(log.chain(), from, log.packing());
    auto files = log.world().blocking_files();
    directory_source source(files, log.directory());
    while (reader.advance(source, ec))
        reader.visit([&](position p, std::span<std::byte const> r) { visitor.visit(p, r); });
    unproven.judge(reader, ec);
    return reader.next_position();
}

template <class World>
position log_calls<World>::replay_backward(position from, record_visitor& visitor,
                                           error_code& ec) const
{
    auto const& log = log_state<World>::of(engine);
    if (log.refuses_to_read(from, ec))
        return from;
    unproven_end const unproven(log.locked()->writing());
    backward_reader reader(log.chain(), from, log.front(), log.packing());
    auto files = log.world().blocking_files();
    directory_source source(files, log.directory());
    auto const visit = [&](position p, std::span<std::byte const> r) {
        return visitor.visit(p, r);
    };
    while (reader.advance(source, ec))
        if (!reader.visit(visit))
            break;
    unproven.judge(reader, ec);
    return (std::min)(from, reader.lowest());
}

template <class World>
std::vector<hold_info> log_calls<World>::holds() const
{
    return log_state<World>::of(engine).keeping().holds().all();
}

template <class World>
std::string log_calls<World>::describe(std::string const& what, error_code const& ec) const
{
    std::string out = what + " the log in " + engine.directory();
    if (ec == errc::no_space)
        out += ", which needs " + std::to_string(log_state<World>::of(engine).locked()->lacked()) +
               " bytes";
    return out;
}

template <class World>
World const& log_view<World>::world() const noexcept
{
    return log_state<World>::of(engine).world();
}
template <class World>
wal_options const& log_view<World>::options() const noexcept
{
    return log_state<World>::of(engine).options;
}
template <class World>
log_packing const& log_view<World>::packing() const noexcept
{
    return log_state<World>::of(engine).packing();
}
template <class World>
std::vector<chain_segment> log_view<World>::chain() const
{
    return log_state<World>::of(engine).chain();
}
template <class World>
std::vector<chain_segment> log_view<World>::durable_chain(position from) const
{
    return log_state<World>::of(engine).locked()->writing().durable_chain(from);
}
template <class World>
std::size_t log_view<World>::cuts() const
{
    return log_state<World>::of(engine).locked()->keeping().cuts();
}
template <class World>
position log_view<World>::last_uncut(std::size_t known_cuts) const
{
    return log_state<World>::of(engine).locked()->keeping().last_uncut(known_cuts);
}
template <class World>
waiter_queue<void(error_code)>& log_view<World>::readers() const noexcept
{
    return log_state<World>::of(engine).readers();
}
template <class World>
void log_view<World>::check_readers(position known, std::size_t known_cuts) const
{
    log_state<World>::of(engine).check_readers(known, known_cuts);
}

} // namespace perdure::detail

#endif
