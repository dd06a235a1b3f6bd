#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Habits of the repository that a compiler does not check. Prints each breach as file:line; exits 1 if there is one."""

import os
import pathlib
import re
import subprocess
import sys

import layers
import qt_macros
import standard_headers
import visual_cpp

root = pathlib.Path(__file__).resolve().parents[2]
breaches = []


def breach(path, line, what):
    breaches.append(f"{path.relative_to(root)}:{line}: {what}")


def tracked(*patterns):
    try:
        listing = subprocess.run(["git", "ls-files", "--cached", "--others", "--exclude-standard", "--", *patterns], cwd=root,
                                 capture_output=True, text=True)
    except FileNotFoundError:
        listing = None
    if not listing or listing.returncode != 0:  # No git, or unpacked from an archive: everything but what was built.
        return [p for pattern in patterns for p in root.rglob(pattern.split("/")[-1])
                if p.is_file() and "build" not in p.relative_to(root).parts
                and ("/" not in pattern or p.relative_to(root).parts[0] == pattern.split("/")[0])]
    return [root / n for n in listing.stdout.split("\n") if n and (root / n).is_file()]


def check_licence(path, text):
    if "SPDX-License-Identifier: BSL-1.0" not in "\n".join(text.split("\n")[:4]):
        breach(path, 1, "the first lines lack 'SPDX-License-Identifier: BSL-1.0'")


def check_guard(path, text):
    """A header's guard is its path; the closing #endif stands alone."""
    parts = path.relative_to(root).parts
    name = {"include": parts[1:], "tests": ("perdure",) + parts}.get(parts[0])
    if not name:
        return
    guard = re.sub(r"[^A-Z0-9]", "_", "_".join(name).upper())
    if f"#ifndef {guard}\n#define {guard}\n" not in text:
        breach(path, 1, f"the guard is not {guard}")
    if not text.rstrip().endswith("#endif"):
        breach(path, text.count("\n"), "the closing #endif carries a comment or is missing")


def check_includes(path, text):
    relative = path.relative_to(root / "include").as_posix()
    part = relative.split("/")[1].removesuffix(".hpp") if relative.count("/") else ""
    for number, line in enumerate(text.split("\n"), 1):
        included = re.match(r'\s*#\s*include\s+[<"]([^>"]+)[>"]', line)
        if not included:
            continue
        what = included[1]
        if what in ("boost/asio.hpp", "boost/beast.hpp", "boost/json.hpp", "bits/stdc++.h"):
            breach(path, number, f"{what} is a whole library; name the header")
        other = re.match(r"perdure/(\w+)/detail/", what)
        if other and other[1] != part and not what.startswith("perdure/detail/"):
            # Exceptions: the seam's own building blocks for drivers, the header that compiles the engines of all parts, and
            # replicated states, which are durable ones on several machines, standbys and backups, which have copies of them, workflows, whose journals
            # are either, and transactions, whose participants are durable states. Durable and replicated states call the engines of snapshots, and of logs, themselves.
            runs = {"durable": ["snapshot", "wal"], "replicated": ["durable", "snapshot"], "backup": ["durable"], "standby": ["durable"], "transaction": ["durable"], "workflow": ["durable", "replicated"],
                    "sharded": ["durable", "replicated", "backup"], "entities": ["durable", "replicated", "sharded"]}
            # Parts that copy the files of logs and snapshots know their formats, and a standby uses the connections of groups.
            copying = ("wal/detail/format/", "wal/detail/repair/", "snapshot/detail/store/layout", "snapshot/detail/store/reader")
            folders = {"replicated": ("wal/detail/format/",), "backup": copying, "standby": (*copying, "replicated/detail/link/")}
            if (other[1] != "world" and relative != "perdure/src.hpp" and other[1] not in runs.get(part, [])
                    and not what.removeprefix("perdure/").startswith(folders.get(part, ()))):
                breach(path, number, f"{what} is private to the part {other[1]}")
        if part == "standby" and re.match(r"perdure/replicated/(?!detail/link/|peer_link|ballot|coordination_lease)", what):
            breach(path, number, "a standby includes only links, member ids and leases of replicated/")
        if part in pure_parts and re.match(r"boost/(asio|beast)|perdure/(world|error)", what):
            breach(path, number, f"the part {part} includes no {what}")
        if part in ("ring", "bytes", "placement") and what.startswith("boost/"):
            breach(path, number, f"the part {part} includes no Boost")


pure_parts = {"bytes", "ring", "placement", "availability"}


def check_forward(path, text):
    """Class templates that hosts name are declared in fwd.hpp, and only there with their default arguments."""
    if "/detail/" in path.as_posix() or path.name == "fwd.hpp":
        return
    for found in re.finditer(r"^template <[^;{]*?= [^;{]*?>\n(?:    requires [^;{]*?\n)?class (basic_\w+)", text, re.M):
        breach(path, text[: found.start()].count("\n") + 1, f"{found[1]} has its default arguments here; declare it in fwd.hpp")


def check_one_path(path: pathlib.Path, text: str) -> None:
    """A public name has one header, and that header is public."""
    relative = path.relative_to(root / "include")
    if "detail" not in relative.parts:
        if len(relative.parts) > 2 and not re.search(r"^namespace ", text, re.M):
            breach(path, 1, "only forwards to other headers; give each name one include path")
        return
    spaces: list[str] = []
    for number, line in enumerate(text.split("\n"), 1):
        if opened := re.fullmatch(r"namespace ([\w:]+) \{", line):
            spaces.append(opened[1])
        elif line.startswith("} // namespace"):
            spaces.pop()
        elif re.match(r"(class|struct|enum class) (?!iovec)\w+ [:{]", line) and re.fullmatch(r"perdure(::(availability|simulation))?", "::".join(spaces)):
            breach(path, number, "a private header defines a public type; move it to a public header, or into the namespace detail")


def check_decisions(path, text):
    """Nothing that two runs or two processes may not agree on, outside the worlds."""
    if re.match(r"include/perdure/(world|simulation)/", path.relative_to(root).as_posix()):
        return
    for number, line in enumerate(text.split("\n"), 1):
        code = re.sub(r"//.*|^\s*\*.*|/\*.*", "", line)
        if re.search(r"std::(random_device|hash<|uniform_\w+_distribution)|std::this_thread", code):
            breach(path, number, "two processes may not agree on this: " + code.strip())


def check_using_directives(path: pathlib.Path, text: str) -> None:
    """Such a directive makes a library's names global inside its block, so a program's own `seconds` or `address` is ambiguous."""
    for found in re.finditer(r"^ *using namespace ((?:std|boost|asio)\b[\w:]*)(?<!literals);", text, re.M):
        breach(path, text.count("\n", 0, found.start()) + 1, f"the names of {found[1]} clash with a program's global ones; qualify them")


def check_markdown(path, text):
    if sum(1 for line in outside_code(text) if line.startswith("# ")) != 1:
        breach(path, 1, "a page has exactly one heading of the first level")
    for number, line in enumerate(text.split("\n"), 1):
        for file, anchor in re.findall(r"\]\(([^)#:\s]*)(?:#([^)\s]*))?\)", line):
            if file or anchor:
                check_target(path, number, path.parent / file if file else path, anchor)


def check_mentions(path: pathlib.Path, text: str) -> None:
    """Comments, messages and scripts name pages by their path in the repository."""
    for number, line in enumerate(text.split("\n"), 1):
        for file, anchor in re.findall(r"\b(docs/[\w/]+\.(?:md|svg))(?:#([\w-]+))?", line):
            check_target(path, number, root / file, anchor)


def check_target(path: pathlib.Path, number: int, target: pathlib.Path, anchor: str) -> None:
    if not target.exists():
        breach(path, number, f"{os.path.relpath(target, root)} does not exist")
    elif anchor and target.suffix == ".md" and anchor not in anchors(target):
        breach(path, number, f"{os.path.relpath(target, root)} has no heading #{anchor}")


def anchors(page: pathlib.Path) -> set[str]:
    """As GitHub and the site make them from the headings."""
    headings = (line.lstrip("#").strip() for line in outside_code(page.read_text()) if line.startswith("#"))
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


def outside_code(text):
    inside = False
    for line in text.split("\n"):
        if line.startswith("```"):
            inside = not inside
        elif not inside:
            yield line


def check_quoted_code(path, text):
    """`<!-- from FILE -->` before a block of code: the block stands in that file, between //[ name and //] if FILE#name."""
    for found in re.finditer(r"<!-- from (\S+) -->\n+```\w*\n(.*?)```", text, re.S):
        number = text[: found.start()].count("\n") + 1
        name, _, region = found[1].partition("#")
        source = root / name
        if not source.exists():
            breach(path, number, f"{name} does not exist")
            continue
        code = source.read_text()
        if region:
            part = re.search(rf"^ *//\[ {re.escape(region)}\n(.*?)^ *//\]", code, re.S | re.M)
            if not part:
                breach(path, number, f"{name} has no region {region}")
                continue
            code = part[1]
        else:
            code = re.sub(r"\A(//[^\n]*\n)+\n*", "", code)
        if unindent(code) != unindent(found[2]):
            breach(path, number, f"the code differs from {found[1]}; copy it again")


def unindent(code):
    lines = [line.rstrip() for line in code.strip("\n").split("\n")]
    depth = min((len(line) - len(line.lstrip()) for line in lines if line), default=0)
    return [line[depth:] for line in lines]


def check_places(path, text):
    for number, line in enumerate(text.split("\n"), 1):
        if re.search(r"\bapt(-get)? +(-\S+ +)*install\b(?!.*--no-remove)", line):
            breach(path, number, "apt could remove the user's packages; pass --no-remove")
        if re.search(r"(?<![\w.])/(work|farm|root|home)/[a-z]", line):
            breach(path, number, "names a path of one machine")
        if re.search(r"\b(TODO|FIXME|XXX)\b", line) and path != pathlib.Path(__file__).resolve():
            breach(path, number, "an unfinished place")


for path in tracked("include/*.hpp", "tests/*.hpp", "tests/*.cpp", "examples/*.hpp", "examples/*.cpp", "benchmarks/*.cpp",
                    "benchmarks/*.hpp", "tools/*.hpp", "tools/*.cpp", "*.sh", "*.py"):
    text = path.read_text()
    check_licence(path, text)
    check_places(path, text)
    if path.suffix == ".hpp" and not qt_macros.is_shield(path):
        check_guard(path, text)
    if path.suffix in (".hpp", ".cpp"):
        if approx := re.search(r"\bApprox\(", text):
            breach(path, text.count("\n", 0, approx.start()) + 1, "Catch2 3 has no Approx here; use WithinAbs or WithinRel")
        for number, name, header in standard_headers.missing(path.resolve()):
            breach(path, number, f"std::{name} needs <{header}>: python3 tests/tidy/standard_headers.py --mend {path.relative_to(root)}")
    if "include" in path.relative_to(root).parts[:1]:
        check_includes(path, text)
        check_decisions(path, text)
        check_forward(path, text)
        check_one_path(path, text)
        for number, obstacle in visual_cpp.obstacles(path, text):
            breach(path, number, obstacle)
        check_using_directives(path, text)
        if qt_macros.mended(text) != text:
            breach(path, 1, "its shield against Qt's macros is missing or needless: python3 tests/tidy/qt_macros.py")
for path in tracked("*.md"):
    text = path.read_text()
    check_markdown(path, text)
    check_quoted_code(path, text)
    check_places(path, text)
for path in tracked("*.md", "*.hpp", "*.cpp", "*.py", "*.sh", "*.cmake", "*.txt", "*.in", "*.yml", "*.yaml", "*.json", ".ci/run"):
    check_mentions(path, path.read_text(errors="replace"))

# Every page of docs/ is linked from the reading order, docs/index.md, or from an index.md beside it.
for path in tracked("docs/*.md"):
    links = (root / "docs/index.md").read_text()
    beside = path.parent / "index.md"
    if beside.exists():
        links += beside.read_text()
    if path != root / "docs/index.md" and path.name not in links:
        breach(path, 1, "is not linked from docs/index.md")

breaches += layers.breaches(root)

for script in [root / "packaging/check.py"], [root / "scripts/options.py", "--check"]:
    checked = subprocess.run([sys.executable, *script], capture_output=True, text=True)
    if checked.returncode:
        breaches += (checked.stdout + checked.stderr).strip().split("\n")

print("\n".join(breaches) or "tidy")
sys.exit(bool(breaches))
