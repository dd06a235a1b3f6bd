#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Runs the searches at new seeds, and kills real processes on the disk of this checkout. Prints one table: tests/evidence/README.md.

All rows get about the same time. A dash means that a search does not count this; it still fails if a command is lost or doubled.
The column `known` counts the seeds that met a fault in tests/search/known.
Exit status: 0 nothing failed, 1 something did, 2 wrong usage, 3 the programs cannot be built.
"""
import argparse
import os
import random
import re
import shlex
import subprocess
import sys
import threading
import time
from collections import Counter
from dataclasses import dataclass, field
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
BUILD = ROOT / "build" / "dev"
COLUMNS = ["seeds", "kills", "acknowledged", "lost", "doubled", "known", "failed"]


@dataclass
class Row:
    name: str
    test: str  # As ctest calls it.
    case: str
    batch: int = 1  # Seeds for one process.
    real: bool = False
    counts: Counter[str] = field(default_factory=Counter)
    seconds: float = 0
    begun: int = 0  # Seeds.


ROWS = [
    Row("log, killed", "wal/kill_soak", "*killed again*", real=True),
    Row("durable state, killed", "evidence/killed", "killed: a durable*", real=True),
    Row("group of three, killed", "evidence/killed", "killed: a group*", real=True),
    *(Row(f"search: {service}", f"search/{service}", "search: *", 50)
      for service in ("log", "durable", "standby", "group", "slow_links", "database", "skips", "linearizability", "coordination", "workflow", "transaction")),
    Row("log, cut writes", "evidence/cut_write_search", "cut write search*", 50),
    Row("durable state, keys", "durable/keys", "keys: results*", 10),
    Row("replica, all faults", "replicated/consensus/search", "*together*", 50),
    Row("replica, leaders cut off", "replicated/consensus/search", "*worst*", 50),
    Row("peer link", "replicated/link/peer_link_search", "peer_link: whatever*", 50),
    Row("detector's fleets", "detector/fleet_search", "fleet:*", 100),
    Row("locks", "replicated/coordination/coordination", "coordination: whatever*", 100),
    Row("rebalancing", "placement/rebalance", "rebalance: nodes join*", 500),
    Row("standby, refused writes", "standby/search", "*refused writes*", 20),
    Row("retried calls", "evidence/call_search", "call search*", 100),
]


def build(rows: list[Row], jobs: int) -> dict[str, Path]:
    """The program of each test."""
    programs = {row.test: Path("tests", row.test.partition("/")[0], "test_" + row.test.replace("/", "_")) for row in rows}
    for command in (["cmake", "--preset", "dev"], ["ninja", "-C", str(BUILD), f"-j{jobs}", *map(str, programs.values())]):
        if subprocess.run(command, cwd=ROOT, stdout=sys.stderr).returncode != 0:
            sys.exit(3)
    return {name: BUILD / program for name, program in programs.items()}


def run(row: Row, program: Path, seed: int, directory: Path) -> Counter[str]:
    settings = {"PERDURE_SEED": str(seed), "PERDURE_SEEDS": str(row.batch)}
    try:
        ran = subprocess.run([program, row.case], env={**os.environ, **settings, "PERDURE_TALLY": "1", "TMPDIR": str(directory)},
                             capture_output=True, text=True, errors="replace", timeout=1800)
        said, passed = ran.stdout + ran.stderr, ran.returncode == 0 and "passed" in ran.stdout
    except subprocess.TimeoutExpired:
        said, passed = "no end after 30 minutes", False
    # A search ends at its first failure.
    counts = Counter({"seeds": row.batch if passed else 1, "failed": int(not passed)})
    for column, count in re.findall(r"^tally (\w+) (\d+)$", said, re.MULTILINE):
        counts.update({column: int(count)})
    if own := re.search(r"^(\d+) kills, (\d+) records acknowledged", said, re.MULTILINE):
        counts.update({"kills": int(own[1]), "acknowledged": int(own[2])})
    if not passed:
        again = " ".join(f"{name}={value}" for name, value in settings.items())
        print(f"FAILED: {again} {program.relative_to(ROOT)} {shlex.quote(row.case)}\n{said[-3000:]}", file=sys.stderr, flush=True)
    return counts


def table(rows: list[Row]) -> str:
    def line(name: str, counts: Counter[str]) -> list[str]:
        return [name] + [f"{counts[c]:,}" if c in counts else "-" for c in COLUMNS]

    lines = [["", *COLUMNS]]
    for real, name in ((True, "**real processes**"), (False, "**simulation**")):
        if some := [row for row in rows if row.real == real]:
            total: Counter[str] = Counter()
            for row in some:
                total.update(row.counts)
            lines += [line(row.name, row.counts) for row in some] + [line(name, total)]
    widths = [max(len(cells[i]) for cells in lines) for i in range(len(lines[0]))]
    lines.insert(1, ["-" * widths[0]] + ["-" * (w - 1) + ":" for w in widths[1:]])
    return "\n".join("| " + " | ".join([cells[0].ljust(widths[0])] + [c.rjust(w) for c, w in zip(cells[1:], widths[1:])]) + " |"
                     for cells in lines)


def main() -> int:
    parser = argparse.ArgumentParser(prog="tests/soak.sh", description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("hours", type=float, help="such as 8 or 0.1; every row runs at least once")
    parser.add_argument("--seed", type=int, default=random.randrange(10**6, 10**9), help="the first seed; a new one without")
    parser.add_argument("--only", default="", metavar="REGEX", help="only the rows whose names match")
    parser.add_argument("--jobs", type=int, default=len(os.sched_getaffinity(0)), help="processes at a time")
    given = parser.parse_args()
    rows = [row for row in ROWS if re.search(given.only, row.name)]
    if not (given.hours >= 0 and given.seed > 0 and given.jobs > 0 and rows):
        parser.error("hours must not be negative, the seed and the jobs must be positive, and --only must match a row")
    programs = build(rows, given.jobs)
    directory = BUILD / "soak"  # Not /tmp, which may be memory.
    directory.mkdir(exist_ok=True)
    began = time.monotonic()
    lock, interrupted = threading.Lock(), threading.Event()

    def work() -> None:
        while not interrupted.is_set():
            with lock:
                row = min(rows, key=lambda r: (r.begun != 0, r.seconds))
                if row.begun != 0 and time.monotonic() - began >= given.hours * 3600:
                    return
                seed = given.seed + row.begun
                row.begun += row.batch
            start = time.monotonic()
            counts = run(row, programs[row.test], seed, directory)
            with lock:
                row.seconds += time.monotonic() - start
                if not interrupted.wait(0.2 if counts["failed"] else 0):  # Ctrl-C ends the programs too.
                    row.counts.update(counts)

    workers = [threading.Thread(target=work) for _ in range(given.jobs)]
    for worker in workers:
        worker.start()
    try:
        while any(worker.is_alive() for worker in workers):
            time.sleep(0.05)
    except KeyboardInterrupt:
        interrupted.set()
    for worker in workers:
        worker.join()
    print(f"{(time.monotonic() - began) / 60:.1f} minutes, {given.jobs} at a time, seeds from {given.seed}\n\n{table(rows)}")
    return 1 if any(row.counts["failed"] for row in rows) else 0


if __name__ == "__main__":
    sys.exit(main())
