# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Finds headers of Asio that a released header brought along and today's does not. Programs use them without an include of their own."""

import pathlib
import re
from collections.abc import Iterable

system = pathlib.Path("/usr/include")
needs_another = {"perdure/wal/log_hold.hpp"}  # A hold comes from a log, so its user includes the log's header too.


class Includes:
    """Reads headers in the given directories as text, and ignores their conditions, except that of perdure::compiled."""

    def __init__(self, compiled: bool, *directories: pathlib.Path) -> None:
        self.compiled = compiled
        self.directories = directories
        self.known: dict[str, list[str]] = {}

    def direct(self, header: str) -> list[str]:
        if header not in self.known:
            text = "".join(file.read_text() for d in self.directories if (file := d / header).exists())
            if self.compiled:
                text = re.sub(r"^#if !defined\(PERDURE_SEPARATE_COMPILATION\)$.*?^#endif", "", text, flags=re.M | re.S)
            self.known[header] = re.findall(r"^\s*#\s*include <((?:perdure|boost/asio)\b.*?)>", text, re.M)
        return self.known[header]

    def reached(self, header: str) -> set[str]:
        found: set[str] = set()
        todo = [header]
        while todo:
            if (name := todo.pop()) not in found:
                found.add(name)
                todo += self.direct(name)
        return found


def lost(released: pathlib.Path, today: pathlib.Path, compiled: bool) -> Iterable[str]:
    """A sentence for each lost header. The arguments are directories `include`."""
    old, new = Includes(compiled, released), Includes(compiled, today, system)
    for file in sorted(released.rglob("*.hpp")):
        header = file.relative_to(released).as_posix()
        if "/detail/" not in header and header not in needs_another:
            for name in sorted(old.reached(header) - new.reached(header)):
                if name.startswith("boost/"):
                    yield f"{header} no longer brings {name}" + (" with perdure::compiled" if compiled else "")
