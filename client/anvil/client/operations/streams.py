"""Appends to, reads, follows and seals append streams."""

from __future__ import annotations

import asyncio
import secrets
from collections.abc import AsyncIterator, Mapping
from typing import Final

from anvil.client import protocol as pb
from anvil.client.connection.methods import APPEND_RECORD, READ_RECORDS, SEAL_STREAM
from anvil.client.errors import AnvilError
from anvil.client.operations.conversions import record, write_result
from anvil.client.operations.session import ClientSession, RetryState
from anvil.client.values import Lease, Record, Written
from anvil.s3.backoff import Backoff

SEAL_SECONDS: Final = 900.0
"""The minimum timeout for sealing, which may have to rewrite a gigabyte of data."""
_PAGE_SIZE: Final = 1000
_POLL_BACKOFF: Final = Backoff(first_seconds=0.05, factor=2.0, max_seconds=1.0)


async def append(
    session: ClientSession, bucket: str, stream: str, data: bytes, *, idempotency_key: str, lease: Lease | None
) -> int:
    request = pb.AppendRecordRequest(
        bucket=bucket,
        stream=stream,
        data=data,
        idempotency_key=idempotency_key or secrets.token_hex(16),
        lease=lease.name if lease else "",
        lease_token=lease.token if lease else 0,
    )
    return (await session.call(APPEND_RECORD, request)).offset


async def records(session: ClientSession, bucket: str, stream: str, offset: int, follow: bool) -> AsyncIterator[Record]:
    """Yield a stream's records, page by page. With `follow`, poll for new ones at intervals of up to a second."""
    request = pb.ReadRecordsRequest(bucket=bucket, stream=stream, offset=offset, limit=_PAGE_SIZE)
    attempts = RetryState(session)
    empty_polls = 0
    while True:
        received = 0
        download = session.transport.download(READ_RECORDS, request, session.timeout)
        try:
            while messages := await session.waits.network(download.read()):
                attempts.record_progress()
                for message in messages:
                    if message.end:
                        return
                    received += 1
                    request.offset = message.offset + len(message.data)
                    yield record(message)
        except AnvilError as error:
            await attempts.after(error)
            continue
        finally:
            await session.waits.network(download.cancel())
        if received == _PAGE_SIZE:
            continue
        if not follow:
            return
        empty_polls = 0 if received else empty_polls + 1
        pause = _POLL_BACKOFF.delay_seconds(empty_polls + 1)
        await session.waits.network(asyncio.sleep(pause))


async def seal(
    session: ClientSession, bucket: str, stream: str, content_type: str, metadata: Mapping[str, str] | None
) -> Written:
    request = pb.SealStreamRequest(bucket=bucket, stream=stream, content_type=content_type, metadata=metadata)
    seal_session = ClientSession(session.transport, session.waits, max(SEAL_SECONDS, session.timeout))
    sealed = await seal_session.call(SEAL_STREAM, request)
    return write_result(sealed)
