#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Builds and runs the tests of a checkout as tests/run.sh does, and prints the processor seconds. Run tests/run.sh once first, to install
what they need.

It builds in build/timed, and takes nothing from the compiler cache. A later run keeps the times of the files that have not changed.
With --also-in, the second column counts only the files and tests that another checkout has too. If old and new files share a program,
their sizes divide its time.
"""
import argparse
import json
import os
import re
import subprocess
import sys
from pathlib import Path


def seconds_of(*command: str | Path) -> float:
    """Processor seconds of the command, and of the processes that it waits for."""
    _, status, used = os.wait4(os.posix_spawnp(command[0], command, os.environ), 0)
    if status != 0:
        print(f"{command[0]} failed, so the figures are too low", file=sys.stderr)
    return used.ru_utime + used.ru_stime


def output_of(*command: str | Path) -> str:
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout


def configure(checkout: Path) -> Path:
    """Makes a build directory in which each compiler and linker appends its seconds and its output's name to seconds.txt."""
    build = checkout / "build/timed"
    build.mkdir(parents=True, exist_ok=True)
    for name, program in (("timed", ""), ("timed_ccache", "ccache")):
        (build / name).write_text(f"""#!/bin/bash
[[ $* =~ \\ -o\\ ([^ ]+) ]]
LC_NUMERIC=C TIMEFORMAT="%U %S ${{BASH_REMATCH[1]:-nothing}}"
{{ time CCACHE_RECACHE=1 {program} "$@" 2>&3; }} 3>&2 2>>"{build}/seconds.txt"
""")
        (build / name).chmod(0o755)
    output_of("cmake", "-S", checkout, "-B", build, "--preset", "dev",
              f"-DPERDURE_CCACHE={build}/timed_ccache", f"-DCMAKE_CXX_LINKER_LAUNCHER={build}/timed")
    return build


def objects_of(build: Path) -> dict[str, Path]:
    """The source of each object file."""
    commands = json.loads((build / "compile_commands.json").read_text())
    return {entry["command"].split(" -o ")[1].split()[0]: Path(entry["file"]) for entry in commands}


def tests_of(build: Path) -> set[str]:
    return {test["name"] for test in json.loads(output_of("ctest", "--test-dir", build, "--show-only=json-v1"))["tests"]}


def old_share(source: Path, checkout: Path, other: Path) -> float:
    """The part of a source file that the other checkout has too. Generated files that hold no tests, such as the engines', count in full."""
    if not source.is_relative_to(checkout / "build"):
        return (other / source.relative_to(checkout)).exists()
    tests = [Path("tests", name) for name in re.findall(r'namespace \w+ \{\n#include "([^"]+)"', source.read_text())]
    sizes = {test: (checkout / test).stat().st_size for test in tests}
    return sum(size for test, size in sizes.items() if (other / test).exists()) / sum(sizes.values()) if tests else 1


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("checkout", type=Path)
    parser.add_argument("--also-in", type=Path, metavar="OTHER", help="another checkout, such as one from git worktree add")
    given = parser.parse_args()
    checkout, other = given.checkout.resolve(), (given.also_in or given.checkout).resolve()
    for directory in (checkout, other):
        if not (directory / "CMakePresets.json").exists():
            parser.error(f"{directory} is no checkout of perdure: it has no CMakePresets.json")
    old_tests = tests_of(configure(other))
    build = configure(checkout)
    subprocess.run(["cmake", "--build", build], check=True)
    lines = map(str.split, (build / "seconds.txt").read_text().splitlines())
    spent = {name: float(user) + float(system) for user, system, name in lines if (build / name).exists()}
    building = sum(spent.values())
    added = sum(spent.get(name, 0) * (1 - old_share(source, checkout, other)) for name, source in objects_of(build).items())

    ctest = ["ctest", "--test-dir", str(build), "--output-on-failure", "-j", str(os.cpu_count())]
    new_tests = "^(" + "|".join(sorted(tests_of(build) - old_tests)) + ")$"
    running_old, running_new = seconds_of(*ctest, "-E", new_tests), seconds_of(*ctest, "-R", new_tests)

    print("| processor seconds | all | what both checkouts have |\n|---|---:|---:|")
    for name, old, new in (("compiling and linking", building - added, added), ("running", running_old, running_new),
                           ("both", building - added + running_old, added + running_new)):
        print(f"| {name} | {old + new:.0f} | {old:.0f} |")


if __name__ == "__main__":
    main()
