"""The results of a benchmark, printed as a Markdown table.

A row always has its figures. Its ratio is left out, also from the medians and the chart, if it would mislead: when it
is too noisy, or when the peer only waits for a timer, whose setting would decide the ratio.
"""

from __future__ import annotations

import dataclasses
import math
import statistics
from collections.abc import Sequence

from rounds import Comparison, compare

# For each side, for each round, a figure for each measure. rounds.py has the order of the sides.
Samples = Sequence[Sequence[Sequence[float]]]
# The subject of a table starts with this word if its peer is not the better of Valkey and Redis.
AGAINST = "Against"
MEDIAN = "*Median*"
MAX_NOISE = 0.25


def rounded(value: float) -> str:
    """Three significant digits, which is more than any figure here repeats to."""
    if value <= 0:
        return "0"
    places = 2 - math.floor(math.log10(value))
    return f"{round(value, places):,.{max(places, 0)}f}"


def ratio_text(ratio: float) -> str:
    if math.isnan(ratio):
        return "-"
    return f"{ratio:.2f}" if round(ratio, 2) < 10 else f"{ratio:.0f}"


def placeholder(result: Comparison, is_timer: bool) -> str | None:
    """What a table prints in place of the ratio, if that is left out."""
    if is_timer:
        return "timer"
    if math.isnan(result.ratio):
        return "-"
    return "noisy" if result.noise > MAX_NOISE else None


def ratio_cell(result: Comparison, is_timer: bool) -> str:
    """Bold where the peer is better by more than the noise and the rounding."""
    ratio = ratio_text(result.ratio)
    if result.is_worse and ratio != ratio_text(1):
        ratio = f"**{ratio}**"
    return placeholder(result, is_timer) or f"{ratio} ±{result.noise:.0%}"


@dataclasses.dataclass(frozen=True)
class Measure:
    name: str
    more_is_better: bool = False


CPU = Measure("CPU per command, µs")
RATE = Measure("Commands per second", more_is_better=True)


class Table:
    """Prints each row as it is added. A row has a comparison for each measure."""

    def __init__(self, subject: str, *measures: Measure) -> None:
        self.measures = measures
        self.rows: dict[str, list[Comparison]] = {}
        self.is_timer: dict[str, bool] = {}
        self.lines: list[str] = []
        print()
        self.emit(f"| {subject} | " + " | ".join(f"{measure.name} | Ratio" for measure in measures) + " |")
        self.emit("|---|" + "--:|--:|" * len(measures))

    def emit(self, line: str) -> None:
        self.lines.append(line)
        print(line, flush=True)

    def add(self, name: str, samples: Samples, below: float = math.inf, *, is_timer: bool = False) -> None:
        """Figures beyond the table's measures are ignored. The row is not printed if all its ratios reach `below`.

        `is_timer` marks a row in which the peer spends its time waiting for a timer.
        """
        self.is_timer[name] = is_timer
        row = self.rows[name] = [
            compare([[figures[column] for figures in side] for side in samples], measure.more_is_better)
            for column, measure in enumerate(self.measures)
        ]
        if not all(result.ratio >= below for result in row):
            cells = (f"{rounded(it.ours)} / {rounded(it.peer)} | {ratio_cell(it, is_timer)}" for it in row)
            self.emit(f"| {name} | {' | '.join(cells)} |")

    def column(self, number: int) -> dict[str, Comparison]:
        """The comparisons of one measure, without those whose ratio is left out."""
        results = {name: row[number] for name, row in self.rows.items()}
        return {name: result for name, result in results.items() if not placeholder(result, self.is_timer[name])}

    def add_medians(self) -> None:
        """Ends the table with the median of each column of ratios."""
        if len(self.rows) > 1:
            columns = ([it.ratio for it in self.column(number).values()] for number in range(len(self.measures)))
            cells = (ratio_text(statistics.median(ratios) if ratios else math.nan) for ratios in columns)
            self.emit(f"| {MEDIAN} | | " + " | | ".join(cells) + " |")

    def figures(self) -> dict[str, dict[str, dict[str, float]]]:
        """For --json."""
        names = [measure.name for measure in self.measures]
        return {name: dict(zip(names, map(dataclasses.asdict, row), strict=True)) for name, row in self.rows.items()}
