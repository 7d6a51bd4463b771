"""Tests of the statistics. Run them with `python3 -m unittest discover -s benches`."""

import collections
import contextlib
import functools
import io
import itertools
import math
import random
import unittest

from rounds import Comparison, compare, median_interval, percentile, take_turns
from table import CPU, RATE, Table


class Turns(unittest.TestCase):
    def test_each_round_runs_every_side_once_and_all_orders_are_as_likely(self) -> None:
        random.seed(1)
        calls: list[str] = []
        take_turns(600, [functools.partial(calls.append, side) for side in "abc"], warm_up=False)
        orders = collections.Counter(tuple(calls[first : first + 3]) for first in range(0, len(calls), 3))
        self.assertEqual(set(orders), set(itertools.permutations("abc")))
        self.assertTrue(all(60 < count < 140 for count in orders.values()), orders)

    def test_samples_stay_with_their_side_without_the_warm_up(self) -> None:
        sides = [itertools.count(first).__next__ for first in (0, 10)]
        self.assertEqual(take_turns(3, sides), [[1, 2, 3], [11, 12, 13]])
        self.assertEqual(take_turns(1, sides, warm_up=False), [[4], [14]])


class Ratios(unittest.TestCase):
    def test_above_one_favours_us_against_the_better_peer(self) -> None:
        sides = [[4.0], [2.0], [8.0], [2.0]]
        self.assertEqual(compare(sides, more_is_better=True), Comparison(4, 8, 0.5, 0))
        self.assertEqual(compare(sides, more_is_better=False), Comparison(4, 2, 0.5, 0))

    def test_rounds_are_compared_in_pairs(self) -> None:
        # The machine slows down, and our last round is disturbed. The ratio of the medians would be 1.
        peer = [400.0, 300.0, 100.0, 50.0, 200.0]
        self.assertEqual(compare([[800, 600, 200, 100, 20], peer, peer], True), Comparison(200, 200, 2, 0))

    def test_the_control_is_noise_in_either_direction_and_never_the_peer(self) -> None:
        for control in (80, 125):
            result = compare([[100] * 21, [100] * 21, [control] * 21], True)
            self.assertEqual(result.ratio, 1)
            self.assertAlmostEqual(result.noise, 0.25)

    def test_a_sample_of_zero_has_no_ratio(self) -> None:
        result = compare([[0, 2, 4], [1, 1, 1], [1, 1, 1]], False)
        self.assertTrue(math.isnan(result.ratio) and not result.is_worse and not result.is_better)
        self.assertEqual((result.ours, result.peer), (2, 1))

    def test_21_rounds_tell_a_tenth_from_nothing_on_a_drifting_machine(self) -> None:
        source = random.Random(1)

        def share_found_worse(speed: float) -> float:
            found = 0
            for _ in range(200):
                drift = [source.uniform(0.5, 1.5) for _ in range(21)]
                sides = [[side * now * source.lognormvariate(0, 0.05) for now in drift] for side in (speed, 1, 1)]
                found += compare(sides, True).is_worse
            return found / 200

        self.assertGreater(share_found_worse(0.9), 0.9)
        self.assertLess(share_found_worse(1.0), 0.05)

    def test_the_interval_has_the_ranks_of_the_sign_test(self) -> None:
        for count, ranks in {1: (1, 1), 8: (1, 8), 9: (2, 8), 21: (6, 16), 100: (40, 61)}.items():
            self.assertEqual(median_interval(range(count, 0, -1)), ranks)

    def test_percentiles_are_nearest_ranks(self) -> None:
        self.assertEqual([percentile(range(1000, 0, -1), p) for p in (0, 50, 99.9, 100)], [1, 500, 999, 1000])

    def test_only_a_loss_beyond_the_noise_is_bold(self) -> None:
        with contextlib.redirect_stdout(io.StringIO()):
            table = Table("Workload", RATE, CPU)
            table.add("GET", [[[90, 10]], [[100, 9]], [[104, 10.8]]])
        self.assertEqual(table.lines[-1], "| GET | 90.0 / 100 | **0.90** ±4% | 10.0 / 9.00 | 0.90 ±20% |")
