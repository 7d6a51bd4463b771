"""Starts the servers under measurement, sends them commands, and reads their CPU time and memory."""

from __future__ import annotations

import argparse
import collections
import contextlib
import dataclasses
import json
import os
import pathlib
import re
import select
import shlex
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Sequence

Word = str | bytes | int

ROOT = pathlib.Path(__file__).resolve().parent.parent
MARK = b"~end~of~batch~"
PEERS = ["valkey", "redis"]
AOF = "--appendonly yes --auto-aof-rewrite-percentage 0"
ALWAYS = f"{AOF} --appendfsync always"
CLUSTER = "--cluster-enabled yes"
THREE_SHARDS = [(0, 5460), (5461, 10922), (10923, 16383)]
RECENT_PORTS: collections.deque[int] = collections.deque(maxlen=1000)
RECENT_PORTS_LOCK = threading.Lock()


def wire(*words: Word) -> bytes:
    """One request as it goes over the wire."""
    encoded = [word if isinstance(word, bytes) else str(word).encode() for word in words]
    return b"*%d\r\n" % len(encoded) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in encoded)


def free_port() -> int:
    """A loopback port that is unused at the moment, and was not recently given to a server that may still be starting."""
    while True:
        with RECENT_PORTS_LOCK, socket.socket() as free:
            free.bind(("127.0.0.1", 0))
            if (port := int(free.getsockname()[1])) not in RECENT_PORTS:
                RECENT_PORTS.append(port)
                return port


def until(what: str, condition: Callable[[], bool], pause: float = 0.005) -> None:
    deadline = time.monotonic() + 300
    while not condition():
        if time.monotonic() > deadline:
            sys.exit(f"timed out waiting until {what}")
        time.sleep(pause)


class Server:
    """A process and one connection to it."""

    def __init__(self, name: str, command: Sequence[str | pathlib.Path], extra: str, folder: str) -> None:
        self.name, self.command, self.extra, self.folder = name, command, shlex.split(extra), folder
        self.start()

    def start(self) -> float:
        """Starts the process, and returns the seconds until it answered."""
        self.port = free_port()
        options = ["--port", str(self.port), "--bind", "127.0.0.1", "--dir", self.folder, "--save", ""]
        began = time.perf_counter()
        self.process = subprocess.Popen(
            [*self.command, *options, *self.extra], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
        )
        while True:
            with contextlib.suppress(OSError):
                self.line = self.connect()
                if self.say("PING").startswith(b"+PONG"):
                    seconds = time.perf_counter() - began
                    # Earlier attempts may have been counted as LOADING errors.
                    self.say("CONFIG", "RESETSTAT")
                    return seconds
            if self.process.poll() is not None:
                sys.exit(f"{self.name}: the server ended with status {self.process.returncode}")
            time.sleep(0.01)

    def stop(self) -> None:
        self.process.kill()
        self.process.wait()

    @contextlib.contextmanager
    def stopped(self) -> Iterator[None]:
        """The server finds all at once what is sent during the block."""
        self.process.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, self.process.pid, os.WSTOPPED | os.WEXITED)
        try:
            yield
        finally:
            self.process.send_signal(signal.SIGCONT)

    def wait_until_asleep(self) -> None:
        """Waits until no thread runs or waits for a CPU or the disk."""
        tasks = f"/proc/{self.process.pid}/task"

        def is_active(thread: str) -> bool:
            with contextlib.suppress(OSError), open(f"{tasks}/{thread}/stat", "rb", buffering=0) as stat:
                return stat.read(100).rpartition(b") ")[2][:1] in (b"R", b"D")
            return False

        until("the server sleeps", lambda: not any(map(is_active, os.listdir(tasks))), 0.0002)

    def connect(self) -> socket.socket:
        line = socket.create_connection(("127.0.0.1", self.port), 600)
        line.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return line

    def accepted(self) -> socket.socket:
        """A new connection that the server has already served."""
        line = self.connect()
        line.sendall(wire("PING"))
        if line.recv(100) != b"+PONG\r\n":
            sys.exit(f"{self.name} has refused a client; raise the limit of open files")
        return line

    def say(self, *words: Word) -> bytes:
        """A reply that is one line or one string."""
        self.line.sendall(wire(*words))
        got = self.line.recv(1 << 20)
        while got[:1] == b"$" and got[:2] != b"$-" and len(got) < int(got[1 : got.index(b"\r\n")]):
            got += self.line.recv(1 << 20)
        return got

    def call(self, *words: Word) -> bytes:
        """Like `say`, for a command that must succeed."""
        reply = self.say(*words)
        if reply.startswith(b"-"):
            sys.exit(f"{self.name}: {words[0]!s}: {reply.decode(errors='replace').strip()}")
        return reply

    def check_no_errors(self) -> None:
        """Ends the benchmark if any command has failed, because errors are cheaper than the work to be measured."""
        if b"errorstat_" in (errors := self.say("INFO", "errorstats")):
            sys.exit(f"{self.name}: commands have failed: {errors.decode().partition('Errorstats')[2].strip()}")

    def info(self, field: str) -> str:
        found = re.search(rf"^{field}:(.*?)\r?$", self.say("INFO", "everything").decode(errors="replace"), re.M)
        return found.group(1) if found else ""

    def commands(self) -> int:
        return int(self.info("total_commands_processed"))

    def send(self, batch: bytes) -> bytes:
        """Sends a pipeline and reads all of its replies, while still sending; returns the first bytes."""
        # Joining the two would copy the batch, which takes longer than a server needs for long values.
        left, behind, end = memoryview(batch), memoryview(wire("ECHO", MARK)), MARK + b"\r\n"
        tail = first = b""
        self.line.setblocking(False)
        try:
            while True:
                if not left:
                    left, behind = behind, left
                readable, writable, _ = select.select([self.line], [self.line] if left else [], [], 120)
                if not readable and not writable:
                    raise TimeoutError(f"{self.name} does not answer")
                if writable:
                    with contextlib.suppress(BlockingIOError):
                        left = left[self.line.send(left[: 1 << 18]) :]
                if readable:
                    got = self.line.recv(1 << 20)
                    if not got:
                        raise EOFError(f"{self.name} has closed the connection")
                    first = first or got[:200]
                    tail = (tail + got[-40:])[-40:]
                    if tail.endswith(end):
                        return first
        finally:
            self.line.setblocking(True)

    def drop(self, *words: Word) -> None:
        """Runs a command that deletes, and waits until that is freed."""
        self.say(*words)
        while self.info("lazyfree_pending_objects") != "0":
            time.sleep(0.02)

    def cpu(self) -> float:
        """Seconds of CPU time, including those of threads that have ended. /proc has only coarse ticks for that."""
        # The clock that clock_getcpuclockid(3) returns on Linux.
        return time.clock_gettime(~self.process.pid << 3 | 2)

    def resident(self) -> int:
        """Bytes of resident memory, without the program's own pages."""
        status = pathlib.Path(f"/proc/{self.process.pid}/status").read_text()
        found = re.search(r"RssAnon:\s+(\d+)", status)
        return int(found.group(1)) * 1024 if found else 0

    def copied(self) -> int:
        """Bytes that forked children hold for themselves."""
        children = subprocess.run(["pgrep", "-P", str(self.process.pid)], capture_output=True, text=True).stdout
        total = 0
        for child in children.split():
            with contextlib.suppress(OSError):
                rollup = pathlib.Path(f"/proc/{child}/smaps_rollup").read_text()
                total += sum(int(dirty) * 1024 for dirty in re.findall(r"Private_Dirty:\s+(\d+)", rollup))
        return total


def longest_wait(server: Server, work: Callable[[], object], *words: Word) -> float:
    """The longest wait, in seconds, of a client that sends one request after the other while `work` runs."""
    worst, over = [0.0], threading.Event()
    request = wire(*words)

    def ask(line: socket.socket) -> None:
        # Once at least: work that is short is over before this thread has begun.
        while True:
            began = time.perf_counter()
            line.sendall(request)
            line.recv(1 << 16)
            worst[0] = max(worst[0], time.perf_counter() - began)
            if over.wait(0.001):
                return

    with server.connect() as line:
        client = threading.Thread(target=ask, args=(line,))
        client.start()
        try:
            work()
        finally:
            over.set()
            client.join()
    return worst[0]


@dataclasses.dataclass(frozen=True)
class Program:
    """A server program, with the settings that all its processes get."""

    name: str
    command: Sequence[str | pathlib.Path]
    settings: str = ""

    def cli(self) -> pathlib.Path:
        """The command-line client beside the server."""
        server = pathlib.Path(self.command[0])
        return server.with_name(server.name.replace("server", "cli"))

    @contextlib.contextmanager
    def running(self, settings: str = "") -> Iterator[Server]:
        # The default port of the cluster bus, 10,000 higher, may not exist.
        bus = f"--cluster-port {free_port()}" if "--cluster-enabled" in settings else ""
        with tempfile.TemporaryDirectory() as directory:
            server = Server(self.name, self.command, f"{self.settings} {bus} {settings}", directory)
            try:
                yield server
            finally:
                server.stop()


def own_all_slots(server: Server) -> None:
    server.call("CLUSTER", "ADDSLOTSRANGE", "0", "16383")
    until("the cluster is up", lambda: b"cluster_state:ok" in server.say("CLUSTER", "INFO"))


def start_cluster(
    program: Program, stack: contextlib.ExitStack, shards: Sequence[tuple[int, int]], spare: int = 0, settings: str = ""
) -> list[Server]:
    """A primary for each range of slots, then `spare` nodes without slots. They end with the stack."""
    nodes = [stack.enter_context(program.running(f"--cluster-enabled yes {settings}")) for _ in range(len(shards) + spare)]
    for epoch, (node, slots) in enumerate(zip(nodes, shards, strict=False), 1):
        node.call("CLUSTER", "ADDSLOTSRANGE", *slots)
        node.call("CLUSTER", "SET-CONFIG-EPOCH", epoch)
    bus = nodes[0].call("CONFIG", "GET", "cluster-port").split()[-1]
    for node in nodes[1:]:
        node.call("CLUSTER", "MEET", "127.0.0.1", nodes[0].port, bus)
    until("the cluster is up", lambda: all(b"cluster_state:ok" in node.say("CLUSTER", "INFO") for node in nodes))
    return nodes


class Options(argparse.Namespace):
    """The options of all benchmarks."""

    peers: pathlib.Path
    ours: pathlib.Path
    peer: str | None
    ours_args: str
    peer_args: str
    only: list[str]
    rounds: int
    long_rounds: int
    seconds: float
    scale: float
    json: pathlib.Path | None
    generator: pathlib.Path | None

    def wants(self, name: str) -> bool:
        return not self.only or any(part.lower() in name.lower() for part in self.only)

    def scaled(self, amount: int) -> int:
        return max(1000, int(amount * self.scale))

    def newest(self, peer: str) -> pathlib.Path:
        """`.ci/peers` puts the newest Redis into a directory of its own."""
        programs = [self.peers.resolve() / directory / f"{peer}-server" for directory in ("redis-8.8/bin", "bin")]
        return next(filter(pathlib.Path.exists, programs), programs[-1])

    def all_programs(self) -> list[Program]:
        """The sides that rounds.py expects: Rubellite, Valkey and Redis or the one --peer names, and the control."""
        names = [self.peer] if self.peer else PEERS
        peers = [Program(name.capitalize(), [self.newest(name)], self.peer_args) for name in names]
        return [self.our_program(), *peers, peers[0]]

    def load_generator(self) -> pathlib.Path:
        """It is the same for all servers."""
        return self.generator or self.peers / "bin/valkey-benchmark"

    def our_program(self) -> Program:
        return Program("Rubellite", [self.ours.absolute()], self.ours_args)


def positive(text: str) -> int:
    if not text.isdecimal() or int(text) < 1:
        raise argparse.ArgumentTypeError(f"{text!r} is not a positive integer")
    return int(text)


def parser(about: str | None) -> argparse.ArgumentParser:
    new = argparse.ArgumentParser(description=about, formatter_class=argparse.RawDescriptionHelpFormatter)
    new.add_argument("peers", type=pathlib.Path, help="the directory that .ci/peers has filled")
    new.add_argument("ours", type=pathlib.Path, help="our program, under the name redis-server")
    new.add_argument("--peer", choices=PEERS, help="by default the better of both in the tables of the report")
    new.add_argument("--ours-args", default="", help="options for our server, as one word")
    new.add_argument("--peer-args", default="", help="options for the peer's, as one word")
    new.add_argument("--only", default="", type=lambda text: list(filter(None, text.split(","))), help="parts of names")
    new.add_argument("--rounds", type=positive, default=21)
    new.add_argument("--long-rounds", type=positive, default=3, help="the rounds where each takes many seconds")
    new.add_argument("--seconds", type=float, default=0.25, help="the length of a round, where it is limited by time")
    new.add_argument("--scale", type=float, default=1.0, help="a factor for the numbers of keys and requests")
    new.add_argument("--json", type=pathlib.Path, help="a file for the figures")
    new.add_argument("--generator", type=pathlib.Path, help="what makes the load, if not the peers' valkey-benchmark")
    return new


@contextlib.contextmanager
def all_servers(options: Options) -> Iterator[list[Server]]:
    """A server for each side. They end with the block."""
    with contextlib.ExitStack() as stack:
        yield [stack.enter_context(program.running()) for program in options.all_programs()]


@contextlib.contextmanager
def on_cpus(cpus: set[int]) -> Iterator[None]:
    """Limits this process to these CPUs. Processes that it starts meanwhile keep the limit."""
    former = os.sched_getaffinity(0)
    os.sched_setaffinity(0, cpus)
    try:
        yield
    finally:
        os.sched_setaffinity(0, former)


@contextlib.contextmanager
def pinned_servers(options: Options, generator_cpus: int) -> Iterator[list[Server]]:
    """Like `all_servers`, but this process keeps so many CPUs to itself, and the servers share the others."""
    cpus = sorted(os.sched_getaffinity(0))
    if len(cpus) < 2:
        sys.exit("this benchmark needs two CPUs")
    with on_cpus(set(cpus[:-generator_cpus])), all_servers(options) as servers, on_cpus(set(cpus[-generator_cpus:])):
        yield servers


def generator_command(options: Options, server: Server, count: int, arguments: str) -> list[str | pathlib.Path]:
    return [options.load_generator(), "-p", str(server.port), "-n", str(count), *shlex.split(arguments)]


@contextlib.contextmanager
def under_load(options: Options, server: Server, arguments: str) -> Iterator[int]:
    """Runs the load generator during the block, which starts after a thousand commands. Yields its process ID."""
    started = server.commands() + 1000
    with subprocess.Popen(generator_command(options, server, 2**31 - 1, f"-q {arguments}"), stdout=subprocess.DEVNULL) as generator:
        try:
            until("the load has started", lambda: server.commands() > started or generator.poll() is not None)
            yield generator.pid
            if generator.poll() is not None:
                sys.exit(f"{server.name}: the load generator ended with status {generator.returncode}")
        finally:
            generator.kill()


def generate(options: Options, server: Server, count: int, arguments: str) -> float:
    """Runs the load generator and returns the requests per second."""
    command = generator_command(options, server, count, f"-q {arguments}")
    text = subprocess.run(command, capture_output=True, text=True, check=True).stdout
    rates = re.findall(r"([\d.]+) requests per second", text.replace("\r", "\n"))
    return float(rates[-1]) if rates else 0.0


def load_seconds(options: Options, server: Server, count: int, arguments: str) -> float:
    """Runs the load generator and returns how long the requests took, without the time to start and connect."""
    rate = generate(options, server, count, arguments)
    # The generator's clock has whole milliseconds.
    return count / rate if rate else 0.001


def keep(options: Options, figures: object) -> None:
    """Writes the figures to the file that was asked for."""
    if options.json:
        options.json.write_text(json.dumps(figures, indent=1) + "\n")
