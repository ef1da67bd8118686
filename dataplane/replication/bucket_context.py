"""The rules, rights and destinations that the keys of one bucket share while they are replicated together."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Collection, Hashable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Protocol

from dataplane.access.mandates import owner_mandate, read_mandate
from dataplane.contracts.buckets import BucketRecord
from dataplane.metadata.database.batcher import Batcher, BatchLimits
from dataplane.objects.delegation import Delegate, DelegateFactory
from dataplane.objects.reader import ObjectReader
from dataplane.replication.bucket_target import OtherRegions, ReplicaSink
from dataplane.replication.remote_target import RemoteBucket
from dataplane.replication.replica_writer import ReplicaWriter
from dataplane.replication.rows import ReplicationRows
from dataplane.replication.rules import ReplicationConfig, ReplicationRule


class ReplicatedBuckets(Protocol):
    """An uncached source of the region's buckets and their replication configurations."""

    async def bucket_ids(self) -> Sequence[int]:
        """Return the ids of all buckets that have a replication configuration."""
        ...

    async def of(self, bucket_ids: Collection[int]) -> Sequence[tuple[BucketRecord, str]]:
        """Return those of the buckets that have a replication configuration, each with its text."""
        ...

    async def named(self, name: str) -> BucketRecord | None:
        """Return the bucket, whichever region has it."""
        ...


class RemoteResolver(Protocol):
    async def open(self, bucket: BucketRecord, rule: ReplicationRule) -> RemoteBucket:
        """Return the rule's destination. Raise `DestinationDownError`, or `TaskPostponed` if the remote is paused."""
        ...

    async def report(self, bucket: BucketRecord, rule: ReplicationRule, error: str) -> None:
        """Record the outcome of writing a replica to the rule's remote. `error` is "" for a success."""
        ...


@dataclass(frozen=True, slots=True)
class ReplicationDependencies:
    buckets: ReplicatedBuckets
    objects: ObjectReader
    delegates: DelegateFactory
    remotes: RemoteResolver
    regions: OtherRegions


class BucketContext:
    """Looks up rights and destinations once for all keys that ask at the same time.

    Nothing is cached. Each answer comes from a query that began after the question, so a revocation applies at once.
    """

    def __init__(
        self,
        ports: ReplicationDependencies,
        rows: ReplicationRows,
        bucket: BucketRecord,
        replication: ReplicationConfig,
    ) -> None:
        self.bucket = bucket
        self.replication = replication
        self.objects = ports.objects
        mandate = owner_mandate(bucket) if replication.mandate is None else read_mandate(replication.mandate)
        self._mandate, self._regions, self._rows = mandate, ports.regions, rows
        self._delegate: Callable[[None], Awaitable[Delegate]] = _coalesced(
            lambda _: ports.delegates.acting_for(mandate)
        )
        self.bucket_named = _coalesced(ports.buckets.named)
        self.open_remote = _coalesced(partial(ports.remotes.open, bucket))
        self.report_remote: Callable[[tuple[ReplicationRule, str]], Awaitable[None]] = _coalesced(
            lambda outcome: ports.remotes.report(bucket, *outcome)
        )

    async def delegate(self) -> Delegate:
        return await self._delegate(None)

    def sink(self, target: BucketRecord) -> ReplicaSink:
        if target.region == self.bucket.region:
            return ReplicaWriter(self.objects, target, self._rows)
        return self._regions.sink(target, self._mandate)


def _coalesced[Key: Hashable, Value](load: Callable[[Key], Awaitable[Value]]) -> Callable[[Key], Awaitable[Value]]:
    async def load_distinct(keys: Sequence[Key]) -> list[Value | BaseException]:
        distinct = list(set(keys))
        found = dict(zip(distinct, await asyncio.gather(*map(load, distinct), return_exceptions=True), strict=True))
        return [found[key] for key in keys]

    batcher = Batcher("replication lookups", load_distinct, limits=BatchLimits(flights=1))

    async def lookup(key: Key) -> Value:
        if isinstance(found := await batcher.submit(key), BaseException):
            raise found
        return found

    return lookup
