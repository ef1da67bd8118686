"""Puts, copies and renames objects. A copy normally verifies the stored data of its source and then shares it."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from dataclasses import replace
from functools import partial
from itertools import accumulate

from dataplane.contracts.buckets import BucketRecord, Versioning
from dataplane.contracts.checksums import Checksum, ChecksumAlgorithm, ChecksumType
from dataplane.contracts.objects import (
    CommitResult,
    NewVersion,
    ObjectAttributes,
    ObjectVersion,
    PartRecord,
    RenameRequest,
    WriteConditions,
    WriteKind,
)
from dataplane.contracts.preconditions import ANY_ETAG, require_for_rename, require_for_write
from dataplane.errors import NoSuchKey, NotFound, OperationAborted, PreconditionFailed, VersioningUnwanted
from dataplane.objects.commit import Committer
from dataplane.objects.get import require_content
from dataplane.objects.ingest import Ingest, StoredBody
from dataplane.objects.metadata_port import MetadataPort
from dataplane.objects.reread import ForeignContent, PartOutline, StoredDataReader
from dataplane.objects.results import PutResult
from dataplane.objects.settings import MAX_PART_BYTES, ObjectSettings
from dataplane.objects.sse import encrypt_checksums, is_unencrypted, kept_etag, require_object_key, shares_bytes
from dataplane.objects.staging_gate import StagingGate
from dataplane.ports import Body


class PutService:
    """Performs puts and copies. Each process has one instance."""

    def __init__(
        self,
        metadata: MetadataPort,
        ingest: Ingest,
        committer: Committer,
        reread: StoredDataReader,
        settings: ObjectSettings,
    ) -> None:
        self._metadata = metadata
        self._ingest = ingest
        self._committer = committer
        self._reread = reread
        self._settings = settings
        self._staging = StagingGate(metadata.slowed_buckets)

    async def put(
        self,
        bucket: BucketRecord,
        key: str,
        body: Body,
        attributes: ObjectAttributes,
        *,
        conditions: WriteConditions,
        kind: WriteKind,
    ) -> PutResult:
        """Store a body and commit it as a new version.

        Raises the body's errors, `PreconditionFailed`, `NoSuchBucket` or `Unavailable`.
        """
        seal = attributes.seal
        object_key = None if seal is None else require_object_key(seal, key)
        profile = self._settings.profile_for(bucket, attributes.storage_class)
        compress = self._settings.compression.selects(bucket, key, attributes)
        stored = await self._ingest.take(
            body,
            inline=True,
            compress=compress,
            key=object_key,
            profile=profile,
            storage_class=attributes.storage_class,
        )
        new = NewVersion(
            bucket_id=bucket.id,
            key=key,
            size=stored.size,
            etag=kept_etag(conditions, seal) or stored.etag,
            attributes=attributes,
            checksum=stored.checksum,
            inline=stored.inline,
            blob=stored.blob,
            owed_shards=stored.owed_shards,
            kind=kind,
        )
        await self._staging.admit(new)
        to_store = new if seal is None else encrypt_checksums(new)
        committed = await self._committer.commit(stored, lambda: self._metadata.put(bucket, to_store, conditions))
        return PutResult(new.etag, committed.version_id, new.checksum, new.size, committed.last_modified)

    async def copy(
        self,
        source: ObjectVersion,
        bucket: BucketRecord,
        key: str,
        attributes: ObjectAttributes,
        *,
        conditions: WriteConditions,
        checksum_algorithm: ChecksumAlgorithm | None,
        share: bool,
    ) -> PutResult:
        """Create a copy of `source`, which must have been looked up with its content.

        The copy keeps the parts and the ETag of its source, and with `share` also its shards. It is written like a new
        object if the SSE-C or SSE-KMS object key differs, or if the source is unencrypted and the node now encrypts.
        It gets its own data if the destination's setting compresses or decompresses it, or if the source has been
        replaced or deleted meanwhile. The source's shards outlast that by the grace period.

        Raises `ObjectDamaged` if the source is unreadable. A copy onto itself raises `OperationAborted` with
        `is_outdated` if the key's content has changed meanwhile, because it would undo that change.
        """
        require_content(source)
        if source.packed and not source.packed.original_blob_id and source.size <= self._settings.inline_bytes:
            source = await self._reread.unpack(source)
        if source.inline is None:
            await self._check_conditions(bucket, key, conditions)
        copy = partial(self._copy, source, bucket, key, attributes, checksum_algorithm=checksum_algorithm, share=share)
        if not _is_in_place(source, bucket, key) or conditions.if_match not in (None, ANY_ETAG):
            return await copy(conditions=conditions)
        try:
            return await copy(conditions=replace(conditions, if_match=source.etag))
        except (NoSuchKey, PreconditionFailed) as error:
            if isinstance(error, PreconditionFailed) and error.condition != "If-Match":
                raise
            raise OperationAborted(f"the key {key!r}", is_outdated=True) from error

    async def _copy(
        self,
        source: ObjectVersion,
        bucket: BucketRecord,
        key: str,
        attributes: ObjectAttributes,
        *,
        conditions: WriteConditions,
        checksum_algorithm: ChecksumAlgorithm | None,
        share: bool,
    ) -> PutResult:
        source = _flatten_single_part(source)
        checksum = source.checksum
        becomes_encrypted = self._settings.encrypt_at_rest and is_unencrypted(source)
        compress = self._settings.compression.selects(bucket, key, attributes)
        converts = await self._reread.needs_conversion(source, 0, source.size, compress=compress)
        if becomes_encrypted or (converts and source.inline) or not shares_bytes(source, attributes.seal):
            algorithm = checksum_algorithm or (checksum.algorithm if checksum is not None else None)
            body = self._reread.body(source, 0, source.size, algorithm)
            return await self.put(bucket, key, body, attributes, conditions=conditions, kind=WriteKind.COPY)
        needs_shards = converts or source.packed is not None or (not share and source.inline is None)
        is_in_place = _is_in_place(source, bucket, key)
        if checksum_algorithm is not None and not _has_full_checksum(checksum, checksum_algorithm):
            checksum = await self._reread.checksum(source, 0, source.size, checksum_algorithm)
        elif not needs_shards and not is_in_place:  # A copy in place leaves the key's content as it is.
            await self._reread.verify(source, 0, source.size)
        new = NewVersion(
            bucket_id=bucket.id,
            key=key,
            size=source.size,
            etag=source.etag,
            attributes=attributes,
            checksum=checksum,
            inline=source.inline,
            blob=source.blob,
            parts=source.parts,
            shared=source.inline is None,
            kind=WriteKind.COPY,
        )
        committed = None if needs_shards else await self._share(bucket, encrypt_checksums(new), conditions)
        if committed is None:
            committed = await self._rewrite(source, bucket, encrypt_checksums(new), conditions)
        return PutResult(new.etag, committed.version_id, new.checksum, new.size, committed.last_modified)

    async def copy_foreign(
        self,
        source: ObjectVersion,
        content: ForeignContent,
        bucket: BucketRecord,
        attributes: ObjectAttributes,
        conditions: WriteConditions,
    ) -> PutResult:
        """Copy an unsealed version of another region to its key. It keeps its parts and its ETag as in `copy`."""
        if len(content.parts) < 2 or attributes.seal is not None:
            body = content.body(source.size, None if source.checksum is None else source.checksum.algorithm)
            return await self.put(bucket, source.key, body, attributes, conditions=conditions, kind=WriteKind.COPY)
        new = NewVersion(
            bucket.id, source.key, source.size, source.etag, attributes, source.checksum, kind=WriteKind.COPY
        )
        bodies = ((part, content.body(part.size)) for part in content.parts)
        committed = await self._write_parts(bodies, bucket, new, conditions)
        return PutResult(new.etag, committed.version_id, new.checksum, new.size, committed.last_modified)

    async def _share(self, bucket: BucketRecord, new: NewVersion, conditions: WriteConditions) -> CommitResult | None:
        """Commit a copy with the stored data of its source. Return None if that data has been released."""
        await self._staging.admit(new)
        try:
            return await self._metadata.put(bucket, new, conditions)
        except OperationAborted as error:
            if not error.is_outdated:
                raise
        return None

    async def rename(self, bucket: BucketRecord, wanted: RenameRequest) -> None:
        """Rename an opened version. If it replaces an object, it is verified first, in full up to a copy's size."""
        source = wanted.source
        replaced = await self._metadata.lookup(bucket, wanted.key, content=False) if source.key != wanted.key else None
        if replaced is not None:
            state = await self._metadata.bucket_state(bucket.id)
            if state is not None and state.versioning is not Versioning.UNVERSIONED:
                raise VersioningUnwanted(bucket.name)
            if not (wanted.token and await self._metadata.was_renamed(bucket, wanted.token, wanted.request)):
                require_for_rename(wanted.conditions, exists=True, etag=replaced.etag, created=replaced.last_modified)
            if source.size <= MAX_PART_BYTES:
                await self._reread.verify(source, 0, source.size)
            else:
                await self._reread.verify_presence(source)
        await self._metadata.rename(bucket, wanted)

    async def _check_conditions(self, bucket: BucketRecord, key: str, conditions: WriteConditions) -> None:
        """Fail before a long read if S3's preconditions do not hold. The commit checks them again."""
        if not conditions.has_preconditions:
            return
        found = await self._metadata.lookup(bucket, key, content=False)
        if found is None or found.delete_marker:
            require_for_write(conditions, key, exists=False, etag="", created=None, size=0)
        else:
            require_for_write(
                conditions, key, exists=True, etag=found.etag, created=found.last_modified, size=found.size
            )

    async def _rewrite(
        self, source: ObjectVersion, bucket: BucketRecord, new: NewVersion, conditions: WriteConditions
    ) -> CommitResult:
        if new.parts:
            starts = accumulate((part.size for part in new.parts), initial=0)
            bodies = (
                (part, self._reread.body(source, start, start + part.size, None))
                for part, start in zip(new.parts, starts, strict=False)
            )
            return await self._write_parts(bodies, bucket, new, conditions)
        stored = await self._store_blob(self._reread.body(source, 0, source.size, None), bucket, new)
        new = replace(new, blob=stored.blob, owed_shards=stored.owed_shards, shared=False)
        return await self._committer.commit(stored, partial(self._metadata.put, bucket, new, conditions))

    async def _write_parts(
        self,
        bodies: Iterable[tuple[PartRecord | PartOutline, Body]],
        bucket: BucketRecord,
        new: NewVersion,
        conditions: WriteConditions,
    ) -> CommitResult:
        """Commit `new` with a new blob for each part.

        A temporary upload references the finished parts, or the orphan sweep would remove them during a long copy.
        """
        # Clients can see the upload, so completing it must not create a locked or public object.
        attributes = replace(new.attributes, retain_until=None, lock_mode="", legal_hold=None, acl="")
        upload = await self._metadata.create_upload(bucket, new.key, attributes, None, None)
        try:
            parts = []
            for original, body in bodies:
                stored = await self._store_blob(body, bucket, new)
                assert stored.blob is not None, "a part is never stored inline"
                part = PartRecord(original.number, original.size, original.etag, stored.blob, original.checksum)
                add = partial(self._metadata.put_part, bucket, upload.upload_id, part, owed_shards=stored.owed_shards)
                await self._committer.commit(stored, add)
                parts.append(part)
            return await self._metadata.put(bucket, replace(new, parts=tuple(parts), shared=True), conditions)
        finally:
            with suppress(NotFound):
                await self._metadata.abort_upload(bucket, upload.upload_id)

    async def _store_blob(self, body: Body, bucket: BucketRecord, new: NewVersion) -> StoredBody:
        seal = new.attributes.seal
        return await self._ingest.take(
            body,
            inline=False,
            compress=self._settings.compression.selects(bucket, new.key, new.attributes),
            key=None if seal is None else require_object_key(seal, new.key),
            profile=self._settings.profile_for(bucket, new.attributes.storage_class),
            storage_class=new.attributes.storage_class,
        )


def _is_in_place(source: ObjectVersion, bucket: BucketRecord, key: str) -> bool:
    return source.is_current and (source.bucket_id, source.key) == (bucket.id, key)


def _flatten_single_part(source: ObjectVersion) -> ObjectVersion:
    """Convert a single-part object to an ordinary one, since the part's ETag and checksum cover all its data."""
    if len(source.parts) != 1:
        return source
    (part,) = source.parts
    return replace(source, etag=part.etag, checksum=part.checksum, blob=part.blob, parts=(), part_count=0)


def _has_full_checksum(checksum: Checksum | None, algorithm: ChecksumAlgorithm) -> bool:
    return checksum is not None and checksum.algorithm is algorithm and checksum.type is ChecksumType.FULL_OBJECT
