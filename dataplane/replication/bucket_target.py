"""Keeps track of the replicas in a bucket of this deployment, whichever region has it."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

from dataplane.access.mandates import Mandate
from dataplane.contracts.buckets import BucketRecord
from dataplane.replication.attempt import ReplicationAttempt
from dataplane.replication.replica_state import Replica, ReplicaAttributes, attributes_of
from dataplane.replication.replica_writer import ReplicaOrder
from dataplane.replication.rules import ReplicationRule


class ReplicaSink(Protocol):
    """A destination bucket: a `ReplicaWriter`, or the way to the one in another region."""

    async def apply(self, order: ReplicaOrder) -> list[str] | None:
        """See `ReplicaWriter.apply`."""
        ...

    async def is_deleted(self, key: str) -> bool: ...


class OtherRegions(Protocol):
    """Reaches the destination buckets in other regions, which check the rights of the mandate themselves."""

    def sink(self, target: BucketRecord, mandate: Mandate) -> ReplicaSink: ...

    async def check(self, target: BucketRecord, mandate: Mandate, prefixes: Sequence[tuple[str, bool]]) -> None:
        """Raise the error with which the region refuses rules for the bucket, or `DestinationDownError`.

        Each of `prefixes` comes with whether its delete markers are replicated.
        """
        ...


class BucketDestination:
    def __init__(self, sink: ReplicaSink) -> None:
        self._sink = sink

    async def replicate(self, attempt: ReplicationAttempt, rule: ReplicationRule, *, create: bool) -> None:
        source, record = attempt.source, attempt.record
        desired = ReplicaAttributes() if source is None else attributes_of(source, source.acl)
        known = record.state.replicas.get(rule.destination)
        if known is not None and known.is_current(desired) and not record.state.verify:
            return
        if known is not None:  # A failed update may have been partially applied.
            record.set(rule.destination, Replica())
            await record.save()
        order = ReplicaOrder(
            attempt.bucket,
            attempt.key,
            attempt.replica_id,
            source,
            attempt.delegate,
            attempt.is_replicated,
            rule.storage_class,
            create,
            attempt.row.change,
            is_known=known is not None,
        )
        omitted = await self._sink.apply(order)
        record.set(rule.destination, None if omitted is None else Replica(sent=desired, omitted=tuple(omitted)))

    async def is_deleted(self, key: str) -> bool:
        return await self._sink.is_deleted(key)
