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
from dataplane.contracts.storage import BlobRecord, ErasureProfile
from dataplane.crypto.envelope import Envelope
from dataplane.crypto.object_keys import ObjectCipher
from dataplane.hashing.lanes import ALGORITHMS
from dataplane.hashing.scheduler import LaneScheduler
from dataplane.objects.digests import ContentHash, DigestFeed
from dataplane.objects.settings import ObjectSettings
from dataplane.ports import Body, BodyDigests, Digest
from dataplane.runtime.bulk import bulk_turn
from dataplane.shards.writing.writer import BlobWriter, ShardWriter

Piece = bytes | bytearray | memoryview

SMALL_PIECE_BYTES = 4096
"""The size below which pieces are coalesced, so that a client sending single bytes cannot cost one object each."""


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
    writer: BlobWriter | None = None

    async def discard(self) -> None:
        """Remove the shards of a body whose commit was rejected. This never raises."""
        if self.writer is not None:
            await self.writer.discard()


class Ingest:
    """Receives and stores request bodies. Each process has one instance."""

    def __init__(
        self, shards: ShardWriter, envelope: Envelope, digest_pool: Executor, settings: ObjectSettings
    ) -> None:
        self._shards = shards
        self._envelope = envelope
        self._digest_pool = digest_pool
        self._settings = settings
        self._segment_bytes = shards.settings.segment_bytes
        self._schedulers = {name: LaneScheduler(digest_pool) for name in ALGORITHMS} if settings.native_hashes else None

    async def take(
        self, body: Body, *, inline: bool, key: ObjectCipher | None = None, profile: ErasureProfile | None = None
    ) -> StoredBody:
        """Receive, verify and store all of `body`.

        If `inline` is false, even a small body becomes a blob, as upload parts require. `key` is the object's SSE-C or
        SSE-KMS encryption key. The size and checksum always describe the plaintext. `profile` is the requested erasure
        coding profile.

        Raises the body's errors, `StorageFull` or `QuorumNotReached`, and then leaves no shards behind.
        """
        limit = min(self._settings.inline_bytes, self._segment_bytes) if inline else -1
        pieces: list[Piece] = []
        buffered = 0
        source = body.pieces()
        async for piece in source:
            _append_piece(pieces, piece)
            buffered += len(piece)
            if buffered > limit:
                break
        if buffered <= limit:
            return self._store_inline(body, b"".join(pieces), key)
        # AES-GCM already authenticates an encrypted blob. A hash of SSE-C or SSE-KMS plaintext would let an attacker
        # confirm a guess of it.
        content_hash = ContentHash() if self._shards.envelope is None and key is None else None
        digests: Sequence[Digest] = [*body.digests, content_hash] if content_hash else body.digests
        is_large = body.length is None or body.length >= self._segment_bytes
        feed = DigestFeed(digests, self._digest_pool, self._schedulers if is_large else None)
        intake = _SegmentWriter(body, self._shards.begin(body.length, key, profile), feed, content_hash, key)
        try:
            await intake.add(pieces)
            async for piece in source:
                await intake.add((piece,))
            return await intake.finish()
        except BaseException:
            await intake.discard()
            raise
        finally:
            feed.close()

    def _store_inline(self, body: Body, data: bytes, key: ObjectCipher | None) -> StoredBody:
        for digest in body.digests:
            digest.update(data)
        verified = body.finish()
        if key is not None:
            data = key.transform(None)(data)
        sealed = self._envelope.seal_inline(data) if self._settings.encrypt_at_rest else InlineBody(data)
        return StoredBody(len(data), _etag(verified, key), verified.checksum, inline=sealed)


def _etag(verified: BodyDigests, key: ObjectCipher | None) -> str:
    return verified.md5_hex if key is None else key.etag(verified.md5_hex)


def _append_piece(pieces: list[Piece], piece: Piece) -> None:
    if len(piece) >= SMALL_PIECE_BYTES or not pieces:
        pieces.append(piece)
    elif isinstance(pieces[-1], bytearray):
        pieces[-1] += piece
    else:
        pieces.append(bytearray(piece))


class _SegmentWriter:
    """Splits one body into segments and writes them as a blob. It must be used by a single task."""

    def __init__(
        self,
        body: Body,
        writer: BlobWriter,
        feed: DigestFeed,
        content_hash: ContentHash | None,
        key: ObjectCipher | None,
    ) -> None:
        self._body = body
        self._key = key
        self._content_hash = content_hash
        self._feed = feed
        self._writer = writer
        self._segment_bytes = writer.segment_bytes
        self._pieces: list[Piece] = []
        self._buffered = 0
        self._size = 0
        self._declared_length = body.length or 0

    async def add(self, pieces: Sequence[Piece]) -> None:
        """Buffer the pieces and write each full segment once more data has arrived or is announced to follow it."""
        for piece in pieces:
            _append_piece(self._pieces, piece)
            self._buffered += len(piece)
            self._size += len(piece)
        while self._buffered > self._segment_bytes or (
            self._buffered == self._segment_bytes and self._size < self._declared_length
        ):
            await self._write(self._pop_segment(), last=False)
            await bulk_turn()

    async def finish(self) -> StoredBody:
        if self._buffered:
            await self._write(b"".join(self._pieces), last=True)
            self._pieces, self._buffered = [], 0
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
        await self._feed.feed(segment)
        await self._writer.write(segment, last=last)

    def _pop_segment(self) -> bytes:
        """Remove the first segment from the buffer and return it. A piece that spans its end is not copied twice."""
        taken: list[Piece] = []
        missing = self._segment_bytes
        for position, piece in enumerate(self._pieces):
            if len(piece) > missing:
                view = memoryview(piece)
                taken.append(view[:missing])
                self._pieces[: position + 1] = [view[missing:]]
                break
            taken.append(piece)
            missing -= len(piece)
        else:
            self._pieces = []
        self._buffered -= self._segment_bytes
        return b"".join(taken)
