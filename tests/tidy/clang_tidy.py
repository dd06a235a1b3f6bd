# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Runs clang-tidy on the C++ files that lint.sh names, and exits with 1 if it finds anything in them.

clang-tidy spends most of its time on the headers that a source includes. So this script combines the files into a few units.
It copies the text of each source into its unit, because some checks ignore included files.
"""

import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from itertools import pairwise
from pathlib import Path
from typing import NamedTuple

# Clang takes the libraries of the system, not those of conda-forge.
FLAGS = ["--no-default-config", "-std=c++23", "-Wreserved-identifier", "-Iinclude", "-Itests", "-I.", "-Ibenchmarks",
         "-DPERDURE_SEPARATE_COMPILATION", '-DPERDURE_TEST_DATA=""', "-DCATCH_CONFIG_FAST_COMPILE",
         '-DPERDURE_CTL=""', '-DPERDURE_INSPECT=""',
         "-DBOOST_ASIO_NO_DEPRECATED", "-DBOOST_ASIO_DISABLE_BOOST_DATE_TIME", "-DBOOST_ASIO_SEPARATE_COMPILATION"]
LINUX = [f"--target={os.uname().machine}-linux-gnu", "--sysroot=/", "-isystem/usr/include/postgresql"]
REPLACED_HEADERS = {
    # With src.hpp, these functions are not inline, and clang-tidy would report each as a definition in a header.
    "perdure/config.hpp": "#include_next <perdure/config.hpp>\n#if PERDURE_BODIES\n#undef PERDURE_DECL\n#define PERDURE_DECL inline\n#endif\n",
}


class Unit(NamedTuple):
    name: str
    paths: str  # a regular expression for the beginning of a path
    first_headers: tuple[str, ...] = ()
    starts_first: bool = False  # It is slow, although its files are small.


# A file belongs to the first unit that matches.
UNITS = [
    Unit("Windows", r".*/windows\.[ch]pp"),
    Unit("macOS", r".*/macos\.hpp"),
    Unit("renamed library", r"tests/placement/owners_fast\.cpp"),
    Unit("own functions", r"tests/types/own_functions\.cpp"),  # They would replace the archive's in other files.
    Unit("FUSE", r"tests/system/power_cuts/recorder\.cpp"),  # Its macro must precede its includes.
    Unit("library", r"include/|cmake/", ("perdure/src.hpp",)),  # That header instantiates the engines.
    Unit("tests of groups", r"tests/(backup|entities|evidence|replicated|sharded|standby|transaction)/"),
    Unit("tests of headers and tools", r"tests/(headers|tools)/", starts_first=True),
    Unit("other libraries", r"tests/(types|databases)/|examples/3_advanced/grpc/"),
    Unit("the search", r"tests/search/"),
    Unit("ordinary days", r"tests/month/"),
    Unit("other tests", r"tests/(?!fuzz/|released/|system/)"),
    Unit("the benchmark of snapshots", r"benchmarks/snapshot"),
    Unit("programs", r""),
]

# A source with such a line adds to a namespace or a class of a header, so it cannot get its own namespace.
NEEDS_GLOBAL_SCOPE = re.compile(r"^(namespace [\w:]+ \{|BOOST_CLASS_|(class|struct) \w+::|(\w+)::\3\()", re.M)
DIAGNOSTIC = re.compile(r"^(?=(?:\S+:\d+:\d+: )?(?:warning|error|fatal error): )", re.M)


class Line(NamedTuple):
    """A line of a combined source, and the place that it comes from."""

    text: str
    file: str
    number: int = 1


def lines_of(source: str) -> Iterator[Line]:
    """The lines of a source, changed so that they compile in another directory and beside other sources."""
    for number, text in enumerate(Path(source).read_text().split("\n"), 1):
        included = re.match(r'#include "(.+?)"', text)
        if included and (beside := Path(source).parent / included[1]).exists():
            text = f'#include "{beside}"'
        # Two functions with C linkage clash even in different namespaces.
        yield Line(re.sub(r'^extern "C" (?!\{)', lambda found: " " * len(found[0]), text), source, number)


def combine(unit: Unit, files: list[str]) -> list[Line]:
    """All includes come first. Each source follows in its own namespace, and those that need the global scope come last."""
    includes = [Line(f"#include <{header}>", files[0]) for header in unit.first_headers]
    enclosed: list[Line] = []
    last: list[Line] = []
    for index, file in enumerate(sorted(files, key=lambda file: file.endswith(".hpp"))):
        includes.append(Line("#undef PERDURE_NEXT_FILE", file))  # The check for duplicate includes starts again after this.
        if file.endswith(".hpp"):  # So a header is checked even if no source includes it.
            includes.append(Line(f"#include <{file.removeprefix('include/')}>", file))
            continue
        lines = list(lines_of(file))
        if len(files) == 1:
            return includes + lines
        includes += [line for line in lines if re.match(r"#(include|if|el|endif)", line.text)]
        body = [line for line in lines if not line.text.startswith("#include")]
        if NEEDS_GLOBAL_SCOPE.search(Path(file).read_text()):
            last += [line._replace(text=line.text.replace("int main(", f"int main_{index}(")) for line in body]
        else:
            enclosed += [Line(f"namespace source_{index} {{", file), *body, body[-1]._replace(text="}")]
    return includes + enclosed + last


def linux_flags(work: Path) -> list[str]:
    """Precompiles the standard library and Catch2 without the bodies of their functions, which saves instantiating them.

    Asio keeps its bodies, because they instantiate the library's own templates.
    """
    libgcc = subprocess.run(["g++", "-print-libgcc-file-name"], capture_output=True, text=True, check=True).stdout
    linux = [*LINUX, f"--gcc-install-dir={Path(libgcc).parent}"]  # Clang would find the system's GCC, which may be too old.
    header, precompiled = work / "common.hpp", work / "common.pch"
    header.write_text('#include <bits/stdc++.h>\n#include "support/catch.hpp"\n')
    subprocess.run(["clang-22", "-x", "c++-header", *linux, *FLAGS, "-Xclang", "-skip-function-bodies", "-Xclang",
                    "-setup-static-analyzer", header, "-o", precompiled], check=True)  # clang-tidy defines __clang_analyzer__ too.
    for name, text in REPLACED_HEADERS.items():
        (work / name).parent.mkdir()
        (work / name).write_text(text)
    for proto in (*Path("tests").rglob("*.proto"), *Path("examples").rglob("*.proto")):
        subprocess.run(["protoc", f"-I{proto.parent}", f"--cpp_out={work}", f"--grpc_out={work}",
                        f"--plugin=protoc-gen-grpc={shutil.which('grpc_cpp_plugin')}", proto], check=True)
    return [*linux, "-include-pch", str(precompiled), f"-I{work}"]


def zig_flags(target: str) -> list[str]:
    """Asks zig where the headers of that system are, and which macros configure its libc++."""
    command = subprocess.run([os.environ["ZIG"], "c++", "-target", target, "-###", "-E", "-x", "c++", os.devnull],
                             capture_output=True, text=True, check=True).stderr
    words = shlex.split(command.splitlines()[-1])
    chosen = [option + value for option, value in pairwise(words) if option in ("-isystem", "-D")]
    return ["-nostdinc", *chosen, "-idirafter/usr/include"]


def check(unit: Unit, files: list[str], flags: list[str], work: Path) -> list[str]:
    """Returns the diagnostics of one unit, with the places in the original files."""
    began = time.monotonic()
    lines = combine(unit, files)
    source = work / f"{unit.name.replace(' ', '_')}.cpp"
    source.write_text("".join(line.text + "\n" for line in lines))
    done = subprocess.run(["clang-tidy", "--quiet", "--config-file=.clang-tidy", "--header-filter=.*", source, "--", *flags, *FLAGS],
                          capture_output=True, text=True)
    print(f"{unit.name}: {len(files)} files in {time.monotonic() - began:.0f} s", flush=True)

    def origin(place: re.Match[str]) -> str:
        line = lines[int(place[1]) - 1]
        return f"{line.file}:{line.number}"

    output = re.sub(r"^ +\d* \|", "    |", done.stdout, flags=re.M)  # The numbers beside quoted lines are those of the combined source.
    diagnostics = DIAGNOSTIC.split(re.sub(rf"{re.escape(str(source))}:(\d+)", origin, output))
    if done.returncode:
        diagnostics.append(f"clang-tidy could not check the unit '{unit.name}', and exited with {done.returncode}.\n{done.stderr}"
                           "If a file passes alone, rename what clashes, or give the file its own unit in tests/tidy/clang_tidy.py.")
    return [diagnostic.rstrip() for diagnostic in diagnostics if diagnostic.strip()]


def counts(diagnostic: str, unit: Unit, files: set[str]) -> bool:
    """Errors count everywhere, and warnings only in these files."""
    warning = re.match(r"(\S+):\d+:\d+: warning: ", diagnostic)
    if not warning:
        return True
    file = os.path.relpath(warning[1])
    # The library's templates take values and move them on, which is right even if some types of a test gain nothing by it.
    if "[performance-unnecessary-value-param]" in diagnostic and file.startswith("include/") and unit.name != "library":
        return False
    return file in files


def main(files: set[str]) -> int:
    os.environ.setdefault("GLIBC_TUNABLES", "glibc.malloc.hugetlb=1")  # A unit needs up to 3 GB, which huge pages supply faster.
    members: dict[Unit, list[str]] = {}
    for file in sorted(files):
        members.setdefault(next(unit for unit in UNITS if re.match(unit.paths, file)), []).append(file)
    # The largest units start first, so that both jobs end together.
    units = sorted(members, key=lambda unit: (not unit.starts_first, -sum(map(os.path.getsize, members[unit]))))
    with tempfile.TemporaryDirectory() as directory, ThreadPoolExecutor(2) as jobs:
        work = Path(directory)
        linux = linux_flags(work)
        other_systems = {"Windows": ["--target=x86_64-w64-mingw32", *zig_flags("x86_64-windows-gnu")],
                         # tests/macos.sh says why modules are off.
                         "macOS": ["--target=arm64-apple-macos11", *zig_flags("aarch64-macos.11.0"), "-Xclang", "-fno-cxx-modules"]}
        results = jobs.map(lambda unit: check(unit, members[unit], other_systems.get(unit.name, linux), work), units)
        # Several units may report the same line of a header.
        findings = {found.split("\n")[0]: found for unit, result in zip(units, results) for found in result if counts(found, unit, files)}
    for finding in findings.values():
        print(finding)
    return 1 if findings else 0


if __name__ == "__main__":
    sys.exit(main(set(sys.argv[1:])))
