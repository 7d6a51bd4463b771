"""RQ with two queues and a job that depends on another. A separate producer may be at another site, where that is unsafe."""

import os

from driver import IS_PRODUCER, TAG, URL, drive
from redis import Redis

if TAG:
    os.environ["RQ_KEY_PREFIX"] = TAG

from rq import Queue  # Reads the prefix when it is imported.

connection = Redis.from_url(URL)


def squares(numbers: range, timeout: int) -> list[int]:
    jobs = []
    for n in numbers:
        queue = Queue(["high", "low"][n % 2], connection=connection)
        jobs.append(queue.enqueue("operator.mul", n, n, depends_on=jobs[0] if len(jobs) == 1 and not IS_PRODUCER else None))
    return [result(job, timeout) for job in jobs]


def result(job, timeout: int) -> int:
    # A longer blocking read would run into the client's default socket timeout.
    for _ in range(timeout):
        if latest := job.latest_result(timeout=1):
            return latest.return_value
    raise TimeoutError(f"the job is {job.get_status()}")


if __name__ == "__main__":
    drive(["-c", "import rq.cli; rq.cli.main()", "worker", "-q", "--config", "rq_settings", "high", "low"], squares)
