#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Measures failure detection by perdure and by hashicorp/memberlist, with a process for each node on 127.0.0.1. compare.sh runs it.

A node's last arguments are its id, the seed's port (0 for the first node), and the share of datagrams to drop. It prints "port N" when
it is ready, "up ID" and "down ID" for its verdicts, and "bytes N" and "sent N" for each line of input. The role "senders" runs
the ids 1 to its own.
"""

import argparse
import contextlib
import math
import os
import pathlib
import random
import resource
import selectors
import signal
import statistics
import subprocess
import time
from collections.abc import Callable

KINDS = ["observers", "perdure", "memberlist", "observer"]


class Node:
    def __init__(self, command: list[str], node: int) -> None:
        self.id = node
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
        assert self.process.stdin and self.process.stdout
        self.input, self.output = self.process.stdin, self.process.stdout
        self.up: set[int] = set()
        self.values: dict[str, int] = {}
        self.rest = ""

    def processor_seconds(self) -> float:
        threads = pathlib.Path(f"/proc/{self.process.pid}/task").glob("*/schedstat")
        return sum(int(thread.read_text().split()[0]) for thread in threads) / 1e9


class Cluster:
    def __init__(self, loss: float) -> None:
        self.loss = loss
        self.nodes: list[Node] = []
        self.killed: set[int] = set()
        self.false_downs = 0
        self.selector = selectors.DefaultSelector()

    def start(self, command: list[str], node: int) -> Node:
        seed = self.nodes[0].values["port"] if self.nodes else 0
        new = Node([*command, str(node), str(seed), str(self.loss)], node)
        self.nodes.append(new)
        self.selector.register(new.output, selectors.EVENT_READ, new)
        self.wait(lambda: "port" in new.values)
        return new

    def close(self) -> None:
        for node in self.nodes:
            with node.process:
                node.process.kill()

    def read(self, node: Node) -> None:
        text = os.read(node.output.fileno(), 65536).decode()
        if not text:
            raise SystemExit(f"node {node.id} has ended")
        *lines, node.rest = (node.rest + text).split("\n")
        for word, number in map(str.split, lines):
            value = node.values[word] = int(number)
            if word == "up" and value != node.id:
                node.up.add(value)
            elif word == "down":
                node.up.discard(value)
                self.false_downs += value not in self.killed

    def wait(self, is_done: Callable[[], bool], limit: float = 300) -> None:
        end = time.monotonic() + limit
        while not is_done():
            if time.monotonic() > end:
                raise SystemExit(f"the nodes did not agree within {limit} s")
            for key, _ in self.selector.select(0.1):
                self.read(key.data)

    def pause(self, seconds: float) -> None:
        end = time.monotonic() + seconds
        self.wait(lambda: time.monotonic() >= end, seconds + 60)

    def sent(self) -> tuple[int, int]:
        """The datagrams and their bytes, without the headers of IP and UDP."""
        for node in self.nodes:
            node.values.pop("sent", None)
            node.input.write(b"\n")
        self.wait(lambda: all("sent" in node.values for node in self.nodes))
        return sum(node.values["sent"] for node in self.nodes), sum(node.values["bytes"] for node in self.nodes)

    def cost(self, nodes: list[Node], seconds: float) -> str:
        """The cells for datagrams and bytes a second, and for the share of a core, all divided among these nodes."""
        self.pause(5)  # The traffic of joining ends.
        sent, begin, used = self.sent(), time.monotonic(), sum(node.processor_seconds() for node in nodes)
        self.pause(seconds)
        used = sum(node.processor_seconds() for node in nodes) - used
        node_seconds = (time.monotonic() - begin) * len(nodes)
        datagrams, size = ((after - before) / node_seconds for before, after in zip(sent, self.sent(), strict=True))
        return f"{datagrams:.1f} | {size:.0f} | {100 * used / node_seconds:.3f} %"

    def fail(self, how: signal.Signals) -> float:
        """Kills or freezes the last process, and returns the seconds until all others have reported its nodes as down."""
        node = self.nodes.pop()
        self.killed.add(node.id)
        self.selector.unregister(node.output)
        with node.process:
            try:
                begin = time.monotonic()
                node.process.send_signal(how)
                self.wait(lambda: not any(other.up & self.killed for other in self.nodes))
                return time.monotonic() - begin
            finally:
                node.process.kill()


def members(name: str, command: list[str], pause: str, options: argparse.Namespace) -> None:
    with contextlib.closing(Cluster(options.loss)) as cluster:
        def fill() -> None:
            while len(cluster.nodes) != options.nodes:
                cluster.start(command, len(cluster.nodes) + len(cluster.killed) + 1)
            cluster.wait(lambda: all(len(node.up) == options.nodes - 1 for node in cluster.nodes))

        def time_of(how: signal.Signals) -> float:
            fill()
            cluster.pause(2)
            time.sleep(random.random())  # The fault comes at any point of an interval, and a pause ends only at a poll.
            return cluster.fail(how)

        fill()
        cost = cluster.cost(cluster.nodes, options.seconds)
        turns = [(time_of(signal.SIGKILL), time_of(signal.SIGSTOP)) for _ in range(options.crashes)]
        spreads = " | ".join(f"{statistics.median(t):.2f} s ({min(t):.2f} to {max(t):.2f})" for t in zip(*turns, strict=True))
        print(f"| {name} | {pause} | {spreads} | {cluster.false_downs} | {cost} |", flush=True)


def tolerated_pause(interval: int, nodes: int) -> str:
    """One probe and memberlist's shortest suspicion, which perdure's observers match. It is calculated, not measured."""
    return f"{interval * (1 + 4 * max(1, math.log10(nodes))) / 1000:.2f} s"


def observer(program: str, options: argparse.Namespace) -> None:
    interval = str(options.observer_interval)
    with contextlib.closing(Cluster(options.loss)) as cluster:
        watcher = cluster.start([program, "observer", interval], 0)
        cluster.start([program, "senders", interval], options.peers)
        cluster.wait(lambda: len(watcher.up) == options.peers)
        cost = cluster.cost([watcher], options.seconds)
        cluster.killed.update(watcher.up)
        last = cluster.fail(signal.SIGKILL)
        name = f"one observer of {options.peers} peers, {interval} ms"
        print(f"| {name} | | {last:.1f} s (the last of all peers) | | {cluster.false_downs} | {cost} |", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("programs", help="the directory with perdure_node and memberlist_node")
    parser.add_argument("--only", nargs="+", choices=KINDS, default=KINDS)
    parser.add_argument("--nodes", type=int, default=100)
    parser.add_argument("--intervals", type=int, nargs="+", default=[300, 100], help="of perdure's nodes without observers, in ms")
    parser.add_argument("--probe-interval", type=int, default=1000, help="of memberlist and of observers, in ms; 1000 is memberlist's default")
    parser.add_argument("--peers", type=int, default=1000, help="of the single observer")
    parser.add_argument("--observer-interval", type=int, default=1300, help="of those peers, in ms")
    parser.add_argument("--loss", type=float, default=0.01)
    parser.add_argument("--seconds", type=float, default=30, help="without crashes")
    parser.add_argument("--crashes", type=int, default=5, help="kills, and as many freezes")
    options = parser.parse_args()
    if options.crashes < 1 or options.nodes < 2:
        parser.error("--crashes must be at least 1, and --nodes at least 2")
    _, files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))

    print(f"| {options.nodes} nodes | tolerated pause | all know of a kill after | of a freeze after | false downs "
          "| a node's datagrams/s | its bytes/s | its share of a core |")
    print("|---|---|---|---|---|---|---|---|")
    ours, probe = f"{options.programs}/perdure_node", options.probe_interval
    pause = tolerated_pause(probe, options.nodes)
    if "memberlist" in options.only:
        members(f"memberlist, {probe} ms", [f"{options.programs}/memberlist_node", str(probe)], pause, options)
    if "observers" in options.only:
        name = f"perdure with `observers` and `watches_closed_ports`, {probe} ms"
        members(name, [ours, "observed", str(probe)], pause, options)
    if "perdure" in options.only:
        for interval in options.intervals:
            members(f"perdure without, {interval} ms", [ours, "member", str(interval)], "", options)
    if "observer" in options.only:
        observer(ours, options)


if __name__ == "__main__":
    main()
