#!/usr/bin/env python3
"""TLS beside a peer's server: what an operation and a handshake cost, and the same without TLS.

  benches/tls.py PEERS OURS [--ours-args '--threads 1']

Both servers have the certificates of this repository's tests. The load generator shares the processors, so the server's
processor time is told; above 1 we are better.
"""

from __future__ import annotations

import pathlib
import socket
import ssl
import statistics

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
}
HANDSHAKES = 1000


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


def operation(options: Options, server: Server, name: str, secure: bool) -> float:
    """Microseconds of the server's processor time."""
    count, arguments = ROWS[name]
    count = max(1000, int(count * options.scale))
    before = server.cpu()
    if secure:
        generate(options, server, count, f"{SECURE} -p {secure_port(server)} {arguments}")
    else:
        generate(options, server, count, arguments)
    return (server.cpu() - before) / count * 1e6


def handshake(options: Options, server: Server) -> float:
    """The same for a new client, who has never been here."""
    port, count = secure_port(server), max(50, int(HANDSHAKES * options.scale))
    context = ssl.create_default_context(cafile=str(AUTHORITY))
    context.check_hostname = False
    context.load_cert_chain(CLIENT, KEY)
    before = server.cpu()
    for _ in range(count):
        with socket.create_connection(("127.0.0.1", port)) as line, context.wrap_socket(line) as secured:
            secured.sendall(b"PING\r\n")
            secured.recv(100)
    return (server.cpu() - before) / count * 1e6


def main() -> None:
    options = parser(__doc__).parse_args(namespace=Options())
    figures: dict[str, dict[str, float]] = {}
    print(f"{'us of processor time':22} {'ours':>10} {options.peer:>10}   ratio")
    with both(options) as servers:

        def row(name: str, costs: list[tuple[float, ...]]) -> None:
            ours, peer = (statistics.median(one[who] for one in costs) for who in (0, 1))
            figures[name] = {"ours": ours, "peer": peer, "ratio": round(peer / ours, 3)}
            print(f"{name:22} {ours:10.2f} {peer:10.2f}  {peer / ours:5.2f}x", flush=True)

        for name in ROWS:
            for secure in (True, False):
                rounds = range(options.rounds)
                costs = [tuple(operation(options, server, name, secure) for server in servers) for _ in rounds]
                row(f"{name}{' tls' if secure else ''}", costs)
        row("handshake", [tuple(handshake(options, server) for server in servers) for _ in range(options.rounds)])
    keep(options, figures)


if __name__ == "__main__":
    main()
