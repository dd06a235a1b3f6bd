// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef ORDERS_SHOP_HPP
#define ORDERS_SHOP_HPP

// What the members agree on: stock and orders.

#include <perdure/replicated.hpp>

#include <map>
#include <string>
#include <variant>

struct order {
    std::string item;
    long count = 0;
    std::string status; // reserved, paid, packed; at last shipped or cancelled
    void serialize(auto& archive, unsigned) { archive& item& count& status; }
};

// The commands. A workflow may repeat a step, so those of orders have no second effect.
struct restock {
    std::string item;
    long count = 0;
    void serialize(auto& archive, unsigned) { archive& item& count; }
};
struct reserve {
    std::string id, item;
    long count = 0;
    void serialize(auto& archive, unsigned) { archive& id& item& count; }
};
struct advance {
    std::string id, status;
    void serialize(auto& archive, unsigned) { archive& id& status; }
};
using command = std::variant<restock, reserve, advance>;

struct shop {
    static constexpr bool exactly_once = true; // For the idempotency keys of `restock`.
    std::map<std::string, long> stock;
    std::map<std::string, order> orders;

    /// Each returns a text for the client: the new stock, or the order's status.
    std::string apply(restock const& c) { return std::to_string(stock[c.item] += c.count); }
    std::string apply(reserve const& c)
    {
        bool const enough = left(c.item) >= c.count;
        auto const [at, is_new] =
            orders.try_emplace(c.id, order{c.item, c.count, enough ? "reserved" : "cancelled"});
        if (is_new && enough)
            stock[c.item] -= c.count;
        return at->second.status;
    }
    std::string apply(advance const& c)
    {
        order& o = orders[c.id]; // If it is cancelled first, a late `reserve` has no effect.
        if (o.status == "shipped" || o.status == "cancelled")
            return o.status;
        if (c.status == "cancelled" && o.count != 0)
            stock[o.item] += o.count;
        return o.status = c.status;
    }
    std::string apply(command const& any)
    {
        return std::visit([this](auto const& c) { return apply(c); }, any);
    }

    long left(std::string const& item) const { return stock.contains(item) ? stock.at(item) : 0; }
    order find(std::string const& id) const
    {
        return orders.contains(id) ? orders.at(id) : order();
    }
    void serialize(auto& archive, unsigned) { archive& stock& orders; }
};

using replicated_shop = perdure::replicated<shop, command>;

#endif
