#!/usr/bin/env python3
"""Measures everything on the performance page, and rewrites its tables, its chart and the README's figures.

  benches/report.py PEERS bin/redis-server

Build the checked-out commit with `cargo build --release` first, and leave the machine idle. A run takes 45 to 80
minutes on two cores. It changes the page only at the end, so that all figures come from one run. If it is interrupted,
the same command continues after the last finished table, provided that the commit and the binary are the same. Options
that differ from the defaults are printed on the page; `--scale 0.01 --rounds 1 --long-rounds 1 --seconds 0.02` is a
quick test.

With --other-build it measures only the libraries, on OURS beside a build with RUBELLITE_PGO=off, for the table that
shows what the stored profile gains. With --memory it rewrites only that table.
"""

from __future__ import annotations

import hashlib
import os
import pathlib
import pickle
import platform
import re
import resource
import shlex
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable

import apps
import chart
import cluster
import etcd
import failover
import group
import growth
import latency
import libraries
import memory
import migration
import readme
import settings
import sites
from group import GroupOptions, group_parser
from page import PAGE, replace_region
from server import ROOT, Options, Program, all_servers
from table import Table

CHART = PAGE.with_suffix(".svg")
# The finished tables of runs that have not ended, in a directory for each run.
UNFINISHED = libraries.INSTALLED.with_name("report")
# The page has a region for each of these, and one named "conditions".
BENCHMARKS: dict[str, Callable[[GroupOptions], Table | list[Table]]] = {
    "libraries": libraries.measure,
    "apps": apps.measure,
    "apps-unpipelined": lambda options: apps.measure(options, depth=1),
    "apps-per-core": lambda options: apps.measure(options, is_pinned=True),
    "group": group.measure,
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


def check_prerequisites(options: GroupOptions) -> None:
    """Ends the run with a list of all that a benchmark would miss later, and installs the libraries."""
    ours, *peers = options.all_programs()
    of_peers = [options.newest("valkey"), *(file for it in peers for file in (it.command[0], it.cli()))]
    remedies: dict[str | pathlib.Path, str] = {
        **dict.fromkeys([ours.command[0], ours.cli()], "run `cargo build --release`, and pass bin/redis-server"),
        **dict.fromkeys([*of_peers, options.load_generator()], f"run `.ci/peers {options.peers}`"),
        options.etcd: etcd.HOW_TO_INSTALL,
        **dict.fromkeys(["node", "npm"], "install Node.js 26 and npm"),
        "pgrep": "install procps",
    }
    problems = [f"{program} is missing: {remedy}" for program, remedy in remedies.items() if not shutil.which(program)]
    if len(os.sched_getaffinity(0)) < 2:
        problems.append("the benchmarks need two CPUs")
    files = max(row.idle_clients for row in settings.ROWS.values()) + 1000
    if resource.getrlimit(resource.RLIMIT_NOFILE)[1] < files:
        problems.append(f"the benchmarks need {files} open files: raise `ulimit -Hn`")
    if problems:
        sys.exit("\n".join(problems))
    libraries.install()


def output(*command: str | pathlib.Path) -> str:
    return subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=True).stdout.strip()


def commit() -> str:
    code = [".", ":!docs", ":!*.md", ":!benches/*.json"]
    is_changed = output("git", "status", "--porcelain", "--untracked-files=no", "--", *code)
    return f"`{output('git', 'rev-parse', '--short=8', 'HEAD')}`{' with uncommitted changes' if is_changed else ''}"


def hardware() -> str:
    model = re.search(r"^model name\s*: (.*)", pathlib.Path("/proc/cpuinfo").read_text(), re.M)
    gigabytes = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / 2**30
    cores, kernel = len(os.sched_getaffinity(0)), ".".join(platform.release().split(".")[:2])
    # An fsync costs nothing on tmpfs.
    file_system = output("df", "--output=fstype", tempfile.gettempdir()).split()[-1]
    cpu = model[1] if model else platform.machine()
    return f"{cores} cores ({cpu}), {gigabytes:.0f} GB, Linux {kernel}, data on {file_system}"


def versions(options: Options) -> tuple[str, str]:
    with all_servers(options) as (ours, *peers, _):
        build = f"built {'with' if ours.info('rubellite_pgo') == '1' else 'without'} a profile"
        return (
            f"{ours.info('rubellite_version')} at commit {commit()} (`rubellite_source_id:{ours.info('rubellite_source_id')}`, {build})",
            " and ".join(f"{peer.name} {peer.info(f'{peer.name.lower()}_version')}" for peer in peers),
        )


def run_directory(options: Options, conditions: str) -> pathlib.Path:
    """Two runs share it only if their conditions, their binary and their benchmarks' code are the same."""
    text = conditions + output("git", "diff", "HEAD", "--", "benches")
    return UNFINISHED / hashlib.sha256(text.encode() + options.ours.read_bytes()).hexdigest()[:16]


def measure_all(options: GroupOptions, directory: pathlib.Path) -> dict[str, list[Table]]:
    """Saves each benchmark's tables in the directory, and skips those that are already there."""
    directory.mkdir(parents=True, exist_ok=True)
    tables = {}
    for name, measure in BENCHMARKS.items():
        file, began = directory / name, time.monotonic()
        if file.exists():
            print(f"({name}: kept from the interrupted run; delete {file} to measure it again)", flush=True)
        else:
            result, partial = measure(options), file.with_suffix(".partial")
            partial.write_bytes(pickle.dumps(result if isinstance(result, list) else [result]))
            partial.rename(file)
            print(f"({name}: {time.monotonic() - began:.0f} s)", flush=True)
        tables[name] = pickle.loads(file.read_bytes())
    return tables


def filled(page: str, conditions: str, tables: dict[str, list[Table]]) -> str:
    for name, of_region in tables.items():
        page = replace_region(page, name, "\n\n".join("\n".join(table.lines) for table in of_region))
    return replace_region(page, "conditions", conditions)


def record(options: Options, region: str, tables: list[Table]) -> None:
    """Rewrites a region that has a run of its own, and therefore states its own conditions."""
    ours, peers = versions(options)
    conditions = f"Rubellite {ours}, {peers};\n{hardware()}; {options.rounds} round{'s' * (options.rounds > 1)}."
    text = "\n\n".join([*("\n".join(table.lines) for table in tables), conditions])
    PAGE.write_text(replace_region(PAGE.read_text(), region, text))


class ReportOptions(GroupOptions):
    other_build: pathlib.Path | None
    memory: bool


def draw(tables: dict[str, list[Table]], peer: str) -> str:
    [jobs], [mixes], [others] = tables["libraries"], tables["apps"], tables["settings"]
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
    arguments = group_parser(__doc__)
    arguments.add_argument("--other-build", type=pathlib.Path, help="our program without the stored profile, under the name redis-server")
    arguments.add_argument("--memory", action="store_true", help="rewrite only the table of memory, which needs no idle machine")
    options = arguments.parse_args(namespace=ReportOptions())
    if options.only or options.json:
        arguments.error("--only and --json apply to the single benchmarks")
    if options.memory:
        options.rounds = 1
        record(options, "memory", [memory.measure(options)])
        return
    if options.other_build:
        plain = Program("Rubellite without a profile", [options.other_build.absolute()], options.ours_args)
        record(options, "libraries-other-build", [libraries.compare(options, "Against no profile", [options.our_program(), plain, plain])])
        return
    changed = [
        f" --{name.replace('_', '-')} {shlex.quote(str(value))}"
        for name in ("peer", "ours_args", "peer_args", "rounds", "long_rounds", "seconds", "scale", "generator")
        if (value := getattr(options, name)) != arguments.get_default(name)
    ]
    check_prerequisites(options)
    ours, peer = versions(options)
    command = f"`benches/report.py PEERS bin/redis-server{''.join(changed)}`"
    better = "" if options.peer else "; each cell has the better of the two"
    servers = f"Rubellite {ours}, against {peer}{better}; etcd {etcd.version(options.etcd)} for groups"
    conditions = f"- {servers}\n- {hardware()}\n- {command}"
    rounds = f"{options.rounds} shuffled rounds, or {options.long_rounds} where they are long"
    conditions += f"\n- {rounds} ([method](#method))"
    # A missing region must not cost a whole run.
    filled(PAGE.read_text(), conditions, dict.fromkeys(BENCHMARKS, []))
    readme.updated(readme.README.read_text(), filled(PAGE.read_text(), conditions, {}))

    directory = run_directory(options, conditions)
    tables = measure_all(options, directory)
    page = filled(PAGE.read_text(), conditions, tables)
    CHART.write_text(draw(tables, peer))
    PAGE.write_text(page)
    readme.README.write_text(readme.updated(readme.README.read_text(), page))
    shutil.rmtree(directory)


if __name__ == "__main__":
    main()
