# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""The benchmarks behind the headline table, and the cells of their own tables that it takes."""

import re
from collections.abc import Callable, Iterator
from statistics import median
from typing import NamedTuple

from report import Figure

Rows = list[list[str]]


def cell(rows: Rows, column: int, *patterns: str) -> float:
    """The first number in a column, after any "name:". The row's first cells must match the patterns, and several rows give their median."""
    texts = [row[column].rpartition(":")[2] for row in rows if len(row) > column and all(map(re.fullmatch, patterns, row))]
    found = [float(number[0].replace(" ", "")) for text in texts if (number := re.search(r"\d[\d .]*(e[-+]\d+)?", text))]
    if not found or min(found) <= 0:
        raise LookupError(f"the row '{' | '.join(patterns)}' has no figure above 0 in column {column + 1}")
    return median(found)


def beside(rows: Rows, title: str, other: str) -> float:
    """For tables whose third column names the other contender."""
    return cell(rows, 2, title, ".*", f"{other}.*")


def detector(rows: Rows) -> Iterator[Figure]:
    for what, unit, column, floor in (("a kill, with watches_closed_ports", "s", 2, None), ("a node's datagrams a second", "", 5, 10),
                                      ("until all 25 nodes know of a freeze", "s", 3, cell(rows, 1, "perdure.*")),
                                      ("the tolerated pause", "s", 1, None), ("a node's bytes a second", "", 6, None),
                                      ("a node's share of a core", "%", 7, None)):
        yield Figure(what, unit, cell(rows, column, "perdure.*"), {"memberlist": cell(rows, column, "memberlist.*")}, floor)


def snapshots(rows: Rows) -> Iterator[Figure]:
    """The best and the worst of all saves and of all loads, with default options and a warm heap."""
    shapes = {"structs": "5 million structs", "doubles": "10 million doubles", "strings": "a node map of strings", "flat map": "a flat map",
              "flat strings": "a flat map of strings", "nested": "nested containers", "pointers": "a million shared pointers"}
    extremes = []
    # Both stores load alike, but a trial leaves no warm heap for the next load.
    for step, column, ours in ("save", 3, "perdure"), ("load", 5, "no trial"):
        figures = []
        for shape, title in shapes.items():
            times = {row[2]: float(row[column]) for row in rows if row[:2] == [shape, "warm"]}
            peers: dict[str, float] = {name: times[name] for name in ("cereal", "bitcode", "rkyv") if name in times}
            figures.append(Figure(title, "ms", times[ours], peers, times.get("floor", times.get("bare loop"))))
        for rank, figure in ("best", max(figures, key=Figure.advantage)), ("worst", min(figures, key=Figure.advantage)):
            extremes.append(figure._replace(what=f"{rank} {step}: {figure.what}"))
    best, *others, worst = sorted(extremes, key=Figure.advantage, reverse=True)
    yield from (best, worst, *others)  # The chart shows the first two.


def log(rows: Rows) -> Iterator[Figure]:
    logs = "RocksDB", "okaywal", "raft-engine"
    for what, title in (("a synced batch of 64", "a batch of 64"), ("synced appends, 256 in flight", "256 in flight"),
                        ("synced appends, 1 024 in flight", "1024 in flight")):
        yield Figure(what, "k/s", cell(rows, 1, title), {peer: beside(rows, title, peer) for peer in logs}, None)
    yield Figure("synced appends of 64 threads", "k/s", cell(rows, 1, "64 blocking threads"),
                 {peer: beside(rows, "64 blocking threads", peer) for peer in (*logs, "LevelDB")}, None)


def ring(rows: Rows) -> Iterator[Figure]:
    for what, nodes, column in (("a lookup among 100 nodes", "100", 2), ("the same if lookups overlap", "100", 3),
                                ("a lookup among 1 000 nodes", "1000", 2)):
        times = {row[1]: cell(rows, column, nodes, re.escape(row[1])) for row in rows if row[:1] == [nodes]}
        ours, floor = times.pop("perdure"), times.pop("floor")
        yield Figure(what, "ns", ours, times, floor)


def availability(rows: Rows) -> Iterator[Figure]:
    for tree in "Baobab1", "CEA9601":
        yield Figure(f"solving the fault tree {tree}", "ms", cell(rows, 1, tree), {"SCRAM": cell(rows, 2, tree)}, cell(rows, 3, tree))


def durable(rows: Rows) -> Iterator[Figure]:
    for what, unit, column, ours in (("writes to 300 000 keys", "/s", 1, "whole"), ("their longest pause", "s", 3, "whole"),
                                     ("the same with snapshots_by_replay", "s", 3, "replay"), ("the same with slices", "s", 3, "slices"),
                                     ("peak memory, with neither", "MB", 6, "whole")):
        peers = {peer: cell(rows, column, peer.lower()) for peer in ("RocksDB", "Redis")}
        yield Figure(what, unit, cell(rows, column, ours), peers, cell(rows, column, "floor"))


def group(rows: Rows) -> Iterator[Figure]:
    for size, load in ("256", "256 B, 1 024 in flight"), ("65536", "64 KiB, 64 in flight"):
        for what, unit, title, scale in ((f"commands of {load}", "/s", "commands.*", 1), ("their longest pause", "ms", "longest.*", 1),
                                         ("their 99th percentile", "ms", "p99.*", 1e-3), ("processor time for each", "µs", "processor.*", 1)):
            ours, dragonboat, hashicorp, floor = (scale * cell(rows, column, size, ".*", title) for column in range(3, 7))
            yield Figure(what, unit, ours, {"dragonboat": dragonboat, "hashicorp/raft": hashicorp}, floor)


def failover(rows: Rows) -> Iterator[Figure]:
    for column, what in enumerate(("a busy leader freezes; timeout 1 s", "the leader is killed"), 1):
        peers = {peer: cell(rows, column, peer) for peer in ("dragonboat", "hashicorp/raft")}
        yield Figure(what, "ms", cell(rows, column, "perdure"), peers, cell(rows, column, "floor"))


def sqlite(rows: Rows) -> Iterator[Figure]:
    many, one = "small transactions.*64 in flight", "small transactions.*one at a time"
    yield Figure("replicated updates, 64 in flight", "/s", cell(rows, 1, many), {"dqlite": beside(rows, "the same", "dqlite, 64 merged")},
                 beside(rows, "the same", "the floor, batches"))
    yield Figure("one at a time", "/s", cell(rows, 1, one), {"dqlite": beside(rows, one, "dqlite")}, beside(rows, "the same", "the floor:"))


def edit(rows: Rows) -> Iterator[Figure]:
    yield Figure("a group's program after an edit", "s", cell(rows, 2, ".*`replicated`.*"),
                 {"hashicorp/raft, Go": cell(rows, 2, ".*hashicorp.*")}, cell(rows, 2, "the plain program with.*"))


class Part(NamedTuple):
    title: str
    read: Callable[[Rows], Iterator[Figure]]
    programs: str  # For build.sh.
    command: str  # It runs among the programs, and $SOURCE is benchmarks/.


MEMBERS = "perdure_member floor_member dragonboat hashicorp"
PARTS = {part.read.__name__: part for part in (
    Part("Failure detector", detector, "perdure_node memberlist",
         'GOMAXPROCS=1 python3 "$SOURCE"/membership/compare.py . --only observers memberlist '  # One thread costs Go the least.
         '--nodes 25 --probe-interval 100 --seconds 10 --crashes 9'),
    Part("Snapshots", snapshots, "benchmark_snapshot snapshot_rust", "./benchmark_snapshot"),
    Part("Write-ahead log", log, "benchmark_wal wal_rust", "for rows in equal threads; do ./benchmark_wal --only $rows || exit; done"),
    Part("Hash ring", ring, "benchmark_ring_libmemcached ring_go ring_rust", '"$SOURCE"/ring/compare.py .'),
    Part("Availability", availability, "solve_tree", '"$SOURCE"/availability/scram.py solve_tree'),
    Part("Durable state", durable, "benchmark_large_state",
         "./benchmark_large_state 300000 300000 300000 floor whole replay slices rocksdb redis"),
    Part("Group of three", group, MEMBERS,
         '"$SOURCE"/replicated/compare.py --build . --directory . --only one --brief --rows 256x1024 65536x64 --turns 3'),
    Part("Failover", failover, MEMBERS, '"$SOURCE"/replicated/failover.py .'),
    Part("SQLite", sqlite, "benchmark_databases", '"$SOURCE"/databases/measure.py benchmark_databases --rows throughput --seconds 1'),
    Part("Build", edit, "hashicorp", '"$SOURCE"/build_time.py --beside-go'),
)}
