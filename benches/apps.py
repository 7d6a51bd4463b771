#!/usr/bin/env python3
"""The command mixes of typical applications, compared with the better of Valkey and Redis in the same run.

  benches/apps.py PEERS OURS [--only cache,queue] [--depth 1] [--pin] [--scale 1] [--ours-args '--threads 8']

Fifty connections send pipelines of about 32 commands; workloads.py has the mixes. The requests are encoded in advance and the
replies are not parsed, so the generator needs less CPU than the server, except in the row with blocked workers. Memory is
measured after loading. Each cell has Rubellite's median and the peer's, and a ratio above 1 favours Rubellite.
"""

from __future__ import annotations

import contextlib
import dataclasses
import functools
import itertools
import os
import select
import socket
import sys
import time
from collections.abc import Iterator

from rounds import take_turns
from server import Options, Server, all_servers, keep, parser, pinned_servers
from table import CPU, RATE, Measure, Samples, Table
from workloads import CLIENTS, LAST_REPLY, PIPELINE, WORKLOADS, Turn, Workload, load

# The commands that are encoded. A run repeats them.
COMMANDS = 300_000


@dataclasses.dataclass
class Group:
    connections: list[socket.socket]
    # The connections that have not yet received all their replies.
    waiting: int = 0

    def send(self, turn: Turn) -> int:
        for connection, pipeline in zip(self.connections, turn.pipelines, strict=True):
            connection.sendall(pipeline)
        self.waiting = len(self.connections)
        return turn.commands


def run(server: Server, group_size: int, turns: Iterator[Turn], seconds: float) -> tuple[float, float]:
    """Returns the commands per second, and the microseconds of the server's CPU time for each."""
    with contextlib.ExitStack() as stack:
        poll = stack.enter_context(select.epoll())
        connections = (stack.enter_context(server.accepted()) for _ in range(CLIENTS))
        groups = [Group(list(itertools.islice(connections, group_size))) for _ in range(CLIENTS // group_size)]
        clients = {connection.fileno(): (connection, group) for group in groups for connection in group.connections}
        # The last bytes that each connection has received; the final reply may arrive in parts.
        tails = dict.fromkeys(clients, b"")
        for descriptor in clients:
            poll.register(descriptor, select.EPOLLIN)
        buffer, tail = bytearray(1 << 18), len(LAST_REPLY)

        cpu, began = server.cpu(), time.perf_counter()
        commands, active = sum(group.send(next(turns)) for group in groups), len(groups)
        while active:
            events = poll.poll(60) or sys.exit(f"{server.name} has not replied for a minute")
            is_over = time.perf_counter() - began > seconds
            for descriptor, _ in events:
                connection, group = clients[descriptor]
                size = connection.recv_into(buffer) or sys.exit(f"{server.name} has closed a connection")
                tails[descriptor] = (tails[descriptor] + buffer[max(0, size - tail) : size])[-tail:]
                if tails[descriptor] == LAST_REPLY:
                    group.waiting -= 1
                    if not group.waiting and is_over:
                        active -= 1
                    elif not group.waiting:
                        commands += group.send(next(turns))
        return commands / (time.perf_counter() - began), (server.cpu() - cpu) / commands * 1e6


def compare(options: Options, workload: Workload, is_pinned: bool) -> Samples:
    """The rate, the CPU time and the memory of each server."""
    data, turns = workload.data(), workload.turns(options.scaled(COMMANDS))
    other_cpus = len(os.sched_getaffinity(0)) - 1
    with pinned_servers(options, other_cpus) if is_pinned else all_servers(options) as servers:
        for server in servers:
            load(server, data)
        megabytes = [server.resident() / 1e6 for server in servers]
        size, seconds = workload.group_size, options.seconds
        sides = [functools.partial(run, server, size, itertools.cycle(turns), seconds) for server in servers]
        samples = take_turns(options.rounds, sides)
        for server in servers:
            server.check_no_errors()
    return [[[*figures, memory] for figures in side] for side, memory in zip(samples, megabytes, strict=True)]


def measure(options: Options, depth: int = PIPELINE, is_pinned: bool = False) -> Table:
    # Memory does not depend on the pipelines, so only one table has it.
    measures = [RATE, CPU, Measure("Memory, MB")] if depth == PIPELINE and not is_pinned else [RATE, CPU]
    table = Table("Workload", *measures)
    for workload in WORKLOADS:
        # A workload with groups has its own pipelines.
        if options.wants(workload.name) and (depth == PIPELINE or workload.group_size == 1):
            table.add(workload.name, compare(options, workload(options.scale, depth), is_pinned))
    table.add_medians()
    return table


class Apps(Options):
    depth: int
    pin: bool


if __name__ == "__main__":
    own = parser(__doc__)
    own.add_argument("--depth", type=int, default=PIPELINE, help="the least commands in a pipeline; 1 sends one operation at a time")
    own.add_argument("--pin", action="store_true", help="one CPU for the servers, and the others for the generator")
    arguments = own.parse_args(namespace=Apps())
    keep(arguments, measure(arguments, arguments.depth, arguments.pin).figures())
