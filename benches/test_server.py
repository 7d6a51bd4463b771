"""Tests of how server.py chooses ports."""

import concurrent.futures
import unittest

from server import free_port


class Ports(unittest.TestCase):
    def test_servers_that_start_at_once_get_different_ports(self) -> None:
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            ports = set(pool.map(lambda _: free_port(), range(1000)))
        self.assertEqual(len(ports), 1000)
