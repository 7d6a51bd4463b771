#!/usr/bin/env python3
"""Measures everything on the performance page, and rewrites its tables and its chart.

  benches/report.py PEERS bin/redis-server

Build the checked-out commit with `cargo build --release` first, and leave the machine idle. A run takes about 45
minutes on two cores. It changes the page only at the end, so that all figures come from one run. Options that differ
from the defaults are printed on the page; `--scale 0.01 --rounds 1 --long-rounds 1 --seconds 0.02` is a quick test.
"""

from __future__ import annotations

import os
import pathlib
import platform
import re
import shlex
import subprocess
import sys
import time
from collections.abc import Callable

import apps
import chart
import cluster
import failover
import growth
import latency
import libraries
import memory
import migration
import settings
import sites
from server import ROOT, Options, all_servers, parser
from table import Table

PAGE = ROOT / "docs/reference/performance.md"
CHART = PAGE.with_suffix(".svg")
# The page has a region for each of these, and one named "conditions".
BENCHMARKS: dict[str, Callable[[Options], Table]] = {
    "libraries": libraries.measure,
    "apps": apps.measure,
    "apps-unpipelined": lambda options: apps.measure(options, depth=1),
    "apps-per-core": lambda options: apps.measure(options, is_pinned=True),
    "settings": settings.measure,
    "latency": latency.measure,
    "memory": memory.measure,
    "growth": growth.measure,
    "failover": failover.measure,
    "cluster": cluster.measure,
    "resharding": cluster.measure_resharding,
    "migration": migration.measure,
    "sites": sites.measure,
    "site-lag": sites.measure_lag,
}
# The chart has the libraries, the applications, these rows of settings.py, and as many of its slowest other rows.
BASIC_ROWS = ["GET", "SET", "GET, no pipeline", "SET, no pipeline"]


def replace_region(page: str, name: str, content: str) -> str:
    region = re.compile(rf"(<!-- generated: {name} -->\n).*?(<!-- end -->)", re.S)
    page, count = region.subn(lambda found: f"{found[1]}\n{content}\n\n{found[2]}", page)
    return page if count == 1 else sys.exit(f"{PAGE} must have one region `generated: {name}`")


def commit() -> str:
    def git(*words: str) -> str:
        return subprocess.run(["git", "-C", ROOT, *words], capture_output=True, text=True, check=True).stdout.strip()

    is_changed = git("status", "--porcelain", "--untracked-files=no", "--", ".", ":!docs", ":!*.md", ":!benches/*.json")
    return f"`{git('rev-parse', '--short=8', 'HEAD')}`{' with uncommitted changes' if is_changed else ''}"


def hardware() -> str:
    model = re.search(r"^model name\s*: (.*)", pathlib.Path("/proc/cpuinfo").read_text(), re.M)
    gigabytes = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / 2**30
    cores, kernel = len(os.sched_getaffinity(0)), ".".join(platform.release().split(".")[:2])
    return f"{cores} cores ({model[1] if model else platform.machine()}), {gigabytes:.0f} GB, Linux {kernel}"


def versions(options: Options) -> tuple[str, str]:
    with all_servers(options) as (ours, *peers, _):
        return (
            f"{ours.info('rubellite_version')} at commit {commit()} (`rubellite_source_id:{ours.info('rubellite_source_id')}`)",
            " and ".join(f"{peer.name} {peer.info(f'{peer.name.lower()}_version')}" for peer in peers),
        )


def draw(tables: dict[str, Table], peer: str) -> str:
    jobs, mixes, others = tables["libraries"], tables["apps"], tables["settings"]
    rates = others.column(0)
    slowest = sorted(rates.keys() - BASIC_ROWS, key=lambda name: (rates[name].ratio, name))[: len(BASIC_ROWS)]
    panels = {
        "Server CPU": jobs.column(0) | mixes.column(1) | others.column(1),
        "Throughput": mixes.column(0) | rates,
        "Memory": mixes.column(2),
    }
    title = f"Ratio to {'the better of ' if ' and ' in peer else ''}{peer}. Above 1, Rubellite is better."
    return chart.draw(f"{title} Grey is within the noise.", [*jobs.rows, *mixes.rows, *BASIC_ROWS, *slowest], panels)


def main() -> None:
    arguments = parser(__doc__)
    options = arguments.parse_args(namespace=Options())
    if options.only or options.json:
        arguments.error("--only and --json apply to the single benchmarks")
    changed = [
        f" --{name.replace('_', '-')} {shlex.quote(str(value))}"
        for name in ("peer", "ours_args", "peer_args", "rounds", "long_rounds", "seconds", "scale", "generator")
        if (value := getattr(options, name)) != arguments.get_default(name)
    ]
    ours, peer = versions(options)
    command = f"`benches/report.py PEERS bin/redis-server{''.join(changed)}`"
    better = "" if options.peer else "; each cell has the better of the two"
    conditions = f"- Rubellite {ours}, against {peer}{better}\n- {hardware()}\n- {command}"
    rounds = f"{options.rounds} shuffled rounds, or {options.long_rounds} where they are long"
    conditions += f"\n- {rounds} ([method](#method))"
    # A missing region must not cost a whole run.
    for name in ("conditions", *BENCHMARKS):
        replace_region(PAGE.read_text(), name, "")

    tables = {}
    for name, measure in BENCHMARKS.items():
        began = time.monotonic()
        tables[name] = measure(options)
        print(f"({name}: {time.monotonic() - began:.0f} s)", flush=True)

    page = replace_region(PAGE.read_text(), "conditions", conditions)
    for name, table in tables.items():
        page = replace_region(page, name, "\n".join(table.lines))
    CHART.write_text(draw(tables, peer))
    PAGE.write_text(page)


if __name__ == "__main__":
    main()
