// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_SYSTEM_FAILOVER_PAIR_MACHINE_HPP
#define PERDURE_TESTS_SYSTEM_FAILOVER_PAIR_MACHINE_HPP

#include "options.hpp"
#include "peers.hpp"
#include "store_state.hpp"
#include <perdure/durable/durable.hpp>
#include <perdure/replicated/coordination.hpp>
#include <perdure/replicated/etcd.hpp>
#include <perdure/standby.hpp>
#include <perdure/world/system_world.hpp>

#include <boost/asio/awaitable.hpp>
#include <boost/asio/use_awaitable.hpp>

#include <chrono>
#include <filesystem>
#include <iostream>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

namespace failover {

// Of two machines one is primary: who holds this office. The driver is the third voter, so that one of the two can be missing.
inline constexpr std::string_view office = "primary of the files";
inline constexpr std::chrono::nanoseconds term = std::chrono::milliseconds(500);

/// Ports of one arrangement: three voters, and for each machine one for requests and one for its standby.
struct pair_addresses {
    std::map<node_id, std::string> voters, standbys;
    address_book requests;

    /// In the order of the driver's list.
    static constexpr node_id count = 7;
    template <class Endpoints>
    explicit pair_addresses(Endpoints const& all)
    {
        auto const text = [&](node_id i) {
            std::ostringstream out;
            out << all.at(i);
            return out.str();
        };
        requests = {{1, all.at(1)}, {2, all.at(2)}};
        standbys = {{1, text(3)}, {2, text(4)}};
        voters = {{1, text(5)}, {2, text(6)}, {3, text(7)}};
    }
};

inline perdure::replicated_options voter(node_id self, std::filesystem::path const& data,
                                         pair_addresses const& at)
{
    perdure::replicated_options o;
    o.directory = (data / "office").string();
    o.self = self;
    for (auto const& [id, address] : at.voters)
        o.members.push_back({id, address});
    o.consensus.election_timeout = std::chrono::milliseconds(150);
    return o;
}

/// Decides which machine is primary: a group of both and the driver, or an etcd.
class office_keeper {
public:
    office_keeper(asio::io_context& io, node_id self, std::filesystem::path const& data,
                  pair_addresses const& at, std::string const& etcd)
    {
        if (etcd.empty())
            own_.emplace(io, voter(self, data, at));
        else
            etcd_.emplace(io, perdure::etcd_options{.members = {etcd}});
    }

    asio::awaitable<void> open()
    {
        if (own_)
            co_await own_->async_open(asio::use_awaitable);
    }
    perdure::any_coordination& operator*()
    {
        return own_ ? static_cast<perdure::any_coordination&>(*own_) : *etcd_;
    }
    perdure::any_coordination* operator->() { return &**this; }

private:
    std::optional<perdure::coordination> own_;
    std::optional<perdure::etcd> etcd_;
};

/** One of two machines that keep the files. It follows the other one until the office is free, and leads until it loses it.
 *
 *  Then run() ends, and so does the process: started anew, it follows.
 */
class pair_machine {
public:
    using World = perdure::system_world;

    pair_machine(asio::io_context& io, node_id self, std::filesystem::path data,
                 pair_addresses addresses, std::string const& etcd)
        : world_(io),
          self_(self),
          data_(std::move(data)),
          addresses_(std::move(addresses)),
          office_(io, self, data_, addresses_, etcd),
          copy_(io, following()),
          nodes_(world_, self, addresses_.requests)
    {
    }

    asio::awaitable<void> run()
    {
        co_await office_.open();
        if (self_ == 1 && !std::filesystem::exists(directory())) {
            files first(world_, storage());
            co_await first.async_open(asio::use_awaitable);
            co_await first.async_close(asio::use_awaitable);
        }
        std::cout << co_await copy_.async_open(asio::use_awaitable) << std::endl;
        nodes_.respond([this](bytes body) { return answer(std::move(body)); });

        std::string const name = std::to_string(self_);
        lease_ = co_await office_->async_elect(office, name, term, asio::use_awaitable);
        auto const epoch = co_await copy_.async_promote(lease_, asio::use_awaitable);
        std::cout << "promoted: " << epoch << std::endl;
        lead_.emplace(world_, *copy_, leading());
        co_await lead_->async_open(asio::use_awaitable);
        leads_ = true;
        co_await lease_.async_lost(asio::use_awaitable);
        std::cout << "not primary any more" << std::endl;
    }

private:
    using files = perdure::basic_durable<store_state, store_command, World, store_command_codec>;
    using standby = perdure::basic_standby<store_state, store_command, World, store_command_codec>;

    std::string directory() const { return (data_ / "files").string(); }
    node_id other() const { return self_ == 1 ? 2 : 1; }

    perdure::durable_options storage() const
    {
        perdure::durable_options o;
        o.directory = directory();
        return o;
    }
    perdure::standby_options following() const
    {
        perdure::standby_options o;
        o.directory = directory();
        o.self = self_;
        o.primary_id = other();
        o.primary = addresses_.standbys.at(other());
        o.patience = term; // There is none at the first start, and none if both were stopped.
        o.silence_max = std::chrono::milliseconds(300);
        return o;
    }
    perdure::primary_options leading() const
    {
        perdure::primary_options o;
        o.self = self_;
        o.listen = addresses_.standbys.at(self_);
        o.standbys = {{other(), ""}};
        o.lease = lease_;
        return o;
    }

    asio::awaitable<bytes> answer(bytes body)
    {
        reply r;
        auto const message = decode_request(body);
        try {
            if (auto const* get = message ? std::get_if<get_request>(&*message) : nullptr) {
                auto const& values = copy_->state().values;
                if (auto const found = values.find(get->key); found != values.end())
                    r.value = found->second;
                // A copy may be older than what was acknowledged, and says so.
                r.status = leads_ && lease_.held() ? reply_status::ok : reply_status::behind;
            } else if (auto const* put = message ? std::get_if<put_request>(&*message) : nullptr;
                       put && leads_) {
                store_command command(*put);
                auto const done =
                    co_await copy_->async_execute(std::move(command), asio::use_awaitable);
                r.status = done.status;
            }
        } catch (boost::system::system_error const&) {
            r.status = reply_status::failed; // It is not primary any more.
        }
        co_return encode(r);
    }

    World world_;
    node_id self_;
    std::filesystem::path data_;
    pair_addresses addresses_;
    office_keeper office_;
    standby copy_;
    perdure::coordination_lease lease_{};
    std::optional<perdure::basic_primary<World>> lead_{};
    bool leads_ = false;
    peers<World> nodes_;
};

} // namespace failover

#endif
