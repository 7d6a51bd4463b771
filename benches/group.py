#!/usr/bin/env python3
"""What a group of three costs: its durable writes, its relay, and the pause when its primary goes away.

  micromamba create -p target/tools/etcd -c conda-forge etcd
  benches/group.py PEERS OURS [--etcd target/tools/etcd/bin/etcd] [--only etcd,valkey,relay,pause]

The group and etcd have their default settings, and fsync each write. Valkey has two replicas and `appendfsync always`, and
its clients send `WAITAOF 1 2 0` with each write. That can wait a second for the replicas' next report, so the other rows send
`WAIT 2 0`, which promises no fsync. All data are in TMPDIR, so point that at the disk to measure.

Values have 64 bytes, and clients write to the primary. Beside etcd, both sides get their load from this script, whose own
cost lowers the faster side's rate more. The relay rows compare a replica's group port with the primary's. The pause is the
longest time without an acknowledged write, for a client of another member. A ratio above 1 favours the group, or the relay.
"""

from __future__ import annotations

import argparse
import contextlib
import functools
import itertools
import pathlib
import random
import selectors
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable

import etcd
from rounds import take_turns
from server import ALWAYS, ROOT, Options, Program, Server, generate, keep, load_seconds, parser, until, wire
from table import AGAINST, RATE, Measure, Table

KEYS = 100_000
VALUE = b"v" * 64
SET = f"SET key:__rand_int__ {VALUE.decode()}"
GET = "GET key:__rand_int__"
GROUP_PORT, SENTINEL_PORT = 10_000, 20_000
WRITES = Measure("Durable writes per second", more_is_better=True)
# etcd drops a write that it forwards to a dead leader, and reports that only after seconds.
ATTEMPT_SECONDS = 0.1


class GroupOptions(Options):
    etcd: pathlib.Path


def group_parser(about: str | None) -> argparse.ArgumentParser:
    new = parser(about)
    new.add_argument("--etcd", type=pathlib.Path, default=ROOT / "target/tools/etcd/bin/etcd", help="the etcd program")
    return new


class Writer:
    """Sends `SET`, one at a time."""

    def __init__(self, line: socket.socket) -> None:
        self.line, self.unread = line, b""

    def send(self, key: bytes, value: bytes) -> None:
        self.unread = b""
        self.line.sendall(b"*3\r\n$3\r\nSET\r\n$%d\r\n%s\r\n$%d\r\n%s\r\n" % (len(key), key, len(value), value))

    def is_acknowledged_by(self, received: bytes) -> bool:
        self.unread += received
        if not b"+OK\r\n".startswith(self.unread):
            raise ConnectionError(self.unread.decode(errors="replace"))
        return self.unread.endswith(b"\n")


def member_port() -> int:
    """A free port whose two derived ports are free too. All three are below those that the kernel hands out."""
    while True:
        port = random.randrange(10_001, 12_000)
        with contextlib.suppress(OSError):
            for offset in (0, GROUP_PORT, SENTINEL_PORT):
                socket.create_server(("127.0.0.1", port + offset)).close()
            return port


class Member(Server):
    """It keeps its port at a restart, and does not serve before the others run."""

    def __init__(self, program: Program, port: int, settings: str, folder: str) -> None:
        self.port, self.client_port = port, port + GROUP_PORT
        super().__init__(program.name, program.command, f"{program.settings} {settings}", folder)

    def start(self) -> float:
        options = ["--port", str(self.port), "--bind", "127.0.0.1", "--dir", self.folder, "--save", ""]
        self.process = subprocess.Popen([*self.command, *options, *self.extra], stdout=subprocess.DEVNULL)
        return 0

    def info(self, field: str) -> str:
        if self.process.poll() is not None:
            sys.exit(f"a member ended with status {self.process.returncode}")
        # A change of role closes connections.
        with contextlib.suppress(OSError), self.connect() as self.line:
            return super().info(field)
        return ""

    def knows_the_others(self) -> bool:
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", self.port + SENTINEL_PORT)) as line:
            line.sendall(wire("INFO", "sentinel"))
            return b"slaves=2,sentinels=3" in line.recv(1 << 16)
        return False


class Group:
    """It ends with the stack."""

    writer = Writer

    def __init__(self, program: Program, stack: contextlib.ExitStack) -> None:
        ports: set[int] = set()
        while len(ports) < 3:
            ports.add(member_port())
        settings = "--auto-aof-rewrite-percentage 0 --group bench " + " ".join(f"127.0.0.1:{port}" for port in ports)
        self.members: list[Member] = []
        for port in ports:
            self.members.append(Member(program, port, settings, stack.enter_context(tempfile.TemporaryDirectory())))
            stack.callback(self.members[-1].stop)

    def primary(self) -> Member:
        """Waits until all members are in sync and can vote."""

        def leads_all(member: Member) -> bool:
            expected = {"state": "leading", "copies": "3", "witnesses_up": "3"}
            return all(member.info(f"durability_{field}") == value for field, value in expected.items())

        until("the group is complete", lambda: any(map(leads_all, self.members)), 0.1)
        until("the Sentinels know each other", lambda: all(map(Member.knows_the_others, self.members)), 0.1)
        return next(filter(leads_all, self.members))


Deployment = Group | etcd.Cluster


def valkey_with_replicas(options: Options, stack: contextlib.ExitStack) -> Server:
    program = Program("Valkey", [options.newest("valkey")], f"{ALWAYS} --repl-diskless-sync-delay 0 {options.peer_args}")
    primary = stack.enter_context(program.running())
    for _ in range(2):
        stack.enter_context(program.running(f"--replicaof 127.0.0.1 {primary.port}"))
    primary.call("SET", "first", "write")
    primary.call("WAITAOF", 1, 2, 0)
    return primary


def connect(deployment: Deployment, port: int, timeout: float) -> Writer | etcd.Writer:
    line = socket.create_connection(("127.0.0.1", port), timeout)
    line.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return deployment.writer(line)


def send(writer: Writer | etcd.Writer) -> None:
    writer.send(b"key:%012d" % random.randrange(KEYS), VALUE)


def receive(writer: Writer | etcd.Writer) -> bool:
    """Whether the write has been acknowledged."""
    if not (received := writer.line.recv(1 << 16)):
        raise ConnectionError("the server has closed the connection")
    return writer.is_acknowledged_by(received)


def write(writer: Writer | etcd.Writer) -> None:
    send(writer)
    while not receive(writer):
        pass


def write_rate(options: Options, writers: list[Writer | etcd.Writer]) -> list[float]:
    """Each client has one write in flight."""
    with selectors.DefaultSelector() as selector:
        began, count = time.perf_counter(), 0
        for writer in writers:
            selector.register(writer.line, selectors.EVENT_READ, writer)
            send(writer)
        while selector.get_map():
            for key, _ in selector.select():
                if receive(key.data):
                    count += 1
                    if time.perf_counter() - began < options.seconds:
                        send(key.data)
                    else:
                        selector.unregister(key.fileobj)
        return [count / (time.perf_counter() - began)]


def load(options: Options, server: Server, arguments: str, batch: int, share: float = 1) -> Callable[[], list[float]]:
    """A side that sends whole batches for about `--seconds`, and at least one. Only that share of its commands counts."""
    count = batch

    def run() -> list[float]:
        nonlocal count
        rate = count / load_seconds(options, server, count, f"-r {options.scaled(KEYS)} {arguments}")
        count = batch * max(1, round(rate * options.seconds / batch))
        return [rate * share]

    return run


def pause(deployment: Deployment, fault: signal.Signals) -> list[float]:
    primary = deployment.primary()
    port = next(member.client_port for member in deployment.members if member is not primary)
    acknowledged, has_ended = [time.perf_counter()], False
    primary.process.send_signal(fault)

    def write_until_after_the_end() -> bool:
        nonlocal has_ended
        with contextlib.suppress(OSError):
            writer = connect(deployment, port, ATTEMPT_SECONDS)
            with writer.line:
                while True:
                    has_ended = primary.process.poll() is not None
                    write(writer)
                    acknowledged.append(time.perf_counter())
                    if has_ended:
                        return True
        return False

    until("writes return", write_until_after_the_end)
    primary.start()
    deployment.primary()
    return [max(later - earlier for earlier, later in itertools.pairwise(acknowledged))]


def beside_etcd(options: Options, deployments: list[Deployment]) -> Table:
    table = Table(f"{AGAINST} etcd", WRITES)
    for name, clients in {"1 client": 1, "50 clients": 50}.items():
        with contextlib.ExitStack() as stack:
            sides = []
            for deployment in deployments:
                port = deployment.primary().client_port
                writers = [connect(deployment, port, 60) for _ in range(clients)]
                for writer in writers:
                    stack.enter_context(writer.line)
                sides.append(functools.partial(write_rate, options, writers))
            table.add(name, take_turns(options.rounds, sides))
    return table


def beside_valkey(options: Options, group: Group) -> Table:
    table, primary = Table(f"{AGAINST} Valkey", WRITES), group.primary()
    rows = {
        "WAITAOF, 50 clients": ("WAITAOF 1 2 0", 50, 1),
        "WAIT, 1 client": ("WAIT 2 0", 1, 1),
        "WAIT, 50 clients": ("WAIT 2 0", 50, 1),
        "WAIT, 50 clients, pipelines of 16": ("WAIT 2 0", 50, 16),
    }
    with contextlib.ExitStack() as stack:
        peers = [valkey_with_replicas(options, stack) for _ in range(2)]
        for name, (wait, clients, pipeline) in rows.items():
            ours = load(options, primary, f"-p {primary.client_port} -c {clients} -P {pipeline} {SET}", clients * pipeline)
            sequence = " ; ".join([SET] * pipeline + [wait])
            batch, share = clients * (pipeline + 1), pipeline / (pipeline + 1)
            theirs = [load(options, peer, f"-c {clients} -- {sequence}", batch, share) for peer in peers]
            table.add(name, take_turns(options.rounds, [ours, *theirs]), is_timer=wait.startswith("WAITAOF"))
    return table


def relay(options: Options, group: Group) -> Table:
    table, primary = Table(f"{AGAINST} a direct connection", RATE), group.primary()
    replica = next(member for member in group.members if member is not primary)
    generate(options, primary, options.scaled(KEYS), f"-P 100 -r {options.scaled(KEYS)} --sequential {SET}")
    rows = {"relayed GET": GET, "relayed GET, pipelines of 16": f"-P 16 {GET}", "relayed SET": SET}
    for name, command in rows.items():
        sides = [load(options, it, f"-p {it.client_port} -c 50 {command}", 50 * 16) for it in (replica, primary, primary)]
        table.add(name, take_turns(options.rounds, sides))
    return table


def pauses(options: Options, deployments: list[Deployment]) -> Table:
    table = Table(f"{AGAINST} etcd", Measure("Seconds without writes"))
    faults = {"the primary is killed": signal.SIGKILL, "the primary shuts down": signal.SIGTERM}
    for name, fault in faults.items():
        sides = [functools.partial(pause, deployment, fault) for deployment in deployments]
        # After a crash, etcd waits for its election timeout.
        table.add(name, take_turns(options.long_rounds, sides, warm_up=False), is_timer=fault == signal.SIGKILL)
    return table


def measure(options: GroupOptions) -> list[Table]:
    needs_etcd = options.wants("etcd") or options.wants("pause")
    if needs_etcd and not shutil.which(options.etcd):
        sys.exit(f"{options.etcd} is missing: {etcd.HOW_TO_INSTALL}")
    with contextlib.ExitStack() as stack:
        group = Group(options.our_program(), stack)
        deployments: list[Deployment] = [group, *(etcd.Cluster(options.etcd, stack) for _ in range(2 * needs_etcd))]
        parts: dict[str, Callable[[], Table]] = {
            # First, because a restarted member loads all that has been written.
            "pause": lambda: pauses(options, deployments),
            "etcd": lambda: beside_etcd(options, deployments),
            "valkey": lambda: beside_valkey(options, group),
            "relay": lambda: relay(options, group),
        }
        tables = {name: part() for name, part in parts.items() if options.wants(name)}
    # The page has the pauses last.
    return [tables[name] for name in sorted(tables, key=lambda name: name == "pause")]


if __name__ == "__main__":
    arguments = group_parser(__doc__).parse_args(namespace=GroupOptions())
    keep(arguments, {name: row for table in measure(arguments) for name, row in table.figures().items()})
