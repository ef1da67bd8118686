"""Builds event messages in MinIO's format, as observed from its release of 2025-01-20."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final
from urllib.parse import quote_plus

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.objects import ObjectAttributes
from dataplane.metadata.tasks.kinds import JournalEvent, JournalKind
from dataplane.notifications.messages import EVENT_NAMES, REMOVAL_PREFIXES, UNKNOWN_ADDRESS, event_record

MINIO_EVENT_NAMES: Final[Mapping[int, str]] = {
    **EVENT_NAMES,
    JournalKind.EXPIRED: "s3:ObjectRemoved:Delete",
    JournalKind.EXPIRED_MARKER: "s3:ObjectRemoved:DeleteMarkerCreated",
    JournalKind.STORAGE_CLASS: "s3:ObjectTransition:Complete",
    JournalKind.TAGS: "s3:ObjectCreated:PutTagging",
    JournalKind.NO_TAGS: "s3:ObjectCreated:DeleteTagging",
}


def minio_message(event: JournalEvent, bucket: BucketRecord, attributes: ObjectAttributes | None) -> dict[str, Any]:
    """Return the message for one event. `attributes` is None if they are unknown."""
    name = MINIO_EVENT_NAMES[event.kind]
    origin = event.details or {}
    principal, address = origin.get("principal", ""), origin.get("address") or UNKNOWN_ADDRESS
    record: dict[str, Any] = event_record(event, bucket, "Config") | {
        "eventVersion": "2.0",
        "eventSource": "minio:s3",
        "eventName": name,
        "userIdentity": {"principalId": principal},
        "requestParameters": {"principalId": principal, "region": bucket.region, "sourceIPAddress": address},
        "source": {"host": address, "port": "", "userAgent": ""},
    }
    record["responseElements"] |= {"x-minio-deployment-id": "", "x-minio-origin-endpoint": ""}
    fields = record["s3"]["object"]
    fields["key"] = quote_plus(event.key)
    if not name.startswith(REMOVAL_PREFIXES):
        metadata = {} if attributes is None else _user_metadata(attributes)
        fields |= {"contentType": metadata.get("content-type", ""), "userMetadata": metadata}
        if not event.size:
            del fields["size"]
    return {"EventName": name, "Key": f"{bucket.name}/{event.key}", "Records": [record]}


def _user_metadata(attributes: ObjectAttributes) -> dict[str, str]:
    headers = {
        "content-type": attributes.headers.content_type or "binary/octet-stream",
        "cache-control": attributes.headers.cache_control,
        "content-disposition": attributes.headers.content_disposition,
        "content-encoding": attributes.headers.content_encoding,
        "content-language": attributes.headers.content_language,
        "x-amz-storage-class": "" if attributes.storage_class == "STANDARD" else attributes.storage_class,
    }
    return {name: value for name, value in headers.items() if value} | {
        "X-Amz-Meta-" + "-".join(word.capitalize() for word in name.split("-")): value
        for name, value in attributes.user_metadata.items()
    }
