"""Runs jobs with Celery, whose worker is another process."""

import json
import os
import subprocess
import sys
from pathlib import Path

from celery import Celery
from driver import LOGIN, NAME, TLS, drive

URL = f"rediss://app:{LOGIN['password']}@shop.example.com:16379/{os.environ['DATABASE']}"
URL += f"?ssl_cert_reqs=required&ssl_ca_certs={TLS['ssl_ca_certs']}"
DONE = Path.home() / f"{NAME}.done"

app = Celery("celery_app", broker=URL, backend=URL)
if "SOCKET_TIMEOUT" in os.environ:
    app.conf.redis_socket_timeout = int(os.environ["SOCKET_TIMEOUT"])
    app.conf.broker_transport_options = {"socket_timeout": app.conf.redis_socket_timeout}


@app.task(name="record")
def record(number):
    with DONE.open("a") as file:
        print(number, file=file)


def check(numbers, lost_hosts):
    """A job is gone once BRPOP has returned it, so a connection that breaks can take one job with it, on any server."""
    # Jobs that the worker had prefetched wait here for the visibility timeout, which is an hour.
    prefetched = [json.loads(job)[0]["headers"]["argsrepr"].strip("(,)") for job in app.backend.client.hvals("unacked")]
    not_run = numbers - set(map(int, DONE.read_text().split()))
    is_working = max(numbers) not in not_run
    return set() if is_working and len(not_run - set(map(int, prefetched))) <= lost_hosts else not_run


if __name__ == "__main__":
    subprocess.Popen([sys.executable, "-m", "celery", "-A", "celery_app", "worker", "--concurrency", "1"], stdin=subprocess.DEVNULL)
    drive(record.delay, check)
