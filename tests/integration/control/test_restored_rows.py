"""Rows from the backup of an older version get the data migrations that they have missed."""

from __future__ import annotations

import json
from uuid import uuid4

import pytest
from django.db import connections

from anvil_durability.backup.manifest import Manifest
from anvil_durability.backup.rows.data_migrations import replay_data_migrations
from anvil_durability.backup.rows.tables import DATABASES
from anvil_durability.databases.db_router import GLOBAL_ALIAS, REGIONAL_ALIAS
from anvil_durability.databases.migration_state import expected_migrations
from control.models import Bucket, BucketDocument, Region, Tenant
from dataplane.metadata.models import BlobRow


def manifest_without(missed: str) -> Manifest:
    applied = {
        database: [f"{app}.{name}" for app, name in expected_migrations(alias) if name != missed]
        for database, alias in DATABASES.items()
    }
    return Manifest("20260101T000000Z", "", "", "", {}, applied, {}, [], {})


def test_an_old_logging_configuration_gets_the_id_of_its_target(region: Region, tenant: Tenant) -> None:
    target = Bucket.objects.create(name="logs", tenant=Tenant.objects.create(name="other"), region=region)
    source = Bucket.objects.create(name="photos", tenant=tenant, region=region)
    BucketDocument.objects.create(bucket=source, kind="logging", text=json.dumps({"target_bucket": "logs"}))
    recorded, old = source.documents.filter(kind="logging-target"), manifest_without("0022_logging_targets")

    replay_data_migrations(manifest_without(""), [GLOBAL_ALIAS])
    replay_data_migrations(old, [REGIONAL_ALIAS])
    assert not recorded.exists()
    for _ in range(2):
        replay_data_migrations(old, [GLOBAL_ALIAS])
    assert [document.name for document in recorded.all()] == [str(target.pk)]


@pytest.mark.django_db(databases=[GLOBAL_ALIAS, REGIONAL_ALIAS])
def test_a_backup_with_blobs_may_predate_their_index() -> None:
    BlobRow.objects.create(id=uuid4(), size=1, segment_bytes=1, k=1, m=0, stores=[1])
    replay_data_migrations(manifest_without("0037_blob_by_store"), [REGIONAL_ALIAS])
    with connections[REGIONAL_ALIAS].cursor() as cursor:
        cursor.execute("SELECT indisvalid FROM pg_index WHERE indexrelid = 'blob_by_store'::regclass")
        assert cursor.fetchall() == [(True,)]
