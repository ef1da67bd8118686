"""The immutable value types that packages exchange instead of ORM rows and request objects.

They use no I/O, clock or Django code. Times are aware `datetime`s in UTC, and sizes are in bytes. An empty version ID
denotes the null version.
"""

from __future__ import annotations

import enum
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from types import MappingProxyType
from uuid import UUID

from dataplane.contracts.identity import Entitlements, PrincipalKind, Session
from dataplane.contracts.seals import ObjectSeal
from dataplane.contracts.tenant_limits import Quotas, RateLimits

NULL_VERSION = ""
"""The stored ID of the version that S3 calls `null`."""


class Versioning(enum.IntEnum):
    """A bucket's versioning state. The numbers are stored and must not change."""

    UNVERSIONED = 0
    ENABLED = 1
    SUSPENDED = 2


class LockMode(enum.StrEnum):
    """An Object Lock retention mode. The values are stored and must not be renamed."""

    GOVERNANCE = "GOVERNANCE"
    """Callers with the bypass permission can override the retention."""
    COMPLIANCE = "COMPLIANCE"
    """The retention cannot be overridden, only extended."""


class ChecksumAlgorithm(enum.StrEnum):
    """The additional checksums of S3; the value is the lower-case suffix of `x-amz-checksum-`."""

    CRC32 = "crc32"
    CRC32C = "crc32c"
    CRC64NVME = "crc64nvme"
    SHA1 = "sha1"
    SHA256 = "sha256"
    SHA512 = "sha512"
    MD5 = "md5"
    XXHASH64 = "xxhash64"
    XXHASH3 = "xxhash3"
    XXHASH128 = "xxhash128"
    """The 128-bit variant of XXH3. `XXHASH3` is the 64-bit variant."""


class ChecksumType(enum.StrEnum):
    FULL_OBJECT = "FULL_OBJECT"
    COMPOSITE = "COMPOSITE"


SEALED_VALUE = "sealed:"
"""The prefix of an encrypted checksum value. On its own, it means that the value derives from the parts' checksums."""


@dataclass(frozen=True, slots=True)
class Checksum:
    """An object or part checksum. `value` is Base64, as on the wire, and ends in `-N` if composite."""

    algorithm: ChecksumAlgorithm
    value: str
    type: ChecksumType = ChecksumType.FULL_OBJECT

    @property
    def sealed(self) -> bool:
        """Whether the value is hidden until it is decrypted with the object's key. See `ObjectSeal`."""
        return self.value.startswith(SEALED_VALUE)


@dataclass(frozen=True, slots=True)
class Grant:
    """An app's permission to perform an action on a resource. Each can be exact, end in `*`, or be `*`.

    Actions are listed in `dataplane/access/actions.py` and can be grouped by family (`object:*`). A resource is a
    bucket name, `bucket/key` or, for relationships, an object type.
    """

    action: str
    resource: str


@dataclass(frozen=True, slots=True)
class Principal:
    """An authenticated app or assumed role with its current permissions. It is replaced when they change."""

    tenant_id: int
    tenant_name: str
    app_id: int  # For an assumed role, this and `app_name` identify the role.
    app_name: str
    access_key: str
    grants: tuple[Grant, ...] = ()
    kind: PrincipalKind = PrincipalKind.USER
    path: str = "/"
    """The IAM path in the ARN, such as `/` or `/division/team/`."""
    tags: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    policies: Entitlements | None = None
    """The identity policies, or None if the principal has only grants."""
    session: Session | None = None
    """The session of a temporary credential, or None for a long-term credential."""
    accountless: bool = False
    """Whether ARNs leave out the account (the tenant), as Ceph's do."""
    rates: RateLimits | None = None
    quota_bytes: int | None = None  # The tenant's quota applies to writes outside buckets.

    @property
    def account(self) -> str:
        """The tenant as it appears in the account field of ARNs."""
        return "" if self.accountless else self.tenant_name

    @property
    def actor(self) -> str:
        """The principal's name in the audit trail, such as `app:acme/uploader` or `role:acme/reader/ann`."""
        session = f"/{self.session.name}" if self.session is not None and self.session.name else ""
        kind = "role" if self.kind is PrincipalKind.ROLE else "app"
        return f"{kind}:{self.tenant_name}/{self.app_name}{session}"


@dataclass(frozen=True, slots=True)
class Credential:
    """An enabled access key with its principal and plaintext secret, which is never stored or logged."""

    access_key: str
    secret_key: str = field(repr=False)
    principal: Principal = field(repr=False)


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
"""The storage classes from warm to cold. They are only labels unless the operator assigns one an erasure profile."""
ARCHIVE_CLASSES = frozenset(("GLACIER", "DEEP_ARCHIVE"))
"""The storage classes whose objects clients expect to restore before reading."""


def restore_expiry(moment: datetime, storage_class: str, until: datetime | None) -> datetime | None:
    """Return the expiry of an object's restore, or None if it is not archived or not restored at `moment`."""
    return until if until is not None and until > moment and storage_class in ARCHIVE_CLASSES else None


class DocumentKind(enum.StrEnum):
    """A kind of bucket configuration document. The values are stored."""

    ACCELERATE = "accelerate"
    ACL = "acl"
    ANALYTICS = "analytics"
    CORS = "cors"
    ENCRYPTION = "encryption"
    INTELLIGENT_TIERING = "intelligent-tiering"
    INVENTORY = "inventory"
    LIFECYCLE = "lifecycle"
    LOGGING = "logging"
    LOGGING_TARGET = "logging-target"  # Anvil only; named by the ID of another tenant's log target bucket
    METRICS = "metrics"
    NOTIFICATION = "notification"
    OWNERSHIP = "ownership"
    POLICY = "policy"
    PUBLIC_ACCESS_BLOCK = "public-access-block"
    RELATIONS = "relations"  # Anvil only; present if relationships can grant access
    REPLICATION = "replication"
    REQUEST_PAYMENT = "request-payment"
    TAGGING = "tagging"
    WEBSITE = "website"


NO_DOCUMENTS: frozenset[DocumentKind] = frozenset()
EMPTY_DOCUMENTS: Mapping[DocumentKind, str] = MappingProxyType({})
"""The empty mapping of configuration documents, which is the default for a new bucket."""


@dataclass(frozen=True, slots=True)
class BucketRecord:
    """A bucket's record in the global database. Regional state such as versioning is in `BucketState`."""

    id: int
    name: str
    tenant_id: int
    tenant_name: str
    region: str
    created_at: datetime
    public_read: bool = False
    object_lock: bool = False
    documents: frozenset[DocumentKind] = NO_DOCUMENTS
    """The kinds of configuration document that the bucket has. `Directory.document` returns their content."""
    generation: int = 0
    """A counter that is incremented by every configuration change."""
    quotas: Quotas | None = None
    rates: RateLimits | None = None
    profile: ErasureProfile | None = None
    """The erasure profile to use while enough stores are available, or None to choose by the number of stores."""


@dataclass(frozen=True, slots=True)
class Retention:
    """An Object Lock retention, which prevents a version from being deleted or overwritten until a given time."""

    mode: LockMode
    until: datetime


@dataclass(frozen=True, slots=True)
class DefaultRetention:
    """The retention applied to new versions that specify none. Either `days` or `years` is 0."""

    mode: LockMode
    days: int = 0
    years: int = 0

    def starting(self, moment: datetime) -> Retention:
        """Return the retention from `moment`, rounded up to a second so that clients can resend it unshortened."""
        end = moment.replace(microsecond=0) + timedelta(days=self.days, seconds=1 if moment.microsecond else 0)
        if self.years:
            try:
                end = end.replace(year=end.year + self.years)
            except ValueError:  # 29 February
                end = end.replace(year=end.year + self.years, month=3, day=1)
        return Retention(self.mode, end)


@dataclass(frozen=True, slots=True)
class BucketState:
    """A bucket's state in the regional database, which every committing statement joins."""

    bucket_id: int
    versioning: Versioning = Versioning.UNVERSIONED
    object_lock: bool = False
    deleted: bool = False
    epoch: int = 0
    default_retention: DefaultRetention | None = None


@dataclass(frozen=True, slots=True)
class Encryption:
    """The key material of an encrypted body: its own AES-256-GCM data key, wrapped by the server key `key_id`.

    `wrapped_key` is nonce (12 bytes) + encrypted key (32) + tag (16). Segment i uses nonce i (96-bit big endian).
    """

    key_id: str
    wrapped_key: bytes = field(repr=False)


@dataclass(frozen=True, slots=True)
class ErasureProfile:
    """An erasure coding profile of k data and m parity fragments. k=1 is mirroring, and m=0 has no redundancy."""

    k: int
    m: int

    @property
    def shards(self) -> int:
        return self.k + self.m

    @property
    def write_quorum(self) -> int:
        """The number of shards that must be durable before a write is acknowledged."""
        return self.k if self.m == 0 else self.k + max(1, self.m - 1)

    def __str__(self) -> str:
        return f"{self.k}+{self.m}"


@dataclass(frozen=True, slots=True)
class BlobRecord:
    """An immutable byte sequence stored as shards. `stores[i]` is the store number of shard i."""

    id: UUID
    size: int
    profile: ErasureProfile
    segment_bytes: int
    stores: tuple[int, ...]
    encryption: Encryption | None
    content_hash: bytes = b""
    """The 32-byte BLAKE3 hash of the plaintext, or empty if it was not computed."""
    coded_as: UUID | None = None
    """The ID of the blob's shards if it has been re-encoded, otherwise None."""
    wanted_profile: ErasureProfile | None = None
    """The profile that the bucket requests, even if it could not be used, or None for the default."""

    @property
    def shards_id(self) -> UUID:
        """The ID that names the shard files. Encryption is bound to `id`, which never changes."""
        return self.coded_as or self.id

    @property
    def places(self) -> tuple[UUID, tuple[int, ...]]:
        """The location of the blob's shards, which changes when they are moved or re-encoded."""
        return self.shards_id, self.stores


class RepairReason(enum.StrEnum):
    """The reason why a shard must be rebuilt. The values are stored in tasks and must not be renamed."""

    MISSING = "missing"
    """The store is working but does not have the shard."""
    CORRUPT = "corrupt"
    """The shard file is truncated, has wrong content or belongs to another shard."""
    OWED = "owed"
    """The shard was not yet durable when the write was acknowledged."""
    MOVED = "moved"
    """The shard's store was removed, so the shard belongs on another one."""
    UNREACHABLE = "unreachable"
    """The shard's store has been unavailable for longer than the grace period."""


class StoreState(enum.StrEnum):
    """The lifecycle state of a store. The values are stored and must not be renamed."""

    ACTIVE = "active"
    LEAVING = "leaving"
    """The store accepts no new shards, and its shards are moving to other stores."""
    REMOVED = "removed"
    """The store no longer holds any shard that is needed."""


@dataclass(frozen=True, slots=True)
class InlineBody:
    """A body small enough to be stored in its version row. It is encrypted, with nonce 0, if `encryption` is set."""

    data: bytes = field(repr=False)
    encryption: Encryption | None = None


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
    """An object version. Unless it is a delete marker, exactly one of `inline`, `blob` and `parts` holds its body."""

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
    """The expiry of the restore, for an object in one of the `ARCHIVE_CLASSES` classes."""
    parts_start: int = 0  # The offset of the first of `parts`; a `Portion` loads only the parts that it overlaps.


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


@dataclass(frozen=True, slots=True)
class StoreRecord:
    """A store, which is one data path of a node. Blob rows refer to its `number`. `path` is set only on its node."""

    number: int
    id: str
    node_id: str
    path: str = ""
    weight: float = 1.0
    read_only: bool = False
    cell: str = ""
    """The node's failure domain, such as a rack or zone, or "" if none is configured."""


@dataclass(frozen=True, slots=True)
class Peer:
    """Another current member of the region's cluster. Nodes that are dead or have left are not peers."""

    node_id: str
    addresses: tuple[tuple[str, int], ...]
    """The (host, TCP port) addresses of the peer's cluster listener, in order of preference."""
    suspect: bool = False
    """Whether the peer has recently failed to respond, in which case other peers are tried first."""


@dataclass(frozen=True, slots=True)
class StoreCondition:
    """A store's state according to the control plane, which can differ from the actual state of its drive."""

    record: StoreRecord
    state: StoreState = StoreState.ACTIVE
    away: bool = False
    """Whether the store has been unavailable beyond the grace period, so that its shards are rebuilt elsewhere."""
    free_bytes: int = -1
    """The free space for shards at the node's last report, or -1 if there has been none."""

    @property
    def accepts_shards(self) -> bool:
        return self.state is StoreState.ACTIVE and not self.record.read_only
