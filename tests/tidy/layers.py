# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Compares the tables of dependencies in docs/architecture.md with the includes, in both directions."""

import re
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

PAGE = "docs/architecture.md"
SORTED_PARTS = ("wal", "snapshot", "replicated")  # Each private file of these is in a folder.
GROUP = "replicated/detail/group/"


class Include(NamedTuple):
    place: str  # file:line
    user: str  # This path and the next are relative to include/perdure.
    used: str


def includes_in(root: Path) -> Iterator[Include]:
    for path in sorted((root / "include/perdure").rglob("*.hpp")):
        for number, line in enumerate(path.read_text().splitlines(), 1):
            if found := re.match(r"\s*#\s*include <perdure/([^>]+)>", line):
                yield Include(f"{path.relative_to(root)}:{number}", path.relative_to(root / "include/perdure").as_posix(), found[1])


def table(page: str, head: str) -> dict[str, list[str]]:
    """For each name in the first column, the names in the last."""
    rows = [line.split("|") for line in page.partition(head)[2].partition("\n\n")[0].splitlines() if line.startswith("| `")]
    return {name: re.findall(r"`(.+?)`", row[-2]) for row in rows for name in re.findall(r"`(.+?)`", row[1])}


def missing_rows(listed: set[str], folders: set[str]) -> Iterator[str]:
    yield from (f"{PAGE}:1: {name} has no row" for name in sorted(folders - listed))
    yield from (f"{PAGE}:1: {name} has a row, but no folder" for name in sorted(listed - folders))


def part_of(header: str) -> str:
    return re.split(r"[/.]", header)[0]


def check_parts(listed: dict[str, list[str]], parts: set[str], includes: list[Include]) -> Iterator[str]:
    def below(part: str) -> set[str]:
        found = [part]
        for known in found:
            found += [other for other in listed.get(known, []) if other not in found]
        return set(found)

    yield from missing_rows(set(listed), parts)
    for place, user, used in includes:
        if {part_of(user), part_of(used)} <= parts and part_of(used) not in below(part_of(user)):
            yield f"{place}: by {PAGE}, the part {part_of(user)} does not include {part_of(used)}"
    real = {(part_of(user), part_of(used)) for _, user, used in includes}
    for part, others in listed.items():
        for other in others:
            if (part, other) not in real:
                yield f"{PAGE}:1: the part {part} includes nothing of {other}"
            elif part in below(other):
                yield f"{PAGE}:1: the parts {part} and {other} include each other"


def private_includes(part: str, includes: list[Include]) -> Iterator[Include]:
    """The includes among a part's private files, even through its public headers. Their paths are relative to detail/."""
    private = f"{part}/detail/"
    used_by = defaultdict(list)
    for _, user, used in includes:
        used_by[user].append(used)
    for place, user, first in includes:
        reached = [first] if user.startswith(private) else []
        for used in reached:
            if used.startswith(private):
                yield Include(place, user.removeprefix(private), used.removeprefix(private))
            elif part_of(used) == part:
                reached += [further for further in used_by[used] if further not in reached]


def check_folders(listed: dict[str, list[str]], entries: set[str], includes: list[Include]) -> Iterator[str]:
    yield from missing_rows(set(listed), entries)
    for row, (folder, others) in enumerate(listed.items()):
        inner = [(place, used) for place, user, used in includes if user.startswith(folder)]
        for place, used in inner:
            if not used.startswith((folder, *others)):
                yield f"{place}: by {PAGE}, {folder} does not include {used}"
        for other in others:
            if not any(used.startswith(other) for _, used in inner):
                yield f"{PAGE}:1: {folder} includes nothing of {other}"
            elif other in list(listed)[row:]:
                yield f"{PAGE}:1: {folder} includes {other}, which is not above it"


def check_group(listed: dict[str, list[str]], folders: set[str], includes: list[Include]) -> Iterator[str]:
    """A folder includes the folders above it, group_effects.hpp, and the files that its row names."""
    yield from missing_rows(set(listed), folders)
    for row, (folder, files) in enumerate(listed.items()):
        free = (*list(listed)[: row + 1], "group_effects.hpp")
        inner = [(place, used.removeprefix(GROUP)) for place, user, used in includes if user.startswith(GROUP + folder) and used.startswith(GROUP)]
        upward = [(place, used) for place, used in inner if not used.startswith(free)]
        yield from (f"{place}: by {PAGE}, group/{folder} does not include {used}" for place, used in upward if used not in files)
        yield from (f"{PAGE}:1: the row of group/{folder} need not name {file}" for file in files if file not in {used for _, used in upward})


def breaches(root: Path) -> Iterator[str]:
    headers = root / "include/perdure"
    page, includes = (root / PAGE).read_text(), list(includes_in(root))
    parts = {folder.name for folder in headers.iterdir() if folder.is_dir()} - {"detail"}
    yield from check_parts(table(page, "| part | includes |"), parts, includes)
    for part in SORTED_PARTS:
        entries = {entry.name + "/" * entry.is_dir() for entry in (headers / part / "detail").iterdir()}
        yield from check_folders(table(page, f"| `{part}/detail/` | job | includes |"), entries, list(private_includes(part, includes)))
    folders = {entry.name + "/" for entry in (headers / GROUP).iterdir() if entry.is_dir()}
    yield from check_group(table(page, f"| `{GROUP}` | job | also includes |"), folders, includes)
