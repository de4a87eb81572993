"""Tests the order service against midge dev. The variable MIDGE names the program, if it is not in PATH."""

from __future__ import annotations

import json
import os
import subprocess
import unittest
import urllib.request
from pathlib import Path
from typing import Any, Callable

import orders
from tinynats import Connection

ORDER = orders.Order("A-1", 4200)


class Midge:
    """Three servers in one process. Copy this class into your own tests."""

    def __init__(self, streams: Path) -> None:
        program = os.environ.get("MIDGE", "midge")
        flags = ["--servers", "3", "-p", "-1", "--streams", str(streams), "--ready-json", "--exit-with-parent"]
        self._process = subprocess.Popen([program, "dev", *flags], stdout=subprocess.PIPE)
        assert self._process.stdout
        line = self._process.stdout.readline()
        if not line:
            raise RuntimeError(f"midge dev has ended with status {self._process.wait()}")
        ready = json.loads(line)
        self.url: str = ready["client"]
        self._control: str = ready["control"]
        self._http = urllib.request.build_opener(urllib.request.ProxyHandler({}))  # ignores HTTP_PROXY

    def call(self, method: str, path: str, **body: object) -> Any:
        """Call the control API, and return its response."""
        data = json.dumps(body).encode() if body else None
        with self._http.open(urllib.request.Request(self._control + path, data, method=method)) as response:
            return json.load(response)

    def close(self) -> None:
        self._process.terminate()
        self._process.communicate()


class OrdersTest(unittest.TestCase):
    midge: Midge

    @classmethod
    def setUpClass(cls) -> None:
        cls.midge = Midge(Path(__file__).with_name("streams.json"))
        cls.addClassCleanup(cls.midge.close)

    def setUp(self) -> None:
        self.midge.call("POST", "/reset")
        self.nc = Connection(self.midge.url, name="shop")
        self.addCleanup(self.nc.close)

    def test_lost_ack(self) -> None:
        self.place_with_lost_ack(orders.place)
        self.assertEqual(self.bill(), ORDER.cents)

    def test_lost_ack_shows_the_bug(self) -> None:
        self.place_with_lost_ack(orders.place_naively)
        self.assertGreaterEqual(self.bill(), 2 * ORDER.cents)

    def test_failed_charge_is_retried(self) -> None:
        def decline(order: orders.Order) -> None:
            raise PermissionError(f"the card for order {order.id} was declined")

        orders.place(self.nc, ORDER)
        self.assertRaises(PermissionError, orders.bill, self.nc, decline)
        self.assertEqual(self.bill(), 0)
        self.midge.call("POST", "/clock", advance="10m")
        self.assertEqual(self.bill(), ORDER.cents)

    def place_with_lost_ack(self, place: Callable[[Connection, orders.Order], None]) -> None:
        self.midge.call("POST", "/faults", subject="orders.*", action="drop_reply", count=1)
        place(self.nc, ORDER)
        first = self.midge.call("GET", "/messages?subject=orders.*")[0]
        self.assertEqual((first["outcome"], first["fault"]), ("stored", "drop_reply"))

    def bill(self) -> int:
        """Charge the waiting orders, and return their total in cents."""
        charged: list[orders.Order] = []
        orders.bill(self.nc, charged.append)
        return sum(order.cents for order in charged)


if __name__ == "__main__":
    unittest.main()
