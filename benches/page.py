"""Reads and rewrites the generated regions of the performance page and the README.

A region runs from `<!-- generated: NAME -->` to `<!-- end -->`. table.py writes the tables in it.
"""

from __future__ import annotations

import re
import sys

from server import ROOT

PAGE = ROOT / "docs/reference/performance.md"
REGION = re.compile(r"^<!-- generated: (\S+) -->\n(.*?)<!-- end -->", re.M | re.S)


def replace_region(text: str, name: str, content: str) -> str:
    region = re.compile(rf"(<!-- generated: {name} -->\n).*?(<!-- end -->)", re.S)
    text, count = region.subn(lambda found: f"{found[1]}\n{content}\n\n{found[2]}", text)
    return text if count == 1 else sys.exit(f"expected one region `generated: {name}`, and found {count}")


def regions(page: str) -> dict[str, str]:
    """The text of each region by its name, in the order of the page."""
    return dict(REGION.findall(page))


def cells(page: str, region: str, row: str, measure: str) -> tuple[str, str]:
    """The cell with both figures, and the next one, which has their ratio."""
    for table in re.findall(r"(?:^\|.*\n)+", regions(page).get(region, ""), re.M):
        header, _, *body = ([cell.strip() for cell in line.split("|")[1:-1]] for line in table.splitlines())
        for line in body:
            if line[0] == row and measure in header:
                column = header.index(measure)
                return line[column], line[column + 1]
    sys.exit(f"the region `{region}` of {PAGE.name} has no row `{row}` with `{measure}`")


def figures(page: str, region: str, row: str, measure: str) -> tuple[float, float]:
    """Our figure and the peer's, from one cell."""
    ours, peer = cells(page, region, row, measure)[0].replace(",", "").split(" / ")
    return float(ours), float(peer)


def is_noisy(page: str, region: str, row: str, measure: str) -> bool:
    """Whether the page withholds the ratio of these figures because of their noise."""
    return cells(page, region, row, measure)[1] == "noisy"


def is_undecided(page: str, region: str, row: str, measure: str) -> bool:
    """Whether their ratio is neither a loss nor above 1 by more than its noise."""
    found = re.fullmatch(r"([\d.]+) ±(\d+)%", cells(page, region, row, measure)[1])
    return found is not None and round(100 * float(found[1])) <= 100 + int(found[2])


def is_loss(page: str, region: str, row: str, measure: str) -> bool:
    """Whether the page has their ratio in bold, which marks a loss beyond the noise."""
    return cells(page, region, row, measure)[1].startswith("**")
