# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""The searches that bugs.py can run on a planted bug."""
from dataclasses import dataclass

ENGINES = ["STORAGE", "STATE", "GROUP", "WORKFLOW", "CALLS"]


@dataclass(frozen=True)
class Search:
    source: str
    case: str
    engines: int  # How many of ENGINES it links.
    seeded: bool = True

    @property
    def program(self) -> str:
        return self.source.removesuffix(".cpp").replace("/", "_")


SEARCHES = {
    "clients": Search("replicated/client.cpp", "client: each command*", 3),
    "coordination": Search("replicated/coordination.cpp", "coordination: whatever happens*", 3),
    "transactions": Search("transaction/group.cpp", "transaction group: whatever is lost*", 3),
    "group": Search("replicated/search.cpp", "replica: under all faults*", 0),
    "leaders": Search("replicated/search.cpp", "*worst moments", 0),
    "machines": Search("replicated/replicated_search.cpp", "* - cells", 3),
    "standby": Search("standby/search.cpp", "standby search: what was acknowledged*", 3),
    "full-standby": Search("standby/search.cpp", "standby search: a full disk*", 3),
    "log": Search("wal/simulated.cpp", "wal: on a disk that fails*", 1),
    "log-power-cuts": Search("wal/crash_search.cpp", "wal: a synced record*", 1, seeded=False),
    "state": Search("durable/simulated.cpp", "durable: whatever a loss*", 3),
    "snapshots": Search("snapshot/crash.cpp", "snapshots: every power cut during saves*", 1, seeded=False),
    "power-cuts": Search("durable/crash_search.cpp", "durable: no power cut*", 3, seeded=False),
    "workflow-machines": Search("workflow/machines.cpp", "*befalls*", 4),
    "workflows": Search("evidence/workflow_search.cpp", "workflow search*", 4),
    "deployments": Search("evidence/workflow_search.cpp", "deployment search*", 4),
    "pool": Search("evidence/workflow_search.cpp", "pool search*", 4),
    "refused-writes": Search("standby/search.cpp", "standby search: refused writes*", 3),
    "upgrades": Search("replicated/upgrade.cpp", "upgrade: no member stops*", 3),
    "operations": Search("evidence/operation_search.cpp", "operation search*", 3),
    "locks": Search("evidence/operation_search.cpp", "lock search*", 3),
    "cut-writes": Search("evidence/cut_write_search.cpp", "cut write search*", 1),
    "calls": Search("evidence/call_search.cpp", "call search*", 5),
    "breaker": Search("evidence/call_search.cpp", "breaker search*", 5),
    "checks": Search("evidence/call_search.cpp", "check search*", 5),
    "names": Search("evidence/call_search.cpp", "name search*", 5),
    # An ordinary test, for a fault that no seed can vary.
    "test-of-opening": Search("durable/first_calls.cpp", "first calls: the exception*", 3, seeded=False),
}
