"""The checks of a release, in the order in which they start."""

import os
import re
from dataclasses import replace
from pathlib import Path

from .check import IDLE, MACHINE, Check
from .store import KUBERNETES, SEEDS, VALKEY_UNITS

E2E = "crates/testing/e2e/tests/"
SLOW = E2E + "slow/"
ALL_PAGES = ("",)
HALF, SIXTH = MACHINE // 2, MACHINE // 6

# The areas that keep the CPU busy, or that use the default failure timeouts. The others mostly wait.
SHARES = {"group": MACHINE, "operations": MACHINE, "stress": MACHINE, "kubernetes": 4 * SIXTH}

# Each of these tests starts up to a dozen hosts with the default failure timeouts, so it needs the machine for itself.
SHARDS = "group::shards::"

ASSERTED = ("group", "power")

# The checks whose tests depend on a seed.
SEEDED = ("simulator", "quick-crates", "operations", "quick-e2e", "comparisons", "stress", "replication", "cluster", "persistence")


def shell(*words: str) -> tuple[str, ...]:
    # In a mount namespace, the mounts and network namespaces of an interrupted test end with it.
    private = ("unshare", "--mount") if os.geteuid() == 0 and words[0] == "area" else ()
    return (*private, "bash", ".ci/verifier/checks.sh", *words)


def rows(file: Path) -> list[list[str]]:
    return [words for line in file.read_text().splitlines() if (words := line.partition("#")[0].split())]


def quoted_pages(root: Path) -> list[tuple[str, str]]:
    """The source files that have the path of a page or directory of the documentation as a string, each with that path."""
    path = re.compile(r'"[./]*(docs/[\w./-]+|[A-Z]+\.md)"')
    files = sorted(file for file in (root / "crates").rglob("*") if file.suffix in (".rs", ".py"))
    return [(str(file.relative_to(root)), page) for file in files for page in path.findall(file.read_text())]


def with_seed(check: Check, seed: int, tests: list[str]) -> Check:
    """The check with another seed and more cases, limited to `tests` if there are any."""
    environment = check.environment | {"SEED": str(seed), "TESTS": " ".join(tests)}
    return replace(check, name=f"seeds/{check.name}-{seed}", environment=environment, limit_minutes=3 * check.limit_minutes)


def catalog(root: Path, server: dict[str, str], server_build: tuple[str, ...]) -> list[Check]:
    """`server` has the variables that identify the binary under test, and `server_build` names its build, if any."""
    quoted = quoted_pages(root)
    crate_pages = tuple(page for file, page in quoted if not file.startswith(E2E))

    def e2e_pages(directory: str) -> tuple[str, ...]:
        return tuple(page for file, page in quoted if file.startswith((directory, E2E + "support/")))

    def on_server(check: Check) -> Check:
        return replace(check, needs=check.needs + server_build, environment=server)

    def area(name: str, *filters: str) -> Check:
        needs = ("test-build", "old-builds") if name in ("kubernetes", "upgrade") else ("test-build",)
        limit, files = (120, KUBERNETES) if name == "kubernetes" else (30, ())
        command = shell("area", name, *filters)
        return on_server(Check(name, command, SHARES.get(name, HALF), limit, needs, e2e_pages(f"{SLOW}{name}/") + files, (E2E + "quick/",)))

    tests, testing = ("test-build",), ("crates/testing/",)
    areas = [area(directory.name, "--skip", SHARDS) for directory in sorted((root / SLOW).iterdir()) if directory.is_dir()]
    areas.append(replace(area("group", SHARDS), name="shards", environment=server | {"RUST_TEST_THREADS": "1"}))
    # A release build has no assertions, so the failovers also run once on the test build.
    if server_build != tests:
        for check in [check for check in areas if check.name in ASSERTED]:
            areas.append(replace(check, name=f"assertions/{check.name}", needs=tests, environment={}))
    units = [Check(f"valkey/{row[0]}", shell("valkey", *row), SIXTH, ignores=testing) for row in rows(root / VALKEY_UNITS) if row[1:] != ["skip"]]
    checks = [
        Check("lint", (".ci/run", "lint"), HALF, pages=ALL_PAGES),
        Check("test-build", shell("test_build"), HALF, 60),
        Check("tidy", shell("tidy"), needs=tests, pages=ALL_PAGES),
        Check("release-build", shell("release_build"), limit_minutes=60, ignores=testing),
        Check("plain-build", shell("plain_build"), IDLE, 120, ignores=testing),
        Check("old-builds", shell("old_builds"), IDLE, 120, tests),
        Check("simulator", shell("simulator"), IDLE, 120, tests, crate_pages, (E2E,)),
        on_server(Check("install", shell("install"), IDLE, 120, ignores=testing)),
        Check("static", shell("static"), IDLE, 120, ignores=testing),
        Check("rustdoc", shell("rustdoc"), IDLE, 120, ignores=(E2E,)),
        *sorted(areas, key=lambda check: -check.share),
        # Not IDLE: some of its tests wait for real servers and sockets, with timeouts.
        Check("quick-crates", shell("quick_crates"), HALF, 45, tests, crate_pages, (E2E,)),
        Check("quick-e2e", shell("quick_e2e"), HALF, 30, tests, e2e_pages(E2E + "quick/"), (SLOW,)),
        Check("instructions", shell("instructions"), HALF, needs=("plain-build",), ignores=testing),
        on_server(Check("profile", shell("profile"), HALF, needs=("plain-build",), ignores=testing)),
        Check("sanitizers", shell("sanitizers"), HALF, ignores=(E2E,)),
        Check("book", shell("book"), HALF, pages=ALL_PAGES),
        on_server(Check("comparisons", shell("comparisons"), HALF, 30, tests, crate_pages, (SLOW,))),
        Check("valkey/listed", shell("valkey", "--listed", VALKEY_UNITS), SIXTH, pages=(VALKEY_UNITS,)),
        *map(on_server, units),
    ]
    seeded = {check.name: check for check in checks if check.name in SEEDED}
    for row in rows(root / SEEDS):
        if len(row) < 2 or row[0] not in seeded or not row[1].isdigit():
            raise SystemExit(f"{SEEDS}: expected CHECK SEED [TEST...] with one of {', '.join(SEEDED)}, found: {' '.join(row)}")
        checks.append(with_seed(seeded[row[0]], int(row[1]), row[2:]))
    names = [check.name for check in checks]
    if repeated := {name for name in names if names.count(name) > 1}:
        raise SystemExit(f"these checks are defined twice: {', '.join(repeated)}")
    return checks
