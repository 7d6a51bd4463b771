#!/usr/bin/env python3
"""What active-active replication with one peer costs.

  benches/sites.py PEERS OURS [--rounds 3] [--only reads,writes,memory]

  reads    pipelined GETs at a site with one peer, against a plain server
  writes   pipelined SETs at a site with one peer, against a primary with one replica. The time ends when the peer or the replica
           has every write. Then the lag: how long a write takes to be readable at the peer, under half of the site's write rate
  memory   bytes per settled string, against a plain server

Each figure is the median of the rounds. A run takes about a minute.
"""

from __future__ import annotations

import contextlib
import multiprocessing
import random
import statistics
import tempfile
import time
from collections.abc import Callable, Iterator

from pair import Figures, show
from server import Options, Server, generate, keep, parser, wire

READS = 3_000_000
WRITES = 1_000_000
KEYS = 200_000
VALUE = 16
LOAD = f"-P 16 -c 50 -d {VALUE}"
LAG_SECONDS = 5
# The paced load sends one pipeline in each such interval.
PACE_SECONDS = 0.001
BATCH = 10_000


def scaled(options: Options, amount: int) -> int:
    return max(1000, int(amount * options.scale))


def until(what: str, condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 60
    while not condition():
        if time.monotonic() > deadline:
            raise SystemExit(f"timed out waiting for {what}")
        time.sleep(0.01)


@contextlib.contextmanager
def running(options: Options, extra: str = "") -> Iterator[Server]:
    with tempfile.TemporaryDirectory() as directory:
        server = Server("ours", [options.ours.absolute()], f"{options.ours_args} {extra}", directory)
        try:
            yield server
        finally:
            server.stop()


@contextlib.contextmanager
def two_sites(options: Options, extra: str = "") -> Iterator[tuple[Server, Server]]:
    with running(options, f"--site-name eu {extra}") as eu, running(options, f"--site-name us {extra}") as us:
        eu.say("CONFIG", "SET", "site-peers", f"us=127.0.0.1:{us.port}")
        us.say("CONFIG", "SET", "site-peers", f"eu=127.0.0.1:{eu.port}")
        wait_for_peer(eu)
        wait_for_peer(us)
        yield eu, us


def wait_for_peer(site: Server) -> None:
    if site.say("SITE", "WAIT", 60_000) != b":1\r\n":
        raise SystemExit(f"the peer does not acknowledge: {site.info('site_peer_us')}")


def wait_for_replica(primary: Server) -> None:
    # WAIT covers only the writes of its own connection.
    primary.say("INCR", "marker")
    if primary.say("WAIT", 1, 60_000) != b":1\r\n":
        raise SystemExit("the replica does not acknowledge")


def settle(*sites: Server) -> None:
    until("settled sites", lambda: all(site.info("site_unsettled") == "0" for site in sites))


def set_request(number: int, size: int) -> bytes:
    """A SET of a key as the load generator names it."""
    return wire("SET", b"key:%012d" % number, b"v" * size)


def fill(server: Server, keys: int, size: int) -> None:
    for first in range(0, keys, BATCH):
        server.send(b"".join(set_request(number, size) for number in range(first, min(keys, first + BATCH))))


def reads(options: Options, figures: Figures) -> None:
    count, keys = scaled(options, READS), scaled(options, KEYS)
    with two_sites(options, "--site-settle-time 0") as (eu, us), running(options) as plain:
        fill(eu, keys, VALUE)
        fill(plain, keys, VALUE)
        settle(eu, us)
        load = f"-t get -r {keys} {LOAD}"
        rounds = [[generate(options, server, count, load) for server in (eu, plain)] for _ in range(options.rounds)]
    at_site, at_plain = (statistics.median(column) for column in zip(*rounds, strict=True))
    show(figures, "pipelined get", at_site, at_plain, "op/s", more_is_better=True)


def writes(options: Options, figures: Figures) -> None:
    count, keys = scaled(options, WRITES), scaled(options, KEYS)

    def once(servers: tuple[Server, Server], wait: Callable[[Server], None]) -> tuple[float, float]:
        before = sum(server.cpu() for server in servers)
        seconds = count / generate(options, servers[0], count, f"-t set -r {keys} {LOAD}")
        ended = time.perf_counter()
        wait(servers[0])
        seconds += time.perf_counter() - ended
        return count / seconds, (sum(server.cpu() for server in servers) - before) / count * 1e6

    with two_sites(options) as sites:
        with (
            running(options, "--repl-diskless-sync-delay 0") as primary,
            running(options, f"--replicaof 127.0.0.1 {primary.port}") as replica,
        ):
            until("the replica", lambda: replica.info("master_link_status") == "up")
            rounds = [(*once(sites, wait_for_peer), *once((primary, replica), wait_for_replica)) for _ in range(options.rounds)]
        rate, cpu, plain_rate, plain_cpu = (statistics.median(column) for column in zip(*rounds, strict=True))
        show(figures, "pipelined set", rate, plain_rate, "op/s", more_is_better=True)
        show(figures, "pipelined set cpu of both", cpu, plain_cpu, "us/op")
        lag(options, figures, sites, rate / 2)


def write_paced(site: Server, rate: float, keys: int, seconds: float) -> None:
    """Runs in a process of its own. Prints the rate that it has reached."""
    size = max(1, round(rate * PACE_SECONDS))
    requests = [set_request(number, VALUE) for number in random.sample(range(keys), keys)]
    batches = [b"".join(requests[first : first + size]) for first in range(0, keys - size + 1, size)]
    with site.connect() as line:
        began, sent = time.perf_counter(), 0
        while time.perf_counter() < began + seconds:
            time.sleep(max(0.0, began + sent * size / rate - time.perf_counter()))
            line.sendall(batches[sent % len(batches)])
            sent += 1
            missing = size * len(b"+OK\r\n")
            while missing:
                missing -= len(line.recv(missing))
        print(f"{'load for the lag':26} {sent * size / (time.perf_counter() - began):14,.0f} of {rate:,.0f} op/s", flush=True)


def lag(options: Options, figures: Figures, sites: tuple[Server, Server], rate: float) -> None:
    (eu, us), seconds = sites, max(1.0, LAG_SECONDS * options.scale)
    writer = multiprocessing.get_context("fork").Process(target=write_paced, args=(eu, rate, scaled(options, KEYS), seconds))
    connections = int(eu.info("total_connections_received"))
    writer.start()
    until("the load", lambda: int(eu.info("total_connections_received")) > connections)
    samples: list[float] = []
    with us.connect() as waiter:
        while writer.is_alive():
            waiter.sendall(wire("BLPOP", "probe", 0))
            time.sleep(0.005)
            began = time.perf_counter()
            eu.say("RPUSH", "probe", "x")
            waiter.recv(1 << 10)
            samples.append((time.perf_counter() - began) * 1000)
    samples.sort()
    percentiles = {f"p{percent}": samples[len(samples) * percent // 100] for percent in (50, 90, 99)}
    figures["lag ms"] = percentiles
    print(f"{'lag':26} " + ", ".join(f"{name} {value:.2f} ms" for name, value in percentiles.items()), flush=True)


def memory(options: Options, figures: Figures) -> None:
    keys = scaled(options, KEYS)

    def growth(server: Server, size: int, *sites: Server) -> float:
        before = int(server.info("used_memory"))
        fill(server, keys, size)
        settle(*sites)
        return (int(server.info("used_memory")) - before) / keys

    for size in (VALUE, 200):
        with two_sites(options, "--site-settle-time 0") as sites, running(options) as plain:
            at_site, at_plain = growth(sites[0], size, *sites), growth(plain, size)
        # Unlike the other ratios, this one is a cost.
        show(figures, f"memory, {size}-byte strings", at_site, at_plain, "bytes/key", more_is_better=True)


def main() -> None:
    options = parser(__doc__).parse_args(namespace=Options())
    figures: Figures = {}
    print(f"{'':26} {'site':>14} {'no site':>14} {'':10}  ratio")
    for measure in (reads, writes, memory):
        if not options.only or any(part in measure.__name__ for part in options.only):
            measure(options, figures)
    keep(options, figures)


if __name__ == "__main__":
    main()
