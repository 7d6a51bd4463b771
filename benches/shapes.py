#!/usr/bin/env python3
"""Nearly every command, in the shapes that applications use, beside a peer's server in one run.

  benches/shapes.py PEERS OURS [--only get,zset] [--below 1.0] [--rounds 21]

One client sends a pipeline and waits for its end, so the time is the server's. Above 1 we are better. `--only` takes parts
of names, `--below` prints only rows whose ratio of time or CPU is lower. The rows stand in shapes.txt.
There are so many that the default is five rounds against Valkey; confirm a slow row with more.
"""

from __future__ import annotations

import dataclasses
import functools
import pathlib
import re
import shlex
import sys
import time
from collections.abc import Callable

from rounds import take_turns
from server import Options, Server, all_servers, keep, parser, wire
from table import CPU, Measure, Table

# Numbers that `{r}` takes lie below this.
SPACE = 100_000
FIXED = {
    "{v}": "v" * 64,
    "{kb}": "k" * 1000,
    "{10k}": "x" * 10_000,
    "{100k}": "x" * 100_000,
    "{1m}": "x" * 2**20,
    "{ab}": "ab" * 500,
    "{ba}": "ba" * 500,
}


class Shapes(Options):
    """Its own options."""

    below: float


class Commands:
    """Commands that are sent in turns, with places for numbers."""

    def __init__(self, text: str) -> None:
        for name, value in FIXED.items():
            text = text.replace(name, value)
        text = re.sub(r"\{k\*(\d+)\}", lambda found: " ".join(names(int(found[1]))), text)
        text = re.sub(r"\{kv\*(\d+)\}", lambda found: " ".join(f"{name} {FIXED['{v}']}" for name in names(int(found[1]))), text)
        self.templates = [shlex.split(one) if '"' in one else one.split(" ") for one in text.split(" ; ")]

    def batch(self, count: int) -> bytes:
        """So many of them, as they go over the wire."""
        turns = len(self.templates)
        return b"".join(self.one(number, number // turns) for number in range(count))

    def one(self, number: int, turn: int) -> bytes:
        places = {
            "{i}": str(number),
            "{h}": str(number // 10),
            "{j}": str(number % 100),
            "{d}": str(number % 10),
            "{t}": str(turn),
            "{c}": str(turn % 100),
            "{r}": str(turn * 7919 % SPACE),
        }
        words = self.templates[number % len(self.templates)]
        filled: list[str] = [re.sub(r"\{.\}", lambda found: places[found[0]], word) if "{" in word else word for word in words]
        return wire(*filled)


def names(count: int) -> list[str]:
    return [f"k:{number * (SPACE - 1) // count}" for number in range(count)]


@dataclasses.dataclass
class Row:
    """A line of the table."""

    name: str
    count: int
    data: list[str]
    commands: Commands


def read(path: pathlib.Path) -> tuple[dict[str, Callable[[], bytes]], list[Row]]:
    """The data by name, as requests that are made when they are first needed, and the rows."""
    data: dict[str, Callable[[], bytes]] = {}
    rows: list[Row] = []
    for line in path.read_text().splitlines():
        if line.startswith("data "):
            _, name, count, text = line.split(maxsplit=3)
            commands = Commands(text)
            data[name] = functools.cache(functools.partial(commands.batch, int(count) * len(commands.templates)))
        elif line and not line.startswith("#"):
            name, count, needs, text = (part.strip() for part in line.split("|", 3))
            rows.append(Row(name, int(count), [need for need in needs.split() if need != "-"], Commands(text)))
    return data, rows


def run(server: Server, data: bytes, batch: bytes, count: int) -> tuple[float, float]:
    """The time and the CPU time per command, in microseconds."""
    server.send(wire("FLUSHALL") + data)
    cpu, began = server.cpu(), time.perf_counter()
    first = server.send(batch)
    figures = (time.perf_counter() - began) / count * 1e6, (server.cpu() - cpu) / count * 1e6
    if first.startswith(b"-"):
        print(f"{server.name}, in the next row: {first.splitlines()[0].decode(errors='replace')}", file=sys.stderr)
    return figures


def main() -> None:
    own = parser(__doc__)
    own.add_argument("--below", type=float, default=float("inf"))
    own.set_defaults(peer="valkey", rounds=5)
    options = own.parse_args(namespace=Shapes())
    data, rows = read(pathlib.Path(__file__).with_name("shapes.txt"))
    table = Table("Shape", Measure("Time per command, µs"), CPU)
    with all_servers(options) as servers:
        for row in (row for row in rows if options.wants(row.name)):
            count = max(1, int(row.count * options.scale)) if row.count > 10 else row.count
            keys, batch = b"".join(data[need]() for need in row.data), row.commands.batch(count)
            sides = [functools.partial(run, server, keys, batch, count) for server in servers]
            table.add(row.name, take_turns(options.rounds, sides, warm_up=False), options.below)
    table.add_medians()
    keep(options, table.figures())


if __name__ == "__main__":
    main()
