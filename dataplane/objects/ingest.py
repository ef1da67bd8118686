"""Receives and verifies a body, and stores it inline if it is small or as a durable blob otherwise.

The stream is split into segments, and the next one is received while the previous one is hashed in threads and written
to the stores. The last shards are synced while the digests finish, and are removed if a digest does not match. The
caller commits the metadata.
"""

from __future__ import annotations

from collections.abc import Sequence
from concurrent.futures import Executor
from dataclasses import dataclass

from dataplane.contracts.checksums import Checksum
from dataplane.contracts.objects import InlineBody
from dataplane.contracts.packs import MAX_UNPACKED_BYTES
from dataplane.contracts.storage import BlobRecord, ErasureProfile
from dataplane.crypto.envelope import Envelope
from dataplane.crypto.object_keys import ObjectCipher
from dataplane.hashing.lanes import ALGORITHMS
from dataplane.hashing.scheduler import LaneScheduler
from dataplane.objects.compression.blocks import encode_first_block, may_shrink
from dataplane.objects.compression.writer import CompressingWriter
from dataplane.objects.digests import ContentHash, DigestFeed
from dataplane.objects.settings import ObjectSettings
from dataplane.objects.upload_spool import ChooseDrive, UploadReceiver
from dataplane.ports import Body, BodyDigests, Digest
from dataplane.runtime.bulk import bulk_turn
from dataplane.runtime.piece_buffer import PieceBuffer
from dataplane.shards.writing.writer import BlobWriter, ShardWriter


@dataclass(frozen=True, slots=True)
class StoredBody:
    """A verified, uncommitted body. It is either `inline` or a `blob` that is durable at write quorum."""

    size: int
    etag: str
    """The MD5 of the data, or a value derived from it with the object's encryption key."""
    checksum: Checksum | None
    inline: InlineBody | None = None
    blob: BlobRecord | None = None
    owed_shards: tuple[int, ...] = ()
    writer: BlobWriter | CompressingWriter | None = None

    async def discard(self) -> None:
        """Remove the shards of a body whose commit was rejected. This never raises."""
        if self.writer is not None:
            await self.writer.discard()


class Ingest:
    """Receives and stores request bodies. Each process has one instance."""

    def __init__(
        self,
        shards: ShardWriter,
        envelope: Envelope,
        digest_pool: Executor,
        settings: ObjectSettings,
        spool_drives: ChooseDrive | None,
    ) -> None:
        self._spool_drives = spool_drives
        self._shards = shards
        self._envelope = envelope
        self._digest_pool = digest_pool
        self._settings = settings
        self._segment_bytes = shards.settings.segment_bytes
        schedulers = {name: LaneScheduler(digest_pool, shards.settings.memory.hashing_bytes) for name in ALGORITHMS}
        self._schedulers = schedulers if settings.native_hashes else None

    async def take(
        self,
        body: Body,
        *,
        inline: bool,
        key: ObjectCipher | None = None,
        profile: ErasureProfile | None = None,
        storage_class: str = "STANDARD",
        compress: bool = False,
    ) -> StoredBody:
        """Receive, verify and store all of `body`.

        If `inline` is false, even a small body becomes a blob, as upload parts require. `key` is the object's SSE-C or
        SSE-KMS encryption key. The size and checksum always describe the plaintext. `profile` is the requested erasure
        coding profile. With `compress`, which excludes `key`, the body is compressed unless that saves too little.

        Raises the body's errors, `StorageFull` or `QuorumNotReached`, and then leaves no shards behind.
        """
        limit = min(self._settings.inline_bytes, self._segment_bytes) if inline else -1
        receiver = UploadReceiver(body.pieces(), getattr(body, "memory", None), self._spool_drives)
        buffer = receiver.buffer
        if not await receiver.fill(limit + 1):
            if buffer.size > MAX_UNPACKED_BYTES:
                await self._shards.require_room()
            return self._store_inline(body, buffer.pop_all(), key, compress)
        # AES-GCM already authenticates an encrypted blob. A hash of SSE-C or SSE-KMS plaintext would let an attacker
        # confirm a guess of it.
        content_hash = ContentHash() if self._shards.envelope is None and key is None else None
        digests: Sequence[Digest] = [*body.digests, content_hash] if content_hash and not compress else body.digests
        is_large = body.length is None or body.length >= self._segment_bytes
        feed = DigestFeed(digests, self._digest_pool, self._schedulers if is_large else None)
        shards = self._shards.begin(body.length, key, profile, storage_class)
        writer = CompressingWriter(shards, self._digest_pool, content_hash) if compress else shards
        intake = _SegmentWriter(body, writer, feed, content_hash, key, buffer=buffer)
        if isinstance(writer, CompressingWriter):
            receiver.pending_output = writer.pending_output
        try:
            while await receiver.fill(intake.needed_bytes):
                await intake.write_segment()
            return await intake.finish()
        except BaseException:
            await intake.discard()
            raise
        finally:
            feed.close()

    def _store_inline(self, body: Body, data: bytes, key: ObjectCipher | None, compress: bool) -> StoredBody:
        for digest in body.digests:
            digest.update(data)
        verified = body.finish()
        if key is not None:
            data = key.transform(None)(data)
        block = encode_first_block(data) if compress and may_shrink(data) else None
        stored = block or data
        sealed = self._envelope.seal_inline(stored) if self._settings.encrypt_at_rest else InlineBody(stored)
        if block:
            sealed = InlineBody(sealed.data, sealed.encryption, len(block))
        return StoredBody(len(data), _etag(verified, key), verified.checksum, inline=sealed)


def _etag(verified: BodyDigests, key: ObjectCipher | None) -> str:
    return verified.md5_hex if key is None else key.etag(verified.md5_hex)


class _SegmentWriter:
    """Splits one body into segments and writes them as a blob. It must be used by a single task."""

    def __init__(
        self,
        body: Body,
        writer: BlobWriter | CompressingWriter,
        feed: DigestFeed,
        content_hash: ContentHash | None,
        key: ObjectCipher | None,
        *,
        buffer: PieceBuffer,
    ) -> None:
        self._body = body
        self._key = key
        self._content_hash = content_hash
        self._feed = feed
        self._writer = writer
        self._segment_bytes = writer.segment_bytes
        self._buffer = buffer
        self._size = 0
        """The bytes that have left the buffer."""
        self._declared_length = body.length or 0

    @property
    def needed_bytes(self) -> int:
        """The size at which the buffer has a full segment, and more data has arrived or is announced to follow it."""
        return self._segment_bytes + (self._size + self._segment_bytes >= self._declared_length)

    async def write_segment(self) -> None:
        await self._write(self._buffer.pop(self._segment_bytes), last=False)
        await bulk_turn()

    async def finish(self) -> StoredBody:
        if self._buffer.size:
            await self._write(self._buffer.pop_all(), last=True)
        # Waiting for the drives first gives other uploads time to share the remaining hash rounds.
        await self._writer.wait_for_send()
        await self._feed.drain()
        verified = self._body.finish()
        written = await self._writer.finish(self._content_hash.digest() if self._content_hash else b"")
        return StoredBody(
            self._size,
            _etag(verified, self._key),
            verified.checksum,
            blob=written.blob,
            owed_shards=written.owed,
            writer=self._writer,
        )

    async def discard(self) -> None:
        await self._writer.discard()

    async def _write(self, segment: bytes, *, last: bool) -> None:
        self._size += len(segment)
        await self._feed.feed(segment)
        await self._writer.write(segment, last=last)
