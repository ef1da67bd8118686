"""Sends the steps of a write that spans several messages.

A nearby peer acknowledges each step before the next. For a distant one, steps are pipelined: a step ends when the
kernel has taken its data, and its response is read later. The first and the last step always wait for all responses.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence
from time import monotonic

from dataplane.transport.base import Buffer
from dataplane.transport.peers.bulk_window import BulkMessage
from dataplane.transport.peers.link import Conversation, Description, PeerLink
from dataplane.transport.peers.messages import WRITE, PeerMessage

MAX_PIPELINED_STEPS = 8
"""The maximum number of steps without a response, which bounds the backlog in front of a slow drive."""


class StreamingWrite:
    """One write on its own connection. If it is closed before the last step, the peer discards the shards."""

    def __init__(self, link: PeerLink) -> None:
        self._link = link
        self._conversation: Conversation | None = None
        self._unanswered: deque[BulkMessage | None] = deque()
        """An entry for each step without a response, which is None for a small step."""
        self._answered_at = 0.0

    @property
    def progressed_at(self) -> float:
        return max([self._answered_at, *(bulk.progressed_at for bulk in self._unanswered if bulk)])

    async def send(
        self, description: Description, payload: Sequence[Buffer], bulk: BulkMessage | None, *, last: bool
    ) -> list[PeerMessage]:
        """Send one step and return the new responses. Raises `PeerFailed`, after which the write cannot continue."""
        self._unanswered.append(bulk)
        try:
            if bulk is not None:
                await bulk.window.admit(bulk)
            if self._conversation is not None:
                replies = await self._send_next(self._conversation, description, payload, last=last)
            else:
                replies = [await self._send_first(description, payload)]
        except BaseException:
            self.close()
            raise
        if self._conversation is not None:
            self._link.observe(self._conversation.stream)
            if last:
                self._link.end(self._conversation)
                self._conversation = None
        return replies

    def close(self) -> None:
        for bulk in filter(None, self._unanswered):
            bulk.close()
        if self._conversation is not None:
            self._conversation.stream.abort()

    async def _send_next(
        self, conversation: Conversation, description: Description, payload: Sequence[Buffer], *, last: bool
    ) -> list[PeerMessage]:
        stream = conversation.stream
        allowed = MAX_PIPELINED_STEPS if self._link.network.is_distant and not last else 0
        replies = []
        async with self._link.patience(WRITE, tuple(self._unanswered)) as extend_timeout:
            stream.send(WRITE, description, payload, self._unanswered[-1])
            if allowed:
                await stream.flushed()
            while len(self._unanswered) > allowed or (self._unanswered and stream.has_unread_data):
                replies.append(await stream.read_response())
                self._record_response()
                if self._unanswered:
                    extend_timeout()
        return replies

    async def _send_first(self, description: Description, payload: Sequence[Buffer]) -> PeerMessage:
        [bulk] = self._unanswered
        async with self._link.patience(WRITE, [bulk]):
            self._conversation = await self._link.start_conversation(WRITE, description, payload, bulk)
        self._record_response()
        return self._conversation.response

    def _record_response(self) -> None:
        self._answered_at = monotonic()
        if (bulk := self._unanswered.popleft()) is not None:
            bulk.record_response()
