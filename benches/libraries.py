#!/usr/bin/env python3
"""The server's CPU time per job of real client libraries, compared with the better of Valkey and Redis in the same run.

  benches/libraries.py PEERS OURS [--only bullmq,rq,celery,django] [--scale 1]

Each server has its own instance of a small application in clients/. The libraries limit the rate and seldom pipeline,
so the servers are lightly loaded, as most are in production. A ratio above 1 favours Rubellite.

It needs Node.js 26 and npm, and installs the pinned libraries into target/tools/libraries.
"""

from __future__ import annotations

import contextlib
import os
import pathlib
import select
import shutil
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator

from rounds import take_turns
from server import ROOT, Options, Program, Server, keep, parser
from table import Measure, Table

CLIENTS = ROOT / "benches/clients"
INSTALLED = pathlib.Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")).resolve() / "tools/libraries"
PYTHON = INSTALLED / "bin/python"
TIMEOUT_SECONDS = 120
# The interpreter, the program, and its jobs per round. A program finds the server's port in PORT. For each line of its
# input it completes that many jobs, checks their results, and prints "done".
LIBRARIES: dict[str, tuple[str | pathlib.Path, str, int]] = {
    "BullMQ": ("node", "bullmq_jobs.cjs", 500),
    "RQ": (PYTHON, "rq_jobs.py", 60),
    "Celery": (PYTHON, "celery_jobs.py", 100),
    "Django": (PYTHON, "django_pages.py", 200),
}


def install() -> None:
    """Makes no network request if the pinned versions are already there."""
    requirements, package = CLIENTS / "requirements.txt", CLIENTS / "package.json"
    stamp, pins = INSTALLED / "installed", requirements.read_text() + package.read_text()
    if not (shutil.which("node") and shutil.which("npm")):
        sys.exit("the libraries need Node.js 26 and npm")
    if stamp.exists() and stamp.read_text() == pins:
        return
    print(f"installing the libraries into {INSTALLED}", file=sys.stderr)
    pip = [str(PYTHON), "-m", "pip", "install", "--quiet", "--disable-pip-version-check"]
    try:
        subprocess.run([sys.executable, "-m", "venv", INSTALLED], check=True)
        subprocess.run([*pip, "--requirement", str(requirements)], check=True)
        shutil.copy(package, INSTALLED)
        subprocess.run(["npm", "install", "--loglevel=error", "--no-audit", "--no-fund"], cwd=INSTALLED, check=True)
    except subprocess.CalledProcessError as error:
        command = " ".join(map(str, error.cmd))
        sys.exit(f"cannot install the libraries: `{command}` ended with status {error.returncode}")
    stamp.write_text(pins)


@contextlib.contextmanager
def application(options: Options, name: str, server: Server) -> Iterator[Callable[[], list[float]]]:
    """Yields a function that runs a round, and returns the server's CPU microseconds per job."""
    interpreter, program, full_size = LIBRARIES[name]
    jobs = max(2, int(full_size * options.scale))
    variables = os.environ | {"PORT": str(server.port), "NODE_PATH": str(INSTALLED / "node_modules")}
    pipe = subprocess.PIPE
    with subprocess.Popen(
        [interpreter, program], cwd=CLIENTS, env=variables, stdin=pipe, stdout=pipe, bufsize=0, start_new_session=True
    ) as process:

        def run() -> list[float]:
            assert process.stdin and process.stdout
            cpu = server.cpu()
            process.stdin.write(b"%d\n" % jobs)
            is_ready = select.select([process.stdout], [], [], TIMEOUT_SECONDS)[0]
            if not is_ready or process.stdout.readline() != b"done\n":
                sys.exit(f"{name} has not completed its jobs on {server.name}")
            return [(server.cpu() - cpu) / jobs * 1e6]

        try:
            yield run
        finally:
            # The group includes Celery's worker.
            os.killpg(process.pid, signal.SIGKILL)


def compare(options: Options, heading: str, programs: list[Program]) -> Table:
    """`programs` are the sides that rounds.py expects."""
    install()
    table = Table(heading, Measure("Server CPU per job, µs"))
    for name in filter(options.wants, LIBRARIES):
        with contextlib.ExitStack() as stack:
            servers = [stack.enter_context(program.running()) for program in programs]
            sides = [stack.enter_context(application(options, name, server)) for server in servers]
            table.add(name, take_turns(options.rounds, sides))
    return table


def measure(options: Options) -> Table:
    return compare(options, "Library", options.all_programs())


if __name__ == "__main__":
    arguments = parser(__doc__).parse_args(namespace=Options())
    keep(arguments, measure(arguments).figures())
