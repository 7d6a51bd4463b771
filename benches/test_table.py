"""Tests of which ratios the tables, the chart and the manual print."""

import contextlib
import io
import re
import unittest

import chart
from server import ROOT
from table import RATE, Samples, Table


def samples(ours: float, noise_percent: float = 0) -> Samples:
    """The peer's figure is 100."""
    return [[[ours]], [[100]], [[100 + noise_percent]]]


class PrintedRatios(unittest.TestCase):
    def setUp(self) -> None:
        self.enterContext(contextlib.redirect_stdout(io.StringIO()))
        self.table = Table("Workload", RATE)

    def test_above_a_noise_of_a_quarter_only_the_figures_are_printed(self) -> None:
        self.table.add("limit", samples(200, 25))
        self.table.add("win", samples(200, 26))
        self.table.add("loss", samples(50, 26))
        expected = ["| limit | 200 / 100 | 2.00 ±25% |", "| win | 200 / 100 | noisy |", "| loss | 50.0 / 100 | noisy |"]
        self.assertEqual(self.table.lines[2:], expected)

    def test_a_peer_that_waits_for_a_timer_gives_no_ratio(self) -> None:
        self.table.add("WAITAOF", samples(900), is_timer=True)
        self.assertEqual(self.table.lines[-1], "| WAITAOF | 900 / 100 | timer |")

    def test_a_loss_that_rounds_to_one_is_not_bold(self) -> None:
        self.table.add("list", samples(99.8))
        self.assertEqual(self.table.lines[-1], "| list | 99.8 / 100 | 1.00 ±0% |")

    def test_the_median_and_the_chart_use_only_printed_ratios(self) -> None:
        self.table.add("steady", samples(150))
        self.table.add("noisy", samples(300, 40))
        self.table.add("timer", samples(400), is_timer=True)
        self.table.add("zero", samples(0))
        self.table.add_medians()
        self.assertEqual(self.table.lines[-1], "| *Median* | | 1.50 |")
        drawn = chart.draw("Title", list(self.table.rows), {"Throughput": self.table.column(0)})
        self.assertEqual(re.findall(r">(\d\.\d\d)<", drawn), ["1.50"])

    def test_no_page_has_a_noisy_ratio(self) -> None:
        pages = [*ROOT.glob("*.md"), *ROOT.glob("docs/**/*.md")]
        found = [(page.name, int(noise)) for page in pages for noise in re.findall(r"±(\d+)%", page.read_text())]
        self.assertTrue(found, "the notation for noise has changed")
        self.assertEqual([(name, noise) for name, noise in found if noise > 25], [])
