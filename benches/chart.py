"""Draws ratios as an SVG chart: one panel for each measure, with bars that start at 1 on a logarithmic axis."""

from __future__ import annotations

import html
import math

from rounds import Comparison
from table import ratio_text

LABELS, PANEL, GAP, ROW, TOP = 250, 190, 14, 22, 62
# The axis of every panel. Longer bars are cut off, and keep their figure.
LOWEST, HIGHEST = 0.45, 4.5
BETTER, WORSE, LEVEL, INK, GRID = "#1f6fb2", "#c8501e", "#8c959f", "#24292f", "#d8dee4"


def text(x: float, y: float, content: str, attributes: str = "") -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}" {attributes}>{html.escape(content)}</text>'


def position(left: int, ratio: float) -> float:
    return left + PANEL * math.log(min(max(ratio, LOWEST), HIGHEST) / LOWEST) / math.log(HIGHEST / LOWEST)


def panel(left: int, title: str, rows: list[str], results: dict[str, Comparison]) -> list[str]:
    bottom, one = TOP + ROW * len(rows), position(left, 1)
    parts = [text(one, TOP - 10, title, 'text-anchor="middle" font-weight="bold"')]
    for tick in (0.5, 1, 2, 4):
        x = position(left, tick)
        parts.append(f'<path d="M{x:.0f} {TOP}V{bottom}" stroke="{INK if tick == 1 else GRID}"/>')
        parts.append(text(x, bottom + 16, f"{tick:g}", 'text-anchor="middle"'))
    for number, row in enumerate(rows):
        if result := results.get(row):
            y, end, is_left = TOP + ROW * number, position(left, result.ratio), result.ratio < 1
            box = f'x="{min(one, end):.1f}" y="{y + 4}" width="{abs(end - one):.1f}" height="{ROW - 8}"'
            parts.append(f'<rect {box} fill="{WORSE if result.is_worse else BETTER if result.is_better else LEVEL}"/>')
            # On the side that has no bar.
            x, anchor = (one + 5, "") if is_left else (one - 5, 'text-anchor="end"')
            parts.append(text(x, y + 15, ratio_text(result.ratio), anchor))
    return parts


def draw(title: str, rows: list[str], panels: dict[str, dict[str, Comparison]]) -> str:
    width, height = LABELS + len(panels) * (PANEL + GAP), TOP + ROW * len(rows) + 28
    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" viewBox="0 0 {width} {height}" role="img"',
        f'  font-family="system-ui, sans-serif" font-size="12" fill="{INK}">',
        f"<title>{html.escape(title)}</title>",
        f'<rect width="{width}" height="{height}" fill="white"/>',
        text(12, 22, title, 'font-size="14"'),
        *(text(LABELS - 10, TOP + ROW * number + 15, row, 'text-anchor="end"') for number, row in enumerate(rows)),
    ]
    for number, (name, results) in enumerate(panels.items()):
        parts += panel(LABELS + number * (PANEL + GAP), name, rows, results)
    return "\n".join([*parts, "</svg>\n"])
