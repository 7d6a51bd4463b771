#!/usr/bin/env python3
"""Builds target/dist/rubellite with profile-guided optimisation: an instrumented build, a training run, and the final build.

  rustup component add llvm-tools
  benches/pgo.py [--package DIRECTORY] [-- RUSTC-FLAGS]

The training plays the rows of scenarios.py. It leaves out the libraries of libraries.py, on which the gain is measured.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

from instructions import SETTINGS, play
from scenarios import SCENARIOS, Stage
from server import Program

ROOT = pathlib.Path(__file__).resolve().parent.parent
# Most applications do not pipeline, so the rows without pipelines weigh more.
UNPIPELINED = ("lone", "blocked", "queue")
UNPIPELINED_WEIGHT = 6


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


def build(target: pathlib.Path, profile_flag: str, flags: list[str]) -> pathlib.Path:
    command = ["cargo", "rustc", "--locked", "--profile", "dist", "-p", "rubellite", "--bin", "rubellite"]
    # Unlike RUSTFLAGS, this variable allows spaces in a path.
    encoded = "\x1f".join([*os.environ.get("RUSTFLAGS", "").split(), profile_flag])
    environment = {**os.environ, "CARGO_TARGET_DIR": str(target), "CARGO_ENCODED_RUSTFLAGS": encoded}
    if subprocess.run([*command, "--", *flags], cwd=ROOT, env=environment, check=False).returncode:
        sys.exit("the build has failed")
    return target / "dist/rubellite"


def train(binary: pathlib.Path, counts: str) -> None:
    program = Program("Rubellite", ["env", f"LLVM_PROFILE_FILE={counts}/%m.profraw", binary, "server"], SETTINGS)
    for name, scenario in SCENARIOS.items():
        print(f"training: {name}", flush=True)
        with contextlib.ExitStack() as stack:
            server = stack.enter_context(program.running(scenario.settings))
            weight = UNPIPELINED_WEIGHT if name.startswith(UNPIPELINED) else 1
            play(scenario.start(Stage(server, program, stack)), scenario.operations * weight)
            server.check_no_errors()
            # A server that is killed writes no counts.
            server.process.terminate()
            if server.process.wait():
                sys.exit(f"{name}: the server ended with status {server.process.returncode}")


def package(binary: pathlib.Path, directory: pathlib.Path) -> None:
    for script in "utils/debian/build", "utils/container/build":
        if subprocess.run([ROOT / script, binary, directory], check=False).returncode:
            sys.exit(f"{script} has failed. To repeat only that step, run: {script} {binary} {directory}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("flags", nargs="*", help="for the compiler, when it builds the binary")
    parser.add_argument("--package", metavar="DIRECTORY", type=pathlib.Path, help="also write the Debian package and the container image there")
    options = parser.parse_args()
    # The builds take long, so what can fail afterwards is checked first.
    flags, profdata = options.flags, find_profdata()
    if options.package:
        if missing := [tool for tool in ("dpkg-deb", "strip") if not shutil.which(tool)]:
            sys.exit(f"--package needs {' and '.join(missing)}")
        try:
            options.package.mkdir(parents=True, exist_ok=True)
        except OSError as error:
            sys.exit(f"--package: {error}")
    target = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
    instrumented = target / "pgo"
    profile = instrumented / "rubellite.profdata"
    # Build scripts write their counts to this directory, and the training to another.
    binary = build(instrumented, f"-Cprofile-generate={instrumented}/unused", flags)
    with tempfile.TemporaryDirectory() as counts:
        train(binary, counts)
        # Without --sparse, functions that the training never calls, such as those of search, are optimised for size.
        if subprocess.run([profdata, "merge", "--sparse", "-o", profile, counts], check=False).returncode:
            sys.exit(f"{profdata} cannot read the counts")
    binary = build(target, f"-Cprofile-use={profile}", flags)
    print(binary, flush=True)
    if options.package:
        package(binary, options.package)


if __name__ == "__main__":
    main()
