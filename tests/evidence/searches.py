# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""The searches that bugs.py can run on a planted bug."""
from dataclasses import dataclass

# The parts of src.hpp that each source file compiles.
ENGINES = [("WORLD", "WAL", "SNAPSHOT"), ("DURABLE", "BACKUP", "STANDBY"), ("LINK", "REPLICATED"), ("WORKFLOW", "RETRY"), ("DETECTOR",), ("SHARDED",)]


@dataclass(frozen=True)
class Search:
    source: str
    case: str
    engines: int  # How many of ENGINES it links.
    seeded: bool = True

    @property
    def is_service(self) -> bool:
        """Whether it is a service of tests/search, which prints its own verdict."""
        return self.source.startswith("search/")

    @property
    def program(self) -> str:
        return self.source.removesuffix(".cpp").replace("/", "_")


SERVICES = {"log": 1, "durable": 3, "standby": 3, "group": 3, "database": 3, "linearizability": 3, "coordination": 3, "transaction": 3, "workflow": 4,
            "sharded": 6, "entities": 6}

SEARCHES = {
    **{f"search/{name}": Search(f"search/{name}.cpp", "search: *", engines) for name, engines in SERVICES.items()},
    "coordination": Search("replicated/coordination/coordination.cpp", "coordination: whatever happens*", 3),
    "group": Search("replicated/consensus/search.cpp", "replica: under all faults*", 0),
    "leaders": Search("replicated/consensus/search.cpp", "*worst moments", 0),
    "snapshots": Search("snapshot/crash.cpp", "snapshots: every power cut during saves*", 1, seeded=False),
    "power-cuts": Search("durable/crash_search.cpp", "durable: no power cut*", 3, seeded=False),
    "refused-writes": Search("standby/search.cpp", "standby search: refused writes*", 3),
    "cut-writes": Search("evidence/cut_write_search.cpp", "cut write search*", 1),
    "calls": Search("evidence/call_search.cpp", "call search*", 5),
    "breaker": Search("evidence/call_search.cpp", "breaker search*", 5),
    "checks": Search("evidence/call_search.cpp", "check search*", 5),
    "names": Search("evidence/call_search.cpp", "name search*", 5),
    # An ordinary test, for a fault that no seed can vary.
    "test-of-opening": Search("durable/first_calls.cpp", "first calls: the exception*", 3, seeded=False),
}

# A bug names the search that was expected to find it. These have become services of tests/search since.
REPLACED = {
    "log": "search/log", "state": "search/durable", "full-standby": "search/standby",
    "clients": "search/group", "upgrades": "search/group", "workflows": "search/workflow", "workflow-machines": "search/workflow",
    "transactions": "search/transaction",
    "machines": "search/linearizability",
    "deployments": "search/workflow", "pool": "search/workflow",
    "operations": "search/group", "locks": "search/coordination",
    "standby": "search/standby",
}
