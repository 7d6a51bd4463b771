"""What instructions.py counts: the application mixes, and the requests that real libraries send.

The mixes are counted per command, and the others per operation, such as a whole transaction. The server is asleep or
stopped before each request, so that the number of its event loop iterations does not depend on timing.
"""

from __future__ import annotations

import contextlib
import dataclasses
import functools
import io
import itertools
import random
import struct
import sys
from collections.abc import Callable, Sequence

from server import ALWAYS, AOF, CLUSTER, ROOT, Program, Server, Word, own_all_slots, until, wire
from workloads import LAST_REPLY, WORKLOADS, JobQueue, Workload, load

KEYS = 10_000
VALUE = "v" * 100
MIX_SCALE = 0.02

Command = Sequence[Word]


def skip_reply(replies: io.BufferedReader) -> None:
    """An error or a null ends the benchmark, because it would be cheaper than the work to be counted."""
    line = replies.readline()
    if not line or line.startswith((b"-", b"$-", b"*-")):
        sys.exit(f"unexpected reply: {line!r}")
    if line.startswith(b"$"):
        replies.read(int(line[1:]) + 2)
    elif line.startswith(b"*"):
        for _ in range(int(line[1:])):
            skip_reply(replies)


class Client(contextlib.ExitStack):
    def __init__(self, server: Server) -> None:
        super().__init__()
        self.server, self.socket = server, self.enter_context(server.connect())
        self.replies = self.enter_context(self.socket.makefile("rb"))

    def send(self, *commands: Command) -> None:
        self.socket.sendall(b"".join(wire(*command) for command in commands))

    def receive(self, replies: int = 1) -> None:
        for _ in range(replies):
            skip_reply(self.replies)

    def ask(self, *commands: Command) -> None:
        self.server.wait_until_asleep()
        self.send(*commands)
        self.receive(len(commands))


@dataclasses.dataclass
class Stage:
    """The server that is counted. What a scenario starts beside it ends with the stack."""

    server: Server
    # The same program without valgrind.
    uncounted: Program
    stack: contextlib.ExitStack
    source: random.Random = dataclasses.field(default_factory=lambda: random.Random(1))

    def client(self) -> Client:
        client = self.stack.enter_context(Client(self.server))
        client.ask(["PING"])
        return client

    def key(self) -> str:
        return f"key:{self.source.randrange(KEYS):06}"


# Plays a turn, and returns its number of operations.
Turn = Callable[[], int]
Operation = Callable[[Stage], list[Command]]


def strings(stage: Stage, value: Word = VALUE) -> None:
    stage.server.send(b"".join(wire("SET", f"key:{number:06}", value) for number in range(KEYS)))


def counters(stage: Stage) -> None:
    strings(stage, 1)


def backlog(stage: Stage) -> None:
    load(stage.server, JobQueue(0).data())


def cluster_node(stage: Stage) -> None:
    own_all_slots(stage.server)
    strings(stage)


def replicate(primary: Server, replica: Server) -> None:
    primary.call("CONFIG", "SET", "repl-diskless-sync-delay", 0)
    replica.call("REPLICAOF", "127.0.0.1", primary.port)
    until("the replica has synced", lambda: replica.info("master_link_status") == "up")


def with_replica(stage: Stage) -> None:
    strings(stage)
    replicate(stage.server, stage.stack.enter_context(stage.uncounted.running()))


def get(stage: Stage) -> list[Command]:
    return [["GET", stage.key()]]


def overwrite(stage: Stage) -> list[Command]:
    return [["SET", stage.key(), VALUE]]


def insert(stage: Stage) -> list[Command]:
    return [["SET", f"new:{stage.source.randbytes(6).hex()}", VALUE]]


def transaction(stage: Stage) -> list[Command]:
    key = stage.key()
    return [["MULTI"], ["INCR", key], ["EXPIRE", key, 3600], ["EXEC"]]


def watch(stage: Stage) -> list[Command]:
    key = stage.key()
    return [["WATCH", key], ["MULTI"], ["INCR", key], ["EXEC"]]


def job(stage: Stage) -> list[Command]:
    queue = f"queue:{stage.source.randrange(4)}"
    return [*(command.split() for command in JobQueue.enqueue(queue)), ["RPOP", queue], ["INCR", "stat:processed"]]


def one_client(operation: Operation, prepare: Callable[[Stage], None], depth: int = 1) -> Callable[[Stage], Turn]:
    """A client sends `depth` operations at once, and waits for the replies."""

    def start(stage: Stage) -> Turn:
        prepare(stage)
        client = stage.client()

        def turn() -> int:
            client.ask(*(command for _ in range(depth) for command in operation(stage)))
            return depth

        return turn

    return start


def crowd(operation: Operation, prepare: Callable[[Stage], None]) -> Callable[[Stage], Turn]:
    """Fifty clients send one command each, and the server finds them all at once."""

    def start(stage: Stage) -> Turn:
        prepare(stage)
        clients = [stage.client() for _ in range(50)]

        def turn() -> int:
            stage.server.wait_until_asleep()
            with stage.server.stopped():
                for client in clients:
                    client.send(*operation(stage))
            for client in clients:
                client.receive()
            return len(clients)

        return turn

    return start


def blocked_pop(stage: Stage) -> Turn:
    """Ten workers wait on three lists. An operation is a push, the reply to a worker, and its next BRPOP."""
    producer, workers = stage.client(), [stage.client() for _ in range(10)]

    def block(worker: Client) -> None:
        stage.server.wait_until_asleep()
        worker.send(["BRPOP", "queue:high", "queue:default", "queue:low", 3600])

    def turn() -> int:
        for worker in workers:
            producer.ask(["LPUSH", "queue:default", JobQueue.JOB])
            worker.receive()
            block(worker)
        return len(workers)

    # They are served in the order in which they have blocked.
    for worker in workers:
        block(worker)
    return turn


def message_pack(fields: dict[str, str | int]) -> bytes:
    """A map of up to 15 short strings and numbers."""

    def pack(value: str | int) -> bytes:
        if isinstance(value, str):
            return bytes([0xA0 | len(value)]) + value.encode()
        return struct.pack(">BQ", 0xCF, value)

    return bytes([0x80 | len(fields)]) + b"".join(pack(name) + pack(value) for name, value in fields.items())


def queue_scripts(stage: Stage) -> Turn:
    """An operation is a job that is added, taken and finished by queue.lua."""
    digest = stage.server.call("SCRIPT", "LOAD", (ROOT / "benches/clients/queue.lua").read_bytes()).split()[1]
    keys = [f"invoices:{name}" for name in "waiting running finished scheduled settings counter events marker".split()]
    client, numbers = stage.client(), itertools.count(1)

    def turn() -> int:
        number = next(numbers)
        now = 1_800_000_000_000 + number
        options = message_pack({"prefix": "invoices:", "worker": "w" * 24, "now": now, "attempts": 3, "keep": 20})
        for step, *arguments in (["add", JobQueue.JOB], ["take"], ["finish", str(number), "ok"]):
            client.ask(["EVALSHA", digest, len(keys), *keys, step, options, *arguments])
        return 1

    return turn


def fan_out(stage: Stage) -> Turn:
    """An operation is a message to one of fifty subscribers."""
    publisher, subscribers = stage.client(), [stage.client() for _ in range(50)]
    for subscriber in subscribers:
        subscriber.ask(["SUBSCRIBE", "news"])

    def turn() -> int:
        publisher.ask(["PUBLISH", "news", VALUE])
        for subscriber in subscribers:
            subscriber.receive()
        return len(subscribers)

    return turn


def connection(stage: Stage) -> Turn:
    """An operation is a client that connects, authenticates, reads a key and disconnects."""
    strings(stage)
    stage.server.call("ACL", "SETUSER", "app", "on", ">bench", "~*", "+@all")

    def turn() -> int:
        stage.server.wait_until_asleep()
        with Client(stage.server) as client:
            client.ask(["AUTH", "app", "bench"])
            client.ask(*get(stage))
            stage.server.wait_until_asleep()
        return 1

    return turn


def replica_applies(stage: Stage) -> Turn:
    """The counted server is a replica, which finds 500 writes at a time."""
    primary = stage.stack.enter_context(stage.uncounted.running())
    replicate(primary, stage.server)
    strings(dataclasses.replace(stage, server=primary))
    writer, writes = stage.stack.enter_context(Client(primary)), 500

    def turn() -> int:
        with stage.server.stopped():
            writer.ask(*(command for _ in range(writes) for command in overwrite(stage)))
            primary.wait_until_asleep()
        writer.ask(["WAIT", 1, 0])
        return writes

    return turn


def mix(kind: type[Workload], stage: Stage) -> Turn:
    workload = kind(MIX_SCALE)
    load(stage.server, workload.data())
    connections = [stage.stack.enter_context(stage.server.connect()) for _ in range(workload.group_size)]

    def turn() -> int:
        requests = workload.turn()
        with stage.server.stopped():
            for line, pipeline in zip(connections, requests.pipelines, strict=True):
                line.sendall(pipeline)
        for line in connections:
            replies = b""
            while not replies.endswith(LAST_REPLY):
                replies += line.recv(1 << 18) or sys.exit("the server has closed a connection")
        return requests.commands

    return turn


@dataclasses.dataclass(frozen=True)
class Scenario:
    start: Callable[[Stage], Turn]
    # At least so many are counted, after a tenth as many to warm up.
    operations: int
    settings: str = ""
    # Threads hand work to each other, and the path depends on the scheduler. With an AOF, a delayed write looks like a
    # slow disk, so the flush thread takes over for a while.
    depends_on_timing: bool = False


SCENARIOS = {
    **{kind.name: Scenario(functools.partial(mix, kind), 20_000) for kind in WORKLOADS},
    "transaction": Scenario(one_client(transaction, counters, 8), 3000),
    "WATCH": Scenario(one_client(watch, counters, 8), 3000),
    "blocked pop": Scenario(blocked_pop, 500),
    "queue scripts": Scenario(queue_scripts, 300),
    "filling": Scenario(one_client(insert, strings, 64), 30_000),
    "cluster GET": Scenario(one_client(get, cluster_node, 16), 16_000, CLUSTER),
    "cluster SET": Scenario(one_client(overwrite, cluster_node, 16), 16_000, CLUSTER),
    "lone GET": Scenario(one_client(get, strings), 2000),
    "lone SET": Scenario(one_client(overwrite, strings), 2000),
    "lone job": Scenario(one_client(job, backlog), 1000),
    "lone SET everysec": Scenario(one_client(overwrite, strings), 200, AOF, depends_on_timing=True),
    "lone SET always": Scenario(one_client(overwrite, strings), 200, ALWAYS, depends_on_timing=True),
    "lone SET replica": Scenario(one_client(overwrite, with_replica), 1500),
    "crowd GET": Scenario(crowd(get, strings), 5000),
    "crowd SET everysec": Scenario(crowd(overwrite, strings), 500, AOF, depends_on_timing=True),
    "crowd SET always": Scenario(crowd(overwrite, strings), 500, ALWAYS, depends_on_timing=True),
    "crowd SET replica": Scenario(crowd(overwrite, with_replica), 5000),
    "connection": Scenario(connection, 100, depends_on_timing=True),
    "fan-out": Scenario(fan_out, 10_000),
    "replica applies": Scenario(replica_applies, 15_000),
}
