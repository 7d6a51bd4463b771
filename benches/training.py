"""What a binary runs while it counts for its profile; see pgo.py.

It leaves out the libraries of libraries.py, on which the gain is measured. Code that runs only a few times here is
compiled as rare, so each part gets a real load.
"""

from __future__ import annotations

import contextlib
import dataclasses
import functools
import json
import pathlib
import random
import shlex
import socket
import ssl
import struct
import sys
from collections.abc import Callable, Iterator, Sequence

import shapes
from group import Group
from instructions import play
from scenarios import SCENARIOS, VALUE, Command, Scenario, Stage, skip_reply
from server import AOF, Program, Server, free_port, until, wire
from settings import CERTIFICATES, TLS_SERVER, load_library

# Two loops on one thread, as most servers have them most of the time.
SETTINGS = "--threads 2"
# Most applications do not pipeline, so the rows without pipelines weigh more.
UNPIPELINED = ("lone", "blocked", "queue")
UNPIPELINED_WEIGHT = 6
# The share of the commands of each row of shapes.txt.
SHAPES_SHARE = 0.02
# Those rows and their data are still far more commands than the other parts have, whose counts are multiplied by this.
USUAL_WEIGHT = 20
WORDS = [f"{first}{second}" for first in ("ra", "lo", "mi", "tur", "ven", "sol", "ka", "dre") for second in ("ning", "ted", "ls", "n", "bot")]


def shut_down(server: Server) -> None:
    """A server that is killed writes no counts."""
    server.process.terminate()
    if server.process.wait():
        sys.exit(f"the server ended with status {server.process.returncode}")


class Counting(Program):
    @contextlib.contextmanager
    def running(self, settings: str = "") -> Iterator[Server]:
        with super().running(settings) as server:
            yield server
            shut_down(server)


@dataclasses.dataclass
class Part:
    """What one part of the training has. Its servers end with the stack."""

    program: Program
    stack: contextlib.ExitStack
    scale: float
    source: random.Random = dataclasses.field(default_factory=lambda: random.Random(1))

    def server(self, settings: str = "") -> Server:
        return self.stack.enter_context(self.program.running(settings))

    def scaled(self, count: float) -> int:
        return max(1, int(count * self.scale))

    def key(self, count: int = 2000) -> str:
        return f"key:{self.source.randrange(count)}"

    def text(self, words: int) -> str:
        return " ".join(self.source.choices(WORDS, k=words))

    def drive(self, lines: Sequence[socket.socket], operation: Callable[[], list[Command]], count: int) -> None:
        """Runs so many operations one by one, and four times as many in pipelines. An error or a null ends the training."""
        readers = [self.stack.enter_context(self.stack.enter_context(line).makefile("rb")) for line in lines]
        for depth, operations in (1, count), (16, 4 * count):
            for _ in range(self.scaled(operations / depth / len(lines))):
                batches = [[command for _ in range(depth) for command in operation()] for _ in lines]
                for line, batch in zip(lines, batches, strict=True):
                    line.sendall(b"".join(wire(*command) for command in batch))
                for reader, batch in zip(readers, batches, strict=True):
                    for _ in batch:
                        skip_reply(reader)

    def write_and_read(self) -> list[Command]:
        key = self.key()
        return [["SET", key, VALUE], ["GET", key]]


def clients(server: Server) -> list[socket.socket]:
    return [server.connect() for _ in range(4)]


def scenario(row: Scenario, weight: int, part: Part) -> None:
    server = part.server(row.settings)
    play(row.start(Stage(server, part.program, part.stack)), part.scaled(row.operations * weight))
    server.check_no_errors()


def all_commands(part: Part) -> None:
    data, rows = shapes.read(pathlib.Path(shapes.__file__).with_name("shapes.txt"))
    server, loaded = part.server(), None
    # Loading the data for each row would outweigh the rows.
    for row in sorted(rows, key=lambda row: row.data):
        if row.data != loaded:
            loaded = row.data
            server.send(wire("FLUSHALL") + b"".join(data[need]() for need in loaded))
        server.send(row.commands.batch(part.scaled(row.count * SHAPES_SHARE) * len(row.commands.templates)))


def loading(part: Part) -> None:
    """The AOF is loaded as commands, and then from a snapshot."""
    server = part.server(AOF)
    commands = shapes.Commands("SET k:{i} {v} EX 9000 ; HSET h:{h} f{j} {v} ; RPUSH l:{c} {v} ; SADD s:{h} m{i} ; ZADD z:{c} {r} m{i} ; XADD x * f {v}")
    server.send(commands.batch(part.scaled(20_000) * len(commands.templates)))
    keys = server.call("DBSIZE")
    for _ in range(2):
        shut_down(server)
        server.start()
        if server.call("DBSIZE") != keys:
            sys.exit("a restart has lost keys")
        server.call("BGREWRITEAOF")
        until("the AOF is rewritten", lambda: server.info("aof_rewrite_in_progress") == server.info("aof_rewrite_scheduled") == "0")


def eviction(part: Part) -> None:
    for policy in "allkeys-lru", "allkeys-lfu", "volatile-ttl":
        server = part.server()
        server.send(b"".join(wire("SET", f"old:{number}", VALUE, "EX", 9000) for number in range(20_000)))
        server.call("CONFIG", "SET", "maxmemory-policy", policy, "maxmemory", int(server.info("used_memory")) - 500_000)
        part.drive(clients(server), lambda: [["SET", part.key(10**7), VALUE, "PX", part.source.choice([100, 9_000_000])]], 5000)
        if server.info("evicted_keys") == "0":
            sys.exit("no key was evicted")


def group(part: Part) -> None:
    """Two thirds of the clients come through the relay of a standby."""
    deployment = Group(part.program, part.stack)
    deployment.primary()
    ports = [member.client_port for member in deployment.members] * 2
    part.drive([socket.create_connection(("127.0.0.1", port), 600) for port in ports], part.write_and_read, 6000)
    for member in deployment.members:
        shut_down(member)


def tls(part: Part) -> None:
    port, [files] = free_port(), shlex.split(CERTIFICATES)
    part.server(f"--tls-port {port} {TLS_SERVER}")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.load_cert_chain(f"{files}/client.crt", f"{files}/client.key")
    lines = [context.wrap_socket(socket.create_connection(("127.0.0.1", port), 600)) for _ in range(50)]
    part.drive(lines, part.write_and_read, 10_000)


def functions(part: Part) -> None:
    server = part.server()
    load_library(server)
    part.drive(clients(server), lambda: [["FCALL", "count", 1, part.key()]], 5000)


def documents(part: Part) -> None:
    def operation() -> list[Command]:
        key, items = part.key(), [{"name": part.text(2), "price": part.source.random() * 100} for _ in range(5)]
        return [
            ["JSON.SET", key, "$", json.dumps({"visits": 1, "active": True, "owner": {"name": part.text(2)}, "items": items})],
            ["JSON.NUMINCRBY", key, "$.visits", 1],
            ["JSON.SET", key, "$.owner.name", json.dumps(part.text(2))],
            ["JSON.ARRAPPEND", key, "$.items", json.dumps(items[0])],
            ["JSON.GET", key, "$.items[?(@.price>50)].name"],
            ["JSON.GET", key],
        ]

    part.drive(clients(part.server()), operation, 1000)


def search(part: Part) -> None:
    server = part.server()
    vectors = "VECTOR HNSW 6 TYPE FLOAT32 DIM 64 DISTANCE_METRIC COSINE"
    server.call(*f"FT.CREATE items ON HASH PREFIX 1 key: SCHEMA title TEXT kind TAG price NUMERIC SORTABLE place {vectors}".split())

    def vector() -> bytes:
        return struct.pack("<64f", *(part.source.random() - 0.5 for _ in range(64)))

    def write() -> list[Command]:
        return [["HSET", part.key(), "title", part.text(12), "kind", part.text(1), "price", part.source.randrange(1000), "place", vector()]]

    def queries() -> list[Command]:
        low = part.source.randrange(900)
        return [
            ["FT.SEARCH", "items", part.text(2)],
            ["FT.SEARCH", "items", f"@kind:{{{part.text(1)}}} @price:[{low} {low + 100}]", "SORTBY", "price", "RETURN", 1, "title"],
            ["FT.SEARCH", "items", "*=>[KNN 10 @place $near]", "PARAMS", 2, "near", vector(), "NOCONTENT", "DIALECT", 2],
            ["FT.AGGREGATE", "items", part.text(1), "GROUPBY", 1, "@kind", "REDUCE", "AVG", 1, "@price", "AS", "mean"],
        ]

    part.drive(clients(server), write, 600)
    part.drive(clients(server), queries, 100)


PARTS: dict[str, Callable[[Part], None]] = {
    **{name: functools.partial(scenario, row, UNPIPELINED_WEIGHT if name.startswith(UNPIPELINED) else 1) for name, row in SCENARIOS.items()},
    "all commands": all_commands,
    "loading": loading,
    "eviction": eviction,
    "group": group,
    "TLS": tls,
    "functions": functions,
    "JSON": documents,
    "search": search,
}


def train(binary: pathlib.Path, counts: str, scale: float = 1) -> None:
    """The servers write their counts to the directory `counts`, in a directory for each weight."""
    for name, run in PARTS.items():
        print(f"training: {name}", flush=True)
        weight = 1 if run is all_commands else USUAL_WEIGHT
        program = Counting("Rubellite", ["env", f"LLVM_PROFILE_FILE={counts}/{weight}/%m.profraw", binary, "server"], SETTINGS)
        with contextlib.ExitStack() as stack:
            run(Part(program, stack, scale))
