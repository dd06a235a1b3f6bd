# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Mistakes that a program could make when it sends messages between shards by hand."""
from catalogue import Bug

ENTITIES = [
    Bug("applies-repeated-message", "search/entities", "A shard applies a message that comes a second time.",
        [("if (m.number <= received)", "if (!BUG && m.number <= received)")]),
    Bug("failed-delivery-counts", "search/entities", "A leader takes a delivery that has timed out for one that has arrived.",
        [("l.failure = ec; if (ec)", "l.failure = ec; if (ec && !(BUG && ec == errc::timed_out))")]),
    Bug("throw-keeps-changes", "search/entities", "A message that throws leaves its entity half changed.",
        [("if (before) e = std::move(*before);", "if (!BUG) { SAME }")]),
    Bug("fires-next-timer-too", "search/entities", "An upkeep fires the timers of the next second too.",
        [("(*first)->due > u.time)", "(*first)->due > u.time + std::chrono::seconds(BUG ? 1 : 0))")]),
    Bug("dropped-events-count", "search/entities", "Events that a consumer has dropped count as acknowledged.",
        [("~batch_end() { (*this)(false); }", "~batch_end() { (*this)(BUG); }")]),
    Bug("restore-repeats-messages", "search/entities", "A restore sends the messages again that had arrived.",
        [("from >= received.size() ||", "BUG || SAME")]),
    Bug("cut-ignores-messages", "search/entities", "A restore keeps a message whose sending it has lost.",
        [("hear(d.from, m.number);", "if (!BUG) SAME")]),
    Bug("cut-ignores-acknowledgements", "search/entities", "A restore keeps an acknowledgement whose message it has lost.",
        [("hear(a.shard, a.clock);", "if (!BUG) SAME")]),
]
