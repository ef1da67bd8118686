"""Replicas in a bucket of this region. They are written as the rule's principal, through the steps of PutObject."""

from __future__ import annotations

from dataplane.contracts import BucketRecord, ObjectVersion, Versioning
from dataplane.errors import MarkerNotAllowed, NotFound
from dataplane.jobs.replication_attempt import Attempt, DestinationDownError, NotRetriedError
from dataplane.lifecycle.replica_state import Attributes, Replica, attributes_of
from dataplane.lifecycle.replication import ReplicationRule
from dataplane.metadata.tasks.kinds import ReplicationStatus
from dataplane.objects.reader import ObjectReader


class LocalDestination:
    def __init__(self, objects: ObjectReader, target: BucketRecord) -> None:
        self._objects = objects
        self._target = target

    async def replicate(self, attempt: Attempt, rule: ReplicationRule, *, create: bool) -> None:
        source, record = attempt.source, attempt.record
        wanted = Attributes() if source is None else attributes_of(source, source.acl)
        known = record.state.replicas.get(rule.destination)
        if known is not None and known.is_current(wanted) and not record.state.verify:
            return
        if (await self._objects.bucket_state(self._target)).versioning is not Versioning.ENABLED:
            raise DestinationDownError(f"Versioning is not enabled in the bucket {rule.bucket!r}. Enable it.")
        if known is not None:  # An update that fails may have been made in part.
            record.set(rule.destination, Replica())
            await record.save()
        try:
            present = await self._objects.head(self._target, attempt.key, attempt.replica_id)
        except MarkerNotAllowed:
            if source is not None:
                raise self._taken() from None
            omitted = []
        except NotFound:
            if not create:
                record.set(rule.destination, None)
                return
            omitted = await self._write(attempt, rule)
        else:
            omitted = await self._update(attempt, present)
        record.set(rule.destination, Replica(sent=wanted, omitted=tuple(omitted)))

    async def is_deleted(self, key: str) -> bool:
        try:
            await self._objects.head(self._target, key)
        except NotFound:
            return True
        return False

    async def _write(self, attempt: Attempt, rule: ReplicationRule) -> list[str]:
        if attempt.source is None:
            await attempt.delegate.put_replica_marker(self._target, attempt.key, attempt.replica_id)
            return []
        return await attempt.delegate.put_replica(
            attempt.bucket,
            attempt.source,
            self._target,
            version_id=attempt.replica_id,
            storage_class=rule.storage_class,
        )

    async def _update(self, attempt: Attempt, present: ObjectVersion) -> list[str]:
        """An import keeps version ids too, so `present` may be an original, which must not be changed."""
        source = attempt.source
        if source is None:
            raise self._taken()
        if present.replication == ReplicationStatus.REPLICA:
            return await attempt.delegate.update_replica(source, self._target, present.version_id)
        if (present.etag, attributes_of(present, present.acl)) != (source.etag, attributes_of(source, source.acl)):
            raise self._taken()
        return []

    def _taken(self) -> NotRetriedError:
        return NotRetriedError(
            f"The bucket {self._target.name!r} has a different version with the same id, which is not a replica."
        )
