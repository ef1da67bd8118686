"""Encodes and decodes the descriptor, which says what a snapshot holds and where its pieces are.

It is a JSON document. The fields that are needed to list snapshots and to name a missing key are in clear; the rest
is compressed and encrypted under the server key.
"""

from __future__ import annotations

import base64
import json
import zlib
from dataclasses import asdict, dataclass
from typing import Final

from anvil_durability.backup.manifest import Manifest
from anvil_durability.backup.targets.base import BackupFailed, DamagedFile
from anvil_durability.snapshots.layout import SnapshotLayout, snapshot_name
from dataplane.crypto.keys import DecryptionError, KeyRing
from dataplane.errors import EncryptionKeyMissing

FORMAT: Final = 1


@dataclass(frozen=True, slots=True)
class ListedStore:
    """A store of the region at the time of the snapshot."""

    store_id: str
    node_id: str
    hostname: str


@dataclass(frozen=True, slots=True)
class SnapshotContents:
    """The encrypted part of a descriptor."""

    manifest: Manifest
    layout: SnapshotLayout
    stores: tuple[ListedStore, ...]


@dataclass(frozen=True, slots=True)
class SnapshotDescriptor:
    prefix: str
    region: str
    lineage: str
    version: str
    keys: dict[str, str]
    """A test ciphertext for each server key that the rows may need, used to verify that key."""
    key_id: str
    sealed: str
    format: int = FORMAT

    @classmethod
    def seal(cls, contents: SnapshotContents, lineage: str, ring: KeyRing) -> SnapshotDescriptor:
        manifest, prefix = contents.manifest, contents.layout.prefix
        key_id, sealed = ring.seal(zlib.compress(json.dumps(asdict(contents)).encode()), _context(prefix, lineage))
        text = base64.b64encode(sealed).decode()
        return cls(prefix, manifest.region, lineage, manifest.version, manifest.keys, key_id, text)

    @classmethod
    def decode(cls, prefix: str, data: bytes) -> SnapshotDescriptor:
        """Parse a descriptor.

        Raise `DamagedFile` if it is malformed, and `BackupFailed` if its format is unsupported.
        """
        try:
            fields = json.loads(data)
            if fields["format"] != FORMAT:
                raise BackupFailed(
                    f"The snapshot {snapshot_name(prefix)} has the format {fields['format']}, and this version reads "
                    f"format {FORMAT}. Install Anvil {fields.get('version')} or later."
                )
            return cls(**fields)
        except (ValueError, KeyError, TypeError) as error:
            raise DamagedFile(f"its descriptor cannot be parsed: {error}") from error

    def encode(self) -> bytes:
        return json.dumps(asdict(self)).encode()

    def open(self, ring: KeyRing) -> SnapshotContents:
        """Decrypt the contents. Raise `DamagedFile` if that fails; check the keys first to tell the reasons apart."""
        try:
            plain = ring.open(self.key_id, base64.b64decode(self.sealed), _context(self.prefix, self.lineage))
        except (DecryptionError, EncryptionKeyMissing) as error:
            raise DamagedFile(f"its descriptor cannot be decrypted: {error}") from error
        fields = json.loads(zlib.decompress(plain))
        stores = tuple(ListedStore(**store) for store in fields["stores"])
        return SnapshotContents(Manifest(**fields["manifest"]), SnapshotLayout.from_json(fields["layout"]), stores)


def _context(prefix: str, lineage: str) -> str:
    return f"metadata-snapshot:{prefix}:{lineage}"
