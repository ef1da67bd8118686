"""Converts messages of the native API to the client's value types."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import Protocol

from anvil.client import protocol as pb
from anvil.client.values import (
    EXISTING,
    BucketInfo,
    Change,
    Deleted,
    Hit,
    IndexInfo,
    Lease,
    ObjectInfo,
    Record,
    Written,
)


class _Timestamp(Protocol):
    seconds: int
    nanos: int


def bucket_info(message: pb.Bucket) -> BucketInfo:
    versioning = message.versioning if message.HasField("versioning") else None
    return BucketInfo(message.name, message.region, _to_datetime(message.created_at), versioning)


def object_info(message: pb.Object) -> ObjectInfo:
    headers = message.headers
    return ObjectInfo(
        bucket=message.bucket,
        key=message.key,
        size=message.size,
        etag=message.etag,
        last_modified=_to_datetime(message.last_modified),
        version_id=message.version_id,
        content_type=headers.content_type,
        content_encoding=headers.content_encoding,
        content_disposition=headers.content_disposition,
        content_language=headers.content_language,
        cache_control=headers.cache_control,
        storage_class=message.storage_class,
        metadata=dict(message.metadata),
    )


def write_result(message: pb.PutObjectResponse | pb.SealStreamResponse) -> Written:
    return Written(message.size, message.etag, _to_datetime(message.last_modified), message.version_id, message.change)


def delete_result(message: pb.DeleteObjectResponse) -> Deleted:
    return Deleted(message.version_id, message.delete_marker, message.change)


def lease_info(message: pb.Lease) -> Lease:
    acquired, expires = _to_datetime(message.acquired_at), _to_datetime(message.expires_at)
    return Lease(message.name, message.owner, message.token, acquired, expires)


def search_hit(message: pb.Hit) -> Hit:
    return Hit(object_info(message.object), message.snippet, dict(message.tags), message.partial)


def index_info(message: pb.Index) -> IndexInfo:
    return IndexInfo(
        bucket=message.bucket,
        prefix=message.prefix,
        suffix=message.suffix,
        created_at=_to_datetime(message.created_at),
        ready=message.ready,
        building=message.building,
        fields=dict(message.fields),
        failed={each.key: each.reason for each in message.failed},
        fields_only=message.fields_only,
        language=message.language,
        more_failed=message.more_failed,
    )


def record(message: pb.Record) -> Record:
    return Record(message.offset, message.data, _to_datetime(message.written_at))


def changes(message: pb.WatchResponse, token: str) -> list[Change]:
    """Convert a watch response to a list of changes.

    Only the last change gets the message's token, because resuming from it skips the whole message. Earlier changes get
    `token`, the previous one.
    """
    existing = [
        Change(EXISTING, found.key, found.size, found.etag, _to_datetime(found.last_modified))
        for found in message.existing
    ]
    last = len(message.changes) - 1
    return existing + [
        Change(
            event=new.event,
            key=new.key,
            size=new.size,
            etag=new.etag,
            time=_to_datetime(new.time),
            version_id=new.version_id,
            sequencer=new.sequencer,
            token=message.token if position == last else token,
        )
        for position, new in enumerate(message.changes)
    ]


def _to_datetime(timestamp: _Timestamp) -> datetime:
    return datetime.fromtimestamp(timestamp.seconds, UTC) + timedelta(microseconds=timestamp.nanos // 1000)
