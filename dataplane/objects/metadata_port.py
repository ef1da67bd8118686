"""The engine's interface to the regional metadata, implemented by `dataplane.metadata.store.MetadataStore`.

The protocol lets the engine be tested without a database. All methods raise `DomainError`s. After
`MetadataUnavailable`, a commit may or may not have happened. Any other error means that it did not.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from datetime import datetime
from typing import Protocol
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
from dataplane.errors import DomainError
from dataplane.ports import Portion


class MetadataPort(Protocol):
    async def lookup(self, bucket: BucketRecord, key: str, *, content: bool = True) -> ObjectVersion | None: ...

    async def lookup_version(
        self, bucket: BucketRecord, key: str, version_id: str, *, content: bool = True
    ) -> ObjectVersion | None: ...

    async def lookup_range(
        self, bucket: BucketRecord, key: str, version_id: str | None, wanted: Portion
    ) -> ObjectVersion | None: ...

    async def put(
        self, bucket: BucketRecord, new: NewVersion, conditions: WriteConditions = NO_CONDITIONS
    ) -> CommitResult: ...

    async def previous_put(self, bucket: BucketRecord, token: PutToken) -> RecordedPut | None: ...

    async def delete(self, bucket: BucketRecord, items: Sequence[DeleteItem]) -> list[DeleteResult | DomainError]: ...

    async def rename(self, bucket: BucketRecord, wanted: RenameRequest) -> None: ...

    async def was_renamed(self, bucket: BucketRecord, token: str, request: bytes) -> bool: ...

    async def list_objects(
        self, bucket: BucketRecord, *, prefix: str = "", delimiter: str = "", after: str = "", limit: int = 1000
    ) -> ObjectPage: ...

    async def folder_usage(
        self, bucket: BucketRecord, *, prefix: str, depth: int, after: str, uploads: bool
    ) -> UsagePage: ...

    async def list_versions(
        self,
        bucket: BucketRecord,
        *,
        prefix: str = "",
        delimiter: str = "",
        after_key: str = "",
        after_version_id: str | None = None,
        limit: int = 1000,
    ) -> VersionPage: ...

    async def create_upload(
        self,
        bucket: BucketRecord,
        key: str,
        attributes: ObjectAttributes,
        checksum_algorithm: ChecksumAlgorithm | None,
        checksum_type: ChecksumType | None,
    ) -> UploadRecord: ...

    async def upload(self, bucket: BucketRecord, key: str, upload_id: str) -> UploadRecord: ...

    async def put_part(
        self,
        bucket: BucketRecord,
        upload_id: str,
        part: PartRecord,
        *,
        shared: bool = False,
        owed_shards: tuple[int, ...] = (),
    ) -> PartRecord: ...

    async def list_parts(
        self, bucket: BucketRecord, upload_id: str, *, after: int = 0, limit: int = 1000
    ) -> PartPage: ...

    async def list_uploads(
        self,
        bucket: BucketRecord,
        *,
        prefix: str = "",
        delimiter: str = "",
        after_key: str = "",
        after_upload_id: str | None = None,
        limit: int = 1000,
    ) -> UploadPage: ...

    async def complete_upload(
        self, bucket: BucketRecord, upload_id: str, new: NewVersion, conditions: WriteConditions = NO_CONDITIONS
    ) -> CommitResult:
        """Commit an upload. A repeated call with the same ETag returns the same result and needs no `new.parts`."""
        ...

    async def abort_upload(self, bucket: BucketRecord, upload_id: str) -> None: ...

    async def bucket_state(self, bucket_id: int) -> BucketState | None: ...

    async def has_public_versions(self, bucket_id: int) -> bool: ...

    async def set_versioning(self, bucket_id: int, versioning: Versioning) -> None: ...

    async def set_object_lock(self, bucket_id: int, default: DefaultRetention | None) -> None: ...

    async def reload(self, version: ObjectVersion) -> ObjectVersion | None:
        """Return what the version's row holds now, without parts, or None if it is gone."""
        ...

    async def current_blobs(self, blob_ids: Sequence[UUID]) -> Mapping[UUID, BlobRecord]:
        """Return the current records of the blobs that still have a row, including unreferenced ones."""
        ...

    async def slowed_buckets(self) -> frozenset[int]:
        """Return the IDs of the buckets whose small writes must wait for packing."""
        ...

    async def postpone_removal(self, shards_ids: Collection[UUID]) -> None:
        """Restart the deletion grace period of the unreferenced shards with the given ids."""
        ...

    async def put_retention(
        self,
        bucket: BucketRecord,
        key: str,
        version_id: str | None,
        retention: Retention | None,
        *,
        bypass_governance: bool,
    ) -> None: ...

    async def put_legal_hold(self, bucket: BucketRecord, key: str, version_id: str | None, *, on: bool) -> None: ...

    async def put_tags(
        self, bucket: BucketRecord, key: str, version_id: str | None, tags: Mapping[str, str]
    ) -> str | None: ...

    async def put_acl(self, bucket: BucketRecord, version: ObjectVersion, acl: str) -> None: ...

    async def tier_names(self) -> Collection[str]: ...

    async def has_remote_part(self, version: ObjectVersion) -> bool: ...

    async def remote_among(self, bucket: BucketRecord, versions: Sequence[tuple[str, str | None]]) -> list[int]: ...

    async def restore(self, bucket: BucketRecord, version: ObjectVersion, until: datetime) -> None: ...


class ReleasedBlobs(Protocol):
    """The metadata operations that the DeleteObject job needs."""

    async def released_blobs(self, blob_ids: Sequence[UUID]) -> list[BlobRecord]:
        """Return those of the blobs that are unreferenced and still have a row."""
        ...

    async def delete_blob_rows(self, blob_ids: Sequence[UUID]) -> None:
        """Delete the rows of unreferenced blobs. This is idempotent."""
        ...
