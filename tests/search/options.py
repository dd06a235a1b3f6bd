#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Fails if a public option exists that the search neither draws nor excludes with a reason."""
import re
import sys
from pathlib import Path

HERE = Path(__file__).resolve().parent
HEADERS = HERE.parents[1] / "include" / "perdure"
PARTS = ["wal", "snapshot", "durable", "backup", "standby", "replicated", "sharded", "entities", "workflow", "transaction"]
LEFT_OUT = {
    "archive_limits": "the draw of durable_options sets its only field",
    "etcd_options": "it needs an etcd server",
    "log_consumer_options": "they repeat the writer's options, and the log's service sets the name and the place",
    "log_tailer_options": "they repeat the writer's options, and the search moves the tailer's clock itself",
    "object_backend_options": "no service keeps its objects in an object store",
    "postgresql_options": "it needs a PostgreSQL server",
    "s3_options": "it needs an S3 server",
    "scrub_options": "no service runs a scrubber",
    "sqlite_options": "the search has a model of a database, and tests/databases runs SQLite",
    "tls_options": "it needs certificates, whose keys do not follow from the seed",
}


def block(text: str, opening: int) -> str:
    """The text between a brace and its partner."""
    depth = 0
    for brace in re.compile(r"[{}]").finditer(text, opening):
        depth += 1 if brace[0] == "{" else -1
        if depth == 0:
            return text[opening + 1:brace.start()]
    raise ValueError("a brace is not closed")


def fields(body: str) -> list[str]:
    """The data members of a struct. Each option has a default, in braces or after an equals sign."""
    while (flat := re.sub(r"\([^()]*\)", "@", body)) != body:
        body = flat
    while (flat := re.sub(r"\{[^{}]*\}", "#", body)) != body:
        body = flat
    statements = re.sub(r"@[\s\w]*#", "@;", body).split(";")  # A function's body ends it.
    names = [re.search(r"(\w+)\s*(?:#|$)", s.partition("=")[0].strip()) for s in statements
             if not re.match(r"\s*(static|using|friend|enum|struct)\b", s) and not re.search(r"@[\s\w]*$", s.partition("=")[0])]
    return [name[1] for name in names if name]


def structs() -> dict[str, list[str]]:
    found = {}
    for path in sorted(path for part in PARTS for path in (HEADERS / part).rglob("*.hpp") if "detail" not in path.parts):
        code = re.sub(r'"(?:\\.|[^"\\\n])*"|//[^\n]*|/\*.*?\*/', "", path.read_text(), flags=re.S)
        for struct in re.finditer(r"^struct (\w+_(?:options|limits|packing))\b[^;{]*\{", code, re.M):
            found[struct[1]] = fields(block(code, struct.end() - 1))
    return found


def main() -> int:
    search = "\n".join(path.read_text() for path in sorted(HERE.glob("*.[ch]pp")))
    options = structs()
    wrong = [f"{name} no longer exists; remove it from options.py" for name in LEFT_OUT if name not in options]
    count = 0
    for name, members in options.items():
        if name in LEFT_OUT:
            continue
        functions = list(re.finditer(rf"\bdraw\([^()]*perdure::{name}& o\b[^()]*\)\s*\{{", search))
        if not functions or not members:
            wrong.append(f"{name} has no draw() in tests/search, or its fields cannot be read")
            continue
        body = "\n".join(block(search, function.end() - 1) for function in functions)
        excluded = re.findall(r"\w+", " ".join(re.findall(r"// Not drawn: ([\w,\s/]+?),[\s/]+because\b", body)))
        drawn = re.findall(r"\bo\.(\w+)", re.sub(r"//.*", "", body))
        count += len(members)
        wrong += [f"{name}::{member} is not drawn. Draw it, or write in its draw(): // Not drawn: {member}, because ..."
                  for member in members if member not in drawn + excluded]
    print("\n".join(wrong) or f"the search draws or excludes all {count} options")
    return int(bool(wrong))


if __name__ == "__main__":
    sys.exit(main())
