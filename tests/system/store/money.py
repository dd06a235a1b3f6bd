#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Moves money between accounts by MULTI and EXEC, and finds out whether each move happened as a whole.

    money.py SECONDS PORT...     clients of nodes at these ports of this machine

Each move leaves a note in the same transaction. So at the end every account is known: it has what the notes say. Meanwhile audits read all accounts at
once; who reads the left of two keys that change together, and then the right one, finds both changed; and requests that are sent together keep their
order, though transactions use their key.
Exit status: 0 all was right; else what was wrong is printed.
"""

import random
import sys
import threading
import time
from typing import Any

import redis

ACCOUNTS = [f"account-{i}" for i in range(12)]
BEGIN = 1000
seconds, ports = float(sys.argv[1]), [int(port) for port in sys.argv[2:]]
end = time.monotonic() + seconds
wrong: list[str] = []
notes: dict[str, tuple[str, str, int, str]] = {}  # by their keys: from, to, amount, and what was answered
counts = {"audits": 0, "pairs": 0, "lines": 0}


def client() -> redis.Redis:
    """Of any node. Those that are down, or do not know, say so within some seconds."""
    return redis.Redis(port=random.choice(ports), socket_timeout=15, decode_responses=True)


def together(*commands: tuple[str | int, ...]) -> list[Any]:
    with client() as c, c.pipeline(transaction=True) as p:
        for command in commands:
            p.execute_command(*command)
        return list(p.execute())


def answer_of(e: redis.RedisError) -> str:
    return "nothing" if "nothing was changed" in str(e) or "connecting to" in str(e) else "unknown"


def move(number: int) -> None:
    for i in range(1_000_000):
        if time.monotonic() > end:
            return
        source, target = random.sample(ACCOUNTS, 2)
        amount, note = random.randint(1, 9), f"note-{number}-{i}"
        try:
            together(("decrby", source, amount), ("incrby", target, amount), ("set", note, "moved"))
            answer = "done"
        except redis.RedisError as e:
            answer = answer_of(e)
            time.sleep(0.1)
        notes[note] = source, target, amount, answer


def audit() -> None:
    while time.monotonic() < end:
        try:
            total = sum(int(cents) for cents in together(("mget", *ACCOUNTS), ("strlen", "line"))[0])
            counts["audits"] += 1
            if total != BEGIN * len(ACCOUNTS):
                wrong.append(f"an audit found {total}")
        except redis.RedisError:
            pass
        time.sleep(0.2)


def write_pairs() -> None:
    i = 0
    while time.monotonic() < end:
        i += 1
        try:
            together(("set", "left", i), ("set", "right", i))
        except redis.RedisError:
            time.sleep(0.1)


def read_pairs() -> None:
    while time.monotonic() < end:
        try:
            left, right = (int(client().get(key) or 0) for key in ("left", "right"))
            counts["pairs"] += 1
            if right < left:
                wrong.append(f"left was {left}, and then right {right}")
        except redis.RedisError:
            time.sleep(0.1)


def write_lines() -> None:
    while time.monotonic() < end:
        try:
            with client() as c, c.pipeline(transaction=False) as p:
                for _ in range(5):
                    p.append("line", "x")
                lengths = p.execute()
            counts["lines"] += 1
            if lengths != sorted(set(lengths)):
                wrong.append(f"a line that grew had the lengths {lengths}")
        except redis.RedisError:
            pass
        time.sleep(0.01)


def surely(*commands: tuple[str | int, ...]) -> list[list[str | None]]:
    """The answers of the first node that has them."""
    for _ in range(50):
        try:
            return together(*commands)
        except redis.RedisError:
            time.sleep(0.2)
    sys.exit(f"no answer to {commands}"[:200])


surely(*(("set", account, BEGIN) for account in ACCOUNTS))
threads = [threading.Thread(target=move, args=(i,)) for i in range(4)]
threads += [threading.Thread(target=f) for f in (audit, write_pairs, read_pairs, write_lines)]
for t in threads:
    t.start()
for t in threads:
    t.join()

names = list(notes)
found_notes = [there for i in range(0, len(names), 1000) for there in surely(("mget", *names[i:i + 1000]))[0]]
found_accounts = surely(("mget", *ACCOUNTS))[0]
expected = dict.fromkeys(ACCOUNTS, BEGIN)
answers = {"done": 0, "nothing": 0, "unknown": 0}
for (note, (source, target, amount, answer)), there in zip(notes.items(), found_notes):
    found = there is not None
    answers[answer] += 1
    if answer != "unknown" and found != (answer == "done"):
        wrong.append(f"{note} was answered '{answer}', and it is {'there' if found else 'missing'}")
    if found:
        expected[source] -= amount
        expected[target] += amount
for (account, cents), there in zip(expected.items(), found_accounts):
    if there != str(cents):
        wrong.append(f"{account} has {there}, and its notes make {cents}")
if counts["audits"] == 0 or answers["done"] == 0:
    wrong.append("nothing was moved, or never counted")
print(f"{answers['done']} moves, {answers['nothing']} refused, {answers['unknown']} unknown; {counts['audits']} audits, {counts['pairs']} pairs, {counts['lines']} lines")
sys.exit("\n".join(wrong[:20]) if wrong else 0)
