# Copyright (c) 2026 The perdure authors
# SPDX-License-Identifier: BSL-1.0
"""Turns the headline figures into a Markdown table and an SVG chart."""

import math
from html import escape
from typing import NamedTuple

BETTER, WORSE, GREY = "#4e79a7", "#d9822b", "#666666"
NOISE = 1.15  # A few turns cannot show a smaller difference.


class Figure(NamedTuple):
    what: str
    unit: str  # More is better if it ends in "/s"; otherwise less is.
    ours: float
    peers: dict[str, float]
    floor: float | None

    def merit(self, value: float) -> float:
        return value if self.unit.endswith("/s") else 1 / value

    def best_peer(self) -> str:
        return max(self.peers, key=lambda name: self.merit(self.peers[name]))

    def advantage(self) -> float:
        """Above 1 if perdure beats the best peer."""
        return self.merit(self.ours) / self.merit(self.peers[self.best_peer()])

    def text(self, value: float | None) -> str:
        return "" if value is None else f"{rounded(value, 3)} {self.unit}".replace(" /", "/").strip()

    def peer_text(self) -> str:
        return f"{self.best_peer()}: {self.text(self.peers[self.best_peer()])}"

    def factor(self) -> str:
        return rounded(max(self.advantage(), 1 / self.advantage()), 2)

    def is_level(self) -> bool:
        return 1 / NOISE < self.advantage() < NOISE

    def verdict(self) -> str:
        if self.is_level():
            return "about level"
        return f"{self.factor()} times better" if self.advantage() > 1 else f"**{self.factor()} times worse**"


def rounded(value: float, digits: int) -> str:
    return f"{float(f'{value:.{digits}g}'):,.12g}".replace(",", " ")


def table(parts: dict[str, list[Figure]]) -> str:
    lines = ["| part | measure | perdure | best peer | floor | perdure beside the peer |", "|---|---|---|---|---|---|"]
    lines += [f"| {'' if n else title} | {f.what} | {f.text(f.ours)} | {f.peer_text()} | {f.text(f.floor)} | {f.verdict()} |"
              for title, figures in parts.items() for n, f in enumerate(figures)]
    return "\n".join(lines)


def read_table(text: str) -> dict[str, list[Figure]]:
    """The figures in a text of table(), each with only its best peer."""
    def amount(cell: str) -> tuple[float, str]:
        unit = cell.lstrip("0123456789. ")
        return float(cell.removesuffix(unit).replace(" ", "")), unit

    parts: dict[str, list[Figure]] = {}
    part = ""
    for line in [line for line in text.splitlines() if line.startswith("|")][2:]:
        title, what, ours, peer, floor, _ = (cell.strip() for cell in line.split("|")[1:-1])
        part = title or part
        name, _, theirs = peer.rpartition(": ")
        value, unit = amount(ours)
        parts.setdefault(part, []).append(Figure(what, unit, value, {name: amount(theirs)[0]}, amount(floor)[0] if floor else None))
    return parts


def label(x: float, y: float, text: str, anchor: str = "start", colour: str = "#222222", weight: str = "normal") -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}" text-anchor="{anchor}" fill="{colour}" font-weight="{weight}">{escape(text)}</text>'


def box(x: float, y: float, width: float, height: float, colour: str) -> str:
    return f'<rect x="{x:.1f}" y="{y:.0f}" width="{width:.1f}" height="{height:.0f}" fill="{colour}"/>'


def chart(parts: dict[str, list[Figure]]) -> str:
    """Draws each part's first two figures. A bar's length is the logarithm of the ratio to the best peer."""
    width, left, right, top, row = 960, 700, 910, 34, 21
    shown = {title: figures[:2] for title, figures in parts.items()}
    lengths = [-1.0, 1.0, *(math.log(f.advantage()) for figures in shown.values() for f in figures)]
    scale = (right - left) / (max(lengths) - min(lengths))
    level = left - scale * min(lengths)
    shapes = [label(470, 22, "perdure", "end", weight="bold"), label(486, 22, "best peer", weight="bold"),
              label(level - 8, 22, "worse", "end", WORSE, "bold"), label(level + 8, 22, "better", "start", BETTER, "bold")]
    y = top
    for title, figures in shown.items():
        shapes += [box(12, y, width - 24, 1, "#dddddd"), label(12, y + 19, title, weight="bold")]
        for f in figures:
            end = level + scale * math.log(f.advantage())
            colour, gap, anchor = (BETTER, 5, "start") if end >= level else (WORSE, -5, "end")
            shapes += [label(142, y + 19, f.what), label(470, y + 19, f.text(f.ours), "end"), label(486, y + 19, f.peer_text(), colour=GREY),
                       box(min(level, end), y + 7, abs(end - level), 15, GREY if f.is_level() else colour),
                       label(end + gap, y + 19, "level" if f.is_level() else f"{f.factor()}×", anchor)]
            y += row
        y += 7
    shapes += [box(level - 0.5, top, 1, y - top, GREY), label(level, y + 16, "logarithmic scale", "middle", GREY)]
    return "\n".join([f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width} {y + 28}" font-family="sans-serif" font-size="13">',
                      box(0, 0, width, y + 28, "#ffffff"), *shapes, "</svg>\n"])
