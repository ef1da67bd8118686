"""The engine's interface to the regional database, with one instance and one connection pool per process.

Each call is routed either to a batch or to its own transaction. The SQL is in the module for each subject.

If `put`, `complete_upload`, `put_part` or `delete` is cancelled or fails with `MetadataUnavailable`, the commit may
still have happened. Any other error means that nothing was stored.
"""

from __future__ import annotations

import asyncio
from collections import OrderedDict
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from datetime import datetime
from itertools import islice
from typing import TypeVar
from uuid import UUID

from prometheus_client import Histogram

from dataplane.contracts.buckets import BucketRecord, BucketState, DefaultRetention, Retention, Versioning
from dataplane.contracts.checksums import ChecksumAlgorithm, ChecksumType
from dataplane.contracts.guards import PutToken, RecordedPut
from dataplane.contracts.objects import (
    NO_CONDITIONS,
    CommitResult,
    DeleteItem,
    DeleteResult,
    NewVersion,
    ObjectAttributes,
    ObjectVersion,
    PartRecord,
    RenameRequest,
    UploadRecord,
    WriteConditions,
)
from dataplane.contracts.pages import ObjectPage, PartPage, UploadPage, UsagePage, VersionPage
from dataplane.contracts.storage import BlobRecord
from dataplane.errors import DomainError, InvalidKey, OperationAborted
from dataplane.metadata.buckets import bucket_rows
from dataplane.metadata.database.batcher import DEFAULT_LIMITS, Batcher, BatchLimits
from dataplane.metadata.database.connection_slots import TransactionSlots
from dataplane.metadata.database.pool import Connection, MetadataPool
from dataplane.metadata.database.replica import DatabaseReader, ReplicaReader
from dataplane.metadata.database.standby_reads import StandbyReader
from dataplane.metadata.journal.restored_journal import RestoredJournal
from dataplane.metadata.listings import listing, version_listing
from dataplane.metadata.listings.folder_usage import folder_usage
from dataplane.metadata.listings.inventory import Inventory
from dataplane.metadata.packs.staging import StagingRows
from dataplane.metadata.records import lookup, range_lookup
from dataplane.metadata.records.lookup import KeyLookup
from dataplane.metadata.redundancy.backup_rows import BackupRows
from dataplane.metadata.tiers.lookups import has_remote_part, remote_among, tier_ids
from dataplane.metadata.uploads import multipart, upload_listing
from dataplane.metadata.versions import (
    blob_refs,
    commit,
    put_batch,
    put_batch_imported,
    put_batch_replicas,
    put_batch_versioned,
    removal,
    removal_batch,
    renaming,
)
from dataplane.metadata.versions.batch_items import BatchFallback, identity, weight_bytes
from dataplane.metadata.versions.preconditions import guards
from dataplane.metadata.versions.updates import acls, object_lock, restore, tagging
from dataplane.ports import Portion
from dataplane.runtime.budget import ByteBudget
from dataplane.telemetry import metrics

Result = TypeVar("Result")


VERSIONED_CACHE_SIZE = 50_000
"""The size of the cache of buckets known to be versioned. A miss costs one wasted statement."""

UNBATCHED_BYTES = 16 << 20
"""The size from which a put gets its own transaction, which can be repeated if it meets a failed primary."""

DELETE_CONCURRENCY = 256
"""The maximum number of items of one delete request that are processed concurrently."""


class MetadataStore:
    """Reads and writes the metadata of objects, multipart uploads and buckets.

    It uses up to `pool_size` connections to the primary, and as many to `replica`. `prepare` is passed to
    `MetadataPool`. Lookups and listings use `standby` during a failover.
    """

    def __init__(
        self,
        dsn: str,
        *,
        pool_size: int = 8,
        prepare: bool = True,
        wait_seconds: float = 10.0,
        statement_seconds: float = 30.0,
        limits: BatchLimits = DEFAULT_LIMITS,
        replica: str | None = None,
        standby: str | None = None,
        idle_seconds: float | None = None,
    ) -> None:
        self._pool = MetadataPool(
            dsn,
            size=pool_size,
            prepare=prepare,
            wait_seconds=wait_seconds,
            statement_seconds=statement_seconds,
            on_connect=RestoredJournal().take_over,
            idle_seconds=idle_seconds,
        )
        self._replica = ReplicaReader(self._pool, replica, size=pool_size, prepare=prepare) if replica else None
        self._standby = StandbyReader(self._pool, standby) if standby else None
        self._current: DatabaseReader = self._standby or self._pool
        self.reads: DatabaseReader = self._replica or self._current
        """The source for listings and searches, which uses the replica if one is configured."""
        self._transaction_slots = TransactionSlots(pool_size)
        self._create_batchers(limits)
        self._versioned_buckets: OrderedDict[int, None] = OrderedDict()

    def _create_batchers(self, limits: BatchLimits) -> None:
        self._puts: Batcher[NewVersion, CommitResult | BatchFallback] = Batcher(
            "puts",
            lambda batch: put_batch.put_batch(self._pool, batch),
            identity=identity,
            weight_bytes=weight_bytes,
            limits=limits,
        )
        self._versions: Batcher[NewVersion, CommitResult | BatchFallback] = Batcher(
            "versions",
            lambda batch: put_batch_versioned.put_batch(self._pool, batch),
            identity=identity,
            weight_bytes=weight_bytes,
            limits=limits,
        )
        self._imports: Batcher[put_batch_imported.ImportedPut, CommitResult | BatchFallback] = Batcher(
            "imports",
            lambda batch: put_batch_imported.put_batch(self._pool, batch),
            identity=lambda item: identity(item.new),
            weight_bytes=lambda item: weight_bytes(item.new),
            limits=limits,
        )
        self._lookups: Batcher[KeyLookup, ObjectVersion | None] = Batcher(
            "lookups", lambda batch: lookup.current_batch(self._current, batch), limits=limits
        )
        self._bulk_deletes = ByteBudget("keys to be deleted", 4 * DELETE_CONCURRENCY)
        self._deletes: Batcher[removal.PlainDelete, bool | BatchFallback] = Batcher(
            "deletes",
            lambda batch: removal.delete_batch(self._pool, batch),
            identity=removal.identity,
            limits=limits,
        )
        self._replicas: Batcher[put_batch_replicas.ReplicaPut, CommitResult | BatchFallback] = Batcher(
            "replicas",
            lambda batch: put_batch_replicas.put_batch(self._pool, batch),
            identity=lambda item: identity(item.new),
            weight_bytes=lambda item: weight_bytes(item.new),
            limits=limits,
        )
        self._by_id: Batcher[tuple[KeyLookup, str], ObjectVersion | None] = Batcher(
            "version lookups", lambda batch: lookup.version_batch(self._current, batch), limits=limits
        )
        self._states: Batcher[int, BucketState | None] = Batcher(
            "bucket states", lambda batch: bucket_rows.bucket_states(self._current, batch), limits=limits
        )

    async def open(self) -> None:
        """Open the connection pools. Raises `MetadataUnavailable` if the primary is unreachable."""
        await self._pool.open()
        if self._replica is not None:
            await self._replica.open()

    async def close(self) -> None:
        """Finish all queued operations, then close the connection pools."""
        batchers = (self._puts, self._versions, self._imports, self._lookups, self._deletes)
        await asyncio.gather(*(each.drain() for each in (*batchers, self._replicas, self._by_id, self._states)))
        if self._replica is not None:
            await self._replica.close()
        if self._standby is not None:
            await self._standby.close()
        await self._pool.close()

    @property
    def pool(self) -> MetadataPool:
        """The connection pool, which other components such as tasks and the journal share."""
        return self._pool

    # Reading

    async def lookup(self, bucket: BucketRecord, key: str, *, content: bool = True) -> ObjectVersion | None:
        """Return the current version or delete marker, or None. `content=False` omits the inline body and parts."""
        if "\0" in key:
            return None
        return await lookup.with_stable_parts(self._lookups.submit, KeyLookup(bucket.id, key, content))

    async def lookup_version(
        self, bucket: BucketRecord, key: str, version_id: str, *, content: bool = True
    ) -> ObjectVersion | None:
        """Return the version with the given id, or None. The id "" denotes the null version."""
        if "\0" in key or "\0" in version_id:
            return None
        return await lookup.with_stable_parts(
            lambda item: (
                self._by_id.submit((item, version_id)) if version_id else lookup.version(self._current, item, "")
            ),
            KeyLookup(bucket.id, key, content),
        )

    async def lookup_range(
        self, bucket: BucketRecord, key: str, version_id: str | None, wanted: Portion
    ) -> ObjectVersion | None:
        """Return a version with only the parts that overlap `wanted`. A `version_id` of None means the current one."""
        if "\0" in key or "\0" in (version_id or ""):
            return None
        return await range_lookup.version_of_range(self._current, KeyLookup(bucket.id, key), version_id, wanted)

    async def list_objects(
        self, bucket: BucketRecord, *, prefix: str = "", delimiter: str = "", after: str = "", limit: int = 1000
    ) -> ObjectPage:
        return await listing.list_objects(
            self.reads, bucket, prefix=prefix, delimiter=delimiter, after=after, limit=limit
        )

    async def folder_usage(
        self, bucket: BucketRecord, *, prefix: str, depth: int, after: str, uploads: bool
    ) -> UsagePage:
        return await folder_usage(self.reads, bucket, prefix=prefix, depth=depth, after=after, uploads=uploads)

    async def list_versions(
        self,
        bucket: BucketRecord,
        *,
        prefix: str = "",
        delimiter: str = "",
        after_key: str = "",
        after_version_id: str | None = None,
        limit: int = 1000,
    ) -> VersionPage:
        return await version_listing.list_versions(
            self.reads,
            bucket,
            prefix=prefix,
            delimiter=delimiter,
            after_key=after_key,
            after_version_id=after_version_id,
            limit=limit,
        )

    # Writing

    async def put(
        self, bucket: BucketRecord, new: NewVersion, conditions: WriteConditions = NO_CONDITIONS
    ) -> CommitResult:
        """Commit `new` as the current version of its key.

        Raises NoSuchBucket, PreconditionFailed, NoSuchKey (If-Match found no object), OperationAborted (retryable, also
        raised if a shared blob was deleted concurrently), InvalidKey, Overloaded, MetadataUnavailable or PutBefore.
        """
        _require_storable(new.key)
        if new.size < UNBATCHED_BYTES and put_batch_versioned.is_batchable(new):
            outcome: CommitResult | BatchFallback = BatchFallback.ROW
            if not conditions:
                outcome = await self._put_in_batch(bucket, new)
            elif first := put_batch_imported.as_first_version(new, conditions):
                outcome = await self._imports.submit(first)
            if isinstance(outcome, CommitResult):
                return outcome
        elif new.size < UNBATCHED_BYTES and (replica := put_batch_replicas.as_replica(new, conditions)):
            outcome = await self._replicas.submit(replica)
            if isinstance(outcome, CommitResult):
                return outcome
        return await self._transaction(
            lambda connection: commit.commit_version(connection, bucket, new, conditions),
            what=f"the key {new.key!r}",
            timed_as=metrics.DATABASE_PUT,
        )

    async def previous_put(self, bucket: BucketRecord, token: PutToken) -> RecordedPut | None:
        """Return the result of an earlier put with this token, or None. Raises TokenReused if the request differed."""
        return await guards.previous_put(self._pool, bucket, token)

    async def _put_in_batch(self, bucket: BucketRecord, new: NewVersion) -> CommitResult | BatchFallback:
        outcome: CommitResult | BatchFallback = BatchFallback.BUCKET
        if bucket.id not in self._versioned_buckets:
            if put_batch.is_batchable(new):
                outcome = await self._puts.submit(new)
            await self._cache_versioning(bucket, outcome)
        if bucket.id in self._versioned_buckets:
            outcome = await self._versions.submit(new)
        return outcome

    async def delete(self, bucket: BucketRecord, items: Sequence[DeleteItem]) -> list[DeleteResult | DomainError]:
        """Delete each item independently and return the outcomes in order. Errors of one item are not raised."""
        outcomes: dict[int, DeleteResult | DomainError] = {}
        for start in range(0, len(items), DELETE_CONCURRENCY):
            batch = dict(enumerate(items[start : start + DELETE_CONCURRENCY], start))
            for first in range(0, len(batch), removal_batch.BATCH_SIZE):
                part = dict(islice(batch.items(), first, first + removal_batch.BATCH_SIZE))
                outcomes |= await self._delete_versions(bucket, part)
            rest = [place for place in batch if place not in outcomes]
            # Large requests must not fill the queues that single deletes need.
            taken = await self._bulk_deletes.take(len(rest)) if len(rest) > 1 else 0
            try:
                deleted = await asyncio.gather(*(self._delete(bucket, batch[at]) for at in rest))
            finally:
                self._bulk_deletes.give(taken)
            outcomes |= zip(rest, deleted, strict=True)
        return [outcomes[place] for place in range(len(items))]

    async def _delete_versions(
        self, bucket: BucketRecord, items: Mapping[int, DeleteItem]
    ) -> Mapping[int, DeleteResult | DomainError]:
        """Perform the plain deletes of a versioned bucket together, and return the outcomes of those handled."""
        is_versioned = bucket.id in self._versioned_buckets or any(item.version_id for item in items.values())
        plain = {place: item for place, item in items.items() if is_versioned and removal_batch.is_plain(item)}
        if len(plain) < 2:
            return {}
        try:
            return await self._transaction(
                lambda connection: removal_batch.delete_many(connection, bucket, plain),
                what=f"the bucket {bucket.name!r}",
                timed_as=metrics.DATABASE_DELETE,
            )
        except OperationAborted:
            return {}  # One busy key must not fail the others.
        except DomainError as error:
            return dict.fromkeys(plain, error)

    async def _delete(self, bucket: BucketRecord, item: DeleteItem) -> DeleteResult | DomainError:
        if "\0" in item.key or "\0" in (item.version_id or ""):
            return DeleteResult(item.version_id, existed=False)
        try:
            if removal.is_batchable(item) and bucket.id not in self._versioned_buckets:
                outcome = await self._deletes.submit(removal.PlainDelete(bucket.id, item.key))
                if not isinstance(outcome, BatchFallback):
                    return DeleteResult(item.version_id, existed=outcome)
                await self._cache_versioning(bucket, outcome)
            return await self._transaction(
                lambda connection: removal.delete_key(connection, bucket, item),
                what=f"the key {item.key!r}",
                timed_as=metrics.DATABASE_DELETE,
            )
        except DomainError as error:
            return error

    async def rename(self, bucket: BucketRecord, wanted: RenameRequest) -> None:
        """Rename an object, replacing any object at the new key.

        Raises VersioningUnwanted, PreconditionFailed, TokenReused, NoSuchBucket, NoSuchKey, or OperationAborted if the
        source was overwritten after it was looked up.
        """
        _require_storable(wanted.key)
        await self._transaction(
            lambda connection: renaming.rename(connection, bucket, wanted),
            what=f"the key {wanted.source.key!r}",
        )

    async def was_renamed(self, bucket: BucketRecord, token: str, request: bytes) -> bool:
        """Return whether a rename with this token has completed. Raises TokenReused if the request differed."""
        return await renaming.was_renamed(self._pool, bucket, token, request)

    async def put_tags(
        self, bucket: BucketRecord, key: str, version_id: str | None, tags: Mapping[str, str]
    ) -> str | None:
        """Replace all tags of a version and return its id, or None in an unversioned bucket.

        Empty `tags` removes them. Raises NoSuchKey, NoSuchVersion, MarkerNotAllowed or NoSuchBucket.
        """
        _require_storable(key)
        return await self._transaction(
            lambda connection: tagging.put_tags(connection, bucket, key, version_id, tags),
            what=f"the key {key!r}",
        )

    async def put_acl(self, bucket: BucketRecord, version: ObjectVersion, acl: str) -> None:
        """Replace a version's ACL.

        Raises NoSuchBucket, or OperationAborted if the version was overwritten or deleted after it was looked up.
        """
        await self._transaction(
            lambda connection: acls.put_acl(connection, bucket, version, acl),
            what=f"the key {version.key!r}",
        )

    async def tier_names(self) -> Collection[str]:
        return await tier_ids(self.reads)

    async def has_remote_part(self, version: ObjectVersion) -> bool:
        return await has_remote_part(self.reads, version.row_id)

    async def remote_among(self, bucket: BucketRecord, versions: Sequence[tuple[str, str | None]]) -> list[int]:
        return await remote_among(self.reads, bucket.id, versions)

    async def restore(self, bucket: BucketRecord, version: ObjectVersion, until: datetime) -> None:
        """Mark an archived version as restored until `until`. Raises the same errors as `put_acl`."""
        await self._transaction(
            lambda connection: restore.restore(connection, bucket, version, until),
            what=f"the key {version.key!r}",
        )

    async def put_retention(
        self,
        bucket: BucketRecord,
        key: str,
        version_id: str | None,
        retention: Retention | None,
        *,
        bypass_governance: bool = False,
    ) -> None:
        """Set a version's retention, or remove it if `retention` is None.

        Raises ObjectLocked, ObjectLockDisabled or the errors of `put_tags`.
        """
        _require_storable(key)
        await self._transaction(
            lambda connection: object_lock.put_retention(
                connection, bucket, key, version_id, retention, bypass_governance=bypass_governance
            ),
            what=f"the key {key!r}",
        )

    async def put_legal_hold(self, bucket: BucketRecord, key: str, version_id: str | None, *, on: bool) -> None:
        """Set or clear a version's legal hold. Raises ObjectLockDisabled or the errors of `put_tags`."""
        _require_storable(key)
        await self._transaction(
            lambda connection: object_lock.put_legal_hold(connection, bucket, key, version_id, on=on),
            what=f"the key {key!r}",
        )

    # Uploads

    async def create_upload(
        self,
        bucket: BucketRecord,
        key: str,
        attributes: ObjectAttributes,
        checksum_algorithm: ChecksumAlgorithm | None = None,
        checksum_type: ChecksumType | None = None,
    ) -> UploadRecord:
        """Start a multipart upload. Raises NoSuchBucket."""
        _require_storable(key)
        return await multipart.create_upload(
            self._pool,
            bucket,
            key,
            attributes,
            checksum_algorithm=checksum_algorithm,
            checksum_type=checksum_type,
        )

    async def upload(self, bucket: BucketRecord, key: str, upload_id: str) -> UploadRecord:
        """Return a multipart upload that is in progress. Raises NoSuchUpload."""
        return await multipart.find_upload(self._pool, bucket, key, upload_id)

    async def put_part(
        self,
        bucket: BucketRecord,
        upload_id: str,
        part: PartRecord,
        *,
        shared: bool = False,
        owed_shards: Sequence[int] = (),
    ) -> PartRecord:
        """Store a part, replacing any earlier one with the same number. Raises NoSuchUpload or OperationAborted."""
        return await self._transaction(
            lambda connection: multipart.put_part(
                connection, bucket, upload_id, part, shared=shared, owed_shards=owed_shards
            ),
            what=f"the upload {upload_id!r}",
        )

    async def list_parts(self, bucket: BucketRecord, upload_id: str, *, after: int = 0, limit: int = 1000) -> PartPage:
        """Return a page of an upload's parts. Raises NoSuchUpload."""
        return await multipart.list_parts(self._pool, bucket, upload_id, after=after, limit=limit)

    async def list_uploads(
        self,
        bucket: BucketRecord,
        *,
        prefix: str = "",
        delimiter: str = "",
        after_key: str = "",
        after_upload_id: str | None = None,
        limit: int = 1000,
    ) -> UploadPage:
        return await upload_listing.list_uploads(
            self.reads,
            bucket,
            prefix=prefix,
            delimiter=delimiter,
            after_key=after_key,
            after_upload_id=after_upload_id,
            limit=limit,
        )

    async def complete_upload(
        self, bucket: BucketRecord, upload_id: str, new: NewVersion, conditions: WriteConditions = NO_CONDITIONS
    ) -> CommitResult:
        """Commit the parts listed in `new` as a version and release the upload's other parts.

        Repeating the call with the same ETag returns the same result, and `new.parts` may then be empty. Raises
        NoSuchUpload, InvalidPart or the errors of `put`.
        """
        return await self._transaction(
            lambda connection: multipart.complete_upload(connection, bucket, upload_id, new, conditions),
            what=f"the key {new.key!r}",
            timed_as=metrics.DATABASE_PUT,
        )

    async def abort_upload(self, bucket: BucketRecord, upload_id: str) -> None:
        """Abort a multipart upload and release its parts. Raises NoSuchUpload."""
        await self._transaction(
            lambda connection: multipart.abort_upload(connection, bucket, upload_id),
            what=f"the upload {upload_id!r}",
        )

    # Buckets and blobs

    async def bucket_state(self, bucket_id: int) -> BucketState | None:
        return await self._states.submit(bucket_id)

    async def set_versioning(self, bucket_id: int, versioning: Versioning) -> None:
        """Enable or suspend versioning.

        Raises NoSuchBucket, VersioningImmutable, or InvalidArgument on an attempt to make the bucket unversioned again.
        """
        await self._pool.transaction(
            lambda connection: bucket_rows.set_versioning(connection, bucket_id, versioning),
            what=f"bucket {bucket_id}",
        )

    async def set_object_lock(self, bucket_id: int, default: DefaultRetention | None) -> None:
        """Enable Object Lock permanently and set the default retention. Raises NoSuchBucket or VersioningRequired."""
        await self._pool.transaction(
            lambda connection: bucket_rows.set_object_lock(connection, bucket_id, default),
            what=f"bucket {bucket_id}",
        )

    async def reload(self, version: ObjectVersion) -> ObjectVersion | None:
        return await Inventory(self.pool).version(version.bucket_id, version.row_id)

    async def current_blobs(self, blob_ids: Sequence[UUID]) -> Mapping[UUID, BlobRecord]:
        return await BackupRows(self.pool).blobs(blob_ids)

    async def slowed_buckets(self) -> frozenset[int]:
        return await StagingRows(self.pool).slowed_buckets()

    async def postpone_removal(self, shards_ids: Collection[UUID]) -> None:
        """Restart the deletion grace period of the unreferenced shards with the given ids."""
        await blob_refs.postpone_removal(self._pool, shards_ids)

    async def released_blobs(self, blob_ids: Sequence[UUID]) -> list[BlobRecord]:
        """Return those of the blobs that are unreferenced and still have a row."""
        return await blob_refs.released_blobs(self._pool, blob_ids)

    async def delete_blob_rows(self, blob_ids: Sequence[UUID]) -> None:
        """Delete the rows of unreferenced blobs. This is idempotent."""
        await blob_refs.delete_blob_rows(self._pool, blob_ids)

    async def _transaction(
        self,
        work: Callable[[Connection], Awaitable[Result]],
        *,
        what: str,
        timed_as: Histogram = metrics.DATABASE_OTHER,
    ) -> Result:
        async with self._transaction_slots.hold():
            return await self._pool.transaction(work, what=what, timed_as=timed_as)

    async def _cache_versioning(self, bucket: BucketRecord, outcome: object) -> None:
        """Cache that a bucket is versioned if the batch for unversioned buckets rejected a write for that reason.

        Later writes then skip that batch. A bucket never becomes unversioned again.
        """
        if outcome is not BatchFallback.BUCKET:
            return
        state = await self.bucket_state(bucket.id)
        if state is not None and state.versioning is not Versioning.UNVERSIONED:
            self._versioned_buckets[bucket.id] = None
            while len(self._versioned_buckets) > VERSIONED_CACHE_SIZE:
                self._versioned_buckets.popitem(last=False)


def _require_storable(key: str) -> None:
    if "\0" in key:
        raise InvalidKey(key, "it contains a NUL character")
    try:
        key.encode()
    except UnicodeEncodeError:
        raise InvalidKey(key, "it is not valid Unicode text") from None
