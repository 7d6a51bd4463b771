#!/usr/bin/env python3
"""Regenerates the stored profile of `cargo build --release` for this compiler and target, or checks that it still helps.

  rustup component add llvm-tools
  benches/pgo.py [--package DIRECTORY] [-- RUSTC-FLAGS]
  benches/pgo.py --check BINARY PLAIN-BINARY

The first builds a binary that counts in target/pgo, runs training.py on it, and replaces the profile in utils/pgo.
With --package or with flags, it then builds target/dist/rubellite.
The second compares the instructions of the README's build with those of a build with RUBELLITE_PGO=off.
"""

from __future__ import annotations

import argparse
import os
import pathlib
import re
import shutil
import statistics
import subprocess
import sys
import tempfile

from instructions import count, has_profile
from server import ROOT
from training import train

# The rows of scenarios.py that --check counts.
CHECKED = ["cache", "sessions", "job queue", "leaderboard", "rate limiter", "transaction", "queue scripts", "lone GET", "crowd GET"]
# A profile must save this share of their instructions on average, and may add that share to none.
LEAST_SAVING = 0.05
MOST_LOSS = 0.05


def llvm_version(*command: str) -> str | None:
    """The major version of LLVM that a command prints."""
    output = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False).stdout
    found = re.search(r"LLVM version:? (\d+)", output)
    return found[1] if found else None


def find_profdata() -> str:
    """Finds an llvm-profdata of the compiler's LLVM version, on which the format of profiles depends."""
    version = llvm_version("rustc", "-vV")
    libraries = pathlib.Path(subprocess.check_output(["rustc", "--print", "target-libdir"], cwd=ROOT, text=True).strip())
    for directory in str(libraries.with_name("bin")), *os.get_exec_path():
        for name in "llvm-profdata", f"llvm-profdata-{version}":
            if (found := shutil.which(name, path=directory)) and llvm_version(found, "merge", "--version") == version:
                return found
    sys.exit(
        f"llvm-profdata of LLVM {version} is missing: run `rustup component add llvm-tools`, "
        f"or install `llvm-tools={version}` from conda-forge and put it on PATH"
    )


def build(profile: str, *flags: str, **variables: str) -> None:
    # RUSTC_WRAPPER would replace the wrapper that adds the flags.
    environment = {name: value for name, value in os.environ.items() if name not in ("RUSTC_WRAPPER", "RUBELLITE_PGO")}
    command = ["cargo", "rustc", "--locked", "--profile", profile, "-p", "rubellite", "--bin", "rubellite", "--", *flags]
    if subprocess.run(command, cwd=ROOT, env=environment | variables, check=False).returncode:
        sys.exit("the build has failed")


def regenerate(target: pathlib.Path, profdata: str) -> None:
    profile = pathlib.Path(subprocess.check_output([ROOT / "utils/pgo/rustc", "--path"], cwd=ROOT, text=True).rstrip("\n"))
    build("release", CARGO_TARGET_DIR=str(target / "pgo"), RUBELLITE_PGO="generate")
    with tempfile.TemporaryDirectory() as counts, tempfile.TemporaryDirectory() as scratch:
        train(target / "pgo/release/rubellite", counts)
        inputs = [f"--weighted-input={directory.name},{directory}" for directory in pathlib.Path(counts).iterdir()]
        # Without --sparse, functions that the training never calls are optimised for size.
        if subprocess.run([profdata, "merge", "--sparse", "-o", f"{scratch}/merged", *inputs], check=False).returncode:
            sys.exit(f"{profdata} cannot read the counts")
        # The name is TARGET-VERSION-CHECKSUM. One compiler's profile is kept for each target.
        for former in profile.parent.glob(re.split(r"\d+\.\d+\.\d+-", profile.name)[0] + "[0-9]*.profdata"):
            former.unlink()
        shutil.copyfile(f"{scratch}/merged", profile)
    print(profile, flush=True)


def package(binary: pathlib.Path, directory: pathlib.Path) -> None:
    for script in "utils/debian/build", "utils/container/build":
        if subprocess.run([ROOT / script, binary, directory], check=False).returncode:
            sys.exit(f"{script} has failed. To repeat only that step, run: {script} {binary} {directory}")


def check(binary: pathlib.Path, plain: pathlib.Path) -> None:
    if not has_profile(binary):
        sys.exit(f"{binary} was built without a profile. If utils/pgo has none for this compiler, run benches/pgo.py")
    if has_profile(plain):
        sys.exit(f"{plain} was built with a profile; build it with RUBELLITE_PGO=off")
    ratios = []
    print(f"{'instructions':24}{'profile':>8}{'plain':>10}{'change':>9}")
    for name in CHECKED:
        ours, without = count(binary, name, None), count(plain, name, None)
        ratios.append(ours / without)
        print(f"{name:24}{ours:8}{without:10}{ratios[-1] - 1:+9.1%}", flush=True)
    mean = statistics.geometric_mean(ratios)
    print(f"{'mean':42}{mean - 1:+9.1%}")
    if mean > 1 - LEAST_SAVING or max(ratios) > 1 + MOST_LOSS:
        sys.exit(f"the profile must save {LEAST_SAVING:.0%} on average, and cost no row {MOST_LOSS:.0%}: run benches/pgo.py")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("flags", nargs="*", help="for the compiler, when it builds the binary")
    choice = parser.add_mutually_exclusive_group()
    choice.add_argument("--package", metavar="DIRECTORY", type=pathlib.Path, help="then write the Debian package and the container image there")
    choice.add_argument("--check", nargs=2, metavar=("BINARY", "PLAIN-BINARY"), type=lambda path: pathlib.Path(path).resolve())
    options = parser.parse_args()
    if options.check:
        if not shutil.which("valgrind"):
            parser.error("valgrind is not installed")
        check(*options.check)
        return
    # The builds take long, so what can fail afterwards is checked first.
    profdata = find_profdata()
    if options.package:
        if missing := [tool for tool in ("dpkg-deb", "strip") if not shutil.which(tool)]:
            sys.exit(f"--package needs {' and '.join(missing)}")
        try:
            options.package.mkdir(parents=True, exist_ok=True)
        except OSError as error:
            sys.exit(f"--package: {error}")
    target = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
    regenerate(target, profdata)
    if options.package or options.flags:
        build("dist", *options.flags)
    if options.package:
        package(target / "dist/rubellite", options.package)


if __name__ == "__main__":
    main()
