"""A plain client, and a writer that remembers what was acknowledged."""

import itertools
import secrets
import socket
import ssl
import threading
import time
from collections.abc import Callable
from typing import Any


class Refused(Exception):
    """An error reply."""


class Connection:
    def __init__(self, host: str, user: str, password: str, tls: ssl.SSLContext | None) -> None:
        # A proxy on a dead node stays in the Service for most of a minute.
        self.socket = socket.create_connection((host, 6379), timeout=3)
        self.socket.settimeout(25)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_hostname="db")
        self.input = self.socket.makefile("rb")
        self("AUTH", user, password)

    def __call__(self, *words: object) -> Any:
        self.socket.sendall((f"*{len(words)}\r\n" + "".join(f"${len(str(word).encode())}\r\n{word}\r\n" for word in words)).encode())
        return self.reply()

    def reply(self) -> Any:
        line = self.input.readline().decode().strip()
        match line[:1], line[1:]:
            case "", _:
                raise ConnectionResetError("closed")
            case "-", text:
                raise Refused(text)
            case "$", length:
                return None if length == "-1" else self.input.read(int(length) + 2)[:-2].decode()
            case "*", count:
                return [self.reply() for _ in range(int(count))]
        return line[1:]


class Writer(threading.Thread):
    """Like client libraries, it reconnects and repeats a command once if its connection was closed. Any other failure is an error."""

    def __init__(self, connect: Callable[[], Connection]) -> None:
        super().__init__(daemon=True)
        self.connect = connect
        self.connection: Connection | None = None
        self.acknowledged: list[str] = []
        self.errors: list[str] = []
        self.stopped = threading.Event()
        self.longest_pause = 0.0
        self.reconnects = 0

    def write(self, key: str) -> None:
        if self.connection:
            try:
                self.connection("SET", key, key)
                return
            except (ConnectionError, ssl.SSLEOFError):
                self.reconnects += 1
        self.connection = self.connect()
        self.connection("SET", key, key)

    def run(self) -> None:
        prefix, last = secrets.token_hex(4), time.monotonic()
        for number in itertools.takewhile(lambda _: not self.stopped.wait(0.1), itertools.count()):
            try:
                self.write(f"{prefix}:{number}")
                self.acknowledged.append(f"{prefix}:{number}")
                self.longest_pause, last = max(self.longest_pause, time.monotonic() - last), time.monotonic()
            except (OSError, KeyError, Refused) as error:  # A deleted resource has no Secret.
                self.errors.append(f"{time.strftime('%X')} {error!r}")
                self.connection = None
