"""How every benchmark takes its samples, and turns them into a ratio with its noise.

The speed of a shared machine drifts within seconds. So the sides of a comparison run in many short rounds, each in a
new random order, and are compared within each round. The sides are always in this order:

    ours, one or more peers, the control

The control is a second instance of the first peer. Its true ratio to that peer is 1, so the distance from 1 that is
measured is the error of the method, on this machine and for this workload.
"""

from __future__ import annotations

import dataclasses
import math
import random
import statistics
from collections.abc import Callable, Sequence
from typing import TypeVar

Sample = TypeVar("Sample")

CONFIDENCE = 0.95


def take_turns(rounds: int, sides: Sequence[Callable[[], Sample]], *, warm_up: bool = True) -> list[list[Sample]]:
    """Runs each side once per round, and returns the samples of each side. A warm-up round is not counted."""
    samples: list[list[Sample]] = [[] for _ in sides]
    for _ in range(rounds + warm_up):
        for side in random.sample(range(len(sides)), len(sides)):
            samples[side].append(sides[side]())
    return [of_side[warm_up:] for of_side in samples]


def median_interval(values: Sequence[float]) -> tuple[float, float]:
    """The sign test's confidence interval for the median. Fewer than nine values give their whole range."""
    ordered, count = sorted(values), len(values)

    def chance_to_miss(trimmed: int) -> float:
        return 2 * sum(math.comb(count, below) for below in range(trimmed + 1)) / (1 << count)

    trimmed = 0
    while chance_to_miss(trimmed + 1) <= 1 - CONFIDENCE:
        trimmed += 1
    return ordered[trimmed], ordered[-1 - trimmed]


@dataclasses.dataclass(frozen=True)
class Comparison:
    """Our median and the better peer's. The ratio and its noise are NaN if a sample is not positive."""

    ours: float
    peer: float
    # The median of the rounds' ratios. Above 1 favours us.
    ratio: float
    # How far from 1 the confidence interval of the control's ratio reaches: 0.04 is a factor of 1.04, either way.
    noise: float

    @property
    def is_worse(self) -> bool:
        return self.ratio * (1 + self.noise) < 1

    @property
    def is_better(self) -> bool:
        return self.ratio > 1 + self.noise


def compare(sides: Sequence[Sequence[float]], more_is_better: bool) -> Comparison:
    """Compares us with the peer that gives the lowest ratio."""
    ours, first_peer, *other_peers, control = sides
    peers = [first_peer, *other_peers]
    if min(map(min, sides)) <= 0:
        best = (max if more_is_better else min)(map(statistics.median, peers))
        return Comparison(statistics.median(ours), best, math.nan, math.nan)

    def ratios(side: Sequence[float], peer: Sequence[float]) -> list[float]:
        return [own / other if more_is_better else other / own for own, other in zip(side, peer, strict=True)]

    ratio, peer = min((statistics.median(ratios(ours, peer)), statistics.median(peer)) for peer in peers)
    low, high = median_interval(ratios(control, first_peer))
    return Comparison(statistics.median(ours), peer, ratio, max(high, 1 / low) - 1)


def percentile(values: Sequence[float], percent: float) -> float:
    """The smallest value that at least this share of the values do not exceed."""
    # Rounding keeps 99.9% of 1,000 from becoming 999.0000000000001.
    return sorted(values)[max(1, math.ceil(round(len(values) * percent / 100, 6))) - 1]
