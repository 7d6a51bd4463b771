#!/usr/bin/env python3
"""Counts the instructions per command of each application mix, and compares them with instructions.json.

  benches/instructions.py target/release/rubellite [--only cache,queue] [--record] [--profiles DIRECTORY]

The server runs on one thread under callgrind, which counts only after the data are loaded. Unlike time, the count does not
depend on other work on the machine. It leaves out the kernel, cache misses and contention between threads; apps.py has those.

The count does depend on the build profile (use release), the compiler, the C library and the CPU features that valgrind passes
on. Where those match the baseline's, a change of more than 3% fails, and an improvement has to be recorded. Elsewhere only a
rise of more than 25% fails. Exit code 1 means such a change, and 2 that there is no baseline for this architecture.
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
import signal
import socket
import subprocess
import sys
import tempfile

from server import Program, Server, until
from workloads import LAST_REPLY, WORKLOADS, Turn, Workload, load

BASELINE = pathlib.Path(__file__).with_suffix(".json")
SCALE = 0.02
COMMANDS = 20_000
TOLERANCE = 0.03
TOLERANCE_ELSEWHERE = 0.25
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


def play(server: Server, connections: list[socket.socket], turn: Turn) -> None:
    """Sends a turn while the server is stopped, so that the number of event loop iterations does not depend on timing."""
    server.process.send_signal(signal.SIGSTOP)
    os.waitid(os.P_PID, server.process.pid, os.WSTOPPED | os.WEXITED)
    for connection, pipeline in zip(connections, turn.pipelines, strict=True):
        connection.sendall(pipeline)
    server.process.send_signal(signal.SIGCONT)
    for connection in connections:
        replies = b""
        while not replies.endswith(LAST_REPLY):
            replies += connection.recv(1 << 18) or sys.exit("the server has closed a connection")


def count(binary: pathlib.Path, workload: Workload, profiles: pathlib.Path | None) -> int:
    """Instructions per command."""
    with contextlib.ExitStack() as stack:
        directory = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
        pipes, dump = f"--vgdb-prefix={directory}/vgdb", directory / "callgrind.1"
        valgrind = ["valgrind", "--tool=callgrind", "--instr-atstart=no", pipes, f"--callgrind-out-file={directory}/callgrind"]
        server = stack.enter_context(Program("Rubellite", [*valgrind, binary, "server"]).running("--threads 1 --hz 1"))

        def monitor(*words: str) -> None:
            # Without ptrace, which containers often forbid, valgrind reads the request only while the server runs.
            command = ["vgdb", pipes, "--max-invoke-ms=0", *words]
            with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as vgdb:
                until("valgrind answers", lambda: bool(server.say("PING")) and vgdb.poll() is not None)
            if vgdb.returncode:
                sys.exit(f"{' '.join(command)} has failed")

        load(server, workload.data())
        connections = [stack.enter_context(server.connect()) for _ in range(workload.group_size)]
        for turn in workload.turns(COMMANDS // 10):
            play(server, connections, turn)
        turns = workload.turns(COMMANDS)
        monitor("instrumentation", "on")
        for turn in turns:
            play(server, connections, turn)
        monitor("dump")
        server.check_no_errors()
        if profiles:
            profiles.mkdir(parents=True, exist_ok=True)
            shutil.copy(dump, profiles / f"callgrind.{workload.name.replace(' ', '-')}")
        total = re.search(r"^totals: (\d+)", dump.read_text(errors="replace"), re.M) or sys.exit("the profile has no total")
        return round(int(total[1]) / sum(turn.commands for turn in turns))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("binary", type=lambda path: pathlib.Path(path).resolve())
    choice = parser.add_mutually_exclusive_group()
    choice.add_argument("--only", default="", help="parts of names, separated by commas")
    choice.add_argument("--record", action="store_true", help="rewrite the baseline")
    parser.add_argument("--baseline", type=pathlib.Path, default=BASELINE, help="another file, to compare two builds of your own")
    parser.add_argument("--profiles", type=pathlib.Path, help="a directory for the profiles, for callgrind_annotate")
    options = parser.parse_args()
    workloads = [one for one in WORKLOADS if any(part in one.name for part in options.only.split(","))]
    if not workloads:
        parser.error("--only matches no workload")
    if not shutil.which("valgrind"):
        parser.error("valgrind is not installed")
    here = environment(options.binary)

    if options.record:
        counts = {one.name: count(options.binary, one(SCALE), options.profiles) for one in workloads}
        options.baseline.write_text(json.dumps({"environment": here, "instructions": counts}, indent=2) + "\n")
        print(options.baseline.read_text(), end="")
        return

    baseline = json.loads(options.baseline.read_text())
    there = baseline["environment"]
    if there["architecture"] != here["architecture"]:
        parser.exit(2, f"the baseline is for {there['architecture']}, and this machine is {here['architecture']}\n")
    for name in (name for name in here if here[name] != there.get(name)):
        print(f"{name}: {here[name]}, but {there.get(name)} in the baseline; only a rise above {TOLERANCE_ELSEWHERE:.0%} fails")
    lowest, highest = (-TOLERANCE, TOLERANCE) if here == there else (-1.0, TOLERANCE_ELSEWHERE)

    failed = []
    print(f"{'instructions per command':24}{'now':>8}{'baseline':>10}{'change':>9}")
    for workload in workloads:
        recorded = baseline["instructions"].get(workload.name) or sys.exit(f"{workload.name} has no baseline; use --record")
        now = count(options.binary, workload(SCALE), options.profiles)
        change = now / recorded - 1
        print(f"{workload.name:24}{now:8}{recorded:10}{change:+9.1%}", flush=True)
        if not lowest <= change <= highest:
            failed.append(workload.name)
    if failed:
        sys.exit(f"beyond the tolerance: {', '.join(failed)}. If the change is intended, run again with --record.")


if __name__ == "__main__":
    main()
