"""Builds backups with only the tables of versions in a backup location, and corrupts their files."""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from pathlib import Path
from uuid import UUID

from anvil_durability.backup.manifest import Manifest, backup_folder, blob_file, write_manifest
from anvil_durability.backup.rows.table_files import write_lines
from anvil_durability.backup.server_keys import key_check_values
from anvil_durability.backup.targets.base import BackupTarget, read_file, write_file
from anvil_durability.backup.targets.packed_files import PackedFile

KEY = bytes(32)


def blob_id(number: int) -> str:
    return str(UUID(int=number))


def add_backup(
    target: BackupTarget,
    backup_id: str,
    blobs: Sequence[int] = (),
    *,
    by: str | None = "ours",
    unreadable: Sequence[int] = (),
    key: bytes = KEY,
) -> Manifest:
    """Write a backup of the numbered blobs. `by` is its deployment, or None for the files of an older version.

    Each blob belongs to the object whose number is its last digit, so the blobs 1 and 11 hold the same object.
    """
    folder = backup_folder(backup_id)
    versions = (f"{number}\t1\t1\tetag{number % 10}\t{blob_id(number)}\n".encode() for number in blobs)
    tables = [
        {"table": table, "columns": columns, **write_lines(target, f"{folder}/regional/{table}", text, None)}
        for table, columns, text in (
            ("object_version", ["id", "bucket_id", "size", "etag", "blob_id"], versions),
            ("version_part", [], (line for line in ())),
        )
    ]
    listed = PackedFile(target, f"{folder}/blobs.gz", None)
    for number in blobs:
        listed.write(f"{blob_id(number)}\t1\n".encode())
        if number not in unreadable:
            data = UUID(int=number).bytes + b"x"
            write_file(target, blob_file(blob_id(number)), data + hashlib.sha256(data).digest())
    keys = key_check_values({"primary": key}, backup_id)
    manifest = Manifest(
        backup_id, "", "here", "1", keys, {}, {}, tables, listed.close(), list(map(blob_id, unreadable))
    )
    write_manifest(target, manifest, by or "")
    if by is None:
        digests = f"{folder}/manifest.sha256"
        write_file(target, digests, read_file(target, digests).splitlines(keepends=True)[0])
        target.remove(f"{folder}/deployment")
    return manifest


def flip(file: Path) -> None:
    """Change one bit in the middle of the file."""
    data = bytearray(file.read_bytes())
    data[len(data) // 2] ^= 1
    file.write_bytes(data)
