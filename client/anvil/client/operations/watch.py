"""Watches a bucket for changes. A lost connection is retried indefinitely and resumes after the last token."""

from __future__ import annotations

from collections import deque
from typing import Final

from anvil.client import protocol as pb
from anvil.client.connection.methods import WATCH
from anvil.client.connection.transport import DownloadCall
from anvil.client.errors import AnvilError, TimedOut, Unavailable
from anvil.client.operations.conversions import changes
from anvil.client.operations.session import ClientSession, RetryState
from anvil.client.values import Change

IDLE_TIMEOUT_SECONDS: Final = 60.0
"""The time without messages after which a watch counts as stalled. Nodes send one every 20 seconds."""


class ChangeStream:
    """A watch in progress. A watch that resumes from its `token` receives every change that `next` has not returned."""

    def __init__(self, session: ClientSession, request: pb.WatchRequest) -> None:
        self.token = request.after
        self._session = session
        self._request = request
        self._attempts = RetryState(session)
        self._has_received = False
        self._closed = False
        self._waiting: deque[Change] = deque()
        self._download: DownloadCall[pb.WatchRequest, pb.WatchResponse] | None = None

    async def next(self) -> Change | None:
        """Wait for the next change and return it, or return None after `close`."""
        while not self._closed:
            if self._waiting:
                change = self._waiting.popleft()
                self.token = change.token
                return change
            self.token = self._request.after
            try:
                await self._receive()
            except AnvilError as error:
                self._download = None
                await self._back_off(error)
        return None

    async def close(self) -> None:
        self._closed = True
        if self._download is not None:
            await self._session.waits.network(self._download.cancel())

    async def _receive(self) -> None:
        if self._download is None:
            self._download = self._session.transport.download(WATCH, self._request, IDLE_TIMEOUT_SECONDS)
        messages = await self._session.waits.network(self._download.read())
        if self._closed:
            return
        if not messages:
            raise Unavailable("the node ended the watch")
        self._has_received = True
        self._attempts.record_progress()
        self._waiting.extend(changes(messages[0], self._request.after))
        if messages[0].token:
            # A reconnect sends this request again, so it must resume after the token.
            self._request.after, self._request.initial = messages[0].token, False

    async def _back_off(self, error: AnvilError) -> None:
        """Back off before reconnecting. Once the watch has received a message, retries have no deadline."""
        if isinstance(error, TimedOut):
            error = Unavailable(str(error))
        await self._attempts.after(error, endless=self._has_received)
