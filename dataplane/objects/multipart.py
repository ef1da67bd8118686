"""Implements multipart uploads. Each part is a separate blob, so completing an upload moves no data."""

from __future__ import annotations

import hashlib
import itertools
from collections.abc import Sequence
from dataclasses import replace

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.checksums import Checksum, ChecksumAlgorithm, ChecksumType
from dataplane.contracts.guards import import_of, original_version_id
from dataplane.contracts.objects import (
    NULL_VERSION,
    CompletedPart,
    NewVersion,
    ObjectAttributes,
    ObjectVersion,
    PartRecord,
    UploadRecord,
    WriteConditions,
)
from dataplane.contracts.seals import ObjectSeal
from dataplane.contracts.storage import BlobRecord
from dataplane.crypto.object_keys import ObjectKeyRing
from dataplane.errors import (
    ChecksumMismatch,
    EntityTooLarge,
    EntityTooSmall,
    InvalidArgument,
    InvalidPart,
    InvalidPartOrder,
    NoSuchUpload,
    OperationAborted,
)
from dataplane.objects.checksums import default_type, multipart_checksum, supports_type
from dataplane.objects.commit import Committer
from dataplane.objects.get import extents
from dataplane.objects.ingest import Ingest
from dataplane.objects.metadata_port import MetadataPort
from dataplane.objects.reread import StoredDataReader
from dataplane.objects.results import PutResult
from dataplane.objects.settings import ObjectSettings
from dataplane.objects.sse import decrypt_part_checksums, is_unencrypted, kept_etag, require_object_key
from dataplane.ports import Body

_LIST_PAGE = 1000
_NO_ATTRIBUTES = ObjectAttributes()

UploadOrId = UploadRecord | str
"""An upload that the request has looked up already, which saves a query, or else its ID."""


class MultipartService:
    """Performs the steps of multipart uploads. Each process has one instance."""

    def __init__(
        self,
        metadata: MetadataPort,
        ingest: Ingest,
        committer: Committer,
        reread: StoredDataReader,
        settings: ObjectSettings,
        *,
        object_keys: ObjectKeyRing,
    ) -> None:
        self._object_keys = object_keys
        self._metadata = metadata
        self._ingest = ingest
        self._committer = committer
        self._reread = reread
        self._settings = settings

    async def create(
        self,
        bucket: BucketRecord,
        key: str,
        attributes: ObjectAttributes,
        algorithm: ChecksumAlgorithm | None,
        kind: ChecksumType | None,
    ) -> UploadRecord:
        """Start an upload. Raises `InvalidArgument` if the checksum type does not suit the algorithm."""
        if algorithm is not None:
            kind = kind or default_type(algorithm)
            if not supports_type(algorithm, kind):
                raise InvalidArgument("x-amz-checksum-type", kind.value, f"{algorithm.value} cannot be of this type.")
        elif kind is not None:
            raise InvalidArgument("x-amz-checksum-type", kind.value, "it needs a checksum algorithm beside it.")
        return await self._metadata.create_upload(bucket, key, attributes, algorithm, kind)

    async def is_open(self, bucket: BucketRecord, key: str, upload: UploadOrId) -> bool:
        """Return whether the upload exists and has been neither completed nor aborted."""
        try:
            await self._find(bucket, key, upload)
        except NoSuchUpload:
            return False
        return True

    async def put_part(
        self, bucket: BucketRecord, key: str, upload: UploadOrId, number: int, body: Body, *, seal: ObjectSeal | None
    ) -> PartRecord:
        """Store a part, replacing any earlier one with the same number.

        `seal` holds the unwrapped object key of an SSE-C or SSE-KMS upload. Raises `CustomerKeyNeeded` if the upload
        needs it and none is given, `NoSuchUpload`, or the body's errors.
        """
        self._check_number(number)
        upload = await self._find(bucket, key, upload)
        return await self._store_part(bucket, upload, number, body, seal)

    async def copy_part(
        self,
        bucket: BucketRecord,
        key: str,
        upload: UploadOrId,
        number: int,
        *,
        source: ObjectVersion,
        start: int,
        stop: int,
        seal: ObjectSeal | None,
        share: bool,
    ) -> PartRecord:
        """Store the bytes [start, stop) of `source` as a part.

        With `share`, a range that is exactly one blob is verified and shared. Other data is copied. SSE-C and
        SSE-KMS data is always copied, because all parts of an upload use one object key. So is unencrypted data if the
        node now encrypts at rest, data that the destination's setting compresses or decompresses, and a blob that has
        been released meanwhile.
        """
        self._check_number(number)
        upload = await self._find(bucket, key, upload)
        sealed = source.seal is not None or upload.attributes.seal is not None
        becomes_encrypted = self._settings.encrypt_at_rest and is_unencrypted(source)
        whole = None if sealed or becomes_encrypted or not share else _whole_blob(source, start, stop)
        compress = self._settings.compression.selects(bucket, key, upload.attributes)
        algorithm = upload.checksum_algorithm
        if whole is not None and not await self._reread.needs_conversion(source, start, stop, compress=compress):
            blob, etag, checksum = whole
            if algorithm is not None and (checksum is None or checksum.algorithm is not algorithm):
                checksum = await self._reread.checksum(source, start, stop, algorithm)
            else:
                await self._reread.verify(source, start, stop)
            part = PartRecord(number, stop - start, etag, blob, checksum)
            try:
                return await self._metadata.put_part(bucket, upload.upload_id, part, shared=True)
            except OperationAborted as error:
                if not error.is_outdated:
                    raise
        return await self._store_part(bucket, upload, number, self._reread.body(source, start, stop, algorithm), seal)

    async def complete(
        self,
        bucket: BucketRecord,
        key: str,
        upload: UploadOrId,
        named: Sequence[CompletedPart],
        *,
        conditions: WriteConditions,
        checksum: Checksum | None,
        object_size: int | None,
        seal: ObjectSeal | None,
    ) -> PutResult:
        """Atomically create the object from the listed parts and release all other parts.

        `seal` holds the unwrapped object key of an SSE-C or SSE-KMS upload. Without it, encrypted parts are matched
        only by ETag. Their checksums, which were verified on upload, are then combined when the object is read with its
        key.

        Repeating a successful completion returns the same result while the object exists. Raises `InvalidPartOrder`,
        `InvalidPart`, `EntityTooSmall`, `ChecksumMismatch`, `InvalidArgument`, `NoSuchUpload`, `PreconditionFailed` or
        `ChangedSince`.
        """
        if not named:
            raise InvalidArgument("parts", 0, "a completion must name at least one part.")
        if any(first.number >= second.number for first, second in itertools.pairwise(named)):
            raise InvalidPartOrder
        upload_id = upload if isinstance(upload, str) else upload.upload_id
        try:
            upload = await self._find(bucket, key, upload)
            stored = await self._stored_parts(bucket, upload_id)
        except NoSuchUpload:
            return await self._repeat(bucket, key, upload_id, named, conditions)
        if seal is not None:
            stored = {part.number: part for part in decrypt_part_checksums(stored.values(), seal)}
        parts = [_matching(stored, part) for part in named]
        self._check_sizes(parts, object_size, is_import=import_of(conditions) is not None)
        if (
            original_version_id(conditions)
            and checksum is not None
            and checksum.algorithm is not upload.checksum_algorithm
        ):
            whole: Checksum | None = await self._verified(upload, parts, checksum, seal)
        else:
            whole = self._object_checksum(upload, parts, checksum)
        new = NewVersion(
            bucket_id=bucket.id,
            key=key,
            size=sum(part.size for part in parts),
            etag=kept_etag(conditions, upload.attributes.seal) or multipart_etag([part.etag for part in parts]),
            attributes=self._under_current_key(upload.attributes),
            checksum=whole,
            parts=tuple(parts),
        )
        to_store = new if seal is None else replace(new, checksum=require_object_key(seal, key).hide(whole))
        committed = await self._metadata.complete_upload(bucket, upload_id, to_store, conditions)
        return PutResult(new.etag, committed.version_id, new.checksum, new.size, committed.last_modified)

    async def _repeat(
        self,
        bucket: BucketRecord,
        key: str,
        upload_id: str,
        requested: Sequence[CompletedPart],
        conditions: WriteConditions,
    ) -> PutResult:
        """Return the original result for a repeated completion.

        Raises `NoSuchUpload` unless the completed object still exists and has the ETag of the listed parts.
        """
        try:
            etag = multipart_etag([part.etag for part in requested])
        except ValueError:
            raise NoSuchUpload(upload_id) from None
        if (imported := import_of(conditions)) is not None:
            etag = imported.etag or etag
        new = NewVersion(bucket_id=bucket.id, key=key, size=0, etag=etag, attributes=_NO_ATTRIBUTES)
        committed = await self._metadata.complete_upload(bucket, upload_id, new, conditions)
        version_id = NULL_VERSION if committed.version_id is None else committed.version_id
        version = await self._metadata.lookup_version(bucket, key, version_id, content=False)
        if version is None or (version.etag, version.last_modified) != (etag, committed.last_modified):
            raise NoSuchUpload(upload_id)
        return PutResult(etag, committed.version_id, version.checksum, version.size, committed.last_modified)

    async def _store_part(
        self, bucket: BucketRecord, upload: UploadRecord, number: int, body: Body, seal: ObjectSeal | None
    ) -> PartRecord:
        sealed = upload.attributes.seal
        key = None if sealed is None else require_object_key(seal or sealed, upload.key)
        profile = self._settings.profile_for(bucket, upload.attributes.storage_class)
        compress = self._settings.compression.selects(bucket, upload.key, upload.attributes)
        stored = await self._ingest.take(
            body,
            inline=False,
            compress=compress,
            key=key,
            profile=profile,
            storage_class=upload.attributes.storage_class,
        )
        assert stored.blob is not None
        part = PartRecord(number, stored.size, stored.etag, stored.blob, stored.checksum)
        to_store = part if key is None else replace(part, checksum=key.hide(part.checksum))
        put = await self._committer.commit(
            stored, lambda: self._metadata.put_part(bucket, upload.upload_id, to_store, owed_shards=stored.owed_shards)
        )
        return put if key is None else replace(put, checksum=part.checksum)

    async def _find(self, bucket: BucketRecord, key: str, upload: UploadOrId) -> UploadRecord:
        return await self._metadata.upload(bucket, key, upload) if isinstance(upload, str) else upload

    async def _stored_parts(self, bucket: BucketRecord, upload_id: str) -> dict[int, PartRecord]:
        found: dict[int, PartRecord] = {}
        after: int | None = 0
        while after is not None:
            page = await self._metadata.list_parts(bucket, upload_id, after=after, limit=_LIST_PAGE)
            found.update((part.number, part) for part in page.parts)
            after = page.next_number
        return found

    def _check_number(self, number: int) -> None:
        if not 1 <= number <= self._settings.max_parts:
            raise InvalidArgument("partNumber", number, f"it must be between 1 and {self._settings.max_parts}.")

    def _under_current_key(self, attributes: ObjectAttributes) -> ObjectAttributes:
        """Rewrap an upload's seal, because a completion can outlast the background pass that rewraps its row."""
        seal = attributes.seal
        return attributes if seal is None else replace(attributes, seal=self._object_keys.rewrap(seal))

    def _check_sizes(self, parts: Sequence[PartRecord], object_size: int | None, *, is_import: bool) -> None:
        """Check the part and object sizes. Imports may have parts of any size, because the ETag depends on them."""
        for part in () if is_import else parts[:-1]:
            if part.size < self._settings.min_part_bytes:
                raise EntityTooSmall(part.number, part.size, self._settings.min_part_bytes)
        size = sum(part.size for part in parts)
        if size > self._settings.max_object_bytes:
            raise EntityTooLarge(size, self._settings.max_object_bytes)
        if object_size is not None and object_size != size:
            reason = f"header value {object_size} does not match what was computed: {size}"
            raise InvalidArgument("x-amz-mp-object-size", object_size, f"The provided 'x-amz-mp-object-size' {reason}")

    async def _verified(
        self, upload: UploadRecord, parts: Sequence[PartRecord], declared: Checksum, seal: ObjectSeal | None
    ) -> Checksum:
        """Read all parts of a replica or an import to verify the full-object checksum `declared`, and return it.

        This is needed if its algorithm differs from the upload's, for example because CopyObject assigned it.
        """
        size = sum(part.size for part in parts)
        version = ObjectVersion(
            upload.bucket_id, upload.key, "", size, "", upload.initiated_at, parts=tuple(parts), seal=seal
        )
        computed = await self._reread.checksum(version, 0, size, declared.algorithm)
        if computed != declared:
            raise ChecksumMismatch(declared.algorithm.value, declared.value, computed.value)
        return computed

    def _object_checksum(
        self, upload: UploadRecord, parts: Sequence[PartRecord], declared: Checksum | None
    ) -> Checksum | None:
        computed = None
        if upload.checksum_algorithm is not None:
            kind = upload.checksum_type or default_type(upload.checksum_algorithm)
            computed = multipart_checksum(upload.checksum_algorithm, kind, parts)
        if declared is None:
            return computed
        if computed is not None and computed.sealed:
            raise InvalidArgument(
                f"x-amz-checksum-{declared.algorithm.value}",
                declared.value,
                "it can only be verified with the customer key of the parts: send that key too.",
            )
        if computed is None or computed.algorithm is not declared.algorithm:
            raise InvalidArgument(
                f"x-amz-checksum-{declared.algorithm.value}",
                declared.value,
                "the upload was not created with this checksum algorithm, or a part lacks it.",
            )
        # Clients may send a composite checksum with or without the part count.
        if declared.value not in {computed.value, computed.value.partition("-")[0]}:
            raise ChecksumMismatch(declared.algorithm.value, declared.value, computed.value)
        return computed


def multipart_etag(etags: Sequence[str]) -> str:
    """Return the MD5 of the parts' binary MD5s, followed by `-N`. Raises ValueError if an ETag is not hex."""
    joined = b"".join(bytes.fromhex(etag) for etag in etags)
    return f"{hashlib.md5(joined, usedforsecurity=False).hexdigest()}-{len(etags)}"


def _matching(stored: dict[int, PartRecord], requested: CompletedPart) -> PartRecord:
    """Return the stored part. Errors do not show its ETag or checksum, because the caller may not list parts."""
    part = stored.get(requested.number)
    if part is None:
        raise InvalidPart(requested.number, "it was not uploaded, or was replaced meanwhile.")
    if part.etag != requested.etag:
        raise InvalidPart(requested.number, f"its ETag is not {requested.etag[:100]!r}.")
    if part.checksum is not None and part.checksum.sealed:
        return part
    if (
        requested.checksum is not None
        and part.checksum is not None
        and requested.checksum.algorithm is part.checksum.algorithm
    ):
        if requested.checksum.value != part.checksum.value:
            name = requested.checksum.algorithm.value.upper()
            raise InvalidPart(requested.number, f"its {name} checksum is not {requested.checksum.value!r}.")
    elif requested.checksum is not None:
        raise InvalidPart(requested.number, f"no {requested.checksum.algorithm.value} checksum was kept of it.")
    return part


def _whole_blob(source: ObjectVersion, start: int, stop: int) -> tuple[BlobRecord, str, Checksum | None] | None:
    """Return the blob that holds exactly [start, stop) of the source, with its MD5 and checksum, or None."""
    covering = extents(source, start, stop)
    if len(covering) != 1 or (covering[0].start, covering[0].stop) != (0, covering[0].blob.logical_size):
        return None
    if source.blob is not None:
        full = source.checksum if source.checksum and source.checksum.type is ChecksumType.FULL_OBJECT else None
        return source.blob, source.etag, full
    part = next(part for part in source.parts if part.blob.id == covering[0].blob.id)
    return part.blob, part.etag, part.checksum
