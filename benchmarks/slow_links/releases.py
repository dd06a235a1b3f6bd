# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Groups in which some or all processes run an earlier release."""

import os
import pathlib
import subprocess
import tempfile
from collections.abc import Container

from hosts import HOSTS
from service import Service

SOURCE = "tests/system/network/lists.cpp"


def program_name(version: str) -> str:
    return f"network_lists-{version}"


def build(version: str, programs: pathlib.Path) -> None:
    """Compiles that release's own copy of the service, unless the program exists."""
    if (program := programs / program_name(version)).exists():
        return
    releases = map(str.split, pathlib.Path("tests/released/commits.txt").read_text().splitlines())
    commit = next(words[0] for words in releases if words[1:] == [version])
    with tempfile.TemporaryDirectory() as directory:
        archive = subprocess.run(["git", "archive", commit, "include", SOURCE], stdout=subprocess.PIPE, check=True).stdout
        subprocess.run(["tar", "x"], input=archive, cwd=directory, check=True)
        subprocess.run([os.environ.get("CXX", "c++"), "-std=c++23", "-O2", "-DNDEBUG", "-Iinclude", SOURCE, "-o", program,
                        "-lboost_serialization", "-lssl", "-lcrypto", "-pthread"], cwd=directory, check=True)


class Release(Service):
    def __init__(self, programs: pathlib.Path, size: int, version: str, hosts: Container[int] = HOSTS) -> None:
        """The other hosts run the checkout's program."""
        super().__init__(programs, size)
        self.version, self.hosts = version, hosts

    def program_of(self, host: int) -> pathlib.Path:
        return self.programs / program_name(self.version) if host in self.hosts else super().program_of(host)
