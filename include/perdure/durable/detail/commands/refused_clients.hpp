// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_DURABLE_DETAIL_COMMANDS_REFUSED_CLIENTS_HPP
#define PERDURE_DURABLE_DETAIL_COMMANDS_REFUSED_CLIENTS_HPP

#include <cstdint>
#include <map>

namespace perdure::detail {

/* The clients whose commands have all thrown so far. A command that throws opens no session, and old
 * logs rely on that rule. So such a client's next record says durable_record::opens_session.
 *
 * This list only decides which records say so. A replay has the same effects without it.
 */
class refused_clients {
public:
    bool contains(std::uint64_t client) const { return by_client_.contains(client); }
    /// The position of each client's last command.
    std::map<std::uint64_t, std::uint64_t> const& by_client() const noexcept { return by_client_; }

    /// Forgets the oldest clients beyond `limit`.
    void add(std::uint64_t client, std::uint64_t position, std::uint64_t limit)
    {
        remove(client);
        by_client_[client] = position;
        by_position_[position] = client;
        while (by_position_.size() > limit) {
            by_client_.erase(by_position_.begin()->second);
            by_position_.erase(by_position_.begin());
        }
    }
    void remove(std::uint64_t client)
    {
        if (auto const known = by_client_.find(client); known != by_client_.end()) {
            by_position_.erase(known->second);
            by_client_.erase(known);
        }
    }

private:
    std::map<std::uint64_t, std::uint64_t> by_client_, by_position_;
};

} // namespace perdure::detail

#endif
