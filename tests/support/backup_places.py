"""Builds backups without database tables in a backup location, and corrupts their files."""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from pathlib import Path
from uuid import UUID

from anvil_durability.backup.manifest import Manifest, backup_folder, blob_file, write_manifest
from anvil_durability.backup.targets.base import BackupTarget, read_file, write_file
from anvil_durability.backup.targets.packed_files import PackedFile


def blob_id(number: int) -> str:
    return str(UUID(int=number))


def add_backup(
    target: BackupTarget,
    backup_id: str,
    blobs: Sequence[int] = (),
    *,
    by: str | None = "ours",
    unreadable: Sequence[int] = (),
) -> Manifest:
    """Write a backup of the numbered blobs. `by` is its deployment, or None for the files of an older version."""
    listed = PackedFile(target, f"{backup_folder(backup_id)}/blobs.gz", None)
    for number in blobs:
        listed.write(f"{blob_id(number)}\t1\n".encode())
        if number not in unreadable:
            data = UUID(int=number).bytes + b"x"
            write_file(target, blob_file(blob_id(number)), data + hashlib.sha256(data).digest())
    manifest = Manifest(backup_id, "", "here", "1", {}, {}, {}, [], listed.close(), list(map(blob_id, unreadable)))
    write_manifest(target, manifest, by or "")
    if by is None:
        digests = f"{backup_folder(backup_id)}/manifest.sha256"
        write_file(target, digests, read_file(target, digests).splitlines(keepends=True)[0])
        target.remove(f"{backup_folder(backup_id)}/deployment")
    return manifest


def flip(file: Path) -> None:
    """Change one bit in the middle of the file."""
    data = bytearray(file.read_bytes())
    data[len(data) // 2] ^= 1
    file.write_bytes(data)
