"""Writes, reads and deletes encrypted copies in the bucket of one tier."""

from __future__ import annotations

import asyncio
import logging
import os
from collections.abc import AsyncGenerator, AsyncIterator, Iterator
from contextlib import aclosing, contextmanager, suppress
from typing import Final
from uuid import uuid4

from anvil.s3.request_signing import Credential
from dataplane.crypto.keys import DecryptionError
from dataplane.errors import TierCopyDamaged, TierUnavailable
from dataplane.metadata.models import TierRow
from dataplane.runtime.bulk import bulk_turn
from dataplane.runtime.piece_buffer import in_blocks
from dataplane.telemetry import metrics
from dataplane.tiers.layout import BLOCK_BYTES, SEALED_BLOCK_BYTES, CopyLayout, RemoteExtent
from dataplane.tiers.outage import OutageBreaker
from dataplane.tiers.secrets import TierSecrets
from dataplane.transport.remote_s3 import (
    RemoteEndpoint,
    RemoteResponse,
    RemoteResponseError,
    RemoteS3Client,
    RemoteUnreachable,
)

logger = logging.getLogger(__name__)

TIMEOUT_SECONDS: Final = 10.0
"""The longest wait for a response without a body, or for the next bytes of a download."""
_MISSING_CODES: Final = ("NoSuchKey", "InvalidRange")


class TierBucket:
    """One revision of a tier. All methods raise `TierUnavailable`, and reads also `TierCopyDamaged`."""

    def __init__(self, client: RemoteS3Client, tier: TierRow, secrets: TierSecrets) -> None:
        self.tier = tier
        self.outage = OutageBreaker()
        self.refuses_writes = False
        """Whether the last upload failed at the remote."""
        self._client = client
        self._data_key = secrets.data_key
        self._endpoint = RemoteEndpoint(tier.url, tier.region, Credential(tier.access_key, secrets.secret_key))

    async def write(self, copy: CopyLayout, content: AsyncGenerator[bytes, None]) -> None:
        """Encrypt and upload the content. Errors of `content` propagate."""
        headers = {"x-amz-storage-class": self.tier.remote_class} if self.tier.remote_class else {}
        async with aclosing(in_blocks(content, BLOCK_BYTES)) as blocks:
            for extent in copy.objects():
                body, path = self._encrypt(copy, extent, blocks), self._path(extent.key)
                try:
                    with self._requesting("PutObject"):
                        await self._client.request(
                            self._endpoint, "PUT", path, headers=headers, body=body, size=len(extent.span)
                        )
                except TierUnavailable:
                    self.refuses_writes = True
                    raise
                metrics.TIER_BYTES.labels(self.tier.name, "sent").inc(len(extent.span))
        self.refuses_writes = False

    async def read(self, copy: CopyLayout, start: int, stop: int) -> AsyncGenerator[bytes, None]:
        """Yield the authenticated bytes [start, stop) of the content. Close the iterator."""
        cipher = copy.cipher(self._data_key)
        for extent in copy.extents(start, stop):
            async with aclosing(in_blocks(self._download(extent), SEALED_BLOCK_BYTES)) as blocks:
                for index in extent.blocks:
                    try:
                        block = cipher.open(index, await anext(blocks, b""), last=index == copy.blocks - 1)
                    except DecryptionError:
                        raise self._damage(extent, "has been changed or truncated") from None
                    offset = index * BLOCK_BYTES
                    yield block[max(0, start - offset) : stop - offset]

    async def verify(self, copy: CopyLayout) -> None:
        """Read and authenticate the whole copy."""
        async with aclosing(self.read(copy, 0, copy.size)) as blocks:
            async for _ in blocks:
                pass

    async def verify_presence(self, copy: CopyLayout) -> None:
        """Check that the copy's objects exist, have the right lengths and can be read, by fetching their last byte."""
        for extent in copy.objects():
            end = RemoteExtent(extent.key, extent.blocks, range(extent.span.stop - 1, extent.span.stop + 1))
            if sum([len(piece) async for piece in self._download(end)]) != 1:
                raise self._damage(extent, "has the wrong length")

    async def delete(self, copy: CopyLayout) -> None:
        for extent in copy.objects():
            with self._requesting("DeleteObject"):
                try:
                    await self._send("DELETE", self._path(extent.key))
                except RemoteResponseError as error:
                    if error.code != "NoSuchKey":  # Unlike S3, some stores report a key that is already gone.
                        raise

    async def check_reads(self) -> None:
        """Check that the bucket exists, accepts the key, and reports a missing object as such."""
        with suppress(TierCopyDamaged):
            await self.verify_presence(CopyLayout(uuid4(), uuid4(), 1))

    async def check_writes(self) -> None:
        """Write, read and delete a small object."""
        copy = CopyLayout(uuid4(), uuid4(), 1024)

        async def content() -> AsyncGenerator[bytes, None]:
            yield os.urandom(copy.size)

        await self.write(copy, content())
        try:
            await self.verify(copy)
            await self.verify_presence(copy)
        finally:
            await self.delete(copy)

    async def is_versioned(self) -> bool:
        """Return whether the bucket keeps deleted objects. A store that does not say counts as unversioned."""
        with self._requesting("GetBucketVersioning"), suppress(RemoteResponseError):
            return b"<Status>Enabled</Status>" in (await self._send("GET", f"/{self.tier.bucket}", versioning="")).body
        return False

    async def _encrypt(
        self, copy: CopyLayout, extent: RemoteExtent, blocks: AsyncIterator[bytes]
    ) -> AsyncGenerator[bytes, None]:
        cipher = copy.cipher(self._data_key)
        for index in extent.blocks:
            yield cipher.seal(index, await anext(blocks), last=index == copy.blocks - 1)

    async def _download(self, extent: RemoteExtent) -> AsyncGenerator[bytes, None]:
        """Yield an extent's bytes. A broken transfer resumes, because stores disconnect readers that pause."""
        rest, path = extent.span, self._path(extent.key)
        received = metrics.TIER_BYTES.labels(self.tier.name, "received")
        with self._requesting("GetObject"):
            while requested := rest:
                pieces = self._client.read_range(self._endpoint, path, rest, timeout_seconds=TIMEOUT_SECONDS)
                try:
                    async with aclosing(pieces):
                        async for piece in pieces:
                            self.outage.record_response()
                            received.inc(len(piece))
                            rest = rest[len(piece) :]
                            yield piece
                            await bulk_turn()
                except RemoteUnreachable:
                    if rest == requested:
                        raise
                except RemoteResponseError as error:
                    if error.code not in _MISSING_CODES:
                        raise
                    self.outage.record_response()
                    raise self._damage(extent, "is missing or truncated") from None
                else:
                    return

    async def _send(self, method: str, path: str, **query: str) -> RemoteResponse:
        try:
            async with asyncio.timeout(TIMEOUT_SECONDS):
                return await self._client.request(self._endpoint, method, path, query)
        except TimeoutError:
            raise RemoteUnreachable(f"{self.tier.url} does not answer in {TIMEOUT_SECONDS:.0f} seconds") from None

    @contextmanager
    def _requesting(self, operation: str) -> Iterator[None]:
        """Refuse a request during an outage. Otherwise record its outcome and translate its errors."""
        name = self.tier.name
        if not self.outage.admit(TIMEOUT_SECONDS):
            raise TierUnavailable(name, self.outage.reason)
        try:
            yield
        except RemoteUnreachable as error:
            if not self.outage.reason:
                logger.warning("A tier is unreachable", extra={"tier": name, "reason": str(error)})
            self.outage.record_failure(str(error))
            raise TierUnavailable(name, str(error)) from None
        except RemoteResponseError as error:
            self.outage.record_response()
            reason = f"{self.tier.url} refused {operation} in the bucket {self.tier.bucket!r}: {error}"
            raise TierUnavailable(name, reason) from None
        self.outage.record_response()

    def _path(self, key: str) -> str:
        return f"/{self.tier.bucket}/{self.tier.prefix}{key}"

    def _damage(self, extent: RemoteExtent, problem: str) -> TierCopyDamaged:
        return TierCopyDamaged(self.tier.name, f"its object {self._path(extent.key)[1:]} {problem}")
