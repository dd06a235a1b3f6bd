#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Times the commands perdure-availability and scram on Open-PSA fault trees, from their start, and checks that they agree.

SCRAM prints nothing before its end, and cannot leave out the cut sets, so it gets the lowest limit for them.
"""

import argparse
import math
import subprocess
import sys
import time
from pathlib import Path
from statistics import median
from xml.etree import ElementTree

CEA9601 = ",".join(f"/usr/share/scram/input/CEA9601/CEA9601{end}.xml" for end in ("", "-basic-events"))


def ours(command: list[str]) -> tuple[float, float, float]:
    """The probability, and the seconds until its line and until the end."""
    begin, found = time.perf_counter(), None
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        for line in process.stdout or ():
            if line.startswith("unavailability "):
                found = float(line.split()[1]), time.perf_counter() - begin
    if process.returncode or not found:
        sys.exit(f"{' '.join(command)} failed")
    return *found, time.perf_counter() - begin


def turn(tool: str, files: list[str]) -> tuple[float, float, float, float]:
    alone, _, alone_end = ours([tool, "--probability-only", *files])
    probability, shown, end = ours([tool, *files])
    begin = time.perf_counter()
    report = subprocess.check_output(["scram", "--bdd", "--probability=true", "--limit-order=1", *files])
    scram = time.perf_counter() - begin
    (result,) = ElementTree.fromstring(report).iter("sum-of-products")
    if alone != probability or not math.isclose(probability, float(result.attrib["probability"]), rel_tol=1e-4):
        sys.exit(f"perdure and SCRAM disagree on {files[0]}")
    return alone_end, shown, end, scram


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tool", help="the path of an optimised perdure-availability")
    parser.add_argument("trees", nargs="*", default=[CEA9601], help="XML files; commas join those of one tree. The default is CEA9601")
    parser.add_argument("--turns", type=int, default=3)
    given = parser.parse_args()
    print("| fault tree, ms | `--probability-only` | whole report: its probability | its end | SCRAM |\n|---|---|---|---|---|")
    for tree in given.trees:
        files = tree.split(",")
        turns = [turn(given.tool, files) for _ in range(given.turns)]
        print(f"| {Path(files[0]).stem} |", *(f"{1000 * median(times):.0f} |" for times in zip(*turns)), flush=True)


if __name__ == "__main__":
    main()
