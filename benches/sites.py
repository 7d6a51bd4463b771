#!/usr/bin/env python3
"""What active-active replication costs: a site with one peer, compared with a Rubellite primary that has one replica.

  benches/sites.py PEERS OURS [--only set,get,lag]

Fifty clients send pipelines of 16 to one server, on 200,000 keys with values of 16 bytes. The time ends when the other server
has all writes, and the CPU time is that of both servers. The lag is the time until a write wakes a client that is blocked at the
other server. Each cell has the site's median and the primary's, and a ratio above 1 favours the site.
"""

from __future__ import annotations

import concurrent.futures
import contextlib
import dataclasses
import functools
import time
from collections.abc import Iterator

from rounds import percentile, take_turns
from server import Options, Program, Server, generate, keep, load_seconds, parser, until, wire
from table import AGAINST, CPU, RATE, Measure, Table

REQUESTS = 150_000
KEYS = 200_000
LAG_RATE = 50_000
SUBJECT = f"{AGAINST} a Rubellite primary with a replica"


@dataclasses.dataclass
class Pair:
    """The server that gets the requests, and the one that receives its writes."""

    source: Server
    target: Server
    # The command that waits until the target has the source's writes.
    wait: tuple[str, ...]

    def sync(self) -> None:
        # WAIT covers only the writes of its own connection.
        self.source.call("INCR", "marker")
        if self.source.call(*self.wait) != b":1\r\n":
            raise SystemExit(f"{' '.join(self.wait)} has timed out")

    def cpu(self) -> float:
        return self.source.cpu() + self.target.cpu()


@contextlib.contextmanager
def two_sites(program: Program) -> Iterator[Pair]:
    with program.running("--site-name eu") as eu, program.running("--site-name us") as us:
        eu.call("CONFIG", "SET", "site-peers", f"us=127.0.0.1:{us.port}")
        us.call("CONFIG", "SET", "site-peers", f"eu=127.0.0.1:{eu.port}")
        until("the sites accept writes", lambda: all(site.say("INCR", "marker").startswith(b":") for site in (eu, us)))
        yield Pair(eu, us, ("SITE", "WAIT", "60000"))


@contextlib.contextmanager
def primary_and_replica(program: Program) -> Iterator[Pair]:
    with (
        program.running("--repl-diskless-sync-delay 0") as primary,
        program.running(f"--replicaof 127.0.0.1 {primary.port}") as replica,
    ):
        until("the replica has synced", lambda: replica.info("master_link_status") == "up")
        yield Pair(primary, replica, ("WAIT", "1", "60000"))


@contextlib.contextmanager
def filled_pairs(options: Options) -> Iterator[list[Pair]]:
    """The sites, the primary with its replica, and another such pair as the control."""
    with contextlib.ExitStack() as stack:
        kinds = (two_sites, primary_and_replica, primary_and_replica)
        pairs = [stack.enter_context(start(options.our_program())) for start in kinds]
        for pair in pairs:
            generate(options, pair.source, options.scaled(KEYS), f"--sequential {load(options, 'SET')}")
            pair.sync()
        yield pairs


def load(options: Options, command: str) -> str:
    return f"-t {command} -r {options.scaled(KEYS)} -P 16 -c 50 -d 16"


def throughput(options: Options, pair: Pair, command: str) -> list[float]:
    count, cpu = options.scaled(REQUESTS), pair.cpu()
    seconds = load_seconds(options, pair.source, count, load(options, command))
    ended = time.perf_counter()
    pair.sync()
    return [count / (seconds + time.perf_counter() - ended), (pair.cpu() - cpu) / count * 1e6]


def lag(options: Options, pair: Pair) -> list[float]:
    samples: list[float] = []
    with concurrent.futures.ThreadPoolExecutor() as pool, pair.target.connect() as waiter:
        count = int(LAG_RATE * 4 * options.seconds)
        writer = pool.submit(generate, options, pair.source, count, f"--rps {LAG_RATE} {load(options, 'SET')}")
        while not (samples and writer.done()):
            # A replica allows XREAD, unlike BLPOP.
            waiter.sendall(wire("XREAD", "BLOCK", 0, "STREAMS", "probe", "$"))
            until("the reader is blocked", lambda: pair.target.info("blocked_clients") == "1")
            began = time.perf_counter()
            pair.source.call("XADD", "probe", "*", "field", "value")
            waiter.recv(1 << 10)
            samples.append((time.perf_counter() - began) * 1e3)
            time.sleep(0.002)
        writer.result()
    return [percentile(samples, percent) for percent in (50, 99)]


def measure(options: Options) -> Table:
    table = Table(SUBJECT, RATE, CPU)
    with filled_pairs(options) as pairs:
        for command in filter(options.wants, ("SET", "GET")):
            sides = [functools.partial(throughput, options, pair, command) for pair in pairs]
            table.add(f"pipelined {command}", take_turns(options.rounds, sides))
    return table


def measure_lag(options: Options) -> Table:
    table = Table(SUBJECT, Measure("Median lag, ms"), Measure("p99 lag, ms"))
    with filled_pairs(options) as pairs:
        sides = [functools.partial(lag, options, pair) for pair in pairs]
        table.add(f"SET, {LAG_RATE:,} per second", take_turns(options.rounds, sides))
    return table


if __name__ == "__main__":
    arguments = parser(__doc__).parse_args(namespace=Options())
    keep(arguments, measure(arguments).figures() | (measure_lag(arguments).figures() if arguments.wants("lag") else {}))
