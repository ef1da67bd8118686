"""Rebuilds the databases from a metadata snapshot and from the lists of shard files that the nodes have reported."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any, Final

from django.db import transaction
from psycopg.types.json import Jsonb

from anvil_durability.backup import global_comparison
from anvil_durability.backup.restore import lacks_pgvector, make_missing_bucket_states
from anvil_durability.backup.rows.data_migrations import replay_data_migrations
from anvil_durability.backup.rows.saved_tables import SavedTables
from anvil_durability.backup.rows.snapshot import open_connection
from anvil_durability.backup.targets.base import BackupFailed
from anvil_durability.databases.configured_urls import urls_by_alias
from anvil_durability.databases.db_router import GLOBAL_ALIAS, REGIONAL_ALIAS
from anvil_durability.databases.long_transactions import disable_timeouts
from anvil_durability.databases.migrate import migrate
from anvil_durability.databases.old_nodes import refuse_old_nodes
from anvil_durability.options import DurabilityOptions
from anvil_durability.snapshots.catalog import SnapshotCatalog
from anvil_durability.snapshots.descriptor import SnapshotDescriptor
from anvil_durability.snapshots.reader import ShardFiles, SnapshotSource
from anvil_durability.snapshots.recovery import loader, staging
from anvil_durability.snapshots.recovery.blobs import BlobCounts, LostObject, adopt_shards, lost_objects
from anvil_durability.snapshots.recovery.preconditions import AUDIT_ACTION, lock_empty_global, lock_unused_regional
from anvil_durability.snapshots.recovery.selection import SnapshotSelection, read_descriptors
from control.models import Bucket, Node, Store
from control.services import audit
from control.services.origin import AuditOrigin
from control.services.topology import nodes
from dataplane.crypto.envelope import Envelope
from dataplane.crypto.keys import KeyRing
from dataplane.metadata.database.tables import OBJECT_VERSION

LostObjectsCallback = Callable[[Sequence[dict[str, Any]]], None]
"""Receives each page of the objects that cannot be read."""

_AUDIT: Final = """
    INSERT INTO control_auditentry (actor, action, target, tenant, reason, request_id, after)
    VALUES (%s, %s, %s, '', %s, %s, %s)
    """


@dataclass(frozen=True, slots=True)
class RecoveryResult:
    snapshot: str
    instant: datetime
    skipped_snapshots: int
    versions: int
    unreadable: int
    blobs: BlobCounts
    missing_stores: list[int]
    lacks_pgvector: bool
    mismatches: Sequence[str] = ()
    """Messages about the buckets and keys that only one of the two databases knows."""

    @property
    def is_complete(self) -> bool:
        """Whether nothing is known to be lost, and all content of the snapshot was checked."""
        return not (
            self.skipped_snapshots or self.unreadable or self.blobs.later or self.blobs.remote or self.mismatches
        )


class SnapshotRestore:
    def __init__(
        self,
        options: DurabilityOptions,
        files: ShardFiles,
        choice: SnapshotSelection,
        reported: Sequence[staging.ReportedNode],
        *,
        region: str,
        origin: AuditOrigin,
    ) -> None:
        self._region = region
        self._urls = urls_by_alias(options)
        self._ring = KeyRing(*options.secret_keys)
        self._files = files
        self._choice = choice
        self._contents = choice.contents
        self._instant = datetime.fromisoformat(choice.contents.manifest.instant)
        self._tables = SavedTables(SnapshotSource(files, self._contents), self._contents.manifest, Envelope(self._ring))
        self._reported = reported
        self._origin = origin

    def run(
        self, token: str, show_lost: LostObjectsCallback, *, with_global: bool, region_only: bool
    ) -> RecoveryResult:
        """Restore the databases. `token` identifies the recovery, so that a later run recognizes this one's work."""
        if region_only:
            refuse_old_nodes(self._urls[GLOBAL_ALIAS])
        migrate(self._urls)
        if region_only:
            advice = "Recover into two new empty databases, without --region-only."
            global_comparison.require_same_ids(self._tables, self._region, advice)
        if with_global:
            self._load_global(token)
        self._register_later_stores()
        outcome = self._load_regional(show_lost)
        make_missing_bucket_states(self._region)
        replay_data_migrations(self._contents.manifest, [REGIONAL_ALIAS] if region_only else self._urls)
        outcome = replace(outcome, mismatches=self._compare_databases(region_only=region_only))
        if not with_global:
            with transaction.atomic():
                audit.record(self._origin, AUDIT_ACTION, outcome.snapshot, after={"region": self._region})
        with open_connection(self._urls[REGIONAL_ALIAS]) as regional:
            staging.drop(regional)
            regional.commit()
        return outcome

    def _compare_databases(self, *, region_only: bool) -> list[str]:
        if lines := global_comparison.describe_unclaimed_buckets(self._region):
            lines.append("Their data is recovered. Start the nodes, and run `anvil admin buckets reclaim NAME`.")
        if region_only:
            lines += global_comparison.describe_later_buckets(self._tables, self._region)
            lines += global_comparison.describe_missing_keys(self._tables, self._region, "recover this region")
            lines += global_comparison.describe_outdated_policies(self._region)
        return lines

    def _load_global(self, token: str) -> None:
        origin, name = self._origin, self._contents.layout.name
        details = Jsonb({"region": self._region, "global_loaded_by": token})
        with open_connection(self._urls[GLOBAL_ALIAS]) as control:
            disable_timeouts(control)
            lock_empty_global(control)
            loader.load_global_tables(control, self._files, self._contents, Envelope(self._ring))
            control.execute(_AUDIT, [origin.actor, AUDIT_ACTION, name, origin.reason, origin.request_id, details])
            control.commit()

    def _register_later_stores(self) -> None:
        """Register the stores that were added after the snapshot, because shards may have been moved to them."""
        known = {store.id for store in nodes.stores_of(self._region)}
        for reported in self._reported:
            for store_id in sorted(set(reported.store_ids) - known):
                with transaction.atomic():
                    node = Node.objects.filter(node_id=reported.node_id).first() or nodes.register_node(
                        reported.node_id, region=self._region, origin=self._origin, hostname=reported.hostname
                    )
                    nodes.register_store(store_id, node=node, origin=self._origin)
                    # Files from before a store's registration would count as another deployment's.
                    Store.objects.filter(store_id=store_id).update(created_at=self._instant)

    def _load_regional(self, show_lost: LostObjectsCallback) -> RecoveryResult:
        stores = nodes.stores_of(self._region)
        reported = {store_id for node in self._reported for store_id in node.store_ids}
        with open_connection(self._urls[REGIONAL_ALIAS]) as regional:
            disable_timeouts(regional)
            lock_unused_regional(regional)
            loader.load_regional_tables(regional, self._files, self._contents, Envelope(self._ring))
            counts = adopt_shards(regional, stores, reported, self._instant.timestamp())
            loader.hold_unknown_shards(regional, (store.number for store in stores))
            loader.save_catalog(regional, self._catalog())
            unreadable = 0
            for page in lost_objects(regional):
                show_lost(_lost_object_rows(page))
                unreadable += len(page)
            regional.commit()
        [versions] = [table["rows"] for table in self._contents.manifest.tables if table["table"] == OBJECT_VERSION]
        expected = {store.store_id for store in self._contents.stores} - reported
        missing = [store.number for store in stores if store.id in expected]
        name = self._contents.layout.name
        no_pgvector = lacks_pgvector(self._urls[REGIONAL_ALIAS], self._contents.manifest)
        skipped = len(self._choice.skipped)
        return RecoveryResult(name, self._instant, skipped, versions, unreadable, counts, missing, no_pgvector)

    def _catalog(self) -> SnapshotCatalog:
        """Build the new database's snapshot catalog from the restored snapshot and its predecessors.

        Newer snapshots are not listed, which protects them from deletion.
        """
        chosen, kept = self._choice.descriptor, []
        for prefix, descriptor in sorted(read_descriptors(self._files).items(), key=lambda item: item[0]):
            if (
                isinstance(descriptor, SnapshotDescriptor)
                and descriptor.lineage == chosen.lineage
                and prefix <= chosen.prefix
            ):
                with contextlib.suppress(BackupFailed):  # It was encrypted under a key that has been retired.
                    kept.append(descriptor.open(self._ring).layout)
        # Marking the catalog as damaged triggers a new snapshot as soon as a node runs.
        return SnapshotCatalog(chosen.lineage, kept, damaged=True)


def _lost_object_rows(page: Sequence[LostObject]) -> list[dict[str, Any]]:
    names = dict(Bucket.objects.filter(pk__in={lost.bucket_id for lost in page}).values_list("pk", "name"))
    return [lost.as_row(names) for lost in page]
