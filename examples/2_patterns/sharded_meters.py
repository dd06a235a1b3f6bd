#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""sharded_meters.py METERS CTL: three nodes become five and three again, while callers record and a node is killed."""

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

meters, ctl = (os.path.abspath(path) for path in sys.argv[1:3])
nodes: dict[int, subprocess.Popen[bytes]] = {}
recorded: collections.Counter[str] = collections.Counter()
stop = threading.Event()


def start(node: int) -> None:
    nodes[node] = subprocess.Popen([meters, str(node), *["127.0.0.1"] * max(node, 3)])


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
        if stop.wait(0.005):
            return
        tenant = f"tenant-{number % 200}"
        recorded[tenant] += 1
        ask(f"record {number} {tenant} 1", number)


def operate(*words: str, expected: int = 0) -> str:
    done = subprocess.run([ctl, "--at", "127.0.0.1:7603,127.0.0.1:7604", *words], capture_output=True, text=True, timeout=200)
    assert done.returncode == expected, (words, done.returncode, done.stdout, done.stderr)
    return done.stdout + done.stderr


def wait_until_placed() -> list[int]:
    """Returns the copies of each node."""
    for _ in range(1000):
        status = json.loads(operate("status", "--json"))
        if status["misplaced"] == 0:
            return [node["copies"] for node in status["nodes"]]
        time.sleep(0.2)
    raise TimeoutError(status)


def main() -> None:
    pathlib.Path("secret").write_text(secrets.token_hex(32))
    os.chmod("secret", 0o600)
    os.environ.update(METERS_SECRET="secret", PERDURE_SECRET_FILE="secret")
    for node in (1, 2, 3):
        start(node)
    assert ask("total nobody", 0) == 0
    caller = threading.Thread(target=keep_recording, daemon=True)
    caller.start()
    assert wait_until_placed() == [64, 64, 64]
    assert "too few nodes" in operate("node", "drain", "1", expected=1)
    for node in (4, 5):
        start(node)
        operate("node", "add", str(node), f"127.0.0.1:760{node}")
    time.sleep(2)
    nodes[2].kill()
    nodes[2].wait()
    assert "node 2" in operate("health", expected=1)
    assert "no" in operate("can-stop", "1", expected=1)
    start(2)
    assert min(wait_until_placed()) > 25
    operate("can-stop", "1", "--wait")
    operate("node", "weight", "5", "1.5")
    for node in (1, 2):
        operate("node", "drain", str(node))
        nodes[node].terminate()
        assert nodes[node].wait() == 0
    assert wait_until_placed() == [64, 64, 64]
    print(operate("health"), operate("status"), operate("--group", "shard-7", "status"), sep="")
    stop.set()
    caller.join()
    assert ask("tenants", 2) == len(recorded)
    assert all(ask(f"total {tenant}", 2) == units for tenant, units in recorded.items())
    print(f"each of {recorded.total()} records counts once")


with tempfile.TemporaryDirectory() as work, contextlib.chdir(work):
    try:
        main()
    finally:
        for process in nodes.values():
            process.kill()
            process.wait()
