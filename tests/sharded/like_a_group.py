#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Whatever a group reports or offers, a cluster does as one. This compares their lists of status, problems, metrics and commands.

An entry of a group needs one of the same name in the cluster, or a row here that names its counterpart or says why it has none.
"""

import pathlib
import re
import sys
from typing import NamedTuple

ROOT = pathlib.Path(__file__).resolve().parents[2]


class Lacking(NamedTuple):
    reason: str


OF_ONE_SHARD = Lacking("it is about one shard's log, which `perdure-ctl --group` reaches")
type Table = dict[str, str | Lacking]

STATUS: Table = {
    "why_no_leader": "problems", "no_space": "problems", "differs": "problems", "members": "nodes", "role": "voters", "caught_up": "lagging",
    "lag": "lagging", "chosen": OF_ONE_SHARD, "applied": OF_ONE_SHARD, "age": OF_ONE_SHARD, "length": OF_ONE_SHARD,
    "older": Lacking("it is a metric, and a note of perdure-ctl"),
    **dict.fromkeys(["election_timeout", "round_trip", "late"], Lacking("the longest times are metrics")),
}
JSON: Table = {
    "members": "nodes", "role": "voters", "caught_up": "lagging", "lag": "lagging", "differs": "problems", "disk_full": "problems", "older": "notes",
    "member": "text", "remedy": "text", "chosen": OF_ONE_SHARD, "applied": OF_ONE_SHARD, "snapshot": OF_ONE_SHARD,
    "seconds": Lacking("a report would then be news at each step; the node's own status has it"),
}
METRICS: Table = {
    "group_has_leader": "sharded_leaderless_shards", "group_is_leader": "sharded_led_shards", "group_elections_total": "sharded_elections_total",
    "group_election_timeout_seconds": "sharded_election_timeout_seconds", "group_disk_full": "state_disk_full",
    "group_member_reachable": "sharded_silent_nodes", "group_member_round_trip_seconds": "sharded_round_trip_seconds",
    "group_member_lag_entries": "sharded_lagging_copies", "group_member_diverged": "sharded_diverged_copies",
    "group_member_outdated": "sharded_outdated_copies", "group_applied_index": "sharded_busiest_shard_entries_per_second",
    "state_command_duration_seconds": "sharded_call_duration_seconds", "state_refused_commands_total": "sharded_calls_total",
    "group_chosen_index": OF_ONE_SHARD, "state_applied_position": OF_ONE_SHARD,
}
ALERTS: Table = {
    "MemberUnreachable": "NodeSilent", "NoBackup": Lacking("the metering example has no backup"),
    **dict.fromkeys(["WorkflowsStuck", "WorkflowStepHangs", "BreakerOpen", "PeerHung"], Lacking("it is about another part")),
}
COMMANDS: Table = {
    "member add": "node add", "member update": "node add", "member remove": "node drain", "skip": OF_ONE_SHARD, "confirm": OF_ONE_SHARD,
    "hand-over": Lacking("the planner spreads the leaders, and a node that closes hands its shards over"),
    "backup": Lacking("a cluster has only the continuous backup"),
    **dict.fromkeys(["restore", "verify", "times"], Lacking("it reads a backup, and asks no node")),
}


def text(*patterns: str) -> str:
    return "\n".join(path.read_text() for pattern in patterns for path in sorted(ROOT.glob(pattern)))


def found(pattern: str, *files: str) -> set[str]:
    return set(re.findall(pattern, text(*files), re.M))


def compare(what: str, group: set[str], cluster: set[str], table: Table) -> list[str]:
    wrong = [] if group and cluster else [f"{what}: a list is empty, so its pattern is outdated"]
    wrong += [f"{what}: a group has no `{name}`, so remove its row" for name in table.keys() - group]
    for name in sorted(group):
        counterpart = table.get(name, name)
        if isinstance(counterpart, str) and counterpart not in cluster:
            wrong.append(f"{what}: a group has `{name}`, but a cluster has no `{counterpart}`")
    return wrong


def main() -> int:
    field = r"^    [\w:<>]+ (\w+)(?: = [^;]+|\{[^;]*\});"
    key = r'\{"([a-z_]+)",\s'
    metric = r'"perdure_(\w+)"'
    alert = r"- alert: (\w+)"
    kind = r"problem_kind::(\w+)"
    headers = "include/perdure/"
    # A node passes on every problem of its copies, apart from the kinds that it finds by itself.
    kinds = found(r'^        return "(\w+)";', headers + "durable/health.hpp")
    dropped = found(r"p\.kind != (\w+)\b(?!:)", headers + "sharded/detail/node_health.hpp")
    own = found(r"make_problem\(\s*" + kind, headers + "sharded/detail/*.hpp")
    commands = found(r'^    \{"([\w -]+)", "', "tools/ctl/arguments.hpp")
    wrong = [
        *compare("status", found(field, headers + "replicated/status.hpp"),
                 found(field, headers + "sharded/status.hpp", headers + "sharded/node.hpp"), STATUS),
        *compare("JSON", found(key, "tools/ctl/overview.hpp") - {"exit_code", "message"} | {"members"}, found(key, "tools/ctl/sharded_tool.hpp"), JSON),
        *compare("problems", dropped, own, {}),
        *compare("the manual's problems", kinds, found(r"`(\w+)`", "docs/monitoring.md"), {}),
        *compare("metrics", found(metric, headers + "replicated/metrics.hpp", headers + "durable/metrics.hpp") - {"problems"},
                 found(metric, headers + "sharded/metrics.hpp"), METRICS),
        *compare("alerts", found(alert, "examples/3_advanced/orders/alerts.yaml"), found(alert, "examples/2_patterns/sharded_meters/alerts.yaml"), ALERTS),
        *compare("commands", commands, found(r'name == "([\w -]+)"', "tools/ctl/sharded_tool.hpp"), COMMANDS),
    ]
    print("\n".join(wrong) or "a cluster has a counterpart or a reason for each entry of a group")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
