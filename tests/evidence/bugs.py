#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Plants the bugs of famous.py, own.py, sharded.py and entities.py in a copy of the headers, and checks whether perdure's searches find them: tests/evidence/README.md.

A bug counts as found if a search reports a violation at a seed, and passes at the same seed without the bug. Crashes, assertions and
the failures in tests/search/known do not count.
Exit status: 0 done, 1 a bug is no longer found or a search fails without a bug, 2 wrong usage, 3 the copy cannot be made or built.
"""
import argparse
import os
import re
import resource
import subprocess
import sys
from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path
from typing import NoReturn

sys.dont_write_bytecode = True
from catalogue import Bug  # noqa: E402
from entities import ENTITIES  # noqa: E402
from famous import FAMOUS  # noqa: E402
from own import OWN  # noqa: E402
from searches import ENGINES, REPLACED, SEARCHES  # noqa: E402
from sharded import SHARDED  # noqa: E402

ROOT = Path(__file__).resolve().parents[2]
BUILD = ROOT / "build" / "evidence"
FOUND = {ROOT / "tests/evidence/famous.tsv": FAMOUS, ROOT / "tests/evidence/own.tsv": OWN, ROOT / "tests/evidence/sharded.tsv": SHARDED,
         ROOT / "tests/evidence/entities.tsv": ENTITIES}
BUGS = {bug.name: bug for bug in FAMOUS + OWN + SHARDED + ENTITIES}
# A search that only reports this has not found a bug that loses data: the edit may just have led it to another problem.
STANDSTILL = "once all faults are over|can be promoted|after the faults|never completes|does not (recover|complete|continue)"
unplanted_failures: list[int] = []


@dataclass(frozen=True)
class Finding:
    search: str
    seed: int
    seconds: float
    text: str


def stop(status: int, why: str) -> NoReturn:
    print(why, file=sys.stderr)
    sys.exit(status)


def write_if_changed(path: Path, text: str) -> None:
    if not path.exists() or path.read_text() != text:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)


def planted_headers() -> dict[Path, str]:
    """All headers with all edits, by their paths from the root."""
    headers = {p.relative_to(ROOT): p.read_text() for p in sorted((ROOT / "include").rglob("*.hpp"))}
    edits: list[tuple[Path, int, int, str, str]] = []
    wrong = []
    for bug in BUGS.values():
        for old, new in bug.edits:
            pattern = re.compile(r"\s*".join(map(re.escape, re.findall(r"\w+|\S", old))))
            places = [(path, m) for path, text in headers.items() for m in pattern.finditer(text)]
            if len(places) != 1:
                where = "".join(f"\n    in {path}" for path, _ in places)
                wrong.append(f"{bug.name}: this text stands {len(places)} times under include/, and must stand once:\n    {old}{where}")
                continue
            path, m = places[0]
            text = new.replace("BUG", f'::perdure_evidence::planted("{bug.name}")').replace("SAME", m[0])
            edits.append((path, m.start(), m.end(), text, bug.name))
    edits.sort(reverse=True)
    for later, earlier in pairwise(edits):
        if later[0] == earlier[0] and earlier[2] > later[1]:
            wrong.append(f"{earlier[4]} and {later[4]} edit the same text in {later[0]}")
    if wrong:
        stop(3, "\n".join(wrong) + "\nAdapt the edits in tests/evidence/famous.py or own.py to the headers.")
    for path, start, end, text, _ in edits:
        headers[path] = headers[path][:start] + text + headers[path][end:]
    return headers


def build(searches: set[str], jobs: int) -> None:
    headers = planted_headers()
    for path in (BUILD / "include").rglob("*.hpp"):
        if path.relative_to(BUILD) not in headers:
            path.unlink()
    for path, text in headers.items():
        write_if_changed(BUILD / path, text)
    catch = "-lCatch2" if Path("/usr/include/catch2/catch_session.hpp").exists() else ""
    # Without assertions: the checks of a search must find a bug, not a precondition that an edit happens to break.
    rules = [
        "rule compile",
        f"  command = ccache {os.environ.get('CXX', 'g++')} -std=c++23 -w -DNDEBUG -DPERDURE_SEPARATE_COMPILATION $level -DXXH_NO_INLINE_HINTS=1"
        " -DBOOST_ASIO_NO_DEPRECATED -DBOOST_ASIO_DISABLE_BOOST_DATE_TIME -Iinclude -I../../tests -I../.."
        " -include ../../tests/evidence/planted.hpp -MD -MF $out.d -c $in -o $out",
        "  depfile = $out.d", "  deps = gcc", "  description = compiling $out",
        "rule link",
        f"  command = {os.environ.get('CXX', 'g++')} $in -o $out {catch} -lboost_serialization -lcrypto -llz4 -lzstd -pthread",
        "  description = linking $out",
        "build main.o: compile ../../tests/support/main.cpp", """  level = -O0 '-DPERDURE_TEST_DATA="../../tests/data"'""",
    ]
    for parts in ENGINES:
        engine = parts[0]
        write_if_changed(BUILD / f"{engine}.cpp", "".join(f"#define PERDURE_COMPILE_PART_{p}\n" for p in parts) + "#include <perdure/src.hpp>\n")
        rules += [f"build {engine}.o: compile {engine}.cpp", "  level = -Og"]
    for s in {s.program: s for s in SEARCHES.values()}.values():
        rules += [f"build {s.program}.o: compile ../../tests/{s.source}",
                  f"  level = {'-Og' if s.engines else '-O2 -UPERDURE_SEPARATE_COMPILATION'}",
                  f"build {s.program}: link {s.program}.o main.o " + " ".join(f"{parts[0]}.o" for parts in ENGINES[: s.engines])]
    write_if_changed(BUILD / "build.ninja", "\n".join(rules) + "\n")
    if subprocess.run(["ninja", "-C", BUILD, f"-j{jobs}", "-k0", *sorted({SEARCHES[s].program for s in searches})]).returncode != 0:
        stop(3, "the searches cannot be built with the planted bugs")


def processor_seconds() -> float:
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime


def verdict_of_service(said: str, bug: str) -> str:
    """The failure in a service's output. Empty if it is known, or a crash of a planted bug."""
    failure = re.search(r"^(.+)\n+replay: ", said, re.M)
    if not failure:
        stop(3, f"a service fails without a verdict:\n{said}")
    crash = re.search("^(the process (crashed|spins)|an exception escaped|an assertion failed).*", said, re.M)
    if "This failure is known as" in said or (bug and crash):
        return ""
    return (crash or failure)[0].partition("\n")[0][:200]


def violation(name: str, seed: int, bug: str) -> str:
    """What the search reports at this seed. Empty if it passes, crashes, hangs, or only says that it did too little."""
    s = SEARCHES[name]
    variables = {**os.environ, "PERDURE_BUG": bug, "PERDURE_SEED": str(seed), "PERDURE_SEEDS": "1", "PERDURE_KEEP": "all"}
    try:
        ran = subprocess.run([BUILD / s.program, "--abort", "--reporter", "compact", s.case], cwd=BUILD, env=variables,
                             capture_output=True, text=True, errors="replace", timeout=120)
    except subprocess.TimeoutExpired:
        return "" if bug else "it hangs"
    if ran.returncode == 0:
        if "passed" not in ran.stdout.lower():
            stop(3, f"{s.source} has no test case '{s.case}'")
        return ""
    if s.is_service:
        return verdict_of_service(ran.stdout, bug)
    failure = re.search(r"failed: (.*)", ran.stdout, re.S)
    if ran.returncode < 0 or not failure or re.match("fatal error|unexpected exception", failure[1]):
        return "" if bug else "it crashes"
    if "seeds.size()" in failure[1].partition(" for: ")[0]:
        return ""
    text = re.sub(r"'(replay|again): [^\n]*?'(?= and |$)|\n(Failed \d|test cases:).*", "", failure[1], flags=re.S | re.M)
    text = re.sub(r'^explicitly|^.*? for: (false)?| (==|equals:) ""|with \d messages?:\s*(and )?', "", " ".join(text.split()))
    return text.strip(" '\"")[:200]


def finding(bug: Bug, search: str, seeds: range, seconds: float) -> Finding | None:
    """The first of these seeds that finds the bug within so much processor time."""
    began = processor_seconds()
    for seed in seeds if SEARCHES[search].seeded else seeds[:1]:
        text = violation(search, seed, bug.name)
        took = processor_seconds() - began
        if took > seconds:
            break
        if text and (bug.stops or not re.search(STANDSTILL, text)):
            without = violation(search, seed, "")
            if not without:
                return Finding(search, seed, took, text)
            print(f"THE SEARCH '{search}' FAILS AT SEED {seed} WITHOUT A PLANTED BUG: {without}", flush=True)
            unplanted_failures.append(seed)
    return None


def recorded() -> dict[str, tuple[str, Finding]]:
    """By bug: whether it was found at first or after an improvement, and how."""
    rows = [line.split("\t") for path in FOUND for line in path.read_text().splitlines()[1:]]
    return {name: (when, Finding(search, int(seed), float(seconds), "")) for name, when, search, seed, seconds in rows}


def record(known: dict[str, tuple[str, Finding]]) -> None:
    for path, bugs in FOUND.items():
        rows = [f"{b.name}\t{when}\t{f.search}\t{f.seed}\t{f.seconds:.1f}\n" for b in bugs if b.name in known for when, f in [known[b.name]]]
        path.write_text("bug\tfound\tsearch\tseed\tseconds\n" + "".join(rows))


def show(bug: Bug, found: Finding | None, note: str = "") -> None:
    result = f"{found.search:19} seed {found.seed:<6} {found.seconds:5.1f} s  {note}{found.text}" if found else "NOT FOUND"
    print(f"{bug.name:29} {result}", flush=True)


def replay(bugs: list[Bug], jobs: int) -> int:
    known = recorded()
    bugs = [bug for bug in bugs if bug.name in known]
    build({known[bug.name][1].search for bug in bugs}, jobs)
    missed = 0
    for bug in bugs:
        old = known[bug.name][1]
        # A change of the library can move a bug to another seed. The number of seeds is the limit, so that no result depends on speed.
        found = finding(bug, old.search, range(old.seed, old.seed + 3000), float("inf"))
        show(bug, found, "(another seed; search --record updates it) " if found and found.seed != old.seed else "")
        missed += found is None
    print(f"{len(bugs) - missed} of {len(bugs)} planted bugs found again")
    return 1 if missed or unplanted_failures else 0


def search_anew(bugs: list[Bug], given: argparse.Namespace) -> int:
    known = recorded()
    expected = {bug.name: known[bug.name][1].search if bug.name in known else REPLACED.get(bug.search, bug.search) for bug in bugs}
    searches = {name: given.search or search for name, search in expected.items()}
    build(set(searches.values()), given.jobs)
    count = 0
    began = processor_seconds()
    for done, bug in enumerate(bugs):
        # A bug that is found early leaves its time to the others.
        seconds = given.seconds if given.minutes is None else (60 * given.minutes - (processor_seconds() - began)) / (len(bugs) - done)
        found = finding(bug, searches[bug.name], range(given.seed, sys.maxsize), seconds)
        show(bug, found)
        count += found is not None
        if given.record and found:
            when = known[bug.name][0] if bug.name in known else "own" if bug not in FAMOUS else "later"
            known[bug.name] = (when, found)
            record(known)
    limit = f"{given.seconds:g} s of processor time each" if given.minutes is None else f"{given.minutes:g} minutes of processor time"
    print(f"{count} of {len(bugs)} planted bugs found within {limit}")
    return 1 if unplanted_failures else 0


def main() -> int:
    parser = argparse.ArgumentParser(prog="tests/evidence/bugs.sh", description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("what", choices=["replay", "search", "build", "check"],
                        help="replay: the recorded seeds\nsearch: anew\nbuild: only the program of --search\n"
                             "check: only whether the edits fit the headers")
    parser.add_argument("bugs", nargs="*", help="names of bugs, or 'famous', 'own', 'sharded' or 'entities'; all without")
    parser.add_argument("--seed", type=int, default=1, help="search: the first seed (1)")
    parser.add_argument("--seconds", type=float, default=60, help="search: processor time for each bug (60)")
    parser.add_argument("--minutes", type=float, help="search: processor time for all bugs together, instead of --seconds")
    parser.add_argument("--search", choices=SEARCHES, help="search: this search for all bugs")
    parser.add_argument("--record", action="store_true", help="search: write the seeds to the .tsv files")
    parser.add_argument("--jobs", type=int, default=len(os.sched_getaffinity(0)), help="compilers at a time")
    given = parser.parse_intermixed_args()
    groups = {"famous": FAMOUS, "own": OWN, "sharded": SHARDED, "entities": ENTITIES, **{name: [bug] for name, bug in BUGS.items()}}
    if unknown := [name for name in given.bugs if name not in groups]:
        parser.error(f"there is no bug '{unknown[0]}'; there are: {', '.join(groups)}")
    bugs = [bug for name in given.bugs or ["famous", "own", "sharded", "entities"] for bug in groups[name]]
    if given.what == "replay":
        return replay(bugs, given.jobs)
    if given.what == "search":
        return search_anew(bugs, given)
    if given.what == "build":
        build({given.search} if given.search else set(SEARCHES), given.jobs)
    else:
        planted_headers()
        print(f"the edits of {len(BUGS)} bugs fit the headers")
    return 0


if __name__ == "__main__":
    sys.exit(main())
