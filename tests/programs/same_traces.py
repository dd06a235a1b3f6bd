#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Runs the seeds of a service twice, in separate processes, and compares their traces.

The second run is under strace, if that works here, and must not use the real network, disk or clock.
PERDURE_SEEDS sets the number of seeds. Exit status: 0 if the traces are equal and nothing escaped.
"""

import os
import pathlib
import re
import subprocess
import sys
import tempfile

WATCHED = "%network,%file,fsync,fdatasync,pwrite64,ftruncate,fallocate,flock,epoll_create1,epoll_wait,poll,timerfd_create,clock_nanosleep"
# The loader reads libraries, and programs may read the system's files.
HARMLESS = re.compile(r'execve\(|newfstatat\(\d+, ""|(openat\(.*O_RDONLY|(access|newfstatat|statx|readlink)\()(?!.*O_CREAT)')
SYSTEM_FILE = re.compile(r'"(/(etc|usr|lib|lib64|opt|proc|sys)/[^"]*|)"')


def strace_works() -> bool:
    try:
        return subprocess.run(["strace", "-o", os.devnull, "true"], capture_output=True).returncode == 0
    except FileNotFoundError:
        return False


def main(command: list[str]) -> int:
    first = subprocess.run(command, stdout=subprocess.PIPE, text=True)
    if first.returncode != 0:
        print(first.stdout)
        return 1
    escapes: list[str] = []
    watched = strace_works()
    with tempfile.TemporaryDirectory() as directory:
        log = pathlib.Path(directory, "calls")
        strace = ["strace", "-f", "--seccomp-bpf", "-qq", "-e", "signal=none", "-e", f"trace={WATCHED}", "-o", str(log)]
        # Another environment moves the stack, even where addresses are not random.
        environment = {k: v for k, v in os.environ.items() if k != "LD_LIBRARY_PATH"} | {"PERDURE_PADDING": "x" * 1000}
        second = subprocess.run((strace if watched else []) + command, stdout=subprocess.PIPE, text=True, env=environment)
        if watched:
            escapes = [line for line in log.read_text().splitlines()
                       if "execve(" not in line and not (HARMLESS.search(line) and SYSTEM_FILE.search(line))]
    lines, others = first.stdout.splitlines(), second.stdout.splitlines()
    if lines != others:
        print("the runs differ:", *next(((a, b) for a, b in zip(lines, others) if a != b), (len(lines), len(others))), sep="\n")
        return 1
    if escapes:
        print("calls reached the real system:", *escapes[:20], sep="\n")
        return 1
    seeds = re.findall(r"trace (\d+), (\d+) answers, (\d+) power cuts, (\d+) kills", first.stdout)
    traces = {s[0] for s in seeds}
    answers, cuts, kills = (sum(int(s[i]) for s in seeds) for i in (1, 2, 3))
    print(f"{len(seeds)} seeds with {len(traces)} different traces, each the same twice; {answers} answers, {cuts} power cuts, {kills} kills; "
          + ("no escape under strace" if watched else "strace does not work here"))
    return int(not seeds or len(traces) != len(seeds))


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
