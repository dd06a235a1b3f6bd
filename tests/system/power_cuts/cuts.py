# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Power cuts on a real file system. run.sh starts this script, with private mounts and a private network.

The subject runs several lives on a disk that records its writes and flushes. Each cut rebuilds the disk as of one moment: all flushed
writes, and a random part of the others. The kernel mounts that. The subject must then recover all acknowledged items, and accept more.
The next round begins on a cut disk, so that recoveries are cut too."""

import argparse
import bisect
import contextlib
import os
import random
import re
import signal
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

import disks

# The subjects, and for each control the files that it does not sync.
CONTROLS = {"log": "*.seg", "log-direct": "*.seg", "log-large": "*.seg", "queue": "*.place", "store": "*.snap",
            "state": "*/snapshots/*", "state-replay": "*/snapshots/*", "sqlite": "*/database/*", "rocksdb": "*/database/*",
            "group": "*.seg", "group-replay": "*.seg", "small-volume": "*/snapshots/*"}
LIVES, ROUNDS, ITEMS = 3, 2, 40
SMALL_VOLUME = 3 * 12_100_000 + (16 << 20)  # The least that the manual allows for the state `with_ballast`.
CONTROL_ROUNDS = 20  # A control ends at its first loss, which is nearly always in the first round.


class Loss(Exception):
    """A cut has lost or damaged data. The image `bad` has the disk."""


@dataclass
class Trial:
    programs: Path
    system: str
    kind: str
    luck: random.Random
    unsynced: str = ""
    acknowledged: int = 0  # On the image `flushed`.
    cuts: int = 0
    unmountable: int = 0  # These do not count as cuts.
    shortenings: int = 0  # Steps in which the recorded lives have freed removed files.
    cuts_near_drops: int = 0  # Of an older snapshot, for lack of room.

    def subject(self, notes: str, items: int, ending: str, is_founded: bool) -> subprocess.CompletedProcess[str]:
        absent = self.luck.randint(1, 3) if is_founded else 0  # A new group needs all its members.
        command = [self.programs / "power_cuts_subject", self.kind, "mnt/a/data", notes, items, ending, absent, self.unsynced]
        return subprocess.run(list(map(str, command)), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=300)

    def record(self) -> list[disks.Event]:
        with disks.recorded(self.programs / "power_cuts_recorder", self.system, "flushed"):
            for life in range(LIVES):
                ending = self.luck.choice(["kill", "kill", "close"])
                ran = self.subject("fuse/notes", 8 if self.kind == "store" else ITEMS, ending, life > 0)
                if ran.returncode != (-signal.SIGKILL if ending == "kill" else 0):
                    sys.exit(f"{self.system} {self.kind}: a recorded life FAILED: {ran}")
                self.shortenings += ran.stdout.count("shortens a removed file")
        return list(disks.trace())

    def rebuild(self, image: str, survivors: list[disks.Event]) -> None:
        disks.copy("flushed", image)
        disks.write(image, survivors)

    def judge(self, survivors: list[disks.Event], acknowledged: int) -> bool:
        """False if the file system itself needs a repair, as ext4 does after a cut between the two sectors of its superblock."""
        self.rebuild("cut", survivors)
        with contextlib.ExitStack() as mounts:
            try:
                mounts.enter_context(disks.opened(self.system, "cut"))
            except subprocess.CalledProcessError:
                self.unmountable += 1
                if self.unmountable > 3 + self.cuts // 10:
                    raise
                print(f"{self.system} {self.kind}: the kernel refuses the disk of one cut, which does not count")
                return False
            self.cuts += 1
            ran = self.subject(os.devnull, 1, "close", acknowledged >= ITEMS)
        found = re.search(r"^has (\d+)$", ran.stdout, re.M)
        if ran.returncode != 0 or not found or int(found[1]) < acknowledged:
            self.rebuild("bad", survivors)
            raise Loss(f"{acknowledged} items were acknowledged; {ran.args[1:]} has status {ran.returncode}:\n{ran.stdout.strip()}")
        return True

    def one_round(self, cuts: int) -> None:
        events = self.record()
        if not any(event.kind == "N" and int(event.data) > self.acknowledged for event in events):
            sys.exit(f"{self.system} {self.kind}: FAILED, because the trace has no acknowledgement")
        # The most writes are at risk before a flush, and the most is promised after an acknowledgement.
        moments = [i for i in range(1, len(events)) if events[i].kind == "F" or events[i - 1].kind == "N"]
        # A drop has few moments, so a third of the cuts aim at those around it.
        drops = [bisect.bisect(moments, i) for i, event in enumerate(events) if event.kind == "D"]
        near = sorted({i for drop in drops for i in moments[max(drop - 3, 0):drop + 6]})
        aimed = self.luck.sample(near, min((cuts + 2) // 3, len(near)))
        others = [i for i in moments if i not in aimed]
        chosen = self.luck.sample(others, min(cuts - len(aimed), len(others))) + aimed
        self.cuts_near_drops += len(aimed)
        acknowledged = self.acknowledged
        cached: list[disks.Event] = []
        for i, event in enumerate(events):
            if i in chosen:
                survivors = disks.surviving(cached, self.luck)
                if self.judge(survivors, acknowledged) and (i == chosen[0] or not os.path.exists("next")):
                    self.rebuild("next", survivors)
                    self.acknowledged = acknowledged
            if event.kind == "W":
                cached.append(event)
            elif event.kind == "F":
                disks.write("flushed", cached)
                cached = []
            elif event.kind == "N":
                acknowledged = max(acknowledged, int(event.data))
        os.rename("next", "flushed")

    def first_loss(self, rounds: int, cuts: int) -> str:
        """Empty if there is none."""
        disks.copy("empty", "flushed")
        if self.kind == "small-volume":
            disks.fill(self.system, "flushed", SMALL_VOLUME)
        Path("next").unlink(missing_ok=True)
        self.acknowledged = 0
        try:
            for _ in range(rounds):
                self.one_round(cuts)
        except Loss as loss:
            return str(loss)
        return ""


def check(trial: Trial, cuts: int) -> bool:
    if loss := trial.first_loss(ROUNDS, cuts):
        kept = trial.programs / f"{trial.system}-{trial.kind}.img"  # Threads make each trace different, so no seed repeats it.
        disks.copy("bad", str(kept))
        print(f"{trial.system} {trial.kind}: cut {trial.cuts} FAILED, and {kept} has its disk. {loss}")
    elif trial.kind == "log-large" and trial.system.startswith("ext4") and not trial.shortenings:  # Only ext4 gets such steps.
        print(f"{trial.system} {trial.kind}: FAILED, because no removed file was freed in steps")
        return False
    elif trial.kind == "small-volume" and not trial.cuts_near_drops:
        print(f"{trial.system} {trial.kind}: FAILED, because no older snapshot was dropped")
        return False
    else:
        steps = f", with {trial.shortenings} steps of gradual removals" if trial.shortenings else ""
        drops = f", {trial.cuts_near_drops} of them near the drop of an older snapshot" if trial.cuts_near_drops else ""
        print(f"{trial.system} {trial.kind}: {trial.cuts} cuts lose nothing{steps}{drops}")
    return not loss


def check_control(trial: Trial) -> bool:
    for _ in range(CONTROL_ROUNDS):
        if loss := trial.first_loss(1, 15):
            print(f"  without syncs of {trial.unsynced}, cut {trial.cuts} loses data: {loss.splitlines()[-1][:100]}")
            return True
    print(f"  the control FAILED: without syncs of {trial.unsynced}, {trial.cuts} cuts lose nothing")
    return False


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("system", choices=disks.SYSTEMS)
    parser.add_argument("--programs", type=Path, help="their directory; without it, the script only tries the mounts")
    parser.add_argument("--cuts", type=int, default=15, help="of each subject, in each round")
    parser.add_argument("--kind", choices=CONTROLS, action="append")
    asked = parser.parse_args()
    if not asked.programs:
        try:
            disks.run("ip link set lo up")
            disks.check_mounts(asked.system)
        except (OSError, subprocess.CalledProcessError) as refusal:
            print(f"skipped: this machine refuses the mounts for {asked.system}: {refusal}")
            return 77
        return 0
    programs, luck, results = asked.programs.resolve(), random.Random(os.environ.get("PERDURE_SEED", "1")), []
    disks.run("ip link set lo up")
    with disks.workplace(asked.system):
        for kind in asked.kind or CONTROLS:
            if kind == "small-volume" and not asked.system.startswith("ext4"):  # disks.fill knows no other.
                print(f"{asked.system} {kind}: runs only on ext4")
                continue
            results.append(check(Trial(programs, asked.system, kind, luck), asked.cuts))
            results.append(check_control(Trial(programs, asked.system, kind, luck, CONTROLS[kind])))
    return int(not all(results))


if __name__ == "__main__":
    sys.exit(main())
