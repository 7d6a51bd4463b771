"""The Python side of the protocol that `../clients.rs` describes."""

import contextlib
import itertools
import os
import sys
import threading
import time

NAME = os.environ["NAME"]
LOGIN = {"username": "app", "password": os.environ["PASSWORD"]}
TLS = {"ssl": True, "ssl_ca_certs": os.environ["CA"]}


def drive(submit, check):
    """`submit` sends a number. `check` gets the acknowledged ones and the count of lost hosts, and returns the missing ones."""
    acknowledged = []

    def keep_submitting():
        for number in itertools.count():
            try:
                submit(number)
                acknowledged.append(number)
            except Exception as error:
                print(f"{number}: {error!r}", flush=True)
            time.sleep(0.3)

    threading.Thread(target=keep_submitting, daemon=True).start()
    for event in sys.stdin:
        lost_hosts = int(event.partition(" ")[0])
        enough = len(acknowledged) + 3
        while len(acknowledged) < enough:
            time.sleep(0.1)
        numbers, lost = set(acknowledged), "unknown"
        while lost:
            time.sleep(1)
            with contextlib.suppress(Exception):
                lost = check(numbers, lost_hosts)
            print(f"missing of {len(numbers)}: {lost}", flush=True)
        print(f"works after {event}", end="", flush=True)
