# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Runs the order service on three hosts at a steady load. long_run.sh runs this, and describes the arguments."""

import contextlib
import os
import pathlib
import signal
import statistics
import subprocess
import sys
import time
from collections.abc import Iterator

from books import ADDRESSES, cleaned_up, under_load
from deployment import BACKUP, HEALTHY, Deployment
from drills import Ballast, Writers, wait_for_backup
from hosts import Network
from operating import wait_until

Sample = dict[str, float]

SEAWEEDFS = pathlib.Path(__file__).resolve().parents[3] / "scripts/seaweedfs.sh"
LASTING, RESTARTED = (1, 2), 3
ROUND_TRIP_SECONDS = 0.001
SNAPSHOTS_MIN = 5  # The disk reaches its level with the third, which must come before the last third of the run.
# The shop keeps every order, and perdure keeps idempotency keys for a day. Each takes about 150 bytes, again while a snapshot is tested,
# and less in each encoded snapshot.
MEGABYTES_PER_RETAINED = 400e-6
SEGMENT_MEGABYTES = 68  # Segments and snapshots are not in step, so some cycles need one more. A third of two hours fills four.
PLOT = """set terminal svg size 800,800 background 'white'; set output 'long_run.svg'; set datafile separator ','
set multiplot layout 4,1; set lmargin 10; set rmargin 18; set key outside; set grid; set style data lines; set yrange [0:*]
do for [what in 'memory disk descriptors'] {
    set ylabel what.(what eq 'descriptors' ? '' : ' (MB)')
    plot for [m=1:3] 'samples.csv' using 'minute':(column(what.' '.m)) title 'member '.m
}
set ylabel 'latency of a write (ms)'; set xlabel 'minutes'; set yrange [*:*]; set logscale y
plot for [what in 'median p99 longest'] 'samples.csv' using 'minute':(column(what.' latency')) title what
"""


class Site(Deployment):
    """Each member has the host of its number. The clients, the bank and the S3 server are on host 0."""

    seconds_between_orders = 1

    def __init__(self, programs: pathlib.Path, s3_port: int) -> None:
        super().__init__(programs, s3_port, megabytes=0)
        self.program, self.tools, self.preload = programs / "orders", programs, ""
        self.network = Network(programs / "network_wire")
        self.network.link(self.members, self.members, delay=ROUND_TRIP_SECONDS / 2)
        ADDRESSES.update({host: self.network.address(host) for host in (0, *self.members)})
        self.s3["AWS_ENDPOINT_URL"] = f"http://{ADDRESSES[0]}:{s3_port}"

    def launch(self, node: int, command: list[str], env: dict[str, str]) -> None:
        super().launch(node, [*self.network.on(node).split(), *command], env)


def start_s3_server(program: str, port: str) -> None:
    """It listens at all addresses of host 0, so it must start after the hosts. It ends with this process."""
    script = 'source "$0"; seaweedfs=$1; seaweedfs_start "$2" -volume.max=0 -ip.bind=0.0.0.0'
    subprocess.run(["bash", "-c", script, SEAWEEDFS, program, port], check=True)


def usage_of(node: int, pid: int) -> Sample:
    blocks = 0
    for file in pathlib.Path(str(node)).rglob("*"):
        with contextlib.suppress(FileNotFoundError):  # The member has just removed it.
            blocks += file.stat().st_blocks
    pages = int(pathlib.Path(f"/proc/{pid}/statm").read_text().split()[1])
    return {f"memory {node}": pages * os.sysconf("SC_PAGE_SIZE") / 1e6, f"disk {node}": blocks * 512 / 1e6,
            f"descriptors {node}": len(os.listdir(f"/proc/{pid}/fd"))}


def wait_for_health(site: Deployment) -> None:
    wait_until("the group is healthy", lambda: site.tool("perdure-ctl", "health")[0] == HEALTHY)


def watch(site: Deployment, writers: Writers, orders: dict[str, int], minutes: int) -> Iterator[Sample]:
    count = min(12 * minutes, 360)
    began = previous = time.time()
    snapshots: set[pathlib.Path] = set()
    for number in range(1, count + 1):
        time.sleep(max(0, began + 60 * minutes * number / count - time.time()))
        writers.expect_progress()
        now, writes = time.time(), [write for some in writers.writes.values() for write in some]
        latencies = sorted(1000 * (w.acknowledged - w.sent) for w in writes if w.acknowledged > previous)
        previous = now
        snapshots.update(pathlib.Path("1/snapshots").glob("*.snap"))
        health, report = site.tool("perdure-ctl", "health")
        sample = {"minute": (now - began) / 60, "health": health, "snapshots": len(snapshots), "retained": len(writes) + 2 * len(orders),
                  "median latency": statistics.median(latencies), "p99 latency": latencies[len(latencies) * 99 // 100],
                  "longest latency": latencies[-1]}
        if health != HEALTHY:
            print(f"minute {sample['minute']:.1f}: {report}")
        for node, process in site.processes.items():
            assert process.poll() is None, f"member {node} has ended with {process.poll()}"
            sample |= usage_of(node, process.pid)
        yield sample
        sixth, rest = divmod(number, count // 6)
        if rest == 0 and number != count:
            site.end(RESTARTED, signal.SIGTERM if sixth % 2 else signal.SIGKILL)
            site.boot(RESTARTED)
            wait_for_health(site)


def growing(samples: list[Sample]) -> Iterator[str]:
    """Compares the last third of the run with the second. Sizes rise and fall with each snapshot, so their peaks count."""
    third = len(samples) // 3
    retention = (samples[-1]["retained"] - samples[-third - 1]["retained"]) * MEGABYTES_PER_RETAINED
    sizes = {f"memory {node}": (1.1, retention) for node in LASTING}
    sizes |= {f"disk {node}": (1, retention + SEGMENT_MEGABYTES) for node in (*LASTING, RESTARTED)}
    margins = sizes | {f"descriptors {node}": (1.1, 5) for node in LASTING} | {"median latency": (2, 1)}
    for name, (factor, extra) in margins.items():
        values = [sample[name] for sample in samples]
        before, after = (max(part) if name in sizes else statistics.median(part) for part in (values[third:-third], values[-third:]))
        print(f"{name}: {before:.1f}, then {after:.1f}; the limit is {before * factor + extra:.1f}")
        if after > before * factor + extra:
            yield name


def check_backup(site: Deployment, writers: Writers) -> None:
    wait_for_backup(site)
    site.lose(*site.members)
    print(site.ctl(f"verify {BACKUP}").strip(), site.ctl(f"restore {BACKUP} 1").strip(), sep="\n")
    site.history += 1
    site.boot(*site.members)
    writers.check()
    print(f"the group and its backup have all {sum(map(len, writers.writes.values()))} writes")


def main(work: str, programs: str, s3_program: str, s3_port: str, minutes: str) -> int:
    os.chdir(work)
    site = Site(pathlib.Path(programs), int(s3_port))
    start_s3_server(s3_program, s3_port)
    samples: list[Sample] = []
    with cleaned_up(site), open("samples.csv", "w", buffering=1) as file:
        site.boot(*site.members)
        wait_for_health(site)
        with under_load(site) as orders:
            writers = Writers(site, Ballast.name(0))  # With this long name, a snapshot is due about every ten minutes.
            try:
                for sample in watch(site, writers, orders, int(minutes)):
                    if not samples:
                        print(*sample, sep=",", file=file)
                    print(*(round(value, 2) for value in sample.values()), sep=",", file=file)
                    samples.append(sample)
            finally:
                writers.stop()
            subprocess.run(["gnuplot"], input=PLOT, text=True, check=True)
        grown = list(growing(samples))
        writers.check()
        check_backup(site, writers)
        print(f"the members have sent each other {site.network.sent(site.members, site.members) / 1e6:.0f} MB")
        assert all(sample["health"] == HEALTHY for sample in samples), "the group was not always healthy; see above"
        if samples[-1]["snapshots"] < SNAPSHOTS_MIN:
            print(f"growth is not judged: that needs {SNAPSHOTS_MIN} snapshots, and the run had {samples[-1]['snapshots']}")
            return 77
        assert not grown, f"these do not level off: {', '.join(grown)}"
    print(f"passed, with {samples[-1]['snapshots']} snapshots")
    return 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
