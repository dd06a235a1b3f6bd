# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Who may write a backup, and how it stops: the promises of docs/backup.md, with real processes. locks.sh runs it.

Each case has its own prefix, and all run concurrently. A service runs in its own namespaces, which give it a host name, a path
and the boot id of a kernel.
"""

import concurrent.futures
import contextlib
import dataclasses
import os
import pathlib
import shutil
import socket
import subprocess
import sys
import tempfile
import threading
import time
import traceback
import uuid
from collections.abc import Callable

program, server_port = sys.argv[1], int(sys.argv[2])


def seconds_until(what: str, limit: float, holds: Callable[[], object]) -> float:
    began = time.monotonic()
    while not holds():
        assert time.monotonic() - began < limit, f"not within {limit} s: {what}"
        time.sleep(0.2)
    return time.monotonic() - began


def free_address() -> str:
    with socket.create_server(("127.0.0.1", 0)) as s:
        return f"127.0.0.1:{s.getsockname()[1]}"


class Link:
    """A connection to the server that can be silent, or slow to take large requests."""

    def __init__(self) -> None:
        self.is_silent, self.is_slow = False, False
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self) -> None:
        while True:
            client = self.listener.accept()[0]
            server = socket.create_connection(("127.0.0.1", server_port))
            for ends in (client, server), (server, client):
                threading.Thread(target=self.forward, args=ends, daemon=True).start()

    def forward(self, source: socket.socket, target: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while data := source.recv(16384):
                while self.is_silent:
                    time.sleep(0.1)
                if self.is_slow:
                    time.sleep(len(data) / 20_000)
                target.sendall(data)
            target.shutdown(socket.SHUT_WR)


@dataclasses.dataclass
class Status:
    value: int
    backed_up: int
    problems: list[str]


class Service:
    def __init__(self, process: subprocess.Popen[str]) -> None:
        self.process = process

    def send(self, line: str) -> None:
        assert self.process.stdin
        self.process.stdin.write(line + "\n")
        self.process.stdin.flush()

    def ask(self, line: str = "status") -> Status:
        assert self.process.stdout
        self.send(line)
        ok, value, backed_up, *problems = self.process.stdout.readline().split() or ["ended", "0", "0"]
        assert ok == "ok", f"the service has ended at '{line}'"
        return Status(int(value), int(backed_up), problems)

    def back_up(self, number: int, limit: float = 20) -> float:
        """Adds the number, and waits until the backup advances."""
        before = self.ask().backed_up
        self.ask(f"add {number}")
        return seconds_until("the backup advances", limit, lambda: self.ask().backed_up > before)

    def stop(self) -> float:
        began = time.monotonic()
        self.send("stop")
        assert self.process.wait(60) == 0
        return time.monotonic() - began

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()


class Case:
    def __init__(self, name: str) -> None:
        self.name, self.root, self.link = name, pathlib.Path(name).absolute(), Link()
        (self.root / "volume").mkdir(parents=True)
        self.log = self.root / "log"
        self.services: list[Service] = []

    def environment(self, port: int = server_port) -> dict[str, str]:
        return {"PATH": os.environ["PATH"], "PREFIX": self.name + "/", "AWS_ENDPOINT_URL": f"http://127.0.0.1:{port}",
                "AWS_REGION": "us-east-1", "AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "testtest"}

    def start(self, volume: str, *words: str, role: str = "single", host: str = "shop-0", boot: str = "first",
              uses_link: bool = False) -> Service:
        """Each service sees its volume under the same path."""
        (self.root / volume).mkdir(exist_ok=True)
        boot_id = self.root / f"boot-{boot}"
        if not boot_id.exists():
            boot_id.write_text(f"{uuid.uuid4()}\n")
        setup = ('mount --bind "$1" volume && mount --bind "$2" /proc/sys/kernel/random/boot_id && hostname "$3" && '
                 'shift 3 && exec "$@"')
        with self.log.open("a") as log:
            process = subprocess.Popen(
                ["unshare", "--map-root-user", "--mount", "--uts", "sh", "-c", setup, "sh", volume, boot_id, host, program, role,
                 "volume/data", *words], cwd=self.root, env=self.environment(self.link.port if uses_link else server_port),
                stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, text=True)
        self.services.append(Service(process))
        return self.services[-1]

    def production(self, uses_link: bool = False) -> Service:
        service = self.start("production", uses_link=uses_link)
        service.back_up(1)
        return service

    def copy_volume(self, to: str) -> None:
        shutil.copytree(self.root / "production", self.root / to)

    def run(self, *words: str | pathlib.Path) -> str:
        return subprocess.run([program, *words], env=self.environment(), check=True, stdout=subprocess.PIPE, text=True).stdout

    def restored(self) -> int:
        directory = tempfile.mkdtemp(dir=self.root)
        self.run("restore", directory)
        return int(self.run("read", directory))

    def stored(self) -> pathlib.Path:
        """The server's files."""
        return pathlib.Path("data/snapshots") / self.name


def crash_on_the_same_kernel(c: Case) -> str:
    c.production().kill()
    service = c.start("production", host="shop-1")
    service.ask("add 2")
    took = seconds_until("it continues", 20, lambda: service.ask().backed_up == 2)
    assert c.restored() == 3
    return f"continues after {took:.0f} s"


def owner_continues(c: Case, volume: str, host: str, boot: str, life: float = 1000) -> str:
    c.production().kill()
    c.copy_volume("moved")
    began = started = time.monotonic()
    service = c.start(volume, host=host, boot=boot)
    service.ask("add 2")
    is_refused = host != "shop-0"  # Its async_open fails, but it still continues.
    problem = "backup_failed:locked" if is_refused else "backup_failed"
    seconds_until("it lists a problem", 20, lambda: service.ask().problems == [problem])
    while service.ask().backed_up != 2:
        assert time.monotonic() - began < 120, "it does not continue within two minutes"
        if time.monotonic() - started > life:
            service.kill()
            service, started = c.start(volume, host=host, boot=boot), time.monotonic()
        time.sleep(0.5)
    took = time.monotonic() - began
    assert took >= 90 and not service.ask().problems and c.restored() == 3
    assert ("the backup:" in c.log.read_text()) == is_refused
    return f"continues after {took:.0f} s"


def reboot(c: Case) -> str:
    return owner_continues(c, "production", "shop-0", "second")


def new_host_name(c: Case) -> str:
    return owner_continues(c, "production", "shop-1", "second")


def moved(c: Case) -> str:
    return owner_continues(c, "moved", "shop-0", "first")


def reboot_and_a_kill_every_7_seconds(c: Case) -> str:
    return owner_continues(c, "production", "shop-0", "second", 7)


def copy_is_refused(c: Case, production: Service, boot: str) -> float:
    copy = c.start("staging", boot=boot)
    copy.ask("add 1000")
    took = seconds_until("the copy is locked out", 60, lambda: copy.ask().problems == ["backup_failed:locked"])
    assert production.ask().backed_up == 1
    copy.kill()
    return took


def copy_of_idle_production(c: Case, boot: str = "first") -> str:
    production = c.production()
    c.copy_volume("staging")
    took = copy_is_refused(c, production, boot)
    production.stop()
    again = c.start("staging", boot=boot)
    seconds_until("the copy is refused by a free lock", 20, lambda: again.ask().problems == ["backup_failed:locked"])
    production = c.start("production")
    production.ask("add 2")
    production.stop()
    assert c.restored() == 3
    return f"locked after {took:.0f} s, and for good"


def copy_on_another_machine(c: Case) -> str:
    return copy_of_idle_production(c, "another")


def copy_of_busy_production(c: Case) -> str:
    production = c.production()
    c.copy_volume("staging")
    copy = c.start("staging")
    copy.ask("add 1000")
    seconds_until("the copy waits", 20, lambda: copy.ask().problems)
    production.back_up(2)
    took = seconds_until("the copy is locked out", 20, lambda: copy.ask().problems == ["backup_failed:locked"])
    assert c.restored() == 3
    return f"locked after {took:.0f} s"


def copy_during_a_long_upload(c: Case) -> str:
    production = c.production(uses_link=True)
    c.copy_volume("staging")
    c.link.is_slow = True
    production.ask("pad 1600000")  # One request of 80 seconds.
    time.sleep(3)
    took = copy_is_refused(c, production, "another")
    c.link.is_slow = False
    seconds_until("the upload ends", 30, lambda: production.ask().backed_up == 2)
    production.ask("add 2")
    production.stop()
    assert c.restored() == 3
    return f"locked after {took:.0f} s"


def new_leader_and_clean_stop_of_a_group(c: Case) -> str:
    addresses = [free_address() for _ in range(3)]
    members = [c.start(f"member-{n}", str(n), *addresses, role="member") for n in (1, 2, 3)]
    members[0].ask("add 0")
    seconds_until("a leader sends", 30, lambda: any(m.ask().backed_up for m in members))
    leader = max(members, key=lambda m: m.ask().backed_up)
    before = leader.ask().backed_up
    leader.kill()
    members.remove(leader)
    took = seconds_until("the next leader sends", 30, lambda: any(m.ask().backed_up >= before for m in members))
    members[0].ask("add 5")
    for m in sorted(members, key=lambda m: m.ask().backed_up):  # The leader is the last, and has no quorum then.
        m.stop()
    c.run("restore", c.root / "new-1/data")
    members = [c.start(f"new-{n}", str(n), *addresses, role="member") for n in (1, 2, 3)]
    seconds_until("the restored group has the last command", 30, lambda: members[0].ask().value == 5)
    return f"continues after {took:.0f} s"


def promoted_standby(c: Case) -> str:
    address = free_address()
    primary, standby = c.start("production", address), c.start("standby", address, role="standby", host="shop-1")
    primary.back_up(1)
    primary.kill()
    standby.send("promote")
    standby.ask("add 2")
    took = seconds_until("it continues", 20, lambda: standby.ask().backed_up == 2)
    assert c.restored() == 3
    return f"continues after {took:.0f} s"


def restore_that_continues(c: Case) -> str:
    old = c.production()
    c.run("restore", c.root / "restored/data", "continue")
    new = c.start("restored", host="shop-1", boot="another")
    new.ask("add 2")
    took = seconds_until("it continues", 20, lambda: new.ask().backed_up == 2)
    seconds_until("the idle old writer stops", 45, lambda: old.ask().problems == ["backup_failed:locked"])
    assert c.restored() == 3
    return f"continues after {took:.0f} s"


def clean_stop(c: Case) -> str:
    service = c.production()
    for _ in range(99):
        service.ask("add 1")
    took = service.stop()
    assert c.restored() == 100
    return f"complete after {took:.1f} s"


def stop_with_a_silent_storage(c: Case) -> str:
    service = c.production(uses_link=True)
    c.link.is_silent = True
    service.ask("add 2")
    time.sleep(2)
    took = service.stop()
    assert took < 10 and "incomplete backup, at position 2" in c.log.read_text()
    return f"ends after {took:.1f} s"


def start_with_a_silent_storage(c: Case) -> str:
    c.link.is_silent = True
    service = c.start("production", uses_link=True)
    service.ask("add 1")
    seconds_until("it lists a problem", 60, lambda: service.ask().problems == ["backup_failed"])
    c.link.is_silent = False
    seconds_until("the backup begins", 60, lambda: service.ask().backed_up == 1)
    assert c.restored() == 1
    return "serves meanwhile"


def emptied_bucket(c: Case) -> str:
    service = c.production()
    shutil.rmtree(c.stored())
    service.ask("add 2")
    took = seconds_until("it begins again", 20, lambda: service.ask().backed_up == 2)
    assert c.restored() == 3 and not service.ask().problems
    return f"begins again after {took:.0f} s"


def attempt(case: Callable[[Case], str]) -> bool:
    c = Case(case.__name__)
    try:
        print(f"{c.name}: {case(c)}\n", end="", flush=True)
        return True
    except (AssertionError, OSError, subprocess.SubprocessError):
        print(f"{c.name}: FAILED\n{traceback.format_exc()}{c.log.read_text()}", flush=True)
        return False
    finally:
        for service in c.services:
            service.kill()


cases: list[Callable[[Case], str]] = [
    crash_on_the_same_kernel, reboot, new_host_name, moved, reboot_and_a_kill_every_7_seconds, copy_of_idle_production,
    copy_on_another_machine, copy_of_busy_production, copy_during_a_long_upload, new_leader_and_clean_stop_of_a_group,
    promoted_standby, restore_that_continues, clean_stop, stop_with_a_silent_storage, start_with_a_silent_storage, emptied_bucket]
by_name = {case.__name__: case for case in cases}
if unknown := set(sys.argv[3:]) - set(by_name):
    sys.exit(f"no such case: {', '.join(unknown)}; choose from {', '.join(by_name)}")
with concurrent.futures.ThreadPoolExecutor(len(cases)) as pool:
    sys.exit(0 if all(list(pool.map(attempt, [by_name[name] for name in sys.argv[3:] or by_name]))) else 1)
