// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The rows of docs/transaction.md: in one process, and on three machines.

#include "month/processes.hpp"
#include <perdure/transaction.hpp>
#include <perdure/transaction/metrics.hpp>
#include <perdure/transaction/replicated_transactional.hpp>
#include <perdure/transaction/replicated_transactions.hpp>

#include <any>
#include <functional>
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

/// Stands for the connection to a participant in another system.
struct connection : perdure::transaction_participant {
    connection(process const& p, transaction_participant& other) : from(p), to(other) {}

    void prepare(std::string const& key, std::vector<std::any> changes,
                 std::function<void(error_code, perdure::vote)> f) override
    {
        from.is_away ? refuse(f) : to.prepare(key, std::move(changes), f);
    }
    void decide(std::string const& key, bool commit,
                std::function<void(error_code, bool)> f) override
    {
        from.is_away ? refuse(f) : to.decide(key, commit, f);
    }
    void in_doubt(std::function<void(error_code, std::vector<std::string>)> f) override
    {
        from.is_away ? refuse(f) : to.in_doubt(f);
    }
    void refuse(auto const& f) const
    {
        asio::post(from.w.get_executor(), [f] { f(asio::error::connection_refused, {}); });
    }

    process const& from;
    transaction_participant& to;
};

/// The program in which the state and its changes have these types.
template <class State, class Change>
struct release : process {
    using process::process;
    using change = Change;
    perdure::durable_options storage(std::string directory = {}) const
    {
        auto const o = here.storage(std::move(directory));
        return version == 1 ? o : with_way_back<State, Change>(o);
    }
};

template <class State, class Change>
struct alone : release<State, Change> {
    using release<State, Change>::release, process::w, process::here;
    perdure::basic_transactional<State, Change, world> a{w, this->storage("a")},
        b{w, this->storage("b")};
    connection to_b{*this, b};
    perdure::basic_transactions<world> money{
        w, {.directory = "money", .ids_kept = this->ids_kept(), .storage = here.storage()}};
};

template <class State, class Change>
struct in_groups : release<State, Change> {
    using release<State, Change>::release, process::w;
    unsigned leader() override { return money.status().leader; }
    perdure::replicated_options of_accounts(std::string const& port) const
    {
        auto o = this->group(port);
        o.storage = this->storage();
        return o;
    }

    perdure::basic_replicated_transactional<State, Change, world> a{w, of_accounts("7001")},
        b{w, of_accounts("7002")};
    perdure::transaction_participant& to_b = b;
    perdure::basic_replicated_transactions<world> money{
        w, this->group("7003"), {.ids_kept = this->ids_kept()}};
};

template <class Parts>
struct bank : Parts {
    using Parts::Parts, Parts::a, Parts::b, Parts::money;

    task open() override
    {
        money.add("a", a);
        money.add("b", this->to_b);
        co_await a.async_open();
        co_await b.async_open();
        co_await money.async_open();
    }
    /// Callers pay in opposite directions, and every eighth amount is too large.
    task serve(request r) override
    {
        bool const is_back = r.caller % 2 != 0, is_covered = r.id % 8 != 0;
        long const cents = (is_covered ? 5 : 2 * credit) * (is_back ? -1 : 1);
        auto const size = 4000 * this->here.given.state_factor;
        using change = typename Parts::change;
        change const paid(booking{r.key, size, -cents, this->text_of(r)});
        std::vector parts{a.change(paid)};
        parts.emplace(is_back ? parts.begin() : parts.end(), this->to_b,
                      change(booking{r.key, size, cents, this->text_of(r)}));
        auto const id = std::to_string(r.id);
        auto const result = co_await money.async_commit(id, parts);
        if (result.reason)
            throw boost::system::system_error(result.reason);
        require(result.committed == is_covered && result.contradicted.empty(), rule::right_results,
                cents, " cents: ", result);
        if (result)
            moved[r.key] += cents;
    }
    task check() override
    {
        do // The first pause lets followers apply the last commit.
            co_await this->sleep(300ms);
        while (!a.in_doubt().empty() || !b.in_doubt().empty() || !money.untold().empty());
        for (auto const& [key, cents] : moved)
            require(a.state().cents[key] == -cents && b.state().cents[key] == cents &&
                        a.state().held[key] == 0 && b.state().held[key] == 0,
                    rule::right_results, "a has ", a.state().cents[key], " and b ",
                    b.state().cents[key], " after moving ", cents);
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
        return describe(inside::decisions(money).check_health()) +
               describe(inside::store(a).problems()) + describe(inside::store(b).problems());
    }
};

template <template <class, class> class Parts, unsigned Count>
constexpr auto make_bank = on_machines<bank<Parts<accounts, booking>>, Count,
                                       bank<Parts<with_field<accounts>, with_field<booking>>>>;

// Three states share the volume. Participants cache their commits, and members six digests for each.
bool const has_alone = add_row(
    {.name = "transactions",
     .make = make_bank<alone, 1>,
     .hour = 5min,
     .snapshots_min = 3,
     .cached_per_call = 2 * 72,
     .volume_cycles = 48,
     .cause = "participant_away (cannot finish transactions with 'b'",
     .in_ci = "2_on_one_key kill outage outage_at_start",
     .left_out = {no_group, as_states, {"50_Mbit 100_ms_trip", "it uses no other machine"}}});

// Each start leaves a note in the decision log for good, and a deployment has six starts a day.
bool const has_groups = add_row({.name = "transactions_3",
                                 .make = make_bank<in_groups, 3>,
                                 .day = 1s,
                                 .hour = 1min,
                                 .minute = 100ms,
                                 .snapshots_min = 3,
                                 .cached_per_call = 3 * (2 * 72 + 6 * 26),
                                 .volume_cycles = 48,
                                 .noise_cycles = 3,
                                 .cause = "member_unreachable",
                                 .has_group = true,
                                 .serves_in_outage = true,
                                 .left_out = {as_states}});

} // namespace month::transfers
