"""An open-loop load generator: requests arrive as a Poisson process, whether or not earlier ones have been answered.

A request's latency runs from the time at which it was due. A generator that waits for replies sends less during a
stall, and so hides it (coordinated omission). One that sends in bursts measures mostly its own queue.
"""

from __future__ import annotations

import collections
import random
import select
import socket
import time
from collections.abc import Sequence

TIMEOUT_SECONDS = 60


def poisson(rate: float, count: int, source: random.Random) -> list[float]:
    """The times of `count` arrivals, in seconds from the start."""
    now = 0.0
    return [now := now + source.expovariate(rate) for _ in range(count)]


def play(
    connections: Sequence[socket.socket], requests: Sequence[bytes], times: Sequence[float], reply_size: int
) -> tuple[list[float], list[float]]:
    """Sends each request at its time, on the next connection. All replies must have `reply_size` bytes.

    Returns the latencies, and how late the requests were sent, both in seconds. It spins, because a sleep is less
    precise than the latencies are long, so it needs a CPU of its own.
    """
    by_descriptor = {connection.fileno(): connection for connection in connections}
    # For each connection, when its unanswered requests were due, and the bytes that have come of the next reply.
    unanswered = {descriptor: collections.deque[float]() for descriptor in by_descriptor}
    partial = dict.fromkeys(by_descriptor, 0)
    latencies: list[float] = []
    delays: list[float] = []
    with select.epoll() as poll:
        for descriptor in by_descriptor:
            poll.register(descriptor, select.EPOLLIN)
        clock, count, sent = time.perf_counter, len(requests), 0
        began = clock()
        while len(latencies) < count:
            now = clock() - began
            if sent < count and times[sent] <= now:
                connection = connections[sent % len(connections)]
                connection.sendall(requests[sent])
                unanswered[connection.fileno()].append(times[sent])
                delays.append(now - times[sent])
                sent += 1
            elif now > times[-1] + TIMEOUT_SECONDS:
                raise TimeoutError(f"{count - len(latencies)} replies are missing, or shorter than expected")
            for descriptor, _ in poll.poll(0, len(connections)):
                arrived = clock() - began
                received = by_descriptor[descriptor].recv(1 << 16)
                if not received:
                    raise EOFError("the server has closed a connection")
                replies, partial[descriptor] = divmod(partial[descriptor] + len(received), reply_size)
                if replies > len(unanswered[descriptor]):
                    raise ValueError(f"a reply is longer than expected: {received[:200]!r}")
                for _ in range(replies):
                    latencies.append(arrived - unanswered[descriptor].popleft())
    return latencies, delays
