"""Celery with the proxy as its broker and result backend, with the settings for a single server."""

import os
import sys

import failovers
from celery import Celery

app = Celery("celery_jobs", broker=os.environ["REDIS_URL"], backend=os.environ["REDIS_URL"])


@app.task(name="multiply")
def multiply(a: int, b: int) -> int:
    return a * b


def square(n: int) -> int:
    return int(multiply.delay(n, n).get(timeout=120))


if __name__ == "__main__":
    failovers.drive([sys.executable, "-m", "celery", "-A", "celery_jobs", "worker", "--concurrency", "1"], square)
