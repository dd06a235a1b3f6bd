# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Real file systems in image files, and a model of the disk under them. All paths are in the working directory."""

import contextlib
import os
import random
import struct
import subprocess
import tempfile
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

EXT4 = "mkfs.ext4 -q -b 4096 -E lazy_itable_init=0,lazy_journal_init=0"
# The command that makes each file system, and the options that mount it.
SYSTEMS = {"ext4": (EXT4, "-t ext4 -o loop"), "ext4-writeback": (EXT4, "-t ext4 -o loop,data=writeback"),
           "xfs": ("mkfs.xfs -q", "-t xfs -o loop"), "btrfs": ("mkfs.btrfs -q", "-t btrfs -o loop,nodiscard")}
WHOLE = 1 << 30
# Which share of the unflushed writes survives a cut, and in pieces of how many bytes.
SURVIVALS = [(0.0, WHOLE), (0.5, WHOLE), (0.5, 4096), (0.9, 4096), (0.9, 512)]


@dataclass(frozen=True)
class Event:
    kind: str  # W: a write, F: a flush, N: a note of an acknowledgement, D: a note of a dropped snapshot.
    at: int
    data: bytes


def run(command: str, *paths: str) -> None:
    subprocess.run([*command.split(), *paths], check=True, stdout=subprocess.DEVNULL)


def copy(image: str, to: str) -> None:
    run("cp --sparse=always --remove-destination", image, to)  # A loop device may still hold the old file.


@contextlib.contextmanager
def mounted(what: str, where: str) -> Iterator[None]:
    run(f"mount {what}", where)
    try:
        yield
    finally:
        run("umount --lazy", where)


@contextlib.contextmanager
def workplace(system: str) -> Iterator[None]:
    """Enters a directory in memory, in which the image `empty` has a new file system."""
    with tempfile.TemporaryDirectory() as work, mounted("-t tmpfs -o size=1500m none", work), contextlib.chdir(work):
        for command in ("mkdir mnt fuse", "truncate -s 320M new", f"{SYSTEMS[system][0]} new", "cp --sparse=always new empty", "rm new"):
            run(command)
        yield


def opened(system: str, image: str) -> contextlib.AbstractContextManager[None]:
    """The kernel recovers the image, and mounts it at `mnt`."""
    return mounted(f"{SYSTEMS[system][1]} {image}", "mnt")


def fill(system: str, image: str, free: int) -> None:
    """Leaves so many free bytes on an ext4, even for root."""
    run("tune2fs -m 0", image)
    with opened(system, image), open("mnt/others", "wb") as file:
        volume = os.statvfs("mnt")
        os.posix_fallocate(file.fileno(), 0, volume.f_bavail * volume.f_frsize - free)


@contextlib.contextmanager
def recorded(recorder: Path, system: str, image: str) -> Iterator[None]:
    """Opens a copy of the image. Afterwards, trace() has its events and the notes that went to `fuse/notes`."""
    copy(image, "live")
    process = subprocess.Popen([recorder, "live", "trace", "fuse"])
    while not os.path.ismount("fuse"):
        if process.poll() is not None:
            raise subprocess.CalledProcessError(process.returncode, recorder)
        time.sleep(0.01)
    try:
        with opened(system, "fuse/disk"):
            yield
    finally:
        run("umount --lazy fuse")
        process.wait(120)
    if process.returncode != 0:
        raise subprocess.CalledProcessError(process.returncode, recorder)


def trace() -> Iterator[Event]:
    with open("trace", "rb") as file:
        while head := file.read(24):
            kind, at, size = struct.unpack("QQQ", head)
            data = file.read(size)
            yield Event("D" if (chr(kind), data) == ("N", b"drop") else chr(kind), at, data)


def surviving(cached: list[Event], luck: random.Random) -> list[Event]:
    share, size = luck.choice(SURVIVALS)
    return [Event("W", e.at + i, e.data[i:i + size]) for e in cached for i in range(0, len(e.data), size) if luck.random() < share]


def write(image: str, writes: list[Event]) -> None:
    with open(image, "r+b") as file:
        for event in writes:
            file.seek(event.at)
            file.write(event.data)


def check_mounts(system: str) -> None:
    """Raises an error if this machine refuses one of the mounts. It runs none of our programs, so their faults cannot cause a skip."""
    with workplace(system), opened(system, "empty"), open("/dev/fuse", "r+b", buffering=0) as fuse:
        options = f"fd={fuse.fileno()},rootmode=40000,user_id=0,group_id=0"
        subprocess.run(["mount", "-i", "-n", "-t", "fuse", "-o", options, "none", "fuse"], check=True, pass_fds=[fuse.fileno()])
