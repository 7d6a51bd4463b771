"""Tests with tiny checks in a temporary repository, and tests of the real catalog that run no check."""

import contextlib
import io
import os
import re
import subprocess
import sys
import tempfile
import time
import unittest
from collections.abc import Callable
from pathlib import Path
from typing import Any
from unittest import mock

from . import main, valkey
from .catalog import HALF, SEEDED, SLOW, catalog, rows
from .check import IDLE, Check
from .schedule import run
from .search import search
from .store import SEEDS, Store, is_input

# Leaves a daemon that ignores SIGTERM, with its process ID in `pid`.
DAEMON = """(setsid sh -c 'trap "" TERM; echo $$ >new; mv new pid; exec sleep 600' &); until [ -e pid ]; do sleep 0.02; done"""

LOG = """\
     Running tests/main.rs (target/debug/build/rdb/d5e9f68b1d28689e/out/all-d5e9f68b1d28689e)
test a::slow ... ok <2.500s>
test a::wrong ... FAILED <0.001s>
  left: 1
test result: FAILED. 1 passed; 1 failed; 0 ignored; 0 measured; 0 filtered out; finished in 3.50s
   Doc-tests lua
test result: ok. 1 passed; 0 failed; 0 ignored; 0 measured; 0 filtered out; finished in 1.20s
"""


def check(name: str, script: str = "true", **fields: Any) -> Check:
    return Check(name, ("sh", "-c", f"echo {name} >>ran; {script}"), **{"limit_minutes": 2, **fields})


class Runs(unittest.TestCase):
    def setUp(self) -> None:
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.root = Path(directory.name)
        # In a git hook, variables would lead git to the real repository.
        environment = mock.patch.dict(os.environ, {name: value for name, value in os.environ.items() if not name.startswith("GIT_")}, clear=True)
        environment.start()
        self.addCleanup(environment.stop)
        for path in ("code.rs", "docs/README.md", "crates/spec.md", SEEDS):
            self.edit(path)
        subprocess.run("git init -q && git add .", shell=True, cwd=self.root, check=True, capture_output=True)
        self.store = Store(self.root, self.root / "results")

    def edit(self, path: str) -> None:
        (self.root / path).parent.mkdir(exist_ok=True)
        with (self.root / path).open("a") as file:
            file.write("\n")

    def verify(self, checks: list[Check], should_stop: Callable[[], bool] = lambda: False) -> tuple[str, list[str]]:
        """Returns the checks that have run, and all statuses."""
        (self.root / "ran").write_text("")
        self.results = run(checks, checks, self.store, should_stop)
        return " ".join((self.root / "ran").read_text().split()), [result.status for result in self.results.values()]

    def daemon_runs(self) -> bool:
        return Path("/proc", (self.root / "pid").read_text().strip()).exists()

    def wait_until(self, condition: Callable[[], bool]) -> None:
        deadline = time.monotonic() + 120
        while not condition():
            self.assertLess(time.monotonic(), deadline)
            time.sleep(0.02)

    def test_an_interrupted_run_ends_its_processes_and_resumes(self) -> None:
        checks = [check("a"), check("b", f"[ -e pid ] && exit; {DAEMON}; sleep 600"), check("c")]
        self.assertEqual(self.verify(checks, (self.root / "pid").exists), ("a b", ["passed", "interrupted", "not run"]))
        self.assertFalse(self.daemon_runs())
        self.assertEqual(self.verify(checks), ("b c", ["passed"] * 3))
        self.assertEqual(self.verify(checks), ("", ["passed"] * 3))

    def test_processes_end_when_the_scheduler_is_killed(self) -> None:
        checks = [check("a", f"{DAEMON}; sleep 600")]
        script = f"from verifier.schedule import *; run({checks}, [], Store(Path.cwd(), Path('results')), lambda: False)"
        environment = os.environ | {"PYTHONPATH": str(main.ROOT / ".ci")}
        with subprocess.Popen([sys.executable, "-c", script], cwd=self.root, env=environment, stdout=subprocess.DEVNULL) as scheduler:
            self.wait_until((self.root / "pid").exists)
            self.assertTrue(self.daemon_runs())
            scheduler.kill()
        self.wait_until(lambda: not self.daemon_runs())

    def test_a_check_that_hangs_fails_and_one_that_passes_leaves_no_process(self) -> None:
        self.assertEqual(self.verify([check("a", "sleep 600", limit_minutes=0), check("b", DAEMON)])[1], ["TIMED OUT", "passed"])
        self.assertFalse(self.daemon_runs())

    def test_a_failure_is_run_again_and_stays_in_the_table(self) -> None:
        checks = [check("a", "[ -e fixed ]"), check("b")]
        self.assertEqual(self.verify(checks), ("a b", ["FAILED", "passed"]))
        self.edit("fixed")
        self.assertEqual(self.verify(checks), ("a", ["passed", "passed"]))
        self.assertIn("failed earlier", main.table(self.results, collapse=True))

    def test_the_table_does_not_say_that_valkey_has_passed_if_a_unit_has_failed(self) -> None:
        self.verify([check("valkey/a"), check("valkey/b"), check("valkey/c", "false")])
        self.assertRegex(main.table(self.results, collapse=True), r"valkey, 2 of 3 +passed.*\nvalkey/c +FAILED")

    def test_the_exit_code_covers_the_selected_checks(self) -> None:
        os.environ.pop("CARGO_TARGET_DIR", None)
        checks = [check("good"), check("bad/one", "kill -9 $$")]
        with mock.patch.multiple(main, ROOT=self.root, catalog=lambda *_: checks), mock.patch("signal.signal"):
            for arguments, code in [("", 1), ("good", 0), ("bad", 1), ("--skip bad", 0)]:
                with mock.patch("sys.argv", ["verify", *arguments.split()]):
                    self.assertEqual(main.main(), code, arguments)
        self.assertRaisesRegex(SystemExit, "unknown check 'goo'", main.select, checks, ["goo"])

    def test_a_report_has_the_times_and_the_output_of_failures(self) -> None:
        os.environ.pop("CARGO_TARGET_DIR", None)
        (self.root / "log").write_text(LOG)
        checks = [check("good", "echo harmless"), check("bad", "cat log; false"), check("hung", "sleep 600", limit_minutes=0)]
        with mock.patch.multiple(main, ROOT=self.root, catalog=lambda *_: checks), mock.patch("signal.signal"):
            for _ in range(2):
                with mock.patch("sys.argv", ["verify", "--again", "--report"]), contextlib.redirect_stdout(io.StringIO()) as output:
                    self.assertEqual(main.main(), 1)
        for expected in ("good: started", "3.5 s  rdb all\n", "1.2 s  Doc-tests lua\n", "2.5 s  a::slow\n", "left: 1\n", "=== hung: TIMED OUT"):
            self.assertIn(expected, output.getvalue())
        self.assertNotRegex(output.getvalue(), r"harmless|\.\.\. ok")

    def test_a_change_runs_only_the_checks_that_read_it_and_their_builds(self) -> None:
        checks = [check("build"), check("code", needs=("build",)), check("manual", needs=("build",), pages=("docs/",))]
        everything = self.verify(checks)[0]
        for path, expected in [("docs/README.md", "build manual"), ("README.md", ""), ("crates/spec.md", everything), ("new.rs", everything)]:
            self.edit(path)
            self.assertEqual(self.verify(checks)[0], expected, path)
        (self.root / "new.rs").unlink()
        self.assertEqual(self.verify(checks)[0], "")
        self.store.context = "another compiler"
        self.assertEqual(self.verify(checks)[0], "build code manual")

    def test_a_failed_build_stops_only_the_checks_that_need_it(self) -> None:
        checks = [check("build", "false", share=HALF), check("a", needs=("build",), share=HALF), check("b")]
        self.assertEqual(self.verify(checks), ("build b", ["FAILED", "not run", "passed"]))

    def test_a_result_is_not_stored_if_the_source_changes_meanwhile(self) -> None:
        for _ in range(2):
            (self.root / "code.rs").write_text("")
            self.assertEqual(self.verify([check("a", "echo >>code.rs")]), ("a", ["SOURCE CHANGED"]))

    def test_a_damaged_result_is_no_pass(self) -> None:
        self.verify([check("a")])
        next(self.store.directory.rglob("result.json")).write_text('{"status": "passed"')
        self.assertEqual(self.verify([check("a")])[0], "a")

    def test_halves_run_together_and_a_whole_runs_alone(self) -> None:
        meet = "touch {0}; until [ -e {1} ]; do sleep 0.02; done; touch {0}.done"
        halves = [check(name, meet.format(name, other), share=HALF) for name, other in (("a", "b"), ("b", "a"))]
        self.assertEqual(self.verify([halves[0], check("whole", "cat a.done b.done"), halves[1]])[1], ["passed"] * 3)

    def test_idle_checks_take_turns_beside_a_whole_at_the_lowest_priority(self) -> None:
        first = check("a", "until [ -e started ]; do sleep 0.02; done; [ $(nice) = 19 ] && touch a.done", share=IDLE)
        whole = check("whole", "touch started; until [ -e b.done ]; do sleep 0.02; done")
        self.assertEqual(self.verify([first, check("b", "mv a.done b.done", share=IDLE), whole])[1], ["passed"] * 3)

    def test_a_check_keeps_its_turn_while_its_build_runs(self) -> None:
        self.assertEqual(self.verify([check("build", share=IDLE), check("a", needs=("build",)), check("b")])[0], "build a b")

    def test_a_search_records_the_seed_that_fails(self) -> None:
        checks = [check("a", "echo $SEED >>tried; [ $(wc -l <tried) = 1 ] || { echo 'test x::y ... FAILED'; false; }")]
        search(checks, checks, self.store, lambda: False, 2)
        _, second = (self.root / "tried").read_text().split()
        self.assertEqual(rows(self.root / SEEDS), [["a", second, "x::y"]])

    def test_the_end_of_a_search_is_no_failure(self) -> None:
        checks = [check("a", "sleep 600")]
        search(checks, checks, self.store, lambda: False, 0.01)
        self.assertEqual(rows(self.root / SEEDS), [])

    def test_a_recorded_seed_becomes_a_check(self) -> None:
        (self.root / SLOW / "operations").mkdir(parents=True)
        self.edit(".ci/valkey-units")
        (self.root / SEEDS).write_text("operations 7 x::y\n")
        last = catalog(self.root, {}, ())[-1]
        self.assertEqual((last.name, last.environment), ("seeds/operations-7", {"SEED": "7", "TESTS": "x::y"}))
        (self.root / SEEDS).write_text("operations seven\n")
        self.assertRaisesRegex(SystemExit, "expected CHECK SEED", catalog, self.root, {}, ())


class Catalog(unittest.TestCase):
    checks = catalog(main.ROOT, {}, ("release-build",))
    names = [check.name for check in checks]

    def test_every_module_of_the_slow_tier_is_a_check(self) -> None:
        modules = set(re.findall(r"^mod (\w+);", (main.ROOT / SLOW / "main.rs").read_text(), re.M))
        self.assertEqual((modules | set(SEEDED)) - set(self.names), {"support"})

    def test_the_script_has_exactly_the_commands_of_the_catalog(self) -> None:
        defined = re.findall(r"^check_(\w+)\(\)", Path(__file__).with_name("checks.sh").read_text(), re.M)
        self.assertEqual(set(defined), {check.command[check.command.index("bash") + 2] for check in self.checks if "bash" in check.command})

    def test_the_quick_tier_runs_each_target_that_quick_crates_skips(self) -> None:
        script = Path(__file__).with_name("checks.sh").read_text()
        names = re.findall(r"\.ci/verify --again --report (.*)", (main.ROOT / ".ci/run").read_text())[0].split()
        commands = [check.command[-1] for check in main.select(self.checks, names)]
        bodies = "".join(body for name, body in re.findall(r"^check_(\w+)\(\) \{$(.*?)^\}", script, re.M | re.S) if name in commands)
        (skipped,) = re.findall(r"\(runner (.+)\)", bodies)
        self.assertCountEqual(re.findall(r"--(?:bin|test) (\w+)", bodies), skipped.split())

    def test_failovers_run_once_with_assertions(self) -> None:
        asserted = [check for check in self.checks if check.name.startswith("assertions/")]
        self.assertEqual([(check.name, check.environment) for check in asserted], [("assertions/group", {}), ("assertions/power", {})])
        self.assertNotIn("assertions/group", [check.name for check in catalog(main.ROOT, {}, ("test-build",))])

    def test_builds_precede_the_checks_that_need_them(self) -> None:
        for index, check in enumerate(self.checks):
            self.assertLessEqual(set(check.needs), set(self.names[:index]))

    def test_a_page_is_an_input_of_the_tests_that_read_it(self) -> None:
        def readers(path: str) -> set[str]:
            return {check.name for check in self.checks if is_input(path, check)}

        self.assertEqual(readers("docs/internals/release.md"), {"lint", "tidy", "book"})
        self.assertLessEqual({"group", "manual"}, readers("docs/guide/production.md"))
        self.assertEqual(readers("utils/kubernetes/group-chart/values.yaml"), {"lint", "tidy", "book", "kubernetes"})
        self.assertIn("manual", readers("README.md"))
        self.assertIn("quick-crates", readers("docs/reference/compatibility.md"))
        self.assertEqual(readers("crates/core/node/src/lib.rs"), set(self.names))


class ValkeySuite(unittest.TestCase):
    def test_a_unit_must_end_with_no_more_than_its_known_failures(self) -> None:
        log, end = "[ok]: a\n[err]: b\n", "   The End\n*** [err]: b\n"
        self.assertTrue(valkey.is_expected(log + end, 1, None))
        self.assertFalse(valkey.is_expected(log + end, 0, None))
        self.assertFalse(valkey.is_expected(log, 1, None))
        self.assertFalse(valkey.is_expected(log + "[TIMEOUT]: clients\n" + end, 1, None))
        self.assertTrue(valkey.is_expected(log, 0, 1))
        self.assertFalse(valkey.is_expected(log, 0, 2))

    def test_the_message_of_a_failure_is_not_counted_again(self) -> None:
        self.assertEqual(valkey.count("[err]: hints\nTest case 'a' FAILED: x\nTest case 'b' FAILED: y\n")[:2], (0, 1))
        self.assertEqual(valkey.count("10:00:01> a: OK\n10:00:02> b: FAILED: x\nFAILED: caught an error\n")[:2], (1, 2))
