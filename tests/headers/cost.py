#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""What including a header costs: preprocessed lines, ours and those of what it includes, with --work what the compiler does
with them, and with --seconds the time.

  tests/headers/cost.py [--compiler g++] [--work] [--seconds] [HEADER...]
  tests/headers/cost.py --check         only the limits: every header of the pure parts, and the umbrella of each part;
                                        and that separate compilation keeps the engines out of public headers
  tests/headers/cost.py --programs      what the tutorials cost beside a program that uses Boost alone, and the bars
  tests/headers/cost.py --against COMMIT...   what the tutorial's group costs with today's headers and with theirs

A line counts when it is neither empty nor a directive. Limits: the headers of the ring and of the availability
calculations (cores: no event loop) stay below 60 000 lines, but for the exceptions named below; and no header of ours
adds more than 20 % to the lines of what it includes, but for the umbrellas named below. Lines of the standard library differ from one to the next: the first
limit is that of GCC 12's, and is held there.

Lines are not work: a template of ours costs more than a declaration of Asio's. --work prints the megabytes that GCC's front end
allocates for the header and for only what it includes from elsewhere ("below"). They grow with the time and are the same in
every run, however busy the machine is, so a limit on what a header adds to them can be held by a test: by GCC 12, for the
headers named below.

--seconds compiles, in turns, a file with the header alone, one with only what the
header includes from elsewhere ("below"), and one with <vector> and <string> alone ("beyond" is the time more than that): medians
of the processor's time, of nine rounds for headers that are named, else of three. Goals of the ring are printed with it; being
seconds of this machine, they fail nothing.
"""

import argparse
import concurrent.futures
import os
import pathlib
import re
import statistics
import subprocess
import sys
import tempfile

root = pathlib.Path(__file__).resolve().parents[2]
include = root / "include"
os.environ.setdefault("CPLUS_INCLUDE_PATH", "/usr/include/postgresql")  # Debian keeps libpq's headers apart.
pure = ("ring", "placement", "availability", "bytes")
core_limit = 60_000
share_limit = 0.20
# These include several engines and miss the rule. Each limit is a little above the measured share, so that growth is noticed.
share_limits = {"perdure.hpp": 0.41, "perdure/durable.hpp": 0.23, "perdure/replicated.hpp": 0.35, "perdure/standby.hpp": 0.30,
                "perdure/transaction.hpp": 0.25, "perdure/workflow.hpp": 0.39}
# Dearer than a core should be: the limit, and why.
boost_math = (112_000, "the error function, and the incomplete gamma and beta functions, of Boost.Math are 102 000 lines")
exceptions = {
    "perdure/availability.hpp": (200_000, "the whole part"),
    "perdure/availability/structure/cut_sets.hpp": (150_000, "counts sets in Boost.Multiprecision's integers"),
    **dict.fromkeys(("perdure/availability/" + h + ".hpp" for h in (
        "acceptance", "bernoulli", "burn_monitor", "comparison", "live", "observed", "posterior", "propagate", "proportion",
        "trend", "uncertain")),
        boost_math),
    **dict.fromkeys(("perdure/placement.hpp", "perdure/placement/time_to_loss.hpp"),
        (70_000, "durations of the availability part on top of maps and xxHash's intrinsics")),
    **dict.fromkeys(("perdure/availability/" + h + ".hpp" for h in (
        "copysets", "structure/fault_tree_of", "markov/explore", "markov/passage", "markov/redundant", "markov/steady")),
        (66_000, "takes ranges, or names states by a std::function, on top of durations")),
}
# Of the front end's memory, what a header adds to what it includes. The rule's 20 % is met by the header that most users of
# the ring include. An umbrella is a whole part, all of whose templates are parsed, over headers that mostly declare: the rule
# is not met there, and the limit is a little more than the measured share, so that it does not grow unseen.
work_limits = {
    "perdure/ring/hash_ring.hpp": share_limit,
    "perdure/ring.hpp": 0.40,
    "perdure/wal.hpp": 0.90,
    "perdure/durable.hpp": 1.83,
}


def preprocess(compiler, header):
    """Lines of ours and of others, and what ours includes from elsewhere."""
    run = subprocess.run([compiler, "-std=c++20", "-E", "-I", str(include), "-x", "c++", "-"],
                         input=f"#include <{header}>\n", capture_output=True, text=True)
    if run.returncode:
        return header, None, None, None, run.stderr
    prefix, ours, others, mine = str(include) + "/", 0, 0, False
    foreign, stack = [], []
    for line in run.stdout.split("\n"):
        if line.startswith("#"):
            marker = re.match(r'# \d+ "([^"]*)"(.*)', line)
            if marker:
                entering = " 1" in marker[2]
                now = marker[1].startswith(prefix)
                if entering and mine and not now:
                    foreign.append(marker[1])
                mine = now
        elif line and not line.isspace():
            if mine:
                ours += 1
            else:
                others += 1
    return header, ours, others, foreign, None


def included(compiler: str, headers: list[str], *macros: str) -> set[str]:
    """All headers of ours that a file with these reads under separate compilation."""
    flags = [f"-DPERDURE_{macro}" for macro in ("SEPARATE_COMPILATION", *macros)]
    run = subprocess.run([compiler, "-std=c++20", "-M", *flags, "-I", str(include), "-x", "c++", "-"],
                         input="".join(f"#include <{h}>\n" for h in headers), stdout=subprocess.PIPE, text=True, check=True)
    return set(re.findall(re.escape(f"{include}/") + r"(\S+)", run.stdout))


def separation_breaches(compiler: str, public: list[str]) -> list[str]:
    """With separate compilation, a change in an engine must rebuild few files, and one file must have all PERDURE_DECL bodies."""
    texts = {p.relative_to(include).as_posix(): p.read_text() for p in include.rglob("*.hpp")}
    engines = {h for h in texts if re.search(r"/detail/(make_\w+_engines?|\w+_core|log_state|log_writing)\.hpp", h)}
    engines.remove("perdure/snapshot/detail/make_snapshot_engine.hpp")  # A program compiles it for each back end that it chooses.
    # Only programs with a database compile its engine.
    public = [h for h in public if "durable/database.hpp" not in h + "".join(re.findall(r"#include <.*>", texts[h]))]
    # The public class replica is its core's adapter, so this include guard leaves it out.
    exposed = engines & included(compiler, public, "REPLICATED_CONSENSUS_REPLICA_HPP")
    breaches = [f"{h}: a public header includes this engine" for h in sorted(exposed)]
    source = ["perdure/src.hpp"]
    if "perdure/wal/detail/log_writing.hpp" in included(
            compiler, source, *(f"COMPILE_{share}" for share in ("SNAPSHOT", "STATE", "GROUP", "WORKFLOW", "CALLS"))):
        breaches.append("perdure/wal/detail/log_writing.hpp: an engine other than the log's includes it")
    bodies = {h for h, text in texts.items() if re.search(r"^PERDURE_DECL ", text, re.MULTILINE)}
    return breaches + [f"{h}: has PERDURE_DECL bodies, so src.hpp must include it where it defines PERDURE_SOURCE"
                       for h in sorted(bodies - included(compiler, source, "COMPILE_SNAPSHOT"))]


def seconds(compiler, texts, rounds):
    """Of the processor in user mode, for each text: medians of tries in turns, since others use the machine too."""
    spent = [[] for _ in texts]
    for _ in range(rounds):
        for text, all_tries in zip(texts, spent):
            begin = os.times()
            subprocess.run([compiler, "-std=c++20", "-O2", "-c", "-o", os.devnull, "-I", str(include), "-x", "c++", "-"],
                           input=text, text=True, check=True, capture_output=True)
            all_tries.append(os.times().children_user - begin.children_user)
    return [statistics.median(tries) for tries in spent]


def work(compiler, text):
    """MB that GCC's front end allocates for a text: nearly the same in every run, whatever else the machine does."""
    run = subprocess.run([compiler, "-std=c++20", "-fsyntax-only", "-ftime-report", "-I", str(include), "-x", "c++", "-"],
                         input=text, capture_output=True, text=True, check=True, env={**os.environ, "LC_ALL": "C"})
    number, unit = re.search(r"^ *TOTAL .* (\d+)([kMG]?) *$", run.stderr, re.M).groups()
    return int(number) * {"": 1e-6, "k": 1e-3, "M": 1, "G": 1e3}[unit]


# Bars of --programs, as multiples of plain.cpp: seconds of the processor at -O0 and -O2, and the compiler's memory.
program_bars = {
    ("durable", "compiled once"): (1.7, 1.5, 1.7),
    ("durable", "header-only"): (4, 4, 2.5),
    ("wal", "compiled once"): (1.7, 1.7, None),
    ("detector", "compiled once"): (1.7, 1.7, None),
}


def compile_once(compiler: str, source: pathlib.Path, flags: list[str]) -> tuple[float, float]:
    """Seconds of the processor, and MB."""
    pid = os.posix_spawnp(compiler, [compiler, "-std=c++20", *flags, "-I", str(include), "-c", str(source), "-o", os.devnull],
                          os.environ)
    _, status, used = os.wait4(pid, 0)
    if status:
        raise SystemExit(f"{source} does not compile")
    return used.ru_utime + used.ru_stime, used.ru_maxrss / 1000


def programs(compiler: str, rounds: int) -> None:
    """Medians of compiling the tutorials and plain.cpp in turns."""
    tutorials = root / "examples/1_tutorial"
    once = ["-DPERDURE_SEPARATE_COMPILATION"]
    tried = {("plain", ""): (root / "tests/headers/plain.cpp", []),
             **{(p, how): (tutorials / f"{p}.cpp", once if how == "compiled once" else []) for p, how in program_bars}}
    spent: dict[tuple[str, str], list[list[tuple[float, float]]]] = {name: [[], []] for name in tried}
    for _ in range(rounds):
        for name, (source, flags) in tried.items():
            for level, seconds_and_memory in zip(("-O0", "-O2"), spent[name]):
                seconds_and_memory.append(compile_once(compiler, source, [level, *flags]))
    print(f"{'program':<26} {'-O0 s':>7} {'-O2 s':>7} {'MB':>6}   beside plain.cpp, and the bar")
    base: list[float] = []
    for name, (low, high) in spent.items():
        figures = [statistics.median(s for s, _ in low), statistics.median(s for s, _ in high), statistics.median(m for _, m in low)]
        base = base or figures
        row = f"{' '.join(name):<26} {figures[0]:>7.2f} {figures[1]:>7.2f} {figures[2]:>6.0f}"
        for mine, plain, bar in zip(figures, base, program_bars.get(name, ())):
            if bar:
                row += f"   {mine / plain:.2f} ({bar}{'' if mine / plain <= bar else ' MISSED'})"
        print(row)


def against(compiler: str, commits: list[str], rounds: int) -> None:
    """Medians of compiling the tutorial's group in turns, with the headers of each commit and of the checkout."""
    with tempfile.TemporaryDirectory() as scratch:
        trees = {commit: pathlib.Path(scratch, str(n)) for n, commit in enumerate(commits)}
        for commit, tree in trees.items():
            archive = subprocess.run(["git", "archive", f"{commit}:include"], cwd=root, stdout=subprocess.PIPE)
            if archive.returncode:
                raise SystemExit(f"--against: '{commit}' is no commit of this clone")
            tree.mkdir()
            subprocess.run(["tar", "x"], cwd=tree, input=archive.stdout, check=True)
        trees["the checkout"] = include
        source = root / "examples/1_tutorial/replicated.cpp"
        spent = [[compile_once(compiler, source, ["-I", str(tree)]) for tree in trees.values()] for _ in range(rounds)]
    for name, tries in zip(trees, zip(*spent)):
        print(f"{name:<14} {statistics.median(s for s, _ in tries):>6.1f} s {statistics.median(m for _, m in tries):>6.0f} MB")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--compiler", default="g++")
    parser.add_argument("--work", action="store_true")
    parser.add_argument("--seconds", action="store_true")
    parser.add_argument("--check", action="store_true")
    parser.add_argument("--programs", action="store_true")
    parser.add_argument("--against", nargs="+", metavar="COMMIT")
    parser.add_argument("--rounds", type=int, default=3, help="of --programs and --against, whose medians are printed")
    parser.add_argument("headers", nargs="*")
    options = parser.parse_args()
    if options.against:
        return against(options.compiler, options.against, options.rounds)
    if options.programs:
        return programs(options.compiler, options.rounds)
    every = sorted(p.relative_to(include).as_posix() for p in include.rglob("*.hpp")
                   if "detail" not in p.parts and p.name != "src.hpp")  # That one is for separate compilation.
    headers = options.headers or every
    if options.check:
        headers = [h for h in every if h.count("/") < 2 or h.split("/")[1] in pure]

    version = subprocess.run([options.compiler, "-dumpversion"], capture_output=True, text=True).stdout.strip()
    absolute = version.split(".")[0] == "12"
    breaches, rows = separation_breaches(options.compiler, every) if options.check else [], []
    with concurrent.futures.ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        results = list(pool.map(lambda h: preprocess(options.compiler, h), headers))
    for header, ours, others, foreign, errors in results:
        if errors is not None:
            print(f"{header}: does not preprocess:\n{errors}")
            return 1
        part = header.split("/")[-1 if header.count("/") == 0 else 1].removesuffix(".hpp")
        share = ours / others if others else float("inf")
        limit, why = exceptions.get(header, (core_limit, ""))
        if absolute and part in pure and ours + others > limit:
            breaches.append(f"{header}: {ours + others} lines; at most {limit} for this one" + (f" ({why})" if why else ""))
        # A header that includes nothing costs only itself.
        allowed = share_limits.get(header, share_limit)
        if share > allowed and ours > 200:
            breaches.append(f"{header}: {ours} lines of ours on {others} of others are {share:.0%}; at most {allowed:.0%}")
        row = f"{header:<56} {ours + others:>8} {ours:>7} {share:>6.1%}" if others else f"{header:<56} {ours:>8} {ours:>7}      -"
        below_text = "".join(f'#include "{f}"\n' for f in dict.fromkeys(foreign))
        if options.work or (options.check and absolute and header in work_limits):
            mine, below = work(options.compiler, f"#include <{header}>\n"), work(options.compiler, below_text)
            added = mine / below - 1
            row += f" {mine:>6.0f} {below:>6.0f} {added:>6.1%}"
            if absolute and added > work_limits.get(header, float("inf")):
                breaches.append(f"{header}: {mine:.0f} MB in the compiler on {below:.0f} of what it includes, {added:.0%} more; "
                                f"at most {work_limits[header]:.0%}")
        if options.seconds:
            mine, below, base = seconds(options.compiler, [
                f"#include <{header}>\n", below_text,
                "#include <vector>\n#include <string>\n"], 9 if options.headers else 3)
            row += f" {mine:>7.2f} {below:>7.2f} {mine / below - 1:>6.0%} {mine - base:>7.2f}"
        rows.append(row)
    if not options.check:
        print(f"{'header':<56} {'lines':>8} {'ours':>7} {'added':>6}"
              + (f" {'MB':>6} {'below':>6} {'added':>6}" if options.work else "") + (f" {'s':>7} {'below':>7} {'added':>6} {'beyond':>7}" if options.seconds else ""))
        print("\n".join(rows))
    print("\n".join(breaches) or f"{len(headers)} headers are within the limits")
    return bool(breaches)


if __name__ == "__main__":
    sys.exit(main())
