#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""detector_pods.py PROGRAM: scales real pods from 3 to 30 and back, with kills. After each step, all must name the same owner for each key.

Pod N has the address 127.0.0.N, so the DNS name `localhost` leads to the first.
"""

import os
import secrets
import selectors
import signal
import socket
import subprocess
import sys
import tempfile
import time


class Fleet:
    def __init__(self, program: str, secret_file: str) -> None:
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as free:
            free.bind(("0.0.0.0", 0))
            self.port = str(free.getsockname()[1])
        self.program = program
        self.secret_file = secret_file
        self.pods: dict[int, subprocess.Popen[bytes]] = {}
        self.leaving: list[subprocess.Popen[bytes]] = []
        self.output: dict[int, bytes] = {}
        self.selector = selectors.DefaultSelector()

    def start(self, *numbers: int) -> None:
        for n in numbers:
            pod = self.pods[n] = subprocess.Popen([self.program, f"orders-{n}", f"127.0.0.{n}", "localhost", self.port, str(1 + n % 3),
                                                   self.secret_file], stdout=subprocess.PIPE)
            assert pod.stdout
            self.output[pod.pid] = b""
            self.selector.register(pod.stdout, selectors.EVENT_READ, pod.pid)

    def stop(self, how: signal.Signals, *numbers: int) -> None:
        for n in numbers:
            self.leaving.append(self.pods.pop(n))
            self.leaving[-1].send_signal(how)
            if how == signal.SIGKILL:
                self.leaving[-1].wait()

    def read(self) -> None:
        for key, _ in self.selector.select(0.05):
            if text := os.read(key.fd, 1 << 20):
                self.output[key.data] = b"\n".join((self.output[key.data] + text).split(b"\n")[-2:])
            else:
                self.selector.unregister(key.fileobj)

    def expect_agreement(self, step: str) -> None:
        begin = time.monotonic()
        addresses = {f"127.0.0.{n}:8080" for n in self.pods}
        while True:
            self.read()
            rings = {self.output[pod.pid].decode().partition("\n")[0] for pod in self.pods.values()}
            owners, _, count = min(rings).removeprefix("owners ").partition("; pods ")
            if len(rings) == 1 and count == str(len(addresses)) and set(owners.split()) <= addresses:
                break
            if time.monotonic() > begin + 60:
                sys.exit(f"{step}: {len(addresses)} pods run, but their rings have {sorted(ring.rpartition(' ')[2] for ring in rings)}")
        print(f"{step}: {count} pods agree after {time.monotonic() - begin:.2f} s", flush=True)

    def expect_clean_ends(self) -> None:
        end = time.monotonic() + 60
        while any(pod.poll() is None for pod in self.leaving) and time.monotonic() < end:
            self.read()
        if wrong := {pod.poll() for pod in self.leaving} - {0, -signal.SIGKILL}:
            sys.exit(f"pods ended with {wrong}")


def scale(fleet: Fleet) -> None:
    fleet.start(3, 2, 1)
    fleet.expect_agreement("three start")
    fleet.start(*range(4, 31))
    fleet.expect_agreement("scaled up")
    fleet.stop(signal.SIGKILL, 1, 7, 8, 20)
    fleet.expect_agreement("four killed, with the seed")
    fleet.start(1, 7)
    fleet.expect_agreement("two are back")
    fleet.pods[9].send_signal(signal.SIGSTOP)
    frozen = fleet.pods.pop(9)
    fleet.leaving.append(frozen)
    fleet.expect_agreement("one frozen")
    fleet.pods[9] = fleet.leaving.pop()
    frozen.send_signal(signal.SIGCONT)
    fleet.expect_agreement("it continues")
    fleet.stop(signal.SIGTERM, *(n for n in list(fleet.pods) if n > 12))
    fleet.stop(signal.SIGKILL, *(n for n in list(fleet.pods) if n > 3))
    fleet.expect_agreement("scaled down")
    fleet.expect_clean_ends()
    fleet.expect_agreement("all have drained")


def check_ipv6(program: str, secret_file: str) -> None:
    try:
        with socket.socket(socket.AF_INET6, socket.SOCK_DGRAM) as free:
            free.bind(("::1", 0))
            port = str(free.getsockname()[1])
    except OSError:
        print("skipped: a pod with an IPv6 address, because this machine has none")
        return
    with subprocess.Popen([program, "orders-1", "::1", "localhost", port, "1", secret_file], stdout=subprocess.PIPE, text=True) as pod:
        assert pod.stdout
        ring = pod.stdout.readline()
        pod.terminate()
    if not ring.startswith("owners [::1]:8080 ") or pod.returncode != 0:
        sys.exit(f"a pod with an IPv6 address printed {ring[:40]!r}, and ended with {pod.returncode}")


def check(program: str, secret_file: str) -> None:
    check_ipv6(program, secret_file)
    fleet = Fleet(program, secret_file)
    try:
        scale(fleet)
    finally:
        for pod in [*fleet.pods.values(), *fleet.leaving]:
            pod.kill()
            pod.wait()


def main() -> None:
    with tempfile.NamedTemporaryFile("w") as secret:
        print(secrets.token_hex(32), file=secret, flush=True)
        check(sys.argv[1], secret.name)


if __name__ == "__main__":
    main()
