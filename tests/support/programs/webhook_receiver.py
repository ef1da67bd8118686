"""A webhook endpoint on 127.0.0.1 that verifies the signatures of event notifications and can reject deliveries."""

from __future__ import annotations

import hashlib
import hmac
import json
import threading
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import unquote_plus


@dataclass
class Receiver:
    port: int
    answers: list[int] = field(default_factory=list)
    """Statuses of the next replies; then 204."""
    requests: list[tuple[str, str, bytes]] = field(default_factory=list)
    """(path, X-Anvil-Signature, body), refused ones too."""
    messages: list[Any] = field(default_factory=list)
    """Those that were taken."""
    authorizations: set[str | None] = field(default_factory=set)

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self.port}/events"

    def records(self) -> list[dict[str, Any]]:
        return [record for message in list(self.messages) for record in message.get("Records", ())]

    def told(self, bucket: str) -> list[tuple[str, str]]:
        """(event, key) of all records of a bucket, each once, in the order of their sequencers."""
        found = {
            record["s3"]["object"]["sequencer"]: (record["eventName"], unquote_plus(record["s3"]["object"]["key"]))
            for record in self.records()
            if record["s3"]["bucket"]["name"] == bucket
        }
        return [found[sequencer] for sequencer in sorted(found)]


def is_signed(secret: str, header: str, body: bytes) -> bool:
    time, digest = (part.partition("=")[2] for part in header.split(","))
    expected = hmac.new(secret.encode(), time.encode() + b"." + body, hashlib.sha256).hexdigest()
    return hmac.compare_digest(expected, digest)


@contextmanager
def webhook_receiver(answers: Iterable[int] = (), *, parse: Callable[[bytes], Any] = json.loads) -> Iterator[Receiver]:
    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            body = self.rfile.read(int(self.headers["Content-Length"]))
            receiver.requests.append((self.path, self.headers["X-Anvil-Signature"], body))
            receiver.authorizations.add(self.headers["Authorization"])
            status = receiver.answers.pop(0) if receiver.answers else 204
            if 200 <= status < 300:
                receiver.messages.append(parse(body))
            self.send_response(status)
            if 300 <= status < 400:
                self.send_header("Location", receiver.url)
            self.send_header("Content-Length", "0")
            self.end_headers()

        def log_message(self, *_: Any) -> None:
            """Not to the test's output."""

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        receiver = Receiver(server.server_port, list(answers))
        thread = threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.05})
        thread.start()
        try:
            yield receiver
        finally:
            server.shutdown()
            thread.join()
