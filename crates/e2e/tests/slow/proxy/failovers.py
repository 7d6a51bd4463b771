"""Runs a job queue through a planned failover and through the death of the primary."""

import select
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path


def drive(worker_command: list[str], square: Callable[[int], int]) -> None:
    """`square` submits a job and waits for its result. The same worker process must serve all jobs."""
    worker = subprocess.Popen(worker_command, cwd=Path(__file__).parent, stdin=subprocess.DEVNULL, stdout=sys.stderr)
    try:
        assert square(2) == 4
        print("fail over", flush=True)
        n = 3
        while not select.select([sys.stdin], [], [], 0)[0]:
            assert square(n) == n * n
            n += 1
        sys.stdin.readline()
        # No job is submitted during the kill, because asynchronous replication may lose it.
        print("kill", flush=True)
        sys.stdin.readline()
        assert [square(n) for n in range(5)] == [0, 1, 4, 9, 16]
        assert worker.poll() is None, "the worker has exited"
    finally:
        worker.terminate()
        worker.wait()
    print("passed")
