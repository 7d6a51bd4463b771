"""Celery with the proxy as its broker and result backend. A chord also uses the backend's transactions."""

from celery import Celery, chord
from driver import TAG, URL, drive

app = Celery("celery_jobs", broker=URL, backend=URL)
if TAG:
    app.conf.broker_transport_options = {"global_keyprefix": TAG}
    app.conf.result_backend_transport_options = {"global_keyprefix": TAG}


@app.task(name="square")
def square(n: int) -> int:
    return n * n


@app.task(name="collect")
def collect(results: list[int]) -> list[int]:
    return results


def squares(numbers: range, timeout: int) -> list[int]:
    return chord(square.s(n) for n in numbers)(collect.s()).get(timeout=timeout)


if __name__ == "__main__":
    drive(["-m", "celery", "-A", "celery_jobs", "worker", "--concurrency", "1"], squares)
