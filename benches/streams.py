#!/usr/bin/env python3
"""A long stream beside a peer's server: its memory, what commands cost as it grows, and who waits when it goes.

  benches/streams.py PEERS OURS [--scale 0.1]

Ten million entries of three fields, unless `--scale` says otherwise. Above 1 we are better. What single commands cost on
short streams stands among the rows of shapes.py.
"""

from __future__ import annotations

import statistics
import time

from pair import Figures, show
from server import Options, Server, Word, both, keep, longest_wait, parser, wire

ENTRIES = 10_000_000
BATCH = 10_000
# The server counts on from 1-0.
ADDITIONS = b"".join(
    wire("XADD", "S", "1-*", "sensor", f"room-{i % 500}", "value", i * 7919 % 100_000, "state", "ok") for i in range(BATCH)
)


def cost(server: Server, batch: bytes) -> float:
    """Microseconds of the processor for one of the commands of a batch."""
    before = server.cpu()
    if (first := server.send(batch)).startswith(b"-"):
        raise SystemExit(f"{server.name}: {first.decode(errors='replace')}")
    return (server.cpu() - before) / BATCH * 1e6


def grow(servers: tuple[Server, Server], figures: Figures, length: int) -> None:
    """Lets both streams grow to a length, in turns, and reads at scattered places."""
    ranges = b"".join(wire("XRANGE", "S", f"1-{i * 7_368_787 % length}", "+", "COUNT", 10) for i in range(BATCH))
    batches = (length - int(servers[0].say("XLEN", "S")[1:])) // BATCH
    for name, batch, times in (("xadd", ADDITIONS, batches), ("xrange 10", ranges, 5)):
        rounds = [[cost(server, batch) for server in servers] for _ in range(times)]
        ours, peer = (statistics.median(one[who] for one in rounds) for who in (0, 1))
        show(figures, f"{name} at {length:,}", ours, peer, "us/op")


def stall(server: Server, *words: Word) -> tuple[float, float]:
    """Milliseconds for which a command has the stream, and the longest wait of another client until the memory is free."""

    def work() -> None:
        server.say(*words)
        while server.info("lazyfree_pending_objects") != "0":
            time.sleep(0.01)

    server.say("CONFIG", "RESETSTAT")
    waited = longest_wait(server, work, "XLEN", "S")
    told = dict(part.split("=") for part in server.info(f"cmdstat_{words[0]!s}").split(","))
    return int(told["usec"]) / 1e3, waited * 1e3


def main() -> None:
    options = parser(__doc__).parse_args(namespace=Options())
    figures: Figures = {}
    length = max(1, int(ENTRIES * options.scale) // (10 * BATCH)) * 10 * BATCH
    with both(options) as servers:
        empty = [server.resident() for server in servers]
        grow(servers, figures, length // 10)
        grow(servers, figures, length)
        ours, peer = ((server.resident() - before) / length for server, before in zip(servers, empty, strict=True))
        show(figures, "an entry", ours, peer, "B rss")
        ends: dict[str, tuple[Word, ...]] = {"xtrim to half": ("xtrim", "S", "MAXLEN", length // 2), "del": ("del", "S")}
        for name, words in ends.items():
            mine, theirs = (stall(server, *words) for server in servers)
            show(figures, name, mine[0], theirs[0], "ms")
            show(figures, f"{name}: longest wait", mine[1], theirs[1], "ms")
    keep(options, figures)


if __name__ == "__main__":
    main()
