"""Finds the bodies of a lost pack where they were when the backup was made: in rows, own blobs or earlier packs.

A candidate is any saved version of the bucket with the same ETag and size. It is encrypted with the key that the lost
body had, and accepted only if the result has that body's checksum.
"""

# ruff: noqa: S608 - names of tables are ours

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from functools import lru_cache, partial
from typing import Any, Final

from anvil_durability.backup.bucket.blob_rows import BLOBS
from anvil_durability.backup.bucket.objects import VERSIONS
from anvil_durability.backup.content.blob_files import verified_content
from anvil_durability.backup.content.damaged_packs import PackImage, SavedPack
from anvil_durability.backup.rows.snapshot import Connection
from anvil_durability.backup.targets.base import BackupTarget, DamagedFile
from dataplane.contracts.objects import InlineBody
from dataplane.contracts.packs import MAX_PACKED_BYTES, MAX_UNPACKED_BYTES
from dataplane.contracts.storage import BlobRecord
from dataplane.crypto.envelope import INLINE_BINDING, Envelope
from dataplane.crypto.keys import DecryptionError
from dataplane.erasure.stripes import StripeLayout
from dataplane.errors import EncryptionKeyMissing
from dataplane.metadata.database.tables import columns
from dataplane.metadata.models import BlobRow
from dataplane.metadata.packs.entries import ENTRY_COLUMNS, PackedEntry, read_entry
from dataplane.metadata.records.rows import BLOB_FIELDS, read_blob

_PACKABLE: Final = "backup_packable"
_MAX_CANDIDATES: Final = 4

LIST_PACKABLE: Final = (
    f"""
    CREATE TEMPORARY TABLE {_PACKABLE} AS SELECT * FROM {VERSIONS}
    WHERE size > {MAX_UNPACKED_BYTES} AND size <= {MAX_PACKED_BYTES} AND part_count = 0
    """,
    f"CREATE INDEX ON {_PACKABLE} (etag, key)",
    f"CREATE UNIQUE INDEX ON {_PACKABLE} (id)",
    f"ANALYZE {_PACKABLE}",
)
"""The statements that keep the saved versions which may have been packed. They must run before keys are skipped."""

_CANDIDATES: Final = f"""
    SELECT wanted.place, found.id
    FROM unnest(%s::text[], %s::bigint[], %s::text[]) WITH ORDINALITY AS wanted (etag, size, key, place), LATERAL (
        (SELECT id, pack_id FROM {_PACKABLE}
            WHERE (etag, key, size) = (wanted.etag, wanted.key COLLATE "C", wanted.size) LIMIT {_MAX_CANDIDATES})
        UNION
        (SELECT id, pack_id FROM {_PACKABLE} WHERE (etag, size) = (wanted.etag, wanted.size) LIMIT {_MAX_CANDIDATES})
    ) found
    ORDER BY found.pack_id
    """
_SAVED_VERSION: Final = f"SELECT body, pack_id, blob_id, {ENTRY_COLUMNS} FROM {_PACKABLE} WHERE id = %s"
_SAVED_BLOB: Final = f"SELECT {columns(BlobRow, *BLOB_FIELDS)} FROM {BLOBS} WHERE id = %s"


class EarlierBodies:
    def __init__(self, connection: Connection, target: BackupTarget, envelope: Envelope) -> None:
        self._connection = connection
        self._target = target
        self._envelope = envelope
        self._saved_pack = lru_cache(maxsize=1)(partial(SavedPack, target))

    def fill(self, image: PackImage) -> None:
        """Add the missing bodies that the backup has. This blocks, and may raise `BackupFailed`."""
        missing = list(image.missing.values())
        wanted = [[getattr(entry, name) for entry in missing] for name in ("etag", "size", "key")]
        for place, row_id in self._query(_CANDIDATES, wanted):
            if (entry := missing[place - 1]).offset in image.missing:
                with suppress(DamagedFile, DecryptionError, EncryptionKeyMissing):
                    image.offer(entry, self._encrypt(entry, self._plaintext(row_id)))

    def _plaintext(self, row_id: int) -> bytes:
        """Return a saved body without the encryption at rest, or nothing. It may still be compressed, or under SSE."""
        [(body, pack_id, blob_id, *fields)] = self._query(_SAVED_VERSION, [row_id])
        if blob_id is not None:
            return b"".join(self._blob_plaintext(read_blob(row)) for row in self._query(_SAVED_BLOB, [blob_id]))
        saved = read_entry(fields)
        if pack_id is not None:
            body = self._saved_pack(pack_id).body(saved.offset, saved.length, saved.checksum)
        return self._envelope.open_inline(InlineBody(body, saved.encryption)) if body else b""

    def _blob_plaintext(self, blob: BlobRecord) -> bytes:
        content, stripes = b"".join(verified_content(self._target, str(blob.id))), StripeLayout.of(blob)
        if (cipher := self._envelope.blob_cipher(blob)) is None:
            return content
        size = stripes.coded_bytes(0)
        return b"".join(
            cipher.open(index, content[index * size : (index + 1) * size], last=stripes.is_last(index))
            for index in range(stripes.segments)
        )

    def _encrypt(self, entry: PackedEntry, plaintext: bytes) -> bytes:
        """Repeat the encryption of a body. Its nonce is used again, so only a result that is identical may be kept."""
        if entry.encryption is None:
            return plaintext
        return self._envelope.cipher(entry.encryption, INLINE_BINDING).seal(0, plaintext, last=True)

    def _query(self, query: str, parameters: Sequence[Any]) -> list[Any]:
        rows = self._connection.execute(query, parameters).fetchall()
        self._connection.rollback()  # Do not leave a transaction open while content is read.
        return rows
