"""Runs checks with fresh seeds for a limited time, and records the seeds that fail."""

import random
import time
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from .catalog import with_seed
from .check import Check, Result, failed_tests
from .schedule import run, with_builds
from .store import SEEDS, Store


def search(wanted: list[Check], catalog: list[Check], store: Store, should_stop: Callable[[], bool], minutes: float) -> dict[str, Result]:
    """Ends after the first round with a failure. The builds do not count towards the time."""
    results = run([check for check in with_builds(wanted, catalog) if check not in wanted], catalog, store, should_stop, again=True)
    deadline = time.monotonic() + 60 * minutes

    def is_over() -> bool:
        return should_stop() or time.monotonic() > deadline

    while all(result.passed for result in results.values()) and not is_over():
        seed = random.randrange(1 << 30)
        # A short search would otherwise never reach the last checks.
        checks = {check.name: replace(with_seed(check, seed, []), needs=()) for check in random.sample(wanted, len(wanted))}
        found = run(list(checks.values()), [], store, is_over)
        for name, check in checks.items():
            result = found[check.name]
            tests = failed_tests(Path(result.log).read_text(errors="replace")) if result.log else []
            if tests:
                result = replace(result, status="FAILED")
            if result.status in ("FAILED", "TIMED OUT"):
                with (store.root / SEEDS).open("a") as file:
                    print(name, seed, *tests, file=file)
                print(f"{check.name}: recorded in {SEEDS}")
            results[check.name] = result
    return results
