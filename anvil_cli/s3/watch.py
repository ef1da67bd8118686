"""A client for a bucket's Server-Sent Events, which resumes from the last token after a disconnect."""

from __future__ import annotations

import http.client
import json
import time
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

from anvil.s3.connection import S3Connection, read_error_response
from anvil.s3.endpoints import Endpoint

RETRY_DELAYS_SECONDS: Final = (0.5, 1.0, 2.0, 5.0)
"""The delays before successive reconnection attempts. The last one is repeated."""


class WatchRefused(Exception):
    """The server rejected the watch with an error that retrying cannot fix."""


class WatchEvent(NamedTuple):
    kind: str
    """The event type: `object`, `change`, `bookmark` or `error`."""
    data: dict[str, Any]
    token: str


def follow_events(
    endpoint: Endpoint, bucket: str, query: Sequence[tuple[str, str]], token: str
) -> Iterator[WatchEvent]:
    """Yield a bucket's events indefinitely, reconnecting as needed. Raise `WatchRefused` on a permanent error."""
    connection, failures = S3Connection(endpoint), 0  # A node sends data at least every 20 seconds.
    while True:
        try:
            for event in _events(connection, bucket, [*query, *([("after", token)] if token else [])]):
                failures = 0
                token = event.token or token
                if event.kind == "error":
                    _raise_unless_temporary(event.data)
                    break
                yield event
        except OSError, http.client.HTTPException:
            pass
        time.sleep(RETRY_DELAYS_SECONDS[min(failures, len(RETRY_DELAYS_SECONDS) - 1)])
        failures += 1


def _raise_unless_temporary(error: Mapping[str, Any]) -> None:
    if error.get("code") != "ServiceUnavailable":
        raise WatchRefused(error.get("message", error.get("code")))


def _events(connection: S3Connection, bucket: str, query: Sequence[tuple[str, str]]) -> Iterator[WatchEvent]:
    with connection.stream(f"/{bucket}", query, {"accept": "text/event-stream"}) as reply:
        if reply.status >= 500:
            return
        if reply.status not in (200, 410):
            raise WatchRefused(str(read_error_response(reply)))
        fields: dict[str, str] = {}
        while line := reply.readline():
            name, _, value = line.decode().rstrip("\r\n").partition(": ")
            if name:
                fields[name] = value
            elif "event" in fields:
                yield WatchEvent(fields["event"], json.loads(fields.get("data", "{}")), fields.get("id", ""))
                fields = {}
