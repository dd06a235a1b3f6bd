#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Prints for every fault that other engines for workflows and work pools had where it is tested here, or why it is not. One that is
neither is an error.

They are from the tests and trackers of AWS' durable functions, DBOS, Restate, Temporal, Azure's durable functions, bull and Ray.
"""
import pathlib
import re
import sys

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "support"))
import coverage  # noqa: E402

# Name, what happens, and a part of the name of a test that is not named after it.
FAULTS = [
    ("D1", "killed after each record", "goes on wherever the power was lost"), ("D2", "killed between effect and record", "goes on wherever"),
    ("D3", "a caught error"), ("D4", "no value, an empty one"), ("D5", "a type that loses something"),
    ("D6", "attempts are used up", "tried again, and no restart"), ("D7", "to be done once", "to be done once"), ("D8", "an error's text"),
    ("D9", "a long pause", "tried again, and no restart"), ("D10", "an attempt is silent", "without a sign of life"),
    ("D13", "parallel steps end in any order"), ("D14", "results as they come"), ("D15", "an answer against a time limit"),
    ("D16", "results in order"), ("D17", "one has ended, one has not"), ("D19", "restarts while it sleeps", "no restart moves a sleep"),
    ("D20", "the machine was suspended"), ("D21", "the clock is behind"), ("D22", "the program does something else", "depends on more than"),
    ("D23", "the program ends early"), ("D24", "the right program comes back"), ("D25", "journals of released versions", "journals of releases go on"),
    ("D26", "versions"),
    ("D27", "the journal of a living one", "goes on wherever"), ("D28", "a step writes a variable"), ("D29", "a signal before anybody waits"),
    ("D30", "signals in another order"), ("D31", "a signal that is late"), ("D32", "a signal that is said again"),
    ("D33", "signals while it begins again", "hears each signal once"), ("D35", "cancelled", "what failed is undone"),
    ("D36", "killed between undos", "goes on wherever"), ("D37", "an undo fails"), ("D38", "stopped in good order", "stopping in good order"),
    ("D39", "started twice", "steps, a signal and a result"), ("D40", "killed before its end is on disk", "goes on wherever"),
    ("D41", "it kills its process", "kills its process"), ("D43", "a result that is too large", "too large"),
    ("D45", "one of two steps fails", "what failed is undone"),
    ("K1", "the second worker is faster", "each result counts once"), ("K2", "a worker dies with its work", "each result counts once"),
    ("K3", "a task fails everywhere", "one that fails everywhere"), ("W1", "a lease is over, and its worker alive", "each result counts once"),
    ("W2", "a worker stands still", "each result counts once"),
]

LEFT_OUT = [
    ("D11", "a step asks for a step", "steps do not get what asks for them"),
    ("D12", "waiting for a timer", "it does not compile"),
    ("D18", "no branches, a bound on branches", "steps begin when they are asked for"),
    ("D34", "a signal while it ends", "nobody has to hear every signal; its sender is told whether there was such a workflow"),
    ("D42", "60 000 steps", "there is no limit"),
    ("D44", "100 000 sleepers", "benchmarks/workflow has them"),
    ("K4", "a task that gives another result", "tasks are the user's"),
    ("W3", "a task that appends to a file", "results pass through the journal"),
    ("W4", "outputs are lost", "there are none outside the journal"),
]


def places(name: str, part: str = "") -> list[str]:
    """The files whose tests begin with the fault's name, or hold the part."""
    found = []
    for path in sorted(HERE.glob("*.cpp")):
        for written in re.findall(r'TEST_CASE\(\s*((?:"[^"]*"\s*)+)', path.read_text()):
            test = re.sub(r'"\s*"', "", written)
            if part in test if part else re.search(rf"\b{name}\b", test):
                found.append(f"workflow/{path.name}")
    return sorted(set(found)) or [f"MISSING {part}"]


if __name__ == "__main__":
    sys.exit(coverage.report(FAULTS, places, LEFT_OUT, (4, 42), "faults"))
