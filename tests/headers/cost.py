#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""What including a header costs: preprocessed lines, ours and those of what it includes, with --work what the compiler does
with them, and with --seconds the time.

  tests/headers/cost.py [--compiler g++] [--work] [--seconds] [HEADER...]

A line counts when it is neither empty nor a directive.

Lines are not work: a template of ours costs more than a declaration of Asio's. --work prints the megabytes that GCC's front end
allocates for the header and for only what it includes from elsewhere ("below"). They grow with the time and are the same in
every run, however busy the machine is.

--seconds compiles, in turns, a file with the header alone, one with only what the
header includes from elsewhere ("below"), and one with <vector> and <string> alone ("beyond" is the time more than that): medians
of the processor's time, of nine rounds for headers that are named, else of three.
"""

import argparse
import concurrent.futures
import os
import pathlib
import re
import statistics
import subprocess
import sys

root = pathlib.Path(__file__).resolve().parents[2]
include = root / "include"
os.environ.setdefault("CPLUS_INCLUDE_PATH", "/usr/include/postgresql")  # Debian keeps libpq's headers apart.


def preprocess(compiler, header):
    """Lines of ours and of others, and what ours includes from elsewhere."""
    run = subprocess.run([compiler, "-std=c++23", "-E", "-I", str(include), "-x", "c++", "-"],
                         input=f"#include <{header}>\n", capture_output=True, text=True)
    if run.returncode:
        return header, None, None, None, run.stderr
    prefix, ours, others, mine = str(include) + "/", 0, 0, False
    foreign, stack = [], []
    for line in run.stdout.split("\n"):
        if line.startswith("#"):
            marker = re.match(r'# \d+ "([^"]*)"(.*)', line)
            if marker:
                entering = " 1" in marker[2]
                now = marker[1].startswith(prefix)
                if entering and mine and not now:
                    foreign.append(marker[1])
                mine = now
        elif line and not line.isspace():
            if mine:
                ours += 1
            else:
                others += 1
    return header, ours, others, foreign, None


def seconds(compiler, texts, rounds):
    """Of the processor in user mode, for each text: medians of tries in turns, since others use the machine too."""
    spent = [[] for _ in texts]
    for _ in range(rounds):
        for text, all_tries in zip(texts, spent):
            begin = os.times()
            subprocess.run([compiler, "-std=c++23", "-O2", "-c", "-o", os.devnull, "-I", str(include), "-x", "c++", "-"],
                           input=text, text=True, check=True, capture_output=True)
            all_tries.append(os.times().children_user - begin.children_user)
    return [statistics.median(tries) for tries in spent]


def work(compiler, text):
    """MB that GCC's front end allocates for a text: nearly the same in every run, whatever else the machine does."""
    run = subprocess.run([compiler, "-std=c++23", "-fsyntax-only", "-ftime-report", "-I", str(include), "-x", "c++", "-"],
                         input=text, capture_output=True, text=True, check=True, env={**os.environ, "LC_ALL": "C"})
    number, unit = re.search(r"^ *TOTAL .* (\d+)([kMG]?) *$", run.stderr, re.M).groups()
    return int(number) * {"": 1e-6, "k": 1e-3, "M": 1, "G": 1e3}[unit]


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--compiler", default="g++")
    parser.add_argument("--work", action="store_true")
    parser.add_argument("--seconds", action="store_true")
    parser.add_argument("headers", nargs="*")
    options = parser.parse_args()
    every = sorted(p.relative_to(include).as_posix() for p in include.rglob("*.hpp")
                   if "detail" not in p.parts and p.name != "src.hpp")  # That one is for separate compilation.
    headers = options.headers or every
    rows = []
    with concurrent.futures.ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        results = list(pool.map(lambda h: preprocess(options.compiler, h), headers))
    for header, ours, others, foreign, errors in results:
        if errors is not None:
            print(f"{header}: does not preprocess:\n{errors}")
            return 1
        share = ours / others if others else float("inf")
        row = f"{header:<56} {ours + others:>8} {ours:>7} {share:>6.1%}" if others else f"{header:<56} {ours:>8} {ours:>7}      -"
        below_text = "".join(f'#include "{f}"\n' for f in dict.fromkeys(foreign))
        if options.work:
            mine, below = work(options.compiler, f"#include <{header}>\n"), work(options.compiler, below_text)
            added = mine / below - 1
            row += f" {mine:>6.0f} {below:>6.0f} {added:>6.1%}"
        if options.seconds:
            mine, below, base = seconds(options.compiler, [
                f"#include <{header}>\n", below_text,
                "#include <vector>\n#include <string>\n"], 9 if options.headers else 3)
            row += f" {mine:>7.2f} {below:>7.2f} {mine / below - 1:>6.0%} {mine - base:>7.2f}"
        rows.append(row)
    print(f"{'header':<56} {'lines':>8} {'ours':>7} {'added':>6}"
          + (f" {'MB':>6} {'below':>6} {'added':>6}" if options.work else "") + (f" {'s':>7} {'below':>7} {'added':>6} {'beyond':>7}" if options.seconds else ""))
    print("\n".join(rows))
    return 0


if __name__ == "__main__":
    sys.exit(main())
