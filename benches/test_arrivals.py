"""Tests of the open-loop generator."""

import concurrent.futures
import itertools
import math
import random
import socket
import statistics
import unittest

from arrivals import play, poisson


def answer_after(requests: int, replies: list[bytes], times: list[float]) -> list[float]:
    """The latencies against a server that is silent until it has so many requests, and then sends `replies`."""
    client, server = socket.socketpair()
    server.settimeout(60)

    def serve() -> None:
        with server:
            for _ in range(requests):
                server.recv(1)
            for reply in replies:
                server.sendall(reply)
            server.recv(1)

    with concurrent.futures.ThreadPoolExecutor() as pool, client:
        pool.submit(serve)
        return play([client], [b"?"] * len(times), times, reply_size=2)[0]


class Arrivals(unittest.TestCase):
    def test_gaps_are_exponential_with_the_mean_of_the_rate(self) -> None:
        gaps = [later - earlier for earlier, later in itertools.pairwise(poisson(500, 20_000, random.Random(1)))]
        self.assertGreaterEqual(min(gaps), 0)
        self.assertAlmostEqual(statistics.fmean(gaps) * 500, 1, delta=0.03)
        for means in (0.1, 1, 3):
            self.assertAlmostEqual(statistics.fmean(gap > means / 500 for gap in gaps), math.exp(-means), delta=0.015)

    def test_a_stall_counts_for_every_request_that_was_due_during_it(self) -> None:
        times = [0.0, 0.001, 0.002, 0.003]
        latencies = answer_after(4, [b"o", b"kokoko", b"k"], times)
        for due, latency in zip(times, latencies, strict=True):
            self.assertGreaterEqual(due + latency, times[-1])

    def test_latency_runs_from_the_due_time_if_the_generator_is_late(self) -> None:
        self.assertGreaterEqual(answer_after(1, [b"ok"], [-5.0])[0], 5)

    def test_a_reply_of_another_size_is_an_error(self) -> None:
        with self.assertRaisesRegex(ValueError, "longer than expected"):
            answer_after(1, [b"-ERR"], [0.0])
