"""Checks a backup for missing or corrupt files. Verification needs neither keys nor a database."""

from __future__ import annotations

from collections.abc import Callable, Iterator

from anvil_durability.backup.content.blob_files import verified_content
from anvil_durability.backup.content.stored_blobs import StoredBlob, mark_damaged, stored_blobs
from anvil_durability.backup.manifest import Manifest, ManifestFile, read_deployment, read_vault_dependencies
from anvil_durability.backup.progress import BackupProgress
from anvil_durability.backup.targets.base import BackupFailed, BackupTarget
from anvil_durability.backup.targets.packed_files import read_verified


def verify(
    target: BackupTarget, manifest: Manifest, progress: BackupProgress, on_lost: Callable[[str], None] = lambda _: None
) -> Iterator[str]:
    """Yield a message for each problem, mark damaged content files for repair, and pass their blobs to `on_lost`."""
    yield from verify_metadata(target, manifest, progress)
    if find_damage(target, manifest.blobs) is None:
        yield from verify_content(target, manifest, progress, on_lost=on_lost)


def find_damage(target: BackupTarget, file: ManifestFile) -> str | None:
    """Return what is wrong with a table file or a list of blobs, or None if it is intact."""
    try:
        for _ in read_verified(target, file):
            pass
    except BackupFailed as error:
        return str(error)
    return None


def verify_metadata(target: BackupTarget, manifest: Manifest, progress: BackupProgress) -> Iterator[str]:
    """Check everything but the content. These files describe a past state, so they cannot be repaired."""
    for read in (read_deployment, read_vault_dependencies):
        try:
            read(target, manifest.id)
        except BackupFailed as error:
            yield str(error)
    for file in (*manifest.tables, manifest.blobs):
        if damage := find_damage(target, file):
            yield damage
        progress.bytes += file["bytes"]
    progress.rows += sum(table["rows"] for table in manifest.tables)


def verify_content(
    target: BackupTarget,
    manifest: Manifest,
    progress: BackupProgress,
    wanted: Callable[[StoredBlob], bool] = lambda _: True,
    on_lost: Callable[[str], None] = lambda _: None,
) -> Iterator[str]:
    """Check the `wanted` blobs. The backup's list of blobs must be intact."""
    unreadable = set(manifest.unreadable)
    for blob in filter(wanted, _with_unlisted(stored_blobs(target, manifest.blobs), set(unreadable))):
        if blob.modified is None and blob.id in unreadable:
            on_lost(blob.id)
            yield f"blob {blob.id} was unreadable when the backup was made"
            continue
        try:
            for chunk in verified_content(target, blob.id):
                progress.bytes += len(chunk)
        except BackupFailed as error:
            on_lost(blob.id)
            yield f"{error}{_mark(target, blob)}"
        progress.blobs += 1


def _with_unlisted(listed: Iterator[StoredBlob], unreadable: set[str]) -> Iterator[StoredBlob]:
    for blob in listed:
        unreadable.discard(blob.id)
        yield blob
    yield from (StoredBlob(blob_id, None, False) for blob_id in sorted(unreadable))


def _mark(target: BackupTarget, blob: StoredBlob) -> str:
    """Mark a blob file as damaged if necessary. If that fails, return an explanation to append to the report."""
    try:
        if blob.is_usable:
            mark_damaged(target, blob.id)
    except BackupFailed as error:
        return f". The next backup will not copy it again, because {error}"
    return ""
