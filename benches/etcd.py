"""Three etcd members to compare a group with, and the part of gRPC that a write needs."""

from __future__ import annotations

import contextlib
import http.client
import pathlib
import socket
import struct
import subprocess
import tempfile

from server import free_port, until

DATA, HEADERS, RST_STREAM, SETTINGS, PING, GOAWAY, WINDOW_UPDATE = 0, 1, 3, 4, 6, 7, 8
END_STREAM = ACK = 1
END_HEADERS = 4
FRAME_HEAD = 9
HOW_TO_INSTALL = "run `micromamba create -p target/tools/etcd -c conda-forge etcd`, or pass --etcd"


def version(program: pathlib.Path) -> str:
    """The first line of the output is `etcd Version: 3.4.16`."""
    output = subprocess.run([program, "--version"], capture_output=True, text=True, check=True).stdout
    return output.partition("\n")[0].rpartition(" ")[2]


def frame(kind: int, flags: int, stream: int, payload: bytes = b"") -> bytes:
    return len(payload).to_bytes(3) + struct.pack("!BBI", kind, flags, stream) + payload


def short(text: bytes) -> bytes:
    """A string of under 127 bytes, which HPACK and Protocol Buffers encode alike."""
    return bytes([len(text)]) + text


PUT = b"".join(
    b"\0" + short(name) + short(value)
    for name, value in [
        (b":method", b"POST"),
        (b":scheme", b"http"),
        (b":path", b"/etcdserverpb.KV/Put"),
        (b":authority", b"etcd"),
        (b"content-type", b"application/grpc"),
        (b"te", b"trailers"),
    ]
)


class Writer:
    """Calls `KV.Put` over HTTP/2, one call at a time. etcd's JSON gateway would be slower."""

    def __init__(self, line: socket.socket) -> None:
        self.line, self.stream, self.unread, self.has_reply = line, -1, b"", False
        window = frame(WINDOW_UPDATE, 0, 0, struct.pack("!I", 1 << 30))
        line.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(SETTINGS, 0, 0) + window)

    def send(self, key: bytes, value: bytes) -> None:
        self.stream, self.has_reply = self.stream + 2, False
        message = b"\x0a" + short(key) + b"\x12" + short(value)
        body = struct.pack("!BI", 0, len(message)) + message
        self.line.sendall(frame(HEADERS, END_HEADERS, self.stream, PUT) + frame(DATA, END_STREAM, self.stream, body))

    def is_acknowledged_by(self, received: bytes) -> bool:
        self.unread += received
        is_done = False
        while len(self.unread) >= (end := FRAME_HEAD + int.from_bytes(self.unread[:3])):
            kind, flags, payload = self.unread[3], self.unread[4], self.unread[FRAME_HEAD:end]
            self.unread = self.unread[end:]
            if kind in (SETTINGS, PING) and not flags & ACK:
                self.line.sendall(frame(kind, ACK, 0, payload if kind == PING else b""))
            self.has_reply |= kind == DATA
            is_done |= kind == HEADERS and bool(flags & END_STREAM)
            # A call that fails has trailers, but no message.
            if kind in (RST_STREAM, GOAWAY) or (is_done and not self.has_reply):
                raise ConnectionError("etcd has refused a write")
        return is_done


class Member:
    def __init__(self, command: list[str | pathlib.Path], port: int) -> None:
        self.command, self.client_port = command, port
        self.start()

    def start(self) -> None:
        self.process = subprocess.Popen(self.command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    def stop(self) -> None:
        self.process.kill()
        self.process.wait()

    def page(self, path: str) -> bytes:
        link = http.client.HTTPConnection("127.0.0.1", self.client_port, timeout=5)
        with contextlib.suppress(OSError, http.client.HTTPException), contextlib.closing(link):
            link.request("GET", path)
            return link.getresponse().read()
        return b""


class Cluster:
    """With etcd's default settings. It ends with the stack."""

    writer = Writer

    def __init__(self, program: pathlib.Path, stack: contextlib.ExitStack) -> None:
        peers = {f"member{number}": f"http://127.0.0.1:{free_port()}" for number in range(3)}
        self.members: list[Member] = []
        for name, peer in peers.items():
            port, directory = free_port(), stack.enter_context(tempfile.TemporaryDirectory())
            flags = {
                "name": name,
                "data-dir": directory,
                "initial-cluster": ",".join(map("=".join, peers.items())),
                "listen-peer-urls": peer,
                "initial-advertise-peer-urls": peer,
                "listen-client-urls": f"http://127.0.0.1:{port}",
                "advertise-client-urls": f"http://127.0.0.1:{port}",
            }
            self.members.append(Member([program, *(f"--{flag}={value}" for flag, value in flags.items())], port))
            stack.callback(self.members[-1].stop)

    def primary(self) -> Member:
        """Waits until all members are healthy."""
        until("etcd is healthy", lambda: all(b'"health":"true"' in it.page("/health") for it in self.members), 0.1)
        return next(it for it in self.members if b"\netcd_server_is_leader 1" in it.page("/metrics"))
