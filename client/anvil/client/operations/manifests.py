"""Updates small shared documents by read-modify-write with optimistic concurrency control."""

from __future__ import annotations

import asyncio
import inspect
import random
import time
from collections.abc import Awaitable, Callable
from typing import Final

from anvil.client import protocol as pb
from anvil.client.errors import LeaseLost, NotFound, PreconditionFailed
from anvil.client.operations.objects import get_many
from anvil.client.operations.put import put
from anvil.client.operations.requests import fence
from anvil.client.operations.session import ClientSession
from anvil.client.values import Lease, ObjectInfo, Written
from anvil.s3.backoff import Backoff

type ManifestUpdate = Callable[[bytes | None], bytes]
type AsyncManifestUpdate = Callable[[bytes | None], bytes | Awaitable[bytes]]

MAX_BYTES: Final = 1 << 20
_BACKOFF: Final = Backoff(first_seconds=0.01, factor=2.0, max_seconds=1.0)


async def update(
    session: ClientSession,
    bucket: str,
    key: str,
    change: AsyncManifestUpdate,
    *,
    content_type: str,
    lease: Lease | None,
) -> Written:
    deadline = time.monotonic() + session.timeout
    retries = 0
    while True:
        info, data = await _read(session, bucket, key)
        changed = change(data)
        if inspect.isawaitable(changed):
            changed = await changed
        if not isinstance(changed, bytes):
            raise TypeError(f"change returned {type(changed).__name__}, not the new content as bytes")
        if len(changed) > MAX_BYTES:
            raise ValueError(f"{key!r} would have {len(changed)} bytes; a manifest has at most {MAX_BYTES}")
        if info is not None and changed == data and lease is None:
            return Written(info.size, info.etag, info.last_modified, info.version_id)
        header = _header(bucket, key, info, content_type)
        if lease is not None:
            header.conditions.fence.CopyFrom(fence(lease))
        try:
            return await put(session, header, changed, None)
        except LeaseLost:
            raise
        except PreconditionFailed:
            backoff = _BACKOFF.delay_seconds(retries + 1)
            pause = random.uniform(0, backoff)  # noqa: S311 - spreads clients, hides nothing
            if time.monotonic() + pause >= deadline:
                raise
        await session.waits.network(asyncio.sleep(pause))
        retries += 1


async def _read(session: ClientSession, bucket: str, key: str) -> tuple[ObjectInfo | None, bytes | None]:
    async for found in get_many(session, bucket, [key]):
        if found.error is None:
            return found.info, found.data
        if not isinstance(found.error, NotFound):
            raise found.error
    return None, None


def _header(bucket: str, key: str, info: ObjectInfo | None, content_type: str) -> pb.PutObjectHeader:
    """Return the header for a conditional write that preserves the document's headers, metadata and storage class."""
    if info is None:
        header = pb.PutObjectHeader(bucket=bucket, key=key, conditions=pb.Conditions(absent=True))
    else:
        header = pb.PutObjectHeader(
            bucket=bucket,
            key=key,
            headers=pb.Headers(
                content_type=info.content_type,
                content_encoding=info.content_encoding,
                content_disposition=info.content_disposition,
                content_language=info.content_language,
                cache_control=info.cache_control,
            ),
            metadata=info.metadata,
            storage_class=info.storage_class,
            conditions=pb.Conditions(etag=info.etag, version_id=info.version_id),
        )
    if content_type:
        header.headers.content_type = content_type
    return header
