"""Tests of the report and the README's figures, with made-up tables. They start no server."""

import contextlib
import functools
import io
import pathlib
import shutil
import tempfile
import unittest
from unittest import mock

import readme
import report
from page import PAGE, regions
from table import AGAINST, CPU, RATE, Table

CONDITIONS = "- Rubellite 9.0.0 at commit `abc`, against Valkey 1 and Redis 2; etcd 3\n- 4 cores (Xeon(R)), 8 GB"


def table(subject: str, rows: dict[str, float], has_medians: bool = False) -> Table:
    """The rows have these ratios of throughput, a noise of 4%, and a ratio of 2 for the CPU time."""
    with contextlib.redirect_stdout(io.StringIO()):
        new = Table(subject, RATE, *[CPU] * has_medians)
        for name, ratio in rows.items():
            new.add(name, [[[100 * ratio, 1]], [[100, 2]], [[104, 2]]])
        if has_medians:
            new.add_medians()
    return new


def section(**tables: list[Table]) -> str:
    """The README's figures for the real page, if it had only these tables."""
    return readme.section(report.filled(PAGE.read_text(), CONDITIONS, dict.fromkeys(report.BENCHMARKS, []) | tables))


class Readme(unittest.TestCase):
    def test_it_is_current(self) -> None:
        text = readme.README.read_text()
        self.assertEqual(text, readme.updated(text, PAGE.read_text()), "run benches/readme.py")

    def test_the_page_has_the_regions_and_headings_that_the_scripts_expect(self) -> None:
        found = regions(PAGE.read_text())
        self.assertEqual(list(found), ["conditions", *report.BENCHMARKS])
        headings = dict.fromkeys(heading for region in found.values() for heading in region.headings[:1])
        self.assertEqual(tuple(headings)[: len(readme.HEADLINES)], readme.HEADLINES)

    def test_libraries_medians_and_groups_come_first(self) -> None:
        text = section(
            group=[table(f"{AGAINST} etcd", {"1 client": 3}), table(f"{AGAINST} Valkey", {"WAIT": 0.5})],
            apps=[table("Workload", {"cache": 1.5, "queue": 0.7, "timelines": 3}, has_medians=True)],
            libraries=[table("Library", {"BullMQ": 1.2, "RQ": 0.8})],
        )
        self.assertIn("Rubellite 9.0.0 on 4 cores (Xeon(R)), against the better of Valkey 1 and Redis 2 unless", text)
        self.assertEqual(
            [line.replace(readme.LINK, "") for line in text.splitlines() if line.startswith("| [")],
            [
                "| [Libraries](#libraries) | commands per second | BullMQ: 1.20 ±4%; RQ: **0.80** ±4% |",
                "| [Applications](#applications) | median of 3 workloads"
                " | commands per second: 1.50; CPU per command: 2.00 |",
                "| [Groups](#groups), against etcd | commands per second | 1 client: 3.00 ±4% |",
                "| [Groups](#groups), against Valkey | commands per second | WAIT: **0.50** ±4% |",
                "| [Applications](#applications) | queue | commands per second | **0.70** ±4% |",
            ],
        )
        self.assertIn("No other row of the page has a bold ratio.", text)

    def test_each_bold_row_is_shown_or_counted(self) -> None:
        losses = {f"row {percent}": percent / 100 for percent in range(60 + readme.SLOWEST + 2, 59, -1)}
        text = section(cluster=[table("Three shards", losses | {"within the noise": 0.98, "no ratio": 0})])
        shown = [line.split(" | ")[1] for line in text.splitlines() if line.startswith("| [")]
        self.assertEqual(shown, sorted(losses)[: readme.SLOWEST])
        self.assertIn(f"3 more rows of the page have a bold ratio, none below {(60 + readme.SLOWEST) / 100}.", text)

    def test_a_row_counts_once_with_its_lowest_bold_ratio(self) -> None:
        rows = "| Load | p50 | Ratio | p99 | Ratio | max | Ratio |\n|---|\n| GET | | **0.9** | | **0.6** | | 0.2 |"
        page = report.filled(PAGE.read_text(), CONDITIONS, dict.fromkeys(report.BENCHMARKS, []))
        text = readme.section(page.replace("<!-- generated: latency -->\n", f"<!-- generated: latency -->\n{rows}"))
        self.assertIn("| GET | p99 | **0.6** |\n\nNo other row", text)

    def test_it_names_what_the_run_left_out(self) -> None:
        tables = {name: [table("Row", {"GET": 1})] for name in report.BENCHMARKS}
        self.assertNotIn("did not include", section(**tables))
        self.assertIn("That run did not include groups.", section(**tables | {"group": []}))


class Run(unittest.TestCase):
    """`report.main` on copies of the pages, with empty programs and benchmarks that only record their calls."""

    def setUp(self) -> None:
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.bin = self.directory / "bin"
        self.bin.mkdir()
        for name in "redis-server redis-cli valkey-server valkey-cli valkey-benchmark etcd node npm pgrep".split():
            (self.bin / name).touch(0o755)
        self.page, self.readme = (pathlib.Path(shutil.copy(file, self.directory)) for file in (PAGE, readme.README))
        self.calls: list[str] = []
        self.interrupted = ""
        self.install = mock.Mock()
        replacements = {
            "sys.argv": ["report.py", str(self.directory), str(self.bin / "redis-server"), f"--etcd={self.bin}/etcd"],
            "sys.stdout": io.StringIO(),
            "shutil.which": functools.partial(shutil.which, path=self.bin),
            "os.sched_getaffinity": lambda _: {0, 1},
            "resource.getrlimit": lambda _: (1024, 65536),
            "etcd.version": lambda _: "3",
            "libraries.install": self.install,
            "readme.README": self.readme,
            "report.PAGE": self.page,
            "report.CHART": self.directory / "chart.svg",
            "report.UNFINISHED": self.directory / "unfinished",
            "report.BENCHMARKS": {name: functools.partial(self.measure, name) for name in report.BENCHMARKS},
            "report.output": lambda *_: "output",
            "report.versions": lambda _: ("9.0.0 at commit `abc`", "Valkey 1"),
        }
        for target, replacement in replacements.items():
            self.enterContext(mock.patch(target, replacement))

    def measure(self, name: str, _: object) -> Table | list[Table]:
        if name == self.interrupted:
            raise KeyboardInterrupt
        self.calls.append(name)
        new = Table("Workload", RATE, CPU, CPU)
        new.add(f"row of {name}", [[[1, 1, 1]], [[2, 2, 2]], [[2, 2, 2]]])
        return [new, table(f"{AGAINST} etcd", {"second table": 2})] if name == "group" else new

    def interrupt_at(self, name: str) -> None:
        self.interrupted = name
        self.assertRaises(KeyboardInterrupt, report.main)
        self.interrupted = ""

    def test_an_interrupted_run_changes_nothing_and_continues(self) -> None:
        self.interrupt_at("latency")
        self.assertEqual(self.page.read_text(), PAGE.read_text())
        report.main()
        self.assertEqual(self.calls, list(report.BENCHMARKS))
        for name in report.BENCHMARKS:
            self.assertIn(f"| row of {name} | 1.00 / 2.00 | **0.50** ±0% |", self.page.read_text())
        self.assertIn("against etcd | commands per second | second table: 2.00", self.readme.read_text())

    def test_another_binary_commit_or_a_finished_run_starts_afresh(self) -> None:
        self.interrupt_at("apps")
        (self.bin / "redis-server").write_text("rebuilt")
        self.interrupt_at("apps")
        with mock.patch("report.versions", lambda _: ("9.0.0 at commit `def`", "Valkey 1")):
            report.main()
            report.main()
        self.assertEqual(self.calls, ["libraries", "libraries", *report.BENCHMARKS, *report.BENCHMARKS])

    def test_all_missing_programs_are_reported_before_the_first_benchmark(self) -> None:
        for name in ("etcd", "valkey-cli", "npm"):
            (self.bin / name).unlink()
        expected = r"valkey-cli is missing: .*\n.*etcd is missing: .*\nnpm is missing: .*$"
        self.assertRaisesRegex(SystemExit, expected, report.main)
        self.assertEqual(self.calls, [])

    def test_the_libraries_and_the_regions_are_checked_before_the_first_benchmark(self) -> None:
        self.install.side_effect = [SystemExit("cannot install"), None]
        self.assertRaisesRegex(SystemExit, "cannot install", report.main)
        self.readme.write_text("# Rubellite\n")
        self.assertRaisesRegex(SystemExit, "generated: performance", report.main)
        self.assertEqual(self.calls, [])
