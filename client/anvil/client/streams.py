"""Append streams, to which many clients can add records while others read them.

These classes are mixins of `Bucket` and `AsyncBucket`.
`make blocking-client` generates the blocking classes from the asyncio classes, so edit only the latter.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator, Mapping

from anvil.client.operations import streams
from anvil.client.operations.session import ClientSession, iterate_sync, run_sync
from anvil.client.values import Lease, Record, Written


class Streams:
    _session: ClientSession
    name: str

    def append(self, stream: str, data: bytes, *, idempotency_key: str = "", lease: Lease | None = None) -> int:
        """Append a record of 1 byte to 1 MiB and return its offset. The record is durable once this returns.

        `stream`: the key that the object will have once the stream is sealed.
        `idempotency_key`, `lease`: as in `put`.
        """
        return run_sync(
            streams.append(self._session, self.name, stream, data, idempotency_key=idempotency_key, lease=lease)
        )

    def records(self, stream: str, *, offset: int = 0, follow: bool = False) -> Iterator[Record]:
        """Iterate in order over the records that start at `offset` or later.

        `follow`: wait for new records until the stream is sealed. Use `get`, with the same offsets, to read a stream
        that is already sealed.
        """
        return iterate_sync(streams.records(self._session, self.name, stream, offset, follow))

    def seal(self, stream: str, *, content_type: str = "", metadata: Mapping[str, str] | None = None) -> Written:
        """Convert the stream into an ordinary object that contains all records. Later appends raise `StreamSealed`."""
        return run_sync(streams.seal(self._session, self.name, stream, content_type, metadata))


class AsyncStreams:
    _session: ClientSession
    name: str

    async def append(self, stream: str, data: bytes, *, idempotency_key: str = "", lease: Lease | None = None) -> int:
        """Append a record of 1 byte to 1 MiB and return its offset. The record is durable once this returns.

        `stream`: the key that the object will have once the stream is sealed.
        `idempotency_key`, `lease`: as in `put`.
        """
        return await streams.append(
            self._session, self.name, stream, data, idempotency_key=idempotency_key, lease=lease
        )

    def records(self, stream: str, *, offset: int = 0, follow: bool = False) -> AsyncIterator[Record]:
        """Iterate in order over the records that start at `offset` or later.

        `follow`: wait for new records until the stream is sealed. Use `get`, with the same offsets, to read a stream
        that is already sealed.
        """
        return streams.records(self._session, self.name, stream, offset, follow)

    async def seal(self, stream: str, *, content_type: str = "", metadata: Mapping[str, str] | None = None) -> Written:
        """Convert the stream into an ordinary object that contains all records. Later appends raise `StreamSealed`."""
        return await streams.seal(self._session, self.name, stream, content_type, metadata)
