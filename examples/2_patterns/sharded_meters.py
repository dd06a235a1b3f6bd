#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""sharded_meters.py METERS CTL: scales the service from three nodes to five, three and four, as sharded_meters/kubernetes.yaml would.

Callers record meanwhile, and nodes are killed. A script stands in for kubectl.
"""

import collections
import contextlib
import itertools
import json
import os
import pathlib
import secrets
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable

meters, ctl = (os.path.abspath(path) for path in sys.argv[1:3])
hook = pathlib.Path(__file__).resolve().parent / "sharded_meters/drain_on_scale_in.sh"
nodes: dict[int, subprocess.Popen[bytes]] = {}
recorded: collections.Counter[str] = collections.Counter()
stop = threading.Event()


def start(node: int) -> None:
    with open("output", "a") as output:
        nodes[node] = subprocess.Popen([meters, str(node), "127.0.0.1:760#", "127.0.0.1:660#"], stderr=output)


def kill(node: int) -> None:
    nodes[node].kill()
    nodes[node].wait()


def terminate(node: int, replicas: int) -> None:
    subprocess.run([hook], env=os.environ | {"SELF": str(node), "REPLICAS": str(replicas)}, check=True, timeout=200)
    nodes[node].terminate()
    assert nodes[node].wait() == 0


def get(node: int, path: str) -> str:
    with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", 6600 + node), timeout=30) as s:
        s.sendall(f"GET {path} HTTP/1.1\r\nHost: meters\r\n\r\n".encode())
        return s.makefile().read()
    return ""


def is_ready(node: int) -> bool:
    return get(node, "/readyz").startswith("HTTP/1.0 200")


def wait_until(holds: Callable[[], bool]) -> None:
    for _ in range(400):
        if holds():
            return
        time.sleep(0.5)
    raise TimeoutError(operate("status"))


def ask(line: str, first: int) -> int:
    """Asks one node after the other, until one has an answer."""
    for turn in range(first, first + 600):
        with contextlib.suppress(OSError, ValueError), socket.create_connection(("127.0.0.1", 6601 + turn % 5), timeout=30) as s:
            s.sendall(line.encode() + b"\n")
            return int(s.makefile().readline())
        time.sleep(0.05)
    raise TimeoutError(line)


def keep_recording() -> None:
    for number in itertools.count():
        if stop.wait(0.02):
            return
        tenant = f"tenant-{number % 200}"
        recorded[tenant] += 1
        ask(f"record {number} {tenant} 1", number)


def operate(*words: str, expected: int = 0) -> str:
    done = subprocess.run([ctl, *words], capture_output=True, text=True, timeout=200)
    assert done.returncode == expected, (words, done.returncode, done.stdout, done.stderr)
    return done.stdout + done.stderr


def wait_for_copies(*copies: int) -> None:
    def are_placed() -> bool:
        status = json.loads(operate("status", "--json"))
        return status["health"] == "healthy" and status["misplaced"] == 0 and sorted(n["copies"] for n in status["nodes"]) == list(copies)

    wait_until(are_placed)


def main() -> None:
    pathlib.Path("secret").write_text(secrets.token_hex(32))
    os.chmod("secret", 0o600)
    pathlib.Path("kubectl").write_text('#!/bin/sh\necho "$REPLICAS"\n')
    os.chmod("kubectl", 0o700)
    os.environ.update(METERS_SECRET="secret", PERDURE_SECRET_FILE="secret", PERDURE_CTL_AT="127.0.0.1:7601,127.0.0.1:7603",
                      PATH=os.pathsep.join([os.getcwd(), os.path.dirname(ctl), os.environ["PATH"]]))
    for node in (1, 2, 3):
        start(node)
    wait_until(lambda: all(is_ready(node) for node in (1, 2, 3)))
    caller = threading.Thread(target=keep_recording, daemon=True)
    caller.start()
    wait_for_copies(64, 64, 64)
    assert isinstance(json.loads(operate("health", "--json"))["identity"], str)
    assert "too few nodes" in operate("node", "drain", "1", expected=1)
    assert "never had" in operate("node", "drain", "9", expected=1)

    start(4)
    start(5)
    time.sleep(2)
    kill(2)
    wait_until(lambda: "no report from node 2" in operate("status"))
    assert "no" in operate("can-stop", "1", expected=1)
    assert is_ready(1)
    start(2)
    wait_for_copies(38, 38, 38, 39, 39)
    terminate(4, replicas=5)  # An update drains nothing.
    start(4)
    wait_until(lambda: is_ready(4))
    assert "has the new weight" in operate("node", "weight", "4", "1")
    for node in (5, 4):
        terminate(node, replicas=3)
    operate("node", "drain", "5")
    wait_for_copies(64, 64, 64)
    start(4)  # With its old volume.
    wait_for_copies(48, 48, 48, 48)
    operate("can-stop", "1", "--wait")
    assert "48 shards have taken snapshots" in operate("snapshot", "4")
    assert operate("skipped") == ""
    assert 'perdure_sharded_ready{name="meters"} 1' in get(4, "/metrics")
    print(operate("health"), operate("status"), operate("--group", "shard-7", "status"), sep="")
    stop.set()
    caller.join()
    assert ask("tenants", 2) == len(recorded)
    assert all(ask(f"total {tenant}", 2) == units for tenant, units in recorded.items())
    print(f"each of {recorded.total()} records counts once")

    for node in (1, 2, 4):
        kill(node)
    wait_until(lambda: '"down"' in operate("status", "--json"))
    assert "no report from node 4" in operate("health", expected=2)
    assert is_ready(3)

    assert "node 4, which does not answer" in operate("recover", "1", "2", expected=1)
    plan = json.loads(operate("recover", "1", "2", "4", "--json", expected=1))  # Node 3 has only three quarters of the shards.
    assert not plan["applied"] and (len(plan["continued"]), len(plan["missing"])) == (48, 16)
    start(4)
    wait_until(lambda: "no report from node 4" not in operate("status"))
    assert "continues from its best copy" in operate("recover", "1", "2", "--apply")
    assert all(ask(f"total {tenant}", 3) == units for tenant, units in recorded.items())


with tempfile.TemporaryDirectory() as work, contextlib.chdir(work):
    try:
        main()
    finally:
        for process in nodes.values():
            process.kill()
            process.wait()
        print(pathlib.Path("output").read_text(), end="")
