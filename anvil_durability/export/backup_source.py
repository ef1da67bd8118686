"""Reads objects from the blob files of a backup."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Iterator
from contextlib import contextmanager
from pathlib import Path

from anvil_durability.backup.content.blob_files import PARTIAL_SUFFIX, read_content_range, verified_content
from anvil_durability.backup.manifest import Manifest, blob_file
from anvil_durability.backup.restore import unknown_migrations
from anvil_durability.backup.targets.base import BackupTarget, DamagedFile
from anvil_durability.export.scratch_database import load_tables, scratch_database
from anvil_durability.export.source import ExportFailed, ExportSource
from dataplane.contracts.objects import ObjectVersion
from dataplane.contracts.storage import BlobRecord
from dataplane.crypto.envelope import Envelope
from dataplane.shards.reading.reader import ShardReader, read_copy
from dataplane.tiers.store import read_segments
from dataplane.transport.local import LocalTransport

_READ_BYTES = 4 << 20


@contextmanager
def open_backup(target: BackupTarget, manifest: Manifest, envelope: Envelope, scratch: Path) -> Iterator[ExportSource]:
    """Load the backup's metadata. Raises `ExportFailed`, `BackupFailed`, `EmbeddedPostgresError` or psycopg.Error."""
    if unknown_migrations(manifest):
        raise ExportFailed(f"The backup was made by Anvil {manifest.version}. Install that version or a later one.")
    content = _BackupContent(target)
    with scratch_database(scratch) as urls:
        load_tables(urls, target, manifest, envelope)
        yield ExportSource(
            urls,
            manifest.region,
            stores=(),
            open_reader=lambda transport, keys, _tiers: _BackupReader(transport, keys, content),
            verify=content.verify,
            remedy="export it from another backup with --backup",
        )


class _BackupContent:
    """The `ContentCopy` of a backup, which also has the content of tiered objects."""

    def __init__(self, target: BackupTarget) -> None:
        self._target = target

    async def read(self, blob: BlobRecord, start: int, stop: int) -> AsyncGenerator[bytes]:
        for position in range(start, stop, _READ_BYTES):
            yield await asyncio.to_thread(self._read, blob, position, min(stop, position + _READ_BYTES))

    def segments(self, blob: BlobRecord, first: int, stop: int) -> AsyncGenerator[bytes]:
        return read_segments(self.read, blob, first, stop)

    def verify(self, version: ObjectVersion) -> None:
        """Check the files of unencrypted blobs. Encryption authenticates the others, and rows check packed bodies."""
        for blob in filter(None, (version.blob, *(part.blob for part in version.parts))):
            if blob.encryption is None:
                for _ in verified_content(self._target, str(blob.id)):
                    pass

    def _read(self, blob: BlobRecord, start: int, stop: int) -> bytes:
        name = blob_file(str(blob.id))
        try:
            return read_content_range(self._target, name, start, stop)
        except DamagedFile as damage:
            try:
                return read_content_range(self._target, name + PARTIAL_SUFFIX, start, stop)
            except DamagedFile:
                raise damage from None


class _BackupReader(ShardReader):
    def __init__(self, transport: LocalTransport, envelope: Envelope, content: _BackupContent) -> None:
        super().__init__(transport, envelope)
        self._content = content

    def read(self, blob: BlobRecord, start: int, stop: int) -> AsyncGenerator[bytes | memoryview]:
        return read_copy(self._content, self.envelope, blob, start, stop)
