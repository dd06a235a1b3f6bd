# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Takes a sharded service with a secret and an S3 backup from 3 to 5 to 3 to 5 nodes, deploys a new field, loses two of three nodes,
and restores it. All nodes have one command line, and a new address at each start. Each step compares `health` with what calls do.

scripts/versitygw_install.sh builds the S3 server.
"""

import argparse
import concurrent.futures
import contextlib
import functools
import itertools
import json
import os
import pathlib
import secrets
import shutil
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Iterator

from command import EXIT_STATUS, in_own_process, programs_in
from hosts import Network
from operating import wait_until

FIRST, NEXT, CTL = "network_cluster", "network_cluster_next", "perdure-ctl"
VERDICTS = {0: "healthy", 1: "unwell", 2: "down"}
SHARDS = 64
SECONDS_TO_NOTICE = 20


class Cluster:
    """The nodes, their operator, and the books of their callers."""

    def __init__(self, programs: pathlib.Path, network: Network) -> None:
        self.programs, self.network = programs, network
        self.nodes: dict[int, subprocess.Popen[bytes]] = {}
        self.release = FIRST
        secret = pathlib.Path("secret").resolve()
        secret.touch(0o600)
        secret.write_text(secrets.token_hex(32))
        self.variables = {
            "PATH": os.environ["PATH"], "HOME": os.getcwd(), "PERDURE_SECRET_FILE": str(secret), "BACKUP_PREFIX": "meters", "BACKUP_HISTORY": "1",
            "PERDURE_CTL_AT": "m1.test:7001,m2.test:7001,m3.test:7001", "AWS_ENDPOINT_URL": f"http://{network.address(0)}:7070",
            "AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "testtest", "AWS_REGION": "us-east-1"}
        self.ids = itertools.count()
        self.tip = 0
        self.units = self.tips = 0
        self.books = threading.Lock()
        self.began = time.monotonic()

    # -- nodes

    def start(self, *nodes: int) -> None:
        for node in nodes:
            self.network.move(node)
            pathlib.Path(f"node-{node}").mkdir(exist_ok=True)
            with open(f"node-{node}/output", "a") as output:
                self.nodes[node] = subprocess.Popen([*self.network.on(node).split(), self.programs / self.release], cwd=f"node-{node}",
                                                    env=self.variables | {"SELF": str(node)}, stdout=output, stderr=output)

    def stop(self, node: int) -> None:
        process = self.nodes.pop(node)
        process.terminate()
        assert process.wait(60) == 0, f"node {node} does not close"

    def cut_power(self, node: int) -> None:
        """Its peers get no end of their connections."""
        self.network.move(node)
        process = self.nodes.pop(node)
        process.kill()
        process.wait()

    @staticmethod
    def wipe(node: int) -> None:
        shutil.rmtree(f"node-{node}/data")

    def restart_in_turn(self) -> None:
        for node in sorted(self.nodes, reverse=True):
            if len(self.nodes) > 1:
                self.operate(f"can-stop {node} --wait")
            self.stop(node)
            self.start(node)
            wait_until(f"node {node} is ready", functools.partial(self.is_ready, node))

    def scale(self, count: int) -> None:
        for node in range(len(self.nodes), count, -1):
            self.operate(f"node drain {node}")
            self.operate(f"node drain {node}")
            self.stop(node)
        self.start(*range(len(self.nodes) + 1, count + 1))

    # -- the operator

    def ctl(self, arguments: str) -> tuple[int, str]:
        for node, process in self.nodes.items():
            assert process.poll() is None, f"node {node} has ended"
        done = subprocess.run([self.programs / CTL, *arguments.split()], env=self.variables, text=True, timeout=600,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        with open("operator", "a") as log:
            print(f"{time.monotonic() - self.began:.1f} $ {arguments}: {done.returncode}\n{done.stdout}", file=log)
        return done.returncode, done.stdout

    def operate(self, arguments: str, expected: int = 0) -> str:
        code, output = self.ctl(arguments)
        assert code == expected, f"perdure-ctl {arguments} exits with {code}: {output}"
        return output

    def verdict(self) -> str | None:
        return VERDICTS.get(self.ctl("health")[0])

    def is_settled(self) -> bool:
        code, output = self.ctl("status --json")
        status = json.loads(output) if code == 0 else {}
        return bool(status and status["health"] == "healthy" and status["misplaced"] == 0
                    and [(n["id"], n.get("ready")) for n in status["nodes"]] == [(node, True) for node in sorted(self.nodes)])

    # -- calls

    def ask(self, node: int, line: str) -> str:
        try:
            with socket.create_connection((self.network.address(node), 8080), timeout=2) as connection:
                connection.settimeout(25)
                connection.sendall(f"{line}\n".encode())
                with connection.makefile() as answer:
                    return answer.readline().strip()
        except OSError as error:
            return f"error: {error}"

    def is_ready(self, node: int) -> bool:
        return self.ask(node, "ready") == "yes"

    def record(self) -> None:
        """Repeats one command with its idempotency key, on one node after the other."""
        number, tip = next(self.ids), self.tip
        turns = itertools.count(number)

        def succeeds() -> bool:
            nodes = sorted(self.nodes)
            return self.ask(nodes[next(turns) % len(nodes)], f"record r{number} t{number} {tip}") == "done"

        wait_until(f"command {number} succeeds", succeeds)
        with self.books:
            self.units, self.tips = self.units + 1, self.tips + tip

    @contextlib.contextmanager
    def callers(self) -> Iterator[None]:
        has_ended = threading.Event()

        def keep_calling() -> None:
            while not has_ended.wait(0.1):
                self.record()

        with concurrent.futures.ThreadPoolExecutor() as pool:
            running = [pool.submit(keep_calling) for _ in range(3)]
            try:
                yield
            finally:
                has_ended.set()
            for one in running:
                one.result()

    def compare(self, step: str, expected: str) -> None:
        """`health` must come to this verdict, and the calls on each node must agree with it and with the books."""
        end = time.monotonic() + SECONDS_TO_NOTICE
        while (found := self.verdict()) != expected:
            assert time.monotonic() < end, f"{step}: health says {found}, not {expected}: {self.ctl('status')[1]}"
        for node in sorted(self.nodes):
            sums = self.ask(node, "sums")
            if expected == "down":
                assert sums == f"0 0 {SHARDS}", f"{step}: health says down, but node {node} answers {sums}"
                assert self.ask(node, "record none t0").startswith("error"), f"{step}: health says down, but a command succeeds"
            else:
                assert sums == f"{self.units} {self.tips} 0", f"{step}: node {node} answers {sums}, not {self.units} {self.tips} 0"
                self.record()
        print(f"{time.monotonic() - self.began:4.0f} s  {expected:8} {self.units:5} commands  {step}")

    @contextlib.contextmanager
    def step(self, name: str) -> Iterator[None]:
        """A change under load, after which the cluster is healthy."""
        with self.callers():
            yield
            wait_until(f"{name}: the cluster has settled", self.is_settled, 120)
        self.compare(name, "healthy")


def grow_and_deploy(c: Cluster) -> None:
    c.start(1, 2, 3)
    with c.step("three nodes found the cluster"):
        pass
    for count in 5, 3, 5:
        with c.step(f"it has {count} nodes"):
            c.scale(count)
    with c.step("all nodes run the release with a new field"):
        c.release = NEXT
        c.restart_in_turn()
    c.tip = 2
    with c.step("it uses the field, and has 3 nodes"):
        c.scale(3)


def lose_two_of_three(c: Cluster) -> None:
    c.cut_power(1)
    c.compare("one node is away", "unwell")
    c.cut_power(2)
    c.compare("two nodes are away", "down")
    assert "node 2, which does not answer" in c.operate("recover 1", expected=1)
    assert "would continue" in c.operate("recover 1 2")
    assert c.verdict() == "down", "a recovery without --apply has changed something"
    c.operate("recover 1 2 --apply")
    wait_until("the backup reports its new history", lambda: "backup" in c.ctl("health")[1])
    c.compare("the last node continues", "unwell")
    c.variables["BACKUP_HISTORY"] = "2"
    c.restart_in_turn()
    wait_until("the backup has the next history", lambda: "backup: keeps up" in c.ctl("status")[1])
    assert "joins" in c.operate("health", expected=1)  # Most of its first nodes are drained.

    c.start(1, 2)
    for node in 1, 2:
        wait_until(f"node {node} listens", functools.partial(lambda n: c.ask(n, "ready") == "no", node))
    c.compare("the two return with their old disks, and act as clients", "unwell")
    for node in 1, 2:
        c.stop(node)
        c.wipe(node)
    with c.step("they return with empty disks"):
        c.start(1, 2)


def restore(c: Cluster) -> None:
    time.sleep(5)  # The backup sends once a second.
    assert "backup: keeps up" in c.operate("status")
    for node in 1, 2, 3:
        c.cut_power(node)
        c.wipe(node)
    c.operate("health", expected=3)
    c.operate("verify s3://backups/meters")
    for node in 1, 2, 3:
        c.operate(f"restore s3://backups/meters node-{node}/data --node {node} --nodes 1,2,3")
    c.variables |= {"BACKUP_PREFIX": "restored", "BACKUP_HISTORY": "1"}
    c.start(1, 2, 3)
    with c.step("all disks are lost, and restored"):
        pass


def drill(programs: pathlib.Path, server: str) -> None:
    network = Network(programs / "network_wire")
    pathlib.Path("s3/backups").mkdir(parents=True)
    with open("s3.log", "w") as log:
        s3 = subprocess.Popen([server, "--quiet", "--keep-alive", "--port", f"{network.address(0)}:7070", "posix", os.path.abspath("s3")], stdout=log,
                              stderr=log, env={"AWS_EC2_METADATA_DISABLED": "true", "ROOT_ACCESS_KEY": "test", "ROOT_SECRET_KEY": "testtest"})
    c = Cluster(programs, network)
    try:
        grow_and_deploy(c)
        lose_two_of_three(c)
        restore(c)
    finally:
        for process in *c.nodes.values(), s3:
            process.kill()
            process.wait()
        network.close()


def main() -> int:
    parser = argparse.ArgumentParser("tests/system/network/cluster.sh", description=__doc__, epilog=EXIT_STATUS)
    parser.add_argument("--programs", type=pathlib.Path, metavar="DIR", help="takes the programs from there, and compiles nothing")
    parser.add_argument("--keep", action="store_true", help="keeps the logs, even if nothing fails")
    given = parser.parse_args()
    if not os.access(server := os.environ["VERSITYGW"], os.X_OK):
        print("versitygw is missing; scripts/versitygw_install.sh builds it", file=sys.stderr)
        return 3
    programs = programs_in(given.programs, parser, FIRST, NEXT, CTL, "network_wire", optimised=False)
    in_own_process(functools.partial(drill, programs, server), given.keep)
    return 0


if __name__ == "__main__":
    sys.exit(main())
