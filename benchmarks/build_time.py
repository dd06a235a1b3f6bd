#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Measures the processor seconds to compile and link programs, beside a plain Asio program, and prints a table.

It installs this checkout in a temporary directory, and builds a copy of examples/starter there, without optimisation or a compiler cache.
"""

import argparse
import os
import resource
import shutil
import statistics
import subprocess
import sys
import tempfile
from collections import defaultdict
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
PLAIN = "a plain Asio program, without a precompiled header"
EDITS = 3
MORE_TARGETS = f"""
add_executable(plain plain.cpp)
target_compile_features(plain PRIVATE cxx_std_20)
target_link_libraries(plain PRIVATE Boost::serialization Threads::Threads)
add_executable(counter "{ROOT}/examples/1_tutorial/counter.cpp")
target_link_libraries(counter PRIVATE perdure::compiled_durable)
add_executable(headers_alone "{ROOT}/examples/1_tutorial/counter.cpp")
target_link_libraries(headers_alone PRIVATE perdure::durable)
"""


def run(*command: str | Path) -> float:
    """Returns the processor seconds of the command and its children."""
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    done = subprocess.run(command, cwd=ROOT, env=os.environ | {"CCACHE_DISABLE": "1"}, capture_output=True, text=True)
    if done.returncode:
        sys.exit(done.stdout + done.stderr)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def configure(place: Path, compiler: str) -> Path:
    run("cmake", "-B", place / "package", "-G", "Ninja")
    run("cmake", "--install", place / "package", "--prefix", place / "prefix")
    project = place / "starter"
    shutil.copytree(ROOT / "examples/starter", project, ignore=shutil.ignore_patterns("build"))
    shutil.copy(ROOT / "tests/headers/plain.cpp", project)
    with (project / "CMakeLists.txt").open("a") as lists:
        lists.write(MORE_TARGETS)
    run("cmake", "-S", project, "-B", project / "build", "-G", "Ninja", f"-DCMAKE_CXX_COMPILER={compiler}", f"-DCMAKE_PREFIX_PATH={place}/prefix")
    return project


def measure(project: Path) -> dict[str, list[float]]:
    samples: dict[str, list[float]] = defaultdict(list)

    def build(target: str) -> float:
        return run("cmake", "--build", project / "build", "--parallel", "1", "--target", target)

    def sample(title: str, target: str) -> None:
        # The plain program takes turns with the others, because a shared machine changes its speed.
        (project / "plain.cpp").touch()
        samples[PLAIN].append(build("plain"))
        samples[title].append(build(target))
        print(f"{title}: {samples[title][-1]:.1f} s, plain: {samples[PLAIN][-1]:.1f} s", file=sys.stderr)

    sample("the counter from headers alone", "headers_alone")
    sample("the counter's first build with `compiled_durable`, without a precompiled header", "counter")
    for program in ("durable", "replicated"):
        build(program)
        for _ in range(EDITS):
            (project / "counter.hpp").touch()
            sample(f"the starter's `{program}` after an edit of the state", program)
    return samples


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--compiler", default="g++")
    compiler = parser.parse_args().compiler
    run("bash", "-c", "source scripts/system.sh; refresh_package_lists; need_build_tools; install_needed")
    with tempfile.TemporaryDirectory() as place:
        samples = measure(configure(Path(place), compiler))
    print("| compiling and linking | runs | processor seconds, median | times the plain program |\n|---|---|---|---|")
    for title, seconds in samples.items():
        median = statistics.median(seconds)
        print(f"| {title} | {len(seconds)} | {median:.1f} | {median / statistics.median(samples[PLAIN]):.1f} |")


if __name__ == "__main__":
    main()
