#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""check.py COMPILER [FLAG...]: compiles calls.cpp, and checks that it has exactly the errors that its comments quote."""

import os
import pathlib
import re
import subprocess
import sys


def main(compiler: list[str]) -> int:
    source = pathlib.Path(__file__).resolve().with_name("calls.cpp")
    flags = ["-std=c++23", "-fsyntax-only", "-DPERDURE_SEPARATE_COMPILATION", f"-I{source.parents[3]}/include"]
    if "clang" in subprocess.run([*compiler, "--version"], capture_output=True, text=True).stdout:
        flags.append("-ferror-limit=0")
    run = subprocess.run([*compiler, *flags, str(source)], capture_output=True, text=True, env={**os.environ, "LC_ALL": "C"})
    errors = re.findall(r": (?:fatal )?error: (.*)", run.stderr)
    expected = re.findall(r"// error: (.*)", source.read_text())
    missing = []
    for text in expected:
        if found := next((e for e in errors if text in e), None):
            errors.remove(found)
        else:
            missing.append(text)
    if not missing and not errors:
        print(f"{len(expected)} wrong calls, one error each")
        return 0
    print(run.stderr, *(f"missing: {m}" for m in missing), *(f"unexpected: {e}" for e in errors), sep="\n")
    return 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
