# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""How famous.py and own.py describe a bug that bugs.py plants in a copy of perdure's headers.

An edit is a pair of texts. The first must stand exactly once under include/perdure; spaces and line breaks do not matter. The second
replaces it. There, SAME stands for the first text, and BUG is true if this bug is switched on.
"""
from dataclasses import dataclass


@dataclass(frozen=True)
class Bug:
    name: str
    search: str  # The search that is expected to find it, chosen before the first run.
    change: str  # What the edits do to perdure.
    edits: list[tuple[str, str]]
    title: str = ""
    link: str = ""
    harm: str = ""  # What the bug did, or could do, to users of the other system.
    stops: bool = False  # It shows as members that stop.
