"""Builds S3 event records, the test event and the signature that authenticates a notification.

If the origin of a change is unknown, the fields that describe the request contain placeholders for strict parsers.

Source: https://docs.aws.amazon.com/AmazonS3/latest/userguide/notification-content-structure.html
"""

from __future__ import annotations

import hashlib
import hmac
import json
from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Any, Final
from urllib.parse import quote_plus

from dataplane.contracts.buckets import BucketRecord
from dataplane.metadata.tasks.kinds import JournalEvent, JournalKind

SIGNATURE_HEADER: Final = "X-Anvil-Signature"

EVENT_NAMES: Final[Mapping[int, str]] = {
    JournalKind.PUT: "s3:ObjectCreated:Put",
    JournalKind.COPY: "s3:ObjectCreated:Copy",
    JournalKind.FORM: "s3:ObjectCreated:Post",
    JournalKind.COMPLETE_UPLOAD: "s3:ObjectCreated:CompleteMultipartUpload",
    JournalKind.DELETE: "s3:ObjectRemoved:Delete",
    JournalKind.DELETE_MARKER: "s3:ObjectRemoved:DeleteMarkerCreated",
    JournalKind.EXPIRED: "s3:LifecycleExpiration:Delete",
    JournalKind.EXPIRED_MARKER: "s3:LifecycleExpiration:DeleteMarkerCreated",
    JournalKind.STORAGE_CLASS: "s3:LifecycleTransition",
    JournalKind.TAGS: "s3:ObjectTagging:Put",
    JournalKind.NO_TAGS: "s3:ObjectTagging:Delete",
    JournalKind.ACL: "s3:ObjectAcl:Put",
    JournalKind.RESTORE_BEGUN: "s3:ObjectRestore:Post",
    JournalKind.RESTORED: "s3:ObjectRestore:Completed",
}
"""The S3 event name for each kind of journal event. Other kinds cause no notification."""

REMOVAL_PREFIXES: Final = ("s3:ObjectRemoved:", "s3:LifecycleExpiration:")
"""The name prefixes of events that remove an object."""
_VERSION: Final = "2.5"
"""The `eventVersion` of all records. 2.5 added `awsGeneratedTags`, which only buckets tagged by AWS have."""
UNKNOWN_ADDRESS: Final = "0.0.0.0"  # noqa: S104  nobody listens there
_SERVICE: Final = "s3.amazonaws.com"


def event_record(event: JournalEvent, bucket: BucketRecord, subscription_id: str) -> dict[str, Any]:
    """Return the `Records` entry for a journal event. For one key, a greater `sequencer` means a later event."""
    name = EVENT_NAMES[event.kind]
    object_fields: dict[str, Any] = {"key": quote_plus(event.key, safe="/")}
    if not name.startswith(REMOVAL_PREFIXES):
        object_fields |= {"size": event.size, "eTag": event.etag}
    if event.version_id:
        object_fields["versionId"] = event.version_id
    record = _record(name, bucket, event.created, subscription_id, object_fields | {"sequencer": sequencer(event)})
    if origin := event.details:
        record["userIdentity"]["principalId"] = origin["principal"]
        record["requestParameters"]["sourceIPAddress"] = origin.get("address") or UNKNOWN_ADDRESS
        record["responseElements"]["x-amz-request-id"] = origin.get("request_id", "")
    return record


def bucket_event_record(name: str, bucket: BucketRecord, moment: datetime) -> dict[str, Any]:
    """Return the `Records` entry for a bucket-level event. As in MinIO, its object key is empty."""
    return _record(name, bucket, moment, "", {"key": "", "sequencer": ""}) | {"eventName": name}


def _record(
    name: str, bucket: BucketRecord, moment: datetime, subscription_id: str, object_fields: dict[str, Any]
) -> dict[str, Any]:
    by_rule = name.startswith("s3:Lifecycle")
    return {
        "eventVersion": _VERSION,
        "eventSource": "aws:s3",
        "awsRegion": bucket.region,
        "eventTime": _time(moment),
        "eventName": name.removeprefix("s3:"),
        "userIdentity": {"principalId": _SERVICE if by_rule else ""},
        "requestParameters": {"sourceIPAddress": _SERVICE if by_rule else UNKNOWN_ADDRESS},
        "responseElements": {"x-amz-request-id": "", "x-amz-id-2": ""},
        "s3": {
            "s3SchemaVersion": "1.0",
            "configurationId": subscription_id,
            "bucket": {
                "name": bucket.name,
                "ownerIdentity": {"principalId": bucket.tenant_name},
                "arn": f"arn:aws:s3:::{bucket.name}",
            },
            "object": object_fields,
        },
    }


def sequencer(event: JournalEvent) -> str:
    """Return the event's S3 sequencer. For one key, the lexicographically greater value is the later event."""
    return f"{event.id:016X}"


def build_test_event(bucket_name: str, moment: datetime, request_id: str, host_id: str) -> dict[str, Any]:
    """Return the `s3:TestEvent` that a destination receives when a configuration that names it is stored."""
    return {
        "Service": "Amazon S3",
        "Event": "s3:TestEvent",
        "Time": _time(moment),
        "Bucket": bucket_name,
        "RequestId": request_id,
        "HostId": host_id,
    }


def message_body(message: Mapping[str, Any]) -> bytes:
    return json.dumps(message, separators=(",", ":")).encode()


def signature(secret: str, body: bytes, epoch_seconds: int) -> str:
    """Return the value of the signature header, with an HMAC-SHA256 of the timestamp, a dot and the body.

    The receiver should recompute it and reject old timestamps.
    """
    signed = b"%d.%b" % (epoch_seconds, body)
    return f"t={epoch_seconds},sha256={hmac.digest(secret.encode(), signed, hashlib.sha256).hex()}"


def _time(moment: datetime) -> str:
    return moment.astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%S.") + f"{moment.microsecond // 1000:03d}Z"
