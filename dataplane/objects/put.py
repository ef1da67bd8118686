"""Puts and copies objects. A copy normally shares the stored data of its source."""

from __future__ import annotations

from dataclasses import replace

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.checksums import Checksum, ChecksumAlgorithm, ChecksumType
from dataplane.contracts.objects import NewVersion, ObjectAttributes, ObjectVersion, WriteConditions, WriteKind
from dataplane.objects.commit import Committer
from dataplane.objects.ingest import Ingest
from dataplane.objects.metadata_port import MetadataPort
from dataplane.objects.reread import StoredDataReader
from dataplane.objects.results import PutResult
from dataplane.objects.settings import ObjectSettings
from dataplane.objects.sse import encrypt_checksums, is_unencrypted, require_object_key, shares_bytes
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
        stored = await self._ingest.take(body, inline=True, key=object_key, profile=profile)
        new = NewVersion(
            bucket_id=bucket.id,
            key=key,
            size=stored.size,
            etag=stored.etag,
            attributes=attributes,
            checksum=stored.checksum,
            inline=stored.inline,
            blob=stored.blob,
            owed_shards=stored.owed_shards,
            kind=kind,
        )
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
    ) -> PutResult:
        """Create a copy that shares the data of `source`, which must have been looked up with its content.

        Shared data is read only if a new checksum is needed. A multipart source's ETag is retained, because an MD5 of
        the whole object would require reading it. The data is rewritten only if the SSE-C or SSE-KMS object key differs
        between source and copy, or if the source is unencrypted and the node now encrypts at rest.

        Raises `OperationAborted` if the source was deleted concurrently.
        """
        source = _flatten_single_part(source)
        checksum = source.checksum
        becomes_encrypted = self._settings.encrypt_at_rest and is_unencrypted(source)
        if becomes_encrypted or not shares_bytes(source, attributes.seal):
            algorithm = checksum_algorithm or (checksum.algorithm if checksum is not None else None)
            body = self._reread.body(source, 0, source.size, algorithm)
            return await self.put(bucket, key, body, attributes, conditions=conditions, kind=WriteKind.COPY)
        if checksum_algorithm is not None and not _has_full_checksum(checksum, checksum_algorithm):
            checksum = await self._reread.checksum(source, 0, source.size, checksum_algorithm)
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
        committed = await self._metadata.put(bucket, encrypt_checksums(new), conditions)
        return PutResult(new.etag, committed.version_id, new.checksum, new.size, committed.last_modified)


def _flatten_single_part(source: ObjectVersion) -> ObjectVersion:
    """Convert a single-part object to an ordinary one, since the part's ETag and checksum cover all its data."""
    if len(source.parts) != 1:
        return source
    (part,) = source.parts
    return replace(source, etag=part.etag, checksum=part.checksum, blob=part.blob, parts=(), part_count=0)


def _has_full_checksum(checksum: Checksum | None, algorithm: ChecksumAlgorithm) -> bool:
    return checksum is not None and checksum.algorithm is algorithm and checksum.type is ChecksumType.FULL_OBJECT
