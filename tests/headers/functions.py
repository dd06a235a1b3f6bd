#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Counts the functions in object files, by the template that they come from. Compile with -O0, so that none is inlined.

Compile time follows this count, which is the same in every run, however busy the machine is.
"""

import argparse
import collections
import re
import subprocess


def functions(object_file: str) -> list[str]:
    """Their names without return types. Aliases, such as the two names of a constructor, count once."""
    table = subprocess.run(["objdump", "-t", object_file], check=True, stdout=subprocess.PIPE, text=True).stdout
    places = {(m[1], m[2]): m[3] for m in re.finditer(r"^(\w+) .{6}F (\.text\S*)\t.* (\S+)$", table, re.M)}
    return subprocess.run(["c++filt", "--no-params"], input="\n".join(places.values()), check=True, stdout=subprocess.PIPE,
                          text=True).stdout.splitlines()


def library(template: str) -> str:
    for prefixes, name in ((("perdure",), "perdure"), (("boost::asio", "boost_asio"), "Asio"), (("boost",), "other Boost"),
                           (("std", "__gnu"), "standard library")):
        if template.startswith(prefixes):
            return name
    return "others"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--top", type=int, default=20, help="how many templates are listed")
    parser.add_argument("objects", nargs="+")
    options = parser.parse_args()
    for object_file in options.objects:
        templates = [re.split(r"[<(]", name)[0] for name in functions(object_file)]
        libraries = collections.Counter(map(library, templates)).most_common()
        print(f"{object_file}: {len(templates)} functions; " + ", ".join(f"{count} {name}" for name, count in libraries))
        for template, count in collections.Counter(templates).most_common(options.top):
            print(f"{count:>7} {template}")


if __name__ == "__main__":
    main()
