"""Work that was scheduled while the clock was ahead is done soon after the clock's correction."""

from __future__ import annotations

import uuid
from datetime import UTC, datetime, timedelta
from typing import Any

import psycopg
import pytest

from anvil_durability.backup.rows.replace_rows import load_regional_with_tasks_held, release_tasks
from control.models import Bucket, BucketDocument, BucketPhase, Region, Tenant
from control.services.clock.correction import ClockCorrection
from dataplane.contracts.buckets import DocumentKind
from dataplane.lifecycle.rules import RuleFilter
from dataplane.metadata.models import BlobRow, LeaseRow, TaskRow, UserLeaseRow
from dataplane.notifications.document import read_subscriptions, write_subscriptions
from dataplane.notifications.subscriptions import NotificationDestination, Subscription
from dataplane.replication.rules import ReplicationConfig, ReplicationRule, read_replication, write_replication
from tests.support.postgres import Databases

pytestmark = pytest.mark.usefixtures("control_databases")

MINUTE, DAY, YEAR = timedelta(minutes=1), timedelta(days=1), timedelta(days=365)
ZERO = timedelta()


def correct(region: str = "us-east-1") -> None:
    ClockCorrection(region, "node", (3 * DAY).total_seconds()).run()


def minutes_until(moment: datetime) -> int:
    return round((moment - datetime.now(UTC)) / MINUTE)


def task(kind: str, created: timedelta, due: timedelta, **fields: Any) -> TaskRow:
    now = datetime.now(UTC)
    fields.setdefault("payload", {})
    return TaskRow.objects.create(kind=kind, created=now + created, due=now + due, **fields)


def deletion(created: timedelta, due: timedelta, *, size: int = 1, **fields: Any) -> TaskRow:
    blob = BlobRow.objects.create(id=uuid.uuid4(), size=size, segment_bytes=1, refs=0, k=1, m=0, stores=[])
    return task("DeleteObject", created, due, key=str(blob.id), payload={"blob_id": str(blob.id)}, **fields)


def test_only_the_tasks_that_wait_for_a_wrong_time_are_advanced() -> None:
    expected_minutes = {
        deletion(YEAR, YEAR): 0,
        deletion(-DAY, YEAR, priority=1): 0,
        deletion(-DAY, YEAR, priority=2): 0,
        deletion(-DAY, 2 * DAY, priority=2): 2880,  # It is within the recovery window.
        deletion(ZERO, DAY, size=0): 1440,  # It bars the ID of an orphan.
        deletion(YEAR, YEAR + DAY, size=0): 1440,
        task("NotifyWebhook", -DAY, YEAR, last_error="refused"): 0,
        task("NotifyWebhook", -DAY, 30 * MINUTE, last_error="refused"): 30,
        task("RepairBlob", -DAY, YEAR, holder="a node"): 2,
        task("PlaceBlob", ZERO, 7 * DAY, key="blob/end of its restore"): 10080,
    }
    held = task("DeleteObject", ZERO, ZERO, payload={"in_use": [1, (datetime.now(UTC) + YEAR).timestamp()]})
    correct()
    for row in (*expected_minutes, held):
        row.refresh_from_db()
    assert [minutes_until(row.due) for row in expected_minutes] == list(expected_minutes.values())
    assert max(minutes_until(row.created) for row in expected_minutes) == 0
    assert minutes_until(datetime.fromtimestamp(held.payload["in_use"][1], UTC)) == 0


def test_tasks_wait_for_the_end_of_a_restore(control_databases: Databases) -> None:
    queued = task("NotifyWebhook", -DAY, 30 * MINUTE)
    with psycopg.connect(control_databases.regional_url) as connection:
        load_regional_with_tasks_held(connection, "us-east-1", [])
        connection.commit()
        correct()
        queued.refresh_from_db()
        assert queued.due > datetime.now(UTC) + YEAR
        release_tasks(connection)
    queued.refresh_from_db()
    assert minutes_until(queued.due) == 30


def test_leases_end_when_their_holders_expect_it() -> None:
    now = datetime.now(UTC)
    LeaseRow.objects.create(name="backup", holder="gone", token=1, expires=now + YEAR)
    times = {"taken": (YEAR, YEAR + 5 * MINUTE), "renewed": (-DAY, YEAR), "since": (YEAR, 9 * MINUTE)}
    for name, (acquired, expires) in times.items():
        UserLeaseRow.objects.create(bucket_id=1, name=name, token=1, acquired=now + acquired, expires=now + expires)
    correct()
    assert minutes_until(LeaseRow.objects.get(name="backup").expires) == 2
    left = {lease.name: minutes_until(lease.expires) for lease in UserLeaseRow.objects.all()}
    assert left == {"taken": 5, "renewed": 60, "since": 9}


def test_rules_that_were_put_in_the_future_apply_to_new_objects(tenant: Tenant, region: Region) -> None:
    bucket = Bucket.objects.create(name="data", tenant=tenant, region=region, state=BucketPhase.READY)
    now = datetime.now(UTC)
    rule = ReplicationRule("all", True, RuleFilter(), "copies", now + YEAR)
    destination = NotificationDestination("arn:aws:sqs:us-east-1:000000000001:hook")
    subscription = Subscription("all", destination, ("s3:ObjectCreated:*",), now + YEAR)
    documents = BucketDocument.objects.filter(bucket=bucket)
    documents.create(
        bucket=bucket, kind=DocumentKind.REPLICATION, text=write_replication(ReplicationConfig((rule,), ""))
    )
    documents.create(bucket=bucket, kind=DocumentKind.NOTIFICATION, text=write_subscriptions([subscription]))

    correct(bucket.region.name)

    replication = read_replication(documents.get(kind=DocumentKind.REPLICATION).text)
    assert replication and replication.rules_for("key", now, {}) and not replication.rules_for("key", now - DAY, {})
    assert TaskRow.objects.filter(kind="ReplicateBucket", key=str(bucket.pk)).exists()
    [subscription] = read_subscriptions(documents.get(kind=DocumentKind.NOTIFICATION).text)
    assert subscription.wants("s3:ObjectCreated:Put", "key", now)
