# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""A group of etcd with its default options, and TLS between its members. Callers use its JSON gateway, without TLS."""

import base64
import concurrent.futures
import contextlib
import http.client
import itertools
import json
import os
import pathlib
import subprocess
import threading
import time
from collections.abc import Iterator
from typing import Any

from history import Call
from operating import wait_until
from service import Group, Load, Status

PATIENCE = 10  # In seconds, as perdure's.


class Etcd(Group):
    def __init__(self, programs: pathlib.Path, size: int) -> None:
        super().__init__(programs, size)
        self.ids: dict[int, str] = {}
        self.entrance = 0  # The member that callers ask; 0: the leader at their start.

    def peer_url(self, member: int) -> str:
        return f"https://{self.network.address(member)}:2380"

    def start(self, host: int) -> None:
        clients, cluster = f"http://{self.network.address(host)}:2379", ",".join(f"m{m}={self.peer_url(m)}" for m in self.members)
        command = f"""{self.network.on(host)} etcd --name m{host} --data-dir data/{host}
            --listen-peer-urls {self.peer_url(host)} --initial-advertise-peer-urls {self.peer_url(host)}
            --listen-client-urls {clients} --advertise-client-urls {clients}
            --initial-cluster {cluster} --initial-cluster-state {"existing" if self.identity else "new"}
            --peer-cert-file tls-{host}/node.pem --peer-key-file tls-{host}/node.key --peer-trusted-ca-file tls-{host}/members.pem"""
        with open(f"{host}.log", "a") as log:
            self.processes[host] = subprocess.Popen(command.split(), stdout=log, stderr=log, text=True, env={"PATH": os.environ["PATH"]})

    def connect(self, member: int, timeout: float = PATIENCE) -> contextlib.closing[http.client.HTTPConnection]:
        return contextlib.closing(http.client.HTTPConnection(self.network.address(member), 2379, timeout=timeout))

    @staticmethod
    def call(connection: http.client.HTTPConnection, path: str, **body: object) -> Any:
        """Returns None after any failure."""
        try:
            connection.request("POST", f"/v3/{path}", json.dumps(body).encode())
            response = connection.getresponse()
            text = response.read()
            return json.loads(text) if response.status == 200 else None
        except (OSError, http.client.HTTPException):
            connection.close()
            return None

    def status(self, member: int) -> Status:
        with self.connect(member, timeout=3) as connection:
            found = self.call(connection, "maintenance/status")
        if not found:
            return Status(text=f"member {member} does not answer")
        header = found["header"]
        self.ids[member] = header["member_id"]
        leader = next((m for m, known in self.ids.items() if known == found.get("leader")), 0)
        return Status(leader, leader != 0, int(found["raftTerm"]), int(header["revision"]) - 1, int(header["cluster_id"]), str(found))

    def lose(self, member: int) -> None:
        with self.connect(self.others(member)[0]) as connection:
            super().lose(member)
            wait_until("etcd removes the member", lambda: self.call(connection, "cluster/member/remove", ID=self.ids[member]))
            wait_until("etcd adds the member", lambda: self.call(connection, "cluster/member/add", peerURLs=[self.peer_url(member)]))

    @contextlib.contextmanager
    def putting(self, host: int, load: Load) -> Iterator[None]:
        member = host or self.entrance or self.leader()
        numbers, stopped, start = itertools.count(), threading.Event(), time.monotonic()

        def caller() -> None:
            with self.connect(member) as connection:
                for number in numbers:
                    if 0 <= load.calls <= number or stopped.wait(start + number * load.interval - time.monotonic()):
                        return
                    key, value = (base64.b64encode(data).decode() for data in ((number % load.slots).to_bytes(2), os.urandom(load.size)))
                    began = time.monotonic()
                    answer = self.call(connection, "kv/put", key=key, value=value)
                    self.calls.append(Call(host, "put", began, time.monotonic(), "ok" if answer else "unknown"))
                    if not answer:
                        stopped.wait(load.back_off)

        with concurrent.futures.ThreadPoolExecutor(load.callers) as pool:
            callers = [pool.submit(caller) for _ in range(load.callers)]
            try:
                yield
            finally:
                stopped.set()
        for ended in callers:
            ended.result()
