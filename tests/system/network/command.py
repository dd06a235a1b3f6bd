# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""The start of a command that uses the hosts: its arguments, its programs, and a process for each network."""

import argparse
import concurrent.futures
import contextlib
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterable

EXIT_STATUS = """It needs root and /dev/net/tun, and its traffic stays in its own network namespaces. Data and logs go to $TMPDIR.
Exit status: 0 passed, 1 failed, 2 wrong usage, 3 a package is missing, 77 skipped, because this machine cannot provide the hosts."""


def positive(text: str) -> int:
    if not text.isdecimal() or int(text) == 0:
        raise argparse.ArgumentTypeError(f"'{text}' is not a whole number from 1")
    return int(text)


def parser_of(command: str, description: str | None, noun: str, names: Iterable[str]) -> argparse.ArgumentParser:
    def known(name: str) -> str:
        if name not in names:
            raise argparse.ArgumentTypeError(f"'{name}' is no {noun}; there are {' '.join(names)}")
        return name

    parser = argparse.ArgumentParser(command, description=description, epilog=EXIT_STATUS)
    parser.add_argument("names", nargs="*", type=known, metavar=noun.upper(), help=f"only these: {' '.join(names)}")
    parser.add_argument("--programs", type=pathlib.Path, metavar="DIR",
                        help="takes the programs from there, relative to the checkout, and compiles nothing")
    parser.add_argument("--keep", action="store_true", help="keeps the logs, with all calls and events, even if nothing fails")
    return parser


def programs_in(given: pathlib.Path | None, parser: argparse.ArgumentParser, *names: str, optimised: bool = True) -> pathlib.Path:
    """Builds them, unless a directory is given. Unoptimised ones have the tests' flags, so ccache has their engines."""
    build = pathlib.Path("build/network" if optimised else "build/network-dev")
    flags = ["-G", "Ninja", "-DCMAKE_BUILD_TYPE=Release", "-DPERDURE_BUILD_EXAMPLES=ON"] if optimised else ["--preset", "dev"]
    directory = (given or build / "programs").resolve()
    if not given:
        subprocess.run(["cmake", "-S", ".", "-B", build, *flags, f"-DCMAKE_RUNTIME_OUTPUT_DIRECTORY={directory}"],
                       stdout=subprocess.DEVNULL, check=True)
        subprocess.run(["cmake", "--build", build, "--parallel", "2", "--target", *names], stdout=sys.stderr, check=True)
    if missing := [name for name in names if not os.access(directory / name, os.X_OK)]:
        parser.error(f"{directory} lacks {', '.join(missing)}")
    return directory


def in_new_directory[Result](work: Callable[[], Result], keep: bool) -> Result:
    directory = tempfile.mkdtemp(prefix="perdure-network-")
    try:
        with contextlib.chdir(directory):
            result = work()
    except Exception as error:
        error.add_note(f"The logs are in {directory}")
        raise
    if keep:
        print(f"The logs are in {directory}", file=sys.stderr)
    else:
        shutil.rmtree(directory)
    return result


def in_own_process[Result](work: Callable[[], Result], keep: bool) -> Result:
    """Gives `work` a process, which may become a host, and a directory, which stays after a failure or with `keep`."""
    with concurrent.futures.ProcessPoolExecutor(1, max_tasks_per_child=1) as pool:
        return pool.submit(in_new_directory, work, keep).result()
