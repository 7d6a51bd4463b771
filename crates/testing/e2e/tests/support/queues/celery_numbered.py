"""Celery tasks that record their numbers, so that any later worker can run them. For each line, the producer only submits a batch."""

import sys

from celery import Celery
from driver import IS_PRODUCER, URL, drive
from redis import Redis

BATCH = 50
app = Celery("celery_numbered", broker=URL)
redis = Redis.from_url(URL)


@app.task(name="record")
def record(n: int) -> None:
    redis.sadd("done", n)


if __name__ == "__main__":
    if IS_PRODUCER:
        while sys.stdin.readline():
            last = redis.incrby("submitted", BATCH)
            for n in range(last - BATCH, last):
                record.delay(n)
            print("working", flush=True)
    else:
        drive(["-m", "celery", "-A", "celery_numbered", "worker", "--concurrency", "1"], lambda _numbers, _timeout: [])
