"""The kinds of journal events and tasks. Their values are stored, so never renumber or rename them."""

from __future__ import annotations

import enum
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Final

RESTORE_HOLD_DAYS: Final = 36_500
"""The delay that keeps restored tasks from running until the restore has finished."""


class JournalKind(enum.IntEnum):
    """The type of change that a journal row records."""

    PUT = 1
    COMPLETE_UPLOAD = 2
    DELETE = 3
    """A version or delete marker was permanently deleted."""
    DELETE_MARKER = 4
    TAGS = 5
    LOCK = 6
    """A version's retention or legal hold changed."""
    STORAGE_CLASS = 7
    """A version got another local storage class, or its data has reached the tier of its class."""
    ACL = 8
    COPY = 9
    """An object was created by a copy. COPY and FORM are variants of PUT."""
    FORM = 10
    NO_TAGS = 11
    """All tags of a version were removed."""
    EXPIRED = 12
    """A lifecycle rule permanently deleted a version or delete marker."""
    EXPIRED_MARKER = 13
    """A lifecycle rule created a delete marker."""
    RESTORE_BEGUN = 14
    """A client requested the restore of an archived object. RESTORED follows when all its data is local."""
    RESTORED = 15
    TIER_ASSIGNED = 16
    """A lifecycle rule gave a version the class of a tier. STORAGE_CLASS follows when its data has moved."""


@dataclass(frozen=True, slots=True)
class JournalEvent:
    """A journal row, as returned to readers of individual events."""

    id: int
    created: datetime
    bucket_id: int
    kind: int
    """A `JournalKind` value. A newer release may have written a value that this one does not define."""
    key: str
    version_id: str
    size: int
    etag: str
    details: Mapping[str, Any] | None = field(default=None, compare=False)
    """The fields of `ChangeOrigin` and the version's `attributes`, if they were recorded and read."""


class ReplicationStatus(enum.StrEnum):
    """The replication status of a version."""

    PENDING = "PENDING"
    """The replicas must be updated or verified. A new version that awaits replication has no stored status."""
    COMPLETED = "COMPLETED"
    FAILED = "FAILED"
    """Replication failed. The version's `replication_state` has the reason."""
    EXCLUDED = "EXCLUDED"
    """A delete marker that a lifecycle rule wrote. It is never replicated, and no client sees this status."""
    REPLICA = "REPLICA"
    """The version arrived by replication and is not replicated further."""


class TaskKind(enum.StrEnum):
    """The kinds of tasks that transactions on the regional database enqueue."""

    DELETE_OBJECT = "DeleteObject"
    """Remove an unreferenced blob's shards and then its row. Payload: `{"blob_id": ...}`, and `"bucket"` if known."""
    DELETE_BUCKET = "DeleteBucket"
    """Abort the uploads of a deleted bucket. Payload: `{"bucket_id": ...}`."""
    APPLY_LIFECYCLE = "ApplyLifecycle"
    """Apply a bucket's lifecycle rules. Payload: `{"bucket": <id>}`, and the position of the scan."""
    REPAIR_BLOB = "RepairBlob"
    """Repair a blob's shards. Payload: `{"blob_id": ..., "shards": {"<index>": "<reason>"}}`."""
    REBALANCE_BLOBS = "RebalanceBlobs"
    """Rebalance a batch of blobs for the running pass. `shared_batch_rows.py` builds the payload."""
    BACK_UP_BLOBS = "BackUpBlobs"
    """Copy a batch of blobs for the running backup. `shared_batch_rows.py` builds the payload."""
    PLACE_BLOB = "PlaceBlob"
    """Move a blob to the drives or the tier of its storage class. Payload: `{"blob_id": ...}`."""
    REPORT_MOVE = "ReportMove"
    """Write an event when a version's data has moved. Payload: `{"row_id": <id>, "event": <JournalKind>}`."""
    DELETE_TIER_COPY = "DeleteTierCopy"
    """Delete a released copy from its tier. Payload: `{"copy_id": ..., "after": <ID of a blob row to outlast>}`."""
    NOTIFY_WEBHOOK = "NotifyWebhook"
    """Send a message to a webhook.

    Payload: `{"webhook": <id>, "message": {...}}`. The task key starts with the webhook's id and a slash.
    """
    PUBLISH_EVENTS = "PublishEvents"
    """Send messages in MinIO's format to a webhook or broker. Payload: `{"webhook": <id>, "messages": [...]}`."""
    REPLICATE_OBJECT = "ReplicateObject"
    """Replicate the pending versions of a key. Payload: `{"bucket": <id>, "key": "..."}`."""
    REPLICATE_BUCKET = "ReplicateBucket"
    """Enqueue replication of the objects that predate a bucket's rules, starting after a key.

    Payload: `{"bucket": <id>, "after": "...", "keys": <count>}`.
    """
    PURGE_TABLE = "PurgeTable"
    """Delete the files of a dropped Iceberg table. Payload: `{"bucket": <id>, "prefix": "...", "mandate": {...}}`."""
    EMBED_DOCUMENTS = "EmbedDocuments"
    """Compute embeddings of the text of documents.

    Payload: `{"bucket": <id>, "keys": [...]}`, or `"after": "..."` for all documents after that key.
    """
