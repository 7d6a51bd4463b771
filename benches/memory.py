#!/usr/bin/env python3
"""Memory per item of each data type, compared with the better of Valkey and Redis in the same run.

  benches/memory.py PEERS OURS [--only hash,string] [--scale 1]

Each row stores half a million items in a new server, and divides the growth of its resident memory by their number. A ratio
above 1 favours Rubellite.
"""

from __future__ import annotations

import hashlib
import time
import uuid
from collections.abc import Callable

from server import Options, all_servers, keep, parser
from table import Measure, Table
from workloads import encode, load

ITEMS = 500_000
NOW = 1_800_000_000


def noise(n: int) -> bytes:
    return hashlib.blake2b(str(n).encode(), digest_size=16).digest()


def number(n: int, below: int) -> int:
    return int.from_bytes(noise(n), "big") % below


def word(n: int) -> str:
    """Twelve letters, in which there is no ID to pack."""
    return "".join(chr(ord("a") + byte % 26) for byte in noise(n)[:12])


ROWS: dict[str, Callable[[int], str]] = {
    "string, an integer": lambda n: f"SET key:{n} {n}",
    "integer with a TTL, under `token:UUID`": lambda n: f"SET token:{uuid.UUID(bytes=noise(n))} {n} EX 100000",
    "string of 12 letters, under 12 letters": lambda n: f"SET {word(n)} {word(-n)}",
    "string of 16 bytes": lambda n: f"SET key:{n} {'v' * 16}",
    "string of 16 bytes with a TTL": lambda n: f"SET key:{n} {'v' * 16} EX 100000",
    "string of 100 bytes": lambda n: f"SET key:{n} {'v' * 100}",
    "string of 300 bytes": lambda n: f"SET key:{n} {'v' * 300}",
    "hash of four IDs and times, under `session:DIGEST`": lambda n: (
        f"HSET session:{noise(n).hex()} user_id {n} created_at {NOW + n} last_seen {NOW + 2 * n} csrf_token {noise(-n).hex()}"
    ),
    "field in hashes of 10": lambda n: f"HSET key:{n // 10} f{n % 10} value{n}",
    "field in hashes of 1,000": lambda n: f"HSET key:{n // 1000} f{n} value{n}",
    "element of one list": lambda n: f"RPUSH key value:{n}",
    "member of one set": lambda n: f"SADD key member:{n}",
    "member of one set, 12 letters": lambda n: f"SADD key {word(n)}",
    "member of one sorted set": lambda n: f"ZADD key {number(n, 10**6)} member:{n}",
    "member of one sorted set, 12 letters": lambda n: f"ZADD key {number(n, 10**6)} {word(n)}",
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
