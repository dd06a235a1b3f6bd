#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Measures replicated SQLite beside dqlite and beside bare SQLite. All members run on this machine, with real syncs.

A small transaction updates one of 10 000 rows. dqlite has one writer at a time, so it gets one connection to its leader with a prepared
statement. It is also measured with 64 updates merged into one statement, which then succeed or fail together.

Bare SQLite has the same batches and settings, but syncs no commit. The floor adds the least that any replication needs: see floor_replication.hpp.
"""

import argparse
import contextlib
import os
import shutil
import socket
import subprocess
import tempfile
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from statistics import median

ROWS = ["throughput", "processor", "hash", "report", "versions", "memory", "restart", "adding"]
parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("program", type=Path, help="benchmark_databases; the data goes into a temporary directory beside it")
parser.add_argument("--rows", nargs="+", choices=ROWS, default=ROWS)
parser.add_argument("--megabytes", nargs=2, type=int, default=[300, 3000], help="a small and a large database; the disk needs 6 times the large one")
parser.add_argument("--seconds", type=float, default=2, help="of each turn")
parser.add_argument("--turns", type=int, default=5)
parser.add_argument("--other-sqlite", type=Path, help="a directory with a libsqlite3.so.0 that rounds differently, such as 3.53 beside 3.40; for the row 'versions'")
options = parser.parse_args()
if min(*options.megabytes, options.seconds, options.turns) <= 0:
    parser.error("--megabytes, --seconds and --turns must be above 0")
if options.other_sqlite and not (options.other_sqlite / "libsqlite3.so.0").exists():
    parser.error(f"--other-sqlite: {options.other_sqlite} has no libsqlite3.so.0")


class Process:
    def __init__(self, kind: str, number: int, work: Path, ports: list[str]) -> None:
        self.directory = work / str(number)
        self.directory.mkdir()
        self.ports = ports
        self.command = [str(options.program.resolve()), kind, str(number), str(self.directory), *ports]
        self.start()

    def start(self, **environment: str) -> None:
        self.process = subprocess.Popen(self.command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=os.environ | environment)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def ask(self, order: str) -> list[float]:
        assert self.process.stdin and self.process.stdout
        print(order, file=self.process.stdin, flush=True)
        if not (answer := self.process.stdout.readline()):
            raise SystemExit(f"{' '.join(self.command)} ended during '{order}'")
        return [float(word) for word in answer.split()]

    def run(self, at_once: int) -> tuple[float, float]:
        count, seconds, *_ = self.ask(f"run {at_once} {options.seconds} {10**12}")
        return count, seconds

    def peak_megabytes(self) -> float:
        return int(Path(f"/proc/{self.process.pid}/status").read_text().split("VmHWM:")[1].split()[0]) * 1024 / 1e6


def free_ports(count: int) -> list[str]:
    with contextlib.ExitStack() as held:
        return [str(held.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1]) for _ in range(count)]


@contextlib.contextmanager
def running(kind: str, count: int = 3) -> Iterator[list[Process]]:
    with tempfile.TemporaryDirectory(dir=options.program.resolve().parent) as work:
        ports = free_ports(count)
        members = [Process(kind, n + 1, Path(work), ports) for n in range(count)]
        try:
            for member in members:
                member.ask("status")
            members[0].ask("lead")
            yield members
        finally:
            for member in members:
                member.kill()


def row(measure: str, ours: float, other: str, theirs: float, digits: int = 0, spread: str = "") -> None:
    print(f"| {measure} | {ours:.{digits}f} | {other}: {theirs:.{digits}f} | {ours / theirs:.2f}{spread} |", flush=True)


def compare(measure: str, ours: Sequence[float], other: str, theirs: Sequence[float], digits: int = 0) -> None:
    """A row of medians, with the lowest and highest ratio of any turn."""
    ratios = [a / b for a, b in zip(ours, theirs, strict=True)]
    row(measure, median(ours), other, median(theirs), digits, f" ({min(ratios):.2f} to {max(ratios):.2f})")


def throughput() -> None:
    with running("perdure") as ours, running("dqlite") as theirs, running("floor") as floor:
        turns = [[group[0].run(at_once) for group in (ours, theirs, floor) for at_once in (64, 1)] for _ in range(options.turns)]
    many, one, merged, single, most, most_single = ([count / seconds for count, seconds in runs] for runs in zip(*turns, strict=True))
    compare("small transactions a second, 64 in flight", many, "dqlite, whose writers take turns", single)
    compare("the same", many, "dqlite, 64 merged into one statement", merged)
    compare("the same", many, "the floor, batches of 64", most)
    compare("small transactions a second, one at a time", one, "dqlite", single)
    compare("the same", one, "the floor", most_single)


def microseconds(group: list[Process], member: int, batch: int, count: float) -> float:
    """A member's processor time for a write."""
    begin = group[member].ask("status")[0]
    group[0].ask(f"run {batch} 3600 {count:.0f}")
    return 1e6 * (group[member].ask("status")[0] - begin) / count


def processor() -> None:
    with running("perdure") as members, running("bare", 1) as bare, running("floor") as floor:
        samples: list[list[tuple[float, float, float, float]]] = [[], []]
        for _ in range(options.turns):
            before = [member.ask("status") for member in members]
            count, _ = members[0].run(64)
            after = [member.ask("status") for member in members]
            for n, own in enumerate(samples):
                seconds, commits, writes, _ = (b - a for a, b in zip(before[n], after[n], strict=True))
                assert writes == count
                batch = max(1, round(count / commits))
                own.append((1e6 * seconds / count, microseconds(bare, 0, batch, count), microseconds(floor, n, batch, count), batch))
    for name, own in zip(("the leader, with the callers", "a follower"), samples, strict=True):
        ours, alone, least, sizes = zip(*own, strict=True)
        compare(f"processor µs for a write: {name}", ours, f"bare SQLite, batches of {median(sizes):.0f}", alone, 1)
        compare("the same", ours, "the floor", least, 1)


def hash_turn(change: str) -> list[list[float]]:
    """Each member's processor µs for a write, with the hash and without. The groups alternate often, because the machine's speed varies."""
    slices, count = max(1, round(10 * options.seconds)), 2000
    with running("hashed") as hashed, running("perdure") as plain:
        assert hashed[0].ask(f"sql {change}") == plain[0].ask(f"sql {change}") == [1]
        before = {member: member.ask("status")[0] for member in hashed + plain}
        for leader in [hashed[0], plain[0]] * slices:
            leader.ask(f"run 64 3600 {count}")
        return [[1e6 * (member.ask("status")[0] - before[member]) / (slices * count) for member in group] for group in (hashed, plain)]


def hash_cost() -> None:
    for case, change in {
        "one row": "SELECT 1",
        "a trigger writes a second row": "CREATE TABLE last AS SELECT 0 AS id; CREATE TRIGGER t AFTER UPDATE ON accounts BEGIN UPDATE last SET id = new.id; END",
        "`WITHOUT ROWID`": "ALTER TABLE accounts RENAME TO old; CREATE TABLE accounts (id PRIMARY KEY, cents) WITHOUT ROWID; INSERT INTO accounts SELECT * FROM old",
    }.items():
        ours, theirs = zip(*[hash_turn(change) for _ in range(options.turns)], strict=True)
        compare(f"processor µs for a write with the hash, {case}: the leader", [t[0] for t in ours], "without it", [t[0] for t in theirs], 1)
        compare("the same: a follower", [median(t[1:]) for t in ours], "without it", [median(t[1:]) for t in theirs], 1)


def report() -> None:
    seconds = 5 * options.seconds
    with running("hashed") as members:

        def slow_write(has_report: bool) -> float:
            members[2].ask("status")
            if has_report:
                members[2].ask(f"report {seconds}")
            return 1000 * members[0].ask(f"run 8 {seconds} {10**12}")[3]

        usual, ours = zip(*[(slow_write(False), slow_write(True)) for _ in range(options.turns)], strict=True)
    compare(f"99th percentile of writes in ms, 8 in flight, during a query of {seconds:g} s on a follower", ours, "without it", usual, 1)


def versions() -> None:
    """Member 3 gets the other SQLite. Fails for a false alarm, and for a difference that is not reported."""
    script = (Path(__file__).resolve().parents[2] / "tests/data/equal_rows.sql").read_text()
    commands = [line for line in script.splitlines() if line and not line.startswith("--")]
    with running("hashed") as members:

        def restart(n: int) -> None:
            members[n].kill()
            members[n].start(**({"LD_LIBRARY_PATH": str(options.other_sqlite)} if n == 2 else {}))

        def expect(differs: bool, when: str) -> None:
            for member in members:
                member.ask("status")
            time.sleep(3)  # Members compare once a second.
            views = [[at != 0 for at in member.ask("differences")[1:]] for member in members]
            if views != [[False, False, differs]] * 2 + [[differs, differs, False]]:
                raise SystemExit(f"{when}, the members report these differences: {views}")

        restart(2)
        for command in commands:
            if members[0].ask(f"sql {command}") != [not command.endswith("-- fails")]:
                raise SystemExit(f"unexpected result of {command}")
        expect(False, "with equal data")
        members[0].ask("sql INSERT INTO documents SELECT round(id / 100.0 * 1.19, 2) FROM accounts")
        expect(True, "after round()")
        names = " and ".join(f"{members[n].ask('differences')[0]:.0f}" for n in (0, 2))
        restart(2)
        time.sleep(10)  # The outvoted member fetches the others' database.
        expect(False, "with a new copy")
    print(f"\nSQLite {names}: no alarm after {len(commands)} commands. round() differs, until member 3 gets a new copy.")


def fill(members: list[Process], megabytes: float) -> None:
    members[0].ask(f"fill 64 36000 {1 + megabytes * 1e6 / 16000:.0f}")
    for member in members:
        member.ask("status")


def restart_milliseconds(members: list[Process]) -> float:
    """From the start of a killed follower until it answers a linearizable query."""
    members[0].ask("lead")
    # A restart reads the log since the last checkpoint. So the turns cover one interval between checkpoints.
    fill(members, min(64, *options.megabytes) / options.turns)
    members[0].ask("run 64 3600 5000")
    expected = members[2].ask("status")[2:]
    members[2].kill()
    begin = time.monotonic()
    members[2].start()
    assert members[2].ask("status")[2:] == expected
    return 1000 * (time.monotonic() - begin)


def seconds_to_copy(member: Process) -> float:
    with tempfile.TemporaryDirectory(dir=member.directory.parent) as copy:
        begin = time.monotonic()
        for file in member.directory.glob("database/state.*"):
            with Path(shutil.copy(file, copy)).open("rb") as copied:
                os.fsync(copied.fileno())
        return time.monotonic() - begin


def add_member(members: list[Process], megabytes: int) -> None:
    leader = members[0]
    before = seconds_to_copy(leader)
    ports = leader.ports + free_ports(1)
    begin = time.monotonic()
    members.append(Process("perdure", 4, leader.directory.parent, ports))
    assert leader.ask(f"add 127.0.0.1:{ports[3]}")[2:] == members[3].ask("status")[2:]
    seconds = time.monotonic() - begin
    compare(f"seconds to add a member, {megabytes} MB", [seconds] * 2, "copying and syncing the files", [before, seconds_to_copy(leader)], 2)


def large() -> None:
    least, most = options.megabytes
    with running("perdure") as members:
        fill(members, most)
        peak = max(member.peak_megabytes() for member in members)
        if "restart" in options.rows:
            with running("perdure") as small:
                fill(small, least)
                ours, theirs = zip(*[(restart_milliseconds(members), restart_milliseconds(small)) for _ in range(options.turns)], strict=True)
            compare(f"ms to restart after a kill, {most} MB", ours, f"with {least} MB", theirs)
        if "adding" in options.rows:
            add_member(members, most)
        if "memory" in options.rows:
            row("peak MB of memory of any member", max(peak, *(member.peak_megabytes() for member in members)), "its data", most)


print("| measure | perdure | beside | ratio |\n|---|---|---|---|")
if "throughput" in options.rows:
    throughput()
if "processor" in options.rows:
    processor()
if "hash" in options.rows:
    hash_cost()
if "report" in options.rows:
    report()
if {"memory", "restart", "adding"} & set(options.rows):
    large()
if "versions" in options.rows and options.other_sqlite:
    versions()
elif "versions" in options.rows:
    print("\nThe row 'versions' did not run, because it needs --other-sqlite.")
