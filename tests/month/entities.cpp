// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// The row of sharded entities: docs/entities.md. Each call passes through all their queues:
//
//     call -> counter -- hold --> a new ticket -- timer --> the ticket, which erases itself
//             counter <----------------- expired ---------------'
//                '-- event --> the consumer on its leader

#include "cluster.hpp"
#include "counters.hpp"
#include "recipe.hpp"
#include <perdure/entities.hpp>

#include <boost/serialization/string.hpp>

#include <algorithm>
#include <cstddef>
#include <string>
#include <utility>
#include <variant>
#include <vector>

namespace month::entities {

constexpr auto lifetime = 300ms; ///< Of a ticket.
/// In two seconds. The planner's lease takes 9 to 20; a command a second in each shard would add 18.
constexpr unsigned idle_syncs = 24;

struct hold {
    std::string text{}; ///< The call's, so that messages are as large as commands.
    void serialize(auto& archive, unsigned) { archive& text; }
};
struct expire {
    void serialize(auto&, unsigned) {}
};
struct expired {
    void serialize(auto&, unsigned) {}
};
using command = std::variant<std::string, hold, expire, expired>;
using context = perdure::entity_context<command, long>;

/// A counter, or one of its tickets.
struct entity {
    long issued = 0, returned = 0;
    std::string ballast{};
    std::string issuer{};
    perdure::command_time due{};

    long apply(std::string const& text, context& c)
    {
        // Sixteen counters make three shards about as large as those of the row `sharded`.
        ballast.resize(750 * static_cast<std::size_t>(text.at(1)));
        c.send("ticket " + std::to_string(++issued) + " of " + c.key(), hold{text});
        c.set_timer("replaced by each call", 24h, expire{});
        return issued;
    }
    void apply(hold const& h, context& c)
    {
        require(issuer.empty(), rule::right_results, c.key(), " is issued twice");
        require(h.text.find_first_not_of('x', 2) == h.text.size() - 1, rule::right_results,
                "a message has changed");
        issuer = c.sender().value_or("");
        due = c.now() + lifetime;
        c.set_timer("expiry", due, expire{});
        c.set_timer("erased with the ticket", 24h, expire{});
    }
    void apply(expire const&, context& c) const
    {
        require(!issuer.empty() && c.now() >= due, rule::right_results, "a timer of ", c.key(),
                " fires twice, or early");
        c.send(issuer, expired{});
        c.erase();
    }
    void apply(expired const&, context& c)
    {
        require(returned < issued, rule::right_results, "a ticket of ", c.key(), " expires twice");
        c.publish("office", ++returned);
    }
    void serialize(auto& archive, unsigned) { archive& issued& returned& ballast& issuer& due; }
};

using node = perdure::sharded_entities<entity, command, long, world>;

struct routed {
    node* to = nullptr;

    auto counter(int key) const { return (*to)[std::to_string(key)]; }
    void async_execute(std::string const& text, auto done) const
    {
        counter(text.front()).async_execute(text, std::move(done));
    }
    void async_execute_once(std::string const& key, std::string const& text, auto done) const
    {
        counter(text.front()).async_execute_once(key, text, std::move(done));
    }
};

class tickets : public cluster_recipe<node, routed> {
public:
    using cluster_recipe::cluster_recipe;

    void check() override
    {
        counts issued(keys_max);
        for (unsigned key = 0; key != cell_.given.keys; ++key)
            complete("a query", [&](completion const& done) {
                client_.counter(static_cast<int>(key))
                    .async_query(&entity::issued, [&issued, key, done](error_code ec, long value) {
                        issued[key] = value;
                        done(ec);
                    });
            });
        compare("the entities", issued);
        cell_.await("the event of each call", [&] { return heard_ == issued; });
        complete("a listing", [&](completion const& done) {
            client_.to->async_list(
                {.prefix = "ticket"}, [done](error_code ec, std::vector<std::string> const& keys) {
                    require(keys.empty(), rule::right_results, keys.size(), " tickets remain");
                    done(ec);
                });
        });
        require_rest();
    }

private:
    /// The queues are empty and the timers are far, so the shards must stop writing.
    void require_rest()
    {
        auto const syncs = [this] {
            return machines_.trace().counters()[simulation::event::file_synced];
        };
        // The last acknowledgements, a snapshot or a move may still write for a while.
        for (int window = 1;; ++window) {
            auto const before = syncs();
            machines_.run_for(2s);
            if (syncs() - before <= idle_syncs)
                return;
            require(window != 10, rule::levels_off, "idle shards sync ", syncs() - before,
                    " times in two seconds");
        }
    }

    void on_open(node& n) override { receive(n); }

    void receive(node& n)
    {
        n.async_receive(
            "office", [this, &n](error_code ec, perdure::event_batch<long> const& batch) {
                if (ec) // The node has stopped. If it should not have, check() misses its events.
                    return;
                for (auto const& e : batch) {
                    auto& heard = heard_.at(std::stoul(e.key));
                    require(e.value <= heard + 1, rule::right_results, "event ", e.value,
                            " follows ", heard);
                    heard = std::max(heard, e.value);
                }
                batch.acknowledge();
                receive(n);
            });
    }

    counts heard_ = counts(keys_max); ///< The last event of each counter.
};

bool const has_row =
    add_row({.name = "entities",
             .make = make<tickets>,
             .day = 10s,
             .hour = 1min,
             .minute = 200ms,
             .snapshots_min = 2,
             // Each command leaves a digest. A call takes up to eight, with messages and upkeep.
             .cached_per_call = 8 * 3 * 29,
             .volume_cycles = 48,
             .noise_cycles = 9, // Each copy has its own cycle.
             .cause = "member_unreachable",
             .cause_at_start = "a founding waits for node 3",
             .has_group = true,
             .serves_in_outage = true,
             .hides_faults = true,
             .in_ci = "outage",
             .left_out = {{"deployment", "each shard is upgraded as the group is"}}});

} // namespace month::entities
