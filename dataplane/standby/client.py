"""Calls the nodes of another region on their API port."""

from __future__ import annotations

import time
from collections.abc import AsyncGenerator, Awaitable, Callable, Sequence
from contextlib import aclosing
from typing import Any, Final

import aiohttp

from dataplane.crypto.envelope import Envelope
from dataplane.crypto.keys import DecryptionError
from dataplane.errors import EncryptionKeyMissing
from dataplane.net.sessions import create_session, describe_failure
from dataplane.standby.channel import PATH, REQUEST, Frame, MessageReader, MessageWriter

_CONNECT_SECONDS: Final = 3.0
_SILENCE_SECONDS: Final = 45.0
"""The longest silence of a response. A read gives up on its stores after 30 s."""


class CallFailed(Exception):
    """The other region did not answer, or could not do what was asked."""

    def __init__(self, message: str, cause: str = "") -> None:
        super().__init__(message)
        self.cause = cause
        """One of the causes in `dataplane.standby.provider`, or ""."""


class RegionClient:
    def __init__(self, region: str, endpoints: Callable[[str], Awaitable[Sequence[str]]], envelope: Envelope) -> None:
        self.region = region
        self._find_endpoints = endpoints
        self._envelope = envelope
        self._endpoints: list[str] = []
        """The URLs that have not failed since they were looked up."""
        # The channel authenticates the other side, whose certificate may be from that region's own authority.
        connector = aiohttp.TCPConnector(limit=0, ssl=False)
        self._session = create_session(connector, connect_seconds=_CONNECT_SECONDS, read_seconds=_SILENCE_SECONDS)

    async def close(self) -> None:
        await self._session.close()

    async def call(self, operation: str, **fields: Any) -> dict[str, Any]:
        async with aclosing(self.stream(operation, **fields)) as frames:
            [answer] = [frame async for frame in frames]
        assert isinstance(answer, dict)
        return answer

    async def stream(self, operation: str, **fields: Any) -> AsyncGenerator[Frame]:
        """Yield the frames of the response. Raises `CallFailed`, after which another node is tried."""
        endpoint = await self._endpoint()
        writer = MessageWriter(self._envelope, REQUEST)
        body = writer.begin() + writer.write({"operation": operation, "time": time.time(), **fields}) + writer.end()
        try:
            async with self._session.post(endpoint + PATH, data=body, allow_redirects=False) as response:
                if response.status != 200:
                    advice = " Both regions need the same server keys." if response.status == 403 else ""
                    raise self._give_up(endpoint, f"it answered with the status {response.status}.{advice}")
                reader = MessageReader(self._envelope, writer.response_binding, response.content.iter_any())
                async for frame in reader.frames():
                    if isinstance(frame, dict) and "error" in frame:
                        message = f"The region {self.region} answered: {frame['error']}"
                        if not frame["cause"]:
                            self.leave(endpoint)
                        raise CallFailed(message, frame["cause"])
                    yield frame
        except (aiohttp.ClientError, TimeoutError, DecryptionError, EncryptionKeyMissing) as error:
            raise self._give_up(endpoint, f"{describe_failure(error).rstrip('.')}.") from error

    def leave(self, endpoint: str | None = None) -> None:
        """Turn to the region's next node, unless that has happened since `endpoint` was chosen."""
        if self._endpoints and endpoint in (None, self._endpoints[0]):
            del self._endpoints[0]

    async def _endpoint(self) -> str:
        if not self._endpoints:
            self._endpoints = list(await self._find_endpoints(self.region))
        if not self._endpoints:
            raise CallFailed(f"The region {self.region} has no node.")
        return self._endpoints[0]

    def _give_up(self, endpoint: str, reason: str) -> CallFailed:
        self.leave(endpoint)
        return CallFailed(f"The region {self.region} cannot be reached at {endpoint}: {reason}")
