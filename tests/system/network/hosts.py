# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Eight hosts, each a network namespace whose only way out is wire.cpp. Host 0 is the calling process, and serves their names.

As a program, it exits with 77 if this machine cannot provide such hosts.
"""

import fcntl
import itertools
import os
import pathlib
import re
import socket
import struct
import subprocess
import sys
import threading
from collections.abc import Iterable, Sequence

HOSTS = range(8)
BYTES_IN_MBIT = 125_000

TUNSETIFF, IFF_TUN, IFF_NO_PI, IFF_VNET_HDR = 0x400454CA, 0x1, 0x1000, 0x4000
TUNSETOFFLOAD, TUN_F_CSUM, TUN_F_TSO4 = 0x400454D0, 0x1, 0x2
RESET = "ss --kill --tcp --numeric --no-header state established dst 10.77.0.0/16"


def run(command: str) -> str:
    done = subprocess.run(command.split(), capture_output=True, text=True)
    if done.returncode:
        raise OSError(f"{command}: {done.stderr.strip()}")
    return done.stdout


def become_host(address: str) -> int:
    """Moves this thread into a new network namespace, and returns the descriptor of its device."""
    os.unshare(os.CLONE_NEWNET)
    device = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", b"wire", IFF_TUN | IFF_NO_PI | IFF_VNET_HDR))
    fcntl.ioctl(device, TUNSETOFFLOAD, TUN_F_CSUM | TUN_F_TSO4)
    for command in "link set lo up", "link set wire up txqueuelen 5000", f"address add {address}/16 dev wire":
        run(f"ip {command}")
    return device


def use_only_name_server(address: str) -> None:
    """The machine's own resolvers listen on Unix sockets, which a network namespace does not hide."""
    os.unshare(os.CLONE_NEWNS)
    run("mount --make-rprivate /")
    for name, text in ("resolv.conf", f"nameserver {address}\n"), ("nsswitch.conf", "hosts: dns\n"):
        pathlib.Path(name).write_text(text)
        run(f"mount --bind {name} /etc/{name}")
    if os.path.isdir("/run/nscd"):
        run("mount -t tmpfs none /run/nscd")


class Network:
    """The process never returns from host 0, so create only one, and before any thread."""

    def __init__(self, wire: pathlib.Path) -> None:
        self.moves = dict.fromkeys(HOSTS, 0)
        self.namespaces: dict[int, int] = {}
        devices: list[int] = []
        for host in reversed(HOSTS):
            devices.insert(0, become_host(self.address(host)))
            self.namespaces[host] = os.open("/proc/thread-self/ns/net", os.O_RDONLY)
        self.wire = subprocess.Popen([wire, *map(str, devices)], pass_fds=devices, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.lock = threading.Lock()
        use_only_name_server(self.address(0))
        self.names = socket.socket(type=socket.SOCK_DGRAM)
        self.names.bind((self.address(0), 53))
        threading.Thread(target=self.serve_names, daemon=True).start()

    def close(self) -> None:
        self.wire.communicate()

    def address(self, host: int) -> str:
        return f"10.77.{host}.{1 + self.moves[host] % 250}"

    @staticmethod
    def name(host: int) -> str:
        return f"m{host}.test"

    def serve_names(self) -> None:
        while True:
            query, sender = self.names.recvfrom(512)
            question = query[12:query.index(0, 12) + 5]
            record = b""
            if asked := re.fullmatch(rb"\x02m([0-7])\x04test\x00\x00\x01\x00\x01", question):  # Type A, class IN.
                record = question + struct.pack("!IH", 0, 4) + socket.inet_aton(self.address(int(asked[1])))
            self.names.sendto(query[:2] + struct.pack("!5H", 0x8180, 1, bool(record), 0, 0) + question + record, sender)

    def on(self, host: int) -> str:
        """The words that run a command on a host."""
        return f"nsenter --net=/proc/{os.getpid()}/fd/{self.namespaces[host]}"

    def ask(self, *words: object) -> str:
        assert self.wire.stdin and self.wire.stdout
        with self.lock:
            print(*words, file=self.wire.stdin, flush=True)
            answer: str = self.wire.stdout.readline()
        assert answer, "the wire has ended"
        return answer

    def one_way(self, senders: Iterable[int], receivers: Iterable[int], delay: float = 0, loss: float = 0) -> None:
        """Gives each path a delay in seconds, and a share of lost packets."""
        for sender, receiver in itertools.product(senders, receivers):
            self.ask("path", sender, receiver, delay, loss)

    def link(self, some: Sequence[int], others: Sequence[int], delay: float = 0, loss: float = 0) -> None:
        self.one_way(some, others, delay, loss)
        self.one_way(others, some, delay, loss)

    def cards(self, hosts: Iterable[int], up: float = 0, down: float = 0) -> None:
        """Limits the Mbit/s at which each host sends and receives. 0 is no limit."""
        for host in hosts:
            self.ask("card", host, up * BYTES_IN_MBIT, down * BYTES_IN_MBIT)

    def heal(self) -> None:
        self.one_way(HOSTS, HOSTS)
        self.cards(HOSTS)

    def forget(self, host: int) -> None:
        """Drops all further packets of the host's present connections, as a firewall does after a restart."""
        for other in HOSTS:
            self.ask("forget", host, other)
            self.ask("forget", other, host)

    def reset(self, host: int) -> int:
        """Resets the host's connections, and returns their number."""
        return len(run(f"{self.on(host)} {RESET}").splitlines())

    def move(self, host: int) -> None:
        self.moves[host] += 1
        run(f"{self.on(host)} ip address flush dev wire")
        run(f"{self.on(host)} ip address add {self.address(host)}/16 dev wire")

    def sent(self, senders: Iterable[int], receivers: Iterable[int]) -> int:
        """The bytes of TCP streams so far, without TCP's own headers and retransmissions."""
        return sum(int(self.ask("count", *pair)) for pair in itertools.product(senders, receivers))


def probe() -> None:
    become_host("10.77.0.1")
    with socket.create_server(("10.77.0.1", 0)) as server, socket.create_connection(server.getsockname()) as connection:
        run(RESET)
        if not connection.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
            raise OSError("ss cannot reset connections without CONFIG_INET_DIAG_DESTROY")


if __name__ == "__main__":
    try:
        probe()
    except OSError as error:
        print(f"skipped: {error}")
        sys.exit(77)
