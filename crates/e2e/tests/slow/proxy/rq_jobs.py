"""RQ with two queues, with the settings for a single server."""

import os
import sys
import time

import failovers
from redis import Redis
from rq import Queue

URL = os.environ["REDIS_URL"]


def square(n: int) -> int:
    job = Queue(["high", "low"][n % 2], connection=Redis.from_url(URL)).enqueue("operator.mul", n, n)
    deadline = time.monotonic() + 120
    while job.get_status() != "finished":
        assert time.monotonic() < deadline, f"job {n} is {job.get_status()}"
        time.sleep(0.02)
    return int(job.result)


if __name__ == "__main__":
    failovers.drive([sys.executable, "-c", "import rq.cli; rq.cli.main()", "worker", "-q", "--url", URL, "high", "low"], square)
