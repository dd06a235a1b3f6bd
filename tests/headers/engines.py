#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Checks separate compilation: no engine is compiled twice, each compiled target links alone, and public headers include no engine."""

import argparse
import itertools
import re
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

INCLUDE = Path(__file__).resolve().parents[2] / "include"
OURS = re.compile(r"_Z(Z|T[VIS])?NK?7perdure")  # The mangled name of something in our namespace.
SHARED_MAX = 0.45  # Of a library's code. Engines share small inline helpers, which stay below that.


@dataclass
class Library:
    links: list[str]  # The engines that its target names.
    defined: set[str] = field(default_factory=set)
    needed: set[str] = field(default_factory=set)
    function_bytes: dict[str, int] = field(default_factory=dict)


def output_of(*command: str, given: str = "") -> str:
    return subprocess.run(command, input=given, stdout=subprocess.PIPE, text=True, check=True).stdout


def read_library(archive: str, links: str) -> Library:
    library = Library(re.findall(r"perdure::compiled_(\w+)", links))
    for line in filter(OURS.match, output_of("nm", "--portability", "--extern-only", archive).splitlines()):
        symbol, kind, *place = line.split()
        (library.needed if kind == "U" else library.defined).add(symbol)
        if kind in "TW" and len(place) == 2:
            library.function_bytes[symbol] = int(place[1], 16)
    if not library.function_bytes:
        sys.exit(f"{archive} has no function of perdure")
    return library


def readable(symbol: str) -> str:
    return output_of("c++filt", "--no-params", symbol).strip()


def duplicates(libraries: dict[str, Library]) -> Iterator[str]:
    for one, other in itertools.permutations(libraries, 2):
        functions = libraries[one].function_bytes
        twice = sorted(functions.keys() & libraries[other].defined, key=functions.__getitem__)
        share = sum(functions[symbol] for symbol in twice) / sum(functions.values())
        if share > SHARED_MAX:
            yield f"compiled_{other} repeats {share:.0%} of compiled_{one}, such as {readable(twice[-1])}"


def missing_links(libraries: dict[str, Library]) -> Iterator[str]:
    def linked(name: str) -> set[str]:
        return libraries[name].defined.union(*map(linked, libraries[name].links))

    for name, library in libraries.items():
        for symbol in sorted(library.needed - linked(name)):
            yield f"compiled_{name} links no library that has {readable(symbol)}"


def wrong_includes(compiler: str) -> Iterator[str]:
    def included(headers: list[str], *macros: str) -> set[str]:
        flags = [f"-DPERDURE_{macro}" for macro in ("SEPARATE_COMPILATION", *macros)]
        # -MG passes over the headers of optional libraries.
        rule = output_of(compiler, "-std=c++23", "-M", "-MG", *flags, f"-I{INCLUDE}", "-x", "c++", "-",
                         given="".join(f"#include <{header}>\n" for header in headers))
        return set(re.findall(r"include/((?:perdure|boost)/\S+)", rule))

    def source_of(*parts: str) -> set[str]:
        return included(["perdure/src.hpp"], *(f"COMPILE_PART_{part}" for part in parts))

    texts = {path.relative_to(INCLUDE).as_posix(): path.read_text() for path in INCLUDE.rglob("*.hpp")}
    engines = {h for h in texts if re.search(r"/detail/(\w+/)?(make_\w+_engines?|\w+_core|log_runner|log_writing)\.hpp", h)}
    engines.remove("perdure/snapshot/detail/store/make_snapshot_engine.hpp")  # A program compiles it for each back end that it chooses.
    # Only programs with a database compile its engine.
    public = [h for h in sorted(texts) if "/detail/" not in h and h != "perdure/src.hpp"
              and "durable/detail/database/database_edge.hpp" not in h + "".join(re.findall(r"#include <.*>", texts[h]))]
    # The public class replica is its core's adapter, so this include guard leaves it out.
    for header in sorted(engines & included(public, "REPLICATED_CONSENSUS_REPLICA_HPP")):
        yield f"a public header includes the engine {header}"

    # GCC instantiates what their inline functions use in each file of a user, even from a precompiled header. The edge needs the
    # first two, because it adapts the user's back end.
    adapter = {"perdure/backup/detail/backup_storage.hpp", "perdure/backup/detail/history_name.hpp"}
    for header in sorted(included(["perdure/sharded.hpp", "perdure/sharded/metrics.hpp"]) - adapter):
        if re.search(r"/(backup/detail|consensus)/|/(shard_map|checked_options|common_forms)\.hpp", header):
            yield f"sharded.hpp includes {header}, which only engines need"

    for part, macro in ("WORLD", "PERDURE_BODIES"), ("SNAPSHOT", "PERDURE_SNAPSHOT_BODIES"):
        for header in sorted({h for h in texts if f"#if {macro}" in texts[h]} - source_of(part)):
            yield f"{header} uses {macro}, so src.hpp must include it for PERDURE_COMPILE_PART_{part}"

    for header in sorted(source_of("WORLD", "WAL", "DETECTOR", "RETRY")):
        if header.startswith(("boost/serialization/", "boost/archive/")):
            yield f"the log, the detector or retry includes {header}"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--compiler", required=True)
    parser.add_argument("--library", nargs=3, action="append", required=True, metavar=("ENGINE", "ARCHIVE", "LINKED_TARGETS"))
    asked = parser.parse_args()
    libraries = {name: read_library(archive, links) for name, archive, links in asked.library}
    faults = [*duplicates(libraries), *missing_links(libraries), *wrong_includes(asked.compiler)]
    print("\n".join(faults) or f"each of {len(libraries)} engines is compiled once")
    return int(bool(faults))


if __name__ == "__main__":
    sys.exit(main())
