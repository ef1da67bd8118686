"""Implements `dataplane.contracts.connection.FlowControl` for HTTP/1.1."""

from __future__ import annotations

from anvil_http.send_buffer import SendBuffer


class Http1FlowControl:
    """The flow control of a connection, which serves one request at a time."""

    def __init__(self, send_buffer: SendBuffer) -> None:
        self.send_room = send_buffer.room
        self.limit_send_buffer = send_buffer.limit
        self.reads_ahead = True
        self.is_endless = False

    def allow_read_ahead(self, is_allowed: bool) -> None:
        self.reads_ahead = is_allowed

    def mark_endless(self) -> None:
        self.is_endless = True
