// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

#ifndef PERDURE_TESTS_ENTITIES_BANK_HPP
#define PERDURE_TESTS_ENTITIES_BANK_HPP

#include <perdure/entities/context.hpp>

#include <chrono>
#include <cstdint>
#include <numeric>
#include <stdexcept>
#include <string>
#include <tuple>
#include <variant>
#include <vector>

namespace entity_tests {

struct deposit {
    long cents = 0;
    void serialize(auto& archive, unsigned) { archive& cents; }
};
/// Sends the amounts 1 to `count`, one message each.
struct pay {
    std::string to;
    long count = 1;
    void serialize(auto& archive, unsigned) { archive& to& count; }
};
/// Sets a timer for a deposit, or cancels it if that has no cents.
struct remind {
    std::string name;
    long milliseconds = 0, cents = 0;
    void serialize(auto& archive, unsigned) { archive& name& milliseconds& cents; }
};
struct announce {
    std::string text;
    void serialize(auto& archive, unsigned) { archive& text; }
};
struct freeze {
    bool is_frozen = true;
    void serialize(auto& archive, unsigned) { archive& is_frozen; }
};
struct leave {
    void serialize(auto&, unsigned) {}
};
using command = std::variant<deposit, pay, remind, announce, freeze, leave>;

struct account {
    using context = perdure::entity_context<command>;

    std::vector<long> bookings;
    perdure::command_time booked_at;
    bool is_frozen = false;

    void apply(deposit const& d, context& c)
    {
        bookings.push_back(d.cents);
        booked_at = c.now();
        if (!is_frozen)
            return;
        c.send("police", d);
        throw std::domain_error(c.key() + " is frozen");
    }
    long apply(pay const& p, context& c) noexcept
    {
        for (long n = 1; n <= p.count; ++n) {
            bookings.push_back(-n);
            c.send(p.to, deposit{n});
        }
        return balance();
    }
    perdure::command_time apply(remind const& r, context& c)
    {
        if (r.cents == 0)
            c.cancel_timer(r.name);
        else
            c.set_timer(r.name, std::chrono::milliseconds(r.milliseconds), deposit{r.cents});
        return c.now();
    }
    void apply(announce const& a, context& c) { c.publish("press", a.text); }
    void apply(freeze const& f) noexcept { is_frozen = f.is_frozen; }
    void apply(leave, context& c) { c.erase(); }

    long balance() const { return std::accumulate(bookings.begin(), bookings.end(), 0L); }
    long booking(std::uint32_t n) const { return bookings.at(n); }
    std::uint64_t state_digest() const { return static_cast<std::uint64_t>(balance()); }
    void serialize(auto& archive, unsigned) { archive& bookings& booked_at& is_frozen; }

    static constexpr std::tuple queries{&account::booking};
};

} // namespace entity_tests

#endif
