#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Builds and measures the first table of benchmarks/RESULTS.md, prints it, and draws the README's chart. Run nothing else meanwhile.

Each part's output stays in build/headline/results. So you can repeat one part, and the others keep their figures.
A part without an output there keeps its published figures.
"""

import argparse
import os
import platform
import re
import subprocess
import sys
import time
from pathlib import Path

from parts import PARTS
from report import Figure, chart, read_table, table

ROOT = Path(__file__).resolve().parents[2]
PROGRAMS = ROOT / "build/headline/benchmarks"
RESULTS = ROOT / "build/headline/results"
STEPS = ["build", "measure", "show"]


def progress(text: str) -> None:
    print(f"== {time.strftime('%X')} {text}", file=sys.stderr, flush=True)


def machine() -> str:
    model = re.search(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text())
    compiler = subprocess.check_output([os.environ.get("CXX", "c++"), "--version"], text=True).splitlines()[0]
    return (f"{time.strftime('%F')}, {len(os.sched_getaffinity(0))} cores of {model[1] if model else platform.machine()}, "
            f"{platform.freedesktop_os_release()['PRETTY_NAME']}, {compiler}, -O2.")


def measure(name: str) -> bool:
    """Shows the part's output as it comes, and saves it if the part succeeds."""
    result, command = RESULTS / f"{name}.md", PARTS[name].command
    result.unlink(missing_ok=True)
    os.sync()  # The previous part must leave no work for the disk.
    text = f"{machine()}\n\n`{command}`\n\n"
    environment = os.environ | {"SOURCE": str(ROOT / "benchmarks"), "PYTHONDONTWRITEBYTECODE": "1"}
    with subprocess.Popen(command, shell=True, cwd=PROGRAMS, env=environment, stdout=subprocess.PIPE, text=True) as process:
        for line in process.stdout or ():
            print(line, end="", file=sys.stderr)
            text += line
    if process.returncode == 0:
        result.write_text(text)
    return process.returncode == 0


def show(publish: bool) -> None:
    figures: dict[str, list[Figure]] = {}
    machines: set[str] = set()
    page, mark = ROOT / "benchmarks/RESULTS.md", "<!-- headline -->"
    before, published, after = page.read_text().split(mark)
    for name, part in PARTS.items():
        result = RESULTS / f"{name}.md"
        if not result.exists():
            progress(f"{name} has no result here, so it keeps its published figures")
            if kept := read_table(published).get(part.title):
                figures[part.title] = kept
                machines.update(line for line in published.splitlines() if line and not line.startswith("|"))
            continue
        try:
            first, *lines = result.read_text().splitlines()
            figures[part.title] = list(part.read([[cell.strip() for cell in line.split("|")[1:-1]] for line in lines]))
        except (LookupError, ValueError) as why:
            sys.exit(f"{result} is incomplete: {why}. Measure '{name}' again.")
        machines.add(first)
    if not figures or (publish and len(figures) != len(PARTS)):
        sys.exit("Measure the missing parts first.")
    text = "\n".join([table(figures), "", *sorted(machines)])
    print(text)
    picture = ROOT / "docs/headline.svg" if publish else RESULTS / "headline.svg"
    picture.write_text(chart(figures))
    progress(f"the chart is {picture}")
    if publish:
        page.write_text(mark.join([before, f"\n\n{text}\n\n", after]))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--parts", nargs="+", choices=PARTS, default=list(PARTS), metavar="PART", help=f"some of: {', '.join(PARTS)}")
    parser.add_argument("--steps", nargs="+", choices=STEPS, default=STEPS, help="'show' alone redraws the table and the chart")
    parser.add_argument("--publish", action="store_true", help="'show' writes benchmarks/RESULTS.md and docs/headline.svg")
    given = parser.parse_args()
    if "build" in given.steps:
        progress("building")
        programs = {program for name in given.parts for program in PARTS[name].programs.split()}
        if subprocess.run([ROOT / "benchmarks/headline/build.sh", *sorted(programs)], stdout=sys.stderr).returncode:
            sys.exit("The build failed; see the lines above.")
    if not PROGRAMS.is_dir():
        sys.exit("Run the step 'build' first.")
    RESULTS.mkdir(exist_ok=True)
    failed = []
    if "measure" in given.steps:
        for number, name in enumerate(given.parts, 1):
            progress(f"measuring {name}, part {number} of {len(given.parts)}")
            if not measure(name):
                failed.append(name)
    if "show" in given.steps:
        show(given.publish)
    if failed:
        sys.exit(f"Some parts failed. Repeat them with --parts {' '.join(failed)}")


if __name__ == "__main__":
    main()
