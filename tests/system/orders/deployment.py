# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""The order service as docs/operations.md deploys it, in the current directory: three members with TLS and a backup, and Prometheus."""

import contextlib
import http.client
import json
import pathlib
import secrets
import shutil
import signal
import subprocess
import time
from collections.abc import Iterator
from typing import Any

from books import ADDRESSES, EXAMPLE, HOST, Shop
from operating import certify, create_authority, run_tool, trust, wait_until

BACKUP = "s3://snapshots/orders"
PROMETHEUS_PORT = 9090
ABOUT_THE_BANK = {"WorkflowsStuck", "BreakerOpen"}  # It fails half of the time, so these come and go.
HEALTHY, UNWELL, DOWN, NOBODY_ANSWERS = range(4)  # The exit codes of `health`.


@contextlib.contextmanager
def prometheus(members: list[int]) -> Iterator[None]:
    targets = [{"targets": [f"{HOST}:{8080 + node}"], "labels": {"node": str(node)}} for node in members]
    pathlib.Path("prometheus.yaml").write_text(json.dumps({
        "global": {"scrape_interval": "2s", "evaluation_interval": "1s"}, "rule_files": [str(EXAMPLE / "alerts.yaml")],
        "scrape_configs": [{"job_name": "orders", "static_configs": targets}]}))
    with subprocess.Popen(["prometheus", "--config.file=prometheus.yaml", "--log.level=error",
                           "--storage.tsdb.path=metrics",  # Debian's default is the directory of the system's own Prometheus.
                           f"--web.listen-address={HOST}:{PROMETHEUS_PORT}"]) as server:
        try:
            yield
        finally:
            server.kill()


def alerts() -> dict[str, str]:
    """The alerts that fire or wait for their `for`, such as "NoLeader@2", and when each began. A `Problem` goes by its kind."""
    with contextlib.closing(http.client.HTTPConnection(HOST, PROMETHEUS_PORT, timeout=60)) as connection:
        try:
            connection.request("GET", "/api/v1/alerts")
            found = json.load(connection.getresponse())["data"]["alerts"]
        except (OSError, ValueError) as error:
            return {f"Prometheus does not answer: {error}": ""}
    newest_first = sorted(found, key=lambda a: a["activeAt"], reverse=True)  # So the oldest of a name counts.
    return {f"{a['labels'].get('kind', a['labels']['alertname'])}@{a['labels'].get('node')}": a["activeAt"]
            for a in newest_first if a["labels"]["alertname"] not in ABOUT_THE_BANK}


class Deployment(Shop):
    seconds_between_orders = 2

    def __init__(self, build: pathlib.Path, s3_port: int, megabytes: int) -> None:
        super().__init__(pathlib.Path.cwd())
        self.megabytes = megabytes  # The size of the state.
        self.build, self.tools, self.preload = build, build / "tools", "./faults.so"
        self.program = build / "tests/system/orders/orders_before"
        self.joins, self.history, self.authority = "", 1, "orders"
        self.holders: list[int | str] = [*self.members, "operator"]
        self.s3 = {"AWS_ENDPOINT_URL": f"http://127.0.0.1:{s3_port}", "AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "testtest"}
        subprocess.run(["cc", "-shared", "-fPIC", pathlib.Path(__file__).with_name("faults.c"), "-o", "faults.so", "-ldl"], check=True)
        pathlib.Path("orders.secret").write_text(secrets.token_hex(32))
        create_authority(self.authority)
        for holder in self.holders:
            certify(holder, self.authority)
            trust(holder, self.authority)

    def boot(self, *nodes: int) -> None:
        for node in nodes:
            self.start(node, str(self.program), ORDERS_GROUP="orders", ORDERS_JOINS=self.joins, ORDERS_TLS=f"tls-{node}",
                       ORDERS_SECRET="orders.secret", ORDERS_BACKUP=BACKUP, ORDERS_HISTORY=str(self.history), **self.s3,
                       LD_PRELOAD=self.preload, FAULTS=f"faults-{node}", MEMBER=str(node))

    def restart(self, *nodes: int) -> None:
        """One at a time, as in docs/upgrading.md."""
        for node in nodes:
            self.ctl(f"can-stop {node} --wait")
            self.end(node, signal.SIGTERM)
            self.boot(node)

    def lose(self, *nodes: int) -> None:
        for node in nodes:
            self.end(node, signal.SIGKILL)
        for node in nodes:
            shutil.rmtree(str(node))

    @contextlib.contextmanager
    def faults(self, *faults: tuple[int, str]) -> Iterator[None]:
        """Each is a member, and a fault of faults.c. Afterwards the group must heal by itself."""
        print(" ", ", ".join(f"member {node}: {fault}" for node, fault in faults))
        files = [pathlib.Path(f"faults-{node}/{fault}") for node, fault in faults]
        for file in files:
            file.parent.mkdir(exist_ok=True)
            file.touch()
        yield
        for file in files:
            file.unlink()
        self.expect(HEALTHY)

    def tool(self, name: str, arguments: str) -> tuple[int, str]:
        addresses = [f"{ADDRESSES[node]}:{7000 + node}" for node in self.members]
        return run_tool(self.tools / name, arguments, addresses, TMPDIR=str(self.work), **self.s3)

    def ctl(self, arguments: str, exits_with: int = 0) -> str:
        code, output = self.tool("perdure-ctl", arguments)
        assert code == exits_with, f"perdure-ctl {arguments} exits with {code}, not {exits_with}:\n{output}"
        return output

    def status(self) -> Any:
        return json.loads(self.ctl("status --json"))

    def roles(self) -> list[int]:
        """The leader, and then the followers."""
        leader = self.leader()
        return [leader, *(node for node in self.members if node != leader)]

    def expect(self, health: int, words: str = "", raised: str = "", possible: str = "") -> None:
        """Waits until `health` exits with this code and prints these words, and Prometheus agrees.

        The `raised` alerts must hold for four seconds, because one that flaps would never fire. Any other must be `possible`.
        """
        seen = ""

        def holds() -> bool:
            nonlocal seen
            for node, process in self.processes.items():
                assert process.poll() in (None, 0, -signal.SIGKILL), f"member {node} has ended with {process.poll()}"
            before = alerts()
            time.sleep(4 if raised else 1)
            code, output = self.tool("perdure-ctl", "health")
            now = alerts()
            seen = f"health exits with {code}; alerts: {' '.join(sorted(now)) or 'none'}\n{output}".strip()
            others = {alert.partition("@")[0] for alert in now.keys() - {*raised.split(), *possible.split()}}
            return (code == health and words in output and others <= set(possible.split())
                    and all(alert in now and now[alert] == before.get(alert) for alert in raised.split()))

        try:
            wait_until(f"health exits with {health} and prints '{words}'; alerts: {raised or 'none'}", holds)
        finally:
            print("   ", seen.replace("\n", "\n      "))
