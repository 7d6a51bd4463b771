#!/usr/bin/env python3
"""Throughput with many clients, memory for each element, and what a save costs, beside a peer's server.

  benches/pair.py PEERS OURS [--only get,set] [--rounds 3] [--scale 1]

A ratio above 1 means that we are better, in every row. Absolute figures hold for one moment on one machine; only ratios
are worth quoting. The load generator shares the processors: where there are few, the rows that tell CPU count.
"""

from __future__ import annotations

import pathlib
import statistics
import subprocess
import threading
import time

from server import Options, Server, both, generate, keep, longest_wait, parser

# A million keys and values of 64 bytes, unless a row says otherwise.
USUAL = "-c 50 -r 1000000 -d 64"
KILOBYTE = "-c 50 -r 300000 -d 1024 -P 16"
THROUGHPUT: dict[str, tuple[int, str]] = {
    "ping": (300_000, f"{USUAL} -t ping_mbulk"),
    "set": (300_000, f"{USUAL} -t set"),
    "get": (300_000, f"{USUAL} -t get"),
    "set-p16": (2_000_000, f"{USUAL} -P 16 -t set"),
    "get-p16": (2_000_000, f"{USUAL} -P 16 -t get"),
    "incr-p16": (2_000_000, f"{USUAL} -P 16 -t incr"),
    "mset-p16": (300_000, f"{USUAL} -P 16 -t mset"),
    "set-1k-p16": (1_000_000, f"{KILOBYTE} -t set"),
    "get-1k-p16": (1_000_000, f"{KILOBYTE} -t get"),
    "lpush-p16": (1_000_000, f"{USUAL} -P 16 -t lpush"),
    "rpop-p16": (1_000_000, f"{USUAL} -P 16 -t rpop"),
    "lrange100": (150_000, f"{USUAL} -t lrange_100"),
    "lrange600": (30_000, f"{USUAL} -t lrange_600"),
    "sadd-p16": (1_000_000, f"{USUAL} -P 16 -t sadd"),
    "hset-p16": (1_000_000, f"{USUAL} -P 16 -t hset"),
    "zadd-p16": (1_000_000, f"{USUAL} -P 16 -t zadd"),
    "zrange-p16": (600_000, f"{USUAL} -P 16 zrange myzset 1000 1009 withscores"),
    "zrank-p16": (600_000, f"{USUAL} -P 16 zrank myzset element:__rand_int__"),
    "xadd-p16": (600_000, f"{USUAL} -P 16 -t xadd"),
    "eval-p16": (400_000, f"{USUAL} -P 16 eval \"return redis.call('get',KEYS[1])\" 1 key:__rand_int__"),
    "c1000-get": (300_000, "-c 1000 -r 1000000 -d 64 -t get"),
}

# `{i}` counts, `{j}` counts tens, `{m}` thousands, `{f}` is the last digit, `{r}` a scattered number above 1000.
MEMORY: dict[str, str] = {
    "string 16 B": "SET k:{i} " + "v" * 16,
    "string 16 B ttl": "SET k:{i} " + "v" * 16 + " EX 100000",
    "string 64 B": "SET k:{i} " + "v" * 64,
    "string 100 B": "SET k:{i} " + "v" * 100,
    "string 300 B": "SET k:{i} " + "v" * 300,
    "hash 10 fields": "HSET h:{j} f{f} value{i}",
    "hash 1000 fields": "HSET h:{m} f{i} value{i}",
    "hash 1000 with times": "HSETEX h:{m} EX {r} FIELDS 1 f{i} value{i}",
    "zset 1 key": "ZADD z {i} member:{i}",
    "set 1 key": "SADD s member:{i}",
    "hash 1 key": "HSET hh field:{i} value:{i}",
    "list 1 key": "RPUSH l value:{i}",
    "int string": "SET k:{i} {i}",
}

Figures = dict[str, dict[str, float]]


def show(figures: Figures, name: str, ours: float, peer: float, unit: str, more_is_better: bool = False) -> None:
    """Prints a row and remembers it."""
    ratio = (ours / peer if more_is_better else peer / ours) if ours and peer else float("nan")
    figures[name] = {"ours": ours, "peer": peer, "ratio": round(ratio, 3)}
    print(f"{name:26} {ours:14,.3f} {peer:14,.3f} {unit:10} {ratio:6.2f}x", flush=True)


def throughput(options: Options, servers: tuple[Server, Server], figures: Figures, name: str) -> None:
    count, arguments = THROUGHPUT[name]
    count = max(1000, int(count * options.scale))

    def once(server: Server) -> tuple[float, float]:
        before = server.cpu()
        rate = generate(options, server, count, arguments)
        return rate, (server.cpu() - before) / count * 1e6

    if "-t get" in arguments:
        for server in servers:
            generate(options, server, count, arguments.replace("-t get", "-t set"))
    rounds = [tuple(once(server) for server in servers) for _ in range(options.rounds)]
    rates, costs = ([statistics.median(one[who][what] for one in rounds) for who in (0, 1)] for what in (0, 1))
    show(figures, name, rates[0], rates[1], "op/s", more_is_better=True)
    show(figures, f"{name} cpu", costs[0], costs[1], "us/op")


def fill(server: Server, template: str, count: int) -> None:
    """Sends as many commands, in pipelines."""
    for start in range(0, count, 10_000):
        numbers = range(start, min(count, start + 10_000))
        lines = (template.format(i=i, j=i // 10, m=i // 1000, f=i % 10, r=1000 + i * 7919 % 100_000) for i in numbers)
        server.send("".join(line + "\r\n" for line in lines).encode())


def memory(options: Options, servers: tuple[Server, Server], figures: Figures, name: str) -> None:
    count = int(1_000_000 * options.scale)
    found = []
    for server in servers:
        server.stop()
        server.start()
        used, resident = int(server.info("used_memory")), server.resident()
        fill(server, MEMORY[name], count)
        # What is freed in the background is gone by then.
        time.sleep(1.5)
        used, resident = int(server.info("used_memory")) - used, server.resident() - resident
        found.append((used / count, resident / count))
    show(figures, f"mem {name}", found[0][0], found[1][0], "B used")
    show(figures, f"mem {name} rss", found[0][1], found[1][1], "B rss")


def save(options: Options, server: Server) -> list[tuple[str, float, str]]:
    """A snapshot while clients write, and a start from it."""
    count = int(1_000_000 * options.scale)
    server.stop()
    server.start()
    fill(server, MEMORY["string 100 B"], 2 * count)
    fill(server, MEMORY["zset 1 key"], count // 2)
    fill(server, MEMORY["hash 10 fields"], count)
    over, base = threading.Event(), server.resident()
    high = [base]

    def write() -> None:
        while not over.is_set():
            generate(options, server, 100_000, "-c 20 -P 8 -r 2000000 set k:__rand_int__ " + "x" * 100)

    def watch() -> None:
        while not over.wait(0.02):
            high[0] = max(high[0], server.resident() + server.copied())

    def snapshot() -> None:
        server.say("BGSAVE")
        while server.info("rdb_bgsave_in_progress") == "1":
            time.sleep(0.05)

    others = [threading.Thread(target=work) for work in (write, watch)]
    for other in others:
        other.start()
    time.sleep(1)
    began = time.perf_counter()
    stall = longest_wait(server, snapshot, "SET", "probe", 1)
    took = time.perf_counter() - began
    over.set()
    for other in others:
        other.join()
    size = pathlib.Path(server.folder, "dump.rdb").stat().st_size
    server.stop()
    return [
        ("bgsave under writes", took, "s"),
        ("worst stall while saving", stall * 1000, "ms"),
        ("extra memory while saving", max(1, high[0] - base) / 2**20, "MiB"),
        ("file", size / 2**20, "MiB"),
        ("restart with load", server.start(), "s"),
    ]


def main() -> None:
    options = parser(__doc__).parse_args(namespace=Options())

    def wanted(name: str) -> bool:
        return not options.only or any(part in name for part in options.only)

    figures: Figures = {}
    print(f"{'':26} {'ours':>14} {options.peer:>14} {'':10}  ratio")
    with both(options) as servers:
        for name in filter(wanted, THROUGHPUT):
            throughput(options, servers, figures, name)
        for name in MEMORY:
            if wanted(f"mem {name}"):
                memory(options, servers, figures, name)
        if wanted("durability"):
            for ours, peer in zip(save(options, servers[0]), save(options, servers[1]), strict=True):
                show(figures, ours[0], ours[1], peer[1], ours[2])
    keep(options, figures)


if __name__ == "__main__":
    try:
        main()
    except subprocess.CalledProcessError as why:
        raise SystemExit(f"the load generator failed: {why}") from why
