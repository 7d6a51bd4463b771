#!/usr/bin/env python3
"""Recall and CPU time of searches in a vector set, compared with Redis in the same run.

  benches/vectors.py PEERS OURS [--scale 1]

The set has 10,000 random vectors of 128 dimensions, which are the hardest case. Recall is the share of the ten nearest elements
that a search finds; Redis' exact search on the unquantized vectors says which those are. A ratio above 1 favours Rubellite.
"""

from __future__ import annotations

import functools
import random
import re
import struct

from rounds import take_turns
from server import Options, Server, all_servers, keep, parser, wire
from table import CPU, Measure, Table

ELEMENTS, DIMENSIONS, QUERIES, NEAREST = 10_000, 128, 200, 10
QUANTIZATIONS = ("NOQUANT", "Q8")
EFFORTS = (50, 100, 200, 500)


def vectors(source: random.Random, count: int) -> list[bytes]:
    return [struct.pack(f"<{DIMENSIONS}f", *(source.gauss(0, 1) for _ in range(DIMENSIONS))) for _ in range(count)]


def nearest(server: Server, key: str, query: bytes, *words: str | int) -> set[bytes]:
    return set(re.findall(rb"element:\d+", server.call("VSIM", key, "FP32", query, "COUNT", NEAREST, *words)))


def search(server: Server, key: str, effort: int, truth: dict[bytes, set[bytes]]) -> list[float]:
    cpu = server.cpu()
    found = sum(len(nearest(server, key, query, "EF", effort) & exact) for query, exact in truth.items())
    return [found / (len(truth) * NEAREST), (server.cpu() - cpu) / len(truth) * 1e6]


def measure(options: Options) -> Table:
    source = random.Random(1)
    elements, queries = vectors(source, options.scaled(ELEMENTS)), vectors(source, QUERIES)
    table = Table("Search", Measure("Recall", more_is_better=True), CPU)
    with all_servers(options) as servers:
        for server in servers:
            for key in QUANTIZATIONS:
                server.send(b"".join(wire("VADD", key, "FP32", one, f"element:{n}", key) for n, one in enumerate(elements)))
            server.check_no_errors()
        truth = {query: nearest(servers[1], "NOQUANT", query, "TRUTH") for query in queries}
        for key in QUANTIZATIONS:
            for effort in EFFORTS:
                sides = [functools.partial(search, server, key, effort, truth) for server in servers]
                table.add(f"{key}, EF {effort}", take_turns(options.rounds, sides))
    return table


if __name__ == "__main__":
    own = parser(__doc__)
    own.set_defaults(peer="redis")
    arguments = own.parse_args(namespace=Options())
    keep(arguments, measure(arguments).figures())
