#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""kills.py MEMBER sqlite|rocksdb: kills real processes while they work, open and install a copy. Each checks its books when it starts."""

import contextlib
import os
import random
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path

program, database = sys.argv[1:]
CYCLES = int(os.environ.get("PERDURE_CYCLES", "6"))


class MemberError(Exception):
    pass


class Member:
    def __init__(self, work: Path, number: int, arguments: list[str]) -> None:
        self.number, self.arguments = number, arguments
        self.directory, self.rounds, self.errors = (work / f"{name}-{number}" for name in ("data", "rounds", "errors"))
        self.rounds.write_text("0\n")
        self.start()

    def start(self) -> None:
        with self.rounds.open("a") as out, self.errors.open("a") as errors:
            self.process = subprocess.Popen([program, database, self.directory, str(self.number), str(self.round()), *self.arguments],
                                            stdout=out, stderr=errors)

    def round(self) -> int:
        return int(self.rounds.read_text().split("\n")[-2])

    def kill(self) -> None:
        self.process.kill()
        if self.process.wait() != -9:
            raise MemberError(f"member {self.number} ended with {self.process.returncode}: {self.errors.read_text()}")

    def wait_for(self, what: str, is_reached: Callable[[], bool]) -> None:
        deadline = time.monotonic() + 60
        while not is_reached():
            if self.process.poll() is not None or time.monotonic() > deadline:
                raise MemberError(f"member {self.number} did not {what}: {self.errors.read_text()}")
            time.sleep(0.001)

    def advance(self, rounds: int) -> None:
        goal = self.round() + rounds
        self.wait_for("advance", lambda: self.round() >= goal)

    def wait_until_working_or(self, is_reached: Callable[[], bool]) -> None:
        before = self.round()
        self.wait_for("install a copy", lambda: is_reached() or self.round() > before)

    def is_installing(self) -> bool:
        return (self.directory / "database/.unfinished").exists()

    def is_unpacking(self) -> bool:
        return any(self.directory.glob("database/incoming/*"))


@contextlib.contextmanager
def running(count: int, sync: str = "sync") -> Iterator[list[Member]]:
    with contextlib.ExitStack() as held:
        ports = [held.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for _ in range(count)]
    addresses = [f"127.0.0.1:{port}" for port in ports] if count > 1 else []
    with tempfile.TemporaryDirectory() as work:
        members = [Member(Path(work), n + 1, [sync, *addresses]) for n in range(count)]
        try:
            yield members
        finally:
            for member in members:
                member.process.kill()
                member.process.wait()


def kill_at_random(members: list[Member]) -> None:
    for member in members:
        member.advance(60)
    for _ in range(CYCLES):
        victims = random.sample(members, random.randint(1, len(members)))
        for _ in range(2):  # The second kill may hit the opening.
            time.sleep(random.uniform(0, 0.1))
            for member in victims:
                member.kill()
            for member in victims:
                member.start()
        for member in members:
            member.advance(10)


def kill_installations(member: Member) -> None:
    """Kills a wiped member while it unpacks a copy, and while that replaces its files. A kill counts only if it has left these traces."""
    hits = 0
    for _ in range(10 * CYCLES):
        member.kill()
        shutil.rmtree(member.directory)
        member.start()
        is_in_stage = member.is_installing if hits % 2 else member.is_unpacking
        member.wait_until_working_or(member.is_unpacking)
        member.wait_until_working_or(is_in_stage)
        member.kill()
        hits += is_in_stage()
        member.start()
        member.advance(10)
        if hits == CYCLES:
            return
    raise MemberError(f"only {hits} kills hit an installation")


def loses_data_without_sync() -> bool:
    try:
        with running(1, "no-sync") as members:
            kill_at_random(members)
    except MemberError as error:
        print(f"without the sync before a trim, {error}")
        return "acknowledged data" in str(error)
    return False


with running(1) as alone:
    kill_at_random(alone)
    print(f"a durable state has survived {2 * CYCLES} kills in {alone[0].round()} rounds", flush=True)
with running(3) as group:
    kill_at_random(group)
    kill_installations(group[2])
    print(f"a group has survived {2 * CYCLES} kills of some or all members, and {CYCLES} during installations", flush=True)
# SQLite's commits survive a kill without any sync, so power_cuts.cpp has its control.
if database == "rocksdb" and not loses_data_without_sync():
    sys.exit("the kills did not find the missing sync")
