"""Fetches text embeddings from the configured OpenAI-compatible server (`/v1/embeddings`)."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import dataclass, field
from math import isfinite
from typing import Any, Final, Protocol
from urllib.parse import urlsplit

from dataplane.net.http_client import CallPool, HttpCall, HttpResponse, ServerUnreachableError

TEXTS_PER_REQUEST: Final = 32
"""The maximum number of texts per request, which is the default limit of text-embeddings-inference."""
MAX_DIMENSION: Final = 16_000
"""The maximum dimension that pgvector supports."""
_MAX_RESPONSE_BYTES: Final = 32 << 20
_MAX_CALLS: Final = 4
_REJECTED_STATUSES: Final = (400, 413, 422)
"""The HTTP statuses with which a server rejects a text. Any other failure is attributed to the server."""
_AUTH_STATUSES: Final = (401, 403)


class EmbeddingsUnavailable(Exception):
    """The model is currently unavailable. The message is meant for operators, not for search clients."""


class TextRejectedError(Exception):
    """The model rejects one of the texts, so a retry would fail too."""


class Embedder(Protocol):
    """The interface of an embedding model, whether local or remote."""

    model: str
    """The model's name. Vectors that were created under another name are computed again."""
    text_characters: int

    async def of(self, texts: Sequence[str]) -> list[list[float]]:
        """Return one vector per text, in order, for up to `TEXTS_PER_REQUEST` texts.

        Raises `EmbeddingsUnavailable` or `TextRejectedError`.
        """
        ...

    def close(self) -> None: ...


async def probe_embedder(embedder: Embedder) -> None:
    """Probe the model after a rejection, and raise `EmbeddingsUnavailable` if it rejects even a trivial text."""
    try:
        await embedder.of(["text"])
    except TextRejectedError as error:
        raise EmbeddingsUnavailable(f"it refuses every text: {error}") from error


def is_comparable(vector: Sequence[float]) -> bool:
    return 0 < len(vector) <= MAX_DIMENSION and all(map(isfinite, vector)) and any(vector)


@dataclass(frozen=True, slots=True)
class EmbeddingServer:
    url: str = field(repr=False)
    model: str = ""
    key: str = field(default="", repr=False)
    timeout_seconds: float = 30.0
    text_characters: int = 8_000
    """The number of leading characters of a text that are embedded. Models accept only a few thousand tokens."""

    @property
    def host(self) -> str:
        """The server's host, for logs. The rest of the URL may contain a secret."""
        return urlsplit(self.url).netloc


class RemoteEmbedder:
    """A client for an embedding server. Each process has one instance."""

    def __init__(self, server: EmbeddingServer) -> None:
        self.server = server
        self.model, self.text_characters = server.model, server.text_characters
        self._calls = CallPool(_MAX_CALLS, "embeddings")

    def close(self) -> None:
        self._calls.close()

    async def of(self, texts: Sequence[str]) -> list[list[float]]:
        """Return one vector per text, in order, for up to `TEXTS_PER_REQUEST` texts.

        Raises `EmbeddingsUnavailable` or `TextRejectedError`.
        """
        request: dict[str, Any] = {"input": [text[: self.server.text_characters] for text in texts]}
        if self.server.model:
            request["model"] = self.server.model
        headers = {"Authorization": f"Bearer {self.server.key}"} if self.server.key else {}
        call = HttpCall(
            self.server.url,
            json.dumps(request).encode(),
            headers,
            timeout_seconds=self.server.timeout_seconds,
            max_bytes=_MAX_RESPONSE_BYTES,
        )
        try:
            response = await call.send(self._calls)
        except ServerUnreachableError as error:
            raise EmbeddingsUnavailable(str(error)) from error
        if response.status in _REJECTED_STATUSES:
            raise TextRejectedError(self._error_message(response))
        if response.status in _AUTH_STATUSES:  # Omit the body, which may quote part of the key.
            raise EmbeddingsUnavailable(f"{self.server.host} answered {response.status}: check EMBEDDINGS_KEY")
        if response.status != 200:
            raise EmbeddingsUnavailable(self._error_message(response))
        return _parse_response(response.body, len(texts))

    def _error_message(self, response: HttpResponse) -> str:
        detail = response.body[:300].decode(errors="replace")
        if self.server.key:
            detail = detail.replace(self.server.key, "***")
        return f"{self.server.host} answered {response.status}: {detail}"


def _parse_response(response: bytes, count: int) -> list[list[float]]:
    try:
        # Some servers omit `index`, and those that are generated from protobuf omit it where it is 0.
        items = json.loads(response)["data"]
        unnumbered = (position for position in range(count) if all(each.get("index") != position for each in items))
        found = {
            each["index"] if "index" in each else next(unnumbered, None): list(map(float, each["embedding"]))
            for each in items
        }
        vectors = [found[position] for position in range(count)]
    except (ValueError, KeyError, TypeError, AttributeError, RecursionError, OverflowError) as error:
        reason = f"its answer is not that of OpenAI's interface for {count} texts: {response[:100]!r}"
        raise EmbeddingsUnavailable(reason) from error
    for vector in vectors:
        if not is_comparable(vector) or len(vector) != len(vectors[0]):
            raise EmbeddingsUnavailable(f"a vector of {len(vector)} numbers cannot be compared: {str(vector)[:60]}")
    return vectors
