"""Restores a backup into a running, empty cluster with any number of nodes and drives.

The blobs are restored first, each with its row. The regional rows follow in one transaction. The global rows come last,
so that no bucket is visible before its contents.

An interrupted restore resumes when it is run again. Each load records its completion in its own transaction, because
clients may start writing as soon as the last one commits.
"""

from __future__ import annotations

import asyncio
import json
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from functools import partial
from itertools import islice
from typing import Any, Final
from uuid import UUID, uuid4

from django.db import connections, transaction
from django.db.models import F
from psycopg.errors import UniqueViolation

from anvil_durability.backup.cluster_stores import ClusterStores, RestoreDestination
from anvil_durability.backup.content.blob_files import read_blob
from anvil_durability.backup.content.damaged_packs import PackImage, replace_pack
from anvil_durability.backup.content.lost_blobs import report_losses, without_shards
from anvil_durability.backup.global_comparison import require_same_ids
from anvil_durability.backup.manifest import Manifest, ManifestFile, complete_backups
from anvil_durability.backup.progress import BackupProgress
from anvil_durability.backup.rows.data_migrations import replay_data_migrations
from anvil_durability.backup.rows.replace_rows import load_global, load_regional_with_tasks_held, release_tasks
from anvil_durability.backup.rows.saved_tables import SavedTables
from anvil_durability.backup.rows.snapshot import Connection, lock_tables, open_connection
from anvil_durability.backup.rows.tables import (
    DATABASES,
    RESTORE_LEASE,
    advance_sequences,
    decode_copy_field,
    load,
    tables_of,
)
from anvil_durability.backup.server_keys import require_keys
from anvil_durability.backup.targets.base import BackupFailed, BackupTarget, DamagedFile
from anvil_durability.backup.targets.lock import commit_under_lease, run_exclusively
from anvil_durability.backup.targets.packed_files import lines, read_table_dump, read_unpacked
from anvil_durability.backup.verify import find_damage
from anvil_durability.databases.configured_urls import urls_by_alias
from anvil_durability.databases.db_router import GLOBAL_ALIAS, REGIONAL_ALIAS
from anvil_durability.databases.in_thread import in_thread
from anvil_durability.databases.long_transactions import disable_timeouts
from anvil_durability.databases.migration_state import expected_migrations
from anvil_durability.options import DurabilityOptions
from control.deployment import get_deployment
from control.models import AppliedFile, AuditEntry, BackupSchedule, Bucket, Node, NodeState
from control.services import audit
from control.services.buckets import bucket_phases, regional_states
from control.services.invalidations import InvalidationKind, publish_invalidation
from control.services.origin import AuditOrigin
from control.services.topology import node_lifecycle, regions
from control.services.topology.node_versions import exclude_last_release
from dataplane.contracts.storage import BlobRecord, Encryption, ErasureProfile
from dataplane.crypto.envelope import Envelope
from dataplane.crypto.keys import KeyRing
from dataplane.erasure.profile import parse_profile
from dataplane.jobs.verify.verdicts import VerifyDepth
from dataplane.metadata.database.tables import BLOB, LEASE, OBJECT_VERSION, UPLOAD, VECTOR_BUCKET, VECTOR_ITEM
from dataplane.metadata.packs.entries import PackEntries
from dataplane.metadata.tasks.lease_rows import LeaseRows
from dataplane.search.vectors.item_rows import VectorsUnavailable
from dataplane.shards.blob_ids import new_blob_id
from dataplane.shards.maintenance.coded_content import write_content
from dataplane.tasks.lease_state import HeldLease

_PAGE_SIZE: Final = 64
_CONCURRENT_BLOBS: Final = 4
_COMMIT_SECONDS: Final = 10.0
"""The time after which the blobs of a page get their rows one by one, before the orphan scan can remove their files."""
_MAX_DAMAGED: Final = 1000
"""The maximum number of damaged blob files to tolerate. More indicate a problem with the target itself."""
_NULL: Final = b"\\N"
_HAS_BUCKETS: Final = "SELECT EXISTS (SELECT FROM control_bucket)"
_HAS_CONTENT: Final = """
    SELECT EXISTS (SELECT FROM object_version) OR EXISTS (SELECT FROM upload WHERE completed IS NULL)
        OR EXISTS (SELECT FROM vector_bucket)
    """
_HAS_DATA: Final = {
    GLOBAL_ALIAS: _HAS_BUCKETS,
    REGIONAL_ALIAS: f"{_HAS_CONTENT} OR EXISTS (SELECT FROM blob WHERE refs > 0)",
}
_ACTION: Final = "backup.restore"
_MARK: Final = f"UPDATE {LEASE} SET cursor = cursor || %s::jsonb WHERE name = '{RESTORE_LEASE}'"  # noqa: S608


@dataclass(frozen=True, slots=True)
class BackupRestoreRequest:
    origin: AuditOrigin
    region_only: bool = False
    """Whether to restore only the regional database, because the global one is intact."""
    without_pgvector: bool = False


@dataclass(slots=True)
class RestoreLosses:
    """The content that could not be restored."""

    damaged: list[str] = field(default_factory=list)
    """A message for each missing or corrupt file."""
    unreadable: list[str] = field(default_factory=list)
    """Blobs that the cluster had already lost when the backup was made."""
    blob_ids: list[str] = field(default_factory=list)
    """The IDs of the damaged and the unreadable blobs."""


async def restore(
    destination: RestoreDestination,
    target: BackupTarget,
    manifest: Manifest,
    progress: BackupProgress,
    *,
    request: BackupRestoreRequest,
) -> RestoreLosses:
    """Restore everything whose content is intact.

    Raise `BackupFailed` before anything is written if the cluster, key or version is the wrong one or a table file is
    damaged. Also raise `LeaseLostError`, `DomainError` and `ShardFailure`.
    """
    options = destination.options
    await in_thread(partial(require_compatible, options, manifest, replaces_global=not request.region_only))
    aliases = (REGIONAL_ALIAS,) if request.region_only else (REGIONAL_ALIAS, GLOBAL_ALIAS)
    urls = urls_by_alias(options)

    async def work(leases: LeaseRows, lease: HeldLease) -> RestoreLosses:
        saved_cursor = await leases.read_cursor(RESTORE_LEASE) or {}
        if saved_cursor.get("backup") != manifest.id or saved_cursor.get("done"):
            await asyncio.to_thread(_require_empty, urls, aliases, saved_cursor)
            saved_cursor = {}
        # "losses" is committed with the regional rows, and the audit entry for "attempt" with the global rows.
        cursor = {"backup": manifest.id, "attempt": str(uuid4()), **saved_cursor}
        is_loaded = "losses" in cursor and (request.region_only or await in_thread(_is_audited, cursor["attempt"]))
        steps = _Restore(destination, target, manifest, progress, request=request, lease=lease)
        if not is_loaded:
            await in_thread(steps.check_preconditions, aliases)
        if "losses" in cursor:
            # Background jobs have worked on the loaded rows since, so loading them again would miscount references.
            losses = RestoreLosses(**cursor["losses"])
        else:
            await in_thread(steps.require_format_support)
            await _save_cursor(leases, lease, cursor)
            if request.region_only:
                await in_thread(_drain_former_nodes, options.region, request.origin)
            losses = await steps.load_region()
        if not (is_loaded or request.region_only):
            await in_thread(steps.load_global, cursor["attempt"])
        await steps.finish(aliases, cursor["attempt"], losses)
        await _save_cursor(leases, lease, {**await leases.read_cursor(RESTORE_LEASE), "done": True})
        return losses

    return await run_exclusively(options, RESTORE_LEASE, work)


async def _save_cursor(leases: LeaseRows, lease: HeldLease, cursor: Mapping[str, Any]) -> None:
    if not await leases.save_cursor(lease.name, lease.holder, lease.token, cursor):
        raise BackupFailed("The lease of the restore has expired. Run the command again: it continues.")


def _drain_former_nodes(region: str, origin: AuditOrigin) -> None:
    """Drain the nodes that have not started since the region's database was replaced, so that writes ignore them."""
    nodes = Node.objects.filter(region__name=region, started_at__lt=F("region__database_since"))
    for node in nodes.filter(state=NodeState.ACTIVE).select_related("region"):
        node_lifecycle.drain(node, force=True, origin=origin)


def _is_audited(attempt: str) -> bool:
    return AuditEntry.objects.filter(action=_ACTION, after__attempt=attempt).exists()


def _require_unused(connection: Connection, query: str) -> None:
    if connection.execute(query).fetchone() == (True,):
        raise BackupFailed(
            "This cluster holds buckets or objects that clients have written since the restore began, and continuing "
            "would delete them. Delete them yourself and run the command again, or restore into a new cluster."
        )


def require_intact(target: BackupTarget, manifest: Manifest, tables: Iterable[ManifestFile]) -> None:
    """Raise `BackupFailed` if one of the table files is damaged."""
    for table in tables:
        if damage := find_damage(target, table):
            older = [backup_id for backup_id in complete_backups(target) if backup_id < manifest.id]
            advice = f"Name an older backup after the place; the next one is {older[-1]}." if older else ""
            raise BackupFailed(f"{damage}. Nothing was written. {advice or 'The place has no older backup.'}")


def lacks_pgvector(regional_url: str, manifest: Manifest) -> bool:
    """Return whether the manifest has vectors that this database could store but not search."""
    if not any(table["rows"] for table in manifest.tables if table["table"] == VECTOR_ITEM):
        return False
    with open_connection(regional_url) as regional:
        return regional.execute("SELECT to_regtype('vector') IS NULL").fetchone() == (True,)


def require_compatible(options: DurabilityOptions, manifest: Manifest, *, replaces_global: bool = False) -> None:
    """Raise `BackupFailed` if this cluster's keys, version or region are incompatible with the backup."""
    require_keys(manifest.keys, *options.secret_keys, manifest.id)
    _require_version(manifest)
    if options.region == manifest.region:
        return
    renamed = regions.find(manifest.region)
    if replaces_global or renamed is None or renamed.name != options.region:
        raise BackupFailed(
            f"the backup is of the region {manifest.region!r} and REGION is {options.region!r}: start new nodes with "
            f"REGION={manifest.region}, or restore one bucket there, after moving it back if it has left"
        )


def unknown_migrations(manifest: Manifest) -> list[str]:
    """Return the migrations of the manifest that this version does not have."""
    known = {f"{app}.{name}" for alias in DATABASES.values() for app, name in expected_migrations(alias)}
    return sorted({name for names in manifest.migrations.values() for name in names} - known)


def make_missing_bucket_states(region: str) -> None:
    """Give the buckets that only the global database knows an empty regional state."""
    for bucket in Bucket.objects.filter(region__name=region).select_related("tenant").iterator():
        bucket_phases.make_ready(bucket, regional=get_deployment().regional)


def _require_version(manifest: Manifest) -> None:
    if unknown := unknown_migrations(manifest):
        raise BackupFailed(
            f"the backup was made by a newer version ({manifest.version}, with the migration {unknown[-1]}): install "
            "that one or a later one"
        )


def _require_empty(urls: Mapping[str, str], aliases: Sequence[str], saved_cursor: Mapping[str, Any]) -> None:
    for alias in aliases:
        with open_connection(urls[alias]) as connection:
            if connection.execute(_HAS_DATA[alias]).fetchone() == (True,):
                other = (
                    f" of the unfinished restore of {saved_cursor['backup']}, which can be repeated"
                    if saved_cursor and not saved_cursor.get("done")
                    else ""
                )
                raise BackupFailed(
                    f"this cluster holds buckets or objects{other}: a backup is restored into one that is empty. Start "
                    "a node with a new STORAGE_PATH or new databases, or restore single buckets with --bucket NAME"
                )


@dataclass(frozen=True, slots=True)
class _Row:
    """A blob's row in the backup, with its column values in COPY format."""

    values: list[bytes]
    blob: BlobRecord


class _Restore:
    def __init__(
        self,
        destination: RestoreDestination,
        target: BackupTarget,
        manifest: Manifest,
        progress: BackupProgress,
        *,
        request: BackupRestoreRequest,
        lease: HeldLease,
    ) -> None:
        self._request = request
        self._lease = lease
        self._options = destination.options
        self._open_stores = destination.open_stores
        self._target = target
        self._manifest = manifest
        self._progress = progress
        self._losses = RestoreLosses()
        self._unreadable = set(manifest.unreadable)
        self._unlisted = set(manifest.unreadable)
        """The unreadable blobs whose rows have not been seen. Those that remain at the end have none."""
        self._lost: list[tuple[_Row, BlobRecord]] = []
        self._envelope = Envelope(KeyRing(*self._options.secret_keys))
        self._urls = urls_by_alias(self._options)
        self._settings = destination.write_settings

    def require_format_support(self) -> None:
        """Raise `BackupFailed` if the backup may hold data that a node of the region cannot read."""
        region, tables = self._manifest.region, SavedTables(self._target, self._manifest, self._envelope)
        is_needed = any(row.get("has_encrypted_content") == "t" for row in tables.rows("control_region", name=region))
        if is_needed and (nodes := exclude_last_release(self._options.region)):
            raise BackupFailed(
                f"The backup holds data that needs Anvil 0.5. Upgrade or remove these nodes first: {', '.join(nodes)}."
            )

    def check_preconditions(self, aliases: Sequence[str]) -> None:
        self._require_no_client_data()
        if not self._request.without_pgvector and lacks_pgvector(self._urls[REGIONAL_ALIAS], self._manifest):
            raise BackupFailed(
                f"The backup contains vectors. {VectorsUnavailable()} To restore first and install it later, add "
                "--without-pgvector: vector queries fail until then."
            )
        needed = [table for table in self._manifest.tables if DATABASES[table["database"]] in aliases]
        require_intact(self._target, self._manifest, needed)
        if self._request.region_only:
            advice = "Restore into a new cluster without --region-only, or restore single buckets with --bucket NAME."
            require_same_ids(SavedTables(self._target, self._manifest, self._envelope), self._options.region, advice)

    async def load_region(self) -> RestoreLosses:
        """Restore the content, and then the regional rows."""
        [blobs] = [table for table in self._manifest.tables if table["table"] == BLOB]
        async with self._open_stores() as stores:
            rows = self._rows(blobs)
            while page := await asyncio.to_thread(lambda: list(islice(rows, _PAGE_SIZE))):
                await self._put(page, blobs["columns"], stores)
        self._losses.unreadable += (rowless := sorted(self._unlisted))
        self._losses.blob_ids += rowless
        await asyncio.to_thread(self._load_regional, blobs["columns"])
        return self._losses

    async def finish(self, aliases: Sequence[str], attempt: str, losses: RestoreLosses) -> None:
        """Apply the data migrations that the backup lacks, save what is intact in damaged packs, and release the tasks.

        These steps are safe to repeat, even while clients write.
        """
        if self._request.region_only:
            await in_thread(make_missing_bucket_states, self._options.region)
            await in_thread(self._finish_region, attempt)
        await in_thread(replay_data_migrations, self._manifest, aliases)
        await in_thread(regional_states.reconcile, self._options.region)
        if losses.blob_ids:
            await self._salvage([UUID(each) for each in losses.blob_ids])
        await asyncio.to_thread(self._release_tasks)

    async def _salvage(self, blob_ids: Sequence[UUID]) -> None:
        """Restore the intact bodies of lost packs, and report the remaining losses to the cluster."""
        async with self._open_stores() as stores:
            for blob_id in blob_ids:
                if (listing := await PackEntries(stores.pool).listing(blob_id)) is not None:
                    image = PackImage(listing.entries)
                    await asyncio.to_thread(image.fill_from_backup, self._target, blob_id)
                    await replace_pack(stores, self._settings, blob_id, listing, image)
            await report_losses(stores.pool, self._urls[REGIONAL_ALIAS], blob_ids, VerifyDepth.QUICK)

    def _require_no_client_data(self) -> None:
        """Raise `BackupFailed` if clients have written to the cluster.

        Objects without any bucket are ignored, because they come from an interrupted restore.
        """
        alias, query = (REGIONAL_ALIAS, _HAS_CONTENT) if self._request.region_only else (GLOBAL_ALIAS, _HAS_BUCKETS)
        with open_connection(self._urls[alias]) as connection:
            _require_unused(connection, query)

    def _finish_region(self, attempt: str) -> None:
        with transaction.atomic():
            if not _is_audited(attempt):
                # The schedules survived, but their targets belong to the lost regional database.
                BackupSchedule.objects.filter(region__name=self._options.region).update(paused=True, last_error="")
                self._audit(attempt)

    def _audit(self, attempt: str) -> None:
        manifest, request = self._manifest, self._request
        details = {"place": str(self._target), "region": manifest.region, "region_only": request.region_only}
        audit.record(request.origin, _ACTION, manifest.id, after={**details, "attempt": attempt})

    def _release_tasks(self) -> None:
        with open_connection(self._urls[REGIONAL_ALIAS]) as connection:
            disable_timeouts(connection)
            release_tasks(connection)
            connection.commit()

    def _load_regional(self, blob_columns: Sequence[str]) -> None:
        with open_connection(self._urls[REGIONAL_ALIAS]) as connection:
            disable_timeouts(connection)
            lock_tables(connection, [OBJECT_VERSION, UPLOAD, VECTOR_BUCKET])
            self._require_no_client_data()
            _require_unused(connection, _HAS_CONTENT)
            advance_sequences(connection, self._manifest.sequences["regional"])
            load_regional_with_tasks_held(connection, self._options.region, self._table_dumps("regional"))
            _insert(connection, self._lost, blob_columns)
            connection.execute(_MARK, [json.dumps({"losses": asdict(self._losses)})])
            commit_under_lease(connection, self._lease)

    def load_global(self, attempt: str) -> None:
        with transaction.atomic():
            connection: Connection = connections[GLOBAL_ALIAS].connection
            disable_timeouts(connection)
            # A key that was created during the load would belong to whichever restored app has its app's ID.
            lock_tables(connection, tables_of(GLOBAL_ALIAS))
            _require_unused(connection, _HAS_BUCKETS)
            advance_sequences(connection, self._manifest.sequences["global"])
            load_global(connection, self._options.region, self._table_dumps("global"))
            # A restore needs this option unset, which must not end the anonymous access of the restored buckets.
            AppliedFile.objects.filter(name="DEFAULT_BUCKETS").delete()
            self._audit(attempt)
            publish_invalidation(InvalidationKind.EVERYTHING, self._manifest.id)

    def _table_dumps(self, database: str) -> Iterator[tuple[str, Sequence[str], Iterator[bytes]]]:
        tables = [table for table in self._manifest.tables if table["database"] == database and table["table"] != BLOB]
        for table in tables:
            yield read_table_dump(self._target, table, self._envelope)
            self._progress.rows += table["rows"]

    def _rows(self, blobs: ManifestFile) -> Iterator[_Row]:
        place = {name: index for index, name in enumerate(blobs["columns"])}
        for line in lines(read_unpacked(self._target, blobs, self._envelope)):
            values = line.split(b"\t")
            blob_id = values[place["id"]].decode()
            wanted, key_id = values[place["wanted_profile"]], values[place["encryption_key_id"]]
            chunk_bytes = values[place["chunk_bytes"]] if "chunk_bytes" in place else _NULL
            blob = BlobRecord(
                UUID(blob_id),
                int(values[place["size"]]),
                ErasureProfile(int(values[place["k"]]), int(values[place["m"]])),
                int(values[place["segment_bytes"]]),
                (),
                None if key_id == _NULL else Encryption(key_id.decode(), b""),
                wanted_profile=None if wanted == _NULL else parse_profile(wanted.decode()),
                storage_class=decode_copy_field(values[place["storage_class"]]) if "storage_class" in place else None,
                chunk_bytes=0 if chunk_bytes == _NULL else int(chunk_bytes),
            )
            yield _Row(values, blob)

    async def _put(self, page: Sequence[_Row], columns: Sequence[str], stores: ClusterStores) -> None:
        """Restore a page of blobs. Shards are written before rows, so a row implies that its shards exist."""
        known = await asyncio.to_thread(self._reference_counts, [row.blob.id for row in page])
        waiting = iter([row for row in page if not known.get(row.blob.id)])
        self._unlisted -= {str(row.blob.id) for row in page}
        placed: list[tuple[_Row, BlobRecord]] = []
        commit_at = time.monotonic() + _COMMIT_SECONDS

        async def commit_rows() -> None:
            batch, placed[:] = placed[:], []
            await asyncio.to_thread(self._commit_rows, batch, columns)

        async def restore_blobs() -> None:
            for row in waiting:
                segments = read_blob(self._target, row.blob)
                # The orphan scan may be removing the files of a restore that was killed long ago.
                blob = replace(row.blob, coded_as=new_blob_id()) if row.blob.id in known else row.blob
                try:
                    written = await write_content(stores.transport, blob, segments, self._settings)
                except DamagedFile as damage:
                    self._losses.blob_ids.append(str(blob.id))
                    # An unreadable blob is still tried, because a later backup may have copied it.
                    if str(blob.id) in self._unreadable:
                        self._losses.unreadable.append(str(blob.id))
                    else:
                        self._losses.damaged.append(str(damage))
                    if len(self._losses.damaged) > _MAX_DAMAGED:
                        raise
                    self._lost.append((row, await without_shards(stores.transport, blob, self._settings)))
                    continue
                placed.append((row, written))
                self._progress.blobs += 1
                self._progress.bytes += row.blob.size
                if time.monotonic() > commit_at:
                    await commit_rows()

        async with asyncio.TaskGroup() as group:
            for _ in range(_CONCURRENT_BLOBS):
                group.create_task(restore_blobs())
        await commit_rows()

    def _reference_counts(self, blob_ids: Sequence[UUID]) -> dict[UUID, int]:
        """Return the reference count of each blob that has a row.

        A count of 0 means that the id is unusable because its files are being removed.
        """
        with open_connection(self._urls[REGIONAL_ALIAS]) as connection:
            found = connection.execute("SELECT id, refs FROM blob WHERE id = ANY (%s)", [list(blob_ids)])
            return dict(found.fetchall())

    def _commit_rows(self, placed: Sequence[tuple[_Row, BlobRecord]], columns: Sequence[str]) -> None:
        with open_connection(self._urls[REGIONAL_ALIAS]) as connection:
            _insert(connection, placed, columns)
            commit_under_lease(connection, self._lease)


def _insert(connection: Connection, placed: Sequence[tuple[_Row, BlobRecord]], columns: Sequence[str]) -> None:
    """Insert the rows of blobs. One whose files have a new name replaces the row with which a scan barred its ID."""
    renamed = [blob.id for _, blob in placed if blob.coded_as is not None]
    connection.execute("DELETE FROM blob WHERE id = ANY (%s) AND refs = 0", [renamed])
    try:
        load(connection, BLOB, columns, (_row_with_placement(row, blob, columns) for row, blob in placed))
    except UniqueViolation as error:
        raise BackupFailed(
            "The orphan scan is removing files that the restore has written. Run the command again: it continues."
        ) from error


def _row_with_placement(row: _Row, blob: BlobRecord, columns: Sequence[str]) -> bytes:
    """Return a blob's row in COPY format, updated with the new placement of its shards."""
    new = {
        "k": b"%d" % blob.profile.k,
        "m": b"%d" % blob.profile.m,
        "stores": b"{%s}" % b",".join(b"%d" % number for number in blob.stores),
        "coded_as": _NULL if blob.coded_as is None else str(blob.coded_as).encode(),
        # The copies on tiers belong to the original cluster, which may still be running.
        "tier_copy_id": _NULL,
        "tier_id": _NULL,
    }
    return b"\t".join(new.get(name, value) for name, value in zip(columns, row.values, strict=True)) + b"\n"
