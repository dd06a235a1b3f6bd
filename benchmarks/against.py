#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Runs benchmarks of this checkout and of another one in turns, and compares perdure's own figures.

Build them in both first: benchmarks/run.sh --print NAME. A cost above 1 means that this checkout is slower, or needs more memory. The
cost is the median of the turns' ratios. The noise is how far the other checkout differs from itself: the median factor between two of its
runs that follow each other.
"""
import argparse
import re
import statistics
import subprocess
import sys
import tempfile
from collections import defaultdict
from collections.abc import Iterable
from itertools import pairwise
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
OWN_COLUMNS = re.compile(r"perdure|callbacks|coroutines|save|open|log|replay")
SCALE = {"ns": 1e-9, "us": 1e-6, "ms": 1e-3, "k/s": 1e3, "M/s": 1e6, "MB/s": 1e6, "GB/s": 1e9}


def figures(output: str) -> dict[str, float]:
    """What each measure of the tables costs: a time, bytes, or the inverse of a rate."""
    found: dict[str, float] = {}
    header: list[str] = []
    for line in output.splitlines():
        cells = [cell.strip() for cell in line.split("|")[1:-1]]
        if not cells or not header:
            header = cells
            continue
        for column, cell in zip(header[1:], cells[1:]):
            figure = re.match(r"([\d.]+(?:e[+-]?\d+)?) ?([\w/]*)", cell)
            if not (OWN_COLUMNS.match(column) and figure and float(figure[1]) > 0):
                continue
            name = cells[0].partition("; ")[0] + ("" if column == "perdure" else f": {column}")
            while name in found:  # Several tables of a program may have rows of one name.
                name += "'"
            value = float(figure[1]) * SCALE.get(figure[2], 1)
            found[name] = 1 / value if figure[2].endswith("/s") or "a second" in name else value
    return found


def program_of(checkout: Path, name: str) -> Path:
    return checkout / "build/benchmarks/benchmarks" / f"benchmark_{name}"


def run(checkout: Path, words: list[str], under: Path) -> dict[str, float]:
    with tempfile.TemporaryDirectory(dir=under) as directory:
        ran = subprocess.run([program_of(checkout, words[0]), *words[1:]], cwd=directory, stdout=subprocess.PIPE, text=True)
    if ran.returncode != 0:
        sys.exit(f"{program_of(checkout, words[0])} failed with status {ran.returncode}")
    return figures(ran.stdout)


def compare(other: Path, benchmark: str, turns: int, under: Path) -> None:
    pairs: dict[str, list[tuple[float, float]]] = defaultdict(list)
    for turn in range(turns):
        order = [other, ROOT] if turn % 2 == 0 else [ROOT, other]  # The second program finds a busier disk.
        costs = [run(checkout, benchmark.split(), under) for checkout in order]
        theirs, ours = costs if turn % 2 == 0 else reversed(costs)
        for name in ours:
            if name in theirs:
                pairs[name].append((ours[name], theirs[name]))
    rows: list[tuple[float, ...]] = []
    for name, some in pairs.items():
        old = [theirs for _, theirs in some]
        noise = [max(a / b, b / a) for a, b in pairwise(old)]
        rows.append((statistics.median(a / b for a, b in some), statistics.median(noise)))
        print_row(benchmark, name, rows[-1])
    print_row(benchmark, "all, as the geometric mean", [statistics.geometric_mean(column) for column in zip(*rows)])


def print_row(benchmark: str, measure: str, costs: Iterable[float]) -> None:
    print(f"| {benchmark} | {measure} | " + " | ".join(f"{cost:.2f}" for cost in costs) + " |", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("other", type=Path, help="the other checkout, such as one from git worktree add")
    parser.add_argument("benchmarks", nargs="+", help="such as workflow, or with arguments: 'wal --only group'")
    parser.add_argument("--turns", type=int, default=7, help="how often each program runs (7)")
    parser.add_argument("--directory", type=Path, default=ROOT / "build", help="where both write; /dev/shm leaves out the noise of the disk")
    given = parser.parse_args()
    if given.turns < 2:
        parser.error(f"--turns is {given.turns}; at least 2")
    if not given.directory.is_dir():
        parser.error(f"--directory is {given.directory}, which is no directory")
    for checkout in (given.other.resolve(), ROOT):
        for name in (benchmark.split()[0] for benchmark in given.benchmarks):
            if not program_of(checkout, name).exists():
                parser.error(f"{program_of(checkout, name)} does not exist; build it with benchmarks/run.sh --print {name}")
    print("| benchmark | measure | cost | noise |\n|---|---|---|---|")
    for benchmark in given.benchmarks:
        compare(given.other.resolve(), benchmark, given.turns, given.directory)


if __name__ == "__main__":
    main()
