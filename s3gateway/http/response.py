"""The response type that operation handlers return."""

from __future__ import annotations

from collections.abc import AsyncGenerator, AsyncIterator

Headers = list[tuple[bytes, bytes]]
Piece = bytes | memoryview

XML_CONTENT_TYPE = (b"content-type", b"application/xml")


class Response:
    """An HTTP response whose `body` is either bytes or an async iterator that is sent with backpressure.

    Set `content_length` for an iterator if the length is known; otherwise the response is chunked. For HEAD, set it to
    the length that GET would return. If the iterator raises or ends early, the connection is aborted so that the client
    cannot mistake the response for a complete one. The application always closes the iterator with `aclose`.
    """

    __slots__ = ("body", "content_length", "headers", "status")

    def __init__(
        self,
        status: int = 200,
        headers: Headers | None = None,
        body: bytes | AsyncIterator[Piece] = b"",
        content_length: int | None = None,
    ) -> None:
        self.status = status
        self.headers: Headers = [] if headers is None else headers
        self.body = body
        self.content_length = content_length

    async def aclose(self) -> None:
        """Close a streamed body. This is required even if the response is never sent."""
        if (close := getattr(self.body, "aclose", None)) is not None:
            await close()


class PrefetchedIterator:
    """An async iterator that yields a prefetched first piece and then the rest of a generator."""

    __slots__ = ("_first", "_rest")

    def __init__(self, first: Piece, rest: AsyncGenerator[Piece]) -> None:
        self._first: Piece | None = first
        self._rest = rest

    def __aiter__(self) -> AsyncIterator[Piece]:
        return self

    async def __anext__(self) -> Piece:
        if self._first is not None:
            first, self._first = self._first, None
            return first
        return await anext(self._rest)

    async def aclose(self) -> None:
        await self._rest.aclose()


def xml_response(document: bytes, status: int = 200, headers: Headers | None = None) -> Response:
    return Response(status, [XML_CONTENT_TYPE, *(headers or ())], document)
