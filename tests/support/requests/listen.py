"""Sends MinIO's ListenBucketNotification request without a MinIO client."""

from __future__ import annotations

import http.client
import json
from collections.abc import Iterator
from contextlib import closing, contextmanager
from typing import Any
from urllib.parse import urlencode, urlsplit

from tests.support.s3_node import App, signed_headers


@contextmanager
def listening(app: App, path: str, **query: str) -> Iterator[Iterator[tuple[str, str, str]]]:
    """Send MinIO's listen request, and yield an iterator over the name, bucket and key of each event."""
    with listening_to_records(app, path, **query) as records:
        yield ((each["eventName"], each["s3"]["bucket"]["name"], each["s3"]["object"]["key"]) for each in records)


@contextmanager
def listening_to_records(app: App, path: str, **query: str) -> Iterator[Iterator[dict[str, Any]]]:
    query = {"events": "s3:*", **query}
    with closing(http.client.HTTPConnection(urlsplit(app.url).netloc, timeout=app.timeout_seconds)) as connection:
        connection.request(
            "GET", f"{path}?{urlencode(query)}", headers=signed_headers(app, "GET", path, query, headers={})
        )
        reply = connection.getresponse()
        assert reply.status == 200, reply.read()
        yield (record for line in reply if line.strip() for record in json.loads(line)["Records"])
