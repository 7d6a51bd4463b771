"""The results of a benchmark: pairs of figures, printed as a Markdown table."""

from __future__ import annotations

import dataclasses
import math
import statistics
from collections.abc import Iterable, Sequence


def medians(rounds: Iterable[Sequence[float]]) -> list[float]:
    """The median of each position."""
    return [statistics.median(column) for column in zip(*rounds, strict=True)]


def rounded(value: float) -> str:
    """Three significant digits, which is more than any figure here repeats to."""
    if value <= 0:
        return "0"
    places = 2 - math.floor(math.log10(value))
    return f"{round(value, places):,.{max(places, 0)}f}"


@dataclasses.dataclass(frozen=True)
class Measure:
    name: str
    more_is_better: bool = False

    def ratio(self, ours: float, peer: float) -> float:
        """Above 1 if `ours` is better."""
        better, worse = (ours, peer) if self.more_is_better else (peer, ours)
        return better / worse if better > 0 and worse > 0 else math.nan

    def best(self, figures: Iterable[float]) -> float:
        return max(figures) if self.more_is_better else min(figures)


CPU = Measure("CPU per command, µs")
RATE = Measure("Commands per second", more_is_better=True)


class Table:
    """Prints each row as it is added. A row has a pair of figures, ours and the peer's, for each measure."""

    def __init__(self, subject: str, *measures: Measure) -> None:
        self.measures = measures
        self.rows: dict[str, list[tuple[float, float]]] = {}
        self.lines: list[str] = []
        print()
        self.emit(f"| {subject} | " + " | ".join(f"{measure.name} | Ratio" for measure in measures) + " |")
        self.emit("|---|" + "--:|--:|" * len(measures))

    def emit(self, line: str) -> None:
        self.lines.append(line)
        print(line, flush=True)

    def add(self, name: str, ours: Sequence[float], *peers: Sequence[float]) -> None:
        """With several peers, each measure is compared with the best of them."""
        peer = [measure.best(figures) for measure, *figures in zip(self.measures, *peers, strict=True)]
        self.rows[name] = list(zip(ours, peer, strict=True))
        cells = [name]
        for measure, pair in zip(self.measures, self.rows[name], strict=True):
            cells += [" / ".join(map(rounded, pair)), ratio_cell(measure.ratio(*pair))]
        self.emit(f"| {' | '.join(cells)} |")

    def ratios(self, column: int) -> dict[str, float]:
        return {name: self.measures[column].ratio(*row[column]) for name, row in self.rows.items()}

    def add_medians(self) -> None:
        """Ends the table with the median of each column of ratios."""
        if len(self.rows) > 1:
            columns = ([r for r in self.ratios(column).values() if r > 0] for column in range(len(self.measures)))
            cells = (ratio_cell(statistics.median(ratios) if ratios else math.nan) for ratios in columns)
            self.emit("| *Median* | | " + " | | ".join(cells) + " |")

    def figures(self) -> dict[str, dict[str, tuple[float, float]]]:
        """For --json."""
        names = [measure.name for measure in self.measures]
        return {name: dict(zip(names, row, strict=True)) for name, row in self.rows.items()}


def ratio_cell(ratio: float) -> str:
    """One decimal, and none from 10 on, because runs differ by more. Bold where the peer is better even after rounding."""
    if math.isnan(ratio):
        return "-"
    text = f"{ratio:.1f}" if round(ratio, 1) < 10 else f"{ratio:.0f}"
    return f"**{text}**" if round(ratio, 1) < 1 else text
