"""Identifies the deployment that makes backups: one regional database together with its global database.

The id survives upgrades, dumps of the databases and `anvil recover`. It changes if either database is replaced by an
empty one, and when a node starts from a copy of its files. No backup contains it, so a restored cluster is never
mistaken for the original.

Metadata snapshots do contain it, because `anvil recover` runs on the original's drives.
"""

# ruff: noqa: S608 - the statements are built from constants

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Final
from uuid import UUID, uuid5

from django.db import connections

from anvil_durability.backup.manifest import read_deployment, read_manifest
from anvil_durability.backup.rows.saved_tables import SavedTables
from anvil_durability.backup.rows.snapshot import open_connection
from anvil_durability.backup.rows.tables import RESTORE_LEASE
from anvil_durability.backup.targets.base import BackupFailed, BackupTarget, DamagedFile
from anvil_durability.databases.configured_urls import urls_by_alias
from anvil_durability.databases.db_router import GLOBAL_ALIAS, REGIONAL_ALIAS
from anvil_durability.options import DurabilityOptions
from dataplane.crypto.envelope import Envelope
from dataplane.crypto.keys import KeyRing
from dataplane.metadata.database.tables import LEASE
from dataplane.metadata.models.region import DEPLOYMENT_LEASE

_AUDIT: Final = "control_auditentry"
_CREATE_ID: Final = f"""
    INSERT INTO {LEASE} (name, holder, token, expires, cursor)
    VALUES ('{DEPLOYMENT_LEASE}', '', 1, now(), jsonb_build_object('id', gen_random_uuid()))
    ON CONFLICT (name) DO NOTHING
    """
_READ_ID: Final = f"SELECT cursor ->> 'id' FROM {LEASE} WHERE name = '{DEPLOYMENT_LEASE}'"
_MARK_COPY: Final = f"""
    UPDATE {LEASE} SET cursor = cursor || jsonb_build_object('copy', gen_random_uuid())
    WHERE name = '{DEPLOYMENT_LEASE}'
    """
_READ_COPY_MARK: Final = f"SELECT cursor ->> 'copy' FROM {LEASE} WHERE name = '{DEPLOYMENT_LEASE}' AND cursor ? 'copy'"
_MAY_HAVE_MADE: Final = f"""
    SELECT (SELECT min(applied) FROM django_migrations) <= %s
        AND NOT EXISTS (SELECT FROM {LEASE} WHERE name = '{RESTORE_LEASE}' AND cursor ->> 'backup' IS NOT NULL)
    """


def regional_database_id(options: DurabilityOptions) -> UUID:
    """Return the random id of the regional database, which is created on first use."""
    with open_connection(urls_by_alias(options)[REGIONAL_ALIAS]) as regional:
        regional.autocommit = True
        while (row := regional.execute(_READ_ID).fetchone()) is None:
            regional.execute(_CREATE_ID)
    return UUID(row[0])


def mark_as_copy() -> None:
    """Give the deployment a new id, so that it is refused by the original's backup targets until it adopts them.

    The regional database keeps its id, by which the global database and the metadata snapshots know it.
    """
    with connections[REGIONAL_ALIAS].cursor() as cursor:
        cursor.execute(_MARK_COPY)


@dataclass(frozen=True, slots=True)
class DeploymentIdentity:
    id: str
    options: DurabilityOptions
    former_regions: Sequence[str] = ()

    @classmethod
    def of(cls, options: DurabilityOptions) -> DeploymentIdentity:
        """Identify the configured deployment.

        Raise `BackupFailed` if a database is unreachable or the region is not registered.
        """
        with open_connection(urls_by_alias(options)[GLOBAL_ALIAS]) as control:
            query = "SELECT created_at, former_names FROM control_region WHERE name = %s"
            row = control.execute(query, [options.region]).fetchone()
        if row is None:
            raise BackupFailed(f"The global database has no region {options.region!r}. Check REGION.")
        with open_connection(urls_by_alias(options)[REGIONAL_ALIAS]) as regional:
            label = regional.execute("SELECT name FROM region_label WHERE name <> %s", [options.region]).fetchone()
            [copy_mark] = regional.execute(_READ_COPY_MARK).fetchone() or [""]
        if label is not None:
            raise BackupFailed(
                f"The regional database belongs to the region {label[0]!r}, but REGION is {options.region!r}. Check "
                "REGION and REGIONAL_DATABASE_URL."
            )
        identifier = uuid5(regional_database_id(options), row[0].astimezone(UTC).isoformat() + copy_mark)
        return cls(str(identifier), options, row[1])

    @property
    def region(self) -> str:
        return self.options.region

    def has_region(self, name: str) -> bool:
        """Return whether the region has this name, or had it."""
        return name == self.region or name in self.former_regions

    def is_creator_of(self, target: BackupTarget, backup_id: str) -> bool:
        """Return whether this deployment is known to have made the backup, with or without an id."""
        try:
            creator = read_deployment(target, backup_id)
            return self.created_legacy_backup(target, backup_id) if creator is None else creator == self.id
        except DamagedFile:
            return False

    def created_legacy_backup(self, target: BackupTarget, backup_id: str) -> bool:
        """Return whether a backup without a deployment id is evidently from this deployment's past.

        The regional database must have existed then, and the backup's latest audit entry must be in our audit trail.
        A restored cluster shares that trail with its original, so it cannot tell and claims nothing.
        """
        manifest, urls = read_manifest(target, backup_id), urls_by_alias(self.options)
        key_ids = {table["key_id"] for table in manifest.tables}
        if not self.has_region(manifest.region) or not key_ids <= self.options.secret_keys[1].keys():
            return False
        with open_connection(urls[REGIONAL_ALIAS]) as regional:
            if regional.execute(_MAY_HAVE_MADE, [datetime.fromisoformat(manifest.instant)]).fetchone() != (True,):
                return False
        tables = SavedTables(target, manifest, Envelope(KeyRing(*self.options.secret_keys)))
        latest = max(tables.rows(_AUDIT), key=lambda entry: int(entry["id"] or 0), default=None)
        if latest is None:
            return False
        with open_connection(urls[GLOBAL_ALIAS]) as control:
            query = f"SELECT FROM {_AUDIT} WHERE id = %s::bigint AND created_at = %s::timestamptz"
            return control.execute(query, [latest["id"], latest["created_at"]]).fetchone() is not None
