#!/usr/bin/env python3
"""Memory per item of each data type, compared with the better of Valkey and Redis in the same run.

  benches/memory.py PEERS OURS [--only hash,string] [--scale 1]

Each row stores half a million items in a new server, and divides the growth of its resident memory by their number. A ratio
above 1 favours Rubellite.
"""

from __future__ import annotations

import time
from collections.abc import Callable

from server import Options, all_servers, keep, parser
from table import Measure, Table
from workloads import encode, load

ITEMS = 500_000
ROWS: dict[str, Callable[[int], str]] = {
    "string, an integer": lambda n: f"SET key:{n} {n}",
    "string of 16 bytes": lambda n: f"SET key:{n} {'v' * 16}",
    "string of 16 bytes with a TTL": lambda n: f"SET key:{n} {'v' * 16} EX 100000",
    "string of 100 bytes": lambda n: f"SET key:{n} {'v' * 100}",
    "string of 300 bytes": lambda n: f"SET key:{n} {'v' * 300}",
    "field in hashes of 10": lambda n: f"HSET key:{n // 10} f{n % 10} value{n}",
    "field in hashes of 1,000": lambda n: f"HSET key:{n // 1000} f{n} value{n}",
    "element of one list": lambda n: f"RPUSH key value:{n}",
    "member of one set": lambda n: f"SADD key member:{n}",
    "member of one sorted set": lambda n: f"ZADD key {n} member:{n}",
    "entry of one stream, two fields": lambda n: f"XADD key * type click user {n}",
}


def measure(options: Options) -> Table:
    table, items = Table("Item", Measure("Resident bytes")), options.scaled(ITEMS)
    for name, command in ROWS.items():
        if not options.wants(name):
            continue
        data = [encode([command(n) for n in range(first, min(first + 1000, items))]) for first in range(0, items, 1000)]
        with all_servers(options) as servers:
            empty = [server.resident() for server in servers]
            for server in servers:
                load(server, data)
                server.check_no_errors()
            # Tables finish growing in the background.
            time.sleep(0.5)
            sizes = [(server.resident() - before) / items for server, before in zip(servers, empty, strict=True)]
            # Memory does not drift as speed does, so there is one round.
            table.add(name, [[[size]] for size in sizes])
    return table


if __name__ == "__main__":
    arguments = parser(__doc__).parse_args(namespace=Options())
    keep(arguments, measure(arguments).figures())
