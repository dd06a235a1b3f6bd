#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Chooses tests of a configured build, builds only their programs, runs them, and prints where the time went. tests/run.sh calls it."""

import argparse
import os
import re
import resource
import subprocess
import sys
import time
import xml.etree.ElementTree
from collections import Counter
from dataclasses import dataclass
from pathlib import Path
from typing import NoReturn

# Tests with these labels run only on request: .ci/run asks for the first row, and tests/full.sh for all.
SLOW = {"compiler", "fuzz", "large",
        "benchmark", "example", "headers", "long", "packages", "programs", "services", "system", "tools", "tutorial"}
LONGER_SEARCHES = {"PERDURE_THOROUGH", "PERDURE_SEEDS", "PERDURE_CYCLES", "PERDURE_BOUNDS"}  # These variables lift the time limit.
SKIPPED = r"(?:warning:\s+skipped: |SKIPPED:\s+explicitly with message:\s+)(.*)"  # As Catch2 2 and 3 print it.
COMPILER_BYTES = 4 << 30  # The memory that a shared test program may take to compile.


@dataclass(frozen=True)
class Test:
    name: str
    labels: frozenset[str]
    paths: frozenset[str]  # The arguments of its command that lie in the build, relative to it.


def refuse(why: str) -> NoReturn:
    print(f"tests/run.sh: {why}", file=sys.stderr)
    sys.exit(2)


def tests_of(build: Path) -> list[Test]:
    """Read from CMake's files, because `ctest --show-only` omits the command of a test whose program is not built yet."""
    # CMake writes paths as it was given them, which may be through a symbolic link.
    written = (build / "CMakeCache.txt").read_text().partition("\nCMAKE_CACHEFILE_DIR:INTERNAL=")[2].partition("\n")[0]
    tests, folders = [], [build]
    for folder in folders:
        text = (folder / "CTestTestfile.cmake").read_text()
        folders += [folder / name for name in re.findall(r'^subdirs\("(.*)"\)$', text, re.M)]
        for name, command, properties in re.findall(
                r'^add_test\((?:\[=\[|")?(.+?)(?:\]=\]|")? (".*?)\)\nset_tests_properties\((.*?) _BACKTRACE', text, re.M | re.S):
            labels = re.search(r' LABELS "([^"]*)"', properties)
            paths = re.findall(rf'"{re.escape(written)}/([^"]*)"', command)
            tests.append(Test(name, frozenset(labels[1].split(";") if labels else ()), frozenset(paths)))
    return tests


def named(tests: list[Test], name: str) -> list[Test]:
    """A name matches from the start of a word, so that `wal` does not match availability/renewal."""
    try:
        found = [test for test in tests if re.search(rf"(?:^|(?<=[/_]))(?:{name})", test.name)]
    except re.error as wrong:
        refuse(f"'{name}' is no regular expression: {wrong.msg}")
    return found or refuse(f"no test matches '{name}'. Names are like wal/recovery and example/1_tutorial/ring")


def chosen(tests: list[Test], asked: argparse.Namespace) -> list[Test]:
    known = {label for test in tests for label in test.labels}
    if unknown := {*asked.label, *asked.also, *asked.without} - known:
        refuse(f"no test has the label '{min(unknown)}'; there are {', '.join(sorted(known))}")
    found: dict[Test, None] = {}
    for name in asked.name or [""]:
        fitting = [test for test in named(tests, name) if test.labels.isdisjoint(asked.without)]
        if asked.label:
            fitting = [test for test in fitting if test.labels.intersection(asked.label)]
        elif not asked.all:
            # A name that matches only slow tests, such as retry/services, asks for them.
            fitting = [test for test in fitting if test.labels.isdisjoint(SLOW.difference(asked.also))] or fitting
        found |= dict.fromkeys(fitting)
    return list(found) or refuse("no test has both such a name and such a label")


def program_of_file(name: str, tests: list[Test]) -> str:
    """The program that has only the cases of this file. Empty unless the name is that of a test from perdure_test()."""
    name = name.removeprefix("tests/").removesuffix(".cpp")
    is_file = any(test.name == name and "services" not in test.labels for test in tests)
    return f"tests/{name.partition('/')[0]}/test_{name.replace('/', '_')}" if is_file else ""


def processors() -> int:
    return len(os.sched_getaffinity(0))


def compile_targets(build: Path, targets: set[str]) -> None:
    """The compilers have a low priority, because CI runs tests that wait for real clocks beside them."""
    memory = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
    jobs = os.environ.get("CMAKE_BUILD_PARALLEL_LEVEL") or max(1, min(processors(), memory // COMPILER_BYTES))
    if targets and subprocess.run(["nice", "ninja", "-C", build, f"-j{jobs}", "-k0", *sorted(targets)]).returncode != 0:
        sys.exit(1)


def targets_of(build: Path) -> set[str]:
    listing = subprocess.run(["ninja", "-C", build, "-t", "targets", "all"], check=True, stdout=subprocess.PIPE, text=True).stdout
    return {line.rpartition(": ")[0] for line in listing.splitlines()}


def build_log(build: Path) -> set[str]:
    log = build / ".ninja_log"
    return set(log.read_text().splitlines()[1:]) if log.exists() else set()


def build_seconds(steps: set[str]) -> Counter[str]:
    """By target, from lines of Ninja's log."""
    seconds: Counter[str] = Counter()
    for step in steps:
        begin, end, _, output, _ = step.split("\t")
        if target := re.search(r"CMakeFiles/([^/]+)\.dir/.*\.(o|gch|pch)$", output):
            seconds[target[1]] += (int(end) - int(begin)) // 1000
    return seconds


def processor_seconds() -> float:
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime


def run(build: Path, tests: list[Test]) -> tuple[Counter[str], list[str]]:
    """The seconds of each part, and the tests that did not pass. A test that was skipped has not passed."""
    report = build / "results.xml"
    report.unlink(missing_ok=True)
    # CMake's regular expressions have a limit on their length, so choose the tests by number.
    listing = subprocess.run(["ctest", "--test-dir", build, "-N"], check=True, capture_output=True, text=True).stdout
    numbers = {name: number for number, name in re.findall(r"Test +#(\d+): (\S+)", listing)}
    limit = 600 if os.environ.keys().isdisjoint(LONGER_SEARCHES) else 24 * 3600
    subprocess.run(["ctest", "--test-dir", build, "--output-on-failure", "--no-label-summary", f"-j{processors()}", "--output-junit", report,
                    "--timeout", str(limit), "--test-output-size-passed", "65536",
                    "-I", "0,0,0," + ",".join(numbers[test.name] for test in tests)])
    seconds: Counter[str] = Counter()
    passed = set()
    for case in xml.etree.ElementTree.parse(report).getroot().iter("testcase"):
        name = case.attrib["name"]
        seconds[name.partition("/")[0]] += round(1000 * float(case.attrib["time"]))
        if case.attrib["status"] == "run":
            passed.add(name)
        for reason in sorted(set(re.findall(SKIPPED, case.findtext("system-out") or ""))):
            print(f"{name} skipped a case: {reason}")
    return Counter({part: round(ms / 1000) for part, ms in seconds.items()}), [test.name for test in tests if test.name not in passed]


def show(title: str, seconds: Counter[str]) -> None:
    print(f"\n{title}")
    for name, took in seconds.most_common():
        if took:
            print(f"  {name:<44}{took:>5} s")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=Path)
    parser.add_argument("--name", action="append", default=[])
    parser.add_argument("--label", action="append", default=[])
    parser.add_argument("--with", action="append", default=[], dest="also")
    parser.add_argument("--without", action="append", default=[])
    parser.add_argument("--all", action="store_true")
    parser.add_argument("--list", action="store_true")
    parser.add_argument("--build-only", action="store_true")
    parser.add_argument("--argument", action="append", default=[], help="for the program of one file")
    asked = parser.parse_args()
    build = asked.build.resolve()
    tests, targets = tests_of(build), targets_of(build)

    if asked.list:
        print(*(test.name for test in chosen(tests, asked)), sep="\n")
        return 0
    if len(asked.name) == 1 and (program := program_of_file(asked.name[0], tests)) in targets:
        compile_targets(build, {program})
        return int(subprocess.run([build / program, *asked.argument]).returncode != 0)
    if asked.argument:
        refuse("arguments after -- need the name of one file of tests, such as wal/recovery")

    tests = chosen(tests, asked)
    began, earlier_steps = time.monotonic(), build_log(build)
    compile_targets(build, {path for test in tests for path in test.paths} & targets)
    building = processor_seconds()
    running, failed = (Counter[str](), []) if asked.build_only else run(build, tests)
    show("Compiling, by target:", build_seconds(build_log(build) - earlier_steps))
    if asked.build_only:
        return 0
    show("Running, by part:", running)
    total = processor_seconds()
    print(f"\n{(time.monotonic() - began) / 60:.1f} minutes; {total:.0f} processor seconds: {building:.0f} to build, {total - building:.0f} to run")
    for name in failed:
        print(f"not passed: {name}")
    print(f"{len(tests) - len(failed)} passed, {len(failed)} failed")
    return int(bool(failed))


if __name__ == "__main__":
    sys.exit(main())
