#!/usr/bin/env python3
"""The time per write of each serial stage: the journal, the AOF's writer and a replica's link.

  benches/serial.py PEERS OURS [--long-rounds 3]

All writes pass through these stages one after the other, so the inverse of the longest time estimates the most writes per second
on any number of cores. The writes are SET with 64 bytes, in pipelines of 16 (512 for the AOF). It needs cargo, and two idle CPUs.
"""

from __future__ import annotations

import os
import pathlib
import statistics
import subprocess
from collections.abc import Callable

from server import ALWAYS, Options, Server, generate, keep, parser, until

REQUESTS = 1_000_000
PIPELINE = 16
LOAD = f"-t set -r 100000 -d 64 -c 50 -P {PIPELINE}"


def thread_seconds(server: Server, name: str) -> float:
    tasks = pathlib.Path(f"/proc/{server.process.pid}/task").iterdir()
    named = (task for task in tasks if (task / "comm").read_text().strip() == name)
    return sum(int((task / "schedstat").read_text().split()[0]) for task in named) / 1e9


def journal(_: Options) -> float:
    command = ["cargo", "run", "--quiet", "--release", "-p", "journal", "--example", "append", str(PIPELINE)]
    root = pathlib.Path(__file__).parent.parent
    return float(subprocess.run(command, cwd=root, stdout=subprocess.PIPE, text=True, check=True).stdout) / 1000


def aof_writer(options: Options) -> float:
    """Under `always` one thread does all the writing. Deep pipelines give it the large batches that it would have at its limit."""
    with options.our_program().running(ALWAYS) as server:
        count, before = options.scaled(REQUESTS), thread_seconds(server, "aof-flush")
        generate(options, server, count, f"{LOAD} -P 512")
        return (thread_seconds(server, "aof-flush") - before) / count * 1e6


def replica_link(options: Options) -> float:
    """A replica that catches up. The link also applies a share of the writes, which more cores would take over."""
    program = options.our_program()
    with (
        program.running("--repl-diskless-sync-delay 0") as primary,
        program.running(f"--replicaof 127.0.0.1 {primary.port}") as replica,
    ):
        until("the replica has synced", lambda: replica.info("master_link_status") == "up")
        replica.call("CLIENT", "PAUSE", 600_000, "WRITE")
        count, before = options.scaled(REQUESTS), [thread_seconds(replica, name) for name in ("link", "parallel")]
        generate(options, primary, count, LOAD)
        end = int(primary.info("master_repl_offset"))
        replica.call("CLIENT", "UNPAUSE")
        until("the replica has caught up", lambda: int(replica.info("slave_repl_offset")) >= end)
        link, others = (thread_seconds(replica, name) - start for name, start in zip(("link", "parallel"), before, strict=True))
        return (link - others / max(1, len(os.sched_getaffinity(0)) - 1)) / count * 1e6


STAGES: dict[str, Callable[[Options], float]] = {"journal": journal, "AOF writer": aof_writer, "replica's link": replica_link}

if __name__ == "__main__":
    arguments = parser(__doc__).parse_args(namespace=Options())
    times = {}
    for stage in filter(arguments.wants, STAGES):
        times[stage] = statistics.median(STAGES[stage](arguments) for _ in range(arguments.long_rounds))
        print(f"{stage:<16}{times[stage]:6.3f} µs per write, at most {1 / times[stage]:4.1f} million per second", flush=True)
    keep(arguments, times)
