#!/usr/bin/env python3
"""Atomic slot migration between two nodes, compared with the better of Valkey and Redis in the same run.

  benches/migration.py PEERS OURS [--scale 4]

All slots but two move back and forth. Each figure is the median of the rounds. CPU time is that of both nodes and their children,
until the source has freed the keys. The stall is the longest wait of a client that writes to a slot that stays on the source.
A ratio above 1 favours Rubellite.
"""

from __future__ import annotations

import binascii
import contextlib
import itertools
import os
import pathlib
import time
from collections.abc import Callable

from rounds import take_turns
from server import Options, Program, Server, keep, longest_wait, parser, start_cluster, until
from table import Measure, Table

KEYS = 500_000
VALUE = b"v" * 100
LAST_SLOT = 16383
# A key in the one slot that stays on each node: 0 and 16383.
STAYING = ("{06S}", "{6ZJ}")
MOVING = "key:0"


def fill(server: Server, count: int) -> int:
    """Stores about `count` keys in the moving slots, and returns how many."""
    request = b"*3\r\n$3\r\nSET\r\n$%%d\r\n%%s\r\n$%d\r\n%s\r\n" % (len(VALUE), VALUE)
    for first in range(0, count, 50_000):
        keys = (b"key:%d" % n for n in range(first, min(count, first + 50_000)))
        moving = (key for key in keys if 0 < binascii.crc_hqx(key, 0) & LAST_SLOT < LAST_SLOT)
        server.send(b"".join(request % (len(key), key) for key in moving))
    return int(server.say("DBSIZE")[1:])


def cpu(server: Server) -> float:
    """Seconds of CPU time, including those of children that have ended."""
    fields = pathlib.Path(f"/proc/{server.process.pid}/stat").read_text().rpartition(")")[2].split()
    return server.cpu() + (int(fields[13]) + int(fields[14])) / os.sysconf("SC_CLK_TCK")


def migrate(source: Server, target: Server, staying: str, keys: int) -> tuple[float, float, float]:
    """Returns keys per second, microseconds of CPU time per key, and the worst stall in ms."""
    target_id = target.say("CLUSTER", "MYID").split()[1]
    before, seconds = cpu(source) + cpu(target), 0.0

    def work() -> None:
        nonlocal seconds
        began = time.perf_counter()
        if source.name == "Redis":
            target.call("CLUSTER", "MIGRATION", "IMPORT", 1, LAST_SLOT - 1)
        else:
            source.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 1, LAST_SLOT - 1, "NODE", target_id)
        until("the source redirects", lambda: source.say("EXISTS", MOVING).startswith(b"-MOVED"))
        seconds = time.perf_counter() - began
        until("the keys are deleted", lambda: int(source.say("DBSIZE")[1:]) <= 1)
        until("the keys are freed", lambda: b"lazyfree_pending_objects:0\r" in source.say("INFO", "memory"))
        time.sleep(0.2)

    stall = longest_wait(source, work, "SET", staying, "v")
    used = cpu(source) + cpu(target) - before
    source.say("DEL", staying)
    if [int(node.say("DBSIZE")[1:]) for node in (source, target)] != [0, keys]:
        raise SystemExit(f"{source.name}: the keys have not all moved")
    return keys / seconds, used / keys * 1e6, stall * 1e3


def migrator(program: Program, stack: contextlib.ExitStack, count: int) -> Callable[[], tuple[float, float, float]]:
    """Starts and fills a cluster. Each call of the result moves the slots in the other direction."""
    first, second = start_cluster(program, stack, [(0, LAST_SLOT - 1), (LAST_SLOT, LAST_SLOT)])
    keys, directions = fill(first, count), itertools.cycle([(first, second, STAYING[0]), (second, first, STAYING[1])])
    return lambda: migrate(*next(directions), keys)


def measure(options: Options) -> Table:
    count = options.scaled(KEYS)
    table = Table("Data", Measure("Keys per second", more_is_better=True), Measure("CPU per key, µs"), Measure("Longest stall, ms"))
    with contextlib.ExitStack() as stack:
        sides = [migrator(program, stack, count) for program in options.all_programs()]
        table.add(f"{count:,} strings of {len(VALUE)} bytes", take_turns(options.rounds, sides))
    return table


if __name__ == "__main__":
    arguments = parser(__doc__).parse_args(namespace=Options())
    keep(arguments, measure(arguments).figures())
