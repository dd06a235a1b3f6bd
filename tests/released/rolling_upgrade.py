# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Upgrades a group, a sharded cluster, or a primary and its standbys, under load from the last release to today's build.

The programs are data/rolling_*.cpp. One member changes at a time. Every command must succeed, and the others must continue while
any member but a primary is down.
"""

import pathlib
import shutil
import subprocess
import time
from collections.abc import Callable

# Member 1 is the primary, if there is one, so it is upgraded last. Member 2 goes back in the middle of the upgrade. Then all go
# back, and are upgraded again, with member 1 first.
STEPS = [(3, "today"), (2, "today"), (2, "released"), (2, "today"), (1, "today"),
         (1, "released"), (2, "released"), (3, "released"), (1, "today"), (2, "today"), (3, "today")]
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

    def start(self, member: int, program: pathlib.Path) -> None:
        (self.data / f"stop-{member}").unlink(missing_ok=True)
        with (self.data / f"errors-{member}").open("w") as errors:
            command = [str(program), self.name, "write", str(self.data), str(member), self.host]
            self.running[member] = subprocess.Popen(command, stderr=errors)

    def stop(self, member: int) -> None:
        (self.data / f"stop-{member}").touch()
        self.wait(f"member {member} to close", lambda: self.running[member].poll() == 0)
        del self.running[member]

    def end(self) -> None:
        (self.data / "end").touch()
        self.wait("the members to compare their states", lambda: all(p.poll() == 0 for p in self.running.values()))

    def await_commands(self) -> None:
        targets = {member: self.count(member) + COMMANDS for member in self.running}
        self.wait("commands", lambda: all(self.count(member) >= count for member, count in targets.items()))

    def count(self, member: int) -> int:
        file = self.data / f"acknowledged-{member}"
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


def upgrade(name: str, released: pathlib.Path, today: pathlib.Path, data: pathlib.Path, host: str) -> str:
    """Returns what went wrong, or nothing."""
    group = Group(name, data, host)
    doing = "all members run the release"
    try:
        for member in (1, 2, 3):
            group.start(member, released)
        group.await_commands()
        for step, (member, build) in enumerate(STEPS, 1):
            doing = f"member {member} changes to the build '{build}' in step {step}"
            group.stop(member)
            if (name, member) != ("rolling_standby", 1):
                group.await_commands()
            group.start(member, released if build == "released" else today)
            group.await_commands()
        doing = "member 3 loses its disk, and gets what both builds wrote"
        group.stop(3)
        shutil.rmtree(data / "member-3")
        if name == "rolling_standby":  # The primary binds each id to a disk.
            (data / "member-1/standby-3").unlink()
        group.start(3, today)
        group.await_commands()
        doing = "the members end"
        group.end()
    except UpgradeError as error:
        return f"fails while {doing}\n    {error}\n"
    finally:
        for process in group.running.values():
            process.kill()
            process.wait()
    return ""
