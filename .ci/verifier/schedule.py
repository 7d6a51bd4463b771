"""Runs the checks that have not passed yet, as many at a time as their shares allow."""

import os
import platform
import re
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

from .check import IDLE, MACHINE, Check, Result, count_passed
from .store import Store, load, reset, save

# Where Linux schedules each session as a group, `nice` only counts within that group.
LOWEST_PRIORITY = ("sh", "-c", 'echo 19 2>/dev/null >/proc/self/autogroup; exec nice -n 19 "$@"', "-")


def cpu_model() -> str:
    model = re.search(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text())
    return f"{len(os.sched_getaffinity(0))} x {model[1] if model else platform.machine()}"


class Job:
    def __init__(self, check: Check, entry: Path, root: Path) -> None:
        reset(entry)
        self.check, self.log, self.start = check, entry / "log", time.monotonic()
        priority = LOWEST_PRIORITY if check.share == IDLE else ()
        command = [sys.executable, str(Path(__file__).with_name("supervise.py")), *priority, *check.command]
        with self.log.open("w") as log:
            self.process = subprocess.Popen(
                command, cwd=root, env=os.environ | check.environment, stdin=subprocess.PIPE, stdout=log, stderr=log, start_new_session=True
            )

    def status(self) -> str | None:
        if self.process.poll() is not None:
            return "passed" if self.process.returncode == 0 else "FAILED"
        return "TIMED OUT" if time.monotonic() - self.start > 60 * self.check.limit_minutes else None

    def end(self, status: str) -> Result:
        self.process.communicate()
        return Result(status, time.monotonic() - self.start, count_passed(self.log.read_text(errors="replace")), str(self.log), cpu_model())


def fit_together(checks: list[Check]) -> bool:
    shares = [check.share for check in checks]
    return sum(shares) <= MACHINE and shares.count(IDLE) <= 1


def with_builds(wanted: list[Check], catalog: list[Check]) -> list[Check]:
    """Adds what these checks need. In the catalog, a build precedes the checks that need it."""
    checks = list(wanted)
    for build in reversed(catalog):
        if build not in checks and any(build.name in check.needs for check in checks):
            checks.insert(0, build)
    return checks


def run(wanted: list[Check], catalog: list[Check], store: Store, should_stop: Callable[[], bool], again: bool = False) -> dict[str, Result]:
    """Returns a result for each wanted check and for each build that they needed."""
    sources = store.sources()
    entries = {check.name: store.entry(check, sources) for check in with_builds(wanted, catalog)}
    stored = {check.name: result for check in wanted if not again and (result := load(entries[check.name])) and result.passed}
    waiting = with_builds([check for check in wanted if check.name not in stored], catalog)
    results: dict[str, Result] = {}
    running: list[Job] = []

    def finish(job: Job, status: str) -> None:
        name = job.check.name
        is_current = store.entry(job.check, store.sources()) == entries[name]
        results[name] = result = job.end(status if is_current else "SOURCE CHANGED")
        if is_current:
            save(entries[name], result)
        print(f"{name}: {result.status} in {result.seconds:.0f}s", flush=True)

    while (waiting or running) and not should_stop():
        for check in list(waiting):
            # Later checks with smaller shares would keep this one waiting until they had all ended.
            if any(job.check.name in check.needs for job in running):
                break
            if any(need not in results for need in check.needs):
                continue
            if not all(results[need].passed for need in check.needs):
                waiting.remove(check)
                results[check.name] = Result("not run")
            elif fit_together([check, *(job.check for job in running)]):
                waiting.remove(check)
                running.append(Job(check, entries[check.name], store.root))
                print(f"{check.name}: started, log in {os.path.relpath(running[-1].log)}", flush=True)
        time.sleep(0.1)
        for job in list(running):
            if status := job.status():
                running.remove(job)
                finish(job, status)

    results |= {job.check.name: job.end("interrupted") for job in running}
    results = stored | results | {check.name: Result("not run") for check in waiting}
    return {name: results[name] for name in entries if name in results}
