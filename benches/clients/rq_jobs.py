"""For libraries.py: jobs are enqueued, and then a worker that does not fork empties the queue."""

import os
import sys

import redis
import rq


def render(order: int, address: str) -> dict[str, int]:
    return {"order": order}


if __name__ == "__main__":
    connection = redis.Redis("127.0.0.1", int(os.environ["PORT"]))
    queue = rq.Queue("invoices", connection=connection)
    for line in sys.stdin:
        jobs = [queue.enqueue("rq_jobs.render", order, "a" * 200) for order in range(int(line))]
        rq.SimpleWorker([queue], connection=connection).work(burst=True, logging_level="ERROR")
        assert jobs[-1].return_value() == {"order": len(jobs) - 1}
        assert queue.failed_job_registry.count == 0
        print("done", flush=True)
