# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Runs the three members of a group as processes on 127.0.0.1, and measures what they use.

A member's arguments are: its id from 1 to 3, its directory, the number of groups, the bytes of a command, and the three ports.
It answers each line of its input with one line, and exits if a command fails:

    status                       groups that have a leader, groups that this member leads, commands that it has applied
    lead                         the same, and the member asks to lead all groups
    run IN_FLIGHT SECONDS MOST   commands that ended, and in seconds: the run, the median latency, its 99th percentile, and the
                                 longest pause in which no command ended
    mix IN_FLIGHT SECONDS MOST   the same with nine linearizable reads for each command; only for `sharded` and dragonboat
    each IN_FLIGHT SECONDS MOST  as mix, with a goroutine for each call in flight; only for dragonboat
    rows                         the rows that linearizable reads of all groups find; only for perdure, and too few while it opens

A run spreads its commands evenly over the groups, and gives a new one when one ends, until SECONDS have passed or MOST are given.
"""
import os
import select
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

BUILD = Path(os.environ.get("PERDURE_MEMBERS") or Path(__file__).resolve().parents[2] / "build/benchmarks/benchmarks")


class Disturbed(Exception):
    """The measurement does not count, for example because the leader changed."""


@dataclass(frozen=True)
class Contender:
    program: str
    settings: str = ""  # Environment variables, as "A=1 B=2".
    build: Path | None = None  # The directory of its program, if that is not with the others.


class Status(NamedTuple):
    with_leader: int
    led: int
    applied: int


class Run(NamedTuple):
    processor_us: float  # For each command, of all members together.
    rate: float
    latency_us: float
    tail_latency_us: float
    longest_pause_ms: float


def wait_until(condition: Callable[[], bool], seconds: float, pause: float) -> bool:
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(pause)
    return True


class Members:
    def __init__(self, name: str, start: Callable[[], list[subprocess.Popen[bytes]]], directory: Path, groups: int) -> None:
        self.name = name
        self.start = start
        self.processes = start()
        self.directory = directory
        self.groups = groups

    def tell(self, order: str, member: int = 0) -> None:
        stdin = self.processes[member].stdin
        assert stdin
        try:
            stdin.write(f"{order}\n".encode())
        except BrokenPipeError:
            raise Disturbed(f"member {member + 1} of {self.name} has ended") from None

    def ask(self, order: str, member: int = 0) -> list[str]:
        self.tell(order, member)
        return self.answer(order, member)

    def answer(self, order: str, member: int) -> list[str]:
        process = self.processes[member]
        assert process.stdout
        if select.select([process.stdout], [], [], 120)[0] and (answer := process.stdout.readline()):
            return str(answer, "ascii").split()
        raise Disturbed(f"member {member + 1} of {self.name} did not answer '{order}'")

    def status(self, member: int = 0, order: str = "status") -> Status:
        return Status(*map(int, self.ask(order, member)))

    def let_first_lead(self) -> None:
        if not wait_until(lambda: self.status(order="lead").led == self.groups, 30, 0.2):
            raise Disturbed(f"member 1 of {self.name} did not become the leader")

    def run(self, in_flight: int, seconds: float, most: int = 1 << 40) -> Run:
        """Commands enter at the leader. The processor time includes what the members do after the last answer."""
        before = self.processor_seconds()
        count, took, latency, tail, pause = map(float, self.ask(f"run {in_flight} {seconds} {most}"))
        first = self.status()
        if first.led != self.groups:
            raise Disturbed(f"the leader of {self.name} changed")
        if not wait_until(lambda: all(self.status(member).applied == first.applied for member in (1, 2)), 5, 0.02):
            raise Disturbed(f"a follower of {self.name} did not apply every command")
        wait_until(lambda: not self.hold_removed_files(), 5, 0.02)  # Freeing them would slow the next contender's disk.
        return Run(1e6 * (self.processor_seconds() - before) / count, count / took, 1e6 * latency, 1e6 * tail, 1e3 * pause)

    def run_on(self, members: list[int], in_flight: int, seconds: float, kind: str = "run", most: int = 1 << 40) -> Run:
        """Commands enter at each of these members, whoever leads. The latencies are those of the slowest one."""
        before = self.processor_seconds()
        order = f"{kind} {in_flight} {seconds} {most}"
        for member in members:
            self.tell(order, member)
        counts, times, latencies, tails, pauses = zip(*(map(float, self.answer(order, member)) for member in members))
        if not wait_until(lambda: len({self.status(member).applied for member in range(3)}) == 1, 5, 0.02):
            raise Disturbed(f"a member of {self.name} did not apply every command")
        wait_until(lambda: not self.hold_removed_files(), 5, 0.02)
        return Run(1e6 * (self.processor_seconds() - before) / sum(counts), sum(counts) / max(times), 1e6 * max(latencies),
                   1e6 * max(tails), 1e3 * max(pauses))

    def leaders(self) -> list[int]:
        """Waits until each group has a leader. Returns the members that lead."""
        if not wait_until(lambda: sum(self.status(member).led for member in range(3)) == self.groups, 120, 0.2):
            raise Disturbed(f"a group of {self.name} has no leader")
        return [member for member in range(3) if self.status(member).led]

    def await_placement(self) -> None:
        """Waits until all shards are founded, and each has a leader."""
        if not wait_until(lambda: self.ask("misplaced") == ["0"], 300, 0.5):
            raise Disturbed(f"{self.name} did not found its shards")
        self.leaders()

    def restart(self, rows: int) -> float:
        """Kills all members, and starts them again. Returns the seconds until each of them reads all rows."""
        for process in self.processes:
            process.kill()
        for process in self.processes:
            process.wait()
        began = time.monotonic()
        self.processes = self.start()
        for member in range(3):
            if not wait_until(lambda: self.ask("rows", member) == [str(rows)], 300, 0.05):
                raise Disturbed(f"member {member + 1} of {self.name} did not find its {rows} rows")
        return time.monotonic() - began

    def written_mb(self) -> float:
        """What a member has given to the disk, on average, once that has stopped growing. Files in memory do not count."""
        def now() -> float:
            lines = (line for process in self.processes for line in Path(f"/proc/{process.pid}/io").read_text().splitlines())
            return sum(int(line.split()[1]) for line in lines if line.startswith("write_bytes")) / len(self.processes) / 1e6

        while True:  # A snapshot may be in progress, and its trial only takes processor time.
            written, busy = now(), self.processor_seconds()
            time.sleep(1)
            if now() - written < 1 and self.processor_seconds() - busy < 0.2:
                return now()

    def hold_removed_files(self) -> bool:
        for link in (link for process in self.processes for link in Path(f"/proc/{process.pid}/fd").iterdir()):
            with suppress(FileNotFoundError):
                if (file := os.readlink(link)).endswith(" (deleted)") and self.directory.name in file:
                    return True
        return False

    def fail_over(self) -> float:
        """Kills the leader of all groups. Returns the seconds until each group has committed a command of another member."""
        self.processes[0].kill()
        began = time.monotonic()
        if int(self.ask(f"run {self.groups} 100 {self.groups}", member=1)[0]) != self.groups:
            raise Disturbed(f"a group of {self.name} did not commit")
        return time.monotonic() - began

    def processor_seconds(self) -> float:
        """In user and kernel mode, of all threads. The clock's id is the one that clock_getcpuclockid computes on Linux."""
        return sum(time.clock_gettime(~process.pid << 3 | 2) for process in self.processes)

    def memory_mb(self, field: str) -> float:
        """Of the largest member: VmRSS is what it has now, and VmHWM is its peak."""
        lines = (line for process in self.processes for line in Path(f"/proc/{process.pid}/status").read_text().splitlines())
        return max(int(line.split()[1]) for line in lines if line.startswith(field)) * 1024 / 1e6

    def descriptors(self) -> int:
        return max(len(os.listdir(f"/proc/{process.pid}/fd")) for process in self.processes)

    def disk_mb(self) -> float:
        """What one member has allocated."""
        du = subprocess.run(["du", "--summarize", "--block-size=1", self.directory / "1"], stdout=subprocess.PIPE, text=True)
        return int(du.stdout.split()[0]) / 1e6


def free_ports(count: int) -> list[str]:
    with ExitStack() as taken:
        return [str(taken.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1]) for _ in range(count)]


@contextmanager
def started(contender: Contender, groups: int, command_bytes: int, under: Path, build: Path = BUILD, count: int = 3) -> Iterator[Members]:
    environment = os.environ | dict(setting.split("=") for setting in contender.settings.split())
    program = (contender.build or build).resolve() / f"{contender.program}_member"
    ports = free_ports(count)
    environment["MORE_PORTS"] = ",".join(ports[3:])
    with ExitStack() as cleanup:
        directory = Path(cleanup.enter_context(tempfile.TemporaryDirectory(dir=under)))

        def start() -> list[subprocess.Popen[bytes]]:
            processes = []
            for member in map(str, range(1, count + 1)):
                command = [str(program), member, str(directory / member), str(groups), str(command_bytes), *ports[:3]]
                process = subprocess.Popen(command, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
                processes.append(cleanup.enter_context(process))
            for process in processes:
                cleanup.callback(process.kill)
            return processes

        yield Members(contender.program, start, directory, groups)
