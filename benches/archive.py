#!/usr/bin/env python3
"""What archiving to a directory costs, and how a restore grows with the data.

  benches/archive.py PEERS OURS [--only throughput,restore]

Pipelined SETs run in turns on a server with archive-url and on one without; each figure is the median of the rounds. Then 100 MB and
1 GB are restored, half from a base and half from logs. Values are random, so that they do not compress. All files are in TMPDIR.
"""

from __future__ import annotations

import contextlib
import functools
import os
import pathlib
import statistics
import subprocess
import tempfile
import time
from collections.abc import Iterator

from rounds import take_turns
from server import Options, Server, generate, keep, parser, wire
from table import CPU, RATE, Table

REQUESTS = 1_000_000
LOAD = "-t set -P 16 -c 50 -r 1000000 -d 64"
MEGABYTES = (100, 1000)
VALUE = 1000
BATCH = 10_000

Figures = dict[str, object]


@contextlib.contextmanager
def running(options: Options, url: str | None) -> Iterator[Server]:
    with options.our_program().running(f"--archive-url {url}" if url else "") as server:
        if url:
            server.call("ARCHIVE", "FLUSH")
        yield server


def throughput(options: Options, figures: Figures) -> None:
    count = max(1000, int(REQUESTS * options.scale))

    def once(server: Server, is_archived: bool) -> tuple[float, float]:
        before = server.cpu()
        rate = generate(options, server, count, LOAD)
        if is_archived:
            server.call("ARCHIVE", "FLUSH")
        return rate, (server.cpu() - before) / count * 1e6

    with tempfile.TemporaryDirectory() as store, running(options, f"file://{store}") as on:
        with running(options, None) as off, running(options, None) as control:
            sides = [functools.partial(once, server, server is on) for server in (on, off, control)]
            samples = take_turns(options.rounds, sides)
        if on.info("archive_gaps") != "0":
            raise SystemExit("the archive has a gap")
    table = Table("Archived / not archived", RATE, CPU)
    table.add("pipelined SET", samples)
    figures.update(table.figures())


def fill(server: Server, keys: range) -> None:
    for first in keys[::BATCH]:
        batch = range(first, min(keys.stop, first + BATCH))
        server.send(b"".join(wire("SET", b"key:%d" % n, os.urandom(VALUE)) for n in batch))


def restore(program: pathlib.Path, url: str, keys: int) -> tuple[float, float]:
    """Returns the seconds, and the peak resident memory in MB."""
    with tempfile.TemporaryDirectory() as directory:
        began = time.perf_counter()
        # The name of the program selects the tool.
        command = ["rubellite", "restore", url, directory]
        with subprocess.Popen(command, executable=program, stdout=subprocess.PIPE, text=True) as process:
            peak_kb = 0
            # Not getrusage: a child inherits the peak of its parent.
            while process.poll() is None:
                status = pathlib.Path(f"/proc/{process.pid}/status").read_text()
                peak_kb = max([peak_kb, *(int(line.split()[1]) for line in status.splitlines() if "VmHWM" in line)])
                time.sleep(0.005)
            seconds, output = time.perf_counter() - began, process.communicate()[0]
    if process.returncode or f"\n{keys} keys" not in output:
        raise SystemExit(f"the restore has failed: {output}")
    return seconds, peak_kb * 1024 / 1e6


def growth(options: Options, figures: Figures) -> None:
    print(f"{'restore of':26} {'seconds':>10} {'MB/s':>10} {'peak MB':>10} {'server MB':>10}")
    for megabytes in (size * options.scale for size in MEGABYTES):
        keys = int(megabytes * 1e6 / VALUE)
        with tempfile.TemporaryDirectory() as store:
            with running(options, f"file://{store}") as server:
                fill(server, range(keys // 2))
                server.call("ARCHIVE", "BASE")
                fill(server, range(keys // 2, keys))
                server.call("ARCHIVE", "FLUSH")
                resident = server.resident() / 1e6
            rounds = [restore(options.ours.absolute(), f"file://{store}", keys) for _ in range(options.long_rounds)]
        seconds, peak = map(statistics.median, zip(*rounds, strict=True))
        name = f"{megabytes:g} MB"
        figures[f"restore {name}"] = {"seconds": seconds, "peak_mb": peak, "server_mb": resident}
        print(f"{name:26} {seconds:10.2f} {megabytes / seconds:10.0f} {peak:10.0f} {resident:10.0f}", flush=True)


def main() -> None:
    options = parser(__doc__).parse_args(namespace=Options())
    figures: Figures = {}
    for name, measure in (("throughput", throughput), ("restore", growth)):
        if options.wants(name):
            measure(options, figures)
    keep(options, figures)


if __name__ == "__main__":
    main()
