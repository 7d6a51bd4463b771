"""Runs every check of a release, or the named ones, with recorded seeds.

Results are stored in target/verify by a hash of the source. A check that has passed is not run again until its inputs change, so the
same command resumes an interrupted run. Each check installs what it needs on Debian.
"""

import argparse
import fcntl
import hashlib
import os
import signal
import subprocess
import time
from pathlib import Path

from .catalog import SEEDED, catalog
from .check import Check, Result, failed_tests
from .report import report
from .schedule import run
from .search import search
from .store import Store, load

ROOT = Path(__file__).resolve().parents[2]

# The prefixes of the variables that change what the checks test.
VARIABLES = ("RUBELLITE_", "SIM_", "PROPTEST_", "SHUTTLE_", "HOSTILE_", "STRESS_", "CARGO_PROFILE_", "RUSTFLAGS")
# These make or compare release builds of the checkout.
OF_RELEASE_BUILDS = ["release-build", "plain-build", "instructions", "profile"]


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog=".ci/verify", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="CHECK", help="a check, or a group such as valkey or valkey/unit/type")
    parser.add_argument("--skip", action="append", default=[], metavar="CHECK", help="leave out a check or a group")
    parser.add_argument("--report", action="store_true", help="also print the slowest tests, and the output of the checks that did not pass")
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--list", action="store_true", help="print the checks with their stored results, and run nothing")
    mode.add_argument("--again", action="store_true", help="also run the checks that have passed")
    mode.add_argument("--search", type=float, metavar="MINUTES", help="try fresh seeds on the debug build, and add failures to .ci/seeds")
    server = parser.add_mutually_exclusive_group()
    server.add_argument("--debug", action="store_true", help="test the server of the test build, with its assertions, and not a release build")
    server.add_argument("--binary", type=Path, metavar="FILE", help="test this server and not a release build")
    options = parser.parse_args()
    if options.binary and not (options.binary.is_file() and os.access(options.binary, os.X_OK)):
        parser.error(f"{options.binary} is not an executable file")
    if options.search is not None and not options.search > 0:
        parser.error("--search needs a positive number of minutes")
    return options


def select(checks: list[Check], names: list[str]) -> list[Check]:
    def matches(check: Check, name: str) -> bool:
        return f"{check.name}/".startswith(name.rstrip("/") + "/")

    for name in names:
        if not any(matches(check, name) for check in checks):
            raise SystemExit(f"unknown check '{name}'; choose from: {' '.join(dict.fromkeys(check.name.split('/')[0] for check in checks))}")
    return [check for check in checks if any(matches(check, name) for name in names)]


def choose(options: argparse.Namespace, target: Path) -> tuple[list[Check], list[Check]]:
    """Returns the wanted checks and all checks."""
    if options.binary:
        server = {"SERVER": str(options.binary.resolve()), "SERVER_HASH": hashlib.sha256(options.binary.read_bytes()).hexdigest()}
        checks, unsuited = catalog(ROOT, server, ()), OF_RELEASE_BUILDS
    elif options.debug or options.search:
        checks, unsuited = catalog(ROOT, {"SERVER": str(target / "debug/rubellite")}, ("test-build",)), OF_RELEASE_BUILDS
    else:
        checks, unsuited = catalog(ROOT, {"SERVER": str(target / "release/rubellite")}, ("release-build",)), []
    offered = select(checks, list(SEEDED)) if options.search else [check for check in checks if check.name not in unsuited]
    skipped = select(checks, options.skip)
    wanted = [check for check in (select(offered, options.names) or offered) if check not in skipped]
    if not wanted:
        raise SystemExit("no check is selected")
    return wanted, checks


def prepare_environment() -> str:
    """Returns the settings and the compiler's version, on which all results depend."""
    for name in ("SEED", "TESTS", "SERVER", "RUBELLITE_BIN"):
        if os.environ.pop(name, None):
            print(f"{name} is ignored; see --binary and .ci/seeds")
    for name in ("RUBELLITE_PEERS", "RUBELLITE_RELEASED"):
        if os.environ.get(name):
            os.environ[name] = os.path.abspath(os.environ[name])
    compiler = subprocess.run("PATH=$PATH:${CARGO_HOME:-$HOME/.cargo}/bin rustc -V", shell=True, cwd=ROOT, capture_output=True, text=True)
    return " ".join([compiler.stdout.strip(), *sorted(f"{name}={value}" for name, value in os.environ.items() if name.startswith(VARIABLES))])


def notes(result: Result) -> list[str]:
    log = Path(result.log)
    if not log.is_file():
        return []
    text, earlier = log.read_text(errors="replace"), log.with_name("failed.log")
    if not result.passed:
        return [os.path.relpath(log), *failed_tests(text)]
    skipped = [line for line in text.splitlines() if " SKIPPED: " in line]
    return skipped + ([f"failed earlier with the same source: {os.path.relpath(earlier)}"] if earlier.exists() else [])


def table(results: dict[str, Result], collapse: bool) -> str:
    """`collapse` gives the units of Valkey's suite one row per status, unless they have notes."""
    rows: dict[tuple[str, str], list[Result]] = {}
    units = [name for name in results if name.startswith("valkey/")]
    collapsed = {name: results[name].status for name in units if collapse and not notes(results[name])}
    for name, result in results.items():
        label = f"valkey, {list(collapsed.values()).count(result.status)} of {len(units)}" if name in collapsed else name
        rows.setdefault((label, result.status), []).append(result)
    width = max(len("Check"), *(len(name) for name, _ in rows))
    lines = [f"{'Check':{width}}  {'Result':14}  Tests    Time"]
    for (name, status), group in rows.items():
        minutes, seconds = divmod(round(sum(result.seconds for result in group)), 60)
        lines.append(f"{name:{width}}  {status:14}  {sum(result.tests for result in group) or '':5}  {minutes:3}:{seconds:02}")
        lines += [f"    {note}" for note in notes(group[0])]
    return "\n".join(lines)


def main() -> int:
    options, start = parse_arguments(), time.monotonic()
    target = (ROOT / os.environ.get("CARGO_TARGET_DIR", "target")).resolve()
    wanted, checks = choose(options, target)
    store = Store(ROOT, target / "verify", prepare_environment())
    if options.list:
        sources = store.sources()
        print(table({check.name: load(store.entry(check, sources)) or Result("not run") for check in wanted}, collapse=not options.names))
        return 0

    signals: list[int] = []
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda received, _: signals.append(received))
    store.directory.mkdir(parents=True, exist_ok=True)
    with (store.directory / "lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise SystemExit(f"another .ci/verify is using {target}") from None
        if options.search:
            results = search(wanted, checks, store, lambda: bool(signals), options.search)
        else:
            results = run(wanted, checks, store, lambda: bool(signals), options.again)

    if options.report:
        print(report(results))
    print("", table(results, collapse=True), "", *sorted({result.cpu for result in results.values()} - {""}), store.context, sep="\n")
    passed = sum(result.passed for result in results.values())
    print(f"{passed} of {len(results)} checks have passed. This run took {(time.monotonic() - start) / 60:.0f} min.")
    if signals:
        return 128 + signals[0]
    # A search always ends in the middle of a round.
    accepted = ("passed", "interrupted", "not run") if options.search else ("passed",)
    return 0 if all(result.status in accepted for result in results.values()) else 1
