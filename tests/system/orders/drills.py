#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Takes the order service through the manual's procedures, under load. drills.sh runs this, and describes the arguments.

Each drill checks all acknowledged writes, and that `perdure-ctl health` and the alerts report the fault and its end.
"""

import concurrent.futures
import contextlib
import functools
import itertools
import pathlib
import random
import re
import signal
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from typing import NamedTuple

from books import HOST, ask, cleaned_up, under_load
from deployment import BACKUP, DOWN, HEALTHY, NOBODY_ANSWERS, UNWELL, Deployment, prometheus
from operating import certify, create_authority, trust, wait_until

UNREACHABLE = "MemberUnreachable member_unreachable"
LEADERLESS = f"{UNREACHABLE} NoLeader no_leader no_progress PeerHung"
NAME_BYTES = 7500  # A request's header may have 8 KiB.


def stock_at(node: int, item: str) -> int:
    answers: list[tuple[int, str]] = []

    def is_answered() -> bool:
        answers.append(ask(node, "GET", f"/stock/{item}"))
        return answers[-1][0] == 200

    wait_until(f"member {node} answers a query", is_answered)
    return int(answers[-1][1])


class Ballast:
    """Items with long random names, which give the state its size."""

    def __init__(self, site: Deployment) -> None:
        self.site, self.count = site, site.megabytes * 1_000_000 // NAME_BYTES
        with concurrent.futures.ThreadPoolExecutor(16) as pool:
            list(pool.map(self.add, range(self.count)))

    @staticmethod
    def name(number: int) -> str:
        return random.Random(number).randbytes(NAME_BYTES // 2).hex()

    def add(self, number: int) -> None:
        assert self.site.call("POST", f"/stock/{self.name(number)}/1", f"ballast-{number}") == (200, "1")

    def check(self, other_items: int) -> None:
        """Reads a sample, and counts all."""
        for node in self.site.members:
            assert all(stock_at(node, self.name(number)) == 1 for number in range(0, self.count, self.count // 30))
            items = re.findall(r"^orders_items (\S+)", ask(node, "GET", "/metrics", timeout=60)[1], re.M)
            assert float(items[0]) == self.count + other_items, f"member {node} has {items} items"


class Write(NamedTuple):
    sent: float
    acknowledged: float


class Writers:
    """Each delivers its own item, one at a time. The answer is the new stock, so it shows any lost or doubled delivery at once."""

    COUNT = 3

    def __init__(self, site: Deployment, name: str) -> None:
        self.site = site
        self.writes: dict[str, list[Write]] = {f"{name}-{number}": [] for number in range(self.COUNT)}
        self.stopped = threading.Event()
        pool = concurrent.futures.ThreadPoolExecutor()
        self.threads = [pool.submit(self.write, item) for item in self.writes]

    def write(self, item: str) -> None:
        for count in itertools.count(1):
            if self.stopped.wait(0.2):
                return
            sent = time.time()
            answer = self.site.call("POST", f"/stock/{item}/1", f"{item[-20:]}-{count}")
            assert answer == (200, str(count)), f"delivery {count} of {item[-20:]} gets {answer}"
            self.writes[item].append(Write(sent, time.time()))

    def expect_progress(self) -> None:
        now = time.time()
        wait_until("all writers get answers", lambda: all(writes and writes[-1].sent > now for writes in self.writes.values()))

    @contextlib.contextmanager
    def expect_none(self) -> Iterator[None]:
        now = time.time()
        yield
        assert all(writes[-1].sent < now for writes in self.writes.values()), "a write was acknowledged without a majority"

    def stop(self) -> None:
        self.stopped.set()
        for thread in self.threads:
            thread.result()

    def check(self) -> None:
        for (item, writes), node in itertools.product(self.writes.items(), self.site.members):
            assert (stock := stock_at(node, item)) == len(writes), f"member {node} has {stock} of {len(writes)} deliveries of {item[-20:]}"


def upgrade(site: Deployment, writers: Writers) -> None:
    """docs/upgrading.md. The new program has another version of the workflow."""
    site.program = site.build / "examples/3_advanced/orders/orders"
    leader, first, second = site.roles()
    site.ctl(f"can-stop {first} --wait")
    site.end(first, signal.SIGTERM)
    site.expect(UNWELL, f"member {first} at", f"ProcessDown@{first} MemberUnreachable@{leader}", UNREACHABLE)
    site.ctl(f"can-stop {second}", exits_with=1)
    writers.expect_progress()
    site.boot(first)
    site.restart(second, leader)


def bad_disks(fault: str, site: Deployment, writers: Writers) -> None:
    """The group must work around one such disk, and acknowledge nothing with two."""
    def raised(node: int) -> str:
        return f"disk_{fault}@{node}" + (f" DiskFull@{node}" if fault == "full" else "")

    def possible(node: int) -> str:
        return " ".join(f"{name}@{node}" for name in f"{LEADERLESS} SnapshotsFail snapshot_failed".split())

    for role in 0, 1:
        roles = site.roles()
        node = roles[role]
        with site.faults((node, fault)):
            site.expect(UNWELL, fault, raised(node), f"{possible(node)} PeerHung")
            writers.expect_progress()
            site.ctl(f"can-stop {roles[2]}", exits_with=1)
            assert ask(node, "GET", "/readyz")[0] == 503 and ask(node, "GET", "/livez", timeout=60)[0] == 200
            assert re.search(f"^problem: .*{fault}", (site.work / f"{node}.log").read_text(), re.M), "the log lacks the event"
    _, a, b = site.roles()
    with site.faults((a, fault), (b, fault)), writers.expect_none():
        site.expect(DOWN, fault, f"{raised(a)} {raised(b)}", f"{possible(a)} {possible(b)} {LEADERLESS}")


def partitions(site: Deployment, writers: Writers) -> None:
    """In each, some majority can still talk. "la" cuts the way from the leader to the follower a."""
    for ways in "ab ba", "la al", "la lb", "al bl":
        roles = dict(zip("lab", site.roles()))
        cuts = [(roles[way[0]], roles[way[1]]) for way in ways.split()]
        with site.faults(*((sender, f"cut-{receiver}") for sender, receiver in cuts)):
            site.expect(UNWELL, "", " ".join(f"MemberUnreachable@{receiver}" for _, receiver in cuts), LEADERLESS)
            writers.expect_progress()
            site.ctl(f"can-stop {roles['l' if ways == 'ab ba' else 'b']}", exits_with=1)


def certificates(site: Deployment, writers: Writers) -> None:
    """docs/peer_link.md: a certificate is about to expire, expires and is renewed. Then the authority is replaced."""
    leader, node, _ = site.roles()
    expires = f"CertificateExpires@{node} certificate_expires@{node}"
    certify(node, site.authority, days=3)
    site.expect(UNWELL, "certificate", expires)
    site.ctl(f"can-stop {node} --wait")
    certify(node, site.authority, days=0)
    site.expect(UNWELL, "expired", expires)  # Its open connections still work.
    site.end(node, signal.SIGTERM)
    site.boot(node)
    site.expect(UNWELL, "expired", f"{expires} MemberUnreachable@{leader} NoLeader@{node}", LEADERLESS)
    writers.expect_progress()
    certify(node, site.authority)
    site.expect(HEALTHY)

    old, site.authority = site.authority, site.authority + "-2"
    create_authority(site.authority)
    for holder in site.holders:
        trust(holder, old, site.authority)
    for holder in site.holders:
        certify(holder, site.authority, days=500)
    wait_until("all have their new certificates",
               lambda: all(m.get("certificate_expires", 0) > time.time() + 499 * 86400 for m in site.status()["members"]))
    site.expect(HEALTHY)
    for holder in site.holders:
        trust(holder, site.authority)
    site.restart(*site.members)
    site.expect(HEALTHY)
    certify("operator", old)
    site.ctl("status --timeout 3", exits_with=3)
    certify("operator", site.authority)


def pin_identity(site: Deployment) -> None:
    site.expect(HEALTHY)
    site.joins = site.status()["identity"]
    site.restart(*site.members)


def lost_majority(site: Deployment, writers: Writers) -> None:
    """docs/members.md#when-a-majority-is-lost. The leader is left, so no write may be missing."""
    left, *lost = site.roles()
    site.lose(*lost)
    with writers.expect_none():
        site.expect(DOWN, "", f"NoLeader@{left} ProcessDown@{lost[0]} ProcessDown@{lost[1]}", LEADERLESS)
        site.boot(*lost)
        site.expect(DOWN, "lost their disks", f"NoLeader@{left}", f"{LEADERLESS} not_a_member")
    site.lose(*lost)
    site.end(left, signal.SIGTERM)
    code, output = site.tool("perdure-inspect", f"alone {left} --apply")
    assert code == 0, output
    site.joins, site.history = "", site.history + 1
    site.boot(left)
    stock_at(left, "lamp")
    site.joins = site.status()["identity"]
    for node in lost:
        site.boot(node)
        site.ctl(f"member add {node} {HOST}:{7000 + node}")
    site.restart(left)
    wait_for_backup(site, whole_state=True)


def restore(site: Deployment, writers: Writers) -> None:
    """docs/backup.md#restore-a-group, to the second before a mistake. Snapshots and a new leader come in between."""
    moment = int(time.time()) + 4
    time.sleep(5)
    assert site.call("POST", "/stock/mistake/1", "mistake")[0] == 200
    site.ctl("snapshot")
    site.ctl("hand-over")
    writers.expect_progress()
    writers.stop()
    writers.check()
    wait_for_backup(site)
    site.lose(*site.members)
    site.expect(NOBODY_ANSWERS, "", "ProcessDown@1 ProcessDown@2 ProcessDown@3")

    print("   ", site.ctl(f"restore {BACKUP} 1 --time {time.strftime('%Y-%m-%dT%H:%M:%SZ', time.gmtime(moment))}").strip())
    site.joins, site.history = "", site.history + 1
    site.boot(*site.members)
    assert stock_at(1, "mistake") == 0
    wait_for_backup(site, whole_state=True)  # Until then, `health` may report a lag, which would fail pin_identity().
    pin_identity(site)
    for item, writes in writers.writes.items():
        # The leader notes the time of a commit, which on a busy machine may be after a follower's answer.
        least, most = sum(w.acknowledged < moment - 0.25 for w in writes), sum(w.sent < moment + 0.01 for w in writes)
        stock = stock_at(1, item)
        assert 0 < least <= stock <= most < len(writes), f"{item}: {stock} is not from {least} to {most}"
        del writes[stock:]


def wait_for_backup(site: Deployment, whole_state: bool = False) -> None:
    """Waits until the backup has all commits. A history's first backup uploads the whole state, and gets one more second per MB."""
    chosen = site.status()["chosen"]
    wait_until("the backup is current", lambda: any(int(position) >= chosen for node in site.members for position in
                                                    re.findall(r"backed up to position (\d+)", ask(node, "GET", "/status")[1])),
               extra_seconds=site.megabytes if whole_state else 0)


DRILLS: dict[str, Callable[[Deployment, Writers], None]] = {
    "upgrade": upgrade, "stalled-disks": functools.partial(bad_disks, "stalled"), "full-disks": functools.partial(bad_disks, "full"),
    "partitions": partitions, "certificates": certificates, "lost-majority": lost_majority, "restore": restore}


def run(site: Deployment, name: str) -> None:
    print(name)
    began, writers = time.monotonic(), Writers(site, name)
    try:
        writers.expect_progress()
        DRILLS[name](site, writers)
        site.expect(HEALTHY)
    finally:
        writers.stop()
    writers.check()
    wait_for_backup(site)
    print(f"{name} passed in {time.monotonic() - began:.0f} s, with {sum(map(len, writers.writes.values()))} checked writes")


def main(build: str, s3_port: str, megabytes: str, *names: str) -> None:
    with (tempfile.TemporaryDirectory(dir=pathlib.Path.cwd()) as work, contextlib.chdir(work),
          cleaned_up(site := Deployment(pathlib.Path(build), int(s3_port), int(megabytes))), prometheus(site.members),
          contextlib.ExitStack() as customers):
        print(f"founding a group, with a state of {megabytes} MB")
        site.boot(*site.members)
        pin_identity(site)
        assert site.call("DELETE", "/members/3")[0] == 403
        ballast = Ballast(site)
        site.expect(HEALTHY)
        customers.enter_context(under_load(site))
        for count, name in enumerate((name for name in DRILLS if name in names), 1):
            if name == "restore":  # The bank does not go back in time, so check its books before.
                time.sleep(5 * site.seconds_between_orders)
                customers.close()
            run(site, name)
            ballast.check(other_items=1 + count * Writers.COUNT)
        print(site.ctl(f"verify {BACKUP}").strip())


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # So that it ends its processes.
    main(*sys.argv[1:])
