// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The rows of docs/transaction.md: in one process, and on three machines.

#include "month/processes.hpp"
#include <perdure/transaction.hpp>
#include <perdure/transaction/metrics.hpp>
#include <perdure/transaction/replicated_transactional.hpp>
#include <perdure/transaction/replicated_transactions.hpp>

#include <map>
#include <string>
#include <utility>
#include <vector>

namespace month::transfers {

constexpr long credit = 1'000'000;
std::map<unsigned, long> moved; // From a to b, by key.

struct booking {
    unsigned key = 0, state_bytes = 0;
    long by = 0;
    std::string note{};
    void serialize(auto& archive, unsigned) { archive& key& state_bytes& by& note; }
};

/// The tutorial's account, once for each key.
struct accounts {
    std::vector<long> cents = std::vector<long>(64), held = cents;
    std::string ballast{};

    bool prepare(booking const& c)
    {
        if (credit + cents[c.key] - held[c.key] + c.by < 0)
            return false;
        held[c.key] -= c.by < 0 ? c.by : 0;
        return true;
    }
    void commit(booking const& c)
    {
        abort(c);
        cents[c.key] += c.by;
        ballast.resize(c.state_bytes);
    }
    void abort(booking const& c) { held[c.key] += c.by < 0 ? c.by : 0; }
    void serialize(auto& archive, unsigned) { archive& cents& held& ballast; }
};

struct alone : process {
    using process::process;
    perdure::basic_transactional<accounts, booking, world> a{w, here.storage("a")}, b{w, here.storage("b")};
    perdure::basic_transactions<world> money{w, {.directory = "money", .ids_kept = ids_kept(), .storage = here.storage()}};
};

struct in_groups : process {
    using process::process;
    perdure::basic_replicated_transactional<accounts, booking, world> a{w, group("7001")}, b{w, group("7002")};
    perdure::basic_replicated_transactions<world> money{w, group("7003"), {.ids_kept = ids_kept()}};
};

template <class Parts>
struct bank : Parts {
    using Parts::Parts, Parts::a, Parts::b, Parts::money;

    task open() override
    {
        money.add("a", a);
        money.add("b", b);
        co_await a.async_open();
        co_await b.async_open();
        co_await money.async_open();
    }
    /// Callers pay in opposite directions, and every eighth amount is too large.
    task serve(request r) override
    {
        bool const is_back = r.caller % 2 != 0, is_covered = r.id % 8 != 0;
        long const cents = is_covered ? 5 : 2 * credit;
        auto const size = 4000 * this->here.given.state_factor;
        std::vector const parts{(is_back ? b : a).change(r.key, size, -cents, this->text_of(r)),
                                (is_back ? a : b).change(r.key, size, cents, this->text_of(r))};
        auto const id = std::to_string(r.id);
        auto const result = co_await money.async_commit(id, parts);
        if (result.reason)
            throw boost::system::system_error(result.reason);
        require(result.committed == is_covered && result.contradicted.empty(), rule::right_results, cents, " cents: ", result);
        if (result)
            moved[r.key] += is_back ? -cents : cents;
    }
    task check() override
    {
        do // The first pause lets followers apply the last commit.
            co_await this->sleep(1s);
        while (!a.in_doubt().empty() || !b.in_doubt().empty() || !money.untold().empty());
        for (auto const& [key, cents] : moved)
            require(a.state().cents[key] == -cents && b.state().cents[key] == cents && a.state().held[key] == 0 && b.state().held[key] == 0,
                    rule::right_results, "a has ", a.state().cents[key], " and b ", b.state().cents[key], " after moving ", cents);
    }
    task close() override
    {
        co_await money.async_close();
        co_await a.async_close();
        co_await b.async_close();
    }
    std::string problems() override
    {
        using inside = perdure::detail::transaction_access;
        return describe(inside::decisions(money).check_health()) + describe(inside::store(a).problems()) + describe(inside::store(b).problems());
    }
};

// Three states share the volume.
bool const has_alone = add_row({.name = "transactions", .make = on_machines<bank<alone>, 1>, .day = 1h, .volume_cycles = 48, .in_ci = "2_on_one_key kill",
     .left_out = {no_versions, {"50_Mbit 100_ms_trip outage outage_at_start", "it uses no other machine"}}});

bool const has_groups = add_row({.name = "transactions_3", .make = on_machines<bank<in_groups>, 3>, .day = 10s, .hour = 2min, .minute = 200ms,
     .volume_cycles = 48, .cause = "member_unreachable", .left_out = {no_versions}});

} // namespace month::transfers
