#!/usr/bin/env python3
"""TLS beside a peer's server: what an operation and a handshake cost, and the same without TLS.

  benches/tls.py PEERS OURS [--ours-args '--threads 1']

Both servers have the certificates of this repository's tests. Where the load generator is the slower part, the server's
processor time says more than the rate; above 1 we are better.
"""

from __future__ import annotations

import itertools
import pathlib
import socket
import statistics

from pair import Figures, show
from server import Options, Server, both, generate, keep, parser

CERTIFICATES = pathlib.Path(__file__).resolve().parent.parent / "crates/tls/certificates"
AUTHORITY, CLIENT, KEY = (CERTIFICATES / name for name in ("authority.crt", "client.crt", "client.key"))
SECURE = f"--tls --cacert {AUTHORITY} --cert {CLIENT} --key {KEY}"
USUAL = "-c 50 -r 100000 -d 64"
ROWS = {
    "get": (100_000, f"{USUAL} -t get"),
    "set": (100_000, f"{USUAL} -t set"),
    "get-p16": (600_000, f"{USUAL} -P 16 -t get"),
    "set-p16": (600_000, f"{USUAL} -P 16 -t set"),
    "connect": (1000, "-c 20 -k 0 -t ping_mbulk"),
}


def secure_port(server: Server) -> int:
    """The port for TLS, which the server opens when it is asked for the first time."""
    told = server.say("CONFIG", "GET", "tls-port").split(b"\r\n")
    if (port := int(told[-2])) == 0:
        with socket.socket() as free:
            free.bind(("127.0.0.1", 0))
            port = free.getsockname()[1]
        files = {"tls-cert-file": "server.crt", "tls-key-file": "server.key", "tls-ca-cert-file": "authority.crt"}
        words = [word for name, file in files.items() for word in (name, str(CERTIFICATES / file))]
        if not (reply := server.say("CONFIG", "SET", *words, "tls-port", port)).startswith(b"+OK"):
            raise SystemExit(f"{server.name}: {reply.decode(errors='replace')}")
    return port


def operation(options: Options, server: Server, name: str, secure: bool) -> tuple[float, float]:
    """How many in a second, and microseconds of the server's processor time for one."""
    count, arguments = ROWS[name]
    count = max(100, int(count * options.scale))
    if secure:
        arguments = f"{SECURE} -p {secure_port(server)} {arguments}"
    before = server.cpu()
    rate = generate(options, server, count, arguments)
    return rate, (server.cpu() - before) / count * 1e6


def main() -> None:
    options = parser(__doc__).parse_args(namespace=Options())
    figures: Figures = {}
    print(f"{'':26} {'ours':>14} {options.peer:>14}")
    with both(options) as servers:
        for name, secure in itertools.product(ROWS, (True, False)):
            row = f"{name} tls" if secure else name
            if options.only and not any(part in row for part in options.only):
                continue
            rounds = [[operation(options, server, name, secure) for server in servers] for _ in range(options.rounds)]
            for what, (suffix, unit) in enumerate((("", "op/s"), (" cpu", "us/op"))):
                ours, peer = (statistics.median(one[who][what] for one in rounds) for who in (0, 1))
                show(figures, row + suffix, ours, peer, unit, more_is_better=not suffix)
    keep(options, figures)


if __name__ == "__main__":
    main()
