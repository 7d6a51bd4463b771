"""Runs one unit of Valkey's test suite against $SERVER, and compares its results with a line of .ci/valkey-units."""

import argparse
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

# The suite uses fixed ports, so each unit has its own network.
ISOLATE = ["unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "-"]


def count(log: str) -> tuple[int, int, bool]:
    """Returns how many tests have passed and failed, and whether the unit has reached its end."""
    # The second form of each is the Sentinel suite's.
    passed, failed = re.findall(r"^\[ok\]|: OK$", log, re.M), re.findall(r"^\[err\]|^([\d:]+> .*)?FAILED: ", log, re.M)
    has_ended = re.search(r"^ +The End$|^GOOD! No errors", log, re.M) and not re.search(r"^\[(TIMEOUT|exception)\]", log, re.M)
    return len(passed), len(failed), bool(has_ended)


def is_expected(log: str, failures: int, stops_after: int | None) -> bool:
    passed, failed, has_ended = count(log)
    return passed >= stops_after if stops_after else has_ended and failed <= failures


def run(suite: Path, command: list[str]) -> str:
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as directory:
        copy = Path(directory, "suite")
        shutil.copytree(suite, copy, ignore=shutil.ignore_patterns("deps", "*.[cho]", "*.cpp"))
        for tool in ("server", "cli", "sentinel", "benchmark", "check-rdb", "check-aof"):
            Path(directory, f"valkey-{tool}").symlink_to(os.environ["SERVER"])
        environment = os.environ | {"VALKEY_BIN_DIR": directory, "TERM": "dumb"}
        # Standard output is the check's log file. A pipe would stay open in the servers that a failed unit leaves.
        subprocess.run(ISOLATE + command, cwd=copy, env=environment)
    return Path("/proc/self/fd/1").read_text(errors="replace")


def unlisted(suite: Path, listing: Path) -> set[str]:
    directories = ("unit", "unit/type", "unit/cluster", "integration")
    units = {f"{directory}/{file.stem}" for directory in directories for file in (suite / "tests" / directory).glob("*.tcl")}
    return (units | {"sentinel"}) ^ set(re.findall(r"^[^#\s]+", listing.read_text(), re.M))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("unit", nargs="?")
    parser.add_argument("--failures", type=int, default=0)
    parser.add_argument("--stops-after", type=int)
    parser.add_argument("--listed", type=Path, help="only check that this file lists exactly the suite's units")
    options, extra = parser.parse_known_args()
    suite = Path(os.environ["RUBELLITE_PEERS"], "suite")
    if options.listed:
        differences = unlisted(suite, options.listed)
        print(f"units that are in only one of {suite} and {options.listed}: {sorted(differences)}")
        return 1 if differences else 0
    runtest = ["./runtest", "--single", options.unit, "--clients", "1", "--durable", "--timeout", "420"]
    runtest += ["--tags", "-large-memory -needs:other-server"]
    log = run(suite, (["./runtest-sentinel"] if options.unit == "sentinel" else runtest) + extra)
    passed, failed, _ = count(log)
    is_ok = is_expected(log, options.failures, options.stops_after)
    print(f"\ntest result: {'ok' if is_ok else 'FAILED'}. {passed} passed; {failed} failed; {options.failures} failures are known")
    return 0 if is_ok else 1


if __name__ == "__main__":
    sys.exit(main())
