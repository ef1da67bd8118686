"""The engine's facade in memory, for tests of the gateway: S3's rules of versions, uploads and pages, no durability.

Mirrors `dataplane.objects.store.ObjectStore`. A real node is what the conformance tier tests.
"""

from __future__ import annotations

import base64
import hashlib
from collections.abc import AsyncIterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from itertools import count
from typing import Any
from uuid import UUID

from dataplane.checksums import new_digest
from dataplane.contracts.buckets import BucketRecord, BucketState, DefaultRetention, LockMode, Retention, Versioning
from dataplane.contracts.checksums import Checksum, ChecksumAlgorithm, ChecksumType
from dataplane.contracts.guards import PutBefore, PutToken, RecordedPut, WriteGuards
from dataplane.contracts.objects import (
    NO_CONDITIONS,
    NULL_VERSION,
    CompletedPart,
    DeleteItem,
    DeleteResult,
    InlineBody,
    ObjectAttributes,
    ObjectVersion,
    PartRecord,
    RenameRequest,
    UploadRecord,
    WriteConditions,
    WriteKind,
)
from dataplane.contracts.pages import ListedObject, ListedVersion, ObjectPage, PartPage, UploadPage, VersionPage
from dataplane.contracts.seals import ObjectSeal
from dataplane.contracts.storage import BlobRecord, Encryption, ErasureProfile
from dataplane.crypto.keys import KeyRing
from dataplane.crypto.object_keys import ObjectKeyRing
from dataplane.errors import (
    ChecksumMismatch,
    DomainError,
    EntityTooSmall,
    InvalidArgument,
    InvalidPart,
    MarkerNotAllowed,
    NoSuchKey,
    NoSuchUpload,
    NoSuchVersion,
    ObjectLockDisabled,
    ObjectLocked,
    PreconditionFailed,
    TokenReused,
    VersioningRequired,
)
from dataplane.objects.sse import SealService
from dataplane.ports import Body, Portion
from s3gateway.body.checksums import encode_checksum
from tests.support.doubles.portions import narrowed

_SEALED = Encryption("test", b"wrapped")


@dataclass(frozen=True, slots=True)
class MemoryPut:
    etag: str
    version_id: str | None
    checksum: Checksum | None
    size: int
    last_modified: datetime


@dataclass(slots=True)
class _Bucket:
    versioning: Versioning = Versioning.UNVERSIONED
    object_lock: bool = False
    default_retention: DefaultRetention | None = None
    versions: dict[str, list[ObjectVersion]] = field(default_factory=dict)
    """Newest first."""


@dataclass(slots=True)
class _Upload:
    record: UploadRecord
    parts: dict[int, PartRecord] = field(default_factory=dict)
    result: MemoryPut | None = None


class MemoryObjects:
    """`min_part_bytes` may be small in tests. `now` ticks a second at each write, so that dates tell writes apart."""

    def __init__(self, *, min_part_bytes: int = 5 * 1024 * 1024, inline_limit_bytes: int = 65536) -> None:
        self.min_part_bytes = min_part_bytes
        self.inline_limit_bytes = inline_limit_bytes
        self.piece_bytes = 1 << 20
        self.parts_looked_up = 0
        self.seals = SealService(ObjectKeyRing(KeyRing("test", {"test": b"k" * 32})))
        """Real ones, over bytes that nothing is done to."""
        self._buckets: dict[int, _Bucket] = {}
        self._uploads: dict[str, _Upload] = {}
        self._blobs: dict[UUID, bytes] = {}
        self._renamed: dict[str, bytes] = {}
        self._puts: dict[tuple[int, str], tuple[bytes, RecordedPut]] = {}
        self._serial = count(1)
        self._now = datetime(2026, 11, 20, 7, 0, 0, tzinfo=UTC)

    # ------------------------------------------------------------ helpers of the fake

    def _bucket(self, bucket: BucketRecord) -> _Bucket:
        initial = Versioning.ENABLED if bucket.object_lock else Versioning.UNVERSIONED
        return self._buckets.setdefault(bucket.id, _Bucket(initial, bucket.object_lock))

    def _tick(self) -> datetime:
        self._now += timedelta(seconds=1)
        return self._now

    def _blob(self, data: bytes) -> BlobRecord:
        record = BlobRecord(UUID(int=next(self._serial)), len(data), ErasureProfile(4, 2), 1 << 20, (), _SEALED)
        self._blobs[record.id] = data
        return record

    def _bytes(self, version: ObjectVersion) -> bytes:
        if version.inline is not None:
            return version.inline.data
        if version.blob is not None:
            return self._blobs[version.blob.id]
        return bytes(version.parts_start) + b"".join(self._blobs[part.blob.id] for part in version.parts)

    @staticmethod
    async def _drain(body: Body) -> tuple[bytes, str, Checksum | None]:
        pieces = []
        async for piece in body.pieces():
            for digest in body.digests:
                digest.update(piece)
            pieces.append(piece)
        digests = body.finish()
        return b"".join(pieces), digests.md5_hex, digests.checksum

    def _current(self, bucket: BucketRecord, key: str) -> ObjectVersion | None:
        versions = self._bucket(bucket).versions.get(key)
        return versions[0] if versions else None

    def _check(self, bucket: BucketRecord, key: str, conditions: WriteConditions) -> None:
        current = self._current(bucket, key)
        if current is not None and current.delete_marker:
            current = None
        _require_guards(current, conditions)
        if isinstance(conditions, WriteGuards) and (prefix := conditions.last_in_prefix):
            for other, versions in self._bucket(bucket).versions.items():
                if other > key and other.startswith(prefix) and versions and not versions[0].delete_marker:
                    raise PreconditionFailed("no later key has the prefix")
        if conditions.if_none_match and current is not None:
            raise PreconditionFailed("If-None-Match")
        if current is not None and current.etag == conditions.if_none_match_etag:
            raise PreconditionFailed("If-None-Match")
        if conditions.if_match is not None:
            if current is None:
                raise NoSuchKey(key)
            if conditions.if_match not in ("*", current.etag):
                raise PreconditionFailed("If-Match")

    def _commit(self, bucket: BucketRecord, version: ObjectVersion) -> str | None:
        state = self._bucket(bucket)
        versions = state.versions.setdefault(version.key, [])
        if state.versioning is Versioning.ENABLED:
            version = replace(version, version_id=f"v{next(self._serial):08d}")
        else:
            versions[:] = [other for other in versions if other.version_id != NULL_VERSION]
        versions[:] = [version, *(replace(other, is_current=False) for other in versions)]
        return None if state.versioning is Versioning.UNVERSIONED else version.version_id

    def _version(
        self,
        bucket: BucketRecord,
        key: str,
        *,
        size: int,
        etag: str,
        attributes: ObjectAttributes,
        checksum: Checksum | None,
    ) -> ObjectVersion:
        return ObjectVersion(
            bucket.id,
            key,
            NULL_VERSION,
            size,
            etag,
            self._tick(),
            headers=attributes.headers,
            user_metadata=attributes.user_metadata,
            tags=attributes.tags,
            checksum=checksum,
            storage_class=attributes.storage_class,
            owner=attributes.owner,
            retain_until=attributes.retain_until,
            lock_mode=attributes.lock_mode,
            legal_hold=attributes.legal_hold,
            acl=attributes.acl,
            seal=None if attributes.seal is None else replace(attributes.seal, object_key=b""),
        )

    # ------------------------------------------------------------ objects

    async def put(
        self,
        bucket: BucketRecord,
        key: str,
        body: Body,
        attributes: ObjectAttributes,
        conditions: WriteConditions = NO_CONDITIONS,
        *,
        kind: WriteKind = WriteKind.PUT,
    ) -> MemoryPut:
        data, etag, checksum = await self._drain(body)
        token = conditions.token if isinstance(conditions, WriteGuards) else None
        if token is not None and (former := await self.previous_put(bucket, token)) is not None:
            raise PutBefore(former)
        self._check(bucket, key, conditions)
        version = self._version(bucket, key, size=len(data), etag=etag, attributes=attributes, checksum=checksum)
        if len(data) <= self.inline_limit_bytes:
            version = replace(version, inline=InlineBody(data, _SEALED))
        else:
            version = replace(version, blob=self._blob(data))
        result = MemoryPut(etag, self._commit(bucket, version), checksum, len(data), version.last_modified)
        if token is not None:
            former = RecordedPut(result.version_id, etag, result.size, result.last_modified)
            self._puts[bucket.id, token.token] = (token.request, former)
        return result

    async def previous_put(self, bucket: BucketRecord, token: PutToken) -> RecordedPut | None:
        request, former = self._puts.get((bucket.id, token.token), (token.request, None))
        if request != token.request:
            raise TokenReused(token.token)
        return former

    async def open(
        self, bucket: BucketRecord, key: str, version_id: str | None = None, *, wanted: Portion | None = None
    ) -> ObjectVersion:
        version = narrowed(self._named(bucket, key, version_id), wanted)
        self.parts_looked_up += len(version.parts)
        return version

    def _named(self, bucket: BucketRecord, key: str, version_id: str | None) -> ObjectVersion:
        versions = self._bucket(bucket).versions.get(key, [])
        if version_id is None:
            if not versions:
                raise NoSuchKey(key)
            if versions[0].delete_marker:
                raise NoSuchKey(key, delete_marker_version_id=versions[0].version_id)
            versioned = self._bucket(bucket).versioning is not Versioning.UNVERSIONED
            return replace(versions[0], in_versioned_bucket=versioned)
        for version in versions:
            if version.version_id == version_id:
                if version.delete_marker:
                    raise MarkerNotAllowed(key, version_id, version.last_modified.timestamp())
                return version
        if version_id and self._bucket(bucket).versioning is Versioning.UNVERSIONED:
            raise InvalidArgument("versionId", version_id, "Invalid version id specified")
        raise NoSuchVersion(key, version_id)

    async def head(self, bucket: BucketRecord, key: str, version_id: str | None = None) -> ObjectVersion:
        return replace(self._named(bucket, key, version_id), inline=None, parts=())

    def inline_bytes(self, version: ObjectVersion) -> bytes:
        assert version.inline is not None
        return version.inline.data

    async def read(self, version: ObjectVersion, start: int, stop: int) -> AsyncIterator[bytes]:
        data = self._bytes(version)[start:stop]
        for position in range(0, len(data), self.piece_bytes):
            yield data[position : position + self.piece_bytes]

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
    ) -> MemoryPut:
        self._check(bucket, key, conditions)
        data, checksum = self._bytes(source), source.checksum
        if checksum_algorithm is not None and (checksum is None or checksum.algorithm is not checksum_algorithm):
            digest = new_digest(checksum_algorithm)
            digest.update(data)
            checksum = Checksum(checksum_algorithm, encode_checksum(digest.digest()))
        version = self._version(
            bucket, key, size=source.size, etag=source.etag, attributes=attributes, checksum=checksum
        )
        version = replace(
            version, inline=source.inline, blob=source.blob, parts=source.parts, part_count=source.part_count
        )
        return MemoryPut(source.etag, self._commit(bucket, version), checksum, source.size, version.last_modified)

    async def rename(self, bucket: BucketRecord, wanted: RenameRequest) -> None:
        versions = self._bucket(bucket).versions
        del versions[wanted.source.key]
        versions[wanted.key] = [replace(wanted.source, key=wanted.key, seal=wanted.seal)]
        self._renamed[wanted.token] = wanted.request

    async def was_renamed(self, bucket: BucketRecord, token: str, request: bytes) -> bool:
        return self._renamed.get(token) == request

    async def delete(self, bucket: BucketRecord, items: Sequence[DeleteItem]) -> list[DeleteResult | DomainError]:
        return [self._delete(bucket, item) for item in items]

    def _delete(self, bucket: BucketRecord, item: DeleteItem) -> DeleteResult | DomainError:
        state = self._bucket(bucket)
        versions = state.versions.get(item.key, [])
        current = versions[0] if versions else None
        wanted = current
        if item.version_id is not None:
            wanted = next((version for version in versions if version.version_id == item.version_id), None)
        try:
            _require_guards(wanted, item.conditions)
        except PreconditionFailed as error:
            return error
        if item.version_id is not None:
            named = next((version for version in versions if version.version_id == item.version_id), None)
            if named is None:
                could_be = item.version_id == NULL_VERSION or item.version_id.startswith("v")
                return (
                    DeleteResult(item.version_id, existed=False)
                    if could_be
                    else NoSuchVersion(item.key, item.version_id)
                )
            if not self._holds(named, item.conditions):
                return PreconditionFailed("If-Match")
            if named.legal_hold or _is_retained(named, item.bypass_governance):
                return ObjectLocked(item.key, item.version_id)
            versions.remove(named)
            if versions:
                versions[0] = replace(versions[0], is_current=True)
            else:
                del state.versions[item.key]
            return DeleteResult(item.version_id, named.delete_marker)
        if current is not None and not self._holds(current, item.conditions):
            return PreconditionFailed("If-Match")
        if state.versioning is Versioning.UNVERSIONED:
            state.versions.pop(item.key, None)
            return DeleteResult(None, existed=current is not None)
        marker = ObjectVersion(bucket.id, item.key, NULL_VERSION, 0, "", self._tick(), delete_marker=True)
        return DeleteResult(self._commit(bucket, marker), True, current is not None)

    @staticmethod
    def _holds(version: ObjectVersion, conditions: WriteConditions) -> bool:
        return (
            conditions.if_match in (None, "*", version.etag)
            and conditions.if_match_size in (None, version.size)
            and conditions.if_match_last_modified in (None, version.last_modified.replace(microsecond=0))
        )

    # ------------------------------------------------------------ listings

    async def list_objects(
        self, bucket: BucketRecord, *, prefix: str = "", delimiter: str = "", after: str = "", limit: int = 1000
    ) -> ObjectPage:
        objects: list[ListedObject] = []
        prefixes: list[str] = []
        for key, versions in sorted(self._bucket(bucket).versions.items(), key=lambda item: item[0].encode()):
            version = versions[0]
            if version.delete_marker or not key.startswith(prefix) or key.encode() <= after.encode():
                continue
            common = _common_prefix(key, prefix, delimiter)
            if common and (common in prefixes or after.startswith(common)):
                continue
            if len(objects) + len(prefixes) == limit:
                last = max([item.key for item in objects[-1:]] + prefixes[-1:], key=str.encode)
                return ObjectPage(tuple(objects), tuple(prefixes), last)
            if common:
                prefixes.append(common)
            else:
                objects.append(
                    ListedObject(
                        key, version.size, version.etag, version.last_modified, version.storage_class, version.owner,
                        version.checksum,
                    )
                )  # fmt: skip
        return ObjectPage(tuple(objects), tuple(prefixes), None)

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
        listed: list[ListedVersion] = []
        prefixes: list[str] = []
        for key, versions in sorted(self._bucket(bucket).versions.items(), key=lambda item: item[0].encode()):
            if not key.startswith(prefix) or key < after_key or (key == after_key and after_version_id is None):
                continue
            common = _common_prefix(key, prefix, delimiter)
            if common:
                if common not in prefixes and not after_key.startswith(common):
                    prefixes.append(common)
                continue
            waiting = key == after_key
            for version in versions:
                if waiting:
                    waiting = version.version_id != after_version_id
                    continue
                if len(listed) + len(prefixes) == limit:
                    return VersionPage(tuple(listed), tuple(prefixes), listed[-1].key, listed[-1].version_id)
                listed.append(
                    ListedVersion(
                        key, version.version_id, version.is_current, version.delete_marker, version.size, version.etag,
                        version.last_modified, version.storage_class, version.owner, version.checksum,
                    )
                )  # fmt: skip
        return VersionPage(tuple(listed), tuple(prefixes), None, None)

    # ------------------------------------------------------------ multipart

    async def create_upload(
        self,
        bucket: BucketRecord,
        key: str,
        attributes: ObjectAttributes,
        checksum_algorithm: ChecksumAlgorithm | None,
        checksum_type: ChecksumType | None,
    ) -> UploadRecord:
        upload_id = f"upload{next(self._serial):08d}"
        record = UploadRecord(upload_id, bucket.id, key, self._tick(), attributes, checksum_algorithm, checksum_type)
        self._uploads[upload_id] = _Upload(record)
        return record

    def _upload(self, bucket: BucketRecord, key: str, upload_id: str) -> _Upload:
        upload = self._uploads.get(upload_id)
        if upload is None or (upload.record.bucket_id, upload.record.key) != (bucket.id, key):
            raise NoSuchUpload(upload_id)
        return upload

    async def upload(self, bucket: BucketRecord, key: str, upload_id: str) -> UploadRecord:
        upload = self._upload(bucket, key, upload_id)
        if upload.result is not None:
            raise NoSuchUpload(upload_id)
        return upload.record

    async def upload_part(  # noqa: PLR0917
        self, bucket: BucketRecord, key: str, upload_id: str, number: int, body: Body, seal: ObjectSeal | None = None
    ) -> PartRecord:
        await self.upload(bucket, key, upload_id)
        data, etag, checksum = await self._drain(body)
        return self._add_part(bucket, key, upload_id, PartRecord(number, len(data), etag, self._blob(data), checksum))

    async def upload_part_copy(  # noqa: PLR0917
        self,
        bucket: BucketRecord,
        key: str,
        upload_id: str,
        number: int,
        source: ObjectVersion,
        start: int,
        stop: int,
        seal: ObjectSeal | None = None,
    ) -> PartRecord:
        upload = await self.upload(bucket, key, upload_id)
        data = self._bytes(source)[start:stop]
        checksum = None
        if upload.checksum_algorithm is not None:
            digest = new_digest(upload.checksum_algorithm)
            digest.update(data)
            checksum = Checksum(upload.checksum_algorithm, encode_checksum(digest.digest()))
        etag = hashlib.md5(data).hexdigest()
        return self._add_part(bucket, key, upload_id, PartRecord(number, len(data), etag, self._blob(data), checksum))

    def _add_part(self, bucket: BucketRecord, key: str, upload_id: str, part: PartRecord) -> PartRecord:
        stored = replace(part, last_modified=self._tick())
        self._upload(bucket, key, upload_id).parts[part.number] = stored
        return stored

    async def complete_upload(
        self,
        bucket: BucketRecord,
        key: str,
        upload_id: str,
        parts: Sequence[CompletedPart],
        conditions: WriteConditions = NO_CONDITIONS,
        *,
        checksum: Checksum | None = None,
        object_size: int | None = None,
        seal: ObjectSeal | None = None,
    ) -> MemoryPut:
        upload = self._upload(bucket, key, upload_id)
        if upload.result is not None:
            made = self._bucket(bucket).versions.get(key, [])
            if all(version.last_modified != upload.result.last_modified for version in made):
                raise NoSuchUpload(upload_id)
            return upload.result
        chosen = [self._chosen(upload, wanted) for wanted in parts]
        for part in chosen[:-1]:
            if part.size < self.min_part_bytes:
                raise EntityTooSmall(part.number, part.size, self.min_part_bytes)
        self._check(bucket, key, conditions)
        digests = b"".join(bytes.fromhex(part.etag) for part in chosen)
        etag = f"{hashlib.md5(digests).hexdigest()}-{len(chosen)}"
        whole = self._whole_checksum(upload.record, chosen)
        if checksum is not None and whole is not None and checksum.value != whole.value:
            raise ChecksumMismatch(whole.algorithm.value, checksum.value, whole.value)
        version = self._version(
            bucket, key, size=sum(part.size for part in chosen), etag=etag, attributes=upload.record.attributes,
            checksum=whole,
        )  # fmt: skip
        version = replace(version, parts=tuple(chosen), part_count=len(chosen))
        version_id = self._commit(bucket, version)
        upload.result = MemoryPut(etag, version_id, whole, version.size, version.last_modified)
        return upload.result

    @staticmethod
    def _chosen(upload: _Upload, wanted: CompletedPart) -> PartRecord:
        part = upload.parts.get(wanted.number)
        if part is None or part.etag != wanted.etag:
            raise InvalidPart(wanted.number, "no such part")
        if wanted.checksum is not None and (part.checksum is None or part.checksum.value != wanted.checksum.value):
            raise InvalidPart(wanted.number, "its checksum differs")
        return part

    def _whole_checksum(self, record: UploadRecord, parts: Sequence[PartRecord]) -> Checksum | None:
        algorithm, kind = record.checksum_algorithm, record.checksum_type
        if algorithm is None or kind is None:
            return None
        digest = new_digest(algorithm)
        if kind is ChecksumType.FULL_OBJECT:
            for part in parts:
                digest.update(self._blobs[part.blob.id])
            return Checksum(algorithm, encode_checksum(digest.digest()), kind)
        for part in parts:
            assert part.checksum is not None
            digest.update(base64.b64decode(part.checksum.value))
        return Checksum(algorithm, f"{encode_checksum(digest.digest())}-{len(parts)}", kind)

    async def abort_upload(self, bucket: BucketRecord, key: str, upload_id: str) -> None:
        await self.upload(bucket, key, upload_id)
        del self._uploads[upload_id]

    async def list_parts(
        self, bucket: BucketRecord, upload_id: str, *, after: int = 0, limit: int = 1000, seal: ObjectSeal | None = None
    ) -> PartPage:
        parts = sorted(
            (part for part in self._uploads[upload_id].parts.values() if part.number > after),
            key=lambda part: part.number,
        )
        return PartPage(tuple(parts[:limit]), parts[limit - 1].number if len(parts) > limit else None)

    async def list_uploads(
        self,
        bucket: BucketRecord,
        *,
        prefix: str = "",
        delimiter: str = "",
        after_key: str = "",
        after_upload_id: str = "",
        limit: int = 1000,
    ) -> UploadPage:
        found: list[UploadRecord] = []
        prefixes: list[str] = []
        records = [upload.record for upload in self._uploads.values() if upload.result is None]
        for record in sorted(records, key=lambda record: (record.key.encode(), record.upload_id)):
            if record.bucket_id != bucket.id or not record.key.startswith(prefix):
                continue
            if record.key < after_key or (
                record.key == after_key and (not after_upload_id or record.upload_id <= after_upload_id)
            ):
                continue
            common = _common_prefix(record.key, prefix, delimiter)
            if common:
                if common not in prefixes:
                    prefixes.append(common)
                continue
            if len(found) + len(prefixes) == limit:
                return UploadPage(tuple(found), tuple(prefixes), found[-1].key, found[-1].upload_id)
            found.append(record)
        return UploadPage(tuple(found), tuple(prefixes), None, None)

    # ------------------------------------------------------------ versioning, tags

    async def bucket_state(self, bucket: BucketRecord) -> BucketState | None:
        state = self._bucket(bucket)
        return BucketState(bucket.id, state.versioning, state.object_lock, default_retention=state.default_retention)

    async def set_versioning(self, bucket: BucketRecord, versioning: Versioning) -> None:
        self._bucket(bucket).versioning = versioning

    async def set_object_lock(self, bucket: BucketRecord, default: DefaultRetention | None) -> None:
        state = self._bucket(bucket)
        if state.versioning is not Versioning.ENABLED:
            raise VersioningRequired(bucket.name)
        state.object_lock, state.default_retention = True, default

    async def put_retention(
        self,
        bucket: BucketRecord,
        key: str,
        version_id: str | None,
        retention: Retention | None,
        *,
        bypass_governance: bool = False,
    ) -> None:
        self._require_lock(bucket)
        version = await self.open(bucket, key, version_id)
        until = retention.until if retention else None
        if _is_retained(version, bypass_governance) and (until is None or until < (version.retain_until or until)):
            raise ObjectLocked(key, version.version_id)
        await self._change(bucket, key, version_id, retain_until=until, lock_mode=retention.mode if retention else "")

    async def put_acl(self, bucket: BucketRecord, version: ObjectVersion, acl: str) -> None:
        await self._change(bucket, version.key, version.version_id, acl=acl)

    async def put_legal_hold(self, bucket: BucketRecord, key: str, version_id: str | None, *, on: bool) -> None:
        self._require_lock(bucket)
        await self._change(bucket, key, version_id, legal_hold=on)

    def _require_lock(self, bucket: BucketRecord) -> None:
        if not self._bucket(bucket).object_lock:
            raise ObjectLockDisabled(bucket.name)

    async def put_tags(
        self, bucket: BucketRecord, key: str, version_id: str | None, tags: Mapping[str, str]
    ) -> str | None:
        version = await self._change(bucket, key, version_id, tags=dict(tags))
        return None if self._bucket(bucket).versioning is Versioning.UNVERSIONED else version.version_id

    async def restore(self, bucket: BucketRecord, version: ObjectVersion, until: datetime) -> None:
        await self._change(bucket, version.key, version.version_id, restored_until=until)

    async def _change(self, bucket: BucketRecord, key: str, version_id: str | None, **fields: Any) -> ObjectVersion:
        version = await self.open(bucket, key, version_id)
        versions = self._bucket(bucket).versions[key]
        place = next(place for place, other in enumerate(versions) if other.version_id == version.version_id)
        versions[place] = replace(versions[place], **fields)
        return version

    async def delete_tags(self, bucket: BucketRecord, key: str, version_id: str | None) -> str | None:
        return await self.put_tags(bucket, key, version_id, {})


def _is_retained(version: ObjectVersion, bypass_governance: bool) -> bool:
    if version.retain_until is None or version.retain_until <= datetime.now(UTC):
        return False
    return not (bypass_governance and version.lock_mode == LockMode.GOVERNANCE)


def _common_prefix(key: str, prefix: str, delimiter: str) -> str:
    if not delimiter:
        return ""
    end = key.find(delimiter, len(prefix))
    return key[: end + len(delimiter)] if end >= 0 else ""


def _require_guards(version: ObjectVersion | None, conditions: WriteConditions) -> None:
    if not isinstance(conditions, WriteGuards) or not conditions.needs_object:
        return
    if (
        version is None
        or version.delete_marker
        or conditions.version_id not in (None, version.version_id)
        or not conditions.user_metadata.items() <= version.user_metadata.items()
    ):
        raise PreconditionFailed("guards")
