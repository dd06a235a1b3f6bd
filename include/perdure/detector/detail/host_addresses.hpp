// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DETECTOR_DETAIL_HOST_ADDRESSES_HPP
#define PERDURE_DETECTOR_DETAIL_HOST_ADDRESSES_HPP

#include <perdure/detail/hide_qt_macros.hpp>
// Qt's macros are hidden until the end of this file.

#include <perdure/detail/id_map.hpp>
#include <perdure/detail/shared_function.hpp>
#include <perdure/detector/heartbeat.hpp>
#include <perdure/world/detail/any_streams.hpp>
#include <perdure/world/detail/any_world.hpp>
#include <perdure/world/detail/driver.hpp>
#include <perdure/world/detail/host_port.hpp>

#include <boost/asio/error.hpp>
#include <boost/asio/ip/udp.hpp>

#include <algorithm>
#include <chrono>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace perdure::detail {

/* The addresses of nodes that are known by name.
 *
 * A name is resolved at once, and again every `pause` until the node is up. The name may not exist
 * before the node starts, and the node may restart elsewhere. After that it is resolved every
 * `pause_while_up`, because a name may follow its node late, and hearing a node does not prove that
 * it hears us. If a name has several addresses, all count. While a name cannot be looked up, the old
 * addresses stay.
 */
class host_addresses : public driver<host_addresses, any_world> {
public:
    using endpoint = asio::ip::udp::endpoint;
    static constexpr std::chrono::seconds pause{5};
    static constexpr std::chrono::seconds pause_while_up{15};

    /** @param world  has its streams, which look up names
     *  @param boot   returns the boot id of a node that is up, else 0
     *  @param add    called with each new address
     *  @param remove called with each address that is no longer valid
     */
    host_addresses(any_world world, shared_function<boot_id(node_id)> boot,
                   shared_function<void(endpoint const&)> add,
                   shared_function<void(endpoint const&)> remove)
        : driver(std::move(world)),
          boot_(std::move(boot)),
          add_(std::move(add)),
          remove_(std::move(remove)),
          timer_(world_)
    {
    }

    void add(node_id node, host_port name)
    {
        remove(node);
        hosts_[node] = {std::move(name), ++last_};
        if (opened_)
            resolve_due();
    }
    void remove(node_id node)
    {
        auto const h = hosts_.find(node);
        if (h == hosts_.end())
            return;
        auto const addresses = std::move(h->second.found);
        hosts_.erase(h);
        for (auto const& at : addresses)
            remove_(at);
    }

    void open()
    {
        opened_ = true;
        resolve_due();
    }
    void close()
    {
        opened_ = false;
        timer_.cancel();
    }

    /// Whether the node's name has this address, and no other.
    bool is_at(node_id node, endpoint const& at) const
    {
        auto const h = hosts_.find(node);
        return h != hosts_.end() && h->second.found.size() == 1 && h->second.found[0] == at;
    }

    /// Calls `f(node, name, error)` for each name whose latest lookup has failed.
    template <class F>
    void for_each_failure(F f) const
    {
        for (auto const& [node, h] : hosts_)
            if (h.failure)
                f(node, h.name, h.failure);
    }

private:
    struct host {
        host_port name;
        std::uint64_t number = 0; // distinguishes repeated additions of one node
        std::vector<endpoint> found{};
        boot_id boot = 0; // the node's boot id at the last lookup
        time_point looked_up{};
        bool resolving = false;
        error_code failure{};
    };

    void resolve_due()
    {
        for (auto& [node, h] : hosts_) {
            auto const boot = boot_(node);
            bool const is_settled = !h.found.empty() && boot != 0 && boot == h.boot;
            if (h.resolving || (is_settled && world_.now() - h.looked_up < pause_while_up))
                continue;
            h.looked_up = world_.now();
            h.boot = boot;
            h.resolving = true;
            resolve(world_, h.name.host, std::to_string(h.name.port),
                    [weak = weak_from_this(), node = node, number = h.number](
                        error_code ec, std::vector<asio::ip::tcp::endpoint> const& found) {
                        if (auto const self = weak.lock())
                            self->on_resolved(node, number, ec, found);
                    });
        }
        if (hosts_.empty())
            return;
        set(timer_, pause, [this] { resolve_due(); });
    }

    void on_resolved(node_id node, std::uint64_t number, error_code ec,
                     std::vector<asio::ip::tcp::endpoint> const& found)
    {
        auto const at = hosts_.find(node);
        if (at == hosts_.end() || at->second.number != number)
            return;
        auto& h = at->second;
        h.resolving = false;
        h.failure = !ec && found.empty() ? error_code(asio::error::host_not_found) : ec;
        if (h.failure)
            return;
        std::vector<endpoint> now;
        now.reserve(found.size());
        for (auto const& f : found)
            if (endpoint const e(f.address(), f.port());
                std::find(now.begin(), now.end(), e) == now.end())
                now.push_back(e);
        auto const report_missing = [](auto const& of, auto const& in, auto const& report) {
            for (auto const& e : of)
                if (std::find(in.begin(), in.end(), e) == in.end())
                    report(e);
        };
        report_missing(h.found, now, remove_);
        report_missing(now, h.found, add_);
        h.found = std::move(now);
    }

    shared_function<boot_id(node_id)> boot_;
    shared_function<void(endpoint const&)> add_, remove_;
    alarm<any_world> timer_;
    id_map<node_id, host> hosts_;
    std::uint64_t last_ = 0;
    bool opened_ = false;
};

} // namespace perdure::detail

#include <perdure/detail/restore_qt_macros.hpp>

#endif
