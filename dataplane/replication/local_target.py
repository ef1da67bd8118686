"""Writes replicas to a bucket in this region as the rule's principal, using the same steps as PutObject."""

from __future__ import annotations

from dataplane.contracts.buckets import BucketRecord, Versioning
from dataplane.contracts.objects import ObjectVersion
from dataplane.errors import MarkerNotAllowed, NotFound
from dataplane.metadata.tasks.kinds import ReplicationStatus
from dataplane.objects.reader import ObjectReader
from dataplane.replication.attempt import DestinationDownError, PermanentReplicationError, ReplicationAttempt
from dataplane.replication.replica_state import Replica, ReplicaAttributes, attributes_of
from dataplane.replication.rows import KeyReplicationRows
from dataplane.replication.rules import ReplicationRule


class LocalDestination:
    def __init__(self, objects: ObjectReader, target: BucketRecord, rows: KeyReplicationRows) -> None:
        self._rows = rows
        self._objects = objects
        self._target = target

    async def replicate(self, attempt: ReplicationAttempt, rule: ReplicationRule, *, create: bool) -> None:
        source, record = attempt.source, attempt.record
        desired = ReplicaAttributes() if source is None else attributes_of(source, source.acl)
        known = record.state.replicas.get(rule.destination)
        if known is not None and known.is_current(desired) and not record.state.verify:
            return
        if (await self._objects.bucket_state(self._target)).versioning is not Versioning.ENABLED:
            raise DestinationDownError(f"Versioning is not enabled in the bucket {rule.bucket!r}. Enable it.")
        if known is not None:  # A failed update may have been partially applied.
            record.set(rule.destination, Replica())
            await record.save()
        try:
            present = await self._objects.head(self._target, attempt.key, attempt.replica_id)
        except MarkerNotAllowed:
            if source is not None:
                raise self._id_conflict_error() from None
            omitted = []
        except NotFound:
            if not create:
                record.set(rule.destination, None)
                return
            omitted = await self._write(attempt, rule)
        else:
            omitted = await self._update(attempt, present)
        record.set(rule.destination, Replica(sent=desired, omitted=tuple(omitted)))

    async def is_deleted(self, key: str) -> bool:
        try:
            await self._objects.head(self._target, key)
        except NotFound:
            return True
        return False

    async def _write(self, attempt: ReplicationAttempt, rule: ReplicationRule) -> list[str]:
        if attempt.source is None:
            await attempt.delegate.put_replica_marker(self._target, attempt.key, attempt.replica_id)
            return []
        omitted = await attempt.delegate.put_replica(
            attempt.bucket,
            attempt.source,
            self._target,
            version_id=attempt.replica_id,
            is_replicated=attempt.is_replicated,
            storage_class=rule.storage_class,
        )
        await self._rows.set_origin(attempt.replica_id, attempt.bucket.id)
        return omitted

    async def _update(self, attempt: ReplicationAttempt, present: ObjectVersion) -> list[str]:
        """Update the attributes of an existing replica.

        Imports choose their version IDs, so `present` may be an original or another bucket's replica, which is never
        modified.
        """
        source = attempt.source
        if source is None:
            raise self._id_conflict_error()
        origin = await self._rows.origin(present.version_id)
        owners = (source.owner or attempt.bucket.tenant_name, self._target.tenant_name, "")
        # A copy of a one-part object gets the ETag of that part.
        etags = (source.etag, source.parts[0].etag) if len(source.parts) == 1 else (source.etag,)
        is_alike = present.size == source.size and present.etag in etags and present.owner in owners
        is_ours = is_alike if origin is None else origin == attempt.bucket.id
        if is_ours and present.replication == ReplicationStatus.REPLICA:
            return await attempt.delegate.update_replica(source, self._target, present.version_id)
        if not is_alike or attributes_of(present, present.acl) != attributes_of(source, source.acl):
            raise self._id_conflict_error()
        return []

    def _id_conflict_error(self) -> PermanentReplicationError:
        return PermanentReplicationError(f"The bucket {self._target.name!r} has a different version with the same id.")
