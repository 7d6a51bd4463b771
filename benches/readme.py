#!/usr/bin/env python3
"""Rewrites the README's figures from the performance page. It measures nothing.

  benches/readme.py

The README's first screen gets one figure. Its performance section gets a table, one sentence on where Rubellite is slower, and the chart.
Figures that the page marks as noisy are left out, and a difference within the noise is marked.
"""

from __future__ import annotations

import argparse
import re
import sys
import textwrap

from page import PAGE, figures, is_loss, is_noisy, is_undecided, regions, replace_region
from server import ROOT
from table import RATE, rounded

README = ROOT / "README.md"
LINK = PAGE.relative_to(ROOT)
# The region, row and measure that the first screen's figure has on the page.
HEADLINE = ("apps-per-core", "cache", RATE.name)
# Each row of the README's table, with the same.
TABLE = {
    "Cache with pipelining, server pinned to one core, commands per second": HEADLINE,
    "Cache without pipelining, commands per second": ("apps-unpipelined", "cache", RATE.name),
    "Memory for that cache of a million keys, MB": ("apps", "cache", "Memory, MB"),
    "Server CPU per BullMQ job, µs": ("libraries", "BullMQ", "Server CPU per job, µs"),
    "Server CPU per Celery job, µs": ("libraries", "Celery", "Server CPU per job, µs"),
    "Durable writes per second from 50 clients, in a group (peer: etcd)": ("group", "50 clients", "Durable writes per second"),
}
# The largest losses of throughput: the region, the row, and what it is compared with. One that is no longer a loss is left out.
SLOWER = {
    "for workers that block on empty lists": ("apps", "blocked workers", "for the peer"),
    "for 1,000 clients without pipelining": ("settings", "GET, no pipeline, 1,000 clients", "for the peer"),
    "for `WAIT` with 5,000 idle clients": ("settings", "SET and WAIT, 5,000 idle clients", "for the peer"),
    "for reads that a group relays": ("group", "relayed GET", "directly"),
    "for active-active writes": ("sites", "pipelined SET", "with an ordinary replica"),
}


def setup(page: str) -> tuple[str, str, str]:
    """Our server, the peer and the cores."""
    found = re.search(r"^- (Rubellite \S+) .*?, against ([^;\n]+).*\n- (\d+ cores \(.*\))", regions(page)["conditions"], re.M)
    ours, peer, cores = (found or sys.exit("the page's conditions do not name the servers and the cores")).groups()
    return ours, f"the better of {peer}" if " and " in peer else peer, cores


def headline(page: str) -> str:
    link = "[Performance](#performance) has the conditions, and shows where Rubellite is slower."
    if is_noisy(page, *HEADLINE):
        return link
    ours, peer = map(rounded, figures(page, *HEADLINE))
    return f"As a cache with pipelining, on one core, it serves {ours} commands per second, against {peer} for {setup(page)[1]}.\n{link}"


def introduction(page: str) -> str:
    ours, peer, cores = setup(page)
    return (
        f"{ours} on {cores}, shared with the load generator. The peer is {peer},\n"
        f"which by default use{'' if ' and ' in peer else 's'} one thread. "
        f"[Performance]({LINK}) has the method, the noise and all other results."
    )


def table(page: str) -> str:
    lines = ["| Measure | Rubellite | Peer |", "|---|--:|--:|"]
    for label, cell in TABLE.items():
        if not is_noisy(page, *cell):
            ours, peer = map(rounded, figures(page, *cell))
            note = " (the difference is within the noise)" if is_undecided(page, *cell) else ""
            lines.append(f"| {label}{note} | {ours} | {peer} |")
    return "\n".join(lines)


def slower(page: str) -> str:
    losses: list[str] = []
    for label, (region, row, baseline) in SLOWER.items():
        ours, peer = figures(page, region, row, RATE.name)
        if is_loss(page, region, row, RATE.name):
            unit = "" if losses else " commands per second"
            losses.append(f"{label} ({rounded(ours)}{unit} against {rounded(peer)} {baseline})")
    if len(losses) > 1:
        losses[-1] = f"and {losses[-1]}"
    return textwrap.fill(f"Rubellite is slower {', '.join(losses)}.", 150, break_on_hyphens=False) if losses else ""


def section(page: str) -> str:
    chart = f"![Ratios of CPU time, throughput and memory for the main and the slowest workloads]({LINK.with_suffix('.svg')})"
    return "\n\n".join(filter(None, [introduction(page), table(page), slower(page), chart]))


def updated(readme: str, page: str) -> str:
    return replace_region(replace_region(readme, "performance", section(page)), "headline", headline(page))


if __name__ == "__main__":
    argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter).parse_args()
    README.write_text(updated(README.read_text(), PAGE.read_text()))
