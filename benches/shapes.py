#!/usr/bin/env python3
"""Nearly every command, in the shapes that applications use, beside a peer's server in one run.

  benches/shapes.py PEERS OURS [--only get,zset] [--below 1.0]

One client sends a pipeline and waits for its end, so the time is the server's. Above 1 we are better. `--only` takes parts
of names, `--below` prints only rows whose ratio of time or CPU is lower. The rows stand in shapes.txt.
"""

from __future__ import annotations

import dataclasses
import functools
import pathlib
import re
import shlex
import statistics
import time
from collections.abc import Callable

from server import Options, Server, both, keep, parser, wire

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


def measure(options: Options, servers: tuple[Server, Server], row: Row, data: bytes) -> tuple[list[float], list[float], str]:
    """Time and processor time for a command in microseconds, ours and the peer's, and the first reply if it is an error."""
    count = max(1, int(row.count * options.scale)) if row.count > 10 else row.count
    batch, note = row.commands.batch(count), ""
    times: list[list[float]] = [[], []]
    costs: list[list[float]] = [[], []]
    for _ in range(options.rounds):
        for which, server in enumerate(servers):
            server.send(wire("FLUSHALL") + data)
            cpu, began = server.cpu(), time.perf_counter()
            first = server.send(batch)
            times[which].append((time.perf_counter() - began) / count * 1e6)
            costs[which].append((server.cpu() - cpu) / count * 1e6)
            if first.startswith(b"-"):
                note = f"  {server.name}: {first.splitlines()[0].decode(errors='replace')}"
    return [statistics.median(one) for one in times], [statistics.median(one) for one in costs], note


def main() -> None:
    own = parser(__doc__)
    own.add_argument("--below", type=float, default=float("inf"))
    options = own.parse_args(namespace=Shapes())
    data, rows = read(pathlib.Path(__file__).with_name("shapes.txt"))
    figures: dict[str, dict[str, float]] = {}
    print(f"{'':20}{'us/op ours':>12}{options.programs()[1].name:>12}{'time':>8}{'CPU':>8}")
    with both(options) as servers:
        for row in rows:
            if options.only and not any(part in row.name for part in options.only):
                continue
            times, costs, note = measure(options, servers, row, b"".join(data[need]() for need in row.data))
            ratio, cpu = times[1] / times[0], costs[1] / costs[0]
            figures[row.name] = {"ours_us": times[0], "time": round(ratio, 3), "cpu": round(cpu, 3)}
            if min(ratio, cpu) < options.below:
                print(f"{row.name:20}{times[0]:12.2f}{times[1]:12.2f}{ratio:7.2f}x{cpu:7.2f}x{note}", flush=True)
    for kind in ("time", "cpu"):
        ratios = [figure[kind] for figure in figures.values()]
        behind = sum(ratio < 1 for ratio in ratios)
        print(
            f"{kind}: {len(ratios)} rows, median {statistics.median(ratios):.2f}, {behind} below 1.0, lowest {min(ratios):.2f}"
        )
    keep(options, figures)


if __name__ == "__main__":
    main()
