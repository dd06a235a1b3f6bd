# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Upgrades a group under load from a release to today's build, one member at a time: see data/rolling_*.cpp.

Every command must succeed, and the others must continue while one member is down.
"""

import os
import pathlib
import shutil
import subprocess
import time
from collections.abc import Callable

STEPS = {
    # Member 2 goes back in the middle of the upgrade. Then the whole group goes back, and is upgraded again.
    "rolling_upgrade": [(1, "today"), (2, "today"), (2, "released"), (2, "today"), (3, "today"),
                        (1, "released"), (2, "released"), (3, "released"), (3, "today"), (2, "today"), (1, "today")],
    # For a release without stamps; the others take the steps above.
    # The group goes back with the option. Then all members have run today's default, but only the last step has them do so together.
    "rolling_sqlite": [(1, "format 1"), (2, "format 1"), (3, "format 1"), (1, "released"), (2, "released"), (3, "released"),
                       (1, "today"), (2, "today"), (2, "released"), (3, "today"), (2, "today")],
}
COMMANDS = 30  # of each running member, between two actions
SECONDS = 120  # for each wait, on a busy machine


class UpgradeError(Exception):
    pass


class Group:
    def __init__(self, name: str, data: pathlib.Path, host: str) -> None:
        data.mkdir(parents=True)
        self.name = name
        self.data = data
        self.host = host
        self.running: dict[int, subprocess.Popen[bytes]] = {}

    def start(self, member: int, program: pathlib.Path, has_format_1: bool = False) -> None:
        (self.data / f"stop-{member}").unlink(missing_ok=True)
        with (self.data / f"errors-{member}").open("w") as errors:
            command = [str(program), self.name, "write", str(self.data), str(member), self.host]
            self.running[member] = subprocess.Popen(command, stderr=errors, env=os.environ | ({"FORMAT_1": "1"} if has_format_1 else {}))

    def stop(self, member: int) -> None:
        (self.data / f"stop-{member}").touch()
        self.wait(f"member {member} to close", lambda: self.running[member].poll() == 0)
        del self.running[member]

    def end(self) -> None:
        (self.data / "end").touch()
        self.wait("the members to compare their states", lambda: all(p.poll() == 0 for p in self.running.values()))

    def await_commands(self, kind: str = "acknowledged") -> None:
        targets = {member: self.count(kind, member) + COMMANDS for member in self.running}
        self.wait(f"commands ({kind})", lambda: all(self.count(kind, member) >= count for member, count in targets.items()))

    def count(self, kind: str, member: int) -> int:
        file = self.data / f"{kind}-{member}"
        return int(file.read_text()) if file.exists() else 0

    def wait(self, what: str, is_done: Callable[[], bool]) -> None:
        end = time.monotonic() + SECONDS
        while not is_done():
            for member, process in self.running.items():
                if status := process.poll():
                    raise UpgradeError(f"member {member}: {(self.data / f'errors-{member}').read_text().strip() or status}")
            if time.monotonic() > end:
                raise UpgradeError(f"waited {SECONDS} s for {what}")
            time.sleep(0.005)


def upgrade(name: str, released: pathlib.Path, today: pathlib.Path, data: pathlib.Path, host: str, has_stamps: bool) -> str:
    """Returns what went wrong, or nothing. If the release has stamps, the SQL that needs them must work in every step."""
    group = Group(name, data, host)
    keeps_stamps = name == "rolling_sqlite" and has_stamps
    steps = STEPS["rolling_upgrade" if keeps_stamps else name]
    kind = "tokens" if keeps_stamps else "acknowledged"
    doing = "all members run the release"
    try:
        for member in (1, 2, 3):
            group.start(member, released)
        group.await_commands(kind)
        for step, (member, build) in enumerate(steps, 1):
            doing = f"member {member} changes to the build '{build}' in step {step}"
            group.stop(member)
            group.await_commands(kind)
            if not keeps_stamps and any(data.glob("tokens-*")):
                raise UpgradeError("the new rules for SQL began before all members had them")
            group.start(member, released if build == "released" else today, build == "format 1")
            group.await_commands(kind)
        if name == "rolling_sqlite":
            doing = "the new rules hold, and member 3 replays the commands of both releases"
            group.await_commands("tokens")
            group.stop(3)
            shutil.rmtree(data / "member-3")
            group.start(3, today)
            group.await_commands("tokens")
        doing = "the members end"
        group.end()
    except UpgradeError as error:
        return f"fails while {doing}\n    {error}\n"
    finally:
        for process in group.running.values():
            process.kill()
            process.wait()
    return ""
