"""Creates an online backup: first a snapshot of the metadata, then the content that the target lacks.

The lease that prevents concurrent backups also delays the removal of deleted content (see `backup_rows`). The database
transactions end before the first blob is read, so a long backup does not block vacuuming.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import Iterator
from dataclasses import dataclass, replace
from functools import partial
from typing import Final

from psycopg import sql

from anvil_durability.backup.affected_objects import describe_affected_objects
from anvil_durability.backup.cluster_stores import BackupSource
from anvil_durability.backup.content.blob_copy import BlobCopyResult, CopySharing, copy_missing_blobs
from anvil_durability.backup.content.shared_copy import seal_place
from anvil_durability.backup.content.stored_blobs import StoredBlob, stored_blobs
from anvil_durability.backup.deployment import DeploymentIdentity
from anvil_durability.backup.folder_check import FolderCheck
from anvil_durability.backup.lifecycle_check import find_lifecycle_problem
from anvil_durability.backup.lock_extension import extend_locks
from anvil_durability.backup.manifest import (
    Manifest,
    VaultDependency,
    backup_folder,
    backup_time,
    blob_file,
    complete_backups,
    completion_times,
    manifest_file,
    new_id,
    write_manifest,
)
from anvil_durability.backup.ownership import claim
from anvil_durability.backup.progress import BackupProgress
from anvil_durability.backup.repair import BackupRepairResult, check_and_repair, hold_content, release_content
from anvil_durability.backup.retention import PruneResult, Retention, prune_backups
from anvil_durability.backup.rows.snapshot import consistent_snapshot
from anvil_durability.backup.rows.table_files import write_lines, write_tables
from anvil_durability.backup.rows.tables import BLOB_LIST, BLOBS_WITHOUT_ROW, DATABASES, dump_query, tables_of
from anvil_durability.backup.targets.base import BackupFailed, BackupTarget, FolderTarget
from anvil_durability.backup.targets.lock import run_exclusively
from anvil_durability.backup.vault_keys import find_vault_dependencies
from anvil_durability.backup.verify import verify_metadata
from anvil_durability.databases.configured_urls import urls_by_alias
from anvil_durability.databases.db_router import GLOBAL_ALIAS, REGIONAL_ALIAS
from anvil_durability.databases.in_thread import in_thread
from control.backup_destination import BackupDestination
from control.services import last_backup
from dataplane.crypto.keys import KeyRing
from dataplane.metadata.redundancy.backup_rows import LEASE_NAME
from dataplane.metadata.tasks.lease_rows import LeaseRows
from dataplane.tasks.lease_state import HeldLease

HOLD_SECONDS: Final = 24 * 3600
"""The maximum time for which a backup may delay the removal of deleted content.

If a backup times out, the next one reuses the content that it copied.
"""


@dataclass(frozen=True, slots=True)
class BackupResult:
    manifest: Manifest
    deployment: str
    repaired: int
    """The number of damaged content files that were copied again."""
    removed: list[str]
    spared: list[str]
    """Backups that have expired, but are retained because newer ones lack content."""
    foreign: list[str]
    """Backups in the target that are retained because they are not known to belong to this deployment."""
    problems: list[str]
    """Messages that describe unrepaired damage or explain why old content was not removed."""
    affected_objects: list[str]
    """Messages that name the objects whose content the backup lacks."""
    is_complete: bool
    """Whether the backup has all its files, as far as is known."""
    has_timed_out: bool = False
    """Whether the backup lacks content because stores were too slow. The first of `problems` then says so."""


async def create(
    source: BackupSource,
    target: BackupTarget,
    progress: BackupProgress,
    *,
    keep: Retention | None = None,
    verify: bool = False,
    adopt: bool = False,
    accept_folder: bool = False,
    place: BackupDestination | None = None,
) -> BackupResult:
    """Create a backup, verify it if `verify` is set, and then remove the backups that `keep` does not cover.

    `progress` counts the data written. With `place`, the location of `target`, other nodes share the copying, the
    bucket's lifecycle rules are checked, and object locks are extended. `accept_folder` overrides the signs that a
    folder's drive is not mounted.
    May raise `BackupFailed`, `LeaseLostError` or `MetadataUnavailable`.
    """

    async def work(leases: LeaseRows, lease: HeldLease) -> BackupResult:
        deployment = await asyncio.to_thread(DeploymentIdentity.of, source.options)
        folder = FolderCheck(deployment.region, target) if isinstance(target, FolderTarget) else None
        if folder is not None:
            await in_thread(partial(folder.require_mounted, accept=accept_folder))
        await asyncio.to_thread(claim, target, deployment, adopt=adopt)
        backup = _Backup(source, target, progress)
        manifest = await backup.copy(leases, lease, place)
        # Another deployment may have adopted the target while the content was copied.
        holdings = await asyncio.to_thread(claim, target, deployment)
        await asyncio.to_thread(write_manifest, target, manifest, deployment.id, backup.vault_keys)
        await release_content(leases, lease)
        if folder is not None:
            await in_thread(folder.record_backup, manifest.id)
        repair, pruned = await backup.check(manifest, everything=verify, metadata=keep is not None), PruneResult()
        problems = [*backup.copied.problems, *repair.problems]
        if place is not None:
            problems += await asyncio.to_thread(backup.secure_files, place, manifest)
        problems += map(_describe_missing_key, await in_thread(source.missing_server_keys))
        if keep is not None and not problems:
            holdings = await asyncio.to_thread(claim, target, deployment)
            # The new backup counts as the newest even if the clock has been set back, or the listing lacks it.
            own = [*(backup_id for backup_id in holdings.own if backup_id != manifest.id), manifest.id]
            pruned = await asyncio.to_thread(prune_backups, target, own, keep, source.options.secret_keys)
        problems += filter(None, [pruned.problem])
        repaired = backup.copied.replaced + repair.repaired
        lost = [*manifest.unreadable, *repair.lost_blobs]
        affected = await asyncio.to_thread(describe_affected_objects, source.options, target, manifest, lost)
        if is_complete := not (lost or repair.problems):
            await in_thread(last_backup.record, source.options.region, backup_time(manifest.id))
        return BackupResult(
            manifest,
            deployment.id,
            repaired,
            pruned.removed,
            pruned.spared,
            holdings.foreign,
            problems,
            affected,
            is_complete,
            bool(backup.copied.timed_out),
        )

    return await run_exclusively(source.options, LEASE_NAME, work)


def _describe_missing_key(key_id: str) -> str:
    return (
        f"This backup also needs the server key {key_id!r}, which no node has. Add it to "
        "ANVIL_SECRET_ENCRYPTION_PREVIOUS_KEYS on every node, and make another backup."
    )


class _Backup:
    def __init__(self, source: BackupSource, target: BackupTarget, progress: BackupProgress) -> None:
        self._source = source
        self._target = target
        self._progress = progress
        self._previous_end = math.inf
        self._latest_reused = -math.inf
        """The latest modification time of the files reused from earlier backups."""
        self._archived = 0
        self._samples: dict[int, str] = {}
        """The oldest blob of each order of size, because lifecycle rules select by age and size."""
        self.copied = BlobCopyResult()
        self.vault_keys: list[VaultDependency] = []

    async def copy(self, leases: LeaseRows, lease: HeldLease, place: BackupDestination | None) -> Manifest:
        """Write the backup's metadata and content, and return the manifest without writing it."""
        try:
            async with asyncio.timeout(HOLD_SECONDS) as limit:
                # Hold content before taking the snapshot, so that none of its blobs can be removed.
                await hold_content(leases, lease, None)
                manifest, self.vault_keys = await asyncio.to_thread(
                    write_rows, self._source, self._target, self._progress
                )
                await hold_content(leases, lease, manifest.instant)
                copied = await copy_missing_blobs(
                    self._source,
                    self._target,
                    self._survey(manifest),
                    self._progress,
                    self._sharing(lease, place, manifest),
                )
        except TimeoutError:
            if not limit.expired():
                raise
            raise BackupFailed(
                f"not done within {HOLD_SECONDS // 3600} hours, for which deleted content is held: start it again, it "
                "goes on where it ended"
            ) from None
        if copied.deleted:
            raise BackupFailed(
                f"blob {copied.deleted[0]} was removed while the backup needed it: let all nodes run this version, or "
                "raise DELETE_GRACE_SECONDS above the time that a backup takes"
            )
        self.copied = copied
        # Restores and pruning must know all content that the backup lacks, whatever the reason.
        return replace(manifest, unreadable=[*manifest.unreadable, *copied.unreadable, *copied.timed_out])

    async def check(self, manifest: Manifest, *, everything: bool, metadata: bool) -> BackupRepairResult:
        """Verify and repair all files, or only the reused ones that were modified after the previous backup.

        With `metadata`, the table files are read back in any case.
        """
        if not everything and self._latest_reused <= self._previous_end:
            problems = verify_metadata(self._target, manifest, BackupProgress()) if metadata else ()
            return BackupRepairResult(0, await asyncio.to_thread(list, problems))

        def is_wanted(blob: StoredBlob) -> bool:
            return everything or (
                blob.modified is not None and self._previous_end < blob.modified <= self._latest_reused
            )

        return await check_and_repair(self._source, self._target, manifest, BackupProgress(), is_wanted)

    def secure_files(self, place: BackupDestination, manifest: Manifest) -> list[str]:
        """Extend the locks of reused files, and return the reasons why the place may lose files of this backup."""
        files = [manifest_file(manifest.id), *map(blob_file, self._samples.values())]
        found = find_lifecycle_problem(place, files, self._archived), extend_locks(place, self._target, manifest)
        return list(filter(None, found))

    def _sharing(self, lease: HeldLease, place: BackupDestination | None, manifest: Manifest) -> CopySharing | None:
        if place is None:
            return None
        sealed = seal_place(KeyRing(*self._source.options.secret_keys), place, _blob_list(manifest.id))
        return CopySharing(lease, sealed, lambda: stored_blobs(self._target, manifest.blobs))

    def _survey(self, manifest: Manifest) -> Iterator[StoredBlob]:
        self._previous_end = max(completion_times(self._target).values(), default=math.inf)
        for blob in stored_blobs(self._target, manifest.blobs):
            if blob.is_usable:
                self._latest_reused = max(self._latest_reused, blob.modified or 0.0)
            self._archived += blob.is_archived
            self._samples.setdefault(blob.size.bit_length(), blob.id)
            yield blob


def _blob_list(backup_id: str) -> str:
    return f"{backup_folder(backup_id)}/blobs.gz"


def write_rows(
    source: BackupSource, target: BackupTarget, progress: BackupProgress
) -> tuple[Manifest, list[VaultDependency]]:
    """Write the tables and the blob list from one snapshot. The caller must pass the result to `write_manifest`."""
    options = source.options
    tables = {alias: tables_of(alias) for alias in DATABASES.values()}
    with consistent_snapshot(urls_by_alias(options), tables) as instant:
        backup_id = new_id(instant.moment)
        if backup_id in complete_backups(target):
            raise BackupFailed(f"{target} has a backup of this second already: {backup_id}")
        manifest = write_tables(
            options, instant, target, backup_id, version=source.version, tables=tables, progress=progress
        )
        vault_keys = find_vault_dependencies(options, instant.connections[GLOBAL_ALIAS])
        listed = dump_query(instant.connections[REGIONAL_ALIAS], sql.SQL(BLOB_LIST))
        blobs = write_lines(target, _blob_list(backup_id), listed, None)
        rowless = [str(blob_id) for blob_id, _ in instant.connections[REGIONAL_ALIAS].execute(BLOBS_WITHOUT_ROW)]
        return replace(manifest, blobs=blobs, unreadable=rowless), vault_keys
