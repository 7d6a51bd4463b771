#!/usr/bin/env python3
"""How long a failover takes, compared with the better of Valkey and Redis in the same run.

  benches/failover.py PEERS OURS [--only sentinel,cluster] [--long-rounds 3]

The time runs from the fault to the first write that the replica accepts. A Sentinel group has a primary, a replica and three
Sentinels of the same program; a cluster has three primaries, and a replica of the one that fails. Both have a failure timeout of
five seconds. The deployments are idle, so all rounds run at once. The figures are medians. They have no ratio, because the
peers always wait for the timeout.
"""

from __future__ import annotations

import concurrent.futures
import contextlib
import dataclasses
import pathlib
import signal
import tempfile
import time
from collections.abc import Callable

from server import THREE_SHARDS, Options, Program, Server, keep, parser, start_cluster, until
from table import Measure, Table

TIMEOUT_MS = 5000
SYNC = "--repl-diskless-sync-delay 0"
# A key in slot 0.
KEY = "{06S}"
# Sentinels poll INFO every ten seconds, and only then know all that they would know in a group that has run for a while.
SETTLE_SECONDS = 11

# Starts a deployment that ends with the stack, and returns a primary and its replica.
Deployment = Callable[[Program, contextlib.ExitStack], tuple[Server, Server]]


def is_synced(replica: Server) -> bool:
    return replica.info("master_link_status") == "up"


def sentinel_group(program: Program, stack: contextlib.ExitStack) -> tuple[Server, Server]:
    primary = stack.enter_context(program.running(SYNC))
    replica = stack.enter_context(program.running(f"--replicaof 127.0.0.1 {primary.port}"))
    until("the replica has synced", lambda: is_synced(replica))
    sentinels = []
    for _ in range(3):
        file = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()), "sentinel.conf")
        file.write_text(f"sentinel monitor main 127.0.0.1 {primary.port} 2\nsentinel down-after-milliseconds main {TIMEOUT_MS}\n")
        sentinel = dataclasses.replace(program, command=[*program.command, file, "--sentinel"], settings="")
        sentinels.append(stack.enter_context(sentinel.running()))
    until("the Sentinels know the group", lambda: all("slaves=1,sentinels=3" in one.info("master0") for one in sentinels))
    return primary, replica


def cluster(program: Program, stack: contextlib.ExitStack) -> tuple[Server, Server]:
    primary, *_, replica = nodes = start_cluster(program, stack, THREE_SHARDS, 1, f"--cluster-node-timeout {TIMEOUT_MS} {SYNC}")
    replica.call("CLUSTER", "REPLICATE", primary.call("CLUSTER", "MYID").split()[-1])
    until("the replica has synced", lambda: is_synced(replica))
    until("all nodes know the replica", lambda: all(b"slave" in node.say("CLUSTER", "NODES") for node in nodes))
    return primary, replica


ROWS: dict[str, tuple[Deployment, signal.Signals]] = {
    "Sentinel, the primary is killed": (sentinel_group, signal.SIGKILL),
    "Sentinel, the primary hangs": (sentinel_group, signal.SIGSTOP),
    "cluster, the primary is killed": (cluster, signal.SIGKILL),
}


def fail(primary: Server, replica: Server, fault: signal.Signals) -> float:
    began = time.perf_counter()
    primary.process.send_signal(fault)

    def accepts_writes() -> bool:
        # A promotion closes the connections of clients.
        with contextlib.suppress(OSError):
            if reply := replica.say("SET", KEY, "after"):
                return reply == b"+OK\r\n"
        replica.line = replica.connect()
        return False

    until("the replica is promoted", accepts_writes)
    return time.perf_counter() - began


def measure(options: Options) -> Table:
    table = Table("Fault", Measure("Seconds without writes"))
    names, programs = list(filter(options.wants, ROWS)), options.all_programs()
    runs = [(name, program) for name in names for program in programs for _ in range(options.long_rounds)]
    with contextlib.ExitStack() as stack, concurrent.futures.ThreadPoolExecutor(max(1, len(runs))) as pool:
        stacks = [stack.enter_context(contextlib.ExitStack()) for _ in runs]
        pairs = list(pool.map(lambda run, own: ROWS[run[0]][0](run[1], own), runs, stacks))
        for primary, _ in pairs:
            primary.call("SET", KEY, "before")
        time.sleep(SETTLE_SECONDS)
        seconds = list(pool.map(lambda run, pair: fail(pair[0], pair[1], ROWS[run[0]][1]), runs, pairs))
    # They are in the order of `runs`. The control equals the first peer, so a lookup by program would mix the two.
    results = iter(seconds)
    for name in names:
        table.add(name, [[[next(results)] for _ in range(options.long_rounds)] for _ in programs], is_timer=True)
    return table


if __name__ == "__main__":
    arguments = parser(__doc__).parse_args(namespace=Options())
    keep(arguments, measure(arguments).figures())
