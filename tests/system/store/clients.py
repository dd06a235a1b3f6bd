#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""clients.py STORE: one node of the example store, with very many clients and a very long pipeline."""

import contextlib
import resource
import socket
import subprocess
import sys
import tempfile
import time

DESCRIPTORS = 256
PATIENCE = 60  # seconds


def connect() -> socket.socket:
    return socket.create_connection(("127.0.0.1", 6401), timeout=PATIENCE)


def first_line(client: socket.socket) -> bytes:
    with client.makefile("rb") as replies:
        return replies.readline()


def wait_for_a_write() -> None:
    end = time.monotonic() + PATIENCE
    while time.monotonic() < end:
        with contextlib.suppress(ConnectionError), connect() as client:
            client.sendall(b"SET a 1\r\n")
            if first_line(client) == b"+OK\r\n":
                return
        time.sleep(0.1)
    sys.exit("the node accepts no write")


def check_many_clients() -> None:
    """Clients leave half of the descriptors to the log and the groups."""
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(connect()) for _ in range(DESCRIPTORS // 2 + 1)]
        assert first_line(clients[-1]) == b"-ERR max number of clients reached\r\n"
        clients[0].sendall(b"SET a 2\r\n")
        assert first_line(clients[0]) == b"+OK\r\n"
    wait_for_a_write()


def check_long_pipeline() -> None:
    """Libraries such as redis-py send a whole pipeline before they read. This one fills the sockets in both directions."""
    word, times = b"x" * 8000, 4000
    with connect() as client, client.makefile("rb") as replies:
        client.sendall((b"ECHO " + word + b"\r\nSTRLEN nothing\r\n") * times)
        expected = (b"$8000\r\n" + word + b"\r\n:0\r\n") * times
        assert replies.read(len(expected)) == expected


def main(program: str) -> None:
    resource.setrlimit(resource.RLIMIT_NOFILE, (DESCRIPTORS, DESCRIPTORS))  # The node inherits it.
    with tempfile.TemporaryDirectory() as work, subprocess.Popen([program, "1", "127.0.0.1"], cwd=work) as node:
        try:
            wait_for_a_write()
            check_many_clients()
            check_long_pipeline()
        finally:
            node.kill()


if __name__ == "__main__":
    main(sys.argv[1])
