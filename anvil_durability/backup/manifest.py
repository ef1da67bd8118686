"""Defines the manifest and file layout of a backup. The manifest is written last and marks the backup as complete."""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Sequence
from dataclasses import asdict, dataclass, field
from datetime import datetime
from typing import Any, Final

from anvil_durability.backup.targets.base import BackupFailed, BackupTarget, DamagedFile, read_file, write_file
from anvil_durability.backup.time_argument import last_second_of

FORMAT: Final = 1
BACKUPS: Final = "backups"
BLOBS: Final = "blobs"
_MANIFEST: Final = "manifest.json"
_DIGEST: Final = "manifest.sha256"
_DEPLOYMENT: Final = "deployment"
_VAULT: Final = "vault.json"
_ID: Final = re.compile(r"[0-9]{8}T[0-9]{6}Z")

ManifestFile = dict[str, Any]
"""A file description, as returned by `PackedFile.close`."""


@dataclass(frozen=True, slots=True)
class Manifest:
    """The fields of `manifest.json`."""

    id: str
    instant: str
    """The time of the snapshot, according to the regional database's clock."""
    region: str
    version: str
    """The version of Anvil that wrote the backup."""
    keys: dict[str, str]
    """A check value for each server key id, which only the correct key can decrypt."""
    migrations: dict[str, list[str]]
    sequences: dict[str, dict[str, int]]
    """The last value of each sequence, by database and sequence name."""
    tables: list[ManifestFile]
    """The descriptions of the table files, with the extra fields `database`, `table`, `columns` and `rows`."""
    blobs: ManifestFile
    """The description of the blob list, with the extra fields `count` and `content_bytes`.

    Each line of the list contains a blob id and the length of its file.
    """
    unreadable: list[str] = field(default_factory=list)
    """Blobs that could not be read. Those that had no row are not in the list of blobs."""
    format: int = FORMAT


@dataclass(frozen=True, slots=True)
class VaultDependency:
    """A transit key in Vault without which a backup, or a part of it, cannot be decrypted."""

    name: str
    oldest_version: int
    wraps: str

    def __str__(self) -> str:
        return (
            f"This backup depends on Vault: the transit key {self.name!r} wraps {self.wraps} that it needs. Keep that "
            f"key from version {self.oldest_version} on, and back up Vault too."
        )


def new_id(instant: datetime) -> str:
    return f"{instant:%Y%m%dT%H%M%SZ}"


def backup_time(backup_id: str) -> datetime:
    return datetime.strptime(backup_id, "%Y%m%dT%H%M%S%z")


def backup_folder(backup_id: str) -> str:
    return f"{BACKUPS}/{backup_id}"


def blob_file(blob_id: str) -> str:
    """Return the path of a blob's file. Paths sort in id order, and each folder covers about 4.5 hours of ids."""
    return f"{BLOBS}/{blob_id[:6]}/{blob_id}"


def is_backup_id(text: str) -> bool:
    return _ID.fullmatch(text) is not None


def write_manifest(
    target: BackupTarget, manifest: Manifest, deployment: str, vault_keys: Sequence[VaultDependency] = ()
) -> None:
    """Complete the backup. Later additions have files of their own, because older versions reject unknown fields."""
    files = {
        _MANIFEST: json.dumps(asdict(manifest), indent=1).encode() + b"\n",
        _DEPLOYMENT: f"{deployment}\n".encode(),
    }
    if vault_keys:
        files[_VAULT] = json.dumps([asdict(key) for key in vault_keys], indent=1).encode() + b"\n"
    # Older versions read only the first line.
    files[_DIGEST] = "".join(f"{hashlib.sha256(data).hexdigest()}  {name}\n" for name, data in files.items()).encode()
    for name in sorted(files, key=lambda name: name == _MANIFEST):
        write_file(target, f"{backup_folder(manifest.id)}/{name}", files[name])


def manifest_file(backup_id: str) -> str:
    return f"{backup_folder(backup_id)}/{_MANIFEST}"


def completion_times(target: BackupTarget) -> dict[str, float]:
    """Return the time at which each backup's manifest was written, according to the target's clock."""
    found = ((entry.name.split("/")[1], entry) for entry in target.entries(BACKUPS))
    return {name: entry.modified for name, entry in found if is_backup_id(name) and entry.name == manifest_file(name)}


def complete_backups(target: BackupTarget) -> list[str]:
    """Return the ids of the complete backups, oldest first."""
    return sorted(completion_times(target))


def read_deployment(target: BackupTarget, backup_id: str) -> str | None:
    """Return the id of the deployment that made the backup, or None if that version recorded none."""
    digests = _digests(target, backup_id)
    if len(digests) < 2:
        return None
    return _read_checked(target, f"{backup_folder(backup_id)}/{_DEPLOYMENT}", digests[1:2]).decode().strip()


def read_vault_dependencies(target: BackupTarget, backup_id: str) -> list[VaultDependency]:
    digest = _digests(target, backup_id)[2:3]
    text = _read_checked(target, f"{backup_folder(backup_id)}/{_VAULT}", digest) if digest else b"[]"
    return [VaultDependency(**entry) for entry in json.loads(text)]


def read_manifest(target: BackupTarget, backup_id: str) -> Manifest:
    """Read a backup's manifest.

    Raise `DamagedFile` if it is corrupt, or `BackupFailed` if its format is unsupported.
    """
    name = manifest_file(backup_id)
    text = _read_checked(target, name, _digests(target, backup_id)[:1])
    document = json.loads(text)
    if document.get("format") != FORMAT:
        raise BackupFailed(
            f"{name} has the format {document.get('format')}; this version reads {FORMAT}: use the version of Anvil "
            f"that wrote it, {document.get('version')}, or a newer one"
        )
    return Manifest(**document)


def select_manifest(target: BackupTarget, as_of: str | None) -> Manifest:
    """Return the manifest of the newest backup, or of the newest one up to the time `as_of`.

    The time may be truncated: `20261231` includes that whole day.
    """
    found = complete_backups(target)
    if not found:
        raise BackupFailed(f"{target} has no backup. Check the path, and for a folder that its drive is mounted.")
    if as_of is None:
        return read_manifest(target, found[-1])
    latest = last_second_of(as_of)
    candidates = [backup_id for backup_id in found if backup_time(backup_id) <= latest]
    if not candidates:
        raise BackupFailed(f"{target} has no backup of {as_of} or before; the oldest one is {found[0]}")
    return read_manifest(target, candidates[-1])


def _digests(target: BackupTarget, backup_id: str) -> list[bytes]:
    return read_file(target, f"{backup_folder(backup_id)}/{_DIGEST}").split()[::2]


def _read_checked(target: BackupTarget, name: str, expected: list[bytes]) -> bytes:
    data = read_file(target, name)
    if expected != [hashlib.sha256(data).hexdigest().encode()]:
        raise DamagedFile(f"{name} has changed: its SHA-256 is not that of {_DIGEST}")
    return data
