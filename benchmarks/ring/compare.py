#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Times a lookup in perdure's ring and in those of C, Go and Rust libraries, from a key of 16 bytes to its node.

Each program gets the number of nodes, and prints a line for each ring: its name, and the nanoseconds of a dependent and of an
overlapping lookup. It cycles through 65 536 random keys. In the dependent loop, the last bit of each result chooses the next key.
`benchmarks/headline/run.py --parts ring` builds the programs, and runs this script.
"""

import argparse
import subprocess
from collections import defaultdict
from pathlib import Path
from statistics import median

PROGRAMS = (("benchmark_ring_libmemcached", "--nodes"), ("ring_go",), ("ring_rust",))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("directory", type=Path, help="where the programs are")
    parser.add_argument("--nodes", type=int, nargs="+", default=[100, 1000])
    parser.add_argument("--turns", type=int, default=5)
    given = parser.parse_args()
    print("| nodes | ring | dependent, ns | overlapping, ns |\n|---|---|---|---|")
    for nodes in given.nodes:
        times: dict[str, list[list[float]]] = defaultdict(list)
        for _ in range(given.turns):
            for program, *flags in PROGRAMS:
                for line in subprocess.check_output([given.directory.resolve() / program, *flags, str(nodes)], text=True).splitlines():
                    name, *figures = line.split()
                    times[name].append([float(figure) for figure in figures])
        for name, turns in times.items():
            print(f"| {nodes} | {name} |", *(f"{median(column):.3g} |" for column in zip(*turns)), flush=True)


if __name__ == "__main__":
    main()
