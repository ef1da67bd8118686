"""Writes replicas to a bucket in this region as the rule's principal, using the same steps as PutObject."""

from __future__ import annotations

from dataclasses import dataclass

from dataplane.contracts.buckets import BucketRecord, Versioning
from dataplane.contracts.objects import ObjectVersion
from dataplane.errors import MarkerNotAllowed, NotFound
from dataplane.metadata.tasks.kinds import ReplicationStatus
from dataplane.objects.delegation import Delegate, IsReplicated
from dataplane.objects.reader import ObjectReader
from dataplane.objects.reread import ForeignContent
from dataplane.replication.attempt import DestinationDownError, PermanentReplicationError
from dataplane.replication.replica_state import attributes_of
from dataplane.replication.rows import KeyReplicationRows, ReplicationRows


@dataclass(frozen=True, slots=True)
class ReplicaOrder:
    """The replica that a version is to have."""

    bucket: BucketRecord
    """The bucket of the original."""
    key: str
    replica_id: str
    source: ObjectVersion | None
    """The opened version, with the ACL that is in force. None for a delete marker."""
    delegate: Delegate
    is_replicated: IsReplicated
    storage_class: str
    create: bool
    """Whether a missing replica is written."""
    change: int
    """The number of the original's last change. `source` is at least as new."""
    is_known: bool = False
    """Whether the replica has been written before, so that its content is probably not needed."""
    content: ForeignContent | None = None
    """The content, if the original is in another region."""


class ReplicaWriter:
    def __init__(self, objects: ObjectReader, target: BucketRecord, rows: ReplicationRows) -> None:
        self._rows = rows
        self._objects = objects
        self._target = target

    async def apply(self, order: ReplicaOrder) -> list[str] | None:
        """Write or update the replica, and return notes on what it lacks. Return None if there is no replica."""
        if (await self._objects.bucket_state(self._target)).versioning is not Versioning.ENABLED:
            raise DestinationDownError(f"Versioning is not enabled in the bucket {self._target.name!r}. Enable it.")
        try:
            present = await self._objects.head(self._target, order.key, order.replica_id)
        except MarkerNotAllowed:
            if order.source is not None:
                raise self._id_conflict_error() from None
            return []
        except NotFound:
            return await self._write(order) if order.create else None
        return await self._update(order, present)

    async def is_deleted(self, key: str) -> bool:
        try:
            await self._objects.head(self._target, key)
        except NotFound:
            return True
        return False

    async def _write(self, order: ReplicaOrder) -> list[str]:
        if order.source is None:
            await order.delegate.put_replica_marker(self._target, order.key, order.replica_id)
            return []
        omitted = await order.delegate.put_replica(
            order.bucket,
            order.source,
            self._target,
            version_id=order.replica_id,
            is_replicated=order.is_replicated,
            storage_class=order.storage_class,
            content=order.content,
        )
        await self._rows_of(order).set_origin(order.replica_id, order.bucket.id)
        return omitted

    async def _update(self, order: ReplicaOrder, present: ObjectVersion) -> list[str]:
        """Update the attributes of an existing replica.

        Imports choose their version IDs, so `present` may be an original or another bucket's replica, which is never
        modified.
        """
        source = order.source
        if source is None:
            raise self._id_conflict_error()
        origin = await self._rows_of(order).origin(present.version_id)
        owners = (source.owner or order.bucket.tenant_name, self._target.tenant_name, "")
        parts = source.parts if order.content is None else order.content.parts
        # A copy of a one-part object gets the ETag of that part.
        etags = (source.etag, parts[0].etag) if len(parts) == 1 else (source.etag,)
        is_alike = present.size == source.size and present.etag in etags and present.owner in owners
        is_ours = is_alike if origin is None else origin == order.bucket.id
        if is_ours and present.replication == ReplicationStatus.REPLICA:
            return await order.delegate.update_replica(source, self._target, present.version_id)
        if not is_alike or attributes_of(present, present.acl) != attributes_of(source, source.acl):
            raise self._id_conflict_error()
        return []

    def _rows_of(self, order: ReplicaOrder) -> KeyReplicationRows:
        return self._rows.of_key(self._target.id, order.key)

    def _id_conflict_error(self) -> PermanentReplicationError:
        return PermanentReplicationError(f"The bucket {self._target.name!r} has a different version with the same id.")
