"""The public interface of the storage engine, with one method per object operation.

It performs no authorization. An import contract therefore lets only the S3 gateway and the native API use its writes.
Background work reads through `ObjectReader` and writes through `dataplane.objects.delegation`.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from datetime import datetime

from dataplane.contracts.buckets import BucketRecord, DefaultRetention, Retention, Versioning
from dataplane.contracts.checksums import Checksum, ChecksumAlgorithm, ChecksumType
from dataplane.contracts.guards import PutToken, RecordedPut
from dataplane.contracts.objects import (
    NO_CONDITIONS,
    CompletedPart,
    DeleteItem,
    DeleteResult,
    ObjectAttributes,
    ObjectVersion,
    PartRecord,
    RenameRequest,
    UploadRecord,
    WriteConditions,
    WriteKind,
)
from dataplane.contracts.pages import PartPage, UploadPage
from dataplane.contracts.seals import ObjectSeal
from dataplane.crypto.envelope import Envelope
from dataplane.errors import DomainError, StorageFull
from dataplane.objects.commit import Committer
from dataplane.objects.get import GetService
from dataplane.objects.ingest import Ingest
from dataplane.objects.metadata_port import MetadataPort
from dataplane.objects.multipart import MultipartService, UploadOrId
from dataplane.objects.put import PutService
from dataplane.objects.reader import ObjectReader
from dataplane.objects.reread import ForeignContent, StoredDataReader
from dataplane.objects.results import PutResult
from dataplane.objects.settings import ObjectSettings
from dataplane.objects.sse import SealService, decrypt_part_checksums
from dataplane.objects.upload_spool import ChooseDrive
from dataplane.ports import Body
from dataplane.runtime.bulk import bulk_threads
from dataplane.shards.reading.reader import ShardReader
from dataplane.shards.writing.writer import ShardWriter
from dataplane.usage.quotas import NO_RESERVATION, QuotaEnforcer, QuotaReservation

WriteCheck = Callable[[], Awaitable[None]]


class ObjectStore(ObjectReader):
    """The storage engine, one per process. Close it before the transport and the metadata store that it uses."""

    def __init__(
        self,
        metadata: MetadataPort,
        writer: ShardWriter,
        reader: ShardReader,
        envelope: Envelope,
        settings: ObjectSettings | None = None,
        *,
        require_space: WriteCheck | None = None,
        confirm_commit: WriteCheck | None = None,
        quotas: QuotaEnforcer | None = None,
        spool_drives: ChooseDrive | None = None,
    ) -> None:
        """Create the engine. `require_space` raises `StorageFull` if the database is full. Deletes do not call it.

        `confirm_commit` raises `MetadataUnavailable` if the object that was just committed must not be acknowledged.
        """
        settings = settings or ObjectSettings()
        super().__init__(metadata, GetService(metadata, reader, envelope))
        self.require_space = require_space or _skip_space_check
        self._confirm_commit = confirm_commit
        self._quotas = quotas
        self.spool_drives = spool_drives
        self._writer = writer
        self._digest_pool = bulk_threads(settings.digest_threads, "digest")
        self._committer = Committer()
        self.seals = SealService(envelope.object_keys)
        reread = StoredDataReader(self._reading, self._digest_pool)
        ingest = Ingest(writer, envelope, self._digest_pool, settings, spool_drives)
        self._put_service = PutService(metadata, ingest, self._committer, reread, settings)
        self._multipart = MultipartService(
            metadata, ingest, self._committer, reread, settings, object_keys=envelope.object_keys
        )

    async def close(self) -> None:
        """Wait for commits and shard writes in progress. No new calls may be made from now on."""
        await self._committer.close()
        await self._writer.close()
        self._digest_pool.shutdown(wait=True)

    # Writing

    async def put(
        self,
        bucket: BucketRecord,
        key: str,
        body: Body,
        attributes: ObjectAttributes,
        conditions: WriteConditions = NO_CONDITIONS,
        *,
        kind: WriteKind = WriteKind.PUT,
    ) -> PutResult:
        """Store a body under a key.

        A failure commits nothing and leaves no shards, except that the outcome is unknown after `MetadataUnavailable`
        or a cancellation. Raises the body's errors, `PreconditionFailed`, `NoSuchBucket`, `StorageFull`,
        `QuorumNotReached` or `StorageQuotaExceeded`.
        """
        await self.require_space()
        async with self.reserve_quota(bucket, objects=1, size=body.length or 0) as reservation:
            body = reservation.bounded(body)
            result = await self._put_service.put(bucket, key, body, attributes, conditions=conditions, kind=kind)
        return await self._confirmed(result)

    async def _confirmed(self, result: PutResult) -> PutResult:
        if self._confirm_commit is not None:
            await self._confirm_commit()
        return result

    async def previous_put(self, bucket: BucketRecord, token: PutToken) -> RecordedPut | None:
        """Return the result of an earlier put with this token, or None.

        Tokens are stored for at least a day. Raises `TokenReused` if the request differed.
        """
        return await self._metadata.previous_put(bucket, token)

    async def copy(  # noqa: PLR0917
        self,
        source_bucket: BucketRecord,
        source: ObjectVersion,
        bucket: BucketRecord,
        key: str,
        attributes: ObjectAttributes,
        conditions: WriteConditions = NO_CONDITIONS,
        *,
        checksum_algorithm: ChecksumAlgorithm | None = None,
        share: bool = True,
    ) -> PutResult:
        """Copy the opened version `source` to another key or the same one. Without `share`, it gets its own shards.

        An SSE-C or SSE-KMS source must first be passed to `seals.unlock`. Its data is shared if the copy has the same
        object key (see the `like` argument of `seals.make`). Tenants never share data, because the storage class of a
        copy would change the drives, the tier and the redundancy of its source.
        """
        if source.bucket_id != source_bucket.id:
            raise ValueError(f"the version of {source.key!r} is not of the bucket {source_bucket.name!r}")
        await self.require_space()
        async with self.reserve_quota(bucket, objects=1, size=source.size):
            result = await self._put_service.copy(
                source,
                bucket,
                key,
                attributes,
                conditions=conditions,
                checksum_algorithm=checksum_algorithm,
                share=share and source_bucket.tenant_id == bucket.tenant_id,
            )
        return await self._confirmed(result)

    async def copy_foreign(
        self,
        source: ObjectVersion,
        content: ForeignContent,
        bucket: BucketRecord,
        attributes: ObjectAttributes,
        conditions: WriteConditions,
    ) -> PutResult:
        """Copy a version of another region to its key in `bucket`. `content` is read only after the quota's check."""
        await self.require_space()
        async with self.reserve_quota(bucket, objects=1, size=source.size):
            result = await self._put_service.copy_foreign(source, content, bucket, attributes, conditions)
        return await self._confirmed(result)

    async def delete(self, bucket: BucketRecord, items: Sequence[DeleteItem]) -> list[DeleteResult | DomainError]:
        """Delete the items and return one outcome for each, in order. A task removes the shards later."""
        return await self._metadata.delete(bucket, items)

    async def rename(self, bucket: BucketRecord, wanted: RenameRequest) -> None:
        """Atomically change an object's key without copying its data. The bucket must be unversioned.

        Raises `VersioningUnwanted`, `PreconditionFailed`, `NoSuchKey`, `TokenReused`, `ObjectDamaged`, or
        `OperationAborted` if the source was overwritten after it was looked up.
        """
        if (wanted.source.seal is None) != (wanted.seal is None):
            raise ValueError(f"the seal of {wanted.source.key!r} has to be made for the new key")
        await self._put_service.rename(bucket, wanted)

    async def was_renamed(self, bucket: BucketRecord, token: str, request: bytes) -> bool:
        """Return whether a rename with this client token has completed, in which case a missing source is no error."""
        return await self._metadata.was_renamed(bucket, token, request)

    async def put_tags(
        self, bucket: BucketRecord, key: str, version_id: str | None, tags: Mapping[str, str]
    ) -> str | None:
        """Replace all tags of a version and return its id."""
        if tags:
            await self.require_space()
        return await self._metadata.put_tags(bucket, key, version_id, tags)

    async def delete_tags(self, bucket: BucketRecord, key: str, version_id: str | None) -> str | None:
        return await self._metadata.put_tags(bucket, key, version_id, {})

    async def put_acl(self, bucket: BucketRecord, version: ObjectVersion, acl: str) -> None:
        """Replace a version's ACL. Raises `OperationAborted` if it was overwritten or deleted after the lookup."""
        await self._metadata.put_acl(bucket, version, acl)

    async def restore(self, bucket: BucketRecord, version: ObjectVersion, until: datetime) -> None:
        """Mark an archived version as restored until `until`. Raises the same errors as `put_acl`."""
        await self._metadata.restore(bucket, version, until)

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

        An active retention can only be extended, unless it is in GOVERNANCE mode and `bypass_governance` is set. Other
        changes raise `ObjectLocked`.
        """
        await self._metadata.put_retention(bucket, key, version_id, retention, bypass_governance=bypass_governance)

    async def put_legal_hold(self, bucket: BucketRecord, key: str, version_id: str | None, *, on: bool) -> None:
        await self._metadata.put_legal_hold(bucket, key, version_id, on=on)

    # Multipart uploads

    async def create_upload(
        self,
        bucket: BucketRecord,
        key: str,
        attributes: ObjectAttributes,
        checksum_algorithm: ChecksumAlgorithm | None = None,
        checksum_type: ChecksumType | None = None,
    ) -> UploadRecord:
        """Start a multipart upload.

        Raises `StorageQuotaExceeded` if the quota is already used up, so that the client does not have to send a part
        to find out.
        """
        await self.require_space()
        async with self.reserve_quota(bucket, objects=1, size=1) as reservation:
            upload = await self._multipart.create(bucket, key, attributes, checksum_algorithm, checksum_type)
            reservation.release()
            return upload

    async def upload(self, bucket: BucketRecord, key: str, upload_id: str) -> UploadRecord:
        """Return an upload in progress. Raises `NoSuchUpload` if it is unknown, completed or aborted."""
        return await self._metadata.upload(bucket, key, upload_id)

    async def upload_part(  # noqa: PLR0917
        self,
        bucket: BucketRecord,
        key: str,
        upload: UploadOrId,
        number: int,
        body: Body,
        seal: ObjectSeal | None = None,
    ) -> PartRecord:
        """Store a part. In all upload methods, `seal` holds the unwrapped object key of an SSE-C or SSE-KMS upload."""
        await self.require_space()
        async with self.reserve_quota(bucket, size=body.length or 0) as reservation:
            return await self._multipart.put_part(bucket, key, upload, number, reservation.bounded(body), seal=seal)

    async def upload_part_copy(  # noqa: PLR0917
        self,
        bucket: BucketRecord,
        key: str,
        upload: UploadOrId,
        number: int,
        source: ObjectVersion,
        start: int,
        stop: int,
        seal: ObjectSeal | None = None,
        *,
        share: bool = True,
    ) -> PartRecord:
        """Store the bytes [start, stop) of the opened version `source` as a part, sharing a whole blob if possible.

        `share` must be false if the source belongs to another tenant; see `copy`.
        """
        await self.require_space()
        async with self.reserve_quota(bucket, size=stop - start):
            return await self._multipart.copy_part(
                bucket, key, upload, number, source=source, start=start, stop=stop, seal=seal, share=share
            )

    async def complete_upload(
        self,
        bucket: BucketRecord,
        key: str,
        upload: UploadOrId,
        parts: Sequence[CompletedPart],
        conditions: WriteConditions = NO_CONDITIONS,
        *,
        checksum: Checksum | None = None,
        object_size: int | None = None,
        seal: ObjectSeal | None = None,
    ) -> PutResult:
        """Atomically create the object from the listed parts. A repeated call returns the same result.

        The parts' bytes were counted against the quota when they were uploaded.
        """
        with suppress(StorageFull):  # The object's row needs redundancy, but it only replaces the upload's rows.
            await self.require_space()
        is_new = bucket.quotas is not None and await self._multipart.is_open(bucket, key, upload)
        async with self.reserve_quota(bucket, objects=int(is_new)):
            result = await self._multipart.complete(
                bucket,
                key,
                upload,
                parts,
                conditions=conditions,
                checksum=checksum,
                object_size=object_size,
                seal=seal,
            )
        return await self._confirmed(result)

    async def abort_upload(self, bucket: BucketRecord, key: str, upload_id: str) -> None:
        await self._metadata.upload(bucket, key, upload_id)
        await self._metadata.abort_upload(bucket, upload_id)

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
        return await self._metadata.list_uploads(
            bucket,
            prefix=prefix,
            delimiter=delimiter,
            after_key=after_key,
            after_upload_id=after_upload_id or None,
            limit=limit,
        )

    async def list_parts(
        self, bucket: BucketRecord, upload_id: str, *, after: int = 0, limit: int = 1000, seal: ObjectSeal | None = None
    ) -> PartPage:
        page = await self._metadata.list_parts(bucket, upload_id, after=after, limit=limit)
        return PartPage(decrypt_part_checksums(page.parts, seal), page.next_number)

    # Buckets

    async def set_versioning(self, bucket: BucketRecord, versioning: Versioning) -> None:
        await self._metadata.set_versioning(bucket.id, versioning)

    async def set_object_lock(self, bucket: BucketRecord, default: DefaultRetention | None) -> None:
        """Enable Object Lock permanently and replace the default retention. Versioning must be enabled."""
        await self._metadata.set_object_lock(bucket.id, default)

    def reserve_quota(self, bucket: BucketRecord, *, objects: int = 0, size: int = 0) -> QuotaReservation:
        """Return a context manager that reserves quota in the bucket for the duration of a write."""
        if bucket.quotas is None or self._quotas is None:
            return NO_RESERVATION
        return self._quotas.reserve_quota(bucket, objects=objects, size=size)


def writable(objects: ObjectReader) -> ObjectStore:
    """Return the whole engine. An import contract limits this module to the code that authorizes writes."""
    assert isinstance(objects, ObjectStore), "every reader is part of a store"
    return objects


async def _skip_space_check() -> None:
    return
