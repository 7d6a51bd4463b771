"""Tests of the report and the README's figures, with made-up tables. They start no server."""

import contextlib
import functools
import io
import pathlib
import shutil
import sys
import tempfile
import unittest
from unittest import mock

import readme
import report
from page import PAGE, regions
from table import AGAINST, CPU, RATE, Table

CONDITIONS = "- Rubellite 9.0.0 at commit `abc`, against Valkey 1 and Redis 2; etcd 3\n- 4 cores (Xeon(R)), 8 GB"


def table(subject: str, rows: dict[str, float]) -> Table:
    """The rows have these rates, and the peer's is 1,000. The CPU times are 1 and 2."""
    with contextlib.redirect_stdout(io.StringIO()):
        new = Table(subject, RATE, CPU)
        for name, rate in rows.items():
            new.add(name, [[[rate, 1]], [[1000, 2]], [[1040, 2]]])
    return new


def page_with(**tables: list[Table]) -> str:
    """The real page, with these regions replaced."""
    return report.filled(PAGE.read_text(), CONDITIONS, tables)


class Readme(unittest.TestCase):
    def test_it_is_current(self) -> None:
        text = readme.README.read_text()
        self.assertEqual(text, readme.updated(text, PAGE.read_text()), "run benches/readme.py")

    def test_the_page_has_the_regions_that_the_scripts_expect(self) -> None:
        self.assertCountEqual(regions(PAGE.read_text()), ["conditions", *report.BENCHMARKS, "libraries-other-build", "polling", "compression"])

    def test_it_names_the_servers_and_the_hardware(self) -> None:
        expected = r"Rubellite 9.0.0 on 4 cores \(Xeon\(R\)\).* the better of Valkey 1 and Redis 2,"
        self.assertRegex(readme.section(page_with()), expected)

    def test_the_table_has_the_figures_of_the_named_cells(self) -> None:
        page = page_with(group=[table("First", {"GET": 7}), table("Second", {"DEL": 8, "SET": 25_000})])
        with mock.patch("readme.TABLE", {"Writes": ("group", "SET", RATE.name), "CPU": ("group", "GET", CPU.name)}):
            self.assertEqual(readme.table(page).splitlines()[2:], ["| Writes | 25,000 | 1,000 |", "| CPU | 1.00 | 2.00 |"])

    def test_only_a_loss_is_called_slower(self) -> None:
        def sentence(**rates: float) -> str:
            with mock.patch("readme.SLOWER", {f"for {row}": ("apps", row, "directly") for row in rates}):
                return readme.slower(page_with(apps=[table("Workload", rates)]))

        self.assertEqual(
            sentence(GET=1200, SET=900, DEL=500),
            "Rubellite is slower for SET (900 commands per second against 1,000 directly),"
            " and for DEL (500 against 1,000 directly).",
        )
        self.assertEqual(sentence(GET=1200), "")
        self.assertEqual(sentence(GET=990), "", "it is within the noise")

    def test_noisy_figures_are_left_out(self) -> None:
        measured = table("Workload", {"GET": 900})
        with contextlib.redirect_stdout(io.StringIO()):
            measured.add("SET", [[[500, 1]], [[1000, 2]], [[2000, 2]]])
        page = page_with(apps=[measured])
        with mock.patch("readme.TABLE", {row: ("apps", row, RATE.name) for row in ("GET", "SET")}):
            self.assertEqual(readme.table(page).splitlines()[2:], ["| GET | 900 | 1,000 |"])
        with mock.patch("readme.SLOWER", {"for SET": ("apps", "SET", "directly")}):
            self.assertEqual(readme.slower(page), "")

    def test_a_difference_within_the_noise_is_marked(self) -> None:
        rates: dict[str, float] = {"ahead": 1050, "just ahead": 1030, "just behind": 970, "behind": 950}
        with mock.patch("readme.TABLE", {row: ("apps", row, RATE.name) for row in rates}):
            rows = readme.table(page_with(apps=[table("Workload", rates)])).splitlines()[2:]
        self.assertEqual(["within the noise" in row for row in rows], [False, True, True, False])

    def test_the_first_screen_has_the_figure_of_the_page_unless_that_is_noisy(self) -> None:
        def first_screen(measured: Table) -> str:
            return regions(readme.updated(readme.README.read_text(), page_with(**{"apps-per-core": [measured]})))["headline"]

        expected = "2,500 commands per second, against 1,000 for the better of Valkey 1 and Redis 2."
        self.assertIn(expected, first_screen(table("Workload", {"cache": 2500})))
        noisy = table("Workload", {})
        with contextlib.redirect_stdout(io.StringIO()):
            noisy.add("cache", [[[500, 1]], [[1000, 2]], [[2000, 2]]])
        self.assertNotRegex(first_screen(noisy), r"\d")

    def test_a_missing_row_is_an_error(self) -> None:
        page = page_with(apps=[table("Workload", {"renamed": 1})])
        self.assertRaisesRegex(SystemExit, "`apps` .* no row `cache`", readme.section, page)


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
            "readme.TABLE": {"Relayed": ("group", "relayed GET", RATE.name)},
            "readme.HEADLINE": ("group", "relayed GET", RATE.name),
            "readme.SLOWER": {},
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
        return [new, table(f"{AGAINST} etcd", {"relayed GET": 2000})] if name == "group" else new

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
        self.assertIn("| Relayed | 2,000 | 1,000 |", self.readme.read_text())

    def test_another_binary_commit_or_a_finished_run_starts_afresh(self) -> None:
        self.interrupt_at("apps")
        (self.bin / "redis-server").write_text("rebuilt")
        self.interrupt_at("apps")
        with mock.patch("report.versions", lambda _: ("9.0.0 at commit `def`", "Valkey 1")):
            report.main()
            report.main()
        self.assertEqual(self.calls, ["libraries", "libraries", *report.BENCHMARKS, *report.BENCHMARKS])

    def test_a_run_of_the_other_build_rewrites_only_its_own_table(self) -> None:
        before = regions(self.page.read_text())
        compare = mock.Mock(return_value=self.measure("pgo", None))
        with mock.patch("sys.argv", [*sys.argv, "--other-build", "/plain"]), mock.patch("libraries.compare", compare):
            report.main()
        self.assertEqual([str(side.command[0]) for side in compare.call_args.args[2]], [str(self.bin / "redis-server"), "/plain", "/plain"])
        changed = {name: text for name, text in regions(self.page.read_text()).items() if text != before[name]}
        self.assertEqual((self.calls, list(changed)), (["pgo"], ["libraries-other-build"]))
        self.assertRegex(changed["libraries-other-build"], "(?s)row of pgo.*Rubellite 9.0.0 at commit `abc`")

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
