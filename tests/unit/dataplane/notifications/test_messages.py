"""What receivers are told, field by field, and how they know that it is true."""

from __future__ import annotations

import hashlib
import hmac
from datetime import UTC, datetime

import pytest

from dataplane.contracts.buckets import BucketRecord
from dataplane.metadata.tasks.kinds import JournalEvent, JournalKind
from dataplane.notifications.messages import EVENT_NAMES, event_record, signature
from dataplane.notifications.subscriptions import SUPPORTED_EVENTS, NotificationDestination

MOMENT = datetime(2026, 1, 2, 3, 4, 5, 6789, tzinfo=UTC)
BUCKET = BucketRecord(7, "photos", 3, "acme", "eu-west-1", MOMENT)


def event(kind: JournalKind, version_id: str = "") -> JournalEvent:
    return JournalEvent(0x1F, MOMENT, BUCKET.id, kind, "a b/ü+", version_id, 9, "etag")


def test_a_record_is_as_s3_writes_it() -> None:
    assert event_record(event(JournalKind.PUT), BUCKET, "mine") == {
        "eventVersion": "2.5",
        "eventSource": "aws:s3",
        "awsRegion": "eu-west-1",
        "eventTime": "2026-01-02T03:04:05.006Z",
        "eventName": "ObjectCreated:Put",
        "userIdentity": {"principalId": ""},
        "requestParameters": {"sourceIPAddress": "0.0.0.0"},
        "responseElements": {"x-amz-request-id": "", "x-amz-id-2": ""},
        "s3": {
            "s3SchemaVersion": "1.0",
            "configurationId": "mine",
            "bucket": {"name": "photos", "ownerIdentity": {"principalId": "acme"}, "arn": "arn:aws:s3:::photos"},
            "object": {"key": "a+b/%C3%BC%2B", "size": 9, "eTag": "etag", "sequencer": "000000000000001F"},
        },
    }


def test_all_events_have_one_version() -> None:
    assert {event_record(event(kind), BUCKET, "")["eventVersion"] for kind in EVENT_NAMES} == {"2.5"}


@pytest.mark.parametrize("kind", [JournalKind.DELETE, JournalKind.EXPIRED])
def test_what_is_gone_has_no_size(kind: JournalKind) -> None:
    assert set(event_record(event(kind, "v1"), BUCKET, "")["s3"]["object"]) == {"key", "versionId", "sequencer"}


def test_every_event_of_the_journal_can_be_asked_for() -> None:
    assert set(EVENT_NAMES.values()) <= SUPPORTED_EVENTS
    assert set(JournalKind) - set(EVENT_NAMES) == {JournalKind.LOCK, JournalKind.TIER_ASSIGNED}


def test_only_the_bucket_tenants_own_webhook_is_meant() -> None:
    assert NotificationDestination("arn:aws:lambda:eu-west-1:acme:function:hook").among({"hook": 5}, BUCKET) == 5
    assert NotificationDestination("arn:aws:sns:eu-west-1:other:hook").among({"hook": 5}, BUCKET) is None


def test_a_webhook_as_minio_names_it() -> None:
    assert NotificationDestination("arn:minio:sqs::hook:webhook").among({"hook": 5, "webhook": 6}, BUCKET) == 5
    assert NotificationDestination("arn:minio:sqs:us-east-1:hook:webhook").among({"hook": 5}, BUCKET) == 5
    assert NotificationDestination("arn:minio:sqs::acme:webhook").among({"hook": 5}, BUCKET) is None


def test_the_signature_is_of_time_and_body() -> None:
    digest = hmac.new(b"secret", b'1700000000.{"a":1}', hashlib.sha256).hexdigest()
    assert signature("secret", b'{"a":1}', 1_700_000_000) == f"t=1700000000,sha256={digest}"
