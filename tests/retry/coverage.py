#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Prints for every fault that other libraries for retries had where it is tested here, or why it is not. One that is neither is an error.

They are from the trackers of resilience4j, Polly, failsafe-go, Envoy, gRPC and the clouds' SDKs.
"""
import pathlib
import re
import sys

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "support"))
import coverage  # noqa: E402

FAULTS = [
    ("R1", "the pause overflows"), ("R2", "a share of what runs"), ("R3", "those that pause count"), ("R4", "the budget comes back"),
    ("R5", "the budget ends it first"), ("R7", "refused at once, not after a wait"), ("R8", "overload waits longer, with jitter"),
    ("R9", "an attempt ends at the deadline"), ("R10", "no pause beyond the deadline"), ("R11", "cancelled while it pauses"),
    ("R12", "each call has all its attempts"), ("R13", "repeated with pauses"), ("R14", "idempotent if declared"),
    ("R15", "the user's judge throws"), ("R17", "each attempt has its own time"), ("R18", "the next begins when the last has ended"),
    ("R19", "arguments as they were"), ("R24", "a hedge that need not wait"), ("R25", "a final error ends both"),
    ("R26", "a round after a hedge"), ("R27", "cancelled, not timed out"), ("R28", "a probe that never ends"),
    ("R29", "so many probes and no more"), ("R30", "late failures"), ("R31", "open for as long as was said"),
    ("R32", "exactly the limit"), ("R34", "open for no time"), ("R35", "one that waits is cancelled"), ("R36", "a place comes back"),
]

LEFT_OUT = [
    ("R6", "an adaptive limiter learns without retries", "limits are set, not learned"),
    ("R16", "a pause of negative length", "pauses are not the user's to compute"),
    ("R20", "handlers pile up at one signal", "a cancellation slot has one handler"),
    ("R21", "free attempts for what never left", "who is refused adds to the load, too"),
    ("R22", "an answer that has begun", "an operation has one result"),
    ("R23", "tokens at half of the most", "another kind of budget"),
    ("R33", "a breaker that is stored", "it counts by a clock that begins anew"),
    ("R37", "two users of one named breaker", "there are no names"),
    ("R38", "what an adaptive limiter remembers", "limits are set, not learned"),
]


def places() -> dict[str, list[str]]:
    """The files whose tests name a fault at the beginning of their name."""
    found: dict[str, list[str]] = {}
    for path in sorted(HERE.glob("*.cpp")):
        for name in re.findall(r'TEST_CASE\(\s*((?:"[^"]*"\s*)+)', path.read_text()):
            for fault in re.findall(r"\bR\d+\b", name):
                found.setdefault(fault, []).append(f"retry/{path.name}")
    return found


if __name__ == "__main__":
    FOUND = places()
    sys.exit(coverage.report(FAULTS, lambda name: sorted(set(FOUND.get(name, ["MISSING"]))), LEFT_OUT, (4, 52), "faults"))
