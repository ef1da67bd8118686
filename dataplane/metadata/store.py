"""The engine's interface to the regional database, with one instance and one connection pool per process.

A change of an object is one statement, alone or in a batch. The SQL is in the module for each subject.

If `put`, `complete_upload`, `put_part` or `delete` is cancelled or fails with `MetadataUnavailable`, the commit may
still have happened. Any other error means that nothing was stored.
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Mapping, Sequence
from datetime import datetime
from uuid import UUID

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
from dataplane.errors import DomainError, InvalidKey
from dataplane.metadata.buckets import bucket_rows
from dataplane.metadata.database.batcher import DEFAULT_LIMITS, Batcher, BatchLimits
from dataplane.metadata.database.connection_slots import TransactionSlots
from dataplane.metadata.database.pool import MetadataPool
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
from dataplane.metadata.tasks.kinds import JournalKind
from dataplane.metadata.tiers.lookups import has_remote_part, remote_among, tier_ids
from dataplane.metadata.uploads import multipart, upload_listing
from dataplane.metadata.version_writer import VersionWriter
from dataplane.metadata.versions import (
    blob_refs,
    renaming,
)
from dataplane.metadata.versions.preconditions import guards
from dataplane.metadata.versions.updates import restore
from dataplane.metadata.versions.updates.attributes import AttributeUpdate, update_version
from dataplane.ports import Portion

PROBED_BYTES = 16 << 20
"""The size from which sending a body again costs so much that its commit first tests the connection."""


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
        self._writer = VersionWriter(self._pool, self._transaction_slots, limits)
        self._lookups: Batcher[KeyLookup, ObjectVersion | None] = Batcher(
            "lookups", lambda batch: lookup.current_batch(self._current, batch), limits=limits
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
        await asyncio.gather(self._writer.drain(), self._lookups.drain(), self._by_id.drain(), self._states.drain())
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
        item = KeyLookup(bucket.id, key, content)
        found = await self._lookups.submit(item)
        if content and lookup.lacks_parts(found):
            return await range_lookup.version_with_parts(self._current, item, None)
        return found

    async def lookup_version(
        self, bucket: BucketRecord, key: str, version_id: str, *, content: bool = True
    ) -> ObjectVersion | None:
        """Return the version with the given id, or None. The id "" denotes the null version."""
        if "\0" in key or "\0" in version_id:
            return None
        item = KeyLookup(bucket.id, key, content)
        found = await (
            self._by_id.submit((item, version_id)) if version_id else lookup.version(self._current, item, "")
        )
        if content and lookup.lacks_parts(found):
            return await range_lookup.version_with_parts(self._current, item, version_id)
        return found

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
        if new.size >= PROBED_BYTES:
            await self._find_primary()
        return await self._writer.put(bucket, new, conditions)

    async def previous_put(self, bucket: BucketRecord, token: PutToken) -> RecordedPut | None:
        """Return the result of an earlier put with this token, or None. Raises TokenReused if the request differed."""
        return await guards.previous_put(self._pool, bucket, token)

    async def delete(self, bucket: BucketRecord, items: Sequence[DeleteItem]) -> list[DeleteResult | DomainError]:
        """Delete each item independently and return the outcomes in order. Errors of one item are not raised."""
        return await self._writer.delete(bucket, items)

    async def rename(self, bucket: BucketRecord, wanted: RenameRequest) -> None:
        """Rename an object, replacing any object at the new key.

        Raises VersioningUnwanted, PreconditionFailed, TokenReused, NoSuchBucket, NoSuchKey, or OperationAborted if the
        source was overwritten after it was looked up.
        """
        _require_storable(wanted.key)
        async with self._transaction_slots.hold():
            await renaming.rename(self._pool, bucket, wanted)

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
        kind = JournalKind.TAGS if tags else JournalKind.NO_TAGS
        return await self._update(bucket, AttributeUpdate(key, version_id, kind, {"tags": dict(tags)}))

    async def put_acl(self, bucket: BucketRecord, version: ObjectVersion, acl: str) -> None:
        """Replace a version's ACL.

        Raises NoSuchBucket, or OperationAborted if the version was overwritten or deleted after it was looked up.
        """
        update = AttributeUpdate(version.key, version.version_id, JournalKind.ACL, {"acl": acl}, version.last_modified)
        await self._update(bucket, update)

    async def tier_names(self) -> Collection[str]:
        return await tier_ids(self.reads)

    async def has_remote_part(self, version: ObjectVersion) -> bool:
        return await has_remote_part(self.reads, version.row_id)

    async def remote_among(self, bucket: BucketRecord, versions: Sequence[tuple[str, str | None]]) -> list[int]:
        return await remote_among(self.reads, bucket.id, versions)

    async def restore(self, bucket: BucketRecord, version: ObjectVersion, until: datetime) -> None:
        """Mark an archived version as restored until `until`. Raises the same errors as `put_acl`."""
        async with self._transaction_slots.hold():
            await self._pool.transaction(
                lambda connection: restore.restore(connection, bucket, version, until), what=f"the key {version.key!r}"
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
        values = {"retain_until": retention and retention.until, "lock_mode": retention and retention.mode}
        update = AttributeUpdate(key, version_id, JournalKind.LOCK, values, bypass_governance=bypass_governance)
        await self._update(bucket, update)

    async def put_legal_hold(self, bucket: BucketRecord, key: str, version_id: str | None, *, on: bool) -> None:
        """Set or clear a version's legal hold. Raises ObjectLockDisabled or the errors of `put_tags`."""
        _require_storable(key)
        await self._update(bucket, AttributeUpdate(key, version_id, JournalKind.LOCK, {"legal_hold": on}))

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
        if part.size >= PROBED_BYTES:
            await self._find_primary()
        async with self._transaction_slots.hold():
            return await multipart.put_part(self._pool, bucket, upload_id, part, shared=shared, owed_shards=owed_shards)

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
        return await self._writer.put(bucket, new, conditions, upload_id)

    async def abort_upload(self, bucket: BucketRecord, upload_id: str) -> None:
        """Abort a multipart upload and release its parts. Raises NoSuchUpload."""
        async with self._transaction_slots.hold():
            await multipart.abort_upload(self._pool, bucket, upload_id)

    # Buckets and blobs

    async def bucket_state(self, bucket_id: int) -> BucketState | None:
        return await self._states.submit(bucket_id)

    async def has_public_versions(self, bucket_id: int) -> bool:
        return await bucket_rows.has_public_versions(self._pool, bucket_id)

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
        return await Inventory(self.pool).reload(version)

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

    async def _update(self, bucket: BucketRecord, update: AttributeUpdate) -> str | None:
        async with self._transaction_slots.hold():
            return await update_version(self._pool, bucket, update)

    async def _find_primary(self) -> None:
        """Replace the connections if their server has failed. Unlike a commit, the read that finds out is repeated."""
        await self._pool.now()


def _require_storable(key: str) -> None:
    if "\0" in key:
        raise InvalidKey(key, "it contains a NUL character")
    try:
        key.encode()
    except UnicodeEncodeError:
        raise InvalidKey(key, "it is not valid Unicode text") from None
