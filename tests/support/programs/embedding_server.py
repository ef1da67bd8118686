"""A fake OpenAI-compatible embeddings server on 127.0.0.1 whose model recognizes synonyms."""

from __future__ import annotations

import json
import re
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, Final

TOPICS: Final = (("car", "automobile", "vehicle"), ("payment", "invoice", "bill"), ("rain", "storm", "weather"))
KEY: Final = "sk-of-the-test"


def embedding(text: str) -> list[float]:
    words = re.findall(r"\w+", text.lower())
    return [0.1, *(float(sum(word in topic for word in words)) for topic in TOPICS)]


@dataclass
class EmbeddingServer:
    port: int
    status: int = 200
    """Of all answers."""
    extra_numbers: int = 0
    """Of each vector: another model has others."""
    requests: list[dict[str, Any]] = field(default_factory=list)
    """Those that came with the key."""

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self.port}/v1/embeddings"

    @property
    def texts(self) -> list[str]:
        return [text for request in self.requests for text in request["input"]]

    def answer(self, request: dict[str, Any], authorization: str | None) -> tuple[int, Any]:
        if authorization != f"Bearer {KEY}":
            return 401, {"error": {"message": f"Incorrect API key provided: {authorization}"}}
        self.requests.append(request)
        if self.status != 200:
            return self.status, {"error": {"message": f"the key {KEY} is not to be seen"}}
        if any("unspeakable" in text for text in request["input"]):
            return 400, {"error": {"message": "the input is filtered"}}
        more = [0.0] * self.extra_numbers
        data = [{"index": place, "embedding": embedding(text) + more} for place, text in enumerate(request["input"])]
        return 200, {"data": data[::-1]}  # their order means nothing


@contextmanager
def embedding_server() -> Iterator[EmbeddingServer]:
    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            asked = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            status, answer = server.answer(asked, self.headers["Authorization"])
            body = json.dumps(answer).encode()
            self.send_response(status)
            if 300 <= status < 400:
                self.send_header("Location", server.url)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_: Any) -> None:
            """Not to the test's output."""

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as listener:
        server = EmbeddingServer(listener.server_port)
        thread = threading.Thread(target=listener.serve_forever, kwargs={"poll_interval": 0.05})
        thread.start()
        try:
            yield server
        finally:
            listener.shutdown()
            thread.join()
