#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""books.py OLD_PROGRAM NEW_PROGRAM [SEED]: orders from the service while it is killed, frozen, wiped, upgraded and moved, then checks the books."""

import collections
import concurrent.futures
import contextlib
import http.client
import itertools
import os
import pathlib
import random
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator

EXAMPLE = pathlib.Path(__file__).resolve().parents[3] / "examples/3_advanced/orders"
sys.path.extend([str(EXAMPLE), str(EXAMPLE.parents[2] / "tests/support")])
from bank import Bank  # type: ignore[import-not-found]  # noqa: E402
from operating import wait_until  # noqa: E402

# Its own loopback address, so that the ports are free.
HOST = f"127.{os.getpid() // 250 % 250 + 1}.{os.getpid() % 250}.2"
ADDRESSES: dict[int, str] = collections.defaultdict(lambda: HOST)  # Of each member, and at 0 of the bank. long_run.py sets others.
STOCK = 1_000_000
CUSTOMERS = 3


def ask(node: int, method: str, path: str, key: str = "", timeout: float = 3) -> tuple[int, str]:
    connection = http.client.HTTPConnection(ADDRESSES[node], 8080 + node, timeout=timeout)
    try:
        connection.request(method, path, headers={"Idempotency-Key": key} if key else {})
        answer = connection.getresponse()
        return answer.status, answer.read().decode().strip()
    except (OSError, http.client.HTTPException) as error:
        return 503, str(error)
    finally:
        connection.close()


class Shop:
    seconds_between_orders = 0.1

    def __init__(self, work: pathlib.Path) -> None:
        self.work = work
        self.members = [1, 2, 3]
        self.processes: dict[int, subprocess.Popen[bytes]] = {}

    def launch(self, node: int, command: list[str], env: dict[str, str]) -> None:
        with open(self.work / f"{node}.log", "a") as log:
            self.processes[node] = subprocess.Popen(command, stdout=log, stderr=log, env=env)

    def start(self, node: int, program: str, **env: str) -> None:
        members = [f"{m}={ADDRESSES[m]}:{7000 + m}" for m in sorted({*self.members, node})]
        self.launch(node, [program, str(node), f"{self.work}/{node}", f"{ADDRESSES[node]}:{8080 + node}", f"{ADDRESSES[0]}:9000", *members], env)

    def entrance(self) -> int:
        """The member that a client asks."""
        return random.choice(self.members)

    def end(self, node: int, how: signal.Signals) -> None:
        self.processes[node].send_signal(how)
        assert self.processes[node].wait(120) == (0 if how == signal.SIGTERM else -how), f"node {node} has failed"

    def call(self, method: str, path: str, key: str = "") -> tuple[int, str]:
        """Asks any member, until one answers."""
        end = time.monotonic() + 120
        while (answer := ask(self.entrance(), method, path, key))[0] >= 500:
            assert time.monotonic() < end, f"{method} {path}: {answer}"
            time.sleep(0.05)
        return answer

    def leader(self) -> int:
        """Waits until every member has a vote and sees the others, so that the group survives the next fault."""
        lines: list[str] = []

        def whole() -> bool:
            lines[:] = [ask(m, "GET", "/status")[1].partition("\n")[0] for m in self.members]
            return any("leads" in line for line in lines) and all(
                re.search("leads|follows", line) and line.count("voter") == len(self.members) and "silent" not in line for line in lines)

        wait_until("the group is whole", whole)
        return self.members[next(i for i, line in enumerate(lines) if "leads" in line)]


@contextlib.contextmanager
def cleaned_up(shop: Shop) -> Iterator[None]:
    """Prints the members' logs after a failure, and ends their processes."""
    try:
        yield
    except BaseException:
        for log in sorted(shop.work.glob("[0-9]*.log")):
            print(log.name, ask(int(log.stem), "GET", "/status")[1][:2000], *log.read_text().splitlines()[-20:], sep="\n  ")
        print("again:", os.environ.get("PERDURE_AGAIN") or " ".join(sys.argv))  # A shell script sets it to its own command.
        raise
    finally:
        for process in shop.processes.values():
            process.kill()
            process.wait()


def customer(shop: Shop, number: int, stop: threading.Event, orders: dict[str, int]) -> int:
    """Returns how many lamps it has delivered. It sends everything twice.

    The keys that the bank sees are opaque, so no two orders have the same count, and the amount of a charge names its order.
    """
    delivered = 0
    for i in itertools.count():
        if stop.wait(shop.seconds_between_orders):
            break
        key, count = f"{number}-{i}", 1 + number + i * CUSTOMERS
        for _ in range(2):
            assert shop.call("POST", f"/orders/{'lamp' if i % 11 else 'unicorn'}/{count}", key)[0] == 202
        orders[key] = count
        assert shop.call("POST", f"/stock/lamp/{count}", key) == shop.call("POST", f"/stock/lamp/{count}", key)
        delivered += count  # So the stock never runs out.
        if i % 5 == 0:
            shop.call("DELETE", f"/orders/{key}")
    return delivered


def faults(shop: Shop, old: str, new: str, draw: random.Random) -> None:
    for fault in draw.sample(["kill", "freeze", "wipe", "kill all"], 4):
        node = shop.leader()
        time.sleep(draw.uniform(0.5, 2))
        print(fault, node, flush=True)
        if fault == "freeze":
            shop.processes[node].send_signal(signal.SIGSTOP)
            wait_until("another member leads", lambda: any("leads" in ask(m, "GET", "/status")[1] for m in shop.members if m != node))
            time.sleep(2)
            shop.processes[node].send_signal(signal.SIGCONT)
            continue
        victims = shop.members if fault == "kill all" else [node]
        for victim in victims:
            shop.end(victim, signal.SIGKILL)
        if fault == "wipe":
            shutil.rmtree(shop.work / str(node))
        for victim in victims:
            shop.start(victim, old)

    for node in shop.members:
        shop.leader()
        print("upgrade", node, flush=True)
        shop.end(node, signal.SIGTERM)
        shop.start(node, new)

    shop.leader()
    print("replace 1 by 4", flush=True)
    shop.start(4, new)
    wait_until("4 has opened its disk", lambda: ask(4, "GET", "/status")[0] == 200)
    time.sleep(1)
    assert ask(4, "GET", "/readyz")[0] == 503, "a stranger is ready"
    assert shop.call("PUT", f"/members/4/{HOST}:7004")[0] == 200
    wait_until("4 is ready", lambda: ask(4, "GET", "/readyz")[0] == 200)
    shop.members = [2, 3, 4]
    assert shop.call("DELETE", "/members/1")[0] == 200
    wait_until("1 knows that it has no vote", lambda: (s := ask(1, "GET", "/status"))[0] == 200 and "; 1 voter" not in s[1])
    assert ask(1, "GET", "/readyz")[0] == 503, "a member that was removed is ready"
    shop.end(1, signal.SIGTERM)


def check_books(shop: Shop, bank: Bank, orders: dict[str, int], delivered: int) -> None:
    status: dict[str, str] = {}
    for key in orders:
        wait_until(f"{key} has ended", lambda: status.update({key: shop.call("GET", f"/orders/{key}")[1]})
                   or status[key] in ("shipped", "cancelled"))
    shipped = {key: count for key, count in orders.items() if status[key] == "shipped"}
    assert 0 < len(shipped) < len(orders)
    assert sorted(bank.charged.values()) == sorted(100 * count for count in shipped.values()), "payments differ from shipments"
    assert int(shop.call("GET", "/stock/lamp")[1]) == STOCK + delivered - sum(shipped.values()), "the stock is wrong"
    print(f"the books are right: {len(orders)} orders, {len(shipped)} shipped, {len(bank.refunded)} refunded or declined")


@contextlib.contextmanager
def under_load(shop: Shop) -> Iterator[dict[str, int]]:
    """Customers order until the block ends, which sees their orders. Then it checks the books."""
    bank, stop = Bank(f"{ADDRESSES[0]}:9000"), threading.Event()
    threading.Thread(target=bank.serve_forever, daemon=True).start()
    assert shop.call("POST", f"/stock/lamp/{STOCK}", "first") == (200, str(STOCK))
    orders: dict[str, int] = {}
    with concurrent.futures.ThreadPoolExecutor() as pool:
        customers = [pool.submit(customer, shop, number, stop, orders) for number in range(CUSTOMERS)]
        try:
            yield orders
        finally:
            stop.set()
    check_books(shop, bank, orders, sum(c.result() for c in customers))


def check_operations(shop: Shop) -> None:
    node = shop.leader()
    wait_until("the metrics show a leader", lambda: re.search(r"^perdure_group_is_leader\S* 1", shop.call("GET", "/metrics")[1], re.M))
    wait_until("the new member is up", lambda: "node 4: up" in ask(2, "GET", "/status")[1])
    assert any(re.search(r"stocktaking: \d+ orders", log.read_text()) for log in shop.work.glob("*.log"))
    with socket.create_connection((HOST, 8080 + node)):  # A client that never sends its request does not prevent the stop.
        shop.end(node, signal.SIGTERM)
    assert "stopped in" in (shop.work / f"{node}.log").read_text().splitlines()[-1]


def main(old: str, new: str, seed: str = "1") -> None:
    with tempfile.TemporaryDirectory() as work, cleaned_up(shop := Shop(pathlib.Path(work))):
        for node in shop.members:
            shop.start(node, old)
        with under_load(shop):
            faults(shop, old, new, random.Random(seed))
        check_operations(shop)


if __name__ == "__main__":
    main(*sys.argv[1:])
