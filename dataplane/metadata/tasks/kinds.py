"""Numbers and names that rows carry: kinds of journal events and of tasks. Stored: never renumber or rename."""

from __future__ import annotations

import enum
from dataclasses import dataclass
from datetime import datetime


class JournalKind(enum.IntEnum):
    """What happened to a key."""

    PUT = 1
    COMPLETE_UPLOAD = 2
    DELETE = 3
    """A version (or marker) is gone."""
    DELETE_MARKER = 4
    TAGS = 5
    LOCK = 6
    """Its retention or its legal hold."""
    STORAGE_CLASS = 7
    ACL = 8
    COPY = 9
    """The next two are puts, too."""
    FORM = 10
    NO_TAGS = 11
    """All its tags are gone."""
    EXPIRED = 12
    """As DELETE, by a lifecycle rule."""
    EXPIRED_MARKER = 13
    """As DELETE_MARKER, by a lifecycle rule."""
    RESTORE_BEGUN = 14
    """A client asked for an archived object. The next follows at once."""
    RESTORED = 15


@dataclass(frozen=True, slots=True)
class JournalEvent:
    """A row of the journal, for those who read it event by event."""

    id: int
    created: datetime
    bucket_id: int
    kind: int
    """A `JournalKind`; a newer version may have written one that this one does not know."""
    key: str
    version_id: str
    size: int
    etag: str


class ReplicationStatus(enum.StrEnum):
    """The replication status of a version."""

    PENDING = "PENDING"
    """Stored if the replicas of a version have to be updated or verified. A new version that waits has no status."""
    COMPLETED = "COMPLETED"
    FAILED = "FAILED"
    """The version's `replication_state` has the reason."""
    EXCLUDED = "EXCLUDED"
    """A delete marker that a lifecycle rule wrote. It is never replicated, and no client sees this status."""
    REPLICA = "REPLICA"
    """It came by replication, and is not replicated again."""


class TaskKind(enum.StrEnum):
    """Tasks that the regional schema's own transactions enqueue."""

    DELETE_OBJECT = "DeleteObject"
    """`{"blob_id": ...}`: nothing refers to the blob any more; remove its shards, then its row."""
    DELETE_BUCKET = "DeleteBucket"
    """`{"bucket_id": ...}`: the bucket is retired; end its uploads."""
    REPAIR_BLOB = "RepairBlob"
    """`{"blob_id": ..., "shards": {"<index>": "<reason>"}}`: rebuild what is wrong with the blob's shards."""
    NOTIFY_WEBHOOK = "NotifyWebhook"
    """`{"webhook": <id>, "message": {...}}`: send the message. The key begins with the webhook's id and a slash."""
    REPLICATE_OBJECT = "ReplicateObject"
    """`{"bucket": <id>, "key": "..."}`: copy the versions of the key that wait for it."""
    REPLICATE_BUCKET = "ReplicateBucket"
    """`{"bucket": <id>, "after": "...", "keys": <count>}`: enqueue what it had before its rules, from a key on."""
    EMBED_DOCUMENTS = "EmbedDocuments"
    """`{"bucket": <id>, "keys": [...]}`: make vectors of their texts; `"after": "..."`: of all behind this key."""
