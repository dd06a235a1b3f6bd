#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Writes docs/options.md from the option structs of the public headers. With --check, it only compares, as tests/tidy/tidy.py does.

Every option needs a comment. That of a quantity also needs the sentences "Too high: ..." and "Too low: ...", in this order, at its end.
"""

import argparse
import dataclasses
import math
import re
import sys
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
HEADERS = ROOT / "include/perdure"
PAGE = ROOT / "docs/options.md"

# The sections of the page, by the directories of the headers.
PARTS = {
    "detector": "Failure detector", "snapshot": "Snapshots", "wal": "Log", "ring": "Hash ring", "availability": "Availability",
    "durable": "Durable state", "replicated": "Groups", "sharded": "Sharded state", "entities": "Entities",
    "backup": "Backup", "retry": "Retry",
    "standby": "Standby", "transaction": "Transactions", "workflow": "Workflows", "placement": "Placement", "repair": "Repair",
    "simulation": "Simulator",
}
STRUCTS = r"\w*options|archive_limits|declared_consumer|log_packing|movement_limits|placement_rules|quorum_sizes|restore_point|retention_limits|step_retry"
# The options that most users of a part set. Their structs come first in their sections.
USUAL = {
    "basic_heartbeats_options": "cluster node peers security",
    "wal_options": "directory on_event",
    "durable_options": "directory type",
    "replicated_options": "directory self members network joins remote_admin",
    "replicated_client_options": "members network",
    "sharded_options": "directory self nodes shards network joins remote_admin",
    "backup_options": "keep_for keep_bytes",
    "retry_options": "attempts deadline idempotent",
    "primary_options": "listen network",
    "standby_options": "directory primary network",
    "transaction_options": "directory",
    "workflow_options": "directory",
    "placement_rules": "copies at_most_per_zone",
}
# These numbers name something, so none is too high or too low.
IDENTIFIERS = {"history", "identity", "joins", "schema_version", "seed", "unix_ms"}
# These headers describe something else, so their numbers must only match it: a simulated machine, a model, or another program's ring.
DESCRIPTIONS = ("simulation/options.hpp", "availability/open_psa.hpp", "ring/envoy.hpp", "ring/ketama.hpp")

SYMBOLS = {"hours": "h", "minutes": "min", "seconds": "s", "milliseconds": "ms", "microseconds": "µs", "nanoseconds": "ns"}
INTRODUCTION = """\
# Options

<!-- scripts/options.py writes this page from the comments in the headers. -->

Most services set only the options with a ★, and keep the other defaults. Name the options that you set, as in
`{.directory = "orders", .snapshot_every_bytes = 16 << 20}`. A time is any `std::chrono` duration that the option's type can hold exactly.

Some options are structs with their own table. Their fields give paths such as `storage.log.segment_bytes`, which is the
`segment_bytes` of a group's log. [Sizing](sizing.md) adds up the limits for memory and disk, and [tuning](tuning.md) has recipes.
"""


@dataclasses.dataclass(frozen=True)
class Option:
    name: str
    type: str
    default: str
    comment: str
    line: int

    def unit(self) -> str | None:
        """None if the option is no quantity."""
        if self.name in IDENTIFIERS:
            return None
        if re.fullmatch(rf"(std::optional<)?(std::chrono::({'|'.join(SYMBOLS)}|duration<\w+>)|duration)>?", self.type):
            return "time"
        if not re.fullmatch(r"(std::optional<)?(double|unsigned|int|std::(size_t|u?int\d+_t))>?", self.type):
            return None
        if "bytes" in self.name or self.name in ("capacity", "chunk_size", "stream_window"):
            return "bytes a second" if self.name.endswith("per_second") else "bytes"
        return "count a second" if self.name == "per_second" else "number" if "double" in self.type else "count"


@dataclasses.dataclass(frozen=True)
class Struct:
    name: str
    header: str
    options: list[Option]

    def part(self) -> str:
        return self.header.split("/")[0]

    def title(self) -> str:
        return f"{self.part()}::{self.name}" if self.part() in ("availability", "simulation") else self.name


def comment_text(comment: str) -> str:
    lines = [re.sub(r"^\s*(///<?|/\*\*|\*/|\*)|\*/$", "", line).strip() for line in comment.splitlines()]
    return " ".join("\n" + line if line.startswith("- ") else line for line in lines if line)


def options_of(body: str, first_line: int) -> Iterator[Option]:
    """A member begins at an indentation of four, and ends with the first semicolon outside brackets."""
    comment = r"(?:    ///(?!<).*\n|    /\*\*(?s:.*?)\*/\n)*"
    member = re.compile(rf"^({comment})    (?!static|friend|using)(?=\w)", re.M)
    start = 0
    while found := member.search(body, start):
        depth, end = 0, found.end()
        while depth or body[end] != ";" and body[end - 1:end + 1] != "}\n":  # The latter ends a function.
            depth += (body[end] in "({") - (body[end] in ")}")
            end += 1
        after = re.compile(r";?(?: *///<.*\n)*").match(body, end)
        assert after
        start = after.end()
        code = " ".join(body[found.end():end].split())
        code = re.sub(r"^(\w+) \(\*(\w+)\)\(.*?\)", r"std::function \2", code)  # A pointer to a function.
        field = re.fullmatch(r"(.+?) (\w+)(?: = (.+)|\{(.*)\})?", code)
        if field and body[end] == ";":
            text = comment_text(found[1] + after[0].lstrip(";"))
            yield Option(field[2], field[1], field[3] or field[4] or "{}", text, first_line + body.count("\n", 0, found.end()))


def structs() -> Iterator[Struct]:
    for path in sorted(HEADERS.glob("*/**/*.hpp")):
        header = path.relative_to(HEADERS).as_posix()
        if "detail/" not in header:
            text = path.read_text()
            for found in re.finditer(rf"^struct ({STRUCTS}) \{{\n(.*?)^\}};", text, re.M | re.S):
                yield Struct(found[1], header, list(options_of(found[2], text.count("\n", 0, found.start(2)) + 1)))


def integer(code: str) -> int | None:
    """The value of a product of literals, which may be shifted."""
    plain = re.sub(r"std::\w+_t[({](\d+)[)}]", r"\1", code).replace("'", "").lower().replace("u", "")
    found = re.fullmatch(r"(\d+(?: \* \d+)*)(?: << (\d+))?", plain)
    return math.prod(map(int, found[1].split("*"))) << int(found[2] or 0) if found else None


def shown_default(option: Option, known: dict[str, Option]) -> str:
    code, unit = option.default, option.unit()
    if code in known:  # It is the default of another option.
        return shown_default(known[code], known)
    if code == "{}":
        return "unset" if "optional" in option.type else "0" if unit else ""
    if code.startswith((".", "{")):
        return f"`{{{code}}}`"
    if code.startswith("[]"):
        return "the system's"
    if "numeric_limits" in code or code.startswith("~") or code.endswith("::max)()"):
        return "no limit"
    if unit == "time" and (found := re.search(rf"::({'|'.join(SYMBOLS)})\(([\d']+)\)", f"{code} {option.type}({code})")):
        return "0" if found[2] == "0" else f"{found[2].replace("'", ' ')} {SYMBOLS[found[1]]}"
    if (value := integer(code)) is None:
        return f"`{code}`"
    for shift, name in (40, "TiB"), (30, "GiB"), (20, "MiB"), (10, "KiB"):
        if unit and "bytes" in unit and value and value % (1 << shift) == 0:
            return f"{value >> shift} {name}"
    return f"{value:,}".replace(",", " ") if value > 9999 else str(value)


def shown_type(option: Option, tables: dict[str, str]) -> str:
    if option.type in tables:
        return f"[{option.type}](#{tables[option.type]})"
    if option.type.startswith("std::function"):
        return "function"
    return option.unit() or ("text" if option.type == "std::string" else f"`{option.type.replace('std::', '')}`")


def shown_comment(comment: str) -> str:
    """Puts names and quoted values into backticks."""
    def marked(found: re.Match[str]) -> str:
        return found[0] if found[0].startswith("`") else f"`{found[0]}`"

    text = re.sub(r'`[^`]*`|"[^" ]*"|\b[a-z]\w*(?:(?:_|::)\w+)+(?:\(\))?|\b\w+\(\)', marked, comment)
    return re.sub(r" (Too (?:high|low):)", r"<br>**\1**", text).replace("\n", "<br>").replace("|", r"\|")


def page(all_structs: list[Struct]) -> str:
    tables = {s.name: s.title().replace(":", "") for s in all_structs}
    known = {f"{s.name}().{o.name}": o for s in all_structs for o in s.options}
    lines = [INTRODUCTION, ",\n".join(f"[{title}](#{title.lower().replace(' ', '-')})" for title in PARTS.values()) + "."]
    for part, title in PARTS.items():
        lines += ["", f"## {title}"]
        for s in sorted((s for s in all_structs if s.part() == part), key=lambda s: [*USUAL, s.name].index(s.name)):
            lines += ["", f"### {s.title()}", "", f"[`{s.name}`](../include/perdure/{s.header}) is in `<perdure/{s.header}>`.", "",
                      "| option | unit or type | default | meaning |", "|---|---|---|---|"]
            for o in s.options:
                star = " ★" if o.name in USUAL.get(s.name, "").split() else ""
                lines.append(f"| `{o.name}`{star} | {shown_type(o, tables)} | {shown_default(o, known)} | {shown_comment(o.comment)} |")
    return "\n".join(lines) + "\n"


def gaps(all_structs: list[Struct]) -> Iterator[str]:
    for s in all_structs:
        if s.part() not in PARTS:
            yield f"include/perdure/{s.header}:1: {s.name} needs a section; add '{s.part()}' to PARTS in scripts/options.py"
        for o in s.options:
            where = f"include/perdure/{s.header}:{o.line}: {s.name}::{o.name}"
            if not o.comment:
                yield f"{where} needs a comment for docs/options.md"
            elif o.unit() and s.header not in DESCRIPTIONS and not re.search(r". Too high: .+ Too low: .", o.comment):
                yield f'{where} is a quantity, so end its comment with "Too high: WHAT HAPPENS. Too low: WHAT HAPPENS."'
    known = {(s.name, o.name) for s in all_structs for o in s.options}
    for struct, names in USUAL.items():
        yield from (f"scripts/options.py:1: USUAL lists {struct}::{name}, which does not exist" for name in names.split() if (struct, name) not in known)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--check", action="store_true", help="write nothing, and fail if the page differs from the headers")
    only_checks = parser.parse_args().check
    all_structs = list(structs())
    errors = list(gaps(all_structs))
    text = page(all_structs)
    if not only_checks:
        PAGE.write_text(text)
    elif not PAGE.exists() or PAGE.read_text() != text:
        errors.append("docs/options.md:1: differs from the headers: python3 scripts/options.py")
    for error in errors:
        print(error, file=sys.stderr)
    return 1 if errors else 0


if __name__ == "__main__":
    sys.exit(main())
