#!/usr/bin/env python3
"""Filling, reading, saving and restarting a large keyspace, compared with the better of Valkey and Redis in the same run.

  benches/growth.py PEERS OURS [--scale 2] [--long-rounds 3]

Five million keys with values of 64 bytes, unless --scale changes that, in a new server each round. A stall is the
longest wait of a client that sends a request every millisecond. Eight clients keep writing during the snapshot. A ratio
above 1 favours Rubellite.
"""

from __future__ import annotations

import concurrent.futures
import functools
import threading
import time

from rounds import take_turns
from server import Options, Program, Server, generate, keep, longest_wait, parser, until
from table import Measure, Table

KEYS = 5_000_000
CLIENTS = "-c 8 -P 64"
SET = f"SET key:__rand_int__ {'v' * 64}"


def snapshot(options: Options, server: Server, keys: int) -> dict[str, float]:
    """Saves under a constant load of writes."""
    is_over, before = threading.Event(), server.resident()
    peak, seconds = before, 0.0

    def write() -> None:
        while not is_over.is_set():
            generate(options, server, 200_000, f"{CLIENTS} -r {keys} {SET}")

    def is_saved() -> bool:
        nonlocal peak
        time.sleep(0.05)
        peak = max(peak, server.resident() + server.copied())
        return server.info("rdb_bgsave_in_progress") == "0"

    def save() -> None:
        nonlocal seconds
        began = time.perf_counter()
        server.call("BGSAVE")
        until("the snapshot is saved", is_saved)
        seconds = time.perf_counter() - began

    with concurrent.futures.ThreadPoolExecutor() as pool:
        writer = pool.submit(write)
        try:
            stall = longest_wait(server, save, "SET", "key:000000000000", "v")
        finally:
            is_over.set()
        writer.result()
    return {
        "snapshot under writes: seconds": seconds,
        "snapshot under writes: longest stall, ms": stall * 1e3,
        "snapshot under writes: extra memory, MB": (peak - before) / 1e6,
    }


def figures(options: Options, program: Program, keys: int) -> dict[str, float]:
    with program.running() as server:
        cpu = server.cpu()
        stall = longest_wait(server, lambda: generate(options, server, keys, f"{CLIENTS} -r {keys} --sequential {SET}"), "PING")
        found = {"filling: CPU per key, µs": (server.cpu() - cpu) / keys * 1e6, "filling: longest stall, ms": stall * 1e3}
        cpu, reads = server.cpu(), keys // 5
        generate(options, server, reads, f"{CLIENTS} -r {keys} GET key:__rand_int__")
        found["random GET: CPU per command, µs"] = (server.cpu() - cpu) / reads * 1e6
        found |= snapshot(options, server, keys)
        stored = server.call("DBSIZE")
        server.stop()
        found["restart from the snapshot: seconds"] = server.start()
        if server.call("DBSIZE") != stored:
            raise SystemExit(f"{server.name} has restarted without its keys")
        return found


def measure(options: Options) -> Table:
    keys = options.scaled(KEYS)
    table = Table(f"{keys:,} keys", Measure("Result"))
    sides = [functools.partial(figures, options, program, keys) for program in options.all_programs()]
    samples = take_turns(options.long_rounds, sides, warm_up=False)
    for name in samples[0][0]:
        table.add(name, [[[found[name]] for found in side] for side in samples])
    return table


if __name__ == "__main__":
    arguments = parser(__doc__).parse_args(namespace=Options())
    keep(arguments, measure(arguments).figures())
