// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

/* One of three members of a gRPC service. gRPC's own threads call the replicated state, and its
 * requests are the commands. stock.py is a client, and run.sh tests both.
 *
 *   grpc_server ID
 *
 * It serves on port 26410 + ID of 127.0.0.1, until SIGTERM or SIGINT.
 */

#include <perdure/backup.hpp>
#include <perdure/replicated.hpp>
#include <perdure/snapshot.hpp>
#include <perdure/snapshot/protobuf.hpp>
#include <perdure/world.hpp>

#include <boost/asio/post.hpp>
#include <boost/asio/use_future.hpp>

#include <csignal>
#include <exception>
#include <grpcpp/grpcpp.h>
#include <iostream>
#include <stdexcept>
#include <stock.grpc.pb.h>
#include <string>

using boost::asio::use_future;

//[ state
struct shelves {
    static constexpr bool exactly_once = true;
    warehouse::Stock stock;

    warehouse::Receipt apply(warehouse::Delivery const& delivery)
    {
        for (auto const& [item, count] : delivery.items())
            (*stock.mutable_items())[item] += count;
        stock.set_deliveries(stock.deliveries() + 1);
        warehouse::Receipt receipt;
        receipt.set_number(stock.deliveries());
        return receipt;
    }
    void serialize(auto& archive, unsigned) { archive& stock; }
};
using shared_shelves = perdure::replicated<shelves, warehouse::Delivery>;
//]

/// Waits for a future. UNAVAILABLE tells the client to repeat the call at any member.
grpc::Status answer(auto future, auto* reply)
{
    try {
        *reply = future.get();
        return grpc::Status::OK;
    } catch (boost::system::system_error const& e) {
        using perdure::errc;
        auto const ec = e.code();
        if (ec == errc::unsupported_version)
            return {grpc::UNIMPLEMENTED, e.what()};
        if (ec == errc::key_reused || ec == errc::too_large ||
            ec == boost::asio::error::invalid_argument)
            return {grpc::INVALID_ARGUMENT, e.what()};
        return {grpc::UNAVAILABLE, e.what()};
    }
}

class service final : public warehouse::Warehouse::Service {
public:
    explicit service(shared_shelves& state) : state_(state) {}

    grpc::Status Deliver(grpc::ServerContext*, warehouse::Delivery const* delivery,
                         warehouse::Receipt* reply) override
    {
        return answer(state_.async_execute_once(delivery->id(), *delivery, use_future), reply);
    }
    grpc::Status Count(grpc::ServerContext*, warehouse::Nothing const*,
                       warehouse::Stock* reply) override
    {
        auto const copy = [](shelves const& s) { return s.stock; };
        return answer(state_.async_query(copy, use_future), reply);
    }
    grpc::Status FindLeader(grpc::ServerContext*, warehouse::Nothing const*,
                            warehouse::Member* reply) override
    {
        auto const leader = [this] { return state_.status().leader; }; // Only on the loop.
        reply->set_id(boost::asio::post(state_.get_executor(), use_future(leader)).get());
        return grpc::Status::OK;
    }

private:
    shared_shelves& state_;
};

void serve(shared_shelves& state, perdure::backup& copy, std::string const& address,
           sigset_t const& stop_signals)
{
    state.async_open(use_future).get();
    copy.async_open(use_future).get();
    service calls(state);
    grpc::ServerBuilder builder;
    builder.AddListeningPort(address, grpc::InsecureServerCredentials()).RegisterService(&calls);
    auto const server = builder.BuildAndStart();
    if (!server)
        throw std::runtime_error("cannot listen on " + address);
    int received = 0;
    sigwait(&stop_signals, &received);
    server->Shutdown(); // It waits for the running calls, which still need the state.
    state.async_close(use_future).get(); // It sends the last commands to the backup.
}

int main(int argc, char** argv)
{
    std::string const id = argc == 2 ? argv[1] : "";
    if (id != "1" && id != "2" && id != "3") {
        std::cerr << "usage: grpc_server ID; ID is 1, 2 or 3\n";
        return 2;
    }
    sigset_t stop_signals; // Blocked before any thread starts, so that only sigwait gets them.
    sigemptyset(&stop_signals);
    sigaddset(&stop_signals, SIGTERM);
    sigaddset(&stop_signals, SIGINT);
    pthread_sigmask(SIG_BLOCK, &stop_signals, nullptr);

    //[ member
    perdure::loop_thread loop;
    shared_shelves state(
        loop.get_executor(),
        {.directory = "stock-" + id,
         .self = static_cast<perdure::member_id>(std::stoi(id)),
         .members = {{1, "127.0.0.1:26401"}, {2, "127.0.0.1:26402"}, {3, "127.0.0.1:26403"}},
         .remote_admin = true, // For perdure-ctl. On other addresses than these, also use TLS.
         .remote_backup = true});
    // All members must reach the same storage. On three machines, use S3.
    auto const storage = [] {
        return perdure::directory_backend(perdure::posix_files<>(), "backup");
    };
    perdure::backup copy(loop.get_executor(), state, storage);
    perdure::loop_thread::join_guard const joins(loop);
    //]
    try {
        serve(state, copy, "127.0.0.1:2641" + id, stop_signals);
    } catch (std::exception const& e) {
        std::cerr << "member " << id << ": " << e.what() << '\n';
        return 1;
    }
}
