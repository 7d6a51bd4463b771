"""Tests of what scaling.py concludes from its samples."""

import unittest

from scaling import Sample, limits, thread_counts


class Scaling(unittest.TestCase):
    def test_thread_counts_double_and_end_at_the_cpus(self) -> None:
        self.assertEqual([thread_counts(cpus) for cpus in (1, 4, 6)], [[1], [1, 2, 4], [1, 2, 4, 6]])

    def test_a_limit_is_named_for_the_servers_that_reach_it_in_most_rounds(self) -> None:
        free, saturated, throttled = Sample(1, 0.5, 0.01), Sample(1, 0.98, 0.01), Sample(1, 0.5, 0.4)
        samples = {"a": [saturated, free, saturated], "b": [free, saturated, throttled], "c": [throttled] * 3}
        self.assertEqual(limits(samples, threads=8, cpus=8), {"generator": ["a"], "CPUs": ["c"]})
        self.assertEqual(limits(samples, threads=9, cpus=8)["CPUs"], ["a", "b", "c"])
