# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Mistakes that a program could make when it moves shards by hand."""
from catalogue import Bug

SHARDED = [
    Bug("removes-before-copy", "search/sharded", "A leader removes the old copy before the new one has caught up.",
        [("good == g.wanted.size() ||", "BUG || SAME")]),
    Bug("deletes-unconfirmed", "search/sharded", "A node deletes a copy that is no longer wanted, although its group still has it.",
        [("!g.involves(s.self) && g.configuration >= configuration", "(BUG ? !has_node(g.wanted, s.self) : SAME)")]),
    Bug("later-copy-founds", "search/sharded", "A new copy opens alone and without `joins`, and takes calls.",
        [("o.joins = map ? identity_to_join(n, *map) : 0;", "SAME if (BUG && n != map_group && !has_node(g.voters, options_.self) && g.identity != 0) {"
          " o.joins = 0; o.members = member_options(options_, {}).members; }"),
         ("c.founders != 0 && g.identity != 0 &&", "!BUG && SAME"),
         ("g.identity != 0 && s.identity == g.identity &&", "(BUG || (g.identity != 0 && s.identity == g.identity)) &&")]),
    Bug("reads-own-copy", "search/sharded", "A node answers a query from its own copy, without asking the group.",
        [("if (types_.database) return copy.query_database(", "if (BUG) { read(copy.state()); return done({}); } SAME")]),
    Bug("reads-by-old-responses", "search/sharded", "The responses to a shard's last shared round confirm its next reads too.",
        [("add_round(heartbeats.round() + 1, ++shared_round_, now);", "SAME if (BUG && shared_round_ - 1 > first_shared_round_) --rounds_.back().shared_round;")]),
    Bug("drain-ends-early", "search/sharded", "A drained node leaves the map while it still votes.",
        [("n.is_draining && !involved.contains(n.id)",
          "BUG ? n.is_draining && !has_node(map.keepers.wanted, n.id) && std::ranges::none_of(map.shards, [&](auto const& g) {"
          " return has_node(g.wanted, n.id); }) : SAME")]),
    Bug("moved-copy-stays", "search/sharded", "A node keeps the files of a copy that has moved.",
        [(">= report_lifetime)\n            return close(n, c, true);", ">= report_lifetime) return close(n, c, !BUG);")]),
]
