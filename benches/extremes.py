#!/usr/bin/env python3
"""Uses that are extreme in one respect, and the tools, beside a peer's.

  benches/extremes.py PEERS OURS [--only reader,tools]

Above 1 we are better. Our tools stand beside OURS, under their names of Redis; each works on its own server.
"""

from __future__ import annotations

import contextlib
import pathlib
import re
import resource
import socket
import statistics
import subprocess
import time
from collections.abc import Callable

from pair import Figures, show
from server import Options, Server, both, generate, keep, longest_wait, parser, wire

# What was measured, by its name and unit.
Seen = dict[tuple[str, str], float]
MIB = 2**20
CROWD = 9_990  # `maxclients` is 10,000.


def cost(server: Server, batch: bytes, count: int) -> float:
    """Microseconds of the processor for one of so many."""
    before = server.cpu()
    if (first := server.send(batch)).startswith(b"-"):
        raise SystemExit(f"{server.name}: {first.decode(errors='replace')}")
    return (server.cpu() - before) / count * 1e6


def peak(server: Server) -> float:
    """The most MiB that it has had, without the pages of its program, which the system may take back at any time."""
    status = pathlib.Path(f"/proc/{server.process.pid}/status").read_text()
    most, program = map(int, re.findall(r"(?:VmHWM|RssFile):\s+(\d+)", status))
    return (most - program) / 1024


def replies(_: Options, server: Server) -> Seen:
    server.send(wire("SET", "k", b"x" * MIB))
    server.send(wire("GET", "k") * 600)
    return {("600 GETs of 1 MB: peak", "MiB"): peak(server)}


def reader(_: Options, server: Server) -> Seen:
    """It asks for 10,000 values of 100 KB, and reads 1 KB a second."""
    server.send(wire("SET", "k", b"x" * 100_000))
    with server.connect() as line:
        line.sendall(wire("GET", "k") * 10_000)
        for _second in range(3):
            line.recv(1000)
            time.sleep(1)
        return {("slow reader: peak", "MiB"): peak(server)}


def sizes(_: Options, server: Server) -> Seen:
    keys = [b"%01000d" % i for i in range(20_000)]
    transaction = wire("MULTI") + b"".join(wire("INCR", f"n:{i}") for i in range(1000)) + wire("EXEC")
    return {
        ("SET, key of 1 KB", "us/op"): cost(server, b"".join(wire("SET", key, "v") for key in keys), len(keys)),
        ("GET, key of 1 KB", "us/op"): cost(server, b"".join(wire("GET", key) for key in keys), len(keys)),
        ("EXEC of 1,000", "us/op"): cost(server, transaction * 100, 100),
        ("SET of 8 MB", "us/op"): cost(server, wire("SET", "k", b"x" * 8 * MIB) * 10, 10),
        ("GET of 8 MB", "us/op"): cost(server, wire("GET", "k") * 20, 20),
    }


def subscribers(_: Options, server: Server) -> Seen:
    def hear(lines: list[socket.socket]) -> None:
        for line in lines:
            line.recv(1000)

    with contextlib.ExitStack() as stack:
        lines: list[socket.socket] = []
        empty = server.resident()
        # In portions that the queue of a listener has room for.
        while len(lines) < CROWD:
            lines += [stack.enter_context(server.connect()) for _ in range(90)]
            for line in lines[-90:]:
                line.sendall(wire("SUBSCRIBE", "c"))
            hear(lines[-90:])
        before = server.cpu()
        for _message in range(5):
            server.say("PUBLISH", "c", "v" * 64)
            hear(lines)
        return {
            (f"PUBLISH to {CROWD:,}", "ms/op"): (server.cpu() - before) / 5 * 1e3,
            ("a subscriber", "B rss"): (server.resident() - empty) / CROWD,
        }


def connections(options: Options, server: Server) -> Seen:
    """Each sends one GET at a time."""
    count, before = int(400_000 * options.scale), server.cpu()
    generate(options, server, count, f"-c {CROWD} -t get")
    return {(f"GET by {CROWD:,}", "us/op"): (server.cpu() - before) / count * 1e6}


def giant(options: Options, server: Server) -> Seen:
    """One hash of ten million fields."""
    count, empty = int(10_000_000 * options.scale), server.resident()

    def load(times: int, command: str) -> tuple[float, float]:
        before = server.cpu()
        waited = longest_wait(server, lambda: generate(options, server, times, f"-c 8 -P 64 -r {count} {command}"), "PING")
        return (server.cpu() - before) / times * 1e6, waited * 1e3

    filling, waited = load(count, "--sequential HSET big f:__rand_int__ v")
    return {
        ("giant hash: HSET", "us/op"): filling,
        ("giant hash: longest wait", "ms"): waited,
        ("giant hash: a field", "B rss"): (server.resident() - empty) / count,
        ("giant hash: HGET", "us/op"): load(count // 10, "HGET big f:__rand_int__")[0],
        ("giant hash: wait in DEL", "ms"): longest_wait(server, lambda: server.drop("DEL", "big"), "PING") * 1e3,
    }


def expiry(options: Options, server: Server) -> Seen:
    """A million keys have the same time."""
    count = int(1_000_000 * options.scale)
    due = time.time() + 0.5 + count * 4e-6
    generate(options, server, count, f"-c 4 -P 100 -r {count} --sequential SET k:__rand_int__ v PXAT {int(due * 1e3)}")
    time.sleep(max(0.0, due - time.time()))

    def work() -> None:
        while server.say("DBSIZE") != b":0\r\n":
            time.sleep(0.02)

    before = server.cpu()
    waited = longest_wait(server, work, "GET", "other")
    return {
        ("expiry: until all are gone", "s"): time.time() - due,
        ("expiry: processor", "s"): server.cpu() - before,
        ("expiry: longest wait", "ms"): waited * 1e3,
    }


def tools(options: Options, server: Server) -> Seen:
    """On a million keys of 1 KB."""
    family = options.ours.absolute().parent / "redis" if server.name == "ours" else options.peers / f"bin/{options.peer}"
    dump, commands = (pathlib.Path(server.folder) / name for name in ("copy.rdb", "commands"))
    with commands.open("wb") as file:
        pattern = wire("SET", "k:0000000", b"v" * 1000).replace(b"0000000", b"%07d")
        file.writelines(pattern % i for i in range(int(1_000_000 * options.scale)))
    server.say("CONFIG", "SET", "rdbcompression", "no", "repl-diskless-sync-delay", "0")

    def seconds(tool: str, *words: object) -> float:
        with commands.open("rb") as file:
            began = time.perf_counter()
            subprocess.run([f"{family}-{tool}", *map(str, words)], stdin=file, capture_output=True, check=True)
            return time.perf_counter() - began

    return {
        ("cli --pipe", "s"): seconds("cli", "-p", server.port, "--pipe"),
        ("cli --bigkeys", "s"): seconds("cli", "-p", server.port, "--bigkeys"),
        ("cli --rdb", "s"): seconds("cli", "-p", server.port, "--rdb", dump),
        ("check-rdb", "s"): seconds("check-rdb", dump),
    }


USES: list[Callable[[Options, Server], Seen]] = [replies, reader, sizes, subscribers, connections, giant, expiry, tools]


def main() -> None:
    options = parser(__doc__).parse_args(namespace=Options())
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    figures: Figures = {}
    print(f"{'':26} {'ours':>14} {options.peer:>14}")
    for use in USES:
        if options.only and use.__name__ not in options.only:
            continue
        rounds = []
        for _ in range(options.rounds):
            with both(options) as servers:
                rounds.append([use(options, server) for server in servers])
        for name, unit in rounds[0][0]:
            ours, peer = (statistics.median(one[who][name, unit] for one in rounds) for who in (0, 1))
            show(figures, name, ours, peer, unit)
    keep(options, figures)


if __name__ == "__main__":
    main()
