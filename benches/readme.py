#!/usr/bin/env python3
"""Rewrites the README's figures from the performance page. It measures nothing.

  benches/readme.py

The README gets the libraries, the medians of the applications and the groups, then the slowest of all other rows that
have a bold ratio, and the number of the rest.
"""

from __future__ import annotations

import argparse
import re
import sys

from page import PAGE, Ratio, Region, Row, regions, replace_region
from server import ROOT
from table import AGAINST, MEDIAN

README = ROOT / "README.md"
LINK = PAGE.relative_to(ROOT).as_posix()
# The regions under these headings of the page are summarised, whatever their ratios.
HEADLINES = ("Libraries", "Applications", "Groups")
SLOWEST = 10
NO_MORE = "No other row of the page has a bold ratio."


def uncapitalised(text: str) -> str:
    """Keeps an acronym such as CPU."""
    return text if text[:2].isupper() else text[:1].lower() + text[1:]


def benchmark(region: Region, row: Row) -> str:
    """A link to the row's section, and what the row is compared with, unless that is Valkey and Redis."""
    title = ", ".join([region.headings[0], *map(uncapitalised, region.headings[1:])])
    anchor = re.sub(r"[^\w -]", "", region.headings[-1].lower()).replace(" ", "-")
    against = f", {uncapitalised(row.subject)}" if row.subject.startswith(AGAINST) else ""
    return f"[{title}]({LINK}#{anchor}){against}"


def without_unit(ratio: Ratio) -> str:
    return uncapitalised(ratio.measure.partition(", ")[0])


def summary(region: Region, table: list[Row]) -> tuple[str, list[Row]]:
    """A line with the table's medians, or else with the first ratio of each row; and the rows that it leaves out."""
    if table[-1].name == MEDIAN:
        medians = "; ".join(f"{without_unit(ratio)}: {ratio.text}" for ratio in table[-1].ratios)
        return f"| {benchmark(region, table[-1])} | median of {len(table) - 1} workloads | {medians} |", table[:-1]
    shown = [row for row in table if row.ratios]
    measure = without_unit(shown[0].ratios[0]) if shown else ""
    ratios = "; ".join(f"{row.name}: {row.ratios[0].text}" for row in shown)
    return f"| {benchmark(region, table[0])} | {measure} | {ratios} |", [row for row in table if row.ratios[1:]]


def losses(rows: list[tuple[Region, Row]]) -> list[str]:
    """The paragraphs about the rows that have a bold ratio. Each row counts once, with its lowest."""
    bold = [
        (min(ratios, key=lambda ratio: ratio.value), region, row)
        for region, row in rows
        if (ratios := [ratio for ratio in row.ratios if ratio.is_bold])
    ]
    if not bold:
        return [NO_MORE]
    bold.sort(key=lambda loss: loss[0].value)
    lines = ["| Slowest of the other rows | Row | Measure | Ratio |", "|---|---|---|--:|"]
    for ratio, region, row in bold[:SLOWEST]:
        lines.append(f"| {benchmark(region, row)} | {row.name} | {without_unit(ratio)} | {ratio.text} |")
    if not (rest := bold[SLOWEST:]):
        return ["\n".join(lines), NO_MORE]
    count = f"{len(rest)} more rows of the page have" if len(rest) > 1 else "One more row of the page has"
    return ["\n".join(lines), f"{count} a bold ratio, none below {rest[0][0].value:g}."]


def introduction(conditions: Region) -> str:
    found = re.search(r"^- (Rubellite \S+) .*?, against ([^;\n]+).*\n- (\d+ cores \(.*\))", conditions.text, re.M)
    ours, peer, cores = (found or sys.exit("the page's conditions do not name the servers and the cores")).groups()
    better = "the better of " if " and " in peer else ""
    return (
        f"{ours} on {cores}, against {better}{peer} unless a row says otherwise.\n"
        "A ratio above 1 favours Rubellite, and a loss is bold. "
        f"[Performance]({LINK}) has the method, its noise and all figures."
    )


def section(page: str) -> str:
    measured = regions(page)
    paragraphs = [introduction(measured.pop("conditions"))]
    lines = ["| Benchmark | Measure | Ratios |", "|---|---|---|"]
    others: list[tuple[Region, Row]] = []
    for region in measured.values():
        for table in region.tables():
            if region.headings[0] in HEADLINES:
                line, table = summary(region, table)
                lines.append(line)
            others += [(region, row) for row in table]
    paragraphs.append("\n".join(lines))
    if missing := [uncapitalised(region.headings[-1]) for region in measured.values() if not region.tables()]:
        paragraphs.append(f"That run did not include {' or '.join(missing)}.")
    return "\n\n".join([*paragraphs, *losses(others)])


def updated(readme: str, page: str) -> str:
    return replace_region(readme, "performance", section(page))


if __name__ == "__main__":
    argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter).parse_args()
    README.write_text(updated(README.read_text(), PAGE.read_text()))
