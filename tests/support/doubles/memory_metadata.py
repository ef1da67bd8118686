"""An in-memory implementation of `dataplane.objects.metadata_port`, for tests of the engine and the APIs above it.

Each key has a list of versions, newest first. Blobs are reference counted, and `released` lists the unreferenced ones.
tests/integration/metadata/test_commit_rules.py runs the same tests against it and against PostgreSQL.
"""

from __future__ import annotations

import itertools
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Any
from uuid import UUID

from dataplane.access.acl import is_public, read_acl
from dataplane.contracts.buckets import BucketRecord, BucketState, DefaultRetention, Retention, Versioning
from dataplane.contracts.checksums import ChecksumAlgorithm, ChecksumType
from dataplane.contracts.guards import PutBefore, PutToken, RecordedPut, WriteGuards
from dataplane.contracts.objects import (
    NO_CONDITIONS,
    NULL_VERSION,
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
from dataplane.contracts.pages import ListedObject, ListedVersion, ObjectPage, PartPage, UploadPage, VersionPage
from dataplane.contracts.preconditions import require_for_write, require_match
from dataplane.contracts.storage import BlobRecord
from dataplane.errors import (
    DomainError,
    InvalidPart,
    NoSuchBucket,
    NoSuchUpload,
    ObjectLockDisabled,
    ObjectLocked,
    OperationAborted,
    PreconditionFailed,
    TokenReused,
    VersioningRequired,
)
from dataplane.metadata.records.version_ids import derived_id
from dataplane.metadata.versions.refusals import source_released
from dataplane.metadata.versions.removal import nothing_to_delete
from dataplane.metadata.versions.updates.attributes import absent_error, marker_error
from dataplane.ports import Portion
from tests.support.doubles.memory_listings import listed_as, page_of

START = datetime(2026, 11, 20, 7, tzinfo=UTC)


class MemoryMetadata:
    """The metadata of the buckets that `bucket` creates, and of those in `buckets`, such as a directory's.

    Every commit raises `fail_with` if it is set: before the write, or after it if `fail_after` is true. `now` advances
    by a second with each write, so that HTTP dates distinguish the writes.
    """

    def __init__(self, buckets: Mapping[str, BucketRecord] | None = None) -> None:
        self._buckets = {} if buckets is None else buckets
        self.versions: dict[tuple[int, str], list[ObjectVersion]] = {}
        self.states: dict[int, BucketState] = {}
        self.references: dict[UUID, int] = {}
        self.blobs: dict[UUID, BlobRecord] = {}
        self.owed: dict[UUID, tuple[int, ...]] = {}
        self.uploads: dict[str, UploadRecord] = {}
        self.parts: dict[str, dict[int, PartRecord]] = {}
        self.finished: dict[str, tuple[str, CommitResult]] = {}
        self.postponed: list[set[UUID]] = []
        self.fail_with: Exception | None = None
        self.fail_after = False
        self.now = START
        self.parts_looked_up = 0
        self._puts: dict[tuple[int, str], tuple[bytes, RecordedPut]] = {}
        self._renames: dict[tuple[int, str], bytes] = {}

    def bucket(self, name: str = "bucket", *, versioning: Versioning = Versioning.UNVERSIONED) -> BucketRecord:
        """Makes a bucket."""
        record = BucketRecord(len(self.states) + 1, name, 1, "tenant", "us-east-1", START)
        self.states[record.id] = BucketState(record.id, versioning)
        return record

    @property
    def released(self) -> list[UUID]:
        return [blob_id for blob_id, count in self.references.items() if count == 0]

    # ReleasedBlobs

    async def reload(self, version: ObjectVersion) -> ObjectVersion | None:
        return version  # Nothing is packed, so bodies never move.

    async def current_blobs(self, blob_ids: Sequence[UUID]) -> Mapping[UUID, BlobRecord]:
        return {blob_id: self.blobs[blob_id] for blob_id in blob_ids if blob_id in self.blobs}

    async def slowed_buckets(self) -> frozenset[int]:
        return frozenset()

    async def postpone_removal(self, shards_ids: Collection[UUID]) -> None:
        self.postponed.append(set(shards_ids))

    async def released_blobs(self, blob_ids: Sequence[UUID]) -> list[BlobRecord]:
        return [self.blobs[blob_id] for blob_id in blob_ids if self.references.get(blob_id) == 0]

    async def delete_blob_rows(self, blob_ids: Sequence[UUID]) -> None:
        for blob in await self.released_blobs(blob_ids):
            del self.references[blob.id], self.blobs[blob.id]

    # Versions

    async def lookup(self, bucket: BucketRecord, key: str, *, content: bool = True) -> ObjectVersion | None:
        return self._load(bucket, key, None, content=content)

    async def lookup_version(
        self, bucket: BucketRecord, key: str, version_id: str, *, content: bool = True
    ) -> ObjectVersion | None:
        return self._load(bucket, key, version_id, content=content)

    async def lookup_range(
        self, bucket: BucketRecord, key: str, version_id: str | None, wanted: Portion
    ) -> ObjectVersion | None:
        return self._load(bucket, key, version_id, wanted=wanted)

    async def put(
        self, bucket: BucketRecord, new: NewVersion, conditions: WriteConditions = NO_CONDITIONS
    ) -> CommitResult:
        self._state(bucket)
        token = conditions.token if isinstance(conditions, WriteGuards) else None
        if token is not None and (previous := await self.previous_put(bucket, token)) is not None:
            raise PutBefore(previous)
        old = self._find(bucket, new.key, None)
        self._require_guards(bucket, new.key, old, conditions)
        if old is None or old.delete_marker:
            require_for_write(conditions, new.key, exists=False, etag="", created=None, size=0)
        else:
            require_for_write(conditions, new.key, exists=True, etag=old.etag, created=old.last_modified, size=old.size)
        if self.fail_with is not None and not self.fail_after:
            raise self.fail_with
        self._take([new.blob] if new.blob else [part.blob for part in new.parts], shared=new.shared)
        if new.blob is not None and new.owed_shards:
            self.owed[new.blob.id] = new.owed_shards
        version = self._version(new)
        if (default := self._state(bucket).default_retention) and version.retain_until is None:
            until = datetime.now(UTC) + timedelta(days=default.days + 365 * default.years)
            version = replace(version, retain_until=until, lock_mode=default.mode.value)
        version_id = self._push(bucket, version)
        if token is not None:
            recorded = RecordedPut(version_id, new.etag, new.size, version.last_modified, new.key)
            self._puts[bucket.id, token.token] = (token.request, recorded)
        if self.fail_with is not None:
            raise self.fail_with
        return CommitResult(version_id, version.last_modified)

    async def previous_put(self, bucket: BucketRecord, token: PutToken) -> RecordedPut | None:
        request, recorded = self._puts.get((bucket.id, token.token), (token.request, None))
        if request != token.request:
            raise TokenReused(token.token)
        return recorded

    async def rename(self, bucket: BucketRecord, wanted: RenameRequest) -> None:
        self._unchanged(bucket, wanted.source)
        [source] = self.versions.pop((bucket.id, wanted.source.key))
        self._push(bucket, replace(source, key=wanted.key, seal=wanted.seal))
        self._renames[bucket.id, wanted.token] = wanted.request

    async def was_renamed(self, bucket: BucketRecord, token: str, request: bytes) -> bool:
        return self._renames.get((bucket.id, token)) == request

    async def delete(self, bucket: BucketRecord, items: Sequence[DeleteItem]) -> list[DeleteResult | DomainError]:
        outcomes: list[DeleteResult | DomainError] = []
        for item in items:
            try:
                outcomes.append(self._delete(bucket, item))
            except DomainError as error:
                outcomes.append(error)
        return outcomes

    def _delete(self, bucket: BucketRecord, item: DeleteItem) -> DeleteResult | DomainError:
        version = self._find(bucket, item.key, item.version_id)
        is_versioned = self._state(bucket).versioning is not Versioning.UNVERSIONED
        self._require_guards(bucket, item.key, version, item.conditions)
        if version is not None and version.delete_marker and item.version_id is None:
            version = None
        if version is not None:
            require_match(item.conditions, etag=version.etag, created=version.last_modified, size=version.size)
        if is_versioned and item.version_id is None and (version is not None or not item.conditions):
            marker = ObjectVersion(bucket.id, item.key, NULL_VERSION, 0, "", self._now(), delete_marker=True)
            return DeleteResult(self._push(bucket, marker), delete_marker=True, existed=version is not None)
        if version is None:
            return nothing_to_delete(item, is_versioned=is_versioned)
        if version.legal_hold or _is_retained(version, item.bypass_governance):
            raise ObjectLocked(item.key, version.version_id)
        self._drop(bucket, item.key, version.version_id)
        return DeleteResult(item.version_id, version.delete_marker)

    async def put_tags(
        self, bucket: BucketRecord, key: str, version_id: str | None, tags: Mapping[str, str]
    ) -> str | None:
        row = self._object(bucket, key, version_id)
        self._change(row, tags=dict(tags))
        return None if self._state(bucket).versioning is Versioning.UNVERSIONED else row.version_id

    async def put_retention(
        self,
        bucket: BucketRecord,
        key: str,
        version_id: str | None,
        retention: Retention | None,
        *,
        bypass_governance: bool,
    ) -> None:
        row = self._object(bucket, key, version_id, needs_object_lock=True)
        if _is_retained(row, bypass_governance) and not _extends(retention, row):
            raise ObjectLocked(key, row.version_id)
        until, mode = (retention.until, retention.mode.value) if retention else (None, "")
        self._change(row, retain_until=until, lock_mode=mode)

    async def put_legal_hold(self, bucket: BucketRecord, key: str, version_id: str | None, *, on: bool) -> None:
        row = self._object(bucket, key, version_id, needs_object_lock=True)
        self._change(row, legal_hold=on)

    async def put_acl(self, bucket: BucketRecord, version: ObjectVersion, acl: str) -> None:
        self._change(self._unchanged(bucket, version), acl=acl)

    async def tier_names(self) -> list[str]:
        return []

    async def has_remote_part(self, version: ObjectVersion) -> bool:
        return False

    async def remote_among(self, bucket: BucketRecord, versions: Sequence[tuple[str, str | None]]) -> list[int]:
        return []

    async def restore(self, bucket: BucketRecord, version: ObjectVersion, until: datetime) -> None:
        self._change(self._unchanged(bucket, version), restored_until=until)

    async def list_objects(
        self, bucket: BucketRecord, *, prefix: str = "", delimiter: str = "", after: str = "", limit: int = 1000
    ) -> ObjectPage:
        found, prefixes, next_key, _ = page_of(self._objects_after(bucket, after), prefix, delimiter, after, limit)
        return ObjectPage(listed_as(ListedObject, found), prefixes, next_key)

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
        of_key = self.versions.get((bucket.id, after_key), [])
        rows = list(itertools.dropwhile(lambda version: version.version_id != after_version_id, of_key))[1:]
        rows += self._versions_after(bucket, after_key)
        found, prefixes, next_key, next_id = page_of(rows, prefix, delimiter, after_key, limit)
        return VersionPage(listed_as(ListedVersion, found), prefixes, next_key, next_id)

    # Uploads

    async def create_upload(
        self,
        bucket: BucketRecord,
        key: str,
        attributes: ObjectAttributes,
        checksum_algorithm: ChecksumAlgorithm | None,
        checksum_type: ChecksumType | None,
    ) -> UploadRecord:
        self._state(bucket)
        now = self._now()
        if attributes.seal is not None:
            attributes = replace(attributes, seal=replace(attributes.seal, object_key=b""))
        record = UploadRecord(derived_id(now, key), bucket.id, key, now, attributes, checksum_algorithm, checksum_type)
        self.uploads[record.upload_id] = record
        self.parts[record.upload_id] = {}
        return record

    async def upload(self, bucket: BucketRecord, key: str, upload_id: str) -> UploadRecord:
        record = self.uploads.get(upload_id)
        if record is None or (record.bucket_id, record.key) != (bucket.id, key):
            raise NoSuchUpload(upload_id)
        return record

    async def put_part(
        self,
        bucket: BucketRecord,
        upload_id: str,
        part: PartRecord,
        *,
        shared: bool = False,
        owed_shards: tuple[int, ...] = (),
    ) -> PartRecord:
        if upload_id not in self.uploads:
            raise NoSuchUpload(upload_id)
        if self.fail_with is not None:
            raise self.fail_with
        self._take([part.blob], shared=shared)
        if owed_shards:
            self.owed[part.blob.id] = owed_shards
        old = self.parts[upload_id].get(part.number)
        if old is not None:
            self._release([old.blob])
        self.parts[upload_id][part.number] = replace(part, last_modified=self._now())
        return self.parts[upload_id][part.number]

    async def list_parts(self, bucket: BucketRecord, upload_id: str, *, after: int = 0, limit: int = 1000) -> PartPage:
        if upload_id not in self.uploads:
            raise NoSuchUpload(upload_id)
        parts = [part for number, part in sorted(self.parts[upload_id].items()) if number > after]
        return PartPage(tuple(parts[:limit]), parts[limit - 1].number if len(parts) > limit else None)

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
        rows = [
            upload
            for upload in sorted(self.uploads.values(), key=lambda upload: (upload.key, upload.upload_id))
            if upload.bucket_id == bucket.id
            and (upload.key, upload.upload_id) > (after_key, after_upload_id or upload.upload_id)
        ]
        return UploadPage(*page_of(rows, prefix, delimiter, after_key, limit))

    async def complete_upload(
        self, bucket: BucketRecord, upload_id: str, new: NewVersion, conditions: WriteConditions = NO_CONDITIONS
    ) -> CommitResult:
        if upload_id in self.finished:
            etag, committed = self.finished[upload_id]
            if etag == new.etag:
                return committed
        await self.upload(bucket, new.key, upload_id)
        stored = self.parts[upload_id]
        for part in new.parts:
            if part.number not in stored or stored[part.number].blob.id != part.blob.id:
                raise InvalidPart(part.number, "it has been replaced.")
        committed = await self.put(bucket, replace(new, shared=True), conditions)
        self._release([part.blob for part in stored.values()])
        del self.uploads[upload_id], self.parts[upload_id]
        self.finished[upload_id] = (new.etag, committed)
        return committed

    async def abort_upload(self, bucket: BucketRecord, upload_id: str) -> None:
        if upload_id not in self.uploads:
            raise NoSuchUpload(upload_id)
        self._release([part.blob for part in self.parts.pop(upload_id).values()])
        del self.uploads[upload_id]

    # Buckets

    async def bucket_state(self, bucket_id: int) -> BucketState | None:
        self._add_new_buckets()
        return self.states.get(bucket_id)

    async def has_public_versions(self, bucket_id: int) -> bool:
        versions = (each for (owner, _), of_key in self.versions.items() if owner == bucket_id for each in of_key)
        return any(is_public(read_acl(each.acl, each.owner)) for each in versions)

    async def set_versioning(self, bucket_id: int, versioning: Versioning) -> None:
        self._add_new_buckets()
        self.states[bucket_id] = replace(self.states[bucket_id], versioning=versioning)

    async def set_object_lock(self, bucket_id: int, default: DefaultRetention | None) -> None:
        self._add_new_buckets()
        if self.states[bucket_id].versioning is not Versioning.ENABLED:
            raise VersioningRequired(str(bucket_id))
        self.states[bucket_id] = replace(self.states[bucket_id], object_lock=True, default_retention=default)

    # Internals

    def _add_new_buckets(self) -> None:
        for bucket in self._buckets.values():
            versioning = Versioning.ENABLED if bucket.object_lock else Versioning.UNVERSIONED
            self.states.setdefault(bucket.id, BucketState(bucket.id, versioning, bucket.object_lock))

    def _state(self, bucket: BucketRecord) -> BucketState:
        if bucket.id not in self.states:
            self._add_new_buckets()
        state = self.states.get(bucket.id)
        if state is None or state.deleted:
            raise NoSuchBucket(bucket.name)
        return state

    def _now(self) -> datetime:
        self.now += timedelta(seconds=1)
        return self.now

    def _find(self, bucket: BucketRecord, key: str, version_id: str | None) -> ObjectVersion | None:
        versions = self.versions.get((bucket.id, key), [])
        return next((version for version in versions if version_id in (None, version.version_id)), None)

    def _load(
        self,
        bucket: BucketRecord,
        key: str,
        version_id: str | None,
        *,
        content: bool = True,
        wanted: Portion | None = None,
    ) -> ObjectVersion | None:
        state, version = self._state(bucket), self._find(bucket, key, version_id)
        if version is None:
            return None
        if version.version_id == NULL_VERSION and state.versioning is not Versioning.UNVERSIONED:
            version = replace(version, in_versioned_bucket=True)
        version = _narrowed(version, wanted) if content else replace(version, inline=None, parts=())
        self.parts_looked_up += len(version.parts)
        return version

    def _versions_after(self, bucket: BucketRecord, after: str) -> list[ObjectVersion]:
        keys = sorted(key for owner, key in self.versions if owner == bucket.id and key > after)
        return [version for key in keys for version in self.versions[bucket.id, key]]

    def _objects_after(self, bucket: BucketRecord, after: str) -> list[ObjectVersion]:
        return [each for each in self._versions_after(bucket, after) if each.is_current and not each.delete_marker]

    def _object(
        self, bucket: BucketRecord, key: str, version_id: str | None, *, needs_object_lock: bool = False
    ) -> ObjectVersion:
        state, found = self._state(bucket), self._find(bucket, key, version_id)
        if needs_object_lock and not state.object_lock:
            raise ObjectLockDisabled(bucket.name)
        if found is None:
            raise absent_error(key, version_id, is_versioned=state.versioning is not Versioning.UNVERSIONED)
        if found.delete_marker:
            raise marker_error(key, version_id, found.version_id, found.last_modified)
        return found

    def _unchanged(self, bucket: BucketRecord, version: ObjectVersion) -> ObjectVersion:
        self._state(bucket)
        found = self._find(bucket, version.key, version.version_id)
        if found is None or found.last_modified != version.last_modified:
            raise OperationAborted(f"the key {version.key!r}", is_outdated=True)
        return found

    def _change(self, version: ObjectVersion, **fields: Any) -> None:
        versions = self.versions[version.bucket_id, version.key]
        position = [each.version_id for each in versions].index(version.version_id)
        versions[position] = replace(versions[position], **fields)

    def _require_guards(
        self, bucket: BucketRecord, key: str, version: ObjectVersion | None, conditions: WriteConditions
    ) -> None:
        if not isinstance(conditions, WriteGuards):
            return
        prefix = conditions.last_in_prefix
        if prefix is not None and any(later.key.startswith(prefix) for later in self._objects_after(bucket, key)):
            raise PreconditionFailed("no later key has the prefix")
        if conditions.needs_object and (
            version is None
            or version.delete_marker
            or conditions.version_id not in (None, version.version_id)
            or not conditions.user_metadata.items() <= version.user_metadata.items()
        ):
            raise PreconditionFailed("guards")

    def _version(self, new: NewVersion) -> ObjectVersion:
        attributes = new.attributes
        return ObjectVersion(
            bucket_id=new.bucket_id,
            key=new.key,
            version_id=NULL_VERSION,
            size=new.size,
            etag=new.etag,
            last_modified=self._now(),
            headers=attributes.headers,
            user_metadata=attributes.user_metadata,
            tags=attributes.tags,
            checksum=new.checksum,
            storage_class=attributes.storage_class,
            owner=attributes.owner,
            retain_until=attributes.retain_until,
            lock_mode=attributes.lock_mode,
            legal_hold=attributes.legal_hold,
            acl=attributes.acl,
            part_count=len(new.parts),
            inline=new.inline,
            blob=new.blob,
            parts=new.parts,
            seal=replace(attributes.seal, object_key=b"") if attributes.seal is not None else None,
        )

    def _push(self, bucket: BucketRecord, version: ObjectVersion) -> str | None:
        """Make `version` the current one. Return its ID, or None in an unversioned bucket."""
        versioning = self._state(bucket).versioning
        if versioning is Versioning.ENABLED:
            version = replace(version, version_id=derived_id(version.last_modified, version.key))
        else:
            self._drop(bucket, version.key, NULL_VERSION)
        older = self.versions.get((bucket.id, version.key), [])
        self.versions[bucket.id, version.key] = [version, *(replace(v, is_current=False) for v in older)]
        return None if versioning is Versioning.UNVERSIONED else version.version_id

    def _drop(self, bucket: BucketRecord, key: str, version_id: str) -> None:
        versions = self.versions.get((bucket.id, key), [])
        gone = next((version for version in versions if version.version_id == version_id), None)
        if gone is None:
            return
        self._release([gone.blob] if gone.blob else [part.blob for part in gone.parts])
        rest = [version for version in versions if version is not gone]
        if rest:
            self.versions[bucket.id, key] = [replace(rest[0], is_current=True), *rest[1:]]
        else:
            del self.versions[bucket.id, key]

    def _take(self, blobs: Sequence[BlobRecord], *, shared: bool) -> None:
        for blob in blobs:
            if shared and not self.references.get(blob.id):
                raise source_released()
            self.blobs[blob.id] = blob
            self.references[blob.id] = self.references.get(blob.id, 0) + 1

    def _release(self, blobs: Sequence[BlobRecord]) -> None:
        for blob in blobs:
            self.references[blob.id] -= 1


def _is_retained(version: ObjectVersion, bypass_governance: bool) -> bool:
    is_bypassed = bypass_governance and version.lock_mode == "GOVERNANCE"
    return version.retain_until is not None and version.retain_until > datetime.now(UTC) and not is_bypassed


def _extends(retention: Retention | None, version: ObjectVersion) -> bool:
    if retention is None or version.retain_until is None:
        return False
    return retention.mode == version.lock_mode and retention.until >= version.retain_until


def _narrowed(version: ObjectVersion, wanted: Portion | None) -> ObjectVersion:
    """Return the version with only the parts that `wanted` touches."""
    if wanted is None:
        return version
    placed = list(
        zip(itertools.accumulate((part.size for part in version.parts), initial=0), version.parts, strict=False)
    )
    if isinstance(wanted, int):
        kept = [each for place, each in enumerate(placed, 1) if place == wanted]
    else:
        start, stop, _ = slice(*wanted).indices(version.size)
        kept = [(begin, part) for begin, part in placed if begin < stop and begin + part.size > start]
    return replace(version, parts=tuple(part for _, part in kept), parts_start=kept[0][0] if kept else 0)
