#!/usr/bin/env python3
"""The gain and the cost of `value-compression`, on public JSON and HTML.

  benches/compression.py PEERS OURS [--only json] [--scale 1] [--record]

The JSON values are the Debian project's package records, from `apt-cache dumpavail`. The HTML is the Rust project's
documentation, from `rustup component add rust-docs`. Each row stores up to 50 MB.

The first table has the growth of resident memory beside the better of Valkey and Redis: once compression has settled, and
right after the reads. The second has the CPU time of those reads beside Rubellite without compression, including background
work. Fifty clients send one GET at a time, with Zipf's distribution. A ratio above 1 favours compression.
"""

from __future__ import annotations

import contextlib
import functools
import itertools
import json
import pathlib
import random
import shutil
import sys
import time
from collections.abc import Callable, Iterable, Iterator

import apps
import report
from rounds import take_turns
from server import MARK, Options, Server, all_servers, keep, parser, until, wire
from table import AGAINST, CPU, Measure, Table
from workloads import Turn, load

BYTES, READS = 50_000_000, 500_000
# The exponent that YCSB uses.
ZIPF = 0.99
# Memory has settled when no value was compressed or moved for this long, and it has not fallen by a hundredth.
QUIET_SECONDS = 4
# Most pages of `core` describe one CPU instruction each, and would compress unusually well.
MANUALS = ["std", "book", "reference", "error_codes", "src"]


@functools.cache
def packages() -> list[dict[str, str]]:
    text = report.output("apt-cache", "dumpavail") if shutil.which("apt-cache") else ""
    paragraphs = text.replace("\n ", " ").split("\n\n")
    records = [dict(line.split(": ", 1) for line in it.splitlines() if ": " in line) for it in paragraphs]
    # Neighbours in the list are much alike.
    random.Random(1).shuffle(records)
    return records if len(records) > 10_000 else sys.exit("the package lists are missing: run `apt-get update` on Debian")


def documents(records: int) -> Iterator[bytes]:
    return (json.dumps(packages()[first : first + records]).encode() for first in range(0, len(packages()), records))


def pages() -> Iterator[bytes]:
    """Without redirections, and without the pages that are too long to be compressed."""
    root = pathlib.Path(report.output("rustc", "--print", "sysroot"), "share/doc/rust/html")
    files = sorted(it for name in MANUALS for it in (root / name).rglob("*.html") if 1000 < it.stat().st_size < 65_000)
    random.Random(1).shuffle(files)
    return map(pathlib.Path.read_bytes, files) if files else sys.exit("run `rustup component add rust-docs`")


def fragments(size: int) -> Iterator[bytes]:
    return (page[first : first + size] for page in pages() for first in range(0, len(page), size))


ROWS: dict[str, Callable[[], Iterable[bytes]]] = {
    "JSON records": lambda: documents(1),
    "JSON lists": lambda: documents(4),
    "HTML fragments": lambda: fragments(4000),
    "HTML pages": pages,
}


def first_bytes(values: Iterable[bytes], total: int) -> Iterator[bytes]:
    for value in values:
        yield value
        if (total := total - len(value)) <= 0:
            return


def settle(server: Server, values: int) -> None:
    until("most values are compressed", lambda: int(server.info("compressed_values")) > 0.9 * values, 0.1)
    lowest, work, since = server.resident(), [""], time.monotonic()
    while time.monotonic() - since < QUIET_SECONDS:
        time.sleep(0.2)
        before, work = work, [server.info(field) for field in ("compressed_values", "active_defrag_hits")]
        if work != before or server.resident() < lowest * 0.99:
            lowest, since = server.resident(), time.monotonic()


def read_rounds(server: Server, turns: list[Turn], seconds: float) -> Iterator[list[float]]:
    """The CPU time per read of each round, counted from the end of the previous one: reads can leave work behind."""
    requests, cpu, commands = itertools.cycle(turns), server.cpu(), 0
    while True:
        apps.run(server, 1, requests, seconds)
        before, cpu, commands = (cpu, commands), server.cpu(), int(server.info("keyspace_hits"))
        yield [(cpu - before[0]) / (commands - before[1]) * 1e6]


def measure(options: Options) -> list[Table]:
    memory, times = Table("Values, mean size", Measure("Resident MB, idle"), Measure("After the reads")), {}
    for name in filter(options.wants, ROWS):
        values = list(first_bytes(ROWS[name](), options.scaled(BYTES)))
        # A reply that ends with the mark needs no second request to show its end.
        data = [b"".join(wire("SET", f"page:{n}", value + MARK) for n, value in enumerate(values))]
        reads = [Turn([wire("GET", f"page:{n}")], 1) for n in range(len(values))]
        turns = random.Random(1).choices(reads, [(1 + n) ** -ZIPF for n in range(len(reads))], k=READS)
        with all_servers(options) as servers, contextlib.ExitStack() as stack:
            ours, plain = servers[0], [stack.enter_context(options.our_program().running()) for _ in range(2)]
            empty = [server.resident() for server in servers]
            ours.call("CONFIG", "SET", "value-compression", "yes")
            for server in servers + plain:
                load(server, data)
                server.check_no_errors()
            settle(ours, len(values))
            idle = [server.resident() for server in servers]
            row = f"{name}, {sum(map(len, values)) / len(values) / 1000:.1f} kB"
            times[row] = take_turns(options.rounds, [read_rounds(it, turns, options.seconds).__next__ for it in (ours, *plain)])
            sizes = zip(empty, idle, (server.resident() for server in servers), strict=True)
            memory.add(row, [[[(size - before) / 1e6 for size in later]] for before, *later in sizes])
    cpu = Table(f"{AGAINST} no compression", CPU)
    for row, samples in times.items():
        cpu.add(row, samples)
    return [memory, cpu]


class Compression(Options):
    record: bool


if __name__ == "__main__":
    own = parser(__doc__)
    own.add_argument("--record", action="store_true", help="rewrite its tables on the performance page")
    own.set_defaults(seconds=0.15)
    arguments = own.parse_args(namespace=Compression())
    results = measure(arguments)
    keep(arguments, [table.figures() for table in results])
    if arguments.record:
        report.record(arguments, "compression", results)
