# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Finds the constructs that stopped Visual C++ 2022, because no check runs that compiler. `python3 -m doctest` runs the examples."""

import re
from collections.abc import Iterator
from pathlib import Path

COMMENT_OR_LITERAL = re.compile(r"""//[^\n]*|/\*.*?\*/|R"\(.*?\)"|(?<!\w)'(?:\\.[^']*|[^'\\])'|"(?:\\.|[^"\\\n])*\"""", re.S)
EXTENSION = re.compile(r"\b(__builtin_\w+|__atomic_\w+|__attribute__|__extension__|__int128|__PRETTY_FUNCTION__|__typeof__|__asm__|asm)\b")
# Visual C++ defines none of these, and perdure defines its own only under one of the others.
GNU_ONLY = re.compile(r"(?<!!defined\()\b(__GNUC__|__clang__|__SIZEOF_INT128__|__SSE2__|__x86_64__|__linux__|"
                      r"PERDURE_CRC32C_X86|PERDURE_CRC32C_ARM|PERDURE_HAS_WARNING_CALLS)\b")
RULES = (
    (r"(::|\.|->)(min|max)\s*\(", "windows.h defines min and max as macros; write (std::min)(a, b)"),
    (r"\b(small|near|far|hyper|interface|pascal|cdecl|IN|OUT|OPTIONAL|CONST|VOID|ERROR|DELETE)\b", "windows.h defines this name as a macro"),
    (r"^(?!.*_MSVC_LANG).*\b__cplusplus\b", "Visual C++ reports its standard in _MSVC_LANG; test that too"),
    (r"\bnoexcept\([A-Z]\w*\)\s*>", "Visual C++ does not deduce noexcept(B); write one specialization with noexcept, and one without"),
    (r"\bconstexpr (?!bool\b)[\w:]+ \w+<std::(unordered_)?(multi)?(map|set)<", "Visual C++ missed such a specialization; use a class template"),
)


def obstacles(path: Path, text: str) -> Iterator[tuple[int, str]]:
    """Gives the number of each such line, and the reason.

    >>> lines = lambda text: [number for number, _ in obstacles(Path("a.hpp"), text)]
    >>> lines("#if defined(__GNUC__)\\n__builtin_trap();\\n#else\\n__builtin_trap();\\n#endif\\n__builtin_trap();")
    [4, 6]
    >>> lines("#ifndef __GNUC__\\nasm();\\n#endif\\n#if !defined(__clang__)\\nasm();\\n#endif")
    [2, 5]
    >>> lines('/* small\\n */ f("small"); // small\\nint small = 1\\'000;\\nstd::min(a, b);')
    [3, 4]
    >>> lines("#if __cplusplus < 202002L\\n#endif\\nstruct s<R (*)() noexcept(B)> {};\\nconstexpr kind of<std::map<K, V>> = map;")
    [1, 3, 4]
    """
    if "kernel" in path.parts:  # The simulated kernel exists only on Linux.
        return
    code = COMMENT_OR_LITERAL.sub(lambda found: " " + "\n" * found[0].count("\n"), text)
    guards: list[bool] = []
    for number, line in enumerate(code.split("\n"), 1):
        if directive := re.match(r"\s*#\s*(ifndef|ifdef|if|elif|else|endif)\b", line):
            if directive[1] in ("elif", "else", "endif"):
                guards.pop()
            if directive[1] != "endif":
                guards.append(directive[1] != "ifndef" and GNU_ONLY.search(line) is not None)
        if (extension := EXTENSION.search(line)) and not any(guards):
            yield number, f"Visual C++ has no {extension[0]}; put it under #if defined(__GNUC__)"
        for pattern, reason in RULES:
            if re.search(pattern, line):
                yield number, reason
