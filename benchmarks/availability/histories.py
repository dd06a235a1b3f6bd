#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""histories.py TOOL [TIMES]: the processor time and peak memory of perdure-availability, beside a few lines of Python.

The files have a year of checks every 15 s, or 100 000 incidents. TIMES multiplies the number of checks, and must divide 15 000.
"""

import json
import os
import random
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from datetime import UTC, date, datetime, timedelta
from pathlib import Path

BASELINE = """
import csv, json, sys
from datetime import datetime
name, when, down, before = sys.argv[1], datetime.fromisoformat, 0, None
if name.endswith("json"):
    points = json.load(open(name))["data"]["result"][0]["values"]
    down = (points[1][0] - points[0][0]) * sum(1 - float(v) for _, v in points)
elif next(rows := csv.reader(open(name)))[0] == "time":
    for row in rows:
        t = when(row[0])
        if before: down += (t - before).total_seconds()
        before = t if row[-1] == "down" else None
else:
    covered = datetime.min
    for s, e in sorted((when(r[1]), when(r[2])) for r in rows):
        down += max(0, (e - max(s, covered)).total_seconds()); covered = max(covered, e)
print(down)
"""


def checks(step_ms: int, monitor: str, fraction: str = "") -> Iterator[str]:
    yield f"time,{'monitor,' if monitor else ''}result\n"
    moments = [(datetime.fromtimestamp(ms / 1000, UTC), ms) for ms in range(0, 86_400_000, step_ms)]
    day = [f"T{t.time().isoformat('milliseconds' if step_ms % 1000 else 'seconds')}{fraction}Z,{monitor}{'down' if ms // 60_000 == 600 else 'up'}\n"
           for t, ms in moments]
    for number in range(365):
        yield str(date(2026, 1, 1) + timedelta(number)).join(["", *day])


def answer() -> Iterator[str]:
    yield '{"data":{"result":[{"metric":{"job":"shop"},"values":[[1767225600,"1"]'
    yield from (f',[{1767225600 + 15 * i},"{int(i % 5760 // 4 != 600)}"]' for i in range(1, 365 * 5760 + 1))
    yield "]}]}}"


def incidents() -> Iterator[str]:
    yield "service,start,end,title\n"
    rng = random.Random(1)
    for i in range(100_000):
        start = datetime.fromisoformat("2026-01-01") + timedelta(seconds=rng.randrange(364 * 86400))
        yield f"svc{i % 200},{start},{start + timedelta(seconds=rng.randrange(1, 60))},timeout in request {i}\n"


def measured(command: list[str]) -> tuple[float, float, str]:
    """Seconds, megabytes and the output. The memory is at least this script's, which the process inherits."""
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True) as process:
        output = process.stdout.read() if process.stdout else ""
        _, status, used = os.wait4(process.pid, 0)
    if status:
        sys.exit(f"{command[0]} failed on {command[-1]}")
    return used.ru_utime + used.ru_stime, used.ru_maxrss / 1000, output


def main() -> None:
    tool, times = sys.argv[1], int(sys.argv[2]) if len(sys.argv) > 2 else 1
    files = {"checks.csv": checks(15_000 // times, "")}
    if times == 1:
        files |= {"named_checks.csv": checks(15_000, "checkout,"), "milliseconds.csv": checks(15_000, "", ".250"),
                  "range_query.json": answer(), "incidents.csv": incidents()}
    print("| file | perdure, s | MB | Python, s | MB |\n|---|---|---|---|---|")
    for name, pieces in files.items():
        with tempfile.TemporaryDirectory() as directory:
            with (path := Path(directory, name)).open("w") as file:
                file.writelines(pieces)
            ours = min(measured([tool, "--objective", "99.9", "--year", "2026", "--json", str(path)]) for _ in range(3))
            theirs = min(measured([sys.executable, "-c", BASELINE, str(path)]) for _ in range(3 if times == 1 else 1))
        if json.loads(ours[2])["down_seconds"] != float(theirs[2]):
            sys.exit(f"the downtimes of {name} differ")
        print(f"| {name} | {ours[0]:.3f} | {ours[1]:.0f} | {theirs[0]:.3f} | {theirs[1]:.0f} |")


if __name__ == "__main__":
    main()
