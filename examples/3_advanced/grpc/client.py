# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""client.py SERVER PERDURE_CTL: starts three members, and writes from eight threads. Meanwhile it kills the leader, and shuts the next
one down. Then it makes a wrong delivery, deletes the members' directories, and restores the group to the second before that.

Exits with 1 unless every member has counted each acknowledged delivery exactly once.
"""

import os
import shutil
import subprocess
import sys
import tempfile
import threading
import time
import uuid
from concurrent.futures import ThreadPoolExecutor

from stock import MEMBERS, PATIENCE, call, channels
from stock_pb2 import Delivery, Member, Nothing, Receipt, Stock

ITEMS = {"lamp": 1, "desk": 2, "chair": 3}


def write(first: int, receipts: list[int], stop: threading.Event) -> None:
    while not stop.is_set():
        delivery = Delivery(id=str(uuid.uuid4()), items=ITEMS)
        receipts.append(call("Deliver", delivery, Receipt, MEMBERS[first:] + MEMBERS[:first]).number)


def leader_after_more(receipts: list[int]) -> int:
    """Waits for 200 more receipts, and returns the leader."""
    wanted, deadline = len(receipts) + 200, time.monotonic() + PATIENCE
    while time.monotonic() < deadline:
        if len(receipts) >= wanted and (leader := call("FindLeader", Nothing(), Member).id):
            return int(leader)
        time.sleep(0.02)
    sys.exit(f"the group has stalled after {len(receipts)} deliveries")


def check(receipts: list[int]) -> None:
    if sorted(receipts) != list(range(1, len(receipts) + 1)):
        sys.exit("the receipts have a gap or a duplicate")
    expected = Stock(deliveries=len(receipts), items={item: count * len(receipts) for item, count in ITEMS.items()})
    for member in MEMBERS:
        if (stock := call("Count", Nothing(), Stock, (member,))) != expected:
            sys.exit(f"{len(receipts)} deliveries were acknowledged, but member {member} has\n{stock}")
    print(f"all members have counted each of {len(receipts)} deliveries once")


def main(server: str, ctl: str, directory: str) -> None:
    def start(member: int) -> subprocess.Popen[bytes]:
        return subprocess.Popen([server, str(member)], cwd=directory)

    processes = {member: start(member) for member in MEMBERS}
    receipts: list[int] = []
    stop = threading.Event()
    threads = ThreadPoolExecutor(8)
    writers = [threads.submit(write, number % 3, receipts, stop) for number in range(8)]
    try:
        for is_crash in (True, False):
            leader = leader_after_more(receipts)
            print(f"{len(receipts)} deliveries: {'killing' if is_crash else 'shutting down'} the leader, member {leader}", flush=True)
            if is_crash:
                processes[leader].kill()
            else:
                processes[leader].terminate()
            if (status := processes[leader].wait(PATIENCE)) != 0 and not is_crash:
                sys.exit(f"member {leader} has exited with {status}")
            print(f"member {leader_after_more(receipts)} leads; restarting member {leader}", flush=True)
            processes[leader] = start(leader)
            call("Count", Nothing(), Stock, (leader,))  # It answers once it has caught up.
        stop.set()
        for writer in writers:
            writer.result()
        check(receipts)

        moment = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + 2))
        time.sleep(3)
        subprocess.run([sys.executable, os.path.join(os.path.dirname(__file__), "stock.py"), "mistake", "lamp", "1000"], check=True)
        leader = call("FindLeader", Nothing(), Member).id
        for member in sorted(MEMBERS, key=lambda m: m != leader):  # The leader completes the backup when it stops.
            processes[member].terminate()
            processes[member].wait(PATIENCE)
            shutil.rmtree(f"{directory}/stock-{member}")
        subprocess.run([ctl, "restore", "backup", "stock-1", "--time", moment, "--continue-backup"], cwd=directory, check=True)
        processes = {member: start(member) for member in MEMBERS}
        check(receipts)
    finally:
        stop.set()
        for process in processes.values():
            process.kill()
            process.wait()
        for channel in channels.values():
            channel.close()  # This ends the writers after a failure.


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    with tempfile.TemporaryDirectory() as temporary:
        main(os.path.abspath(sys.argv[1]), os.path.abspath(sys.argv[2]), temporary)
