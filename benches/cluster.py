#!/usr/bin/env python3
"""The throughput of three shards and the latency during resharding, compared with the better of Valkey and Redis in the same run.

  benches/cluster.py PEERS OURS [--only set,get,reshard] [--scale 1]

Throughput: 50 clients of `valkey-benchmark --cluster`, and the CPU time of all three primaries. In cluster mode the generator
notices its end only every 250 ms, so the rate comes from the servers' command counters instead of its report.

Resharding: each server's own `--cluster reshard`, which must be beside it, moves 1,000 slots of a million keys back and forth.
Meanwhile one client reads and writes random keys, and its latency includes redirections. A ratio above 1 favours Rubellite.
"""

from __future__ import annotations

import binascii
import concurrent.futures
import contextlib
import functools
import itertools
import random
import subprocess
import sys
import time
from collections.abc import Callable

from rounds import percentile, take_turns
from server import THREE_SHARDS, Options, Program, Server, generate, keep, parser, start_cluster, under_load, until, wire
from table import CPU, RATE, Measure, Table

KEYS = 1_000_000
VALUE = b"v" * 64
MOVED_SLOTS = 1000
# The generator adds the hash tag of a random slot. With more keys, the SET before the rounds would leave most GETs a miss.
KEYS_PER_SLOT = 4
GENERATOR = f"--cluster -c 50 -r {KEYS_PER_SLOT} -d {len(VALUE)}"
FILL_REQUESTS = 1_000_000
LOADS = {"GET": "-t get -P 16", "SET": "-t set -P 16", "GET, no pipeline": "-t get", "SET, no pipeline": "-t set"}


def throughput(options: Options, nodes: list[Server], load: str) -> tuple[float, float]:
    def counters() -> tuple[int, float, float]:
        return sum(node.commands() for node in nodes), sum(node.cpu() for node in nodes), time.perf_counter()

    with under_load(options, nodes[0], f"{GENERATOR} {load}"):
        before = counters()
        time.sleep(options.seconds)
        commands, cpu, seconds = (end - start for start, end in zip(before, counters(), strict=True))
    return commands / seconds, cpu / commands * 1e6


def measure(options: Options) -> Table:
    table = Table("Three shards", RATE, CPU)
    with contextlib.ExitStack() as stack:
        clusters = [start_cluster(program, stack, THREE_SHARDS) for program in options.all_programs()]
        for nodes in clusters:
            generate(options, nodes[0], options.scaled(FILL_REQUESTS), f"{GENERATOR} {LOADS['SET']}")
        for name in filter(options.wants, LOADS):
            sides = [functools.partial(throughput, options, nodes, LOADS[name]) for nodes in clusters]
            samples = take_turns(options.rounds, sides)
            for nodes in clusters:
                for node in nodes:
                    node.check_no_errors()
            table.add(name, samples)
    return table


def slot(key: bytes) -> int:
    return binascii.crc_hqx(key, 0) % 16384


class Client:
    """Follows redirections, and remembers the owner of each slot."""

    def __init__(self, nodes: list[Server]) -> None:
        self.nodes = {node.port: node for node in nodes}
        self.owners = [node for node, (first, last) in zip(nodes, THREE_SHARDS, strict=True) for _ in range(first, last + 1)]

    def latency(self, command: str, key: bytes, *arguments: bytes) -> float:
        began, node = time.perf_counter(), self.owners[slot(key)]
        while (reply := node.say(command, key, *arguments)).startswith((b"-MOVED", b"-ASK")):
            node = self.nodes[int(reply.rpartition(b":")[2])]
            if reply.startswith(b"-ASK"):
                node.call("ASKING")
            else:
                self.owners[slot(key)] = node
        if reply != b"+OK\r\n" and VALUE not in reply:
            sys.exit(f"{node.name}: {command} {key!r} during resharding: {reply!r}")
        return time.perf_counter() - began


def reshard(program: Program, client: Client, source: Server, target: Server, keys: list[bytes], slots: int) -> list[float]:
    """Returns the keys moved per second, and the client's median, 99th percentile and longest latency in ms."""
    ids = [node.call("CLUSTER", "MYID").split()[1].decode() for node in (source, target)]
    command = [str(program.cli()), "--cluster", "reshard", f"127.0.0.1:{source.port}"]
    command += ["--cluster-from", ids[0], "--cluster-to", ids[1], "--cluster-slots", str(slots), "--cluster-yes"]
    until("the nodes agree", lambda: len({node.say("CLUSTER", "SLOTS") for node in client.nodes.values()}) == 1)
    before, began, latencies = int(target.call("DBSIZE")[1:]), time.perf_counter(), list[float]()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        manager = pool.submit(subprocess.run, command, capture_output=True, text=True)
        while not (latencies and manager.done()):
            latencies += [client.latency("GET", random.choice(keys)), client.latency("SET", random.choice(keys), VALUE)]
            time.sleep(0.001)
    seconds, ended = time.perf_counter() - began, manager.result()
    if ended.returncode:
        sys.exit(f"{program.name}: resharding failed:\n{ended.stdout[-500:]}{ended.stderr}")
    shares = (percentile(latencies, percent) * 1e3 for percent in (50, 99, 100))
    return [(int(target.call("DBSIZE")[1:]) - before) / seconds, *shares]


def resharder(
    program: Program, stack: contextlib.ExitStack, keys: list[bytes], slots: int
) -> Callable[[], list[float]]:
    """Starts and fills a cluster. Each call of the result moves the slots in the other direction."""
    nodes = start_cluster(program, stack, THREE_SHARDS)
    client, directions = Client(nodes), itertools.cycle([(nodes[0], nodes[1]), (nodes[1], nodes[0])])
    for node in nodes:
        node.send(b"".join(wire("SET", key, VALUE) for key in keys if client.owners[slot(key)] is node))
    return lambda: reshard(program, client, *next(directions), keys, slots)


def measure_resharding(options: Options) -> Table:
    latencies = (Measure(f"{name}, ms") for name in ("p50", "p99", "Longest wait"))
    table = Table("Resharding", Measure("Keys per second", more_is_better=True), *latencies)
    if options.wants("reshard"):
        keys = [b"key:%d" % n for n in range(options.scaled(KEYS))]
        slots = max(10, int(MOVED_SLOTS * min(options.scale, 1)))
        with contextlib.ExitStack() as stack:
            sides = [resharder(program, stack, keys, slots) for program in options.all_programs()]
            samples = take_turns(options.long_rounds, sides, warm_up=False)
        table.add(f"{slots:,} slots of a cluster with {len(keys):,} keys", samples)
    return table


if __name__ == "__main__":
    arguments = parser(__doc__).parse_args(namespace=Options())
    keep(arguments, measure(arguments).figures() | measure_resharding(arguments).figures())
