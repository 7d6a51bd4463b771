#!/usr/bin/env python3
"""Whether a command's cost grows with what it does not touch: other consumers, fields, indexes, clients and so on.

  benches/unrelated.py PEERS OURS [--only consumers,INFO] [--rounds 3]

Each row runs beside a few of them, and on a second server beside a hundred times as many. Its growth is the ratio of the two
CPU times, so an unoptimised build will do. A row is marked if it grows on Rubellite, unless it also grows on every peer that has
its commands. A peer that lacks them gets a dash.
"""

from __future__ import annotations

import contextlib
import dataclasses
import functools
import math
import resource
import statistics
import time

from rounds import take_turns
from server import Options, Server, keep, parser
from shapes import Commands
from table import ratio_text, rounded

FACTOR = 100
# Cache misses and deeper trees stay below this growth.
GROWS = 4


@dataclasses.dataclass(frozen=True)
class Subject:
    """What there are many of. Commands have the notation of shapes.txt, and each row leaves their number as it was."""

    name: str
    many: int
    rows: dict[str, str]
    # Sent once, and then for each of them.
    first: str = "PING"
    each: str = "PING"
    # Whether each of them has its own connection.
    are_clients: bool = False
    settings: str = ""


def in_script(command: str) -> str:
    return f'EVAL "return redis.call(unpack(ARGV))" 0 {command}'


DELIVERY = "XADD s * f v ; XREADGROUP GROUP g new COUNT 1 STREAMS s >"
STREAM_ROWS = {
    "XREADGROUP, XGROUP DELCONSUMER": f"{DELIVERY} ; XGROUP DELCONSUMER s g new",
    "XGROUP CREATECONSUMER": "XGROUP CREATECONSUMER s g new ; XGROUP DELCONSUMER s g new",
    "XREADGROUP in a script": in_script("XREADGROUP GROUP g c0 COUNT 1 STREAMS s 0"),
    "XPENDING of a range": "XPENDING s g - + 1",
    "XAUTOCLAIM": "XAUTOCLAIM s g c0 0 0 COUNT 1",
    "XGROUP CREATE": "XGROUP CREATE s new 0 ; XGROUP DESTROY s new",
}
# Writes go to the lock shard of the key `all`, because the first client that waits in a shard adds a fixed cost.
CLIENT_ROWS = {
    "SET, LPUSH": "SELECT 1 ; SET all v ; DEL all ; LPUSH all v ; LPOP all ; SELECT 0",
    "CLIENT LIST ID": "CLIENT LIST ID 999999",
    "CLIENT UNBLOCK": "CLIENT UNBLOCK 999999",
    "INFO stats": "INFO stats",
}
CONFIG_SET = {"CONFIG SET": "CONFIG SET maxmemory-samples 6 ; CONFIG SET maxmemory-samples 5"}
SUBSCRIBER_ROWS = {
    "PUBLISH": "PUBLISH other m",
    "SUBSCRIBE": "SUBSCRIBE all ; UNSUBSCRIBE all",
    "PSUBSCRIBE": "PSUBSCRIBE all* ; PUNSUBSCRIBE all*",
    "PUBSUB NUMSUB, NUMPAT": "PUBSUB NUMSUB all ; PUBSUB NUMPAT",
    "INFO stats": "INFO stats",
}
LIBRARY = "\"#!lua name=l{t}\nredis.register_function('f{t}', function() return 1 end)\""

SUBJECTS = [
    Subject(
        "consumers",
        20_000,
        first="XGROUP CREATE s g 0 MKSTREAM",
        each="XADD s MAXLEN 100 * f v ; XREADGROUP GROUP g c{t} COUNT 1 STREAMS s >",
        rows={
            "XINFO GROUPS": "XINFO GROUPS s",
            "XREADGROUP CLAIM": f"{DELIVERY} ; XGROUP DELCONSUMER s g new ; XREADGROUP GROUP g c0 CLAIM 9999999 STREAMS s >",
            **STREAM_ROWS,
        },
    ),
    Subject(
        "groups",
        5000,
        first="XGROUP CREATE s g 0 MKSTREAM",
        each="XGROUP CREATE s g{t} 0",
        rows={"XADD, XTRIM": "XADD s * f v ; XTRIM s MAXLEN 0", "XINFO STREAM": "XINFO STREAM s", **STREAM_ROWS},
    ),
    Subject(
        "fields",
        20_000,
        each="HSETEX h EX 9999 FIELDS 1 f{t} {v}{v}",
        rows={
            "HSET, HDEL": "HSET h new v ; HDEL h new",
            "HSET in a script": in_script("HSET h f1 v"),
            "HEXPIRE, HTTL": "HEXPIRE h 9999 FIELDS 1 f0 ; HTTL h FIELDS 1 f0",
            "HLEN, HSCAN": "HLEN h ; HSCAN h 0 COUNT 200",
            "HRANDFIELD as fields expire": "HSETEX h PX 1 FIELDS 1 new{c} v ; HRANDFIELD h 5",
            "MEMORY USAGE": "MEMORY USAGE h",
        },
    ),
    Subject(
        "JSON members",
        10_000,
        first="JSON.SET j $ {}",
        each="JSON.SET j $.f{t} 1",
        rows={
            "JSON.GET": "JSON.GET j $.f99",
            "JSON.SET, JSON.DEL": "JSON.SET j $.new 1 ; JSON.DEL j $.new",
            "JSON.NUMINCRBY in a script": in_script("JSON.NUMINCRBY j $.f0 1"),
        },
    ),
    Subject(
        "indexes",
        1000,
        each="FT.CREATE i{t} PREFIX 1 d{t}: SCHEMA t TAG ; FT.ALIASADD a{t} i{t}",
        rows={
            "HSET": "HSET d0:1 t x{d}",
            "FT.SEARCH": "FT.SEARCH i0 *",
            "FT.INFO": "FT.INFO i0",
            "FT.CREATE": "FT.CREATE new PREFIX 1 new: SCHEMA t TAG ; FT.DROPINDEX new",
            "FT.ALIASUPDATE": "FT.ALIASUPDATE a0 i{d}",
            "INFO": "INFO",
        },
    ),
    Subject(
        "terms",
        10_000,
        first="FT.CREATE i SCHEMA t TAG WITHSUFFIXTRIE w TEXT ; HSET d t needle w needle",
        each="HSET d{t} t tag{t} w word{t} ; FT.DICTADD words word{t} ; FT.SUGADD hints word{t} 1",
        rows={
            "HSET, DEL": "HSET new t new w new ; DEL new",
            "FT.SEARCH": "FT.SEARCH i needle",
            "FT.SEARCH of a prefix": "FT.SEARCH i nee*",
            "FT.SEARCH of a suffix": "FT.SEARCH i @t:{*dle} DIALECT 2",
            "FT.INFO": "FT.INFO i",
            "FT.DICTADD": "FT.DICTADD words new ; FT.DICTDEL words new",
            "FT.SUGADD, FT.SUGGET": "FT.SUGADD hints new 1 ; FT.SUGGET hints ne",
        },
    ),
    Subject("subscribers", 2000, each="SUBSCRIBE all a{t} b{t} c{t}", are_clients=True, rows=SUBSCRIBER_ROWS),
    Subject("patterns", 2000, each="PSUBSCRIBE all* a{t}* b{t}* c{t}*", are_clients=True, rows=SUBSCRIBER_ROWS),
    Subject(
        "blocked clients",
        2000,
        each="BLPOP all q{t} 9999",
        are_clients=True,
        rows={"INFO clients": "INFO clients", **CLIENT_ROWS, **CONFIG_SET},
    ),
    Subject(
        "tracking clients",
        2000,
        each="CLIENT TRACKING ON ; GET k{t} ; WATCH all w{t}",
        are_clients=True,
        rows={
            "CLIENT TRACKING": "CLIENT TRACKING ON ; GET k ; CLIENT TRACKING OFF",
            "CLIENT TRACKING BCAST": "CLIENT TRACKING ON BCAST PREFIX p ; CLIENT TRACKING OFF",
            "WATCH": "WATCH all ; UNWATCH",
            **CLIENT_ROWS,
        },
    ),
    Subject(
        "users",
        2000,
        each="ACL SETUSER u{t} on >secret ~* &* +@all",
        rows={
            "AUTH": "AUTH u9 secret ; AUTH default any",
            "ACL SETUSER": "ACL SETUSER new on ; ACL DELUSER new",
            "ACL GETUSER": "ACL GETUSER u9",
            "INFO": "INFO",
            **CONFIG_SET,
        },
    ),
    Subject(
        "databases",
        5000,
        settings="--databases {count}",
        rows={
            "SELECT, SET, MOVE": "SELECT 9 ; SET k v ; MOVE k 0 ; SELECT 0 ; DEL k",
            "FLUSHDB": "SET k v ; FLUSHDB",
            "SWAPDB": "SWAPDB 0 1",
            "DBSIZE, RANDOMKEY, SCAN": "DBSIZE ; RANDOMKEY ; SCAN 0",
            "INFO": "INFO",
            "MEMORY STATS": "MEMORY STATS",
        },
    ),
    Subject(
        "scripts",
        1000,
        each=f'SCRIPT LOAD "return {{t}}" ; FUNCTION LOAD {LIBRARY}',
        rows={
            "EVAL, FCALL": 'EVAL "return 0" 0 ; FCALL f0 0',
            "FUNCTION LOAD": f"FUNCTION LOAD REPLACE {LIBRARY.replace('{t}', '0')}",
            "INFO memory": "INFO memory",
        },
    ),
]


@functools.cache
def requests(text: str, turns: int) -> bytes:
    commands = Commands(text)
    return commands.batch(turns * len(commands.templates))


def has_failed(server: Server) -> bool:
    """Whether a command has failed since the last call."""
    errors = server.say("INFO", "errorstats")
    server.call("CONFIG", "RESETSTAT")
    return b"errorstat_" in errors


def fill(stack: contextlib.ExitStack, server: Server, subject: Subject, count: int) -> Server | None:
    """Gives the server so many of the subject; None if it cannot have them. Clients end with the stack."""
    server.send(requests(subject.first, 1))
    if subject.are_clients:
        commands = Commands(subject.each)
        for turn in range(count):
            line = stack.enter_context(server.accepted())
            line.sendall(b"".join(commands.one(number, turn) for number in range(len(commands.templates))))
    else:
        server.send(requests(subject.each, count))
    server.wait_until_asleep()
    return None if has_failed(server) else server


def cost(server: Server, text: str, seconds: float) -> float:
    """The CPU time of one turn of the commands, in µs, from the last of ever longer pipelines."""
    turns = 1
    while True:
        batch = requests(text, turns)
        cpu, began = server.cpu(), time.perf_counter()
        server.send(batch)
        if time.perf_counter() - began > seconds and (spent := server.cpu() - cpu) > seconds:
            return spent / turns * 1e6
        turns *= 4


def growth(options: Options, few: Server | None, many: Server | None, text: str) -> tuple[float, float]:
    """The cost beside many, and its ratio to that beside few. Both are NaN if the program lacks a command."""
    if not few or not many:
        return math.nan, math.nan
    sides = [functools.partial(cost, server, text, options.seconds) for server in (few, many)]
    lower, higher = take_turns(options.rounds, sides, warm_up=False)
    if has_failed(few) | has_failed(many):
        return math.nan, math.nan
    return statistics.median(higher), statistics.median(high / low for low, high in zip(lower, higher, strict=True))


def is_marked(ours: float, peers: list[float]) -> bool:
    """Whether we grow, and by far more than the peer that grows least."""
    return ours > GROWS and ours > 2 * min((peer for peer in peers if not math.isnan(peer)), default=1)


def main() -> None:
    own = parser(__doc__)
    own.set_defaults(rounds=3, seconds=0.003)
    options = own.parse_args(namespace=Options())
    _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
    # A growth is a ratio within one program, so it needs no control.
    programs, figures = options.all_programs()[:-1], {}
    names = [program.name for program in programs]
    print(f"| Beside | Commands | Our CPU time, µs | {' | '.join(f'Growth of {name}' for name in names)} | |")
    print("|---|---|--:|" + "--:|" * len(names) + "---|")
    for subject in SUBJECTS:
        rows = {row: text for row, text in subject.rows.items() if options.wants(f"{subject.name}: {row}")}
        if not rows:
            continue
        many = options.scaled(subject.many)
        with contextlib.ExitStack() as stack:
            # All start before any client, because select() takes only low file descriptors.
            servers = [
                (stack.enter_context(program.running(subject.settings.format(count=count))), count)
                for program in programs
                for count in (many // FACTOR, many)
            ]
            filled = [fill(stack, server, subject, count) for server, count in servers]
            pairs = list(zip(filled[::2], filled[1::2], strict=True))
            for row, text in rows.items():
                costs, growths = zip(*(growth(options, few, more, text) for few, more in pairs), strict=True)
                if math.isnan(costs[0]):
                    raise SystemExit(f"{names[0]}: commands have failed in '{subject.name}: {row}'")
                figures[f"{subject.name}: {row}"] = {
                    name: ratio for name, ratio in zip(names, growths, strict=True) if not math.isnan(ratio)
                }
                mark = "**grows**" if is_marked(growths[0], list(growths[1:])) else ""
                cells = [f"{many:,} {subject.name}", row, rounded(costs[0]), *map(ratio_text, growths), mark]
                print(f"| {' | '.join(cells)} |", flush=True)
    keep(options, figures)


if __name__ == "__main__":
    main()
