#!/usr/bin/env python3
"""Throughput by thread count, beside Valkey and Redis with as many I/O threads.

  benches/scaling.py PEERS OURS [--threads 1,8,16] [--only aof,replica] [--generator-cpus 24]

The servers get half of the CPUs. Each other CPU runs a load generator, and replicas run there too. By default the thread
count doubles until it reaches the servers' CPUs. The figures are median commands per second; with a replica, those of the
slower of the two servers. A ratio above 1 favours Rubellite. The last column names the servers whose figure shows a limit
of the machine rather than their own:

  generator   the load generators were hardly ever idle. Raise --generator-cpus
  CPUs        the server had fewer CPUs than threads, or waited for them, as under a quota or beside other programs
"""

from __future__ import annotations

import contextlib
import dataclasses
import math
import os
import pathlib
import statistics
import time
from collections.abc import Callable, Iterator, Sequence

from rounds import compare, take_turns
from server import AOF, Options, Program, generate, keep, on_cpus, parser, positive, under_load, until
from settings import GET, KEY, SET
from table import ratio_cell, rounded

KEYS = 1_000_000
CLIENTS_PER_THREAD = 16
MIN_CLIENTS = 50
# The shares of time from which a figure counts as limited.
GENERATOR_BUSY = 0.9
SERVER_WAITING = 0.1


class ScalingOptions(Options):
    threads: list[int] | None
    generator_cpus: int | None


@dataclasses.dataclass(frozen=True)
class Workload:
    load: str
    settings: str = ""
    has_replica: bool = False


WORKLOADS = {
    "GET": Workload(GET),
    "GET, pipelines of 16": Workload(f"-P 16 {GET}"),
    "SET, pipelines of 16": Workload(f"-P 16 {SET}"),
    "GET of one key": Workload(f"GET key:{0:012}"),
    "MGET of 30 keys": Workload("MGET" + f" {KEY}" * 30),
    "MGET of 100 keys": Workload("MGET" + f" {KEY}" * 100),
    "SET with an AOF": Workload(SET, AOF),
    "SET with an AOF, pipelines of 16": Workload(f"-P 16 {SET}", AOF),
    "SET with a replica": Workload(SET, has_replica=True),
    "SET with a replica, pipelines of 16": Workload(f"-P 16 {SET}", has_replica=True),
}


@dataclasses.dataclass(frozen=True)
class Cpus:
    server: set[int]
    generator: set[int]


@dataclasses.dataclass(frozen=True)
class Sample:
    rate: float
    # The share of the round in which the generators ran or waited for a CPU.
    generator_busy: float
    # The share of the server's runnable time in which it waited for a CPU.
    server_waiting: float


def cpus_by_core() -> list[int]:
    """The usable CPUs, ordered so that splitting the list keeps sockets and hyperthreads together."""

    def place(cpu: int) -> list[int]:
        topology = pathlib.Path(f"/sys/devices/system/cpu/cpu{cpu}/topology")
        return [int(path.read_text()) for path in (topology / "physical_package_id", topology / "core_id") if path.exists()]

    return sorted(sorted(os.sched_getaffinity(0)), key=place)


def thread_counts(cpus: int) -> list[int]:
    """The powers of two below `cpus`, and then that number."""
    return [1 << power for power in range((cpus - 1).bit_length())] + [cpus]


def scheduled(pids: Sequence[int]) -> tuple[float, float]:
    """The seconds for which the threads of these processes have run, and have waited for a CPU."""
    ran = waited = 0
    for pid in pids:
        for task in pathlib.Path(f"/proc/{pid}/task").iterdir():
            # The thread may have ended.
            with contextlib.suppress(OSError):
                fields = (task / "schedstat").read_text().split()
                ran, waited = ran + int(fields[0]), waited + int(fields[1])
    return ran / 1e9, waited / 1e9


def limits(samples: dict[str, list[Sample]], threads: int, cpus: int) -> dict[str, list[str]]:
    """Each limit of the machine that was reached in most rounds, with the servers that reached it."""
    found: dict[str, list[str]] = {}
    for name, rounds in samples.items():
        if statistics.median(it.generator_busy for it in rounds) >= GENERATOR_BUSY:
            found.setdefault("generator", []).append(name)
        if threads > cpus or statistics.median(it.server_waiting for it in rounds) >= SERVER_WAITING:
            found.setdefault("CPUs", []).append(name)
    return found


@contextlib.contextmanager
def prepared(options: Options, workload: Workload, program: Program, threads: int, cpus: Cpus) -> Iterator[Callable[[], Sample]]:
    """Starts and fills the servers, and yields a function that runs a round."""
    settings = f"--io-threads {threads} --repl-diskless-sync-delay 0 --client-output-buffer-limit 'replica 0 0 0'"
    keys, generators = options.scaled(KEYS), len(cpus.generator)
    clients = math.ceil(max(MIN_CLIENTS, CLIENTS_PER_THREAD * threads) / generators)
    with contextlib.ExitStack() as stack:
        with on_cpus(cpus.server):
            primary = stack.enter_context(program.running(f"{settings} {workload.settings}"))
        servers = [primary]
        if workload.has_replica:
            servers.append(stack.enter_context(program.running(f"{settings} --replicaof 127.0.0.1 {primary.port}")))
            until("the replica is online", lambda: servers[1].info("master_link_status") == "up")

        def settle() -> None:
            until("the clients have left", lambda: primary.info("connected_clients") == "1")
            end = int(primary.info("master_repl_offset"))
            until("the replica catches up", lambda: all(int(it.info("slave_repl_offset")) >= end for it in servers[1:]))
            primary.check_no_errors()

        def run() -> Sample:
            with contextlib.ExitStack() as load:
                arguments = f"-c {clients} -r {keys} {workload.load}"
                pids = [load.enter_context(under_load(options, primary, f"--seed {n + 1} {arguments}")) for n in range(generators)]
                until("all clients have connected", lambda: int(primary.info("connected_clients")) > clients * generators)
                # Servers activate their threads as the load rises.
                time.sleep(options.seconds / 4)

                def counters() -> list[float]:
                    commands = [server.commands() for server in servers]
                    return [time.perf_counter(), sum(scheduled(pids)), *scheduled([primary.process.pid]), *commands]

                before = counters()
                time.sleep(options.seconds)
                seconds, busy, ran, waited, *commands = (new - old for new, old in zip(counters(), before, strict=True))
            settle()
            return Sample(min(commands) / seconds, busy / generators / seconds, waited / (ran + waited))

        generate(options, primary, keys, f"-P 100 -r {keys} --sequential {SET}")
        settle()
        yield run


def measure(options: ScalingOptions, name: str, cpus: Cpus) -> dict[int, object]:
    """Prints the table of one workload, and returns its figures by thread count."""
    programs = options.all_programs()
    names = [program.name for program in programs[:-1]]
    print(f"\n| {name}: threads | {' | '.join(names)} | Ratio | Limited by |\n|{'--:|' * (len(names) + 2)}---|", flush=True)
    figures: dict[int, object] = {}
    for threads in options.threads or thread_counts(len(cpus.server)):
        with contextlib.ExitStack() as stack:
            runs = [stack.enter_context(prepared(options, WORKLOADS[name], it, threads, cpus)) for it in programs]
            sides = take_turns(options.rounds, runs)
        result = compare([[it.rate for it in side] for side in sides], more_is_better=True)
        samples = dict(zip(names, sides[:-1], strict=True))
        rates = {server: statistics.median(it.rate for it in rounds) for server, rounds in samples.items()}
        reached = limits(samples, threads, len(cpus.server))
        remark = "; ".join(f"{limit} ({', '.join(servers)})" for limit, servers in reached.items())
        print(f"| {threads} | {' | '.join(map(rounded, rates.values()))} | {ratio_cell(result, False)} | {remark} |", flush=True)
        figures[threads] = {"rates": rates, "ratio": result.ratio, "noise": result.noise, "limits": reached}
    return figures


def main() -> None:
    flags = parser(__doc__)
    flags.add_argument("--threads", type=lambda text: list(map(positive, text.split(","))), help="thread counts, such as 1,8,16")
    flags.add_argument("--generator-cpus", type=positive, help="by default half of the CPUs")
    flags.set_defaults(rounds=5, seconds=1.0)
    options, usable = flags.parse_args(namespace=ScalingOptions()), cpus_by_core()
    split = len(usable) - (options.generator_cpus or math.ceil(len(usable) / 2))
    if split < 1:
        flags.error(f"the servers and the generators each need a CPU of their own, and {len(usable)} can be used")
    if not (names := list(filter(options.wants, WORKLOADS))):
        flags.error(f"--only matches none of: {'; '.join(WORKLOADS)}")
    if not pathlib.Path("/proc/self/schedstat").exists():
        flags.error("this benchmark needs a kernel with /proc/PID/schedstat")
    cpus = Cpus(set(usable[:split]), set(usable[split:]))
    print(f"Commands per second. CPUs: {len(cpus.server)} for the servers, {len(cpus.generator)} for the load generators.")
    if split == 1:
        print("One CPU cannot show how a server scales.")
    with on_cpus(cpus.generator):
        keep(options, {name: measure(options, name, cpus) for name in names})


if __name__ == "__main__":
    main()
