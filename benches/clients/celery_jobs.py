"""For libraries.py: a producer waits for the result of each task. The server is both broker and result backend."""

import os
import subprocess
import sys

import celery

URL = f"redis://127.0.0.1:{os.environ['PORT']}"
app = celery.Celery(broker=URL, backend=URL)


def render(order: int, address: str) -> dict[str, int]:
    return {"order": order}


task = app.task(render, name="render")

if __name__ == "__main__":
    # Without -W, Celery warns if it runs as root.
    worker = "-W ignore -m celery --app celery_jobs worker --pool solo --without-mingle"
    subprocess.Popen([sys.executable, *worker.split()], stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL)
    for line in sys.stdin:
        for order in range(int(line)):
            assert task.delay(order, "a" * 200).get() == {"order": order}
        print("done", flush=True)
