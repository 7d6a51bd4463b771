#!/usr/bin/env python3
"""Scripts: the processor time of each, beside a peer's server, and the memory of those that are cached.

  benches/scripts.py PEERS OURS [--only get,limiter]

A ratio above 1 means that we are better. The load comes in pipelines, first from one connection to a server with one
thread, then from two, with keys of their own, to one with two ("2"). What counts is the time that the server's busiest
thread has on a processor for a call: it sets the limit, and others who want a processor do not change it much.

The last row is ours alone: the waits of other clients beside a script of ten seconds, and beside another busy program.
"""

from __future__ import annotations

import copy
import pathlib
import statistics
import subprocess
import sys
import threading
import time

from server import Options, Server, both, keep, parser, wire

LIMITER = """local n = redis.call('INCR', KEYS[1])
if n == 1 then redis.call('EXPIRE', KEYS[1], ARGV[1]) end
redis.call('SET', KEYS[1] .. ':last', ARGV[2])
return {n, redis.call('TTL', KEYS[1])}"""
JSON = """local v = cjson.decode(ARGV[1]) v.count = v.count + 1 return #cjson.encode(v)"""
SORT = """local t, x = {}, 42
for i = 1, 10000 do x = (x * 16807) % 2147483647 t[i] = x end
table.sort(t) return t[1]"""
LONG = """local over = os.clock() + ARGV[1]
while os.clock() < over do for i = 1, 1e4 do end redis.call('INCR', KEYS[1]) end"""
DOCUMENT = '{"count":1,"items":[' + ",".join(f'{{"id":{i},"name":"item {i}","price":{i}.25}}' for i in range(45)) + "]}"

# Text, keys and arguments with `{i}` for the number of the call, and how often.
SCRIPTS: dict[str, tuple[str, tuple[str, ...], int]] = {
    "get": ("return redis.call('GET', KEYS[1])", ("1", "key:{i}"), 200_000),
    "set": ("return redis.call('SET', KEYS[1], ARGV[1])", ("1", "key:{i}", "some value"), 200_000),
    "undeclared": ("return redis.call('INCR', 'n:' .. ARGV[1])", ("0", "{i}"), 200_000),
    "limiter": (LIMITER, ("1", "user:{i}", "60", "1700000000"), 100_000),
    "fifty": ("for i = 1, 50 do redis.call('INCRBY', KEYS[1], i) end", ("1", "n:{i}"), 10_000),
    "json": (JSON, ("0", DOCUMENT), 10_000),
    "sort": (SORT, ("0",), 200),
}


def times(server: Server) -> dict[str, int]:
    """Nanoseconds on a processor, by thread."""
    tasks = pathlib.Path(f"/proc/{server.process.pid}/task").glob("*/schedstat")
    return {task.parent.name: int(task.read_text().split()[0]) for task in tasks}


def cost(lines: list[Server], name: str, scale: float) -> float:
    """Microseconds of the busiest thread for a call. Each of the lines, all to one server, sends its share."""
    text, arguments, count = SCRIPTS[name]
    count = max(20, int(count * scale / len(lines)))
    sha = lines[0].say("SCRIPT", "LOAD", text).split(b"\r\n")[1]
    batches = []
    for first in range(0, len(lines) * 10_000, 10_000):
        numbers = [str(first + i % 10_000) for i in range(count)]
        calls = [wire("EVALSHA", sha, *(word.replace("{i}", number) for word in arguments)) for number in numbers]
        lines[0].send(b"".join(calls[:20]))
        batches.append(b"".join(calls))
    senders = [threading.Thread(target=line.send, args=(batch,)) for line, batch in zip(lines, batches, strict=True)]
    before = times(lines[0])
    for sender in senders:
        sender.start()
    for sender in senders:
        sender.join()
    after = times(lines[0])
    return max(after[thread] - before.get(thread, 0) for thread in after) / (count * len(lines)) / 1e3


def connect(server: Server, count: int) -> list[Server]:
    """So many lines to one server, each to a thread of its own if there are so many."""
    others = [copy.copy(server) for _ in range(count - 1)]
    for other in others:
        other.line = server.connect()
    return [server, *others]


def cached(server: Server, count: int) -> float:
    """Bytes for each cached script. The peers' interpreter has an allocator of its own."""

    def used() -> int:
        return int(server.info("used_memory")) + int(server.info("used_memory_vm_eval"))

    before = used()
    for start in range(0, count, 1000):
        texts = (
            f"local key = KEYS[1] if redis.call('GET', key) == '{i}' then return redis.call('DEL', key) end return {i}"
            for i in range(start, start + 1000)
        )
        server.send(b"".join(wire("SCRIPT", "LOAD", text) for text in texts))
    time.sleep(0.5)
    return (used() - before) / count


def p99(server: Server, seconds: float) -> float:
    """Milliseconds within which 99 of 100 requests of four clients are answered, who ask in turns."""
    lines, waits, end = connect(server, 5)[1:], [], time.perf_counter() + seconds
    while (began := time.perf_counter()) < end:
        if (reply := lines[len(waits) % 4].say("SET", f"other:{len(waits)}", 1)) != b"+OK\r\n":
            sys.exit(f"{server.name}: {reply.decode(errors='replace')}")
        waits.append(time.perf_counter() - began)
        time.sleep(0.001)
    return statistics.quantiles(waits, n=100)[-1] * 1e3


def beside(server: Server, seconds: float) -> tuple[float, float]:
    """That beside a script that runs all the time on a key of its own, and beside a program that keeps one core busy."""
    with subprocess.Popen([sys.executable, "-c", "while True: pass"]) as busy:
        try:
            usual = p99(server, seconds)
        finally:
            busy.kill()
    server.line.sendall(wire("EVAL", LONG, 1, "own", str(seconds)))
    meanwhile = p99(server, seconds)
    server.line.recv(100)
    return meanwhile, usual


def main() -> None:
    options = parser(__doc__).parse_args(namespace=Options())
    figures: dict[str, dict[str, float]] = {}

    def show(name: str, ours: float, peer: float, unit: str) -> None:
        figures[name] = {"ours": ours, "peer": peer, "ratio": round(peer / ours, 3)}
        print(f"{name:12} {ours:12,.2f} {peer:12,.2f} {unit:6} {peer / ours:6.2f}x", flush=True)

    extra = options.ours_args
    for threads in (1, 2):
        options.ours_args = f"--threads {threads} {extra}"
        with both(options) as servers:
            lines = [connect(server, threads) for server in servers]
            for name in SCRIPTS:
                if options.only and not any(part in name for part in options.only):
                    continue
                rounds = [[cost(each, name, options.scale) for each in lines] for _ in range(options.rounds)]
                ours, peer = (statistics.median(one[who] for one in rounds) for who in (0, 1))
                show(name if threads == 1 else f"{name} 2", ours, peer, "us")
            if not options.only and threads == 1:
                ours, peer = (cached(server, 10_000) for server in servers)
                show("cached", ours, peer, "B")
            if threads == 2 and (not options.only or "beside" in options.only):
                show("p99 beside", *beside(servers[0], 10), "ms")
    keep(options, figures)


if __name__ == "__main__":
    main()
