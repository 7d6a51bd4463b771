#!/usr/bin/env python3
"""Latency under Poisson arrivals, compared with the better of Valkey and Redis in the same run.

  benches/latency.py PEERS OURS [--rates 1000,10000] [--only get]

An open-loop generator (arrivals.py) spreads single requests over fifty connections. It has one CPU, and the servers
have the others. A round lasts four times --seconds, to have samples for the highest percentile. A row says so if the
generator could not keep to its schedule. A ratio above 1 favours Rubellite.
"""

from __future__ import annotations

import contextlib
import functools
import gc
import random
import statistics
from collections.abc import Sequence

import arrivals
from rounds import percentile, take_turns
from server import Options, Server, keep, parser, pinned_servers, positive, wire
from table import Measure, Table

KEYS = 100_000
CLIENTS = 50
RATES = (10_000,)
VALUE = "v" * 64
# The arguments after the key, and the reply.
LOADS = {"GET": ((), f"${len(VALUE)}\r\n{VALUE}\r\n"), "SET": ((VALUE,), "+OK\r\n")}
PERCENTILES = (50, 99, 99.9)
# The generator is overloaded if it sends the median request later than this share of the median latency.
MOST_DELAY = 0.1


class Latency(Options):
    rates: list[int]


def run(options: Options, server: Server, command: str, rate: int, source: random.Random) -> list[float]:
    """The percentiles in microseconds, then the generator's share of the median."""
    arguments, reply = LOADS[command]
    times = arrivals.poisson(rate, max(1, int(rate * 4 * options.seconds)), source)
    requests = [wire(command, f"key:{source.randrange(options.scaled(KEYS))}", *arguments) for _ in times]
    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(server.accepted()) for _ in range(CLIENTS)]
        # A collection would look like a stall of the server.
        gc.disable()
        stack.callback(gc.enable)
        latencies, delays = arrivals.play(connections, requests, times, len(reply))
    server.check_no_errors()
    share = statistics.median(delays) / statistics.median(latencies)
    return [*(percentile(latencies, percent) * 1e6 for percent in PERCENTILES), share]


def measure(options: Options, rates: Sequence[int] = RATES) -> Table:
    table = Table("Load", *(Measure(f"p{percent}, µs") for percent in PERCENTILES))
    data = b"".join(wire("SET", f"key:{number}", VALUE) for number in range(options.scaled(KEYS)))
    with pinned_servers(options, generator_cpus=1) as servers:
        for server in servers:
            server.send(data)
        for command in filter(options.wants, LOADS):
            for rate in rates:
                # With one seed, all sides get the same arrivals in a round.
                sides = [functools.partial(run, options, it, command, rate, random.Random(1)) for it in servers]
                samples = take_turns(options.rounds, sides)
                delay = max(statistics.median(figures[-1] for figures in side) for side in samples)
                note = " (generator overloaded)" if delay > MOST_DELAY else ""
                table.add(f"{command}, {rate:,} per second{note}", samples)
    return table


if __name__ == "__main__":
    own = parser(__doc__)
    own.add_argument("--rates", default=RATES, type=lambda text: [positive(rate) for rate in text.split(",")])
    arguments = own.parse_args(namespace=Latency())
    keep(arguments, measure(arguments, arguments.rates).figures())
