#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Counts the functions in object files, by the template that they come from. Compile with -O0, so that none is inlined.

Compile time follows this count, which is the same in every run, however busy the machine is. With --without, it tells how much a program
would save at most if some functions were not compiled, before you do the work:

  tests/headers/functions.py --top 0 --without 'incremental_writer::|chunk_sharing::' counter.o
"""

import argparse
import collections
import re
import subprocess


def output(*command: str, given: str | None = None) -> str:
    return subprocess.run(command, input=given, check=True, stdout=subprocess.PIPE, text=True).stdout


def functions(object_file: str) -> list[str]:
    """Their names without return types. Aliases, such as the two names of a constructor, count once."""
    table = output("objdump", "-t", object_file)
    places = {(m[1], m[2]): m[3] for m in re.finditer(r"^(\w+) .{6}F (\.text\S*)\t.* (\S+)$", table, re.M)}
    return output("c++filt", "--no-params", given="\n".join(places.values())).splitlines()


def without_arguments(name: str) -> str:
    """`a<b>::c(d)` becomes `a::c`."""
    count = 1
    while count:
        name, count = re.subn(r"<[^<>()]*>|\([^<>()]*\)", "", name)
    return name


def needed_only_by(object_file: str, pattern: str) -> int:
    """How many functions match, or are referred to only by those that do. Each inline function and virtual table has its own section."""
    symbols = re.findall(r"^(\w+) .{6}(.) (\.\S+)\t.* (\S+)$", output("objdump", "-t", object_file), re.M)
    section_of = {name: section for _, _, section, name in symbols}
    names = output("c++filt", "--no-params", given="\n".join(section_of)).splitlines()
    matching = {section for name, section in zip(names, section_of.values())
                if section != ".text" and re.search(pattern, without_arguments(name))}
    uses: dict[str, set[str]] = collections.defaultdict(set)
    for part in output("objdump", "-r", object_file).split("RELOCATION RECORDS FOR [")[1:]:
        uses[part[:part.index("]")]].update(section_of.get(name, "") for name in re.findall(r"^\w+ R_\w+ +([^-+\s]+)", part, re.M))

    def reached(left_out: set[str]) -> int:
        seen: set[str] = set()
        new = {".text"}
        while new:
            seen |= new
            new = set().union(*(uses[section] for section in new)) - seen - left_out
        return len({(at, section) for at, kind, section, _ in symbols if kind == "F" and section in seen})

    return reached(set()) - reached(matching)


def library(template: str) -> str:
    for prefixes, name in ((("perdure",), "perdure"), (("boost::asio", "boost_asio"), "Asio"), (("boost",), "other Boost"),
                           (("std", "__gnu"), "standard library")):
        if template.startswith(prefixes):
            return name
    return "others"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--top", type=int, default=20, help="how many templates are listed")
    parser.add_argument("--without", action="append", default=[], metavar="REGEX",
                        help="count what only the functions with such names need; names have no template arguments")
    parser.add_argument("objects", nargs="+")
    options = parser.parse_args()
    for object_file in options.objects:
        templates = [re.split(r"[<(]", name)[0] for name in functions(object_file)]
        libraries = collections.Counter(map(library, templates)).most_common()
        print(f"{object_file}: {len(templates)} functions; " + ", ".join(f"{count} {name}" for name, count in libraries))
        for template, count in collections.Counter(templates).most_common(options.top):
            print(f"{count:>7} {template}")
        for pattern in options.without:
            print(f"{needed_only_by(object_file, pattern):>7} fewer without {pattern}")


if __name__ == "__main__":
    main()
