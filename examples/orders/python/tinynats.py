"""Just enough of a NATS client for this example to need only the standard library. Real programs use nats-py."""

from __future__ import annotations

import json
import socket
import uuid
from typing import NamedTuple
from urllib.parse import urlsplit


class Message(NamedTuple):
    subject: str
    reply: str
    status: str  # such as "503" for no responders; empty for an ordinary message
    data: bytes


class Connection:
    """A connection that makes one request at a time."""

    def __init__(self, url: str, name: str) -> None:
        address = urlsplit(url)
        self._socket = socket.create_connection((address.hostname, address.port))
        self._buffer = b""
        self._last_sid = 0
        options = {"name": name, "verbose": False, "headers": True, "no_responders": True}
        self._socket.sendall(f"CONNECT {json.dumps(options)}\r\n".encode())

    def close(self) -> None:
        self._socket.close()

    def request(self, subject: str, data: bytes, headers: dict[str, str] | None = None, timeout: float = 30) -> Message:
        """Publish a message and return the first response. Raise socket.timeout if there is none."""
        self._last_sid += 1
        sid, inbox = str(self._last_sid), f"_INBOX.{uuid.uuid4().hex}"
        fields = "".join(f"{name}: {value}\r\n" for name, value in (headers or {}).items())
        header = f"NATS/1.0\r\n{fields}\r\n".encode()
        control = f"SUB {inbox} {sid}\r\nUNSUB {sid} 1\r\nHPUB {subject} {inbox} {len(header)} {len(header + data)}\r\n"
        self._socket.settimeout(timeout)
        self._socket.sendall(control.encode() + header + data + b"\r\n")
        while True:
            received_sid, message = self._read_message()
            if received_sid == sid:  # skip late responses to earlier requests
                return message

    def _read_message(self) -> tuple[str, Message]:
        """Return the next message and its subscription id. A timeout leaves a partial message in the buffer."""
        while True:
            line, complete, rest = self._buffer.partition(b"\r\n")
            if not complete:
                self._receive()
                continue
            operation, *args = line.decode().split()
            if operation == "-ERR":
                raise ConnectionError(line.decode())
            if operation == "PING":
                self._socket.sendall(b"PONG\r\n")
            if operation not in ("MSG", "HMSG"):
                self._buffer = rest
                continue
            size = int(args.pop())
            header_size = int(args.pop()) if operation == "HMSG" else 0
            if len(rest) < size + 2:
                self._receive()
                continue
            self._buffer = rest[size + 2 :]
            subject, sid, *reply = args
            status_line = rest[:header_size].partition(b"\r\n")[0].decode()
            status = status_line.removeprefix("NATS/1.0").strip()[:3]
            return sid, Message(subject, "".join(reply), status, rest[header_size:size])

    def _receive(self) -> None:
        received = self._socket.recv(65536)
        if not received:
            raise ConnectionError("the server has closed the connection")
        self._buffer += received
