# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Runs lists.cpp on the hosts of a Network, in the current directory. Member N has host N, and the client has host 0."""

import abc
import contextlib
import pathlib
import queue
import shutil
import subprocess
import threading
import time
from collections.abc import Iterator
from typing import NamedTuple

from history import Call
from hosts import HOSTS, Network
from operating import certify, create_authority, run_tool, trust, wait_until

CLIENT = 0


class Load(NamedTuple):
    callers: int
    size: int  # Of a command's data, in bytes.
    interval: float = 0  # The least seconds between the beginnings of two calls.
    calls: int = -1  # Of all callers together; -1: until they are stopped.
    slots: int = 1  # Puts overwrite this many documents in turn.
    back_off: int = 1  # The seconds for which a caller pauses after a failure.


class Status(NamedTuple):
    leader: int = 0
    is_whole: bool = False
    elections: int = 0
    puts: int = 0  # That this member has applied.
    identity: int = 0
    text: str = ""


class Group(abc.ABC):
    """The part that is the same for perdure and for its peer in benchmarks/slow_links."""

    def __init__(self, programs: pathlib.Path, size: int = 3) -> None:
        self.programs = programs
        self.network = Network(programs / "network_wire")
        self.members = list(range(1, size + 1))
        self.processes: dict[int, subprocess.Popen[str]] = {}
        self.calls: list[Call] = []
        self.identity = 0
        create_authority("lists")
        holders: list[int | str] = ["client", "operator", *HOSTS[1:]]
        for holder in holders:
            certify(holder, "lists", address=self.network.address(holder if isinstance(holder, int) else CLIENT))
            trust(holder, "lists")

    @abc.abstractmethod
    def start(self, host: int) -> None: ...

    @abc.abstractmethod
    def status(self, member: int) -> Status: ...

    @abc.abstractmethod
    def putting(self, host: int, load: Load) -> contextlib.AbstractContextManager[None]:
        """Callers put documents during the block. Its end waits for their last calls."""

    def found(self) -> None:
        for member in self.members:
            self.start(member)
        self.identity = self.status(self.leader()).identity

    def kill(self, *hosts: int) -> None:
        for host in hosts:
            assert self.processes[host].poll() is None, f"the process on host {host} has ended by itself"
            self.processes[host].kill()
        for host in hosts:
            self.processes.pop(host).wait()

    def lose(self, member: int) -> None:
        """Its next start is that of an empty replacement."""
        self.kill(member)
        shutil.rmtree(f"data/{member}")

    def close(self) -> None:
        for process in self.processes.values():
            process.kill()
            process.wait()
        self.network.close()
        shutil.rmtree("data", ignore_errors=True)

    def others(self, member: int) -> list[int]:
        return [other for other in self.members if other != member]

    def leader(self) -> int:
        """Waits until all members vote, have caught up and name the same leader, so that the group survives the next fault."""
        seen: list[Status] = []

        def is_whole() -> bool:
            seen[:] = map(self.status, self.members)
            return all(s.is_whole and s.leader == seen[0].leader and s.leader in self.members for s in seen)

        try:
            wait_until("the group is whole", is_whole)
        except AssertionError as error:
            error.add_note("\n".join(s.text for s in seen))
            raise
        return seen[0].leader

    def writes(self, host: int, since: float) -> list[Call]:
        """The host's acknowledged writes that began since then."""
        return [c for c in self.calls if c.began >= since and c.host == host and c.kind != "read" and c.outcome == "ok"]

    def expect_progress(self, *hosts: int) -> None:
        now = time.monotonic()
        for host in hosts:
            wait_until(f"a write of host {host} succeeds", lambda: self.writes(host, now))

    def fill(self, megabytes: int) -> None:
        count, leader, now = megabytes * 10, self.leader(), time.monotonic()
        with self.putting(leader, Load(4, 100_000, calls=count, slots=count)):
            wait_until("the state is filled", lambda: sum(c.began >= now for c in self.calls) == count, extra_seconds=megabytes)
        assert len(self.writes(leader, now)) == count, "a call fails without any fault"


class Service(Group):
    def __init__(self, programs: pathlib.Path, size: int = 3, numeric: bool = False, reads: str = "confirmed") -> None:
        super().__init__(programs, size)
        self.numeric, self.reads = numeric, reads
        self.answers: dict[int, queue.SimpleQueue[str | None]] = {}
        self.appends: Load | None = None

    def address(self, member: int) -> str:
        return f"{self.network.address(member) if self.numeric else self.network.name(member)}:7001"

    def program_of(self, _host: int) -> pathlib.Path:
        return self.programs / "network_lists"

    def found(self) -> None:
        super().found()
        self.start(CLIENT)

    def start(self, host: int) -> None:
        command = [*self.network.on(host).split(), str(self.program_of(host)), str(host), str(self.identity), self.reads,
                   *(f"{member}={self.address(member)}" for member in self.members)]
        self.processes[host] = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        self.answers[host] = queue.SimpleQueue()
        threading.Thread(target=self.listen, args=(host, self.processes[host], self.answers[host]), daemon=True).start()
        if self.appends:
            self.begin(host, "appends", self.appends)

    def listen(self, host: int, process: subprocess.Popen[str], answers: queue.SimpleQueue[str | None]) -> None:
        assert process.stdout
        with open(f"{host}.log", "a", buffering=1) as log:
            for line in process.stdout:
                kind, _, rest = line.partition(" ")
                if kind == "answer":
                    answers.put(rest.strip())
                    continue
                log.write(line)
                if kind in ("append", "read", "put"):
                    began, ended, outcome, *numbers = rest.split()[:6]
                    self.calls.append(Call(host, kind, float(began), float(ended), outcome, *map(int, numbers)))
        answers.put(None)

    def ask(self, host: int, request: str) -> str:
        answer = None
        with contextlib.suppress(BrokenPipeError, queue.Empty):
            print(request, file=self.processes[host].stdin, flush=True)
            answer = self.answers[host].get(timeout=120)
        assert answer is not None, f"host {host} does not answer '{request}'; its exit code is {self.processes[host].poll()}"
        return answer

    def status(self, member: int) -> Status:
        leader, is_whole, elections, puts, identity, text = self.ask(member, "status").split(maxsplit=5)
        return Status(int(leader), is_whole == "1", int(elections), int(puts), int(identity), text)

    def begin(self, host: int, kind: str, load: Load) -> None:
        self.ask(host, f"{kind} {load.callers} {load.size} {load.calls} {round(load.interval * 1e6)} {load.slots} {load.back_off * 10**6}")

    @contextlib.contextmanager
    def putting(self, host: int, load: Load) -> Iterator[None]:
        self.begin(host, "puts", load)
        yield
        self.ask(host, "stop")

    @contextlib.contextmanager
    def appending(self, load: Load) -> Iterator[None]:
        """All processes append and read during the block, including those that start in it."""
        self.appends = load
        for host in self.processes:
            self.begin(host, "appends", load)
        yield
        self.appends = None
        for host in self.processes:
            self.ask(host, "stop")

    def lists(self) -> list[list[int]]:
        dumps: list[str] = []

        def agree() -> bool:  # A command whose outcome is unknown may still arrive between two dumps.
            dumps[:] = (self.ask(member, "dump") for member in self.members)
            return len(set(dumps)) == 1

        wait_until("all members have the same state", agree)
        return [list(map(int, values.split())) for values in dumps[0].split(";")[1:]]

    def try_ctl(self, arguments: str) -> bool:
        code, output = run_tool(self.programs / "perdure-ctl", arguments, list(map(self.address, self.members)))
        with open("ctl.log", "a") as log:
            print(f"{time.monotonic():.3f} {arguments}: {code}\n{output}", file=log)
        return code == 0

    def ctl(self, arguments: str) -> None:
        wait_until(f"perdure-ctl {arguments} succeeds", lambda: self.try_ctl(arguments))
