#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""fragments.py COMPILER [FLAG...]: checks every block of C++ in the manual and the README. Exits with 1 if one is wrong or unchecked.

A block after `<!-- from FILE -->` is a quotation: tidy.py compares it with the file, and the file must be a program of the build.
Every other block is a fragment. This script puts the fragments into context.cpp.in, and compiles that for its syntax only.
It also compares the tables of calls in docs/reference/ with the headers.
"""

import re
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).resolve().parents[2]
CONTEXT = Path(__file__).resolve().with_name("context.cpp.in")
FLAGS = ["-std=c++23", "-fsyntax-only", f"-I{ROOT}/include", "-Wall", "-Wextra", "-Werror",
         # A fragment may name a result without using it.
         "-Wno-unused-variable", "-Wno-unused-but-set-variable", "-Wno-unused-parameter",
         # These only save time.
         "-DPERDURE_SEPARATE_COMPILATION", "-DBOOST_ASIO_SEPARATE_COMPILATION", "-DBOOST_BEAST_SEPARATE_COMPILATION",
         "-DBOOST_ASIO_NO_DEPRECATED", "-DBOOST_ASIO_DISABLE_BOOST_DATE_TIME"]
BLOCK = re.compile(r"(?:<!-- from ([^#\s]+)\S* -->\n+)?^ *```(\S*)\n(.*?)^ *```", re.S | re.M)
OTHER_LANGUAGES = {"sh", "cmake", "ini", "python", "sql", "yaml"}
errors: list[str] = []


class Line(NamedTuple):
    file: str
    number: int
    text: str

    def fail(self, why: str) -> None:
        errors.append(f"{self.file}:{self.number}: {why}")

    def source(self) -> str:
        """The compiler's messages then name the page."""
        return f'#line {self.number} "{self.file}"\n{self.text}\n'


def numbered(path: Path, text: str, first: int = 1) -> list[Line]:
    return [Line(path.relative_to(ROOT).as_posix(), number, line) for number, line in enumerate(text.splitlines(), first) if line.strip()]


def is_built(source: Path) -> bool:
    """CMake's files name a source in a call, or without its suffix in a loop."""
    call = rf"^ *(?:perdure_\w+|add_executable)\([^)]*\b{source.stem}\.cpp\b|^ *foreach\([^)]* {source.stem}[ )\n]"
    lists = [*source.parent.glob("CMakeLists.txt"), *source.parent.glob("*.cmake")]
    return source.suffix == ".cpp" and source.is_file() and any(re.search(call, file.read_text(), re.M) for file in lists)


def fragments_of(page: Path) -> Iterator[list[Line]]:
    text = page.read_text()
    for block in BLOCK.finditer(text):
        quoted, language, code = block.groups()
        lines = numbered(page, code, text.count("\n", 0, block.start(3)) + 1)
        if language == "cpp" and not quoted:
            yield lines
        elif language == "cpp" and not is_built(ROOT / quoted):
            lines[0].fail(f"no test compiles {quoted}")
        elif language and language not in OTHER_LANGUAGES | {"cpp"} or not language and re.search(r"perdure::|co_await |#include", code):
            lines[0].fail(f"mark this block as cpp, or as one of {', '.join(sorted(OTHER_LANGUAGES))}")


def part_of(header: str) -> str:
    """The part that owns a header, by the table in cmake/parts.cmake."""
    table = re.findall(r"^perdure_part\((\w+)([^)]*)\)", (ROOT / "cmake/parts.cmake").read_text(), re.M)
    owners = [part for part, arguments in table if header in arguments.partition("HEADERS")[2].split()]
    owners += [part for part, _ in table if part == re.split(r"[/.]", header)[0]]
    return owners[0] if owners else "perdure"


def check_target(include: Line) -> None:
    if header := re.match(r"#include <perdure/(.*?)>", include.text):
        comment = f"// link perdure::{part_of(header[1])}"
        if not include.text.endswith(comment):
            include.fail(f"this line must end with '{comment}'")


def check_pages_of_parts(includes: list[Line]) -> None:
    """Each page that the contents list as a component or a service shows its header and target."""
    contents = re.search(r"\*\*Components:(.*)\*\*Test and operate:", (ROOT / "docs/index.md").read_text(), re.S)
    assert contents, "the contents in docs/index.md have other sections now"
    for page in re.findall(r"\]\((\S+\.md)\)", contents[1]):
        if not any(line.file == f"docs/{page}" and "<perdure/" in line.text for line in includes):
            errors.append(f"docs/{page}:1: the page shows no #include line")


def check_reference(page: Path) -> None:
    """A section's calls must occur in the headers that it links to, and it must list all their async_ calls. Its errors must exist."""
    codes = set(re.findall(r"^    (\w+) = \d+,", (ROOT / "include/perdure/error.hpp").read_text(), re.M))
    codes |= {"operation_aborted", "invalid_argument", "file_exists"}
    for section in page.read_text().split("\n## ")[1:]:
        where = f"{page.relative_to(ROOT)}: {section.splitlines()[0]}"
        headers = "".join((page.parent / link).read_text() for link in re.findall(r"\]\((\S+\.hpp)\)", section))
        code = re.sub(r"/\*.*?\*/|//[^\n]*", "", headers, flags=re.S)
        rows = [line.split("|") for line in section.splitlines() if line.startswith("| `")]
        calls = {name for row in rows for name in re.findall(r"`(\w+)", row[1])}
        failures = {name for row in rows for name in re.findall(r"`([a-z_]+)`", row[3])}
        errors.extend(f"{where}: its headers have no {name}" for name in sorted(calls - set(re.findall(r"(\w+)\(", code))))
        errors.extend(f"{where}: {name} needs a row" for name in sorted(set(re.findall(r"auto\s+(async_\w+)\(", code)) - calls))
        errors.extend(f"{where}: {name} is no error code" for name in sorted(failures - codes))


def find_places(context: list[Line], fragments: list[list[Line]]) -> dict[Line, Line]:
    """Maps the first line of each piece of a fragment to the line of the context that takes it."""
    places, page = {}, ""
    for place in context:
        mark, _, text = place.text.strip().partition(" ")
        if mark == "@page":
            page = text
        elif mark == "@":
            found = [line for lines in fragments for line in lines if line.file == page and line.text.startswith(text)]
            if len(found) != 1 or found[0] in places:
                place.fail(f"exactly one line of {page} must begin like this, and have no other place; {len(found)} begin so")
            else:
                places[found[0]] = place
    return places


def translation_unit() -> str:
    fragments = [lines for page in [ROOT / "README.md", *sorted(ROOT.glob("docs/**/*.md"))] for lines in fragments_of(page)]
    context = numbered(CONTEXT, CONTEXT.read_text())
    places = find_places(context, fragments)
    includes: list[Line] = []
    pieces: dict[Line, list[Line]] = {}
    for lines in fragments:
        place = None
        for line in lines:
            if line.text.startswith("#include"):
                check_target(line)
                includes.append(line)
            elif place := places.get(line, place):
                pieces.setdefault(place, []).append(line)
            else:
                line.fail(f"this code is not checked: quote it from an example, or give it a place in {context[0].file}")
                break
    check_pages_of_parts(includes)
    body = [line for place in context if not place.text.startswith("@page") for line in pieces.get(place, [place])]
    return "".join(line.source() for line in includes + body)


def main() -> int:
    if len(sys.argv) < 2 or sys.argv[1].startswith("-"):
        print(__doc__, file=sys.stderr)
        return 2
    unit = translation_unit()
    for page in sorted(ROOT.glob("docs/reference/*.md")):
        check_reference(page)
    if errors:
        print("\n".join(errors))
        return 1
    with tempfile.TemporaryDirectory() as directory:
        source = Path(directory, "fragments.cpp")
        source.write_text(unit)
        return 1 if subprocess.run([*sys.argv[1:], *FLAGS, source], cwd=ROOT).returncode else 0


if __name__ == "__main__":
    sys.exit(main())
