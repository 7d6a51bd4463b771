"""The Python side of the protocol that `mod.rs` describes."""

import os
import random
import select
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

URL = os.environ["REDIS_URL"]
TAG = os.environ.get("HASH_TAG")
IS_PRODUCER = os.environ["ROLE"] == "producer"


def check(squares: Callable[[range, int], list[int]]) -> None:
    first = random.randrange(1000)  # A result of another producer's job must not pass.
    numbers = range(first, first + 5)
    assert squares(numbers, 120) == [n * n for n in numbers]
    print("working", flush=True)


def drive(worker_arguments: list[str], squares: Callable[[range, int], list[int]]) -> None:
    """`squares` submits a job for each number, and waits at most that many seconds for each result."""
    if IS_PRODUCER:
        while sys.stdin.readline():
            check(squares)
        return
    worker = subprocess.Popen([sys.executable, *worker_arguments], cwd=Path(__file__).parent, stdin=subprocess.DEVNULL, stdout=sys.stderr)
    try:
        while sys.stdin.readline():
            assert worker.poll() is None, "the worker has exited"
            check(squares)
            while not select.select([sys.stdin], [], [], 0)[0]:
                try:
                    squares(range(5), 5)
                except Exception as error:
                    print(f"producer: {error!r}", file=sys.stderr)
    finally:
        worker.terminate()
        worker.wait()
