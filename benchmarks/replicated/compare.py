#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Compares perdure's groups with dragonboat, hashicorp/raft and the floor. compare.sh builds their members, and runs this script.

Three members run in three processes of this machine, and sync their logs. The state is a counter, and commands are strings of bytes.
The libraries take turns, and a figure or ratio is the median of the turns. Where a peer runs with several settings, its best one counts.
A turn spans at least three of perdure's snapshots or ten seconds, because shorter turns hide the pauses that follow a snapshot.
"""
import argparse
import random
import resource
import secrets
import statistics
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable, Iterable
from contextlib import ExitStack
from dataclasses import dataclass, field, replace
from pathlib import Path

from members import BUILD, Contender, Disturbed, Run, started, wait_until

Runs = dict[tuple[Contender, int, int], list[Run]]  # By contender, number of groups, and commands in flight.
ROWS = {f"{size}x{n}": (size, n) for size, n in ((256, 1), (256, 64), (256, 1024), (65536, 64))}  # Bytes, and commands in flight.
TURN_BYTES = 4 * 64 << 20  # Of commands, for each group. A snapshot is due after 64 MiB; hashicorp/raft checks that every 1 to 2 s.


def tuned_go(program: str, settings: str = "") -> list[Contender]:
    """Go collects garbage less often than by default. On few cores, one thread is often faster than several."""
    return [Contender(program, f"{settings} GOGC=400 {threads}") for threads in ("GOMAXPROCS=1", "")]


# All libraries have an election timeout of one second, so that a busy machine does not replace the leader.
PERDURE = Contender("perdure", "ELECTION_MS=1000")
ON_THE_LOOP = Contender("perdure", "ELECTION_MS=1000 FILE_THREADS=0")  # The event loop itself waits for the disk.
SHARDED = Contender("sharded", "ELECTION_MS=1000")
ONE_GROUP = {
    "perdure": [PERDURE],
    "perdure, sync on the loop": [ON_THE_LOOP],
    "perdure, spare_delay 0": [Contender("perdure", "ELECTION_MS=1000 NO_SPARES=1")],  # As the peers and the floor send.
    "dragonboat": tuned_go("dragonboat", "LOG=tan WORKERS=1"),
    "hashicorp/raft": tuned_go("hashicorp"),
    "floor": [Contender("floor")],
    "floor, direct I/O": [Contender("floor", "DIRECT=1")],
    "floor, direct I/O on a thread": [Contender("floor", "DIRECT=1 THREAD=1")],  # The disk never blocks its loop.
}
OURS = {"perdure": "perdure", "on the loop": "perdure, sync on the loop"}  # By their names in the ratios.
PEERS = ("dragonboat", "hashicorp/raft")
BRIEF = ("perdure", *PEERS, "floor, direct I/O")
# Each row has a number of groups. hashicorp/raft has no support for many groups, and the floor is that of one.
MANY_GROUPS = {
    "perdure, 1 group": (1, [PERDURE]),
    "perdure, 64 groups": (64, [PERDURE]),
    "perdure, 64 groups, own logs": (64, [Contender("perdure", "ELECTION_MS=1000 OWN_LOGS=1")]),
    "perdure, 64 groups, sync on the loop": (64, [ON_THE_LOOP]),
    "dragonboat, 64 groups": (64, tuned_go("dragonboat", "WORKERS=1")),
    "floor": (1, [Contender("floor")]),
}
IDLE = {
    "perdure, default options": Contender("perdure"),
    "dragonboat, election timeout 1 s": Contender("dragonboat", "WORKERS=1 QUIESCE=1 GOMAXPROCS=1"),
}
# Go collects garbage as by default here, which needs less memory.
MEMORY = {
    "perdure": PERDURE,
    "dragonboat": Contender("dragonboat", "LOG=tan WORKERS=1 GOMAXPROCS=1"),
    "hashicorp/raft": Contender("hashicorp", "GOMAXPROCS=1"),
}


@dataclass(frozen=True)
class Measure:
    name: str
    of: Callable[[Run], float]
    higher_is_better: bool = False

    def median(self, turns: list[Run]) -> float:
        return statistics.median(map(self.of, turns))

    def best(self, candidates: Iterable[list[Run]]) -> list[Run]:
        return sorted(candidates, key=self.median, reverse=self.higher_is_better)[0]

    def ratio(self, ours: list[Run], theirs: list[Run]) -> str:
        low, middle, high = statistics.quantiles((self.of(a) / self.of(b) for a, b in zip(ours, theirs)), method="inclusive")
        return f"{middle:.2f} ({low:.2f} to {high:.2f})"


MEASURES = [
    Measure("processor us a command", lambda run: run.processor_us),
    Measure("commands a second", lambda run: run.rate, higher_is_better=True),
    Measure("median latency, us", lambda run: run.latency_us),
    Measure("p99 latency, us", lambda run: run.tail_latency_us),
    Measure("longest pause, ms", lambda run: run.longest_pause_ms),
]


def three_digits(figure: float) -> str:
    return f"{float(f'{figure:.3g}'):,.12g}".replace(",", " ")


def ratios(ours: list[float], theirs: list[float]) -> str:
    return ", ".join(f"{a / b:.2f}" for a, b in zip(ours, theirs))


def print_row(*cells: str | float) -> None:
    texts = (cell if isinstance(cell, str) else three_digits(cell) for cell in cells)
    print("| " + " | ".join(texts) + " |", flush=True)


def print_header(*cells: str) -> None:
    print()
    print_row(*cells)
    print("|---" * len(cells) + "|")


def retried[T](measurement: Callable[[], T]) -> T:
    for _ in range(3):
        try:
            return measurement()
        except Disturbed as why:
            print(f"This measurement does not count: {why}.", file=sys.stderr)
    sys.exit("It failed three times. Try again on a quieter machine.")


@dataclass
class Comparison:
    turns: int
    seconds: float
    directory: Path
    build: Path = BUILD
    rows: list[str] = field(default_factory=lambda: list(ROWS))
    brief: bool = False
    megabytes: list[int] = field(default_factory=lambda: [200, 2000])

    def in_turns(self, entries: list[tuple[Contender, int]], command_bytes: int, in_flight: list[int]) -> Runs:
        """All members stay up, so that turns follow each other closely. A shared disk changes its speed within seconds."""
        runs: Runs = defaultdict(list)
        with ExitStack() as cleanup:
            running = {entry: cleanup.enter_context(started(*entry, command_bytes, self.directory, self.build)) for entry in entries}
            for members in running.values():
                members.let_first_lead()
                members.run(64, 0.2)  # To warm up.
            for n in in_flight:
                for turn in range(self.turns):
                    print(f"{command_bytes} bytes, {n} in flight: turn {turn + 1} of {self.turns}", file=sys.stderr)
                    for contender, groups in random.sample(entries, len(entries)):  # Each leaves work for the disk.
                        most = groups * TURN_BYTES // command_bytes
                        runs[contender, groups, n].append(running[contender, groups].run(n, self.seconds, most))
        return runs

    def peak_mb(self, contender: Contender, command_bytes: int, count: int) -> float:
        with started(contender, 1, command_bytes, self.directory, self.build) as members:
            members.let_first_lead()
            if int(members.ask(f"run 1024 100 {count}")[0]) != count:  # A follower may catch up from a snapshot here.
                raise Disturbed(f"{contender.program} was too slow")
            return members.memory_mb("VmHWM")

    def one_group(self) -> None:
        shown = {name: ONE_GROUP[name] for name in (BRIEF if self.brief else ONE_GROUP)}
        ours = {short: name for short, name in OURS.items() if name in shown}
        print_header("one group: bytes", "in flight", "measure", *shown,
                     *(f"{short} / {other}" for short in ours for other in ("better peer (quartiles)", "floor, direct I/O")))
        entries = [(contender, 1) for settings in shown.values() for contender in settings]
        for command_bytes, n in (ROWS[row] for row in self.rows):
            runs = retried(lambda: self.in_turns(entries, command_bytes, [n]))
            for m in MEASURES:
                best = {name: m.best(runs[contender, 1, n] for contender in settings) for name, settings in shown.items()}
                others = m.best(best[name] for name in PEERS), best["floor, direct I/O"]
                print_row(str(command_bytes), str(n), m.name, *map(m.median, best.values()),
                          *(m.ratio(best[name], other) for name in ours.values() for other in others))

    def against(self, builds: list[Path]) -> None:
        print_header("one group: bytes", "in flight", "measure", "this build", *map(str, builds),
                     *(f"this / {build} (quartiles)" for build in builds))
        entries = [(replace(PERDURE, build=build), 1) for build in (None, *builds)]
        for command_bytes, n in (ROWS[row] for row in self.rows):
            runs = retried(lambda: self.in_turns(entries, command_bytes, [n]))
            ours, *others = (runs[contender, 1, n] for contender, _ in entries)
            for m in MEASURES:
                print_row(str(command_bytes), str(n), m.name, *map(m.median, (ours, *others)), *(m.ratio(ours, other) for other in others))

    def with_secret(self) -> None:
        print_header("one group: bytes", "in flight", "measure", "plain", "with a secret", "secret / plain (quartiles)")
        with tempfile.NamedTemporaryFile("w") as file:
            print(secrets.token_hex(32), file=file, flush=True)
            entries = [(PERDURE, 1), (replace(PERDURE, settings=f"{PERDURE.settings} SECRET_FILE={file.name}"), 1)]
            for command_bytes, n in (ROWS[row] for row in self.rows):
                runs = retried(lambda: self.in_turns(entries, command_bytes, [n]))
                plain, secret = (runs[contender, 1, n] for contender, _ in entries)
                for m in MEASURES:
                    print_row(str(command_bytes), str(n), m.name, m.median(plain), m.median(secret), m.ratio(secret, plain))

    def many_groups(self) -> None:
        print_header("256 bytes, 64 in flight in all", *(m.name for m in MEASURES))
        entries = [(contender, groups) for groups, settings in MANY_GROUPS.values() for contender in settings]
        runs = retried(lambda: self.in_turns(entries, 256, [64]))
        for name, (groups, settings) in MANY_GROUPS.items():
            print_row(name, *(m.median(m.best(runs[contender, groups, 64] for contender in settings)) for m in MEASURES))

    def idle(self) -> None:
        print_header("1 000 idle groups, in each process", "groups with a leader", "% of a core", "descriptors", "disk, MB", "memory, MB")
        for name, contender in IDLE.items():
            with started(contender, 1000, 256, self.directory, self.build) as members:
                if wait_until(lambda: members.status().with_leader == members.groups, 30, 1):
                    time.sleep(25 if "QUIESCE" in contender.settings else 10)  # dragonboat rests after 20 seconds.
                before = members.processor_seconds()
                time.sleep(10)
                share = (members.processor_seconds() - before) / 10 / len(members.processes)
                print_row(name, str(members.status().with_leader), 100 * share, str(members.descriptors()), members.disk_mb(),
                          members.memory_mb("VmRSS"))

    def sharded(self) -> None:
        self.compare_shards("64 shards, calls on all nodes", 64, [64, 1024],
                            {"sharded": [SHARDED], "dragonboat": tuned_go("dragonboat", "WORKERS=1")})
        self.compare_shards("one shard, calls on its leader", 1, [64, 1024], {"sharded": [SHARDED], "replicated": [PERDURE]})

    def compare_shards(self, title: str, groups: int, in_flight: list[int], shown: dict[str, list[Contender]]) -> None:
        def measure() -> Runs:
            runs: Runs = defaultdict(list)
            with ExitStack() as cleanup:
                running = {c: cleanup.enter_context(started(c, groups, 256, self.directory, self.build)) for cs in shown.values() for c in cs}
                for members in running.values():
                    members.run_on(members.leaders(), 64, 3)  # To warm up, while the leaders spread.
                for n in in_flight:
                    for _ in range(self.turns):
                        for contender, members in random.sample(list(running.items()), len(running)):
                            callers = [0, 1, 2] if groups > 1 else members.leaders()
                            runs[contender, groups, n].append(members.run_on(callers, n, self.seconds / 4))
            return runs

        runs = retried(measure)
        print_header(f"{title}, 256 bytes: in flight on each", "measure", *shown, "ratio (quartiles)")
        for n in in_flight:
            for m in MEASURES[:4]:
                ours, theirs = (m.best(runs[contender, groups, n] for contender in settings) for settings in shown.values())
                print_row(str(n), m.name, m.median(ours), m.median(theirs), m.ratio(ours, theirs))

    def busy_shards(self) -> None:
        """Each run starts new processes, because runs differ more than the turns within one."""
        loads = {"writes of 256 B": "run", "nine reads for each write": "mix"}
        peers = tuned_go("dragonboat", "WORKERS=1")

        def one_run() -> dict[tuple[Contender, str], float]:
            rates = {}
            for contender in random.sample([SHARDED, *peers], 1 + len(peers)):
                with started(contender, 64, 256, self.directory, self.build) as members:
                    members.leaders()
                    members.run_on([0, 1, 2], 64, self.seconds / 5)  # To warm up, while the leaders spread.
                    for kind in loads.values():
                        orders = [kind, "each"] if kind == "mix" and contender in peers else [kind]
                        rates[contender, kind] = max(members.run_on([0, 1, 2], 1024, self.seconds / 4, order).rate for order in orders)
            return rates

        runs = [retried(one_run) for _ in range(self.turns)]
        print_header("64 shards, 1 024 in flight on each node", "calls a second", "dragonboat's", "ratio in each run")
        for name, kind in loads.items():
            ours = [run[SHARDED, kind] for run in runs]
            theirs = [max(run[peer, kind] for peer in peers) for run in runs]
            print_row(name, statistics.median(ours), statistics.median(theirs), ratios(ours, theirs))

    def group_runs(self) -> None:
        """Two ratios of the headline table, with new processes for each run."""
        print_header("one group", "commands a second", "beside", "its commands a second", "ratio in each run")
        for load, row, other in ("256 B, 1 024 in flight", "256x1024", "dragonboat"), ("64 KiB, 64 in flight", "65536x64", "floor, direct I/O"):
            command_bytes, n = ROWS[row]
            entries = [(contender, 1) for contender in (PERDURE, *ONE_GROUP[other])]
            runs = [retried(lambda: replace(self, turns=1).in_turns(entries, command_bytes, [n])) for _ in range(self.turns)]
            ours = [run[PERDURE, 1, n][0].rate for run in runs]
            theirs = [max(run[peer, 1, n][0].rate for peer in ONE_GROUP[other]) for run in runs]
            print_row(load, statistics.median(ours), other, statistics.median(theirs), ratios(ours, theirs))

    def growth(self) -> None:
        def grow(program: str, groups: int, megabytes: int) -> tuple[float, float]:
            each = megabytes * 1_000_000 // 4000 // 3
            with started(Contender(program, "ELECTION_MS=1000 GROWS=1"), groups, 4000, self.directory, self.build) as members:
                members.leaders()
                members.run_on([0, 1, 2], 128, 1000, most=each)
                return members.written_mb(), members.restart(3 * each)

        print_header("a state of values of 4 KB", "64 shards", "a plain group", "ratio")
        for megabytes in self.megabytes:
            ours, plain = retried(lambda: grow("sharded", 64, megabytes)), retried(lambda: grow("perdure", 1, megabytes))
            for name, a, b in zip(("MB that a node writes", "seconds of a restart after a kill of all"), ours, plain):
                print_row(f"{three_digits(megabytes)} MB: {name}", a, b, f"{a / b:.2f}")

    def fourth_node(self) -> None:
        print_header("1 024 small shards, 16 calls in flight", "seconds", "failed calls", "p99 latency, ms", "moved copies", "an even share")
        with started(Contender("sharded"), 1024, 256, self.directory, self.build, count=4) as members:
            members.await_placement()
            members.run_on([0], 1024, 100, most=1024)
            seconds, failed, tail, moved = map(float, members.ask("add 16"))
        print_row("3 nodes become 4", seconds, failed, 1e3 * tail, moved, 1024 * 3 / 4)

    def most_shards(self) -> None:
        shards = 8192
        print_header("8 192 shards on three nodes", "figure")
        with started(Contender("sharded", "GROWS=1"), shards, 100, self.directory, self.build) as members:
            began = time.monotonic()
            members.await_placement()
            print_row("founding, seconds", time.monotonic() - began)
            rows = 2 * shards
            print_row("writes a second, to each shard in turn, 64 in flight", members.run_on([0], 64, 1000, most=rows).rate)
            time.sleep(self.seconds)
            before = members.processor_seconds()
            time.sleep(self.seconds / 2)
            print_row("an idle node, % of a core", 100 * (members.processor_seconds() - before) / (self.seconds / 2) / 3)
            print_row("a node's memory, MB", members.memory_mb("VmRSS"))
            print_row("a node's descriptors", str(members.descriptors()))
            print_row("a restart after a kill of all, seconds", members.restart(rows))

    def idle_shards(self) -> None:
        print_header("idle shards, in each process", "% of a core", "descriptors", "disk, MB", "memory, MB")
        with started(Contender("sharded"), 256, 256, self.directory, self.build) as members:
            members.leaders()
            time.sleep(20)
            before = members.processor_seconds()
            time.sleep(20)
            share = (members.processor_seconds() - before) / 20 / len(members.processes)
            print_row("256", 100 * share, str(members.descriptors()), members.disk_mb(), members.memory_mb("VmRSS"))

    def moves(self) -> None:
        print_header("64 shards of 1 MB, 16 calls in flight", "seconds", "failed calls", "p99 latency, ms", "moved copies", "an even share")
        with started(Contender("sharded"), 64, 256, self.directory, self.build, count=5) as members:
            members.leaders()
            time.sleep(5)
            figures = [float(word) for word in members.ask("moves 16 10", member=2)]
        for phase, name in enumerate(("3 nodes", "3 become 5", "5 become 3")):
            seconds, failed, tail, moved = figures[4 * phase:4 * phase + 4]
            print_row(name, seconds, failed, 1e3 * tail, moved, 64 * 3 * 2 / 5 if phase else 0)

    def failover(self) -> None:
        print_header("the leader of 1 000 idle groups is killed", "seconds until all have committed, median of 5", "worst")
        took = [retried(self.one_failover) for _ in range(5)]
        print_row("perdure, default options", statistics.median(took), max(took))

    def one_failover(self) -> float:
        with started(Contender("perdure"), 1000, 256, self.directory, self.build) as members:
            members.let_first_lead()
            time.sleep(10)  # The groups fall silent, and their timeouts return to normal.
            return members.fail_over()

    def memory(self) -> None:
        print_header("peak MB of a member, 1 024 in flight", *MEMORY)
        for command_bytes, count in (1, 2_000_000), (256, 500_000):
            print_row(f"{count:,} commands of {command_bytes} B".replace(",", " "),
                      *(retried(lambda: self.peak_mb(contender, command_bytes, count)) for contender in MEMORY.values()))


def main() -> None:
    tables = {"one": Comparison.one_group, "secret": Comparison.with_secret, "many": Comparison.many_groups, "idle": Comparison.idle,
              "failover": Comparison.failover, "memory": Comparison.memory, "sharded": Comparison.sharded,
              "idle-shards": Comparison.idle_shards, "moves": Comparison.moves, "busy-shards": Comparison.busy_shards,
              "group-runs": Comparison.group_runs, "growth": Comparison.growth, "fourth-node": Comparison.fourth_node,
              "most-shards": Comparison.most_shards}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", choices=tables, help="print just this table")
    parser.add_argument("--rows", nargs="+", choices=ROWS, default=list(ROWS), help="of one group: bytes x commands in flight (all)")
    parser.add_argument("--brief", action="store_true", help="of one group: only perdure's defaults, the peers and the floor with direct I/O")
    parser.add_argument("--against", nargs="+", type=Path, default=[], metavar="BUILD",
                        help="instead of the tables, compare one group with the perdure_member of each of these directories")
    parser.add_argument("--turns", type=int, default=5, help="of the tables one, secret, many, sharded, busy-shards and group-runs (5)")
    parser.add_argument("--megabytes", nargs="+", type=int, default=[200, 2000],
                        help="the states of the table growth, which needs up to 8 times that of memory, and 12 times of disk (200 2000)")
    parser.add_argument("--seconds", type=float, default=10, help="a turn ends after this time, or after 256 MiB of commands (10)")
    parser.add_argument("--build", type=Path, default=BUILD, help="the directory of the members' programs (the one that compare.sh fills)")
    parser.add_argument("--directory", type=Path, default=BUILD, help="on the disk to measure, with 5 GB free (the build directory)")
    given = parser.parse_args()
    if given.turns < 2 or not 0.1 <= given.seconds <= 100:
        parser.error("--turns must be at least 2, and --seconds from 0.1 to 100")
    if not given.directory.is_dir():
        parser.error(f"--directory is {given.directory}, which is no directory")
    for build in given.build, *given.against:
        if not (build / "perdure_member").is_file():
            parser.error(f"{build} has no perdure_member; compare.sh builds it in build/benchmarks/benchmarks")
    most_descriptors = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_descriptors, most_descriptors))
    comparison = Comparison(given.turns, given.seconds, given.directory, given.build, given.rows, given.brief, given.megabytes)
    if given.against:
        comparison.against(given.against)
        return
    for name, table in tables.items():
        if given.only in (None, name):
            table(comparison)


if __name__ == "__main__":
    main()
