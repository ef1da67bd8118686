"""Object versions and multipart uploads, with the conditions and results of operations on them."""

from __future__ import annotations

import enum
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime
from uuid import UUID

from dataplane.contracts.change_origin import ChangeOrigin, current_origin
from dataplane.contracts.checksums import Checksum, ChecksumAlgorithm, ChecksumType
from dataplane.contracts.seals import ObjectSeal
from dataplane.contracts.storage import BlobRecord, Encryption

NULL_VERSION = ""
"""The stored ID of the version that S3 calls `null`."""
LINK_METADATA = "anvil-link"
"""The user metadata that makes an empty object a link to another one."""


STORAGE_CLASSES = (
    "STANDARD",
    "REDUCED_REDUNDANCY",
    "STANDARD_IA",
    "INTELLIGENT_TIERING",
    "ONEZONE_IA",
    "GLACIER_IR",
    "GLACIER",
    "DEEP_ARCHIVE",
)
"""S3's storage classes from warm to cold. The name of a remote tier is a storage class too."""
CLASS_NAME = re.compile(r"[A-Z0-9][A-Z0-9_.-]{0,62}")
ARCHIVE_CLASSES = frozenset(("GLACIER", "DEEP_ARCHIVE"))
"""The storage classes whose objects clients expect to restore before reading."""


def is_restorable(storage_class: str) -> bool:
    """Return whether a class is an archive class or a tier with a name of its own. RestoreObject accepts both."""
    return storage_class in ARCHIVE_CLASSES or storage_class not in STORAGE_CLASSES


def restore_expiry(moment: datetime, until: datetime | None) -> datetime | None:
    """Return the expiry of an object's restore, or None if it is not restored at `moment`."""
    return until if until is not None and until > moment else None


@dataclass(frozen=True, slots=True)
class InlineBody:
    """A body small enough to be stored in its version row. It is encrypted, with nonce 0, if `encryption` is set."""

    data: bytes = field(repr=False)
    encryption: Encryption | None = None
    compressed_size: int | None = None
    """The length after compression and before encryption, or None if the body is not compressed."""


@dataclass(frozen=True, slots=True)
class PackedBody:
    """The location of a body in a pack. The bytes there are those of an `InlineBody` with this `encryption`."""

    pack: BlobRecord
    offset: int
    length: int
    checksum: int
    encryption: Encryption | None
    original_blob_id: UUID | None
    """The blob that held an SSE-C or SSE-KMS body before it was packed. Its cipher is derived from this ID."""
    compressed_size: int | None = None


@dataclass(frozen=True, slots=True)
class PartRecord:
    """A part of a multipart object or upload. Parts are ordered by number, and their offsets are computed."""

    number: int
    size: int
    etag: str
    blob: BlobRecord
    checksum: Checksum | None = None
    last_modified: datetime | None = None


@dataclass(frozen=True, slots=True)
class ObjectHeaders:
    """The content headers that S3 stores and returns. Unset headers are empty strings."""

    content_type: str = ""
    content_encoding: str = ""
    content_disposition: str = ""
    content_language: str = ""
    cache_control: str = ""
    expires: str = ""
    website_redirect: str = ""


NO_HEADERS = ObjectHeaders()


@dataclass(frozen=True, slots=True)
class ObjectVersion:
    """An object version. Unless it is a delete marker, its body is in one of `inline`, `packed`, `blob` and `parts`."""

    bucket_id: int
    key: str
    version_id: str
    size: int
    etag: str
    """The ETag without quotes. It ends in `-N` for a multipart object."""
    last_modified: datetime
    is_current: bool = True
    delete_marker: bool = False
    headers: ObjectHeaders = NO_HEADERS
    user_metadata: Mapping[str, str] = field(default_factory=dict)
    tags: Mapping[str, str] = field(default_factory=dict)
    checksum: Checksum | None = None
    storage_class: str = "STANDARD"
    owner: str = ""
    """The name of the tenant that owns the object."""
    part_count: int = 0
    """The number of parts, or 0 if this is not a multipart object."""
    retain_until: datetime | None = None
    lock_mode: str = ""
    legal_hold: bool | None = None
    """The legal hold status, or None if it has never been set."""
    inline: InlineBody | None = None
    blob: BlobRecord | None = None
    parts: tuple[PartRecord, ...] = ()
    row_id: int = 0
    seal: ObjectSeal | None = None
    in_versioned_bucket: bool = False
    """Whether the bucket's versioning is enabled or suspended. It is set only for null versions."""
    acl: str = ""  # See `ObjectAttributes.acl`.
    replication: str = ""  # a `ReplicationStatus`
    restored_until: datetime | None = None
    """The expiry of the restore, for an object in an archive class or a tier."""
    parts_start: int = 0  # The offset of the first of `parts`; a `Portion` loads only the parts that it overlaps.
    packed: PackedBody | None = None
    compressed_size: int | None = None
    """The stored length of the whole body before encryption, or None if no part of it is compressed."""
    arrived: datetime | None = None
    """When the version was written to its bucket, if it brought its date along, as in an import or a restore."""

    @property
    def stored_size(self) -> int:
        return self.compressed_size or self.size

    @property
    def written(self) -> datetime:
        """The time that decides which replication rules cover the version. It equals `WRITTEN` in SQL."""
        return max(self.last_modified, self.arrived or self.last_modified)


@dataclass(frozen=True, slots=True)
class WriteConditions:
    """The preconditions of a write, checked against the current version in the committing transaction.

    `if_match` is an unquoted ETag or "*"; without a current version, a put, complete or delete raises `NoSuchKey`.
    `if_none_match` represents the header value "*" and requires that no object exists. `if_none_match_etag` requires
    the current version, if any, to have a different ETag.
    """

    if_match: str | None = None
    if_none_match: bool = False
    if_none_match_etag: str | None = None
    if_match_last_modified: datetime | None = None
    if_match_size: int | None = None

    def __bool__(self) -> bool:
        return self.has_preconditions

    @property
    def has_preconditions(self) -> bool:
        """Whether one of S3's conditions on the replaced object is set. The guards of a subclass do not count."""
        return (
            self.if_match is not None
            or self.if_none_match
            or self.if_none_match_etag is not None
            or self.if_match_last_modified is not None
            or self.if_match_size is not None
        )


NO_CONDITIONS = WriteConditions()


@dataclass(frozen=True, slots=True)
class ReadConditions:
    """The preconditions of a read. `if_match` and `if_none_match` hold unquoted ETags, or ("*",)."""

    if_match: tuple[str, ...] | None = None
    if_none_match: tuple[str, ...] | None = None
    if_modified_since: datetime | None = None
    if_unmodified_since: datetime | None = None


NO_READ_CONDITIONS = ReadConditions()


@dataclass(frozen=True, slots=True)
class ObjectAttributes:
    """The attributes that a client can set when writing an object."""

    headers: ObjectHeaders = NO_HEADERS
    user_metadata: Mapping[str, str] = field(default_factory=dict)
    tags: Mapping[str, str] = field(default_factory=dict)
    storage_class: str = "STANDARD"
    owner: str = ""
    retain_until: datetime | None = None
    lock_mode: str = ""
    legal_hold: bool | None = None
    """The legal hold status, or None if it has never been set."""
    acl: str = ""
    """The ACL as serialized by `dataplane.access.acl`. An empty string means private."""
    seal: ObjectSeal | None = None
    requests_sse_s3: bool = False
    """Whether the client asked for SSE-S3. This affects only compression, and a version does not record it."""


class WriteKind(enum.Enum):
    """The kind of operation that created a version, for event notifications."""

    PUT = enum.auto()
    COPY = enum.auto()
    FORM = enum.auto()


@dataclass(frozen=True, slots=True)
class NewVersion:
    """A version that is ready to commit, with a durable or inline body and all fields computed."""

    bucket_id: int
    key: str
    size: int
    etag: str
    attributes: ObjectAttributes
    checksum: Checksum | None = None
    inline: InlineBody | None = None
    blob: BlobRecord | None = None
    parts: tuple[PartRecord, ...] = ()
    shared: bool = False
    """Whether this is a copy that adds references to existing blobs instead of creating blob rows."""
    owed_shards: tuple[int, ...] = ()
    """The indexes of the shards of `blob` that are not yet durable. The commit also queues their repair."""
    kind: WriteKind = WriteKind.PUT
    origin: ChangeOrigin | None = field(default_factory=current_origin.get, compare=False)
    """The request behind this change. It is captured here because a batch commits in another task."""

    @property
    def blobs(self) -> list[BlobRecord]:
        return [part.blob for part in self.parts] if self.blob is None else [self.blob]

    @property
    def compressed_size(self) -> int | None:
        """See `ObjectVersion.compressed_size`."""
        if self.inline is not None:
            return self.inline.compressed_size
        blobs = self.blobs
        return sum(blob.size for blob in blobs) if any(blob.original_size for blob in blobs) else None


@dataclass(frozen=True, slots=True)
class CommitResult:
    """The result of committing a version. `version_id` is None if the bucket has never had versioning."""

    version_id: str | None
    last_modified: datetime


@dataclass(frozen=True, slots=True)
class RenameRequest:
    """A request to move an object to another key in the same bucket."""

    source: ObjectVersion
    """The version to rename. If it has been replaced since the lookup, nothing is renamed."""
    key: str
    conditions: ReadConditions = NO_READ_CONDITIONS
    """The preconditions on the object currently at the destination key."""
    seal: ObjectSeal | None = None
    """The source's wrapped encryption key, rewrapped for the destination because it is bound to the object's key."""
    token: str = ""
    """The client's idempotency token, which makes a repeated request take effect only once."""
    request: bytes = b""
    """A digest of the request parameters sent with the token."""


@dataclass(frozen=True, slots=True)
class DeleteResult:
    """The result of one delete. `version_id` identifies the new delete marker or the removed version."""

    version_id: str | None = None
    delete_marker: bool = False
    existed: bool = True


@dataclass(frozen=True, slots=True)
class DeleteItem:
    """A key to delete. If `version_id` is None, the current version is deleted or, with versioning, hidden."""

    key: str
    version_id: str | None = None
    conditions: WriteConditions = NO_CONDITIONS
    bypass_governance: bool = False
    """Whether the caller requested, and is permitted, to bypass governance retention."""


@dataclass(frozen=True, slots=True)
class UploadRecord:
    """A multipart upload in progress."""

    upload_id: str
    bucket_id: int
    key: str
    initiated_at: datetime
    attributes: ObjectAttributes
    checksum_algorithm: ChecksumAlgorithm | None = None
    checksum_type: ChecksumType | None = None


@dataclass(frozen=True, slots=True)
class CompletedPart:
    """A part listed in a CompleteMultipartUpload request, with its ETag unquoted."""

    number: int
    etag: str
    checksum: Checksum | None = None
