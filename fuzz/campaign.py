#!/usr/bin/env python3
"""All fuzz targets by turns, on the stable toolchain, and what came of it.

  fuzz/campaign.py build
  fuzz/campaign.py run [TARGET ...] [--minutes 120] [--jobs 2]
  fuzz/campaign.py table

`run` goes on until the targets have had so many minutes of a processor in sum, those of earlier runs included. A target that
has found something rests until the next build; the input and the fuzzer's words are in `fuzz/artifacts/<target>/`. `build`
may be called meanwhile. `run` exits with 1 if a target has a finding. To begin anew, remove `fuzz/corpus`.
"""

from __future__ import annotations

import argparse
import dataclasses
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time

FUZZ = pathlib.Path(__file__).resolve().parent
BUILT = pathlib.Path(os.environ.get("CARGO_TARGET_DIR", FUZZ / "target")).resolve()
# A copy, so that a build disturbs no running fuzzer.
PROGRAM = BUILT / "fuzzer"
CORPUS, SEEDS, ARTIFACTS = FUZZ / "corpus", FUZZ / "seeds", FUZZ / "artifacts"
LEDGER = CORPUS / "slices.jsonl"

# What `cargo fuzz` passes.
INSTRUMENTS = [
    "-Cpasses=sancov-module",
    "-Cllvm-args=-sanitizer-coverage-level=4",
    "-Cllvm-args=-sanitizer-coverage-inline-8bit-counters",
    "-Cllvm-args=-sanitizer-coverage-pc-table",
    "-Cllvm-args=-sanitizer-coverage-trace-compares",
    "-Zsanitizer=address",
    "--cfg=fuzzing",
]
# Crates that are linked and read none of the bytes, or are not ours. With instruments they take most of the time of a build.
BYSTANDERS = [
    *("cli", "engine", "journal", "persistence", "pubsub", "runtime", "session"),
    *("chrono", "crossterm", "itertools", "mio", "nu-ansi-term", "reedline", "rustix", "rustls", "socket2", "tempfile"),
]
# Shares of the time, where they are not 1: more for those whose coverage grows for long.
SHARES = {"commands": 8, "server": 8, "restored": 3, "sentinel": 3, "debugger": 2, "lua": 2, "eval": 2}
SHARES |= dict.fromkeys(["rdb", "regex", "restore"], 1.5)
SHARES |= dict.fromkeys(["aof_frames", "aof_manifest", "aof_scan", "ciphers", "client_hello", "glob", "plaintext", "private_key"], 0.4)
# An input is a few kilobytes: what takes more than this for it has no bound.
LIMITS = ["-malloc_limit_mb=256", "-rss_limit_mb=2048", "-timeout=60"]
# Of a processor, for each share. By the clock, a slice on a busy machine would be over before it has read its corpus.
SLICE_SECONDS = 25
# How libFuzzer ends when it is interrupted.
NO_FINDING = (72, -signal.SIGINT)


@dataclasses.dataclass
class Slice:
    """One run of one fuzzer."""

    target: str
    seconds: float
    executions: int
    edges: int
    found: bool


def build() -> None:
    """Builds the fuzzer with AddressSanitizer, assertions and checks for overflow."""
    host = subprocess.check_output(["rustc", "--print", "host-tuple"], text=True).strip()
    profile = ["opt-level=1", "codegen-units=1", "debug-assertions=true", "overflow-checks=true"]
    profile += [f"rustflags={json.dumps(INSTRUMENTS)}", 'build-override.rustflags=["--cfg=fuzzing"]']
    for crate in BYSTANDERS:
        profile += [f"package.{crate}.opt-level=0", f'package.{crate}.rustflags=["--cfg=fuzzing"]']
    # The sanitizer's allocator serves, so an empty archive will do for the server's.
    BUILT.mkdir(parents=True, exist_ok=True)
    if not (nothing := BUILT / "libnothing.a").exists():
        nothing.write_bytes(b"!<arch>\n")
    words = ["cargo", "build", "--release", "--target", host, "-Zprofile-rustflags"]
    words += [f"--config=profile.release.{line}" for line in profile]
    told = {"RUSTC_BOOTSTRAP": "1", "CARGO_TARGET_DIR": str(BUILT), "JEMALLOC_OVERRIDE": str(nothing)}
    if subprocess.run(words, cwd=FUZZ, env=os.environ | told, check=False).returncode != 0:
        sys.exit(1)
    pathlib.Path(shutil.copy(BUILT / host / "release" / "fuzz", BUILT / "fuzzer.new")).replace(PROGRAM)


def seconds_of(pid: int) -> float:
    """For how long a process has had a processor so far."""
    user, system = pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:13]
    return (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")


def fuzz(target: str) -> Slice:
    """Runs a fuzzer for a slice, and counts the time for which it really had a processor."""
    corpus, artifacts = CORPUS / target, ARTIFACTS / target
    for folder in (corpus, artifacts):
        folder.mkdir(parents=True, exist_ok=True)
    words = [str(PROGRAM), str(corpus), str(SEEDS / target), f"-artifact_prefix={artifacts}/", *LIMITS]
    words += [f"-dict={FUZZ / 'words.dict'}", "-print_final_stats=1"]
    with tempfile.TemporaryFile() as log:
        fuzzer = subprocess.Popen(words, env=os.environ | {"FUZZ_TARGET": target}, stdout=log, stderr=log)
        while not (end := os.wait4(fuzzer.pid, os.WNOHANG))[0]:
            if seconds_of(fuzzer.pid) >= SLICE_SECONDS * SHARES.get(target, 1):
                os.kill(fuzzer.pid, signal.SIGINT)
            time.sleep(0.25)
        _, status, usage = end
        fuzzer.returncode = os.waitstatus_to_exitcode(status)
        log.seek(0)
        said = log.read().decode(errors="replace")
    if found := fuzzer.returncode not in NO_FINDING:
        (artifacts / "log").write_text(said)
        print(f"{target} has found something: {artifacts / 'log'}", flush=True)

    def most(pattern: str) -> int:
        return max(map(int, re.findall(pattern, said)), default=0)

    return Slice(target, usage.ru_utime + usage.ru_stime, most(r"executed_units: (\d+)"), most(r" cov: (\d+)"), found)


def sow_pages() -> None:
    """The examples beside the commands show every option in a place where it means something: two targets begin with them."""
    for target, crate in ("commands", "data/commands"), ("server", "server/service"):
        (corpus := CORPUS / target).mkdir(parents=True, exist_ok=True)
        for page in (FUZZ.parent / "crates" / crate / "src").rglob("*.md"):
            for at, block in enumerate(page.read_bytes().split(b"```")[1::2]):
                lines = [line[2:] for line in block.splitlines() if line.startswith(b"> ")]
                (corpus / f"{page.parent.name}-{page.stem}-{at}").write_bytes(b"%d" % (at % 4) + b"\n".join(lines))


def slices() -> list[Slice]:
    """All that were run so far."""
    return [Slice(**json.loads(line)) for line in LEDGER.read_text().splitlines()] if LEDGER.exists() else []


def is_ready(target: str) -> bool:
    """The fuzzer is built, and has found nothing in this target since."""
    log = ARTIFACTS / target / "log"
    return PROGRAM.exists() and not (log.exists() and log.stat().st_mtime > PROGRAM.stat().st_mtime)


def run(targets: list[str], minutes: float, jobs: int) -> None:
    """Gives each slice to the target that is furthest behind its share."""
    lock, ended, busy = threading.Lock(), threading.Event(), set[str]()
    signal.signal(signal.SIGINT, lambda *_: ended.set())

    def work() -> None:
        while not ended.is_set():
            with lock:
                past = slices()
                had = {target: sum(one.seconds for one in past if one.target == target) for target in targets}
                free = [target for target in targets if target not in busy and is_ready(target)]
                if not free or sum(had.values()) >= minutes * 60:
                    return
                target = min(free, key=lambda target: had[target] / SHARES.get(target, 1))
                busy.add(target)
            done = fuzz(target)
            with lock, LEDGER.open("a") as ledger:
                print(json.dumps(dataclasses.asdict(done)), file=ledger)
                busy.remove(target)

    workers = [threading.Thread(target=work) for _ in range(jobs)]
    for worker in workers:
        worker.start()
    for worker in workers:
        worker.join()


def table(targets: list[str]) -> None:
    """Prints the figures as Markdown. The edges are the most that one slice has reached."""
    past = [one for one in slices() if one.target in targets]
    print("| target | processor minutes | executions | edges | inputs kept | stops |\n|---|--:|--:|--:|--:|--:|")

    def row(name: str, own: list[Slice], edges: str) -> None:
        minutes, executions = sum(one.seconds for one in own) / 60, sum(one.executions for one in own)
        kept = sum(len(list((CORPUS / target).iterdir())) for target in {one.target for one in own})
        print(f"| {name} | {minutes:.1f} | {executions:,} | {edges} | {kept:,} | {sum(one.found for one in own)} |")

    for target in targets:
        own = [one for one in past if one.target == target]
        row(f"`{target}`", own, f"{max((one.edges for one in own), default=0):,}")
    row("all", past, "")


def main() -> None:
    """Does what the command line says."""
    known = sorted(directory.name for directory in SEEDS.iterdir())
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("what", choices=["build", "run", "table"])
    parser.add_argument("targets", nargs="*", metavar="TARGET", help="all, if none is named")
    parser.add_argument("--minutes", type=float, default=120, help="of a processor, in sum")
    parser.add_argument("--jobs", type=int, default=2, help="fuzzers at once")
    options = parser.parse_args()
    targets = options.targets or known
    if unknown := set(targets) - set(known):
        parser.error(f"no target is called {min(unknown)}")
    if options.what == "build":
        build()
        return
    if options.what == "run":
        if not any(map(is_ready, targets)):
            parser.error("no target is ready: run `build` first")
        sow_pages()
        run(targets, options.minutes, options.jobs)
    table(targets)
    if options.what == "run" and (failed := [target for target in targets if not is_ready(target)]):
        sys.exit(f"these targets have a finding in {ARTIFACTS}: {' '.join(failed)}")


if __name__ == "__main__":
    main()
