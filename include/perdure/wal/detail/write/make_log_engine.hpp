// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_WAL_DETAIL_WRITE_MAKE_LOG_ENGINE_HPP
#define PERDURE_WAL_DETAIL_WRITE_MAKE_LOG_ENGINE_HPP

#include <perdure/wal/detail/read/backward_reader.hpp>
#include <perdure/wal/detail/write/log_runner.hpp>
#include <perdure/wal/detail/write/log_view.hpp>
#include <perdure/wal/detail/write/unproven_end.hpp>

#include <algorithm>
#include <cstddef>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

// The bodies of all that log_engine.hpp and log_view.hpp declare.
namespace perdure::detail {

template <class World>
std::shared_ptr<log_engine> make_log_engine(World world, wal_options options)
{
    return new_shared<log_runner<World>>(std::move(world), std::move(options));
}

template <class World>
recovery_report log_calls<World>::open(error_code& ec) const
{
    return log_runner<World>::of(engine).open_blocking(ec);
}
template <class World>
void log_calls<World>::append(record_list records, log_waiter&& waiter) const
{
    log_runner<World>::of(engine).append(records, waiter);
}
template <class World>
position log_calls<World>::append_blocking(record_list records, durability how,
                                           error_code& ec) const
{
    return log_runner<World>::of(engine).append_blocking(records, how, ec);
}
template <class World>
void log_calls<World>::wait_durable(log_waiter&& waiter) const
{
    log_runner<World>::of(engine).wait_durable(waiter);
}
template <class World>
void log_calls<World>::wait_durable_blocking(position at, error_code& ec) const
{
    log_runner<World>::of(engine).wait_durable_blocking(at, ec);
}
template <class World>
void log_calls<World>::truncate(position last, log_engine::plain_handler handler,
                                asio::any_io_executor ex) const
{
    log_runner<World>::of(engine).truncate(last, std::move(handler), std::move(ex));
}

template <class World>
position log_calls<World>::replay(position from, record_visitor& visitor, error_code& ec) const
{
    auto const& log = log_runner<World>::of(engine);
    if (log.refuses_to_read(from, ec))
        return from;
    unproven_end const unproven(log.locked()->writing());
    log_reader reader(log.chain(), from, log.options().packing);
    auto files = log.world().blocking_files();
    directory_source source(files, log.directory());
    reader.seek(source);
    while (reader.advance(source, ec))
        reader.visit([&](position p, std::span<std::byte const> r) { visitor.visit(p, r); });
    unproven.judge(reader, ec);
    return reader.next_position();
}

template <class World>
position log_calls<World>::replay_backward(position from, record_visitor& visitor,
                                           error_code& ec) const
{
    auto const& log = log_runner<World>::of(engine);
    if (log.refuses_to_read(from, ec))
        return from;
    unproven_end const unproven(log.locked()->writing());
    backward_reader reader(log.chain(), from, log.front(), log.options().packing);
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
    return log_runner<World>::of(engine).locked()->keeping().holds().all();
}

template <class World>
std::vector<consumer_status> log_calls<World>::consumers() const
{
    return log_runner<World>::of(engine).consumers();
}
template <class World>
void log_calls<World>::trim(position up_to, log_engine::plain_handler handler,
                            asio::any_io_executor ex) const
{
    log_runner<World>::of(engine).trim_after_look(up_to, std::move(handler), std::move(ex));
}

template <class World>
std::string log_calls<World>::describe(std::string const& what, error_code const& ec) const
{
    std::string out = what + " the log in " + engine.directory();
    if (ec == errc::no_space)
        out += ", which needs " +
               std::to_string(log_runner<World>::of(engine).locked()->space().lacked()) + " bytes";
    return out;
}

template <class World>
World const& log_view<World>::world() const noexcept
{
    return log_runner<World>::of(engine).world();
}
template <class World>
wal_options const& log_view<World>::options() const noexcept
{
    return log_runner<World>::of(engine).options();
}
template <class World>
log_packing const& log_view<World>::packing() const noexcept
{
    return log_runner<World>::of(engine).options().packing;
}
template <class World>
std::vector<chain_segment> log_view<World>::chain() const
{
    return log_runner<World>::of(engine).chain();
}
template <class World>
std::vector<chain_segment> log_view<World>::durable_chain(position from) const
{
    return log_runner<World>::of(engine).locked()->writing().durable_chain(from);
}
template <class World>
std::size_t log_view<World>::cuts() const
{
    return log_runner<World>::of(engine).locked()->keeping().cuts();
}
template <class World>
position log_view<World>::last_uncut(std::size_t known_cuts) const
{
    return log_runner<World>::of(engine).locked()->keeping().last_uncut(known_cuts);
}
template <class World>
waiter_queue<void(error_code)>& log_view<World>::readers() const noexcept
{
    return log_runner<World>::of(engine).readers();
}
template <class World>
void log_view<World>::check_readers(position known, std::size_t known_cuts) const
{
    log_runner<World>::of(engine).check_readers(known, known_cuts);
}

} // namespace perdure::detail

#endif
