"""Restores a single bucket into a live cluster, with all versions of each key that is currently absent.

The backup's rows are first loaded into temporary tables. Each batch of keys then becomes visible in one transaction, so
an interrupted restore can be resumed by running the same command again.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Final
from uuid import UUID

import psycopg
from django.db import transaction

from anvil_durability.backup.bucket import blob_rows, objects, packs
from anvil_durability.backup.bucket.access_entries import access_entry_notices
from anvil_durability.backup.bucket.blob_rows import BLOBS
from anvil_durability.backup.bucket.content_repair import LIST_CONTENT, NO_ROW, ContentRepair, report_empty_copies
from anvil_durability.backup.bucket.grantees import (
    APP,
    ROLE,
    changed_names,
    remove_former_tenants,
    without_former_holders,
)
from anvil_durability.backup.bucket.objects import PARTS, PREPARE_TABLES, VERSIONS, BucketRestoreReport
from anvil_durability.backup.bucket.rows import (
    BUCKET,
    DOCUMENT,
    TENANT,
    BucketRestoreRequest,
    SavedBucket,
    resolve_destination,
)
from anvil_durability.backup.bucket.rules import BucketRules
from anvil_durability.backup.cluster_stores import ClusterStores, RestoreDestination
from anvil_durability.backup.content.blob_files import read_blob
from anvil_durability.backup.content.lost_blobs import report_losses, without_shards
from anvil_durability.backup.deployment import DeploymentIdentity
from anvil_durability.backup.manifest import Manifest
from anvil_durability.backup.progress import BackupProgress
from anvil_durability.backup.restore import require_compatible, require_intact
from anvil_durability.backup.rows.saved_tables import SavedTables
from anvil_durability.backup.rows.snapshot import Connection, open_connection
from anvil_durability.backup.rows.tables import load
from anvil_durability.backup.targets.base import BackupFailed, BackupTarget, DamagedFile
from anvil_durability.databases.configured_urls import urls_by_alias
from anvil_durability.databases.db_router import REGIONAL_ALIAS
from anvil_durability.databases.in_thread import in_thread, in_thread_to_end
from anvil_durability.databases.long_transactions import disable_timeouts
from control.directory.lookups import load_bucket
from control.services import audit
from control.services.repair.repair import retry_now
from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.storage import BlobRecord
from dataplane.crypto.envelope import Envelope
from dataplane.crypto.keys import KeyRing
from dataplane.errors import StorageQuotaExceeded
from dataplane.jobs.packing.pack_writer import store_pack
from dataplane.jobs.verify.verdicts import VerifyDepth
from dataplane.metadata.database.tables import (
    BLOB,
    BUCKET_STATE,
    ICEBERG_TABLE,
    OBJECT_VERSION,
    PERSONALDB_GROUP,
    TEXT_INDEX,
    VERSION_PART,
)
from dataplane.metadata.journal.usage_rows import UsageRows
from dataplane.metadata.models import IcebergTableRow, PersonalDbGroupRow, TextIndexRow
from dataplane.metadata.packs.moves import PackMoves
from dataplane.shards.blob_ids import new_blob_id
from dataplane.shards.maintenance.coded_content import write_content
from dataplane.tasks.lease_state import HeldLease
from dataplane.usage.quotas import QuotaEnforcer

_ATTEMPTS: Final = 5
_REQUIRED_TABLES: Final = (
    BUCKET,
    DOCUMENT,
    TENANT,
    APP,
    ROLE,
    BUCKET_STATE,
    OBJECT_VERSION,
    VERSION_PART,
    BLOB,
    PERSONALDB_GROUP,
    TEXT_INDEX,
    ICEBERG_TABLE,
)


class BucketRestore:
    def __init__(
        self,
        destination: RestoreDestination,
        target: BackupTarget,
        manifest: Manifest,
        progress: BackupProgress,
        *,
        report: BucketRestoreReport,
    ) -> None:
        self._options = destination.options
        self._open_stores = destination.open_stores
        self._share_of = destination.share_of
        self._target = target
        self._manifest = manifest
        self._envelope = Envelope(KeyRing(*self._options.secret_keys))
        self._tables = SavedTables(target, manifest, self._envelope)
        self._progress = progress
        self._report = report
        self._settings = destination.write_settings

    async def run(self, request: BucketRestoreRequest, lease: HeldLease) -> None:
        """Restore the keys that the destination lacks. May raise `BackupFailed`, `ShardFailure` or `DomainError`."""
        with open_connection(urls_by_alias(self._options)[REGIONAL_ALIAS]) as connection:
            await in_thread_to_end(_require_session, connection)
            saved, bucket, read_rules = await in_thread(self._prepare, request)
            await in_thread_to_end(partial(self._load, connection, saved.id, bucket.id, repair=request.repair))
            await in_thread_to_end((await in_thread(read_rules)).apply_to_all, connection, self._report)
            changed = await in_thread(changed_names, self._tables, saved)
            await in_thread_to_end(remove_former_tenants, connection, changed, self._report)
            async with self._open_stores() as stores:
                quotas = QuotaEnforcer(UsageRows(stores.pool), self._share_of)
                _, versions, size = await in_thread_to_end(objects.totals, connection)
                try:
                    async with quotas.reserve_quota(bucket, objects=versions, size=size) as reservation:
                        reservation.release()
                    await in_thread(self._record, request, bucket, versions)
                    await self._add_missing_rows(connection, stores)
                    write = partial(self._write, stores=stores)
                    repair = ContentRepair(
                        stores, self._target, self._envelope, self._settings, write, lease, self._report
                    )
                    if request.repair:
                        await self._repair(connection, bucket.id, repair)
                    await self._restore_keys(connection, bucket, read_rules, repair, quotas)
                except StorageQuotaExceeded as error:
                    raise BackupFailed(f"{error} Raise the quota and run the command again.") from error
        await in_thread(self._report_other_rows, saved, bucket)

    def _prepare(self, request: BucketRestoreRequest) -> tuple[SavedBucket, BucketRecord, Callable[[], BucketRules]]:
        require_compatible(self._options, self._manifest)
        needed = [table for table in self._manifest.tables if table["table"] in _REQUIRED_TABLES]
        require_intact(self._target, self._manifest, needed)
        is_own_backup = DeploymentIdentity.of(self._options).is_creator_of(self._target, self._manifest.id)
        saved = SavedBucket.read(self._tables, request.bucket, self._manifest.region, is_from_here=is_own_backup)
        was_deleted = request.into is None and load_bucket(request.bucket) is None
        if was_deleted:
            saved = without_former_holders(saved, changed_names(self._tables, saved), self._report.notify)
        bucket = resolve_destination(self._options, saved, request, self._report.notify)
        if was_deleted:
            self._report.is_recreated = True
            for notice in access_entry_notices(self._tables, saved.row):
                self._report.notify(notice)
        record = load_bucket(bucket.name)
        if record is None or record.id != bucket.pk:
            raise BackupFailed("the bucket was deleted while it was restored")
        return saved, record, partial(BucketRules, saved, bucket, ignore_new_defaults=request.ignore_new_defaults)

    def _load(self, connection: Connection, old_id: int, bucket_id: int, *, repair: bool) -> None:
        disable_timeouts(connection)
        for name, table, text in (
            (VERSIONS, OBJECT_VERSION, self._tables.lines(OBJECT_VERSION, bucket_id=str(old_id))),
            (PARTS, VERSION_PART, self._tables.lines(VERSION_PART)),
            (BLOBS, BLOB, self._tables.lines(BLOB)),
        ):
            connection.execute(f"CREATE TEMPORARY TABLE {name} (LIKE {table} INCLUDING DEFAULTS)")
            load(connection, name, self._tables.columns(table), (line + b"\n" for line in text))
        connection.execute(f"ANALYZE {VERSIONS}")
        for change in LIST_CONTENT if repair else ():
            connection.execute(change, {"bucket_id": bucket_id})
        objects.skip_existing_keys(connection, bucket_id, self._report)
        for change in PREPARE_TABLES:
            connection.execute(change, {"bucket_id": bucket_id})
        connection.commit()
        objects.exclude_without_server_key(connection, list(self._options.secret_keys[1]), self._report)
        objects.exclude_without_blob_row(connection, self._report)

    async def _repair(self, connection: Connection, bucket_id: int, repair: ContentRepair) -> None:
        """Repair the bucket, and bring the cluster's status up to date."""
        lost = await repair.repair_listed(connection)
        await in_thread_to_end(report_empty_copies, connection, bucket_id, self._report)
        await report_losses(repair.stores.pool, urls_by_alias(self._options)[REGIONAL_ALIAS], lost, VerifyDepth.READ)
        if self._report.repaired:
            await in_thread(retry_now)  # Failed repairs count as losses until they have run again.

    async def _add_missing_rows(self, connection: Connection, stores: ClusterStores) -> None:
        """Give referenced blobs the rows that they lack, so that they can be repaired and are counted correctly."""
        for saved, refs in await in_thread_to_end(blob_rows.blobs_without_row, connection):
            blob = await without_shards(stores.transport, saved, self._settings)
            await in_thread_to_end(blob_rows.add_lost_blob, connection, blob, refs)

    def _record(self, request: BucketRestoreRequest, bucket: BucketRecord, versions: int) -> None:
        """Write the audit entry before the first object, so that an interrupted restore has one too."""
        details = {
            "backup": self._manifest.id,
            "place": str(self._target),
            "bucket": request.bucket,
            "versions": versions,
            "allow_recreated_tenant": request.allow_recreated_tenant,
            "ignore_new_defaults": request.ignore_new_defaults,
        }
        with transaction.atomic():
            audit.record(request.origin, "backup.restore_bucket", bucket.name, tenant=bucket.tenant_name, after=details)

    async def _restore_keys(
        self,
        connection: Connection,
        bucket: BucketRecord,
        read_rules: Callable[[], BucketRules],
        repair: ContentRepair,
        quotas: QuotaEnforcer,
    ) -> None:
        after = ""
        while keys := await in_thread_to_end(objects.next_keys, connection, after):
            rules = await in_thread(read_rules)  # Public ACLs may have been blocked since the last batch.
            await in_thread_to_end(rules.apply_to_keys, connection, keys, self._report)
            _, versions, size = await in_thread_to_end(objects.totals, connection, keys)
            async with quotas.reserve_quota(bucket, objects=versions, size=size):
                await self._put(connection, keys, bucket.id, repair)
            self._report.keys += (await in_thread_to_end(objects.totals, connection, keys))[0]
            after = keys[-1]

    async def _put(self, connection: Connection, keys: Sequence[str], bucket_id: int, repair: ContentRepair) -> None:
        holds: list[int] = []
        readable: set[UUID] = set()
        try:
            for _ in range(_ATTEMPTS):
                await self._provide_blobs(connection, keys, repair, holds, readable)
                # Packs come last, because one that stays unused for minutes is released.
                await self._copy_packs(connection, keys, bucket_id, repair.stores)
                needed, _ = await in_thread_to_end(objects.blobs_of, connection, keys)
                if needed.keys() <= readable and await in_thread_to_end(
                    partial(
                        objects.commit,
                        connection,
                        keys,
                        bucket_id,
                        needed,
                        holds,
                        lease=repair.lease,
                        report=self._report,
                    )
                ):
                    return
            raise BackupFailed(f"the content of {keys[0]!r} is deleted again and again while it is restored")
        except BaseException:
            with suppress(psycopg.Error):  # The holds also expire.
                await in_thread_to_end(_release_holds, connection, holds)
            raise

    async def _provide_blobs(
        self, connection: Connection, keys: Sequence[str], repair: ContentRepair, holds: list[int], readable: set[UUID]
    ) -> None:
        """Write the blobs that the cluster lacks, and read those that it still has, because they may be damaged."""
        needed, missing = await in_thread_to_end(objects.blobs_of, connection, keys)
        problems: dict[UUID, str] = {}
        for blob in missing:
            readable.discard(blob.id)
            try:
                written = await self._write(blob, repair.stores)
            except DamagedFile as damage:
                problems[blob.id] = str(damage)
                continue
            if (hold_id := await in_thread_to_end(blob_rows.add_held_blob, connection, written)) is not None:
                holds.append(hold_id)
                readable.add(blob.id)
        for blob_id in needed.keys() - readable - {blob.id for blob in missing}:
            if (problem := await repair.repair_blob(blob_id)) is None:
                readable.add(blob_id)
            elif problem is not NO_ROW:  # Otherwise it was deleted just now, and the next attempt writes it.
                problems[blob_id] = problem.reason
        for blob_id, reason in problems.items():
            await in_thread_to_end(objects.exclude_blob, connection, keys, blob_id, reason, self._report)

    async def _copy_packs(
        self, connection: Connection, keys: Sequence[str], bucket_id: int, stores: ClusterStores
    ) -> None:
        for saved, storage_class in await in_thread_to_end(packs.missing_packs, connection, keys):
            blob = replace(saved, id=new_blob_id(), coded_as=None)
            try:
                blob = await write_content(stores.transport, blob, read_blob(self._target, saved), self._settings)
            except DamagedFile as damage:
                arguments = (connection, self._target, saved.id, str(damage), self._report)
                if not (content := await in_thread_to_end(packs.intact_bodies, *arguments)):
                    continue
                blob = await store_pack(
                    stores.transport, [content], self._settings, storage_class, saved.wanted_profile
                )
            await PackMoves(stores.pool).add_pack(blob, bucket_id, storage_class, blob.size)
            await in_thread_to_end(packs.record_copy, connection, saved.id, blob.id)
            self._progress.blobs += 1
            self._progress.bytes += blob.size

    async def _write(self, blob: BlobRecord, stores: ClusterStores) -> BlobRecord:
        """Write a blob's shards under a new id, because its old shards may be in the process of being deleted."""
        blob = replace(blob, coded_as=new_blob_id())
        written = await write_content(stores.transport, blob, read_blob(self._target, blob), self._settings)
        self._progress.blobs += 1
        self._progress.bytes += blob.size
        return written

    def _report_other_rows(self, saved: SavedBucket, bucket: BucketRecord) -> None:
        """Report the PersonalDB groups, tables and text index that the bucket had in the backup and now lacks."""
        groups = PersonalDbGroupRow.objects.filter(bucket_id=bucket.id)
        for group in self._tables.rows(PERSONALDB_GROUP, bucket_id=str(saved.id)):
            if not groups.filter(name=group["name"]).exists():
                self._report.omit(f"The PersonalDB group {group['name']!r}", "only a full restore brings groups back")
        tables = IcebergTableRow.objects.filter(bucket_id=bucket.id)
        for table in self._tables.rows(ICEBERG_TABLE, bucket_id=str(saved.id)) if ICEBERG_TABLE in self._tables else ():
            if not tables.filter(prefix=table["prefix"]).exists():
                advice = f"register its file s3://{saved.row['name']}/{table['metadata_key']} with the catalog"
                self._report.omit(f"The Iceberg table '{table['namespace']}.{table['name']}'", advice)
        had_index = bool(list(self._tables.lines(TEXT_INDEX, bucket_id=str(saved.id))))
        if had_index and not TextIndexRow.objects.filter(bucket_id=bucket.id).exists():
            self._report.notify("The bucket had a text index. Create it again with `anvil index create`.")


def _release_holds(connection: Connection, hold_ids: Sequence[int]) -> None:
    connection.rollback()
    blob_rows.release_holds(connection, hold_ids)
    connection.commit()


def _require_session(connection: Connection) -> None:
    if connection.execute("SELECT pg_backend_pid()").fetchone() != (connection.info.backend_pid,):
        raise BackupFailed(
            "temporary tables need a session, and REGIONAL_DATABASE_URL leads to a connection pooler: name "
            "PostgreSQL itself in it for this command"
        )
    connection.execute("SET statement_timeout = 0")  # Several statements read all versions of the bucket.
    connection.commit()
