#!/usr/bin/env python3
"""How long a day of one write per second takes to restore from S3 at 50 ms per request.

  benches/restore_day.py target/release/rubellite [--logs 86400] [--latency-ms 50]

The archive is generated in format 1, and served from memory on the loopback address. It needs the Python package xxhash.
"""

from __future__ import annotations

import argparse
import asyncio
import bisect
import contextlib
import importlib
import json
import resource
import struct
import tempfile
import time
import urllib.parse

from server import wire

xxh3 = importlib.import_module("xxhash").xxh3_64_intdigest
HISTORY = "a" * 40
BEGAN_MS = 1_700_000_000_000
PAGE = 1000


def generate(logs: int) -> dict[str, bytes]:
    directory, rdb = f"main/{HISTORY}", b"REDIS0010\xff" + bytes(8)
    base = f"{directory}/base-{0:020}-{BEGAN_MS}"
    documents = {
        "format.json": {"version": 1, "deployment": HISTORY, "cluster": False, "founder": HISTORY},
        f"{directory}/parent.json": {"began": BEGAN_MS, "parents": []},
        f"{base}.json": {"size": len(rdb), "checksum": f"{xxh3(rdb):016x}", "keys": 0, "stream_db": 0, "databases": 16},
    }
    objects = {key: json.dumps(document).encode() for key, document in documents.items()} | {f"{base}.rdb": rdb}
    offset, notes = 0, b'{"layouts":[],"moves":[]}'
    for second in range(logs):
        stream, until = wire("SET", second, "value"), BEGAN_MS + (second + 1) * 1000
        key = f"{directory}/log-{offset:020}-{offset + len(stream):020}-{until}"
        body = struct.pack("<IqQI", 1, until - 500, offset, len(notes)) + notes + stream
        # An LZ4 block of literals only.
        log = b"RBLOG001" + struct.pack("<IBB", len(body), 0xF0, len(body) - 15) + body
        objects[key] = log + struct.pack("<Q", xxh3(log, seed=xxh3(key.encode())))
        offset += len(stream)
    return objects


class Bucket:
    def __init__(self, objects: dict[str, bytes], latency: float) -> None:
        self.objects, self.keys, self.latency, self.requests = objects, sorted(objects), latency, 0

    def listing(self, query: dict[str, str]) -> bytes:
        prefix, after = query.get("prefix", ""), query.get("continuation-token", query.get("start-after", ""))
        first = bisect.bisect_right(self.keys, max(prefix, after))
        keys = [key for key in self.keys[first : first + PAGE] if key.startswith(prefix)]
        date = "<LastModified>2026-01-01T00:00:00Z</LastModified>"
        rows = [f"<Contents><Key>{key}</Key><Size>{len(self.objects[key])}</Size>{date}</Contents>" for key in keys]
        if len(keys) == PAGE:
            rows.append(f"<NextContinuationToken>{keys[-1]}</NextContinuationToken>")
        return f"<ListBucketResult>{''.join(rows)}</ListBucketResult>".encode()

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer), contextlib.suppress(EOFError, ConnectionError, asyncio.CancelledError):
            while True:
                path, _, query = (await reader.readuntil(b"\r\n\r\n")).decode().split()[1].partition("?")
                self.requests += 1
                await asyncio.sleep(self.latency)
                if query:
                    status, body = "200 OK", self.listing(dict(urllib.parse.parse_qsl(query)))
                elif body := self.objects.get(path.removeprefix("/bucket/"), b""):
                    status = f"206 Partial Content\r\nContent-Range: bytes 0-{len(body) - 1}/{len(body)}"
                else:
                    status = "404 Not Found"
                writer.write(f"HTTP/1.1 {status}\r\nContent-Length: {len(body)}\r\n\r\n".encode() + body)


async def measure(program: str, logs: int, latency_ms: float) -> None:
    bucket = Bucket(generate(logs), latency_ms / 1000)
    listener = await asyncio.start_server(bucket.serve, "127.0.0.1", 0)
    environment = {
        "AWS_ENDPOINT_URL": f"http://127.0.0.1:{listener.sockets[0].getsockname()[1]}",
        "AWS_ACCESS_KEY_ID": "not-a-real-key",
        "AWS_SECRET_ACCESS_KEY": "not-a-real-secret",
    }
    with tempfile.TemporaryDirectory() as directory:
        began, command = time.perf_counter(), [program, "restore", "s3://bucket", directory]
        process = await asyncio.create_subprocess_exec(*command, env=environment, stdout=asyncio.subprocess.PIPE)
        output = (await process.communicate())[0].decode()
        seconds = time.perf_counter() - began
    if process.returncode or f"\n{logs} keys" not in output:
        raise SystemExit(f"the restore has failed: {output}")
    cpu = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
    print(f"{logs} logs at {latency_ms:g} ms: {seconds:.1f} s, {cpu:.1f} s of CPU, {bucket.requests} requests")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", help="our program, under the name rubellite")
    parser.add_argument("--logs", type=int, default=86_400)
    parser.add_argument("--latency-ms", type=float, default=50)
    options = parser.parse_args()
    asyncio.run(measure(options.program, options.logs, options.latency_ms))


if __name__ == "__main__":
    main()
