"""Reads and rewrites the generated regions of the performance page and the README.

A region runs from `<!-- generated: NAME -->` to `<!-- end -->`. table.py writes the tables in it.
"""

from __future__ import annotations

import dataclasses
import re
import sys

from server import ROOT

PAGE = ROOT / "docs/reference/performance.md"
HEADING_OR_REGION = re.compile(r"^(##+) ([^\n]+)|^<!-- generated: (\S+) -->\n(.*?)<!-- end -->", re.M | re.S)
RATIO = re.compile(r"(\*\*)?(\d+(?:\.\d+)?)(?:\*\*)?(?: ±\d+%)?|-")


def replace_region(text: str, name: str, content: str) -> str:
    region = re.compile(rf"(<!-- generated: {name} -->\n).*?(<!-- end -->)", re.S)
    text, count = region.subn(lambda found: f"{found[1]}\n{content}\n\n{found[2]}", text)
    return text if count == 1 else sys.exit(f"expected one region `generated: {name}`, and found {count}")


@dataclasses.dataclass(frozen=True)
class Ratio:
    measure: str
    # The cell as the page has it, with its emphasis and its noise.
    text: str
    value: float
    is_bold: bool


@dataclasses.dataclass(frozen=True)
class Row:
    # The first cell of the table's header.
    subject: str
    name: str
    ratios: list[Ratio]


@dataclasses.dataclass(frozen=True)
class Region:
    # The section's heading, and the subsection's if it is in one.
    headings: list[str]
    text: str

    def tables(self) -> list[list[Row]]:
        """Empty if the recorded run did not include the benchmark."""
        return [rows(table) for table in re.findall(r"(?:^\|.*\n)+", self.text, re.M)]


def rows(table: str) -> list[Row]:
    header, _, *body = ([cell.strip() for cell in line.split("|")[1:-1]] for line in table.splitlines())

    def ratios(cells: list[str]) -> list[Ratio]:
        parsed = []
        for measure, text in zip(header[1::2], cells[2::2], strict=True):
            found = RATIO.fullmatch(text) or sys.exit(f"the row `{cells[0]}` has `{text}` in place of a ratio")
            if found[2]:
                parsed.append(Ratio(measure, text, float(found[2]), bool(found[1])))
        return parsed

    return [Row(header[0], cells[0], ratios(cells)) for cells in body]


def regions(page: str) -> dict[str, Region]:
    """By name, in the order of the page."""
    headings: list[str] = []
    found = {}
    for hashes, heading, name, text in HEADING_OR_REGION.findall(page):
        if hashes:
            headings = [*headings[: len(hashes) - 2], heading]
        else:
            found[name] = Region(headings, text)
    return found
