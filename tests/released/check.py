#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Checks released commits against today's headers; tests/released.sh calls it and says what it is for.

Programs: the commit's examples and public tests, built by its own CMake files. A test is public if neither it nor a header
beside it includes a detail/ header, or names a namespace detail or private members; single cases that do are left out. Those that
are the same in the checkout are run by its own tests, and here only if --filter names them.
Corrected: corrected.txt lists every test that is edited or left out.
Includes: each public header still brings the headers of Asio that it brought in the commit.
Tools: the commit's tests of its tools, run on today's tools, so that flags and output stay.
Data: each program of tests/released/data, built against the commit's headers, writes; built against today's, it reads. The other
way round too, for those who go back a version: formats stay as the released commit wrote them. Programs named *_members run as three
processes of both builds, which work together, and rolling_upgrade.py changes the builds of a running group. A program whose line "Since"
names a later release is left out.
Stored: tests/data/released/VERSION/formats.tar.xz has what these programs wrote with the release alone. Today's build reads it.

Every run builds in empty directories. Only the compiler cache carries work from one commit, and from one run, to the next.
"""

import argparse
import concurrent.futures
import contextlib
import dataclasses
import fcntl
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
from collections.abc import Callable, Iterable, Iterator

import includes
import rolling_upgrade

root = pathlib.Path(__file__).resolve().parents[2]
data_sources = root / "tests/released/data"
corrected_list = root / "tests/released/corrected.txt"
quick = r"^includes$|^corrected$|^data/|^stored/|^example/1_tutorial/|/golden$"
compiler_bytes = 4 << 30  # of memory, for the data programs of one release
Results = dict[str, str]  # of a program: what is wrong, or nothing
# Cases of corrected.txt that run with a small edit, by their names: a regular expression, and its replacement.
edits = {
    **dict.fromkeys(("backup: what lies before it is not given in its place",
                     "backup: damage fails a restore only if it needs the object",
                     "backup: a newer format fails a restore, unlike a damaged version",
                     "backup: damage does not make a restore read objects again",
                     "backup: a read error fails a restore or leaves its state the same"),
                    (r"\bmachine (\w+)\(.*\);", r"\g<0> \1.backup_.keep_for = 0s;")),
    "backup: an interval costs two writes, and failed deletions are repeated": (r"calls == calls\)", "calls <= calls + 2)"),
    "the table of faults and results is that of the page":
        (r"CHECK\(page\.find", r'if (fault != "all segments gone" || page.find("losses, loss not told") == page.npos) \g<0>'),
    "workflow: all come to their end whatever befalls the machines":
        (r"seed <= last\b.*; \+\+seed", "seed <= last || (!only && repeated == 0 && seed <= 50 * last); ++seed"),
    "transaction: G5 to G7 and G13 who was away learns of the commit, however late":
        (r"city\.machines\.run_for\(1000h\);", "city.there.answers_questions = false; city.machines.run_for(1h);"),
    "durable: a record that is no command fails the opening, which says which and why":
        (r' == ("record 1 of the log is a command of a newer program")', r".starts_with(\1)"),
    "life cycle: every class survives an interruption at every step":
        (r"DYNAMIC_SECTION", r'if (name != "replicated_transactions" || how != interruption::disk_fails) \g<0>'),
    "replica: what implementations get wrong is found":
        (r"CHECK\(violation_of\(\[&\] \{ w\.scenario\(w\.mistake\);", r"if (w.mistake != planted::reused_ballot) \g<0>"),
}


@dataclasses.dataclass(frozen=True)
class Check:
    commit: str
    version: str
    expression: str  # chooses programs by their names
    named: bool  # The user has given the expression.
    quick: bool
    only_stored: bool

    @property
    def work(self) -> pathlib.Path:
        return root / "build/released" / self.version

    @property
    def archive(self) -> pathlib.Path:
        return root / "tests/data/released" / self.version / "formats.tar.xz"

    @property
    def is_header_only(self) -> bool:
        """The first release had no perdure::compiled, so its programs may count on what the engines include."""
        return numbers_of(self.version) < [0, 2]

    def asks_for(self, name: str) -> bool:
        return bool(re.search(self.expression, name)) and (name.startswith("stored/") or not self.only_stored)


def extract(commit: str, tree: pathlib.Path, *paths: str) -> None:
    tree.mkdir(parents=True)
    archive = subprocess.run(["git", "archive", commit, *paths], cwd=root, stdout=subprocess.PIPE, check=True)
    subprocess.run(["tar", "-x"], cwd=tree, input=archive.stdout, check=True)


def configure(check: Check, source: pathlib.Path, build: pathlib.Path, *options: str) -> None:
    """All builds have the same flags, and paths relative to their commit's directory, so that they share the compiler cache."""
    flags = ["-O0" if check.quick else "-Og -DXXH_NO_INLINE_HINTS=1",  # Searches are slow without optimisation.
             "-DBOOST_ASIO_NO_DEPRECATED -DBOOST_ASIO_DISABLE_BOOST_DATE_TIME"]  # Asio parses faster without these parts.
    settings = {
        "CMAKE_EXE_LINKER_FLAGS": "-fuse-ld=mold",  # GNU's linker takes seconds for each program.
        "CMAKE_BUILD_TYPE": "Release",
        "CMAKE_CXX_FLAGS_RELEASE": " ".join(flags),
        "CMAKE_CXX_STANDARD": "20",
        "CMAKE_CXX_EXTENSIONS": "OFF",
        "CMAKE_CXX_SCAN_FOR_MODULES": "OFF",
        "CMAKE_CXX_COMPILER_LAUNCHER": f"env;CCACHE_BASEDIR={check.work};CCACHE_DEPEND=1;ccache",
    }
    if check.quick:
        settings["CMAKE_CXX_COMPILER"] = "clang++-16"  # It needs a third less time than GCC, and all releases support it.
    definitions = [f"-D{name}={value}" for name, value in settings.items()]
    done = subprocess.run(["cmake", "-S", source, "-B", build, "-G", "Ninja", *definitions, *options], capture_output=True, text=True)
    if done.returncode:
        sys.exit(f"{source} cannot be configured:\n{done.stdout}{done.stderr}")


def errors_of(log: str) -> Results:
    """The first errors of each target that did not compile or link."""
    found: Results = {}
    target = ""
    for line in log.split("\n"):
        if failed := re.match(r"FAILED: (?:.*CMakeFiles/([^/]+)\.dir/|(?:.*/)?([^/ ]+))", line):
            target = failed[1] or failed[2]
            found.setdefault(target, "")
        elif re.match(r"\[\d+/\d+\]", line):
            target = ""
        elif target and re.search(r"\berror: |undefined reference", line) and found[target].count("\n") < 3:
            found[target] += f"    {line}\n"
    return found


def build(directory: pathlib.Path, executables: set[str], jobs: int) -> Results:
    """What went wrong for those that do not build."""
    if not executables:  # CMake would build all.
        return {}
    done = subprocess.run(["cmake", "--build", directory, "--target", *sorted(executables), "--", "-k0", f"-j{jobs}"],
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    (directory / "build.log").write_text(done.stdout)
    errors = errors_of(done.stdout)
    return {e: errors.get(pathlib.Path(e).name, "") or f"    see {directory / 'build.log'}\n"
            for e in executables if not (directory / e).exists()}


def beside(source: pathlib.Path, tests: pathlib.Path) -> set[pathlib.Path]:
    """A test's source, and the headers of the tests that it includes, with theirs."""
    found: set[pathlib.Path] = set()
    todo = [source]
    while todo:
        file = todo.pop()
        if file.exists() and file not in found:
            found.add(file)
            todo += [tests / name for name in re.findall(r'#include "([^"]+)"', file.read_text())]
    return found


def is_public(source: pathlib.Path, tests: pathlib.Path) -> bool:
    private = r"#include <perdure/(\w+/)?detail/|\bdetail::|using namespace detail;|names its private members"
    unused = {tests / "standby/planted.hpp"} if source == tests / "standby/backup.cpp" else set()  # Its fixture only includes it.
    return not any(re.search(private, file.read_text()) for file in beside(source, tests) - unused)


def sources_of(name: str, tree: pathlib.Path) -> set[pathlib.Path]:
    """The files that say what a test of the commit does."""
    if name.startswith("example/"):
        of_its_own = set(tree.glob(f"examples/{name.removeprefix('example/')}.*")) if name.count("/") == 2 else set()
        # Releases had a CMake file beside each example. Its removal does not change the program.
        return {file for file in of_its_own if file.suffix != ".cmake"} or {tree / "examples"}
    return beside(tree / "tests" / f"{name}.cpp", tree / "tests") | {tree / "tests/data"}


def is_as_it_was(commit: str, tree: pathlib.Path, files: Iterable[pathlib.Path]) -> bool:
    """Whether files of the commit are the same in the checkout, whose own tests run them then. Added files do not count."""
    paths = [file.relative_to(tree) for file in files]
    return subprocess.run(["git", "diff", "--quiet", "--no-renames", "--diff-filter=a", commit, "--", *paths], cwd=root).returncode == 0


def corrected(version: str) -> list[tuple[str, str]]:
    """The entries for a release: pairs of a test program and a case, or of an example and a release."""
    sections = re.findall(r"^\[up to ([\d.]+)\]$(.*?)(?=^\[|\Z)", corrected_list.read_text(), re.M | re.S)
    return [entry for last, lines in sections if numbers_of(version) <= numbers_of(last)
            for entry in re.findall(r"^([\w/]+): (.+) -- .+$", lines, re.M)]


def listed_as_private() -> set[str]:
    lines = re.findall(r"^([\w/]+): (.+)$", corrected_list.read_text().partition("\n[private]\n")[2], re.M)
    return {f"{folder}/{name}" for folder, names in lines for name in names.split()}


def test_sources(tests: pathlib.Path) -> dict[str, pathlib.Path]:
    return {source.relative_to(tests).with_suffix("").as_posix(): source
            for source in sorted([*tests.glob("*/*.cpp"), *tests.glob("replicated/*/*.cpp")]) if source.parent.name != "support"}


def leave_out_cases(tests: pathlib.Path, version: str) -> None:
    """Takes away cases that name what is private. Those of corrected.txt get their edit, or are taken away if they have none."""
    entries = corrected(version)
    for program, source in test_sources(tests).items():
        names = [name for of, name in entries if of == program]

        def kept(case: re.Match[str]) -> str:
            joined = re.sub(r'"\s*\n\s*"', "", case[0])
            listed = next((name for name in names if f'"{name}"' in joined), "")
            if "detail::" in joined or (listed and listed not in edits):
                return "\n" * case[0].count("\n")
            return re.sub(*edits[listed], case[0]) if listed else case[0]

        text = source.read_text()
        public = re.sub(r"^\w*TEST_CASE\(.*?^}\n", kept, text, flags=re.M | re.S)
        if public != text:
            source.write_text(public if "TEST_CASE(" in public else text)


def check_corrected(check: Check) -> Results:
    if not check.asks_for("corrected"):
        return {}
    tree = check.work / "corrected"
    extract(check.commit, tree, "tests/*.[ch]pp")
    private = {name for name, source in test_sources(tree / "tests").items()
               if "TEST_CASE(" in source.read_text() and not is_public(source, tree / "tests")}
    missing = [f"the private test {name}" for name in private - listed_as_private()]
    missing += [f"the edited case '{name}'" for name in edits.keys() - {case for _, case in corrected("0")}]
    lines = "".join(f"    corrected.txt lacks {entry}\n" for entry in sorted(missing))
    return {"corrected": lines and f"fails\n{lines}"}


def check_programs(check: Check) -> Results:
    tree = programs_tree(check, check.work / "programs")
    tests = tree / "tests"

    def is_asked(name: str) -> bool:
        if (name, check.version) in corrected(check.version):
            return False
        return check.asks_for(name) and (check.named or not is_as_it_was(check.commit, tree, sources_of(name, tree)))

    # Several tests are one program, which need not compile what is not run. Files without cases support the others, so they stay.
    sources = test_sources(tests)
    wanted = {name for name, source in sources.items() if is_public(source, tests) and is_asked(name)}
    for name in sources.keys() - wanted:
        if "TEST_CASE(" in sources[name].read_text():
            sources[name].write_text("")
    follow_moved_headers(tests)
    # The programs of the quick run work with the compiled engines too, and build faster with them.
    return run_tests(check, tree, lambda name: name in wanted or name.startswith("example/") and is_asked(name),
                     f"-DHEADER_ONLY={check.is_header_only and not check.quick}",
                     f"-DPERDURE_BUILD_TOOLS={numbers_of(check.version) >= [0, 5]}")  # Examples call perdure-ctl since then.


def check_includes(check: Check) -> Results:
    if not check.asks_for("includes"):
        return {}
    extract(check.commit, check.work / "includes", "include")
    lost = "".join(f"    {line}\n" for compiled in sorted({False, not check.is_header_only})
                   for line in includes.lost(check.work / "includes/include", root / "include", compiled))
    return {"includes": lost and f"fails\n{lost}"}


def check_tools(check: Check) -> Results:
    def name_of(test: str) -> str:
        return re.sub(r"^(example/)?tools/", "tool/", test)

    def is_asked(test: str) -> bool:
        return bool(re.match(r"tool/(inspect|watch|availability|ctl)", name_of(test))) and check.asks_for(name_of(test))

    if check.expression == quick:
        return {}
    tree = programs_tree(check, check.work / "tools")
    follow_moved_headers(tree / "tests")
    results = run_tests(check, tree, is_asked, "-DPERDURE_BUILD_TOOLS=ON", f"-DHEADER_ONLY={check.is_header_only}")
    return {name_of(test): wrong for test, wrong in results.items()}


def follow_moved_headers(tests: pathlib.Path) -> None:
    """Private headers may move. A few tests include one only to forge their input, and can still run."""
    today = root / "include"

    def place_of(include: re.Match[str]) -> str:
        if (today / include[0]).exists():
            return include[0]
        found = list(today.glob(f"perdure/**/detail/**/{include[1]}"))
        return found[0].relative_to(today).as_posix() if len(found) == 1 else include[0]

    for file in tests.rglob("*.[ch]pp"):
        file.write_text(re.sub(r"(?<=#include <)perdure/[\w/]*detail/(?:\w+/)*(\w+\.hpp)", place_of, file.read_text()))


def programs_tree(check: Check, tree: pathlib.Path) -> pathlib.Path:
    """The commit's programs, as a project that uses today's perdure."""
    extract(check.commit, tree, ":!include", ":!cmake")
    shutil.copy(root / "tests/released/programs/CMakeLists.txt", tree)
    for folder in ("headers", "packages"):  # These test the commit's own headers and package.
        shutil.rmtree(tree / "tests" / folder)
    leave_out_cases(tree / "tests", check.version)
    if (inspect := tree / "tests/tools/inspect.cpp").exists():  # It forges a snapshot's header, and ignores the length that this states.
        stated = ('[] { std::uint32_t size = 0; std::ifstream(root / "newer-store/snapshot-00000000000000000003.snap")'
                  ".seekg(12).read(reinterpret_cast<char*>(&size), 4); return size; }()")
        inspect.write_text(inspect.read_text().replace("perdure::snapshot_format::header_size, 8, 9", stated + ", 8, 9"))
    return tree


def executables_of_tests(directory: pathlib.Path) -> dict[str, set[str]]:
    """The programs of a build that each test runs, or passes to a script. ctest does not list them before they exist."""
    found = {}
    for file in directory.rglob("CTestTestfile.cmake"):
        for name, command in re.findall(r'^add_test\((?:\[=\[|")?(.+?)(?:\]=\]|")? (".*)\)$', file.read_text(), re.M):
            paths = re.findall(rf"{re.escape(str(directory))}/([\w./-]+)", command)
            found[name] = {path for path in paths if not (directory / path).exists()}
    return found


def run_tests(check: Check, tree: pathlib.Path, wanted: Callable[[str], bool], *options: str) -> Results:
    directory = tree.with_name(f"{tree.name}-built")
    configure(check, tree, directory, f"-DPERDURE={root}", *options)
    needed = executables_of_tests(directory)
    names = sorted(filter(wanted, needed))
    if not names:
        return {}
    broken = build(directory, {e for name in names for e in needed[name]}, concurrent_builds())
    results = {n: "does not compile\n" + "".join(broken[e] for e in needed[n] if e in broken)
               for n in names if any(e in broken for e in needed[n])}

    # They may run beside others, for longer than their own build allows. Some assume that a pause of 500 ms ends before one of a
    # second. A busy machine breaks that, and released programs cannot be corrected, so each test has two tries.
    for file in directory.rglob("CTestTestfile.cmake"):
        file.write_text(re.sub(r'TIMEOUT "(\d+)"', lambda limit: f'TIMEOUT "{10 * int(limit[1])}"', file.read_text()))
    runnable = [n for n in names if n not in results]
    report = directory / "results.xml"
    if runnable:
        subprocess.run(["ctest", "--test-dir", directory, "-j", "2", "--repeat", "until-pass:2", "--output-junit", report,
                        "-R", "^(" + "|".join(map(re.escape, runnable)) + ")$"], stdout=subprocess.DEVNULL)
        for test in xml.etree.ElementTree.parse(report).getroot().iter("testcase"):
            output = (test.findtext("system-out") or "").strip().split("\n")
            results[test.get("name", "")] = "" if test.get("status") == "run" else (
                "fails\n" + "".join(f"    {line}\n" for line in output[-25:]))
    return {name: results.get(name, "did not run\n") for name in names}


def first_release_of(program: pathlib.Path) -> str:
    since = re.search(r"^// Since ([\d.]+)\.$", program.read_text(), re.M)
    if not since:
        sys.exit(f"{program} needs a line such as '// Since 0.1.0.', with the first release that can run it")
    return since[1]


def numbers_of(version: str) -> list[int]:
    return [int(number) for number in version.split(".")]


def data_programs(version: str | None = None) -> list[str]:
    """The programs that a release can run, or all."""
    return [p.stem for p in sorted(data_sources.glob("*.cpp"))
            if p.stem != "main" and (version is None or numbers_of(first_release_of(p)) <= numbers_of(version))]


def asked_data(check: Check) -> list[str]:
    return [name for name in data_programs(check.version) if check.asks_for(f"data/{name}")]


def stored_programs(check: Check) -> list[str]:
    return [name for name in data_programs(check.version)
            if name not in rolling_upgrade.STEPS and "\n// Stores nothing." not in (data_sources / f"{name}.cpp").read_text()]


def asked_stored(check: Check) -> list[str]:
    return [name for name in stored_programs(check) if check.asks_for(f"stored/{name}")]


def build_released_data(check: Check) -> pathlib.Path:
    """One source file compiles fastest from headers alone. It occupies one processor, so several releases build concurrently."""
    released, directory = check.work / "released", check.work / "data-by-released"
    extract(check.commit, released, "CMakeLists.txt", "cmake", "include")
    configure(check, data_sources, directory,
              f"-DPERDURE={released}", f"-DPROGRAMS={';'.join(data_programs(check.version))}", "-DHEADER_ONLY=ON")
    return data_program_in(directory)


def build_todays_data(check: Check) -> pathlib.Path:
    """Today's engines are compiled anyway, for the released programs."""
    directory = check.work / "data-by-today"
    configure(check, data_sources, directory, f"-DPERDURE={root}", f"-DPROGRAMS={';'.join(data_programs())}")
    return data_program_in(directory)


def data_program_in(directory: pathlib.Path) -> pathlib.Path:
    if broken := build(directory, {"data"}, 1):  # Several of these builds run concurrently.
        sys.exit(f"the data programs do not compile in {directory}\n{broken['data']}")
    return directory / "data"


@contextlib.contextmanager
def stored_host(check: Check) -> Iterator[str]:
    """A stored group knows its members' addresses, so each release has a fixed one. Concurrent checks take turns at it."""
    major, minor, patch = numbers_of(check.version)
    host = f"127.{100 + major}.{minor}.{patch + 1}"
    with (pathlib.Path(tempfile.gettempdir()) / f"perdure-{host}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield host


def store(check: Check) -> None:
    program, data = build_released_data(check), check.work / "to-store"
    with stored_host(check) as host:
        for name in stored_programs(check):
            if wrong := run_together(commands_of(name, "write", [program] * 3, data / name, host)):
                sys.exit(wrong)
    check.archive.parent.mkdir(exist_ok=True)
    sparse = check.work / "sparse"  # Most of a segment is zeros.
    subprocess.run(["cp", "-a", "--sparse=always", data, sparse], check=True)
    subprocess.run(["tar", "-cJf", check.archive, "--sparse", "--sort=name", "--owner=0", "--group=0",
                    "--exclude=LOG",  # RocksDB's diagnostics describe this machine.
                    "-C", sparse, "."], check=True)


def check_stored(check: Check, today: pathlib.Path) -> Results:
    if not check.archive.exists():
        return {"stored/.*": f"fails\n    {check.archive} is missing; tests/released.sh --store writes it\n"}
    data = check.work / "stored"
    data.mkdir(parents=True)
    subprocess.run(["tar", "-xf", check.archive, "-C", data], check=True)
    results = {}
    with stored_host(check) as host:
        for name in asked_stored(check):
            if not (data / name).exists():
                results[f"stored/{name}"] = f"fails\n    {check.archive} lacks the data of this program\n"
                continue
            age = int(time.time() - max(file.stat().st_mtime for file in (data / name).rglob("*"))) - 1
            commands = commands_of(name, "read", [today] * 3, data / name, host)
            results[f"stored/{name}"] = run_together([["env", f"DATA_AGE={age}", *command] for command in commands])
    return results


def check_data(check: Check, old: pathlib.Path, new: pathlib.Path) -> Results:
    def run(name: str) -> str:
        if name in rolling_upgrade.STEPS:
            return rolling_upgrade.upgrade(name, old, new, check.work / "data" / name, own_host(),
                                           has_stamps=numbers_of(check.version) >= [0, 6])
        return exchange(name, old, new, check.work / "data" / name) or exchange(name, new, old, check.work / "data-back" / name)

    with concurrent.futures.ThreadPoolExecutor(4) as pool:  # The programs mostly wait.
        runs = {f"data/{name}": pool.submit(run, name) for name in asked_data(check)}
    return {name: done.result() for name, done in runs.items()}


def own_host() -> str:
    """A loopback address whose ports are free for this thread."""
    thread = threading.get_native_id()
    return f"127.{thread >> 16 & 255}.{thread >> 8 & 255}.{thread & 255}"


def exchange(name: str, writer: pathlib.Path, reader: pathlib.Path, data: pathlib.Path) -> str:
    """What goes wrong when one build of a program writes, and the other one reads."""
    return (run_together(commands_of(name, "write", [writer, reader, reader], data, own_host()))
            or run_together(commands_of(name, "read", [reader, writer, writer], data, own_host())))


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


def show(check: Check, results: Results) -> Results:
    for name, wrong in results.items():
        print(f"{check.version}  {name:<42} {wrong.strip() or 'passes'}", flush=True)
        if wrong:
            print(f"    again: tests/released.sh {'--quick ' * check.quick}--filter '^{name}$'", flush=True)
    return results


def concurrent_builds() -> int:
    memory = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES")
    processors = int(os.environ.get("CMAKE_BUILD_PARALLEL_LEVEL") or len(os.sched_getaffinity(0)))
    return max(1, min(processors, memory // compiler_bytes))


def check_formats(checks: list[Check]) -> dict[Check, Results]:
    """Stored groups mostly wait for elections, so they run concurrently, and beside the compilers."""
    live, stored = [c for c in checks if asked_data(c)], [c for c in checks if asked_stored(c)]
    if not live and not stored:
        return {}
    with (concurrent.futures.ThreadPoolExecutor(concurrent_builds()) as builders,
          concurrent.futures.ThreadPoolExecutor(len(checks)) as readers):
        today = builders.submit(build_todays_data, checks[-1])
        released = {check: builders.submit(build_released_data, check) for check in reversed(live)}  # The newest takes longest.
        read = {check: readers.submit(check_stored, check, today.result()) for check in stored}
        exchanged = {check: show(check, check_data(check, released[check].result(), today.result())) for check in live}
    return {check: exchanged.get(check, {}) | show(check, read[check].result() if check in read else {}) for check in checks}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--release", nargs=2, action="append", default=[], metavar=("COMMIT", "VERSION"))
    parser.add_argument("--quick", action="store_true")
    parser.add_argument("--newest", action="store_true")
    parser.add_argument("--store", action="store_true")
    parser.add_argument("--filter", default="")
    asked = parser.parse_args()

    expression = asked.filter or (quick if asked.quick else "")
    checks = [Check(commit, version, expression, named=bool(asked.filter), quick=asked.quick,
                    only_stored=asked.newest and version != asked.release[-1][1]) for commit, version in asked.release]
    for check in checks:
        shutil.rmtree(check.work, ignore_errors=True)
        if asked.store and not check.archive.exists():
            store(check)
    formats = check_formats(checks)
    outcomes: list[str] = []
    for check in checks:
        results = formats.get(check, {})
        if not check.only_stored:
            for step in (check_corrected, check_includes, check_programs, check_tools):
                results |= show(check, step(check))
        print(f"{check.version}: {list(results.values()).count('')} of {len(results)} work with today's headers", flush=True)
        outcomes += results.values()
    if not outcomes:
        print(f"no released commit has anything that matches '{expression}'", file=sys.stderr)
        sys.exit(2)
    sys.exit(any(outcomes))


if __name__ == "__main__":
    main()
