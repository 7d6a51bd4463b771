#!/usr/bin/env python3
"""What busy polling gains and costs: Rubellite against itself with `busy-poll-us 0`.

  benches/polling.py PEERS OURS [--only arrivals,quota] [--rates 1000,50000] [--record]

The first table has GETs that arrive at random times (arrivals.py). A round lasts four times --seconds. The second has
the rate of clients that wait for each reply, also while CPU time is scarce. The row with a quota needs root, to make
a cgroup. A server on one CPU never polls, so nothing else is pinned. A ratio above 1 favours polling.
"""

from __future__ import annotations

import contextlib
import functools
import gc
import os
import pathlib
import random
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator

import arrivals
import report
from latency import CLIENTS, KEYS, LOADS, MOST_DELAY, VALUE
from rounds import percentile, take_turns
from server import Options, Program, Server, keep, load_seconds, on_cpus, parser, positive, wire
from table import AGAINST, CPU, RATE, Measure, Table

RATES = [1000, 10_000, 25_000, 50_000]
SUBJECT = f"{AGAINST} no polling"
POLLED = Measure("Of that polling, µs")
CGROUPS = pathlib.Path("/sys/fs/cgroup")
# Microseconds of CPU time in each period of 100 ms. Fifty clients reach that.
QUOTA = 25_000


class Polling(Options):
    rates: list[int]
    record: bool


@contextlib.contextmanager
def servers(options: Options) -> Iterator[list[Server]]:
    """One that polls, one that does not, and the control."""
    ours = options.our_program()
    without = Program(ours.name, ours.command, f"{ours.settings} --busy-poll-us 0")
    data = b"".join(wire("SET", f"key:{number:012}", VALUE) for number in range(options.scaled(KEYS)))
    with contextlib.ExitStack() as stack:
        sides = [stack.enter_context(program.running()) for program in (ours, without, without)]
        for server in sides:
            server.send(data)
        yield sides


@contextlib.contextmanager
def on_one_cpu(options: Options) -> Iterator[list[Server]]:
    """The clients share it."""
    with on_cpus({min(os.sched_getaffinity(0))}), servers(options) as sides:
        yield sides


@contextlib.contextmanager
def under_quota(options: Options) -> Iterator[list[Server]]:
    """Each server moves into a cgroup of its own after its start, as when a container's limit is lowered."""
    is_version_1 = (CGROUPS / "cpu").is_dir()
    parent, limit = (CGROUPS / "cpu", "cpu.cfs_quota_us") if is_version_1 else (CGROUPS, "cpu.max")
    with contextlib.ExitStack() as cgroups, servers(options) as sides:
        for server in sides:
            cgroup = parent / f"rubellite-bench-{server.process.pid}"
            try:
                cgroup.mkdir()
                cgroups.callback(cgroup.rmdir)
                (cgroup / limit).write_text(str(QUOTA))
                (cgroup / "cgroup.procs").write_text(str(server.process.pid))
            except OSError as error:
                sys.exit(f"cannot set a CPU quota: {error}. Run as root, or choose the other rows with --only")
        yield sides


@contextlib.contextmanager
def beside_neighbour(options: Options) -> Iterator[list[Server]]:
    """Other processes keep all CPUs but one busy."""
    with servers(options) as sides, contextlib.ExitStack() as stack:
        for _ in range(len(os.sched_getaffinity(0)) - 1):
            stack.callback(stack.enter_context(subprocess.Popen([sys.executable, "-c", "while True: pass"])).kill)
        yield sides


# The servers of each row, and its number of clients.
ROWS: dict[str, tuple[Callable[[Options], contextlib.AbstractContextManager[list[Server]]], int]] = {
    "1 client": (servers, 1),
    "50 clients": (servers, 50),
    "1 client, one CPU": (on_one_cpu, 1),
    "50 clients, one CPU": (on_one_cpu, 50),
    "50 clients, CPU quota": (under_quota, 50),
    "1 client, busy neighbour": (beside_neighbour, 1),
    "50 clients, busy neighbour": (beside_neighbour, 50),
}


@contextlib.contextmanager
def cpu_per_request(server: Server, requests: int) -> Iterator[list[float]]:
    """After the block, the list has the microseconds of CPU time, and those of polling."""

    def polled() -> float:
        # The monitor thread updates the field.
        time.sleep(0.05)
        return float(server.info("used_cpu_busy_poll"))

    figures: list[float] = []
    had_polled, cpu = polled(), server.cpu()
    yield figures
    seconds = server.cpu() - cpu, polled() - had_polled
    figures += [it / requests * 1e6 for it in seconds]
    server.check_no_errors()


def at_random(options: Options, server: Server, rate: int, source: random.Random) -> list[float]:
    """The figures of the first table, then the generator's share of the median latency."""
    times = arrivals.poisson(rate, max(1, int(rate * 4 * options.seconds)), source)
    requests = [wire("GET", f"key:{source.randrange(options.scaled(KEYS)):012}") for _ in times]
    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(server.accepted()) for _ in range(CLIENTS)]
        gc.disable()
        stack.callback(gc.enable)
        with cpu_per_request(server, len(times)) as cpu:
            latencies, delays = arrivals.play(connections, requests, times, len(LOADS["GET"][1]))
    share = statistics.median(delays) / statistics.median(latencies)
    return [*cpu, percentile(latencies, 50) * 1e6, percentile(latencies, 99) * 1e6, share]


def in_turn(options: Options, server: Server, clients: int) -> list[float]:
    requests = options.scaled(15_000 if clients == 1 else 40_000)
    with cpu_per_request(server, requests) as cpu:
        seconds = load_seconds(options, server, requests, f"-c {clients} -r {options.scaled(KEYS)} -t get")
    return [requests / seconds, *cpu]


def measure(options: Polling) -> list[Table]:
    tables = []
    if options.wants("arrivals"):
        tables.append(table := Table(f"{SUBJECT}", CPU, POLLED, Measure("p50, µs"), Measure("p99, µs")))
        with servers(options) as sides:
            for rate in options.rates:
                # With one seed, all sides get the same arrivals in a round.
                samples = take_turns(options.rounds, [functools.partial(at_random, options, it, rate, random.Random(1)) for it in sides])
                delay = max(statistics.median(figures[-1] for figures in side) for side in samples)
                table.add(f"{rate:,} per second{' (generator overloaded)' if delay > MOST_DELAY else ''}", samples)
    if names := list(filter(options.wants, ROWS)):
        tables.append(table := Table(f"{SUBJECT}", RATE, CPU, POLLED))
        for name in names:
            start, clients = ROWS[name]
            with start(options) as sides:
                table.add(name, take_turns(options.rounds, [functools.partial(in_turn, options, it, clients) for it in sides]))
    return tables


if __name__ == "__main__":
    own = parser(__doc__)
    own.add_argument("--rates", default=RATES, type=lambda text: [positive(rate) for rate in text.split(",")])
    own.add_argument("--record", action="store_true", help="rewrite its tables on the performance page")
    arguments = own.parse_args(namespace=Polling())
    results = measure(arguments)
    keep(arguments, [table.figures() for table in results])
    if arguments.record:
        report.record(arguments, "polling", results)
