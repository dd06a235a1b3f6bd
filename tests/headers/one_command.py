#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""How long the path of one warm durable::async_execute is: the lines of include/ that it runs on any thread, and its turns of the loop.

A line counts once, however often it runs. Lines are those of gcov at -O0, so the head and the closing brace of a function count too.
"""

import argparse
import json
import pathlib
import subprocess
import tempfile

here = pathlib.Path(__file__).resolve().parent
include = here.parents[1] / "include"
lines_target = 700
turns_target = 4
# A header belongs to the first layer that has a beginning of its path.
layers = {
    "waiting": ("durable/commands", "world/detail/waiter", "world/detail/completion_route", "world/detail/operation_memory",
                "world/detail/intrusive_list", "world/detail/run_on", "world/waiter_queue", "world/attachment"),
    "encoding": ("snapshot/", "bytes/codec", "durable/detail/commands/record", "durable/archive_command_codec", "durable/detail/command_record"),
    "format": ("wal/detail/format/layout", "wal/detail/format/group_builder", "bytes/"),
    "file thread": ("world/detail/flusher", "world/detail/file_job", "world/system_world"),
    "any World": ("world/detail/any_", "world/detail/world_adapter"),
    "writing": ("world/", "wal/detail/write/group_job", "wal/detail/write/log_files"),
    "state": ("durable/",),
    "log": ("",),
}


def output(command: list[str], directory: str) -> str:
    return subprocess.run(command, cwd=directory, check=True, stdout=subprocess.PIPE, text=True).stdout


def measure(compiler: str, gcov: str) -> tuple[dict[pathlib.Path, set[int]], int]:
    """The numbers of the lines that ran in each header, and the turns."""
    with tempfile.TemporaryDirectory() as work:
        output([compiler, "-std=c++23", "-O0", "--coverage", "-fprofile-filter-files=include/perdure/", "-I", str(include),
                str(here / "one_command.cpp"), "-o", "one_command", "-lboost_serialization", "-pthread"], work)
        turns = int(output(["./one_command", "state"], work))
        report = json.loads(output([gcov, "--json-format", "--stdout", "one_command.gcda"], work))
    ran: dict[pathlib.Path, set[int]] = {}
    for file in report["files"]:
        path = pathlib.Path(file["file"])
        numbers = {line["line_number"] for line in file["lines"] if line["count"]}
        if numbers and path.is_relative_to(include):
            ran.setdefault(path, set()).update(numbers)
    return ran, turns


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--compiler", default="g++")
    parser.add_argument("--gcov", default="gcov", help="of the compiler's version")
    parser.add_argument("--source", action="store_true", help="print the lines, too")
    options = parser.parse_args()
    ran, turns = measure(options.compiler, options.gcov)
    for path, numbers in sorted(ran.items(), key=lambda item: -len(item[1])):
        print(f"{len(numbers):>5} {path.relative_to(include)}")
        if options.source:
            text = path.read_text().split("\n")
            for number in sorted(numbers):
                print(f"{number:>11} {text[number - 1]}")
    by_layer = dict.fromkeys(layers, 0)
    for path, numbers in ran.items():
        name = path.relative_to(include / "perdure").as_posix()
        by_layer[next(layer for layer, beginnings in layers.items() if name.startswith(beginnings))] += len(numbers)
    print(", ".join(f"{layer} {count}" for layer, count in by_layer.items()))
    lines = sum(map(len, ran.values()))
    print(f"{lines} lines in {len(ran)} files (target: {lines_target}), {turns} turns of the loop (target: {turns_target})")


if __name__ == "__main__":
    main()
