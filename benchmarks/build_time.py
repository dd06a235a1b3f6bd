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
target_compile_features(plain PRIVATE cxx_std_23)
target_link_libraries(plain PRIVATE Boost::serialization Threads::Threads)
add_executable(plain_precompiled plain.cpp)
target_compile_features(plain_precompiled PRIVATE cxx_std_23)
target_link_libraries(plain_precompiled PRIVATE Boost::serialization Threads::Threads)
target_precompile_headers(plain_precompiled PRIVATE <boost/archive/binary_iarchive.hpp> <boost/archive/binary_oarchive.hpp> ${{common_headers}})
add_executable(counter "{ROOT}/examples/1_tutorial/counter.cpp")
target_link_libraries(counter PRIVATE perdure::compiled_durable)
add_executable(headers_alone "{ROOT}/examples/1_tutorial/counter.cpp")
target_link_libraries(headers_alone PRIVATE perdure::durable)
find_package(perdure REQUIRED COMPONENTS sharded secret)
foreach(meters IN ITEMS meters meters_precompiled)
  add_executable(${{meters}} sharded_meters.cpp)
  target_link_libraries(${{meters}} PRIVATE perdure::compiled_sharded perdure::compiled_secret)
endforeach()
target_precompile_headers(meters_precompiled PRIVATE <perdure/secret.hpp> <perdure/sharded.hpp> <perdure/sharded/metrics.hpp> ${{common_headers}})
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
    shutil.copy(ROOT / "examples/2_patterns/sharded_meters.cpp", project)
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


def measure_edits(project: Path) -> dict[str, list[float]]:
    """Builds only object files, which need no engine."""
    edits = {
        PLAIN: ("plain", "plain.cpp"),
        "`sharded_meters.cpp` with compiled engines, without a precompiled header": ("meters", "sharded_meters.cpp"),
        "the same after an edit, with a precompiled header like the starter's": ("meters_precompiled", "sharded_meters.cpp"),
        "the starter's `durable.cpp` after an edit": ("durable", "durable.cpp"),
    }
    ninja = ["ninja", "-C", str(project / "build"), "-j1"]
    run(*ninja, *(f"CMakeFiles/{target}.dir/cmake_pch.hxx.gch" for target in ("meters_precompiled", "durable")))
    samples: dict[str, list[float]] = defaultdict(list)
    for title, (target, source) in [*edits.items()] * EDITS:
        (project / source).touch()
        samples[title].append(run(*ninja, f"CMakeFiles/{target}.dir/{source}.o"))
        print(f"{title}: {samples[title][-1]:.1f} s", file=sys.stderr)
    return samples


def measure_beside_go(project: Path) -> dict[str, list[float]]:
    peers = shutil.copytree(ROOT / "benchmarks/replicated/peers", project / "peers")
    build = ["cmake", "--build", str(project / "build"), "--target"]
    go = ["bash", "-c", 'source scripts/toolchains.sh; need_go; CGO_ENABLED=0 go build -C "$0" -buildvcs=false', str(peers / "hashicorp")]
    edits = {
        "the plain program with a precompiled header": (project / "plain.cpp", [*build, "plain_precompiled"]),
        "the starter's `replicated` after an edit of the state": (project / "counter.hpp", [*build, "replicated"]),
        "a member on hashicorp/raft, in Go, after an edit": (peers / "hashicorp/main.go", go),
    }
    print("building the engines", file=sys.stderr)
    run(*build, "replicated", "plain_precompiled", "--parallel", str(len(os.sched_getaffinity(0))))
    run(*go)
    samples: dict[str, list[float]] = defaultdict(list)
    for title, (file, command) in [*edits.items()] * EDITS:
        file.write_text("\n" + file.read_text())  # Go ignores a file's time. This moves all lines, so it compiles and links again.
        samples[title].append(run(*command))
        print(f"{title}: {samples[title][-1]:.1f} s", file=sys.stderr)
    return samples


def measure_components(compiler: str) -> dict[str, list[float]]:
    sources = {"a plain Asio program: a coroutine, a timer and UDP": "tests/headers/plain_udp.cpp"}
    sources |= {f"`{name}.cpp`": f"examples/1_tutorial/{name}.cpp" for name in ("detector", "snapshot", "wal")}
    samples: dict[str, list[float]] = defaultdict(list)
    for title, source in [*sources.items()] * EDITS:
        samples[title].append(run(compiler, "-std=c++23", "-Iinclude", "-c", source, "-o", os.devnull))
        print(f"{title}: {samples[title][-1]:.1f} s", file=sys.stderr)
    return samples


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--compiler", default="g++")
    choice = parser.add_mutually_exclusive_group()
    choice.add_argument("--components", action="store_true", help="only compile the components' tutorials, from headers alone")
    choice.add_argument("--edits", action="store_true", help="only compile the files that a user edits, with GCC")
    choice.add_argument("--beside-go", action="store_true", help="only an edit of a group's program, beside one on hashicorp/raft")
    given = parser.parse_args()
    run("bash", "-c", "source scripts/system.sh; refresh_package_lists; need_build_tools; install_needed")
    if given.components:
        samples = measure_components(given.compiler)
    else:
        with tempfile.TemporaryDirectory() as place:
            chosen = measure_beside_go if given.beside_go else measure_edits if given.edits else measure
            samples = chosen(configure(Path(place), given.compiler))
    plain = statistics.median(next(iter(samples.values())))
    work = "compiling" if given.components or given.edits else "compiling and linking"
    print(f"| {work} | runs | processor seconds, median | times the plain program |\n|---|---|---|---|")
    for title, seconds in samples.items():
        median = statistics.median(seconds)
        print(f"| {title} | {len(seconds)} | {median:.1f} | {median / plain:.1f} |")


if __name__ == "__main__":
    main()
