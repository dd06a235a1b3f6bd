#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Collects the pages of the site in build/site-source, for scripts/site.sh. Run scripts/reference.py first.

Pages link to files of the repository, so that they work as plain Markdown. On the site, a link to a header leads to the reference
instead, and a link to any other source file leads to a page that shows it. If the text of a link to a header is a name in backticks,
the header must declare that name.
"""

import collections
import dataclasses
import html
import os
import pathlib
import re
import shutil
import sys
from collections.abc import Iterator
from xml.etree import ElementTree

root = pathlib.Path(__file__).resolve().parents[1]
doxygen = root / "build/doxygen"
source = root / "build/site-source"
languages = {".cpp": "cpp", ".hpp": "cpp", ".py": "python", ".sh": "bash", ".json": "json", ".yaml": "yaml", ".java": "java", ".proto": "proto"}
# The search shows the manual's chapters before these pages.
secondary_pages = ("docs/formats/", "docs/protocols/", "docs/glossary.md", "CHANGELOG.md", "benchmarks/", "tests/")
# The reference must show the functions of base classes, even of private ones.
inherited_functions = {"basic_replicated": "async_execute", "basic_hash_ring": "node_for", "basic_transactional": "change", "byte_writer": "u32"}
ranked_lower = "---\nsearch: {boost: 0.3}\n---\n"


@dataclasses.dataclass(frozen=True)
class Name:
    """A public class, concept, function, enumeration, alias or constant at namespace scope."""

    name: str
    header: str
    address: str
    summary: str
    members: tuple[str, ...] = ()


def declared(node: ElementTree.Element, name: str, address: str) -> Name:
    location, brief = node.find("location"), node.find("briefdescription")
    assert location is not None and brief is not None
    members = [m.findtext("name", "") for m in node.findall("sectiondef/memberdef") + node.findall("enumvalue") if m.get("prot") == "public"]
    members = [m for m in dict.fromkeys(members) if re.fullmatch(r"\w+", m) and m != name.split("::")[-1]]
    header = location.get("declfile", "") or location.get("file", "")
    return Name(name, header, "api/" + address, " ".join("".join(brief.itertext()).split()), tuple(members))


def public_names() -> Iterator[Name]:
    for entry in ElementTree.parse(doxygen / "xml/index.xml").getroot():
        kind, page, scope = entry.get("kind"), entry.get("refid"), entry.findtext("name", "")
        if kind not in ("class", "struct", "concept", "namespace") or not scope.startswith("perdure") or re.search("<|unspecified", scope):
            continue
        compound = ElementTree.parse(doxygen / f"xml/{page}.xml").getroot()[0]
        if kind == "namespace":
            for member in compound.iter("memberdef"):
                anchor = member.get("id", "").rpartition("_1")[2]
                if re.fullmatch(r"\w+", name := member.findtext("name", "")):
                    yield declared(member, name, f"{page}.html#{anchor}")
        elif compound.get("prot", "public") == "public":
            yield declared(compound, re.sub(r"^perdure::(availability::|simulation::)?", "", scope), f"{page}.html")


def names_by_header() -> dict[str, dict[str, Name]]:
    """Overloads count once, as the first of them."""
    headers: dict[str, dict[str, Name]] = collections.defaultdict(dict)
    for name in public_names():
        headers[name.header].setdefault(name.name, name)
    return headers


def without_private_names(page: str) -> str:
    """Shows a private name in italics and with hyphens, as the C++ standard shows its exposition-only names."""
    def shown(name: re.Match[str]) -> str:
        return name[0] if name[0].startswith(("<", "boost::")) else f"<i>{name[1].replace('_', '-')}</i>"

    return re.sub(r"<title>.*</title>|<[^>]*>|\b(?:\w+::)*(?:detail|unspecified)::(\w+)", shown, page)


def copy_reference() -> None:
    shutil.copytree(doxygen / "html", source / "api")
    for page in (source / "api").glob("*.html"):
        if not page.stem.endswith("_source") and re.search("(detail|unspecified)::", text := page.read_text()):
            page.write_text(without_private_names(text))


def page_of_all_names(headers: dict[str, dict[str, Name]]) -> str:
    """The second level of the reference. It lists members too, so that the site's search finds every option."""
    parts: dict[str, list[str]] = collections.defaultdict(list)
    for header, names in sorted(headers.items()):
        path = pathlib.PurePosixPath(header).relative_to("include/perdure")
        lines = parts[path.parts[0] if len(path.parts) > 1 else "common"]
        lines += ["", f"### {path}", ""]
        for n in names.values():
            summary = re.sub(r"([\\`*_\[\]])", r"\\\1", html.escape(n.summary, quote=False))
            members = f"<br><small>{', '.join(f'`{m}`' for m in n.members)}</small>" if n.members else ""
            lines.append(f"- [`{n.name}`]({n.address}) {summary}{members}")
    page = ranked_lower
    page += "# All names\n\nMost programs need only [the essential ones](docs/reference.md). "
    page += "Only names that the manual shows are [stable](docs/versions.md#what-stays-stable).\n"
    return page + "".join(f"\n## {part}\n" + "\n".join(lines) + "\n" for part, lines in sorted(parts.items()))


def write(name: str, text: str) -> None:
    (source / name).parent.mkdir(parents=True, exist_ok=True)
    (source / name).write_text(text)


class Site:
    """Adds files of the repository to the site, and all files that they link to."""

    def __init__(self, headers: dict[str, dict[str, Name]]) -> None:
        self.headers = headers
        self.added: set[str] = set()
        self.errors: list[str] = []

    def add(self, file: str) -> str:
        """Returns the file's name on the site."""
        path = root / file
        name = file if path.suffix in (".md", ".svg", ".css") else file + ".md"
        if file not in self.added:
            self.added.add(file)
            text = path.read_text()
            if name != file:
                text = f"---\nsearch: {{exclude: true}}\n---\n# {file}\n\n`````{languages.get(path.suffix, '')}\n{text}\n`````\n"
            elif path.suffix == ".md":
                code_or_link = r"^```.*?^```|\[([^]]*)\]\(([^)#:\s]+)(#[^)]*)?\)"
                text = re.sub(code_or_link, lambda m: self.link(path, m) if m[2] else m[0], text, flags=re.S | re.M)
                if file.startswith(secondary_pages):
                    text = ranked_lower + text
            write(name, text)
        return name

    def link(self, page: pathlib.Path, link: re.Match[str]) -> str:
        text, file = link[1], os.path.relpath(page.parent / link[2], root)
        if file.startswith("include/") and (name := re.fullmatch(r"`(\w+)`", text)):
            names = self.headers.get(file, {})
            is_alias = name[1] in self.headers["include/perdure/fwd.hpp"]  # Such as wal, for basic_wal.
            found = names.get("basic_" + name[1] if is_alias else name[1]) or names.get(name[1])
            target = found.address if found else None
        elif file == "include/perdure":
            target = "names.md"
        else:
            target = self.add(file) if (root / file).is_file() else None
        if not target:
            self.errors.append(f"{page.relative_to(root)}: {link[0]} leads to no file, or to a header without that name")
            return link[0]
        return f"[{text}]({os.path.relpath(root / target, page.parent)}{link[3] or ''})"


def main() -> int:
    shutil.rmtree(source, ignore_errors=True)
    copy_reference()
    headers = names_by_header()
    write("names.md", page_of_all_names(headers))
    site = Site(headers)
    for path in [root / "README.md", root / "docs/site/manual.css", *sorted(root.glob("docs/**/*.md"))]:
        site.add(path.relative_to(root).as_posix())
    for owner, function in inherited_functions.items():
        if not any(function in names[owner].members for names in headers.values() if owner in names):
            site.errors.append(f"the reference of {owner} lacks {function}; see docs/site/comments.sed")
    for error in site.errors:
        print(error, file=sys.stderr)
    return 1 if site.errors else 0


if __name__ == "__main__":
    sys.exit(main())
