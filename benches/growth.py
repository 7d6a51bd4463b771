#!/usr/bin/env python3
"""How cost grows with the data, beside a peer's server: the same work at several sizes.

  benches/growth.py PEERS OURS [--millions 1,10,30]

For each size, on one server after the other: keys with values of 64 bytes are written in order, while a client of its own
sends PING a thousand times a second (its longest wait is the worst pause); then random GETs and SETs, a save under writes, a
restart, a hash and a sorted set of a tenth as many members, and their removal.
"""

from __future__ import annotations

import functools
import pathlib
import statistics
import tempfile
import time
from collections.abc import Callable

from server import Options, Server, generate, keep, longest_wait, parser

LOAD = "-c 8 -P 64"


class Growth(Options):
    """Its own options."""

    millions: str


def measure(options: Options, program: pathlib.Path, name: str, extra: str, keys: int) -> dict[str, float]:
    """All figures of one server at one size."""
    found: dict[str, float] = {}
    with tempfile.TemporaryDirectory() as folder:
        server = Server(name, [program], extra, folder)
        empty = server.resident()

        def load(count: int, arguments: str, space: int = keys) -> None:
            generate(options, server, count, f"{LOAD} -r {space} {arguments}")

        def timed(what: str, count: int, work: Callable[[], None]) -> None:
            before = server.cpu()
            pause = longest_wait(server, work, "PING")
            found[f"{what}: us of CPU"] = (server.cpu() - before) / count * 1e6
            found[f"{what}: worst pause ms"] = pause * 1e3

        def save() -> None:
            began = time.perf_counter()
            server.say("BGSAVE")
            while server.info("rdb_bgsave_in_progress") == "1":
                load(50_000, f"SET key:__rand_int__ {'x' * 64}")
            found["saving under writes: s"] = time.perf_counter() - began

        timed("filling", keys, lambda: load(keys, f"--sequential SET key:__rand_int__ {'v' * 64}"))
        found["bytes per key"] = (server.resident() - empty) / keys
        timed("random GET", 10**6, lambda: load(10**6, "GET key:__rand_int__"))
        timed("random SET", 10**6, lambda: load(10**6, f"SET key:__rand_int__ {'w' * 64}"))
        found["saving: worst pause ms"] = longest_wait(server, save, "PING") * 1e3
        server.stop()
        found["restart: s"] = server.start()
        flush = longest_wait(server, lambda: server.drop("FLUSHALL", "ASYNC"), "PING")
        found["flushing: worst pause ms"] = flush * 1e3
        members = keys // 10
        for kind, command in ("hash", "HSET big f:__rand_int__ v"), ("sorted set", "ZADD big __rand_int__ m:__rand_int__"):
            write = functools.partial(load, members, f"--sequential {command}", members)
            timed(f"{kind} of a tenth", members, write)
            found[f"{kind}: deleting: worst pause ms"] = longest_wait(server, lambda: server.drop("DEL", "big"), "PING") * 1e3
        server.stop()
    return found


def medians(rounds: list[dict[str, float]]) -> dict[str, float]:
    return {name: statistics.median(one[name] for one in rounds) for name in rounds[0]}


def main() -> None:
    own = parser(__doc__)
    own.add_argument("--millions", default="1,10,30")
    options = own.parse_args(namespace=Growth())
    peer = options.peers.resolve() / f"bin/{options.peer}-server"
    figures: dict[str, dict[str, dict[str, float]]] = {}
    for millions in options.millions.split(","):
        keys = int(float(millions) * 1e6)
        sides = (options.ours.absolute(), "ours", options.ours_args), (peer, options.peer, options.peer_args)
        rounds = [[measure(options, *side, keys) for side in sides] for _ in range(options.rounds)]
        ours, theirs = (medians([one[who] for one in rounds]) for who in (0, 1))
        figures[millions] = {"ours": ours, options.peer: theirs}
        print(f"\n{millions + ' million keys':42}{'ours':>10}{options.peer:>10}{'ratio':>8}")
        for name, value in ours.items():
            ratio = theirs[name] / value if value else 0.0
            print(f"{name:42}{value:10.2f}{theirs[name]:10.2f}{ratio:7.2f}x", flush=True)
    keep(options, figures)


if __name__ == "__main__":
    main()
