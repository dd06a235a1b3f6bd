// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Every public operation must compile with every idiom of Asio. newest.sh compiles this file, and nothing runs it.
// That script also checks that each public `async_` function appears below the comment that names its header.

#include <perdure/detector/check.hpp>
#include <perdure/replicated/client.hpp>
#include <perdure/replicated/coordination.hpp>
#include <perdure/replicated/etcd.hpp>
#include <perdure/replicated/found_group.hpp>
#include <perdure/workflow/worker.hpp>
#include <perdure/world/detail/any_datagrams.hpp>
#include <perdure/world/detail/any_streams.hpp>
#include <perdure/world/shutdown.hpp>

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/bind_executor.hpp>
#include <boost/asio/deferred.hpp>
#include <boost/asio/experimental/awaitable_operators.hpp>
#include <boost/asio/experimental/parallel_group.hpp>
#include <boost/asio/redirect_error.hpp>
#include <boost/asio/strand.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/asio/use_future.hpp>

#include <perdure.hpp>
#if __has_include(<boost/asio/cancel_after.hpp>)
#include <boost/asio/cancel_after.hpp>
#include <boost/asio/cancel_at.hpp>
#endif

#include <chrono>
#include <cstddef>
#include <span>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

namespace idioms {

namespace asio = boost::asio;
using namespace perdure;
using namespace std::chrono_literals;
using perdure::detail::any_acceptor;
using perdure::detail::any_datagram_socket;
using perdure::detail::any_stream;
using perdure::detail::any_world;
using perdure::detail::system_acceptor;
using perdure::detail::system_datagram_socket;
using perdure::detail::system_stream;

struct callback {
    void operator()(auto&&...) const {}
};

extern asio::strand<asio::io_context::executor_type> strand;

/// `start(token)` begins an operation.
template <class Start>
void each_idiom(Start start)
{
    error_code ec;
    start(callback());
    start(asio::deferred)(callback());
    std::ignore = start(asio::use_future);
    std::ignore = start(asio::use_awaitable);
    std::ignore = start(asio::as_tuple(asio::use_awaitable));
    start(asio::redirect_error(callback(), ec));
    start(asio::bind_executor(strand, callback()));
    start(asio::bind_cancellation_slot(asio::cancellation_slot(), callback()));
#if __has_include(<boost/asio/cancel_after.hpp>)
    start(asio::cancel_after(1s, callback()));
    start(asio::cancel_at(std::chrono::steady_clock::now(), callback()));
    std::ignore = start(asio::cancel_after(1s))(asio::use_awaitable);
#endif
    asio::experimental::make_parallel_group(start(asio::deferred))
        .async_wait(asio::experimental::wait_for_one(), callback());
}

// The operators see only the type of the awaitable, so they are tried with and without a result.
void operators(wal& log)
{
    using namespace asio::experimental::awaitable_operators;
    auto const token = asio::use_awaitable;
    std::ignore = log.async_append("text", token) || log.async_close(token);
    std::ignore = log.async_append("text", token) && log.async_close(token);
}

// NOLINTBEGIN(bugprone-macro-parentheses)
/// The call names its completion token `token`. A function without that parameter returns a deferred operation, which takes it.
#define TRY(...) each_idiom([&](auto token) { return __VA_ARGS__; })
// NOLINTEND(bugprone-macro-parentheses)

struct account {
    static constexpr bool exactly_once = true;
    long cents = 0;

    long apply(long by) { return cents += by; }
    long balance() const { return cents; }
    bool prepare(long by) const { return cents + by >= 0; }
    void commit(long by) { cents += by; }
    void abort(long) {}
    void serialize(auto& archive, unsigned) { archive& cents; }
    void load_slices(portable_iarchive& archive) { archive >> cents; }

    static constexpr std::tuple queries{&account::balance};
};

struct job {
    int operator()(auto&, error_code&) const { return 0; }
};

// Tries world/system_world.hpp world/detail/system_timer.hpp world/detail/any_world.hpp
// Tries simulation/world.hpp simulation/timer.hpp
template <class World>
void world_operations(World& world, typename World::timer& timer)
{
    TRY(world.async_file_job(job(), token));
    TRY(timer.async_wait(token));
}
template void world_operations(system_world&, system_world::timer&);
template void world_operations(any_world&, any_world::timer&);
template void world_operations(simulation::world&, simulation::timer&);

// Tries world/detail/system_sockets.hpp world/detail/any_streams.hpp world/detail/any_datagrams.hpp
// Tries simulation/stream.hpp simulation/acceptor.hpp simulation/datagram_socket.hpp
template <class Stream, class Acceptor, class Socket>
void socket_operations(Stream& stream, Acceptor& acceptor, Socket& socket)
{
    TRY(stream.async_connect(asio::ip::tcp::endpoint(), token));
    TRY(stream.async_read_some(asio::mutable_buffer(), token));
    TRY(stream.async_write_some(asio::const_buffer(), token));
    TRY(acceptor.async_accept(token));
    TRY(socket.async_wait(asio::socket_base::wait_read, token));
}
template void socket_operations(system_stream&, system_acceptor&, system_datagram_socket&);
template void socket_operations(any_stream&, any_acceptor&, any_datagram_socket&);
template void socket_operations(simulation::stream&, simulation::acceptor&,
                                simulation::datagram_socket&);

// Tries world/shutdown.hpp
void shutdown_operations(asio::io_context& io)
{
    TRY(async_shutdown(io, shutdown_steps(), 1s, token));
}

// Tries detector/detector.hpp detector/check.hpp
void detector_operations(asio::io_context& io, detector& peers)
{
    TRY(peers.async_wait_event(token));
    TRY(async_check(io, "tcp://127.0.0.1:1", {}, token));
}

// Tries retry/retry.hpp
void retry_operations(retry& calls, wal& log)
{
    auto const attempt = [&log] { return log.async_append("text"); };
    TRY(calls.async_call(attempt)(token));
}

// Tries wal/basic_wal.hpp wal/log_follower.hpp wal/log_tailer.hpp wal/log_consumer.hpp wal/log_scrubber.hpp
void log_operations(wal& log, log_follower& follower, log_tailer& tailer, log_consumer& consumer,
                    log_scrubber& scrubber)
{
    std::span<std::span<std::byte const> const> const records;
    TRY(log.async_open(token));
    TRY(log.async_close(token));
    TRY(log.async_append("text", token));
    TRY(log.async_append_group(records, token));
    TRY(log.async_append_group_at(1, records, token));
    TRY(log.async_wait_durable(1, token));
    TRY(log.async_replay(1, callback(), token));
    TRY(log.async_trim(1, token));
    TRY(log.async_truncate(1, token));
    TRY(follower.async_next(token));
    TRY(tailer.async_next(token));
    TRY(consumer.async_open(token));
    TRY(consumer.async_commit(token));
    TRY(scrubber.async_pass(token));
}

// Tries snapshot/store.hpp
void snapshot_operations(snapshot_store& store, account const& value)
{
    auto slices = [](portable_oarchive&) { return false; };
    TRY(store.async_save(value, token));
    TRY(store.async_save_bytes({}, 1, token));
    TRY(store.async_save_in_slices(slices, 1, {}, token));
    TRY(store.async_save_view(slices, 1, strand, token));
    TRY(store.async_save_partitions(std::vector{slices}, 1, strand, token));
    TRY(store.async_load_newest<account>(token));
    TRY(store.async_load_partitions<account>(strand, token));
}

// Tries durable/durable.hpp durable/kept_state.hpp durable/commands.hpp
void durable_operations(durable<account, long>& state)
{
    TRY(state.async_open(token));
    TRY(state.async_close(token));
    TRY(state.async_snapshot(token));
    TRY(state.async_execute(1L, token));
    TRY(state.async_execute_once("key", 1L, token));
    TRY(state.async_query(&account::balance, token));
    TRY(state.async_changed(1, token));
}

// Tries replicated/replicated.hpp replicated/group_member.hpp replicated/found_group.hpp
void group_operations(asio::io_context& io, replicated<account, long>& state,
                      durable<account, long>& alone)
{
    TRY(state.async_open(token));
    TRY(state.async_add_member(2, "address", member_role::voter, token));
    TRY(state.async_remove_member(2, token));
    TRY(state.async_hand_over(2, token));
    TRY(state.async_snapshot(token));
    TRY(state.async_leader_changed(2, token));
    TRY(async_found_group(io, alone, {}, token));
}

// Tries replicated/client.hpp
void client_operations(replicated_client<account, long>& client)
{
    TRY(client.async_execute(1L, token));
    TRY(client.async_query(&account::balance)(token));
}

// Tries sharded/sharded.hpp
void sharded_operations(sharded<account, long>& node, sharded_node const& added)
{
    TRY(node.async_open(token));
    TRY(node.async_execute("key", 1L, token));
    TRY(node.async_execute_once(7, "request", 1L, token));
    TRY(node.async_query("key", &account::balance)(token));
    TRY(node.async_query_all(&account::balance)(token));
    TRY(node.async_add_node(added, token));
    TRY(node.async_set_weight(2, 1.5, token));
    TRY(node.async_drain(2, token));
    TRY(node.async_close(token));
}

// Tries sharded/shard.hpp
void shard_operations(sharded<account, long>& node)
{
    TRY(node["key"].async_execute(1L, token));
    TRY(node["key"].async_execute_once("request", 1L, token));
    TRY(node["key"].async_query(&account::balance)(token));
}

// Tries entities/entity_ref.hpp entities/entities.hpp
void entity_operations(sharded_entities<account, long>& bank,
                       durable_entities<account, long>& local,
                       dead_letter<std::variant<long>> const& letter)
{
    TRY(bank["key"].async_execute(1L, token));
    TRY(bank["key"].async_execute_once("request", 1L, token));
    TRY(bank["key"].async_query(&account::balance, token));
    TRY(local["key"].async_query(&account::balance, token));
    TRY(bank["key"].async_get(token));
    TRY(bank.async_list({}, token));
    TRY(bank.async_receive("consumer", token));
    TRY(bank.async_dead_letters(token));
    TRY(bank.async_repeat(letter, token));
    TRY(bank.async_drop(letter, token));
}

// Tries replicated/peer_link.hpp
void link_operations(peer_link& link, std::span<std::byte const> message)
{
    TRY(link.async_send(2, message, token));
    TRY(link.async_receive(token));
    TRY(link.async_close(token));
}

// Tries replicated/any_coordination.hpp replicated/coordination_lease.hpp replicated/etcd.hpp
void coordination_operations(etcd& shared, coordination_lease const& lease)
{
    TRY(shared.async_get("key", token));
    TRY(shared.async_list("prefix", token));
    TRY(shared.async_set("key", "value", lease, token));
    TRY(shared.async_compare_and_swap("key", 1, "value", lease, token));
    TRY(shared.async_erase("key", 1, token));
    TRY(shared.async_watch("prefix", 1, token));
    TRY(shared.async_lease(1s, token));
    TRY(shared.async_lock("name", 1s, token));
    TRY(shared.async_elect("office", "who", 1s, token));
    TRY(shared.async_elected("office", token));
    TRY(shared.async_close(token));
    TRY(lease.async_lost(token));
}

// Tries standby/primary.hpp
void primary_operations(primary& first)
{
    TRY(first.async_open(token));
}

// Tries standby/standby.hpp
void standby_operations(standby<account, long>& second)
{
    TRY(second.async_open(token));
    TRY(second.async_promote(token));
    TRY(second.async_reach(1, token));
    TRY(second.async_changed(1, token));
    TRY(second.async_close(token));
}

// Tries backup/backup.hpp
void backup_operations(backup& copy)
{
    TRY(copy.async_open(token));
    TRY(copy.async_reach(1, token));
}

// Tries transaction/transactional.hpp
void participant_operations(transactional<account, long>& state)
{
    TRY(state.async_open(token));
    TRY(state.async_change(1L)(token));
    TRY(state.async_force("key", true)(token));
    TRY(state.async_forget("key")(token));
    TRY(state.async_close(token));
}

// Tries durable/checkpointer.hpp
void checkpoint_operations(checkpointer<account>& checkpoints, account const& state)
{
    TRY(checkpoints.async_save(state, 1, token));
}

// Tries transaction/transactions.hpp
void transaction_operations(transactions& money, transaction_part const& part)
{
    TRY(money.async_open(token));
    TRY(money.async_commit("id", part)(token));
    TRY(money.async_settle(token));
    TRY(money.async_accept_disk("participant", token));
    TRY(money.async_close(token));
}

workflow<int> order(steps&);

// Tries workflow/workflows.hpp workflow/worker.hpp
void workflow_operations(workflows& flows, worker& helper)
{
    TRY(flows.async_open(token));
    TRY(flows.async_start("id", order)(token));
    TRY(flows.async_signal("id", "name", 1, token));
    TRY(flows.async_signal_once("key", "id", "name", 1, token));
    TRY(flows.async_cancel("id", token));
    TRY(flows.async_terminate("id", "reason", token));
    TRY(flows.async_give_up("id", "step", token));
    TRY(flows.async_result("id", token));
    TRY(flows.async_apply<account>(1L)(token));
    TRY(flows.async_query<account>(&account::balance)(token));
    TRY(flows.async_close(token));
    TRY(helper.async_drain(token));
}

} // namespace idioms
