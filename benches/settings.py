#!/usr/bin/env python3
"""Throughput and CPU per operation under production settings, compared with Valkey or Redis in the same run.

  benches/settings.py PEERS OURS [--only aof,replica] [--rounds 5] [--ours-args '--threads 8']

Every round of a row starts new servers and loads them with 50 clients. The figures are medians, and a ratio above 1 favours
Rubellite. CPU is that of the primary. The rows that send several commands count each of them. In rows with replicas, the last
two columns give a replica's CPU for the same writes as a share of its primary's; lower is better.
"""

from __future__ import annotations

import contextlib
import dataclasses
import pathlib
import resource
import statistics
import sys
import tempfile
import time
from collections.abc import Callable, Iterator

from server import Options, Server, free_port, generate, keep, parser

KEY = "key:__rand_int__"
SET = f"SET {KEY} {'v' * 64}"
SET_AND_WAIT = f"-- {SET} ; WAIT 1 0"
AOF = "--appendonly yes --auto-aof-rewrite-percentage 0"
ALWAYS = f"{AOF} --appendfsync always"
LIBRARY = "#!lua name=counters\nredis.register_function('count', function(keys) return redis.call('INCR', keys[1]) end)"


def call(server: Server, *words: str) -> bytes:
    """Runs a command that must succeed."""
    reply = server.say(*words)
    if reply.startswith(b"-"):
        sys.exit(f"{server.name}: {words[0]}: {reply.decode(errors='replace').strip()}")
    return reply


def until(what: str, condition: Callable[[], bool]) -> None:
    give_up = time.monotonic() + 300
    while not condition():
        if time.monotonic() > give_up:
            sys.exit(f"timed out waiting until {what}")
        time.sleep(0.005)


def own_all_slots(server: Server) -> None:
    call(server, "CLUSTER", "ADDSLOTSRANGE", "0", "16383")
    until("the cluster is up", lambda: b"cluster_state:ok" in server.say("CLUSTER", "INFO"))


def add_user(server: Server) -> None:
    call(server, "ACL", "SETUSER", "app", "on", ">bench", "~cache:*", "~key:*", "+@read", "+@write", "+config|get")


def load_library(server: Server) -> None:
    call(server, "FUNCTION", "LOAD", LIBRARY)


def start_roster(server: Server) -> None:
    """Without Sentinels or a cluster, `durability replicated` has to be started by hand."""
    call(server, "DURABILITY", "FORCE")
    until("the replica is a member", lambda: server.info("durability_copies") == "2")


@dataclasses.dataclass(frozen=True)
class Row:
    """One workload with the settings of its servers."""

    load: str = SET
    settings: str = ""
    requests: int = 1_000_000
    # Repetitions of `load` that a client sends at once.
    pipeline: int = 16
    keys: int = 200_000
    reads: bool = False
    replicas: int = 0
    idle_clients: int = 0
    set_up: Callable[[Server], None] | None = None
    # Rubellite runs with `durability replicated`, and the other server gets a WAIT after each pipeline instead.
    durable: bool = False


def evicting(policy: str) -> Row:
    return Row(settings=f"--maxmemory 24mb --maxmemory-policy {policy}", keys=10_000_000)


ROWS = {
    "set": Row(),
    "get": Row(f"GET {KEY}", reads=True),
    "aof everysec": Row(settings=AOF),
    "aof always": Row(settings=ALWAYS, requests=300_000),
    "aof always, no pipeline": Row(settings=ALWAYS, requests=40_000, pipeline=1),
    "one replica": Row(replicas=1),
    "one replica, no pipeline": Row(replicas=1, requests=100_000, pipeline=1),
    "two replicas and aof": Row(settings=AOF, replicas=2),
    "durability replicated": Row(durable=True, replicas=1),
    "durability replicated, no pipeline": Row(durable=True, replicas=1, requests=100_000, pipeline=1),
    "set and wait": Row(SET_AND_WAIT, replicas=1, requests=100_000, pipeline=1),
    "set and wait, 10,000 idle clients": Row(
        SET_AND_WAIT, "--maxclients 10100", replicas=1, requests=100_000, pipeline=1, idle_clients=10_000
    ),
    "evicting lru": evicting("allkeys-lru"),
    "evicting lfu": evicting("allkeys-lfu"),
    "expiring keys": Row(f"{SET} PX 300", keys=10_000_000),
    "cluster set": Row(settings="--cluster-enabled yes", set_up=own_all_slots),
    "cluster get": Row(f"GET {KEY}", "--cluster-enabled yes", reads=True, set_up=own_all_slots),
    "acl user get": Row(f"--user app -a bench GET {KEY}", reads=True, set_up=add_user),
    "notifications": Row(settings="--notify-keyspace-events KEA"),
    "function": Row(f"FCALL count 1 {KEY}", requests=300_000, set_up=load_library),
    "script, undeclared key": Row(f"EVAL \"return redis.call('INCR', ARGV[1])\" 0 {KEY}", requests=300_000),
    "script in a transaction": Row(
        f"-- MULTI ; EVAL \"return redis.call('INCR', KEYS[1])\" 1 {KEY} ; EXEC", requests=300_000, pipeline=15
    ),
    "transaction": Row(f"-- MULTI ; INCR {KEY} ; EXPIRE other:__rand_int__ 60 ; EXEC", requests=600_000),
    "watch": Row(f"-- WATCH {KEY} ; MULTI ; INCR {KEY} ; EXEC", requests=600_000),
    "mget of 10": Row("MGET" + f" {KEY}" * 10, requests=300_000, reads=True),
    "scan": Row("SCAN 0 COUNT 10", requests=300_000, reads=True),
    "hot key": Row("INCR hits"),
    "publish": Row("PUBLISH news:__rand_int__ hello"),
}


@contextlib.contextmanager
def running(name: str, program: pathlib.Path, settings: str) -> Iterator[Server]:
    with tempfile.TemporaryDirectory() as directory:
        # The default port of the cluster bus, 10,000 higher, may not exist.
        bus = f"--cluster-port {free_port()}" if "--cluster-enabled" in settings else ""
        server = Server(name, [program], f"--repl-diskless-sync-delay 0 {bus} {settings}", directory)
        try:
            yield server
        finally:
            server.stop()


def measure(options: Options, row: Row, is_ours: bool) -> tuple[float, float, float]:
    """Operations per second, microseconds of CPU for each, and the mean CPU of the replicas relative to the primary's."""
    if is_ours:
        durability = "--durability replicated" if row.durable else ""
        name, program, settings = "ours", options.ours.absolute(), f"{durability} {options.ours_args}"
    else:
        name, program, settings = options.peer, options.peers.resolve() / f"bin/{options.peer}-server", options.peer_args
    with contextlib.ExitStack() as stack:
        primary = stack.enter_context(running(name, program, f"{settings} {row.settings}"))
        follow = f"{settings} {row.settings} --replicaof 127.0.0.1 {primary.port}"
        replicas = [stack.enter_context(running(name, program, follow)) for _ in range(row.replicas)]
        if row.durable and is_ours:
            start_roster(primary)
        if row.set_up:
            row.set_up(primary)
        until("the replicas are online", lambda: all(one.info("master_link_status") == "up" for one in replicas))
        for _ in range(row.idle_clients):
            idle = stack.enter_context(primary.connect())
            idle.sendall(b"PING\r\n")
            if not idle.recv(100).startswith(b"+PONG"):
                sys.exit(f"{name} refused an idle client; raise the limit of open files")
        if row.reads:
            generate(options, primary, row.keys, f"-P 100 -r {row.keys} --sequential {SET}")

        operations = max(1000, int(row.requests * options.scale))
        load, pipeline, requests = row.load, row.pipeline, operations
        if row.durable and not is_ours:
            # The added WAIT does not count as an operation.
            sequence = " ; ".join([load] * pipeline + ["WAIT 1 0"])
            load, pipeline, requests = f"-- {sequence}", 1, operations * (pipeline + 1) // pipeline
        cpu, replica_cpu, began = primary.cpu(), sum(one.cpu() for one in replicas), time.perf_counter()
        generate(options, primary, requests, f"-c 50 -P {pipeline} -r {row.keys} {load}")
        if replicas:
            end = int(primary.info("master_repl_offset"))
            until("the replicas catch up", lambda: all(int(one.info("slave_repl_offset")) >= end for one in replicas))
        seconds, cpu = time.perf_counter() - began, primary.cpu() - cpu
        share = (sum(one.cpu() for one in replicas) - replica_cpu) / len(replicas) / cpu if replicas else 0.0
        return operations / seconds, cpu / operations * 1e6, share


def main() -> None:
    options = parser(__doc__).parse_args(namespace=Options())
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    rows = {name: row for name, row in ROWS.items() if not options.only or any(part in name for part in options.only)}
    if not rows:
        sys.exit("--only matches no row")
    figures: dict[str, dict[str, float]] = {}
    peer = options.peer.capitalize()
    head = f"Rubellite, per second | {peer} | Ratio | Rubellite, CPU µs | {peer} | Ratio | Rubellite, replica's CPU | {peer}"
    print(f"| Workload | {head} |\n|---|" + "--:|" * 8)
    for name, row in rows.items():
        rounds = [measure(options, row, True) + measure(options, row, False) for _ in range(options.rounds)]
        rate, cpu, share, peer_rate, peer_cpu, peer_share = map(statistics.median, zip(*rounds, strict=True))
        figures[name] = {"ours_rate": rate, "ours_cpu_us": cpu, "rate": rate / peer_rate, "cpu": peer_cpu / cpu}
        rates = f"{rate:,.0f} | {peer_rate:,.0f} | {rate / peer_rate:.2f}"
        shares = " | "
        if row.replicas:
            figures[name] |= {"ours_replica_cpu_share": share, "peer_replica_cpu_share": peer_share}
            shares = f"{share:.2f} | {peer_share:.2f}"
        print(f"| {name} | {rates} | {cpu:.2f} | {peer_cpu:.2f} | {peer_cpu / cpu:.2f} | {shares} |", flush=True)
    print()
    for kind in ("rate", "cpu"):
        ratios = [figure[kind] for figure in figures.values()]
        print(f"{kind}: {len(ratios)} rows, median {statistics.median(ratios):.2f}, lowest {min(ratios):.2f}")
    keep(options, figures)


if __name__ == "__main__":
    main()
