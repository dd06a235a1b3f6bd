#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Measures the time from the loss of a group's leader until a new leader has committed a command.

The leader has 64 commands of 256 bytes in flight. A frozen leader keeps its connections open, like a machine without power.
The libraries have an election timeout of one second. The floor is one command of floor_member, without any time to notice the fault.
"""
import argparse
import random
import signal
import time
from collections import defaultdict
from contextlib import ExitStack
from pathlib import Path
from statistics import median

from compare import ONE_GROUP, PEERS, print_header, print_row, retried
from members import Contender, Disturbed, Members, started, wait_until

CONTENDERS = {name: ONE_GROUP[name][0] for name in ("perdure", *PEERS)} | {"perdure, default timeout": Contender("perdure")}
FAULTS = (signal.SIGSTOP, signal.SIGKILL)


def pause_ms(members: Members, fault: signal.Signals) -> float:
    members.let_first_lead()
    members.tell(f"run 64 100 {1 << 40}")
    time.sleep(random.uniform(0.5, 0.7))  # The fault must not keep step with the members' timers.
    if members.status(1).applied == 0 or members.processes[0].poll() is not None:
        raise Disturbed(f"the leader of {members.name} is not under load")
    began = time.monotonic()
    members.processes[0].send_signal(fault)
    if not wait_until(lambda: any(members.status(member).led for member in (1, 2)), 30, 0.002):
        raise Disturbed(f"{members.name} elected no leader")
    members.ask("run 1 100 1", member=1 if members.status(1).led else 2)
    took = time.monotonic() - began
    for process in members.processes:  # Their attempts to reconnect would disturb the next group.
        process.kill()
    return 1000 * took


def turn(build: Path) -> dict[str, list[float]]:
    with started(Contender("floor", "DIRECT=1"), 1, 256, build, build) as floor:
        floor.let_first_lead()
        command_ms = floor.run(1, 0.1).latency_us / 1000
    with ExitStack() as cleanup:
        groups: dict[str, list[Members]] = defaultdict(list)
        for name in [*CONTENDERS] * len(FAULTS):  # All start now, so that their first elections overlap.
            groups[name].append(cleanup.enter_context(started(CONTENDERS[name], 1, 256, build, build)))
            groups[name][-1].status()
        return {name: list(map(pause_ms, own, FAULTS)) for name, own in groups.items()} | {"floor": [command_ms] * len(FAULTS)}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=Path, help="the directory of the members' programs; their data goes there too")
    parser.add_argument("--turns", type=int, default=5)
    given = parser.parse_args()
    if given.turns < 1 or not (given.build / "perdure_member").is_file():
        parser.error(f"--turns must be at least 1, and {given.build} must have the members that compare.sh builds")
    print_header("ms until the next commit: median (range)", "the leader freezes", "the leader is killed")
    turns = [retried(lambda: turn(given.build)) for _ in range(given.turns)]
    for name in turns[0]:
        print_row(name, *(f"{median(ms):.1f} ({min(ms):.1f} to {max(ms):.1f})" for ms in zip(*(each[name] for each in turns))))


if __name__ == "__main__":
    main()
