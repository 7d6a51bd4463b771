#!/usr/bin/env python3
"""Latency at fixed request rates, compared with Valkey or Redis in the same run.

  benches/latency.py PEERS OURS [--rates 5000,20000] [--only get] [--rounds 5]

Fifty clients without pipelining share the rate for five seconds per round, and the servers take turns. The figures are medians
over the rounds, and a ratio below 1 favours Rubellite. The load generator times a request from when it is sent, so a stall
delays later requests without counting them as slow. A row is valid only if both servers reached the rate.
"""

from __future__ import annotations

import re
import statistics
import sys

from server import Options, Server, both, generate, generator_output, keep, parser

KEYS = 100_000
SECONDS = 5
LOADS = {"get": "GET key:__rand_int__", "set": f"SET key:__rand_int__ {'v' * 64}"}
PERCENTILES = (50, 99, 99.9)


class Latency(Options):
    """Its own options."""

    rates: list[int]


def measure(options: Options, server: Server, load: str, rate: int) -> list[float]:
    """The percentiles in microseconds, then the rate that was reached and the microseconds of CPU per request."""
    count = max(1000, int(rate * SECONDS * options.scale))
    cpu = server.cpu()
    report = generator_output(options, server, count, f"-c 50 -r {KEYS} --rps {rate} {load}")
    cpu = (server.cpu() - cpu) / count * 1e6
    # Both distributions of the report have lines of this form. Each gives an upper bound for the percentiles that it covers.
    lines = re.findall(r"([\d.]+)% <= ([\d.]+) milliseconds", report)
    summary = re.search(r"\(msec\):\s+avg.*p99\s+max\s+\S+\s+\S+\s+(\S+)\s+\S+\s+(\S+)", report)
    reached = re.search(r"throughput summary: ([\d.]+)", report)
    if not (lines and summary and reached):
        sys.exit(f"the load generator's report has no latency distribution:\n{report}")
    tail = min(float(bound) for share, bound in lines if float(share) >= PERCENTILES[2])
    return [float(summary[1]) * 1e3, float(summary[2]) * 1e3, tail * 1e3, float(reached[1]), cpu]


def main() -> None:
    own = parser(__doc__)
    own.add_argument("--rates", default=[5000, 20000, 50000], type=lambda text: [int(rate) for rate in text.split(",")])
    options = own.parse_args(namespace=Latency())
    figures: dict[str, dict[str, list[float]]] = {}
    columns = [f"p{percentile}, µs" for percentile in PERCENTILES] + ["Reached, per second", "CPU, µs"]
    print(f"Each cell: Rubellite / {options.peer.capitalize()} (ratio)\n")
    print(f"| Workload | {' | '.join(columns)} |\n|---|" + "--:|" * len(columns))
    with both(options) as servers:
        for server in servers:
            generate(options, server, KEYS, f"-P 100 -r {KEYS} --sequential {LOADS['set']}")
        for name, load in LOADS.items():
            if options.only and name not in options.only:
                continue
            for rate in options.rates:
                rounds = [[measure(options, server, load, rate) for server in servers] for _ in range(options.rounds)]
                ours, peer = (
                    [statistics.median(column) for column in zip(*side, strict=True)] for side in zip(*rounds, strict=True)
                )
                row = f"{name.upper()} at {rate:,}/s"
                figures[row] = {column: [a, b] for column, a, b in zip(columns, ours, peer, strict=True)}
                cells = (f"{a:,.0f} / {b:,.0f} ({a / b:.2f})" for a, b in figures[row].values())
                print(f"| {row} | {' | '.join(cells)} |", flush=True)
    keep(options, figures)


if __name__ == "__main__":
    main()
