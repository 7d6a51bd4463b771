#!/usr/bin/env python3
"""Latency at fixed request rates, compared with the better of Valkey and Redis in the same run.

  benches/latency.py PEERS OURS [--rates 5000,20000] [--only get] [--rounds 5] [--seconds 5]

Fifty clients without pipelining share the rate, and the servers take turns. The figures are medians over the rounds, and a ratio
above 1 favours Rubellite. The load generator times a request from when it is sent, so a stall delays later requests without
counting them as slow. A row says so if a server did not reach the rate.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Sequence

from server import Options, Server, all_servers, generate, generator_output, keep, parser
from table import Measure, Table, medians

KEYS = 100_000
RATES = (20_000,)
LOADS = {"GET": "GET key:__rand_int__", "SET": f"SET key:__rand_int__ {'v' * 64}"}
PERCENTILES = (50, 99, 99.9)


class Latency(Options):
    rates: list[int]


def run(options: Options, server: Server, load: str, rate: int) -> list[float]:
    """The percentiles in microseconds, then the rate that was reached."""
    report = generator_output(options, server, int(rate * options.seconds), f"-c 50 -r {KEYS} --rps {rate} {load}")
    # Both distributions of the report have lines of this form. Each gives an upper bound for the percentiles that it covers.
    lines = re.findall(r"([\d.]+)% <= ([\d.]+) milliseconds", report)
    summary = re.search(r"\(msec\):\s+avg.*p99\s+max\s+\S+\s+\S+\s+(\S+)\s+\S+\s+(\S+)", report)
    reached = re.search(r"throughput summary: ([\d.]+)", report)
    if not (lines and summary and reached):
        sys.exit(f"the load generator's report has no latency distribution:\n{report}")
    tail = min(float(bound) for share, bound in lines if float(share) >= PERCENTILES[2])
    return [float(summary[1]) * 1e3, float(summary[2]) * 1e3, tail * 1e3, float(reached[1])]


def measure(options: Options, rates: Sequence[int] = RATES) -> Table:
    table = Table("Load", *(Measure(f"p{percentile}, µs") for percentile in PERCENTILES))
    with all_servers(options) as servers:
        for server in servers:
            generate(options, server, KEYS, f"-P 100 -r {KEYS} --sequential {LOADS['SET']}")
        for name in filter(options.wants, LOADS):
            for rate in rates:
                rounds = [[run(options, server, LOADS[name], rate) for server in servers] for _ in range(options.rounds)]
                sides = [medians(figures) for figures in zip(*rounds, strict=True)]
                note = "" if min(figures[-1] for figures in sides) >= 0.95 * rate else " (not reached)"
                table.add(f"{name}, {rate:,} per second{note}", *(figures[:-1] for figures in sides))
    return table


if __name__ == "__main__":
    own = parser(__doc__)
    own.add_argument("--rates", default=RATES, type=lambda text: [int(rate) for rate in text.split(",")])
    arguments = own.parse_args(namespace=Latency())
    keep(arguments, measure(arguments, arguments.rates).figures())
