"""The command mixes of typical applications, for apps.py and scenarios.py. A size always gives the same requests."""

from __future__ import annotations

import dataclasses
import hashlib
import random

from server import MARK, Server, wire

CLIENTS = 50
PIPELINE = 32
# Each pipeline ends with this request, so a client finds the end of the replies without parsing them. It is not counted.
LAST_REQUEST = wire("ECHO", MARK)
LAST_REPLY = MARK + b"\r\n"


def encode(commands: list[str]) -> bytes:
    """Encodes commands whose ASCII arguments are separated by spaces."""
    parts = []
    for command in commands:
        words = command.split(" ")
        parts.append(f"*{len(words)}\r\n")
        parts += [f"${len(word)}\r\n{word}\r\n" for word in words]
    return "".join(parts).encode()


@dataclasses.dataclass(frozen=True)
class Turn:
    """What a group of connections sends, one pipeline each and in this order, before it waits for all the replies."""

    pipelines: list[bytes]
    commands: int

    @staticmethod
    def of(*pipelines: list[str]) -> Turn:
        return Turn([encode(commands) + LAST_REQUEST for commands in pipelines], sum(map(len, pipelines)))


class Workload:
    """A data set of `items` items, and the operations that an application runs on it."""

    name: str
    full_size: int
    # The number of connections that take a turn together.
    group_size = 1

    def __init__(self, scale: float, depth: int = PIPELINE) -> None:
        self.depth = depth
        self.items = max(1000, int(self.full_size * scale))
        self.random = random.Random(1)

    def item(self, number: int) -> list[str]:
        """The commands that store one item."""
        raise NotImplementedError

    def operation(self) -> list[str]:
        raise NotImplementedError

    def popular(self) -> int:
        """An item. About half of the draws fall on a tenth of the items, which are scattered over the data set."""
        return int(self.random.random() ** 3 * self.items) * 104_729 % self.items

    def data(self) -> list[bytes]:
        """The pipelines that load the data set."""
        chunks = (range(first, min(first + 1000, self.items)) for first in range(0, self.items, 1000))
        return [encode([command for number in chunk for command in self.item(number)]) for chunk in chunks]

    def turn(self) -> Turn:
        commands: list[str] = []
        while len(commands) < self.depth:
            commands += self.operation()
        return Turn.of(commands)

    def turns(self, commands: int) -> list[Turn]:
        """Turns with at least this many commands in all."""
        turns = []
        while commands > 0:
            turns.append(self.turn())
            commands -= turns[-1].commands
        return turns


def load(server: Server, data: list[bytes]) -> None:
    for pipeline in data:
        server.send(pipeline)


class Cache(Workload):
    """Nine GETs to one SET. The median value has 100 bytes, and a few have thousands."""

    name, full_size = "cache", 1_000_000

    def item(self, number: int) -> list[str]:
        size = min(int(self.random.lognormvariate(4.6, 1.0)) + 1, 8000)
        return [f"SET cache:page:{number} {'v' * size} EX 3600"]

    def operation(self) -> list[str]:
        return self.item(self.popular()) if self.random.random() < 0.1 else [f"GET cache:page:{self.popular()}"]


class MultiGet(Cache):
    name = "multi-get"

    def operation(self) -> list[str]:
        return ["MGET" + "".join(f" cache:page:{self.popular()}" for _ in range(8))]


class Sessions(Workload):
    name, full_size = "sessions", 400_000

    def item(self, number: int) -> list[str]:
        key, token = f"session:{number:016x}", self.random.randbytes(16).hex()
        fields = f"user_id {number} created_at {1_700_000_000 + number} last_seen 1700000000 locale en-GB csrf_token {token}"
        return [f"HSET {key} {fields}", f"EXPIRE {key} 3600"]

    def operation(self) -> list[str]:
        key = f"session:{self.popular():016x}"
        return [f"HGETALL {key}", f"HSET {key} last_seen {self.random.getrandbits(31)}", f"EXPIRE {key} 3600"]


class JobQueue(Workload):
    """Four queues with a backlog, so all clients contend for six keys."""

    name, full_size = "job queue", 300_000
    JOB = "j" * 200

    def item(self, number: int) -> list[str]:
        return [f"LPUSH queue:{number % 4} {self.JOB}"]

    @classmethod
    def enqueue(cls, queue: str) -> list[str]:
        return ["MULTI", f"SADD queues {queue}", f"LPUSH {queue} {cls.JOB}", "EXEC"]

    def operation(self) -> list[str]:
        queue = f"queue:{self.random.randrange(4)}"
        return [*self.enqueue(queue), f"RPOP {queue}", "INCR stat:processed"]


class BlockedWorkers(JobQueue):
    """Nine workers block on an empty queue, and then a producer enqueues nine jobs. The backlog stays in other queues."""

    name, group_size = "blocked workers", 10

    def turn(self) -> Turn:
        queue, workers = f"queue:urgent:{self.random.randrange(4)}", self.group_size - 1
        return Turn.of(*[[f"BRPOP {queue} 60", "INCR stat:processed"]] * workers, self.enqueue(queue) * workers)


class Leaderboard(Workload):
    name, full_size = "leaderboard", 800_000

    def item(self, number: int) -> list[str]:
        return [f"ZADD board:{number % 8} {self.random.randrange(1_000_000)} player:{number}"]

    def operation(self) -> list[str]:
        number = self.popular()
        board, player = f"board:{number % 8}", f"player:{number}"
        points = self.random.randrange(100)
        return [f"ZINCRBY {board} {points} {player}", f"ZREVRANK {board} {player}", f"ZREVRANGE {board} 0 9 WITHSCORES"]


class RateLimiter(Workload):
    name, full_size = "rate limiter", 800_000
    SCRIPT = """
        local requests = redis.call('INCR', KEYS[1])
        if requests == 1 then redis.call('PEXPIRE', KEYS[1], ARGV[1]) end
        return requests"""
    DIGEST = hashlib.sha1(SCRIPT.encode()).hexdigest()

    def data(self) -> list[bytes]:
        return [wire("SCRIPT", "LOAD", self.SCRIPT), *super().data()]

    def item(self, number: int) -> list[str]:
        return [f"SET rate:{number} 1 EX 3600"]

    def operation(self) -> list[str]:
        return [f"EVALSHA {self.DIGEST} 1 rate:{self.popular()} 60000"]


class EventStream(Workload):
    """Capped streams, each with a consumer group that keeps up."""

    name, full_size = "event stream", 800_000
    STREAMS = 16

    def data(self) -> list[bytes]:
        return [*super().data(), encode([f"XGROUP CREATE events:{stream} g $" for stream in range(self.STREAMS)])]

    def item(self, number: int) -> list[str]:
        return [f"XADD events:{number % self.STREAMS} * type click user {number}"]

    def operation(self) -> list[str]:
        stream = f"events:{self.random.randrange(self.STREAMS)}"
        return [
            f"XADD {stream} MAXLEN ~ {self.items // self.STREAMS} * type click user {self.popular()}",
            f"XREADGROUP GROUP g c COUNT 1 NOACK STREAMS {stream} >",
        ]


class Timelines(Workload):
    """Lists of the 30 latest IDs."""

    name, full_size = "timelines", 150_000

    def item(self, number: int) -> list[str]:
        return [f"RPUSH timeline:{number}" + "".join(f" {self.random.getrandbits(50)}" for _ in range(30))]

    def operation(self) -> list[str]:
        key = f"timeline:{self.popular()}"
        if self.random.random() < 0.3:
            return [f"LPUSH {key} {self.random.getrandbits(50)}", f"LTRIM {key} 0 29"]
        return [f"LRANGE {key} 0 19"]


WORKLOADS: list[type[Workload]] = [
    Cache,
    MultiGet,
    Sessions,
    JobQueue,
    BlockedWorkers,
    Leaderboard,
    RateLimiter,
    EventStream,
    Timelines,
]
