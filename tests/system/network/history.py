# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Checks that calls on append-only lists are linearizable. Each result names a position, so the final lists decide that without a search."""

import bisect
import itertools
import math
from collections.abc import Iterator
from typing import NamedTuple


class Call(NamedTuple):
    host: int
    kind: str  # append, read or put
    began: float
    ended: float
    outcome: str  # ok, refused (it had no effect), forgotten (it had one) or unknown
    key: int = 0  # The number of its list.
    value: int = 0  # The appended value, or the last one that a read saw.
    position: int = 0  # Of that value, from 1. An empty list has the value 0 at position 0.


def violations(calls: list[Call], lists: list[list[int]]) -> Iterator[str]:
    """A killed process does not report its last calls, so the lists may have values of no known call."""
    for key, values in enumerate(lists):
        positions = {value: position for position, value in enumerate([0, *values])}
        yield from (f"doubled: {value} in list {key}" for position, value in enumerate(values, 1) if positions[value] != position)
        own = [call for call in calls if call.kind != "put" and call.key == key]
        yield from wrong_results(own, positions)
        yield from wrong_order(own, positions)


def wrong_results(calls: list[Call], positions: dict[int, int]) -> Iterator[str]:
    for call in calls:
        if call.value not in positions:
            if call.outcome in ("ok", "forgotten"):
                yield f"lost: {call}"
        elif call.outcome == "ok" and call.position != positions[call.value]:
            yield f"wrong position: {call} is at {positions[call.value]}"
        elif call.outcome == "refused" and call.kind == "append":
            yield f"refused but applied: {call}"


def wrong_order(calls: list[Call], positions: dict[int, int]) -> Iterator[str]:
    """No call may take effect before one that had ended when it began."""
    def rank(call: Call) -> tuple[int, bool]:
        return positions[call.value], call.kind == "read"

    def end(call: Call) -> float:
        return math.inf if call.outcome == "unknown" else call.ended

    effective = sorted((call for call in calls if call.outcome != "refused" and call.value in positions), key=end)
    highest = list(itertools.accumulate(map(rank, effective), max))
    for call in effective:
        earlier = bisect.bisect_left(effective, call.began, key=end)
        if earlier and highest[earlier - 1] > rank(call):
            yield f"stale: {call} began after a call had seen position {highest[earlier - 1][0]}"
