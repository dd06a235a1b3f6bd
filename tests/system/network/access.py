# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Runs the tutorial on three hosts, and checks that only processes with a service's secret read or change it."""

import contextlib
import functools
import pathlib
import re
import shutil
import subprocess
import time
from collections.abc import Iterator

from command import in_own_process, parser_of, programs_in
from hosts import Network
from operating import wait_until

TUTORIAL = pathlib.Path(__file__).resolve().parents[3] / "docs/tutorial.md"
COUNTER, PARTS = "example_1_tutorial_three_machines", "network_parts"
ENTRANCES = {"group", "group_client", "shared", "shared_client", "primary", "pool", "link", "detector"}


def make_secret(directory: str) -> pathlib.Path:
    """Runs the tutorial's command there, and returns its file."""
    command = re.search(r"<!-- secret -->\n```sh\n(.*)\n", TUTORIAL.read_text())
    assert command, "the tutorial has no block 'secret'"
    pathlib.Path(directory).mkdir()
    subprocess.run(["sh", "-c", command[1]], cwd=directory, check=True)
    (file,) = pathlib.Path(directory).resolve().iterdir()
    assert file.stat().st_mode & 0o077 == 0, "other users can read the secret"
    return file


class Process:
    """A program on a host, whose output goes to files in its directory."""

    def __init__(self, network: Network, host: int, directory: str, *words: object) -> None:
        self.directory = pathlib.Path(directory)
        self.directory.mkdir(exist_ok=True)
        with (self.directory / "output").open("w") as output, (self.directory / "errors").open("w") as errors:
            self.system = subprocess.Popen([*network.on(host).split(), *map(str, words)], cwd=directory, stdout=output, stderr=errors)

    def lines(self) -> list[str]:
        return (self.directory / "output").read_text().split("\n")[:-1]

    def errors(self) -> str:
        return (self.directory / "errors").read_text()

    def expect_running(self) -> None:
        assert self.system.poll() is None, f"the process in {self.directory} has ended: {self.errors()}"

    def prints(self, wanted: set[str]) -> None:
        def has_all() -> bool:
            self.expect_running()
            return wanted <= set(self.lines())

        wait_until(f"the process in {self.directory} prints {sorted(wanted)}", has_all)

    def counts_on(self) -> None:
        enough = len(self.lines()) + 3

        def has_counted() -> bool:
            self.expect_running()
            return len(self.lines()) >= enough

        wait_until(f"the process in {self.directory} counts", has_counted)

    def kill(self) -> None:
        self.system.kill()
        self.system.wait()


@contextlib.contextmanager
def hosts(programs: pathlib.Path) -> Iterator[tuple[Network, list[Process]]]:
    network, processes = Network(programs / "network_wire"), list[Process]()
    try:
        yield network, processes
    finally:
        for process in processes:
            process.kill()
        network.close()


def tutorial(programs: pathlib.Path) -> None:
    with hosts(programs) as (network, processes):
        def start(member: int, directory: str) -> Process:
            processes.append(Process(network, member, directory, programs / COUNTER, member, *map(network.address, (1, 2, 3))))
            return processes[-1]

        secret = make_secret("machine-1")
        forgetful = start(2, "machine-2")
        assert forgetful.system.wait(120) == 1 and secret.name in forgetful.errors(), "a missing secret is not named"
        for member in 2, 3:
            pathlib.Path(f"machine-{member}").mkdir(exist_ok=True)
            shutil.copy(secret, f"machine-{member}")
        first, second, third = (start(member, f"machine-{member}") for member in (1, 2, 3))
        for process in first, second, third:
            process.counts_on()
        third.kill()
        counts = third.lines()
        first.counts_on()

        # Another service gets the third machine's address. Its first command fails after 10 s.
        make_secret("another-service")
        other = start(3, "another-service")
        assert other.system.wait(120) == 1 and not other.lines(), f"a member with another secret has counted: {other.lines()}"
        assert "no majority" in other.errors(), other.errors()

        third = start(3, "machine-3")
        third.counts_on()
        counts += first.lines() + second.lines() + third.lines()
        assert len(counts) == len(set(counts)), "a count was given twice"


def strangers(programs: pathlib.Path) -> None:
    with hosts(programs) as (network, processes):
        def start(number: int, secret: object, directory: str) -> Process:
            processes.append(Process(network, min(number, 2), directory, programs / PARTS, number, secret, *map(network.address, (1, 2))))
            return processes[-1]

        def gets_in(number: int) -> float:
            """Returns the seconds that it took."""
            shutil.rmtree("friend/standby", ignore_errors=True)  # Its id changes.
            begin, friend = time.monotonic(), start(number, secret, "friend")
            friend.prints(ENTRANCES)
            owner.prints({f"{entrance} {number}" for entrance in ENTRANCES})
            friend.kill()
            return time.monotonic() - begin

        secret = make_secret("secret")
        owner = start(1, secret, "owner")
        needed = gets_in(2)
        for number, other in (3, "trusted"), (4, make_secret("another-secret")):
            sent = network.sent([2], [1])
            stranger = start(number, other, f"stranger-{number}")
            wait_until("the stranger calls", lambda: network.sent([2], [1]) > sent)
            time.sleep(max(5, 2 * needed))
            stranger.expect_running()
            stranger.kill()
            assert not stranger.lines(), f"with {other}, a process has read {stranger.lines()}"
        gets_in(5)
        changes = [line for line in owner.lines() if line.endswith((" 3", " 4"))]
        assert not changes, f"strangers have changed {changes}"


def main() -> None:
    checks = {"tutorial": tutorial, "strangers": strangers}
    parser = parser_of("tests/system/network/access.sh", __doc__, "check", checks)
    asked = parser.parse_args()
    programs = programs_in(asked.programs, parser, COUNTER, PARTS, "network_wire", optimised=False)
    for name in asked.names or checks:
        in_own_process(functools.partial(checks[name], programs), asked.keep)
        print(f"{name} passes")


if __name__ == "__main__":
    main()
