#!/usr/bin/env python3
"""Throughput and CPU of single commands under various settings, compared with the better of Valkey and Redis in the same run.

  benches/settings.py PEERS OURS [--only aof,replica] [--scale 4] [--ours-args '--threads 8']

Every row starts new servers, and 50 clients load them in turns. The figures are medians, and a ratio above 1 favours
Rubellite. CPU is that of the primary, and the time ends when the replicas have caught up. The rows that send several commands
count each of them.
"""

from __future__ import annotations

import contextlib
import dataclasses
import resource
import shlex
import subprocess
import time
from collections.abc import Callable, Iterator

from rounds import take_turns
from server import (
    ALWAYS,
    AOF,
    CLUSTER,
    ROOT,
    Options,
    Program,
    Server,
    free_port,
    generate,
    keep,
    load_seconds,
    own_all_slots,
    parser,
    until,
)
from table import CPU, RATE, Table

KEY = "key:__rand_int__"
GET = f"GET {KEY}"
SET = f"SET {KEY} {'v' * 64}"
HSET = "HSET hash field:__rand_int__ value"
SET_AND_WAIT = f"-- {SET} ; WAIT 1 0"
LIBRARY = "#!lua name=counters\nredis.register_function('count', function(keys) return redis.call('INCR', keys[1]) end)"
CERTIFICATES = shlex.quote(str(ROOT / "crates/server/tls/certificates"))
TLS_SERVER = (
    f"--tls-ca-cert-file {CERTIFICATES}/authority.crt --tls-cert-file {CERTIFICATES}/server.crt "
    f"--tls-key-file {CERTIFICATES}/server.key"
)
TLS_CLIENT = f"--tls --cacert {CERTIFICATES}/authority.crt --cert {CERTIFICATES}/client.crt --key {CERTIFICATES}/client.key"


def add_user(server: Server) -> None:
    server.call("ACL", "SETUSER", "app", "on", ">bench", "~cache:*", "~key:*", "+@read", "+@write", "+config|get")


def load_library(server: Server) -> None:
    server.call("FUNCTION", "LOAD", LIBRARY)


def start_roster(server: Server) -> None:
    """Without Sentinels or a cluster, `durability replicated` has to be started by hand."""
    server.call("DURABILITY", "FORCE")
    until("the replica is a member", lambda: server.info("durability_copies") == "2")


@dataclasses.dataclass(frozen=True)
class Row:
    """One workload with the settings of its servers."""

    load: str = SET
    settings: str = ""
    requests: int = 150_000
    # Repetitions of `load` that a client sends at once.
    pipeline: int = 16
    clients: int = 50
    keys: int = 100_000
    # The command that stores the keys first.
    fill: str = ""
    replicas: int = 0
    idle_clients: int = 0
    set_up: Callable[[Server], None] | None = None
    tls: bool = False
    # Rubellite runs with `durability replicated`, and the other server gets a WAIT after each pipeline instead.
    durable: bool = False


def unpipelined(row: Row) -> Row:
    return dataclasses.replace(row, requests=15_000, pipeline=1)


ROWS = {
    "GET": Row(GET, fill=SET),
    "SET": Row(),
    "GET, no pipeline": unpipelined(Row(GET, fill=SET)),
    "SET, no pipeline": unpipelined(Row()),
    "GET, no pipeline, 1,000 clients": Row(GET, requests=60_000, pipeline=1, clients=1000, fill=SET),
    "SET of 1 MB, no pipeline": Row("-t set -d 1000000", requests=1000, pipeline=1, keys=100),
    "MGET of 10 keys": Row("MGET" + f" {KEY}" * 10, requests=40_000, fill=SET),
    "HGET in one large hash": Row("HGET hash field:__rand_int__", fill=HSET, keys=300_000),
    "INCR of one key": Row("INCR hits"),
    "SCAN": Row("SCAN 0 COUNT 10", requests=60_000, fill=SET),
    "PUBLISH": Row("PUBLISH news:__rand_int__ hello"),
    "transaction with WATCH": Row(f"-- WATCH {KEY} ; MULTI ; INCR {KEY} ; EXEC"),
    "function": Row(f"FCALL count 1 {KEY}", requests=60_000, set_up=load_library),
    "script with an undeclared key": Row(f"EVAL \"return redis.call('INCR', ARGV[1])\" 0 {KEY}", requests=60_000),
    "AOF everysec": Row(settings=AOF),
    "AOF everysec, no pipeline": unpipelined(Row(settings=AOF)),
    "AOF always": Row(settings=ALWAYS, requests=60_000),
    "AOF always, no pipeline": Row(settings=ALWAYS, requests=8000, pipeline=1),
    "one replica": Row(replicas=1),
    "one replica, no pipeline": unpipelined(Row(replicas=1)),
    "two replicas and AOF": Row(settings=AOF, requests=75_000, replicas=2),
    "durability replicated": Row(requests=75_000, durable=True, replicas=1),
    "durability replicated, no pipeline": Row(requests=8000, pipeline=1, durable=True, replicas=1),
    "SET and WAIT, 5,000 idle clients": unpipelined(Row(SET_AND_WAIT, replicas=1, idle_clients=5000)),
    "eviction, LRU": Row(settings="--maxmemory 12mb --maxmemory-policy allkeys-lru", keys=10_000_000),
    # Keys that expire after a round are not counted, so the round is several times as long as their TTL.
    "expiring keys": Row(f"{SET} PX 100", requests=300_000, keys=10_000_000),
    "keyspace notifications": Row(settings="--notify-keyspace-events KEA"),
    "cluster mode": Row(settings=CLUSTER, set_up=own_all_slots),
    "GET as an ACL user": Row(f"--user app -a bench {GET}", fill=SET, set_up=add_user),
    # A round includes the handshakes.
    "GET over TLS": Row(GET, requests=300_000, fill=SET, tls=True),
}


def idle_clients(server: Server, count: int) -> subprocess.Popen[bytes]:
    """A process that holds the connections until its input ends. Those of all servers could exceed our file limit."""
    with contextlib.ExitStack() as stack:
        descriptors = [stack.enter_context(server.accepted()).fileno() for _ in range(count)]
        return subprocess.Popen(["cat"], stdin=subprocess.PIPE, pass_fds=descriptors)


@contextlib.contextmanager
def prepared(options: Options, row: Row, program: Program, is_ours: bool) -> Iterator[Callable[[], tuple[float, float]]]:
    """Starts the servers, and yields a function that runs a round: it returns commands per second, and CPU microseconds for each."""
    settings = f"--repl-diskless-sync-delay 0 {row.settings} {'--durability replicated' if row.durable and is_ours else ''}"
    keys = min(row.keys, options.scaled(row.keys))
    flags = f"-c {row.clients} -r {keys}"
    if row.tls:
        port = free_port()
        settings, flags = f"{settings} --tls-port {port} {TLS_SERVER}", f"{flags} -p {port} {TLS_CLIENT}"
    with contextlib.ExitStack() as stack:
        primary = stack.enter_context(program.running(settings))
        follow = f"{settings} --replicaof 127.0.0.1 {primary.port}"
        replicas = [stack.enter_context(program.running(follow)) for _ in range(row.replicas)]
        if row.durable and is_ours:
            start_roster(primary)
        if row.set_up:
            row.set_up(primary)
        until("the replicas are online", lambda: all(one.info("master_link_status") == "up" for one in replicas))
        if replicas:
            # After a diskless sync, Valkey sends nothing until the replica's first acknowledgement, up to a second later.
            primary.call("SET", "first", "write")
            until("the replicas receive writes", lambda: all(one.say("EXISTS", "first") == b":1\r\n" for one in replicas))
        if row.idle_clients:
            stack.enter_context(idle_clients(primary, row.idle_clients))
        if row.fill:
            generate(options, primary, keys, f"-P 100 -r {keys} --sequential {row.fill}")

        commands = options.scaled(row.requests)
        load, pipeline, requests = row.load, row.pipeline, commands
        if row.durable and not is_ours:
            # The added WAIT does not count as a command.
            sequence = " ; ".join([load] * pipeline + ["WAIT 1 0"])
            load, pipeline, requests = f"-- {sequence}", 1, commands * (pipeline + 1) // pipeline

        def run() -> tuple[float, float]:
            cpu = primary.cpu()
            seconds = load_seconds(options, primary, requests, f"{flags} -P {pipeline} {load}")
            if replicas:
                ended, end = time.perf_counter(), int(primary.info("master_repl_offset"))
                until("the replicas catch up", lambda: all(int(one.info("slave_repl_offset")) >= end for one in replicas))
                seconds += time.perf_counter() - ended
            return commands / seconds, (primary.cpu() - cpu) / commands * 1e6

        yield run


def measure(options: Options, rows: dict[str, Row] = ROWS) -> Table:
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    table, programs = Table("Workload", RATE, CPU), options.all_programs()
    for name in filter(options.wants, rows):
        with contextlib.ExitStack() as stack:
            runs = [stack.enter_context(prepared(options, rows[name], it, it is programs[0])) for it in programs]
            table.add(name, take_turns(options.rounds, runs))
    table.add_medians()
    return table


if __name__ == "__main__":
    arguments = parser(__doc__).parse_args(namespace=Options())
    keep(arguments, measure(arguments).figures())
