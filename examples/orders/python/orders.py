"""The order service of ../orders.go, in Python."""

from __future__ import annotations

import json
import socket
from typing import Callable, NamedTuple

from tinynats import Connection

MAX_ATTEMPTS = 20
ACK_TIMEOUT_SECONDS = 0.5


class Order(NamedTuple):
    id: str
    cents: int


def place_naively(nc: Connection, order: Order) -> None:
    """Store an order. If only the acknowledgement is lost, the retry stores the order a second time."""
    _publish_with_retries(nc, order, {})


def place(nc: Connection, order: Order) -> None:
    """The fixed version of place_naively. The message id lets the stream recognize a retry."""
    _publish_with_retries(nc, order, {"Nats-Msg-Id": order.id})


def _publish_with_retries(nc: Connection, order: Order, headers: dict[str, str]) -> None:
    for _ in range(MAX_ATTEMPTS):
        try:
            ack = nc.request("orders.new", json.dumps(order._asdict()).encode(), headers, ACK_TIMEOUT_SECONDS)
        except socket.timeout:
            continue
        if not ack.status and "error" not in json.loads(ack.data):
            return
    raise RuntimeError(f"order {order.id} was not acknowledged")


def bill(nc: Connection, charge: Callable[[Order], None]) -> None:
    """Call charge for each waiting order. If a charge raises an error, the order comes up again after ten minutes."""
    while True:
        message = nc.request("$JS.API.CONSUMER.MSG.NEXT.ORDERS.billing", b'{"batch": 1, "no_wait": true}')
        if message.status == "404":  # no messages
            return
        if message.status:
            raise RuntimeError(f"fetch an order: status {message.status}")
        charge(Order(**json.loads(message.data)))
        nc.request(message.reply, b"+ACK")
