"""The page of all search indexes: what they hold, what failed, and how long changes have waited."""

from __future__ import annotations

import re
from datetime import UTC, datetime, timedelta

import pytest
from django.test import Client

from control.models import Bucket, Region, Tenant
from dataplane.metadata.models import (
    IndexDocumentRow,
    JournalCursorRow,
    JournalRow,
    TextIndexRow,
    VectorBucketRow,
    VectorIndexRow,
)
from dataplane.search.postgres.changed_keys import NAME

pytestmark = pytest.mark.django_db(databases=["default", "regional"])

PAGE = "/admin/control/bucket/indexes/"


@pytest.fixture
def bucket(db: None) -> Bucket:
    region, _ = Region.objects.get_or_create(name="us-east-1")
    tenant = Tenant.objects.create(name="acme")
    return Bucket.objects.create(name="docs", tenant=tenant, region=region, state="ready")


def shown(client: Client) -> str:
    reply = client.get(PAGE)
    assert reply.status_code == 200
    return " ".join(re.sub(r"<[^>]+>", " ", reply.content.decode()).split())


def test_indexes_of_all_kinds(client: Client, viewer_client: Client, bucket: Bucket) -> None:
    assert "No bucket has a text index" in shown(client)
    now = datetime.now(UTC)
    index = TextIndexRow.objects.create(bucket_id=bucket.pk, definition={"prefix": "in/"}, generation=2, building=3)
    documents = ((2, "in/a", None), (2, "in/b", None), (2, "in/c", "it is encrypted"), (3, "in/a", None))
    for generation, key, failure in documents:
        IndexDocumentRow.objects.create(
            index_id=index.pk, generation=generation, key=key, written=now, words="'word':1", failure=failure
        )
    from control.admin.search_indexes import documents_built  # once Django knows all models

    assert documents_built(bucket) == "1"
    vectors = VectorBucketRow.objects.create(tenant_id=bucket.tenant_id, name="media")
    VectorIndexRow.objects.create(
        bucket=vectors, dimension=384, name="scenes", metric="cosine", mode="CLASSIC", hidden_keys=[]
    )
    for text in (shown(client), shown(viewer_client)):
        assert f"docs {bucket.tenant.name} in/* Rebuilding 2 documents 1 failed" in text
        assert f"scenes {bucket.tenant.name} media cosine 384 dimensions 0 vectors" in text
        assert "All changes are indexed" in text


def test_changes_that_wait_are_told(client: Client, bucket: Bucket) -> None:
    TextIndexRow.objects.create(bucket_id=bucket.pk, definition={}, generation=1)
    then = datetime.now(UTC) - timedelta(seconds=90)
    JournalCursorRow.objects.update_or_create(
        name=NAME, defaults={"position_xid": "1", "position_id": 0, "position_created": then}
    )
    event = {"size": 1, "bytes_delta": 1, "versions_delta": 1, "kind": 1, "key": "a", "version_id": "", "etag": ""}
    JournalRow.objects.create(id=1, created=then, bucket_id=bucket.pk, **event)
    assert re.search(r"Indexing is 9\d s", shown(client))
