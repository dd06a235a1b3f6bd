#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Checks releases against today's headers. tests/released.sh calls it. The names of the checks begin with one of three words:

stored   tests/data/released/VERSION/formats.tar.xz has a directory for each program of tests/released/data that ran with that
         release. Today's build of the program reads it.
upgrade  The same programs run with the last release's build and today's. One writes and the other reads, in both directions.
         Programs named *_members run as three processes of both builds, and rolling_*.py drive those named rolling_*.
example  The last release's examples are built by their own CMake files, and run.

Today's programs link the engines of build/dev, which this script only reads. It builds all else in empty directories, so only the
compiler cache carries work from one run to the next.
"""

import argparse
import concurrent.futures
import contextlib
import fcntl
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import threading
import time
import xml.etree.ElementTree
from collections.abc import Iterator

import rolling_backup
import rolling_upgrade

root = pathlib.Path(__file__).resolve().parents[2]
work = root / "build/released"
dev = root / "build/dev"
data_sources = root / "tests/released/data"
programs = {source.stem: source.read_text() for source in sorted(data_sources.glob("*.cpp")) if source.stem != "main"}
compiler_bytes = 4 << 30  # of memory, for the data programs
Results = dict[str, str]  # of a check: what is wrong, or nothing


def extract(commit: str, tree: pathlib.Path, *paths: str) -> None:
    tree.mkdir(parents=True)
    archive = subprocess.run(["git", "archive", commit, *paths], cwd=root, stdout=subprocess.PIPE, check=True)
    subprocess.run(["tar", "-x"], cwd=tree, input=archive.stdout, check=True)


def todays_options() -> list[str]:
    """The engines' compiler and Boost."""
    cached = re.findall(r"^(CMAKE_CXX_COMPILER|Boost_DIR):\w+=(.+)$", (dev / "CMakeCache.txt").read_text(), re.M)
    return [f"-DPERDURE={root}", f"-DENGINES={dev / 'tests/released/engines.cmake'}", "-DCMAKE_CXX_STANDARD=23",
            *(f"-D{name}={value}" for name, value in cached)]


def configure(source: pathlib.Path, directory: pathlib.Path, *options: str) -> None:
    settings = {
        "CMAKE_EXE_LINKER_FLAGS": "-fuse-ld=mold",  # GNU's linker takes seconds for each program.
        "CMAKE_BUILD_TYPE": "Release",
        "CMAKE_CXX_FLAGS_RELEASE": "-O0 -DBOOST_ASIO_NO_DEPRECATED -DBOOST_ASIO_DISABLE_BOOST_DATE_TIME",  # Asio parses faster so.
        "CMAKE_CXX_EXTENSIONS": "OFF",
        "CMAKE_CXX_SCAN_FOR_MODULES": "OFF",
        "CMAKE_CXX_COMPILER_LAUNCHER": f"env;CCACHE_BASEDIR={root};CCACHE_DEPEND=1;ccache",
    }
    definitions = [f"-D{name}={value}" for name, value in settings.items()]
    done = subprocess.run(["cmake", "-S", source, "-B", directory, "-G", "Ninja", *definitions, *options],
                          capture_output=True, text=True)
    if done.returncode:
        sys.exit(f"{source} cannot be configured:\n{done.stdout}{done.stderr}")


def build(directory: pathlib.Path, targets: list[str], jobs: int) -> str:
    """Returns the first errors, or nothing."""
    log = directory / "build.log"
    with log.open("w") as output:
        done = subprocess.run(["cmake", "--build", directory, "--target", *targets, "--", "-k0", f"-j{jobs}"],
                              stdout=output, stderr=subprocess.STDOUT)
    errors = re.findall(r"^(?:FAILED: |.*\berror: ).*\n", log.read_text(), re.M)
    return f"does not compile; see {log}\n" + "".join(f"    {line}" for line in errors[:20]) if done.returncode else ""


def concurrent_builds() -> int:
    memory = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES")
    processors = int(os.environ.get("CMAKE_BUILD_PARALLEL_LEVEL") or len(os.sched_getaffinity(0)))
    return max(1, min(processors, memory // compiler_bytes))


def build_data(directory: pathlib.Path, names: list[str], *options: str) -> pathlib.Path:
    configure(data_sources, directory, f"-DPROGRAMS={';'.join(names)}", *options)
    if errors := build(directory, ["data"], 1):  # Both builds may run concurrently.
        sys.exit(f"{data_sources} {errors}")
    return directory / "data"


def build_released_data(commit: str, names: list[str]) -> pathlib.Path:
    """One source file compiles fastest from headers alone, and with Clang."""
    extract(commit, work / "release", "CMakeLists.txt", "cmake", "include")
    return build_data(work / "data-by-release", names, f"-DPERDURE={work / 'release'}",
                      "-DCMAKE_CXX_COMPILER=clang++-22", "-DCMAKE_CXX_STANDARD=20")


def build_todays_data() -> pathlib.Path:
    return build_data(work / "data-by-today", list(programs), *todays_options())


def commands_of(name: str, action: str, builds: list[pathlib.Path], data: pathlib.Path, host: str) -> list[list[str | pathlib.Path]]:
    """A process of each build, or only of the first if the program has no members."""
    if not name.endswith("_members"):
        return [[builds[0], name, action, data]]
    return [[program, name, action, data, str(member), host] for member, program in enumerate(builds, 1)]


def run_together(commands: list[list[str | pathlib.Path]]) -> str:
    """Ends all when one of them fails: the others would wait for it."""
    end = time.monotonic() + 300
    with contextlib.ExitStack() as stack:
        processes = []
        for command in commands:
            said = stack.enter_context(tempfile.TemporaryFile("w+"))
            processes.append((command, said, subprocess.Popen(command, stderr=said)))
            stack.callback(processes[-1][2].wait)
            stack.callback(processes[-1][2].kill)
        while any(p.poll() is None for _, _, p in processes):
            if time.monotonic() > end or any(p.poll() for _, _, p in processes):
                break
            time.sleep(0.01)
        for command, said, process in processes:
            if status := process.poll():
                said.seek(0)
                return f"fails: {' '.join(map(str, command))}\n    {said.read().strip() or status}\n"
        if time.monotonic() > end:
            return "".join(f"still runs after 5 minutes: {' '.join(map(str, c))}\n" for c, _, p in processes if p.poll() is None)
    return ""


def numbers_of(version: str) -> list[int]:
    return [int(number) for number in version.split(".")]


def last_writer_of(name: str) -> str | None:
    """The last release that can write a program's data, if today's build cannot."""
    until = re.search(r"^// Until ([\d.]+)\.$", programs[name], re.M)
    return until[1] if until else None


def archive_of(version: str) -> pathlib.Path:
    return root / "tests/data/released" / version / "formats.tar.xz"


@contextlib.contextmanager
def stored_host(version: str) -> Iterator[str]:
    """A stored group knows its members' addresses, so each release has a fixed one. Concurrent checks take turns at it."""
    major, minor, patch = numbers_of(version)
    host = f"127.{100 + major}.{minor}.{patch + 1}"
    with (pathlib.Path(tempfile.gettempdir()) / f"perdure-{host}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield host


def writers_in(version: str) -> list[str]:
    return [name for name in programs if numbers_of(version) <= numbers_of(last_writer_of(name) or version)]


def store(version: str, released: pathlib.Path) -> None:
    names = [name for name in writers_in(version) if not name.startswith("rolling_") and "\n// Stores nothing." not in programs[name]]
    with tempfile.TemporaryDirectory() as data, stored_host(version) as host:  # Some files name their own directory.
        for name in names:
            if wrong := run_together(commands_of(name, "write", [released] * 3, pathlib.Path(data) / name, host)):
                sys.exit(wrong)
        subprocess.run(["cp", "-a", "--sparse=always", data, work / "sparse"], check=True)  # Most of a segment is zeros.
    archive_of(version).parent.mkdir(exist_ok=True)
    subprocess.run(["tar", "-cJf", archive_of(version), "--sparse", "--sort=name", "--owner=0", "--group=0",
                    "--exclude=LOG",  # RocksDB's diagnostics describe this machine.
                    "-C", work / "sparse", "."], check=True)


def unpack(version: str) -> list[str]:
    """Returns the programs that have data in the release's archive."""
    if not archive_of(version).exists():
        sys.exit(f"{archive_of(version)} is missing; tests/released.sh --store writes it")
    data = work / "stored" / version
    data.mkdir(parents=True)
    subprocess.run(["tar", "-xf", archive_of(version), "-C", data], check=True)
    return sorted(directory.name for directory in data.iterdir())


def check_stored(version: str, names: list[str], today: pathlib.Path) -> Results:
    results = {}
    with stored_host(version) as host:
        for name in names:
            data = work / "stored" / version / name
            age = int(time.time() - max(file.stat().st_mtime for file in data.rglob("*"))) - 1
            commands = commands_of(name, "read", [today] * 3, data, host)
            results[f"stored/{version}/{name}"] = run_together([["env", f"DATA_AGE={age}", *command] for command in commands])
    return show(results)


def own_host() -> str:
    """A loopback address whose ports are free for this thread."""
    thread = threading.get_native_id()
    return f"127.{thread >> 16 & 255}.{thread >> 8 & 255}.{thread & 255}"


def exchange(name: str, writer: pathlib.Path, reader: pathlib.Path, data: pathlib.Path) -> str:
    """What goes wrong when one build of a program writes, and the other one reads."""
    other = writer if name == "sharded_members" else reader  # The first nodes of a cluster need the same release.
    return (run_together(commands_of(name, "write", [writer, other, other], data, own_host()))
            or run_together(commands_of(name, "read", [reader, writer, writer], data, own_host())))


def check_upgrades(names: list[str], released: pathlib.Path, today: pathlib.Path) -> Results:
    def run(name: str) -> str:
        if name.startswith("rolling_"):
            upgrade = rolling_backup.upgrade if name == "rolling_backup" else rolling_upgrade.upgrade
            return upgrade(name, released, today, work / "upgrade" / name, own_host())
        return exchange(name, released, today, work / "upgrade" / name) or exchange(name, today, released, work / "back" / name)

    with concurrent.futures.ThreadPoolExecutor(4) as pool:  # The programs mostly wait.
        return show(dict(zip((f"upgrade/{name}" for name in names), pool.map(run, names), strict=True)))


def start_data_checks(commit: str, stored: dict[str, list[str]], upgraded: list[str],
                      waiters: concurrent.futures.Executor) -> list[concurrent.futures.Future[Results]]:
    """Returns once the programs are built. The checks mostly wait for elections, so they run concurrently, and beside the compilers."""
    if not upgraded and not any(stored.values()):
        return []
    with concurrent.futures.ThreadPoolExecutor(concurrent_builds()) as builders:
        today = builders.submit(build_todays_data)
        released = builders.submit(build_released_data, commit, upgraded) if upgraded else None
        checks = [waiters.submit(check_stored, version, names, today.result()) for version, names in stored.items()]
        if released:
            checks.append(waiters.submit(check_upgrades, upgraded, released.result(), today.result()))
    return checks


def executables_of_tests(directory: pathlib.Path) -> dict[str, set[str]]:
    """The programs of a build that each test runs, or passes to a script. ctest does not list them before they exist."""
    found = {}
    for file in directory.rglob("CTestTestfile.cmake"):
        for name, command in re.findall(r'^add_test\((?:\[=\[|")?(.+?)(?:\]=\]|")? (".*)\)$', file.read_text(), re.M):
            paths = re.findall(rf"{re.escape(str(directory))}/([\w./-]+)", command)
            found[name] = {path for path in paths if not (directory / path).exists()}
    return found


def build_all_examples(tree: pathlib.Path, directory: pathlib.Path) -> str:
    """An example's CMake file leaves it out silently if a library is missing."""
    compiled = {pathlib.Path(entry["file"]) for entry in json.loads((directory / "compile_commands.json").read_text())}
    missing = "".join(f"nothing builds {source}\n" for source in sorted(set(tree.glob("examples/**/*.cpp")) - compiled))
    return missing + build(directory, ["all"], concurrent_builds())


def run_examples(directory: pathlib.Path, names: list[str]) -> Results:
    # They are not optimised, and may run beside others. Some assume that a pause of 500 ms ends before one of a second. A busy
    # machine breaks that, and released programs cannot be corrected, so each has two tries.
    for file in directory.rglob("CTestTestfile.cmake"):
        file.write_text(re.sub(r'TIMEOUT "(\d+)"', lambda limit: f'TIMEOUT "{10 * int(limit[1])}"', file.read_text()))
    report = directory / "results.xml"
    subprocess.run(["ctest", "--test-dir", directory, "-j", "2", "--repeat", "until-pass:2", "--output-junit", report,
                    "-R", "^(" + "|".join(map(re.escape, names)) + ")$"], stdout=subprocess.DEVNULL)
    results = dict.fromkeys(names, "did not run\n")
    for test in xml.etree.ElementTree.parse(report).getroot().iter("testcase"):
        output = (test.findtext("system-out") or "").strip().split("\n")
        results[test.get("name", "")] = "" if test.get("status") == "run" else (
            "fails\n" + "".join(f"    {line}\n" for line in output[-25:]))
    return results


def check_examples(commit: str, wanted: re.Pattern[str]) -> Results:
    tree, directory = work / "examples", work / "examples-built"
    extract(commit, tree, "examples", "LICENSE")
    shutil.copy(root / "tests/released/examples/CMakeLists.txt", tree)
    configure(tree, directory, *todays_options())
    results = show({"example/all": build_all_examples(tree, directory)}) if wanted.search("example/all") else {}

    without_servers = subprocess.run(["ctest", "--test-dir", directory, "--show-only=json-v1", "-R", "^example/",
                                      "--label-exclude", "services"], stdout=subprocess.PIPE, check=True)
    names = [test["name"] for test in json.loads(without_servers.stdout)["tests"] if wanted.search(test["name"])]
    needed = executables_of_tests(directory)
    targets = sorted({path for name in names for path in needed[name]})
    errors = build(directory, targets, concurrent_builds()) if targets else ""
    broken = {name: errors for name in names if errors and not all((directory / path).exists() for path in needed[name])}
    runnable = [name for name in names if name not in broken]
    return results | show(broken | (run_examples(directory, runnable) if runnable else {}))


def show(results: Results) -> Results:
    lines = []  # Several threads show results, so each prints all of its own at once.
    for name, wrong in results.items():
        lines.append(f"{name:<50} {wrong.strip() or 'passes'}\n")
        if wrong:
            lines.append(f"    again: tests/released.sh --filter '^{name}$'\n")
    print("".join(lines), end="", flush=True)
    return results


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--commit", required=True, help="of the last release")
    parser.add_argument("--versions", nargs="+", required=True, help="of all releases, oldest first")
    parser.add_argument("--filter", type=re.compile, default="")
    parser.add_argument("--store", action="store_true")
    asked = parser.parse_args()

    shutil.rmtree(work, ignore_errors=True)
    if asked.store:
        if archive_of(asked.versions[-1]).exists():
            sys.exit(f"{archive_of(asked.versions[-1])} exists, and stored data never changes")
        store(asked.versions[-1], build_released_data(asked.commit, writers_in(asked.versions[-1])))
        return

    stored = {version: [name for name in unpack(version) if asked.filter.search(f"stored/{version}/{name}")]
              for version in asked.versions}
    upgraded = [name for name in programs if not last_writer_of(name) and asked.filter.search(f"upgrade/{name}")]
    os.environ["PATH"] = f"{dev / 'tools'}:{os.environ['PATH']}"  # second_directory.cpp runs perdure-inspect.
    with concurrent.futures.ThreadPoolExecutor(len(stored) + 1) as waiters:
        checks = start_data_checks(asked.commit, stored, upgraded, waiters)
        results = check_examples(asked.commit, asked.filter)
        for check in checks:
            results |= check.result()
    if not results:
        print(f"no check matches '{asked.filter.pattern}'", file=sys.stderr)
        sys.exit(2)
    print(f"{list(results.values()).count('')} of {len(results)} checks pass")
    sys.exit(any(results.values()))


if __name__ == "__main__":
    main()
