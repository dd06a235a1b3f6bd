# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Measures groups of perdure, of its earlier releases and of etcd on slow links, with default options and TLS, and prints Markdown.
All rows take about 45 minutes. A row fails only if it cannot be measured."""

import concurrent.futures
import contextlib
import functools
import inspect
import itertools
import os
import pathlib
import sys
import threading
import time
import traceback
from collections.abc import Callable
from typing import NamedTuple

import releases
import situations
from command import in_own_process, parser_of, programs_in
from etcd import Etcd
from hosts import run
from service import CLIENT, Group, Service
from situations import Figures

Row = tuple[int | str, ...]
SYSTEMS: dict[str, Callable[[pathlib.Path, int], Group]] = {
    "perdure": Service, "etcd": Etcd,
    "0.6.0": functools.partial(releases.Release, version="0.6.0"),  # It never replaces a leader for its link.
    "0.7.0": functools.partial(releases.Release, version="0.7.0"),
    "mixed": functools.partial(releases.Release, version="0.8.0", hosts=[2])}
RELEASE_OF = {"0.6.0": "0.6.0", "0.7.0": "0.7.0", "mixed": "0.8.0"}
STARTING = threading.Lock()


class Table(NamedTuple):
    situation: Callable[..., Figures]
    parameters: list[str]
    rows: list[Row]
    concurrent: int = 1  # Groups that mostly wait can share the machine.
    systems: tuple[str, ...] = ("perdure", "etcd")

    def names(self, row: Row) -> list[str]:
        """The words that choose a row, such as large, large-100 and large-100-64."""
        return list(itertools.accumulate([self.situation.__name__, *map(str, row)], lambda a, b: f"{a}-{b}"))


RATES_AND_CALLERS: list[Row] = list(itertools.product([10, 100, 1000], [1, 64]))
EQUAL_LINKS: list[Row] = [(members, *load) for members in (3, 5) for load in [
    (2, 0, 10, "leader"), (2, 0, 10, "members"), (2, 0, 10, "client"), (10, 0, 900, "leader"), (10, 0, 900, "client"), (2, 200, 100, "members")]]
TABLES = [Table(situations.small, ["Mbit/s", "callers"], RATES_AND_CALLERS),
          Table(situations.large, ["Mbit/s", "callers"], RATES_AND_CALLERS, systems=("perdure",)),
          Table(situations.overload, ["Mbit/s"], [(10,)], concurrent=2),
          Table(situations.lasting, ["Mbit/s"], [(10,)], systems=("perdure",)),
          Table(situations.equal, ["members", "Mbit/s", "round trip in ms", "kB", "callers in"], EQUAL_LINKS, 12, ("perdure", "0.6.0")),
          Table(situations.bad_leader, ["link", "change in s"], list(itertools.product(["thin", "late"], [0, 20])), 4, ("perdure",)),
          Table(situations.busy_failover, ["slow member", "load in ms"], [("none", 50), ("none", 2000), ("observer", 2000), ("voter", 2000)],
                systems=("perdure", "mixed")),
          Table(situations.kills, ["kills"], [(20,)], systems=("perdure", "0.7.0")),
          Table(situations.pause, ["ms"], [(400,)], systems=("perdure",)),
          Table(situations.distance, ["round trip in ms"], [(100,), (300,), (500,)], concurrent=6),
          Table(situations.transfer, ["state in MB"], [(150,)]),
          Table(situations.failover, ["leader", "rest in s"], [("frozen", 12), ("frozen", 3), ("killed", 3)], concurrent=3)]


def measure(programs: pathlib.Path, callers: str, table: Table, row: Row, system: str) -> Figures:
    with contextlib.closing(SYSTEMS[system](programs, int(dict(zip(table.parameters, row)).get("members", 3)))) as group:
        group.found()
        leader = group.leader()
        host = {"client": CLIENT, "leader": leader, "follower": group.others(leader)[0]}[callers]
        with group.putting(host, situations.LIGHT):  # A client connects, and finds the leader.
            group.expect_progress(host)
        situations.drain(group)
        return table.situation(group, host, *row)


def try_measure(work: Callable[[], Figures], keep: bool) -> Figures:
    with STARTING:  # Groups that start together overload the processors.
        time.sleep(1.5)
    try:
        return in_own_process(work, keep)
    except AssertionError:
        traceback.print_exc()
        return {}


def print_table(table: Table, results: dict[tuple[Row, str], Figures]) -> None:
    columns = next((list(figures) for figures in results.values() if figures), ["result"])
    headings = [*table.parameters, "system", *columns]
    print(f"\n### {table.situation.__name__}\n\n{inspect.getdoc(table.situation)}\n")
    print("|", " | ".join(headings), "|\n" + "|---" * len(headings) + "|")
    for (row, system), figures in results.items():
        print("|", " | ".join([*map(str, row), system, *(figures.get(column, "**failed**") for column in columns)]), "|")


def main() -> None:
    names = dict.fromkeys(name for table in TABLES for row in table.rows for name in table.names(row))
    parser = parser_of("benchmarks/slow_links/compare.sh", __doc__, "row", names)
    parser.add_argument("--only", choices=SYSTEMS, help="measures only this system")
    parser.add_argument("--callers", choices=["client", "leader", "follower"], default="client", help="the process that makes the calls")
    asked = parser.parse_intermixed_args()
    chosen = [(table, [(row, system) for row in table.rows for system in table.systems
                       if asked.only in (None, system) and set(asked.names or names) & set(table.names(row))]) for table in TABLES]
    if not any(cases for _, cases in chosen):
        parser.error(f"{asked.only} has none of these rows")
    programs = programs_in(asked.programs, parser, "network_wire", "network_lists", "perdure-ctl")
    versions = {RELEASE_OF[system] for _, cases in chosen for _, system in cases if system in RELEASE_OF}
    if asked.programs:
        programs_in(programs, parser, *map(releases.program_name, versions))
    for version in versions:
        releases.build(version, programs)

    congestion = pathlib.Path("/proc/sys/net/ipv4/tcp_congestion_control").read_text().strip()
    print(f"{time.strftime('%Y-%m-%d')}, {os.cpu_count()} cores with a load of {os.getloadavg()[0]:.1f}, TCP with {congestion}, "
          f"etcd {run('etcd --version').split()[2]}, callers in the {asked.callers}.")
    complete = True
    for table, cases in chosen:
        work = [functools.partial(measure, programs, asked.callers, table, *case) for case in cases]
        with concurrent.futures.ThreadPoolExecutor(table.concurrent) as pool:
            results = dict(zip(cases, pool.map(try_measure, work, itertools.repeat(asked.keep))))
        if results:
            print_table(table, results)
        complete &= all(results.values())
    sys.exit(0 if complete else 1)


if __name__ == "__main__":
    main()
