#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Times the exact probability of two fault trees from Debian's package scram, by perdure and by SCRAM, and checks that they agree.

Both report their own time, without starting and reading. SCRAM cannot leave out the cut sets, so it gets the lowest limit for them.
The floor is one pass over perdure's finished decision diagram.
"""

import argparse
import math
import subprocess
import sys
from pathlib import Path
from statistics import median
from xml.etree import ElementTree

TREES = {"Baobab1": ("Baobab/baobab1", 11), "CEA9601": ("CEA9601/CEA9601", 3)}  # With their numbers of turns.


def turn(program: Path, tree: str) -> tuple[float, float, float]:
    files = [f"/usr/share/scram/input/{tree}{end}.xml" for end in ("", "-basic-events")]
    probability, ours, floor = map(float, subprocess.check_output([program, *files]).split())
    report = ElementTree.fromstring(subprocess.check_output(["scram", "--bdd", "--probability=true", "--limit-order=1", *files]))
    (result,), (steps,) = report.iter("sum-of-products"), report.iter("calculation-time")
    if not math.isclose(probability, float(result.attrib["probability"]), rel_tol=1e-4):
        sys.exit(f"perdure and SCRAM disagree on {tree}")
    return ours, 1000 * sum(map(float, " ".join(steps.itertext()).split())), floor


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, help="the path of solve_tree")
    program = parser.parse_args().program.resolve()
    if not program.is_file():
        parser.error(f"{program} does not exist")
    print("| fault tree, ms | perdure | SCRAM | floor |\n|---|---|---|---|")
    for name, (tree, turns) in TREES.items():
        print(f"| {name} |", *(f"{median(times):.3f} |" for times in zip(*(turn(program, tree) for _ in range(turns)))), flush=True)


if __name__ == "__main__":
    main()
