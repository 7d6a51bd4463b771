#!/usr/bin/env python3
"""Counts the instructions per operation of each row of scenarios.py, and compares them with instructions.json.

  RUBELLITE_PGO=off cargo build --release --target-dir target/plain
  benches/instructions.py target/plain/release/rubellite [--only cache,queue] [--record] [--profiles DIRECTORY]

The server runs one event loop under callgrind, which counts only after the data are loaded. Unlike time, the count does
not depend on other work on the machine. It leaves out the control thread with its timers, the thread pool's monitor, the
kernel, cache misses and contention between threads; apps.py has those.

The count does depend on the build profile (use release, without the stored profile), the compiler, the C library and the CPU features that valgrind
passes on. Where those match the baseline's, a change of more than 3% fails (10% in rows that depend on timing), and an
improvement has to be recorded. Elsewhere only a rise of more than 25% fails. Exit code 1 means such a change or a row
without a baseline, and 2 that there is no baseline for this architecture.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import os
import pathlib
import platform
import re
import shutil
import subprocess
import sys
import tempfile

from scenarios import SCENARIOS, Stage, Turn
from server import Program, until

BASELINE = pathlib.Path(__file__).with_suffix(".json")
SETTINGS = "--threads 1 --hz 1 --busy-poll-us 0"
TOLERANCE = 0.03
TOLERANCE_ELSEWHERE = 0.25
# A row that depends on timing is counted several times, and the lowest count is used.
TIMED_BATCHES = 10
TIMED_TOLERANCE = 0.1
# These select among the string functions of the C library, and among ours. Valgrind hides AVX-512.
CPU_FEATURES = {"avx2", "bmi2", "popcnt", "ssse3", "asimd"}


def environment(binary: pathlib.Path) -> dict[str, str]:
    """What the counts depend on, apart from the source and the build profile."""
    compiler = re.search(rb"rustc version ([\w.-]+)", binary.read_bytes())
    features = CPU_FEATURES.intersection(pathlib.Path("/proc/cpuinfo").read_text().split())
    return {
        "architecture": platform.machine(),
        "cpu features": " ".join(sorted(features)),
        "rustc": compiler[1].decode() if compiler else "unknown",
        "c library": " ".join(platform.libc_ver()),
    }


def has_profile(binary: pathlib.Path) -> bool:
    with Program("Rubellite", [binary, "server"]).running() as server:
        return server.info("rubellite_pgo") == "1"


def play(turn: Turn, operations: int) -> int:
    """Plays whole turns with at least so many operations, and returns how many there were."""
    played = 0
    while played < operations:
        played += turn()
    return played


def follows_time(dump: pathlib.Path) -> bool:
    """The first thread runs the timers, and the pool's monitor wakes at intervals.

    Their counts follow the elapsed time, and so the load on the machine.
    """
    return dump.name.endswith("-01") or b"::pool::monitor::" in dump.read_bytes()


def total(dump: pathlib.Path) -> int:
    found = re.search(rb"^totals: (\d+)", dump.read_bytes(), re.M) or sys.exit("a profile has no total")
    return int(found[1])


def count(binary: pathlib.Path, name: str, profiles: pathlib.Path | None) -> int:
    """Instructions per operation."""
    scenario, program = SCENARIOS[name], Program("Rubellite", [binary, "server"], SETTINGS)
    with contextlib.ExitStack() as stack:
        directory = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
        pipes = f"--vgdb-prefix={directory}/vgdb"
        valgrind = ["valgrind", "--tool=callgrind", "--instr-atstart=no", pipes, "--vgdb-poll=500"]
        valgrind += ["--separate-threads=yes", f"--callgrind-out-file={directory}/callgrind"]
        counted = Program(program.name, [*valgrind, *program.command], SETTINGS)
        server = stack.enter_context(counted.running(scenario.settings))

        def monitor(*words: str) -> None:
            # Without ptrace, which containers often forbid, valgrind reads the request only while the server runs.
            # The PINGs are counted too, so they are few.
            command = ["vgdb", pipes, "--max-invoke-ms=0", *words]
            with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as vgdb:
                until("valgrind answers", lambda: vgdb.poll() is not None or not server.say("PING"), 0.05)
            if vgdb.returncode:
                sys.exit(f"{' '.join(command)} has failed")

        turn = scenario.start(Stage(server, program, stack))
        play(turn, scenario.operations // 10)
        monitor("instrumentation", "on")
        batches = []
        for number in range(1, 1 + (TIMED_BATCHES if scenario.depends_on_timing else 1)):
            operations = play(turn, scenario.operations)
            monitor("dump")
            threads = {dump: total(dump) for dump in directory.glob(f"callgrind.{number}-*") if not follows_time(dump)}
            batches.append((sum(threads.values()) / operations, threads))
        server.check_no_errors()
        instructions, threads = min(batches, key=lambda batch: batch[0])
        if profiles:
            profiles.mkdir(parents=True, exist_ok=True)
            for rank, dump in enumerate(sorted(filter(threads.get, threads), key=threads.__getitem__, reverse=True), 1):
                shutil.copy(dump, profiles / f"callgrind.{name.replace(' ', '-')}.{rank}")
        return round(instructions) or sys.exit(f"{name}: nothing was counted")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("binary", type=lambda path: pathlib.Path(path).resolve())
    choice = parser.add_mutually_exclusive_group()
    choice.add_argument("--only", default="", help="parts of names, separated by commas")
    choice.add_argument("--record", action="store_true", help="rewrite the baseline")
    parser.add_argument("--baseline", type=pathlib.Path, default=BASELINE, help="another file, to compare two builds of your own")
    parser.add_argument("--profiles", type=pathlib.Path, help="a directory for profiles: one per thread, busiest first")
    options = parser.parse_args()
    names = [name for name in SCENARIOS if any(part in name.lower() for part in options.only.lower().split(","))]
    if not names:
        parser.error("--only matches no row")
    if not shutil.which("valgrind"):
        parser.error("valgrind is not installed")
    if has_profile(options.binary):
        parser.error("the counts would follow the age of the stored profile: build with RUBELLITE_PGO=off")
    here = environment(options.binary)
    # The server takes other paths after a slow write or fsync, so its files are in memory.
    if os.access("/dev/shm", os.W_OK):
        tempfile.tempdir = "/dev/shm"

    if options.record:
        counts = {name: count(options.binary, name, options.profiles) for name in names}
        options.baseline.write_text(json.dumps({"environment": here, "instructions": counts}, indent=2) + "\n")
        print(options.baseline.read_text(), end="")
        return

    baseline = json.loads(options.baseline.read_text())
    there = baseline["environment"]
    if there["architecture"] != here["architecture"]:
        parser.exit(2, f"the baseline is for {there['architecture']}, and this machine is {here['architecture']}\n")
    for name in (name for name in here if here[name] != there.get(name)):
        print(f"{name}: {here[name]}, but {there.get(name)} in the baseline; only a rise above {TOLERANCE_ELSEWHERE:.0%} fails")

    changed, missing = [], []
    print(f"{'instructions':24}{'now':>8}{'baseline':>10}{'change':>9}")
    for name in names:
        now, recorded = count(options.binary, name, options.profiles), baseline["instructions"].get(name)
        if not recorded:
            print(f"{name:24}{now:8}{'none':>10}", flush=True)
            missing.append(name)
            continue
        change = now / recorded - 1
        print(f"{name:24}{now:8}{recorded:10}{change:+9.1%}", flush=True)
        tolerance = TIMED_TOLERANCE if SCENARIOS[name].depends_on_timing else TOLERANCE
        if abs(change) > tolerance if here == there else change > TOLERANCE_ELSEWHERE:
            changed.append(name)
    problems = {"beyond the tolerance": changed, "without a baseline": missing}
    if lines := [f"{problem}: {', '.join(rows)}" for problem, rows in problems.items() if rows]:
        sys.exit("\n".join([*lines, "If that is intended, run again with --record."]))


if __name__ == "__main__":
    main()
