#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Checks one released commit against today's headers; tests/released.sh calls it and says what it is for.

Programs: the commit's examples and public tests, built by its own CMake files. A test is public if neither it nor a header
beside it includes a detail/ header or names a namespace detail; single cases that do are left out. Those that are the same in the
checkout are run by its own tests, and here only if --filter names them.
Tools: the commit's tests of the tools in examples/tools, with today's sources of them, so that flags and output stay.
Data: each program of tests/released/data, built against the commit's headers, writes; built against today's, it reads. The other
way round too, for who goes back a version: formats stay as the released commit wrote them. Programs named *_members run as three
processes of both builds, which work together. A format that the commit did not have is left out.
"""

import argparse
import contextlib
import functools
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import time
import xml.etree.ElementTree
from collections.abc import Callable, Iterable

root = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(root / "tests/support"))
import programs as built_programs  # noqa: E402

quick = r"^data/|^example/1_tutorial/|/golden$"
Results = dict[str, str]  # of a program: what is wrong, or nothing


def extract(commit: str, tree: pathlib.Path, *, without_headers: bool) -> None:
    shutil.rmtree(tree, ignore_errors=True)
    tree.mkdir(parents=True)
    archive = subprocess.run(["git", "archive", commit], cwd=root, stdout=subprocess.PIPE, check=True)
    subprocess.run(["tar", "-x", *(["--exclude=include"] if without_headers else [])], cwd=tree, input=archive.stdout, check=True)


def configure(source: pathlib.Path, build: pathlib.Path, *options: str) -> None:
    command = ["cmake", "-S", str(source), "-B", str(build), "-G", "Ninja", "-DCMAKE_BUILD_TYPE=Release", "-DCMAKE_CXX_FLAGS_RELEASE=-O0"]
    done = subprocess.run([*command, *options], capture_output=True, text=True)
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


def build(directory: pathlib.Path, executables: set[str]) -> Results:
    """What went wrong for those that do not build. An executable of an earlier run proves nothing, so it goes first."""
    for executable in executables:
        (directory / executable).unlink(missing_ok=True)
    done = subprocess.run(["cmake", "--build", directory, "--target", *sorted(executables), "--", "-k", "0"],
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
    return not any(re.search(r"#include <perdure/(\w+/)?detail/|\bdetail::", file.read_text()) for file in beside(source, tests))


def sources_of(name: str, tree: pathlib.Path) -> set[pathlib.Path]:
    """The files that say what a test of the commit does."""
    if name.startswith("example/"):
        of_its_own = set(tree.glob(f"examples/{name.removeprefix('example/')}.*")) if name.count("/") == 2 else set()
        return of_its_own or {tree / "examples"}
    return beside(tree / "tests" / f"{name}.cpp", tree / "tests") | {tree / "tests/data"}


def is_as_it_was(commit: str, tree: pathlib.Path, files: Iterable[pathlib.Path]) -> bool:
    """Whether files of the commit are the same in the checkout, whose own tests run them then."""
    paths = [file.relative_to(tree) for file in files]
    return subprocess.run(["git", "diff", "--quiet", commit, "--", *paths], cwd=root).returncode == 0


def leave_out_cases(tests: pathlib.Path) -> None:
    """Takes away cases that name what is private, or that hold a result which was corrected since."""
    corrected = re.findall(r"^([\w/]+): (.+) -- .+$", (root / "tests/released/corrected.txt").read_text(), re.M)
    for source in tests.glob("*/*.cpp"):
        program = source.relative_to(tests).with_suffix("").as_posix()
        names = [f'"{name}"' for of, name in corrected if of == program]

        def kept(case: re.Match[str]) -> str:
            joined = re.sub(r'"\s*\n\s*"', "", case[0])
            left_out = "detail::" in joined or any(name in joined for name in names)
            return "\n" * case[0].count("\n") if left_out else case[0]

        text = source.read_text()
        public = re.sub(r"^\w*TEST_CASE\(.*?^}\n", kept, text, flags=re.M | re.S)
        if public != text:
            source.write_text(public if "TEST_CASE(" in public else text)


def check_programs(commit: str, work: pathlib.Path, expression: str, *, named: bool) -> Results:
    tree = programs_tree(commit, work / "programs")
    tests = tree / "tests"

    def is_asked(name: str) -> bool:
        return bool(re.search(expression, name)) and (named or not is_as_it_was(commit, tree, sources_of(name, tree)))

    # Several tests are one program, which need not compile what is not run. What supports them, such as main, stays.
    sources = {source.relative_to(tests).with_suffix("").as_posix(): source
               for source in tests.glob("*/*.cpp") if source.parent.name != "support"}
    wanted = {name for name, source in sources.items() if is_public(source, tests) and is_asked(name)}
    for name in sources.keys() - wanted:
        sources[name].write_text("")
    return run_tests(tree, lambda name: name in wanted or name.startswith("example/") and is_asked(name))


def check_tools(commit: str, work: pathlib.Path, expression: str, *, named: bool) -> Results:
    tree = programs_tree(commit, work / "tools")
    shutil.copytree(root / "tools", tree / "examples/tools", dirs_exist_ok=True,  # without tests and what they read
                    ignore=lambda _, names: [n for n in names if re.search(r"\.(cmake|txt|xml)$", n)])
    tools = "example/tools/"
    what_is_asked = (file for file in (tree / "examples/tools").rglob("*.*") if file.suffix not in (".cpp", ".hpp"))
    if not named and is_as_it_was(commit, tree, what_is_asked):
        return {}
    results = run_tests(tree, lambda name: name.startswith(tools) and bool(re.search(expression, name.replace(tools, "tool/"))))
    return {name.replace(tools, "tool/"): wrong for name, wrong in results.items()}


def programs_tree(commit: str, tree: pathlib.Path) -> pathlib.Path:
    """The commit's programs with today's headers and what those need."""
    extract(commit, tree, without_headers=True)
    (tree / "include").symlink_to(root / "include")
    for table in ("parts.cmake", "perdure-compiled.cmake", "perdure-dependencies.cmake"):
        shutil.copy(root / "cmake" / table, tree / "cmake")
    leave_out_cases(tree / "tests")
    return tree


def run_tests(tree: pathlib.Path, wanted: Callable[[str], bool]) -> Results:
    directory = tree.with_name(f"{tree.name}-built")
    configure(tree, directory, "-DCMAKE_CXX_FLAGS_RELEASE=-Og",  # Searches are slow without.
              "-DPERDURE_BUILD_TESTS=ON", "-DPERDURE_BUILD_EXAMPLES=ON", "-DPERDURE_INSTALL=OFF",
              "-DCMAKE_CXX_FLAGS=-Wno-unused -Wno-error=unused")  # Cases that are left out leave helpers behind.
    listing = subprocess.run(["ctest", "--test-dir", directory, "-N"], capture_output=True, text=True, check=True).stdout
    names = list(filter(wanted, re.findall(r"Test +#\d+: (\S+)", listing)))
    if not names:
        return {}
    needed = {n: built_programs.programs(directory, f"^{re.escape(n)}$") for n in names}
    broken = build(directory, {e for of_one in needed.values() for e in of_one})
    results = {n: "does not compile\n" + "".join(broken[e] for e in needed[n] if e in broken)
               for n in names if any(e in broken for e in needed[n])}

    # They may run beside others, for longer than their own build allows.
    for file in directory.rglob("CTestTestfile.cmake"):
        file.write_text(re.sub(r'TIMEOUT "(\d+)"', lambda limit: f'TIMEOUT "{10 * int(limit[1])}"', file.read_text()))
    runnable = [n for n in names if n not in results]
    report = directory / "results.xml"
    report.unlink(missing_ok=True)
    if runnable:
        subprocess.run(["ctest", "--test-dir", directory, "-j", "2", "--output-junit", report,
                        "-R", "^(" + "|".join(map(re.escape, runnable)) + ")$"], stdout=subprocess.DEVNULL)
        for test in xml.etree.ElementTree.parse(report).getroot().iter("testcase"):
            output = (test.findtext("system-out") or "").strip().split("\n")
            results[test.get("name", "")] = "" if test.get("status") == "run" else (
                "fails\n" + "".join(f"    {line}\n" for line in output[-25:]))
    return results


def is_known(program: pathlib.Path, include: pathlib.Path) -> bool:
    """Whether the headers that a program includes are all there."""
    return all((include / header).exists() for header in re.findall(r"#include <(perdure/[^>]+)>", program.read_text()))


def check_data(commit: str, work: pathlib.Path, expression: str) -> Results:
    source = root / "tests/released/data"
    released, by_released, by_today = work / "released", work / "data-by-released", work.with_name("today") / "data"
    extract(commit, released, without_headers=False)
    names = [p.stem for p in sorted(source.glob("*.cpp"))
             if p.stem != "main" and re.search(expression, f"data/{p.stem}") and is_known(p, released / "include")]
    if not names:
        return {}
    results: Results = {}
    for perdure, directory in ((released, by_released), (root, by_today)):
        configure(source, directory, f"-DPERDURE={perdure}")
        for name, errors in build(directory, set(names)).items():
            results.setdefault(f"data/{name}", f"does not compile against {perdure}\n{errors}")
    for name in names:
        if f"data/{name}" not in results:
            results[f"data/{name}"] = (exchange(by_released / name, by_today / name, work / "data" / name)
                                       or exchange(by_today / name, by_released / name, work / "data-back" / name))
    return results


def exchange(writer: pathlib.Path, reader: pathlib.Path, data: pathlib.Path) -> str:
    """What goes wrong when one build of a program writes, and the other one reads."""
    shutil.rmtree(data, ignore_errors=True)
    if not writer.name.endswith("_members"):
        return run_together([[writer, "write", data]]) or run_together([[reader, "read", data]])
    host = f"127.{os.getpid() >> 16 & 255}.{os.getpid() >> 8 & 255}.{os.getpid() & 255}"  # So that ports are free.
    return (run_together([[p, "write", data, str(n), host] for n, p in enumerate((writer, reader, reader), 1)])
            or run_together([[p, "read", data, str(n), host] for n, p in enumerate((reader, writer, writer), 1)]))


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


def show(version: str, results: Results) -> None:
    for name, wrong in results.items():
        print(f"{version}  {name:<42} {wrong.strip() or 'passes'}", flush=True)
        if wrong:
            print(f"    again: tests/released.sh --filter '^{name}$'", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("commit")
    parser.add_argument("version")
    parser.add_argument("--quick", action="store_true")
    parser.add_argument("--filter", default="")
    asked = parser.parse_args()

    work = root / "build/released" / asked.version
    expression = asked.filter or (quick if asked.quick else "")
    results: Results = {}
    named = bool(asked.filter)
    for check in (check_data, functools.partial(check_programs, named=named), functools.partial(check_tools, named=named)):
        found = check(asked.commit, work, expression)
        show(asked.version, found)
        results |= found
    if not results:
        print(f"nothing of {asked.version} matches '{expression}'")
        sys.exit(5)
    failed = sum(map(bool, results.values()))
    print(f"{asked.version}: {len(results) - failed} of {len(results)} work with today's headers")
    sys.exit(failed > 0)


if __name__ == "__main__":
    main()
