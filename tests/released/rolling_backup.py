# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Takes a cluster with a running backup from the last release to today's build and back, and restores it with both on the way.

The program is data/rolling_backup.cpp. Today's build must always restore every command. The release must do so too, or refuse.
"""

import pathlib
import subprocess

from rolling_upgrade import SECONDS, Group, UpgradeError

MEMBERS = (1, 2, 3)
SHARDS = 6
REFUSAL = "what is stored is of another type"  # perdure 0.8 reads no journals.


class BackedCluster(Group):
    wanted = requests = 0

    def tell(self, name: str, count: int) -> None:
        (self.data / "draft").write_text(str(count))
        (self.data / "draft").replace(self.data / name)

    def book(self) -> None:
        """Each member gives one command to each shard."""
        self.wanted += SHARDS
        self.tell("wanted", self.wanted)
        self.wait("commands", lambda: all(self.count(member) == self.wanted for member in MEMBERS))
        self.await_backup()

    def await_backup(self, leaders: tuple[int, ...] = ()) -> None:
        """Returns once the backup has all commands, and these members have led a shard's backup."""
        def is_confirmed() -> bool:
            marks = [file.name.split("-")[2:] for file in self.data.glob(f"copied-{self.requests}-*")]
            return len({shard for shard, _ in marks}) == SHARDS and {int(member) for _, member in marks} >= set(leaders)

        self.requests += 1
        self.tell("request", self.requests)
        self.wait("the backup", is_confirmed)
        self.tell("request", 0)

    def book_into_journals(self) -> None:
        """A new leader sends its first commands to the shard's own storage, so this takes some rounds."""
        for _ in range(100):
            before = set(self.data.glob("backup/shard-*/*"))
            self.book()
            if set(self.data.glob("backup/shard-*/*")) == before:
                return
        raise UpgradeError("the shards do not leave their commands in the journals")

    def change(self, member: int, program: pathlib.Path) -> None:
        self.stop(member)
        self.start(member, program)
        self.book()

    def kill(self) -> None:
        for process in self.running.values():
            process.kill()
        while self.running:
            self.running.popitem()[1].wait()

    def restore(self, program: pathlib.Path, refusal: str = "") -> None:
        done = subprocess.run([program, self.name, "read", self.data, "1", self.host], capture_output=True, text=True, timeout=SECONDS)
        if bool(done.returncode) != bool(refusal) or refusal not in done.stderr:
            raise UpgradeError(f"the restore by {program} exits with {done.returncode}: {done.stderr.strip()}")


def upgrade(name: str, released: pathlib.Path, today: pathlib.Path, data: pathlib.Path, host: str) -> str:
    """Returns what went wrong, or nothing."""
    cluster = BackedCluster(name, data, host)

    def restore_by_both(refusal: str = "") -> None:
        cluster.restore(today)
        cluster.restore(released, refusal)

    try:
        doing = "all members run the release"
        for member in MEMBERS:
            cluster.start(member, released)
        cluster.book()

        doing = "both builds lead shards"
        cluster.change(3, today)
        cluster.change(2, today)
        cluster.await_backup(leaders=(1, 2))
        cluster.book()
        restore_by_both()

        doing = "only the journals have the last commands, and all members are killed"
        cluster.change(1, today)
        cluster.book_into_journals()
        cluster.kill()
        restore_by_both(REFUSAL)

        doing = "leaders of the release continue that backup"
        for member in MEMBERS:
            cluster.start(member, released)
        cluster.await_backup()
        restore_by_both()
        cluster.book()

        doing = "the members are upgraded again"
        for member in MEMBERS:
            cluster.change(member, today)
        cluster.book_into_journals()
        restore_by_both(REFUSAL)

        doing = "they go back one by one"
        for member in MEMBERS:
            cluster.change(member, released)
        restore_by_both()
    except UpgradeError as error:
        return f"fails while {doing}\n    {error}\n"
    finally:
        cluster.kill()
    return ""
