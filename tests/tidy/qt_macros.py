#!/usr/bin/env python3
# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Hides Qt's keyword macros in each header that needs it, and in no other. Run it to mend the headers; tidy.py checks them."""

import re
from pathlib import Path

INCLUDE = Path(__file__).resolve().parents[2] / "include"
# The comment also keeps clang-format from sorting this line among the other includes.
HIDE = "#include <perdure/detail/hide_qt_macros.hpp>\n// Qt's macros are hidden until the end of this file.\n\n"
RESTORE = "#include <perdure/detail/restore_qt_macros.hpp>\n\n"
COMMENT_OR_LITERAL = re.compile(r"""//[^\n]*|/\*.*?\*/|'(?:\\.|[^'\\])'|"(?:\\.|[^"\\\n])*"|<perdure/[\w/.]+>""", re.S)
# Many of Asio's headers include cancellation_signal, which has a function emit.
CONFLICT = re.compile(r"\b(emit|foreach|forever|signals|slots)\b|<boost/(asio|beast)/")


def is_shield(path: Path) -> bool:
    return path.name in ("hide_qt_macros.hpp", "restore_qt_macros.hpp")


def mended(header: str) -> str:
    text = header.replace(HIDE, "").replace(RESTORE, "")
    guard = re.search(r"^#define PERDURE_\w+_HPP\n+", text, re.M)
    if not guard or not CONFLICT.search(COMMENT_OR_LITERAL.sub(" ", text)):
        return text
    end = text.rindex("#endif")
    return text[: guard.end()] + HIDE + text[guard.end() : end] + RESTORE + text[end:]


if __name__ == "__main__":
    for file in INCLUDE.rglob("*.hpp"):
        before = file.read_text()
        if (after := mended(before)) != before:
            file.write_text(after)
