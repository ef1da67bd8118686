"""Values that cross package borders: frozen, slotted, no behaviour beyond small derivations.

Pure: no I/O, no clock, no Django. ORM rows and request objects never cross a border; these do.
Times are aware `datetime`s in UTC. Sizes are bytes. A version id of "" is the null version.
"""

from __future__ import annotations

import enum
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from types import MappingProxyType
from uuid import UUID

from dataplane.identity import Entitlements, PrincipalKind, Session
from dataplane.seals import ObjectSeal
from dataplane.tenant_limits import Quotas, Rates

NULL_VERSION = ""
"""The stored id of the version that S3 spells `null`."""


class Versioning(enum.IntEnum):
    """A bucket's versioning. The numbers are stored; never renumber."""

    UNVERSIONED = 0
    ENABLED = 1
    SUSPENDED = 2


class LockMode(enum.StrEnum):
    """How a retention binds. Stored; never rename."""

    GOVERNANCE = "GOVERNANCE"
    """Who has the right to may pass over it."""
    COMPLIANCE = "COMPLIANCE"
    """Nobody may: it can only be prolonged."""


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
    """XXH3 with 64 and with 128 bits."""


class ChecksumType(enum.StrEnum):
    FULL_OBJECT = "FULL_OBJECT"
    COMPOSITE = "COMPOSITE"


SEALED_VALUE = "sealed:"
"""What the value of a checksum begins with that only the object's key can tell. Nothing more: the parts' tell it."""


@dataclass(frozen=True, slots=True)
class Checksum:
    """`value` is base64, as on the wire; composites end in `-N`."""

    algorithm: ChecksumAlgorithm
    value: str
    type: ChecksumType = ChecksumType.FULL_OBJECT

    @property
    def sealed(self) -> bool:
        """Whether the value is not known here: see `ObjectSeal`."""
        return self.value.startswith(SEALED_VALUE)


@dataclass(frozen=True, slots=True)
class Grant:
    """One right of an app: an action and a resource, either exact, with a trailing `*`, or `*`.

    Actions are those of `dataplane/access/actions.py`, families (`object:*`) and `*`. Resources: a bucket name,
    `bucket/key`, `*`; for relations an object type.
    """

    action: str
    resource: str


@dataclass(frozen=True, slots=True)
class Principal:
    """Who asks: an app of a tenant, or who assumed a role of it, with rights of today (revocation replaces them)."""

    tenant_id: int
    tenant_name: str
    app_id: int  # the role's id, and its name, where one was assumed
    app_name: str
    access_key: str
    grants: tuple[Grant, ...] = ()
    kind: PrincipalKind = PrincipalKind.USER
    path: str = "/"
    """IAM's: `/` or `/division/team/`, part of the ARN."""
    tags: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    policies: Entitlements | None = None
    """None: it has grants only."""
    session: Session | None = None
    """None: the credential is a lasting one."""
    accountless: bool = False
    """Whether ARNs leave out the account (the tenant), as Ceph's do."""
    rates: Rates | None = None
    quota_bytes: int | None = None  # of its tenant, for writes that go to no bucket

    @property
    def account(self) -> str:
        """The tenant, as ARNs write it."""
        return "" if self.accountless else self.tenant_name

    @property
    def actor(self) -> str:
        """Who it is in the audit trail: `app:acme/uploader`, `role:acme/reader/ann`."""
        session = f"/{self.session.name}" if self.session is not None and self.session.name else ""
        kind = "role" if self.kind is PrincipalKind.ROLE else "app"
        return f"{kind}:{self.tenant_name}/{self.app_name}{session}"


@dataclass(frozen=True, slots=True)
class Credential:
    """An enabled access key: its secret in clear (memory only, never logged) and whom it stands for."""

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
"""From warm to cold. They are labels: every object is stored alike, unless the operator gives a class its profile."""
ARCHIVES = frozenset(("GLACIER", "DEEP_ARCHIVE"))
"""Those from which clients expect to have to restore an object before they read it."""


def restored_at(moment: datetime, storage_class: str, until: datetime | None) -> datetime | None:
    """Until when an object is said to be restored; None where it is not at that `moment`, or was never archived."""
    return until if until is not None and until > moment and storage_class in ARCHIVES else None


class DocumentKind(enum.StrEnum):
    """A bucket's configuration documents. The values are stored."""

    ACCELERATE = "accelerate"
    ACL = "acl"
    ANALYTICS = "analytics"
    CORS = "cors"
    ENCRYPTION = "encryption"
    INTELLIGENT_TIERING = "intelligent-tiering"
    INVENTORY = "inventory"
    LIFECYCLE = "lifecycle"
    LOGGING = "logging"
    LOGGING_TARGET = "logging-target"  # Anvil's own: named by the id of another tenant's bucket that gets the logs
    METRICS = "metrics"
    NOTIFICATION = "notification"
    OWNERSHIP = "ownership"
    POLICY = "policy"
    PUBLIC_ACCESS_BLOCK = "public-access-block"
    RELATIONS = "relations"  # Anvil's own: there where relationships let callers in
    REPLICATION = "replication"
    REQUEST_PAYMENT = "request-payment"
    TAGGING = "tagging"
    WEBSITE = "website"


NO_DOCUMENTS: frozenset[DocumentKind] = frozenset()
NOTHING_SAID: Mapping[DocumentKind, str] = MappingProxyType({})
"""The documents of a new bucket that has none."""


@dataclass(frozen=True, slots=True)
class BucketRecord:
    """A bucket as the global database knows it. Versioning and the like live in `BucketState`."""

    id: int
    name: str
    tenant_id: int
    tenant_name: str
    region: str
    created_at: datetime
    public_read: bool = False
    object_lock: bool = False
    documents: frozenset[DocumentKind] = NO_DOCUMENTS
    """Which configuration documents there are; `Directory.document` gives them."""
    generation: int = 0
    """Raised by every change of the configuration."""
    quotas: Quotas | None = None
    rates: Rates | None = None
    profile: Profile | None = None
    """What its objects are coded with while enough stores live; None: what the ladder says."""


@dataclass(frozen=True, slots=True)
class Retention:
    """Until when a version can be neither deleted nor overwritten."""

    mode: LockMode
    until: datetime


@dataclass(frozen=True, slots=True)
class DefaultRetention:
    """What new versions get that name no retention themselves. One of `days` and `years` is 0."""

    mode: LockMode
    days: int = 0
    years: int = 0

    def starting(self, moment: datetime) -> Retention:
        """Ends on a full second, never early: clients that read it can repeat it without shortening it."""
        end = moment.replace(microsecond=0) + timedelta(days=self.days, seconds=1 if moment.microsecond else 0)
        if self.years:
            try:
                end = end.replace(year=end.year + self.years)
            except ValueError:  # 29 February
                end = end.replace(year=end.year + self.years, month=3, day=1)
        return Retention(self.mode, end)


@dataclass(frozen=True, slots=True)
class BucketState:
    """What the regional database holds of a bucket; joined by every statement that commits."""

    bucket_id: int
    versioning: Versioning = Versioning.UNVERSIONED
    object_lock: bool = False
    deleted: bool = False
    epoch: int = 0
    default_retention: DefaultRetention | None = None


@dataclass(frozen=True, slots=True)
class Encryption:
    """How a body is sealed: AES-256-GCM, one data key an object, wrapped by server key `key_id`.

    `wrapped_key` is nonce (12) + sealed data key (32) + tag (16). Segment i uses nonce i (96-bit big endian).
    """

    key_id: str
    wrapped_key: bytes = field(repr=False)


@dataclass(frozen=True, slots=True)
class Profile:
    """An erasure profile: k data and m parity fragments of each segment. k=1 mirrors; m=0 has no spare."""

    k: int
    m: int

    @property
    def shards(self) -> int:
        return self.k + self.m

    @property
    def write_quorum(self) -> int:
        """Shards that must be durable before a write is acknowledged."""
        return self.k if self.m == 0 else self.k + max(1, self.m - 1)

    def __str__(self) -> str:
        return f"{self.k}+{self.m}"


@dataclass(frozen=True, slots=True)
class BlobRecord:
    """An immutable run of bytes in shards. `stores[i]` is the store number of shard i."""

    id: UUID
    size: int
    profile: Profile
    segment_bytes: int
    stores: tuple[int, ...]
    encryption: Encryption | None
    content_hash: bytes = b""
    """BLAKE3 of the plain bytes (32), or empty where it was not computed."""
    coded_as: UUID | None = None
    """The id that its shards carry, where they were coded anew since it was written."""
    wanted_profile: Profile | None = None
    """What its bucket asks for, whether it could be had or not; None: what the ladder says."""

    @property
    def shards_id(self) -> UUID:
        """What its shard files are named by. Keys and seals are bound to `id`, which never changes."""
        return self.coded_as or self.id

    @property
    def places(self) -> tuple[UUID, tuple[int, ...]]:
        """Where its bytes lie; another value after shards were moved or coded anew."""
        return self.shards_id, self.stores


class RepairReason(enum.StrEnum):
    """Why a shard has to be rebuilt. Stored in tasks; never rename."""

    MISSING = "missing"
    """Its store works and does not have it."""
    CORRUPT = "corrupt"
    """The file is cut short, has wrong bytes or is another shard's."""
    OWED = "owed"
    """It was not durable when its write was acknowledged."""
    MOVED = "moved"
    """Its store was removed: it belongs on another one."""
    UNREACHABLE = "unreachable"
    """Its store has been away for longer than the grace."""


class StoreState(enum.StrEnum):
    """Where a store is in its life. Stored; never rename."""

    ACTIVE = "active"
    LEAVING = "leaving"
    """It takes no new shards, and those it has move to other stores."""
    REMOVED = "removed"
    """No shard is kept there any more, or none that anybody counts on."""


@dataclass(frozen=True, slots=True)
class InlineBody:
    """A body small enough to live in its version row; sealed if `encryption` is set (nonce 0)."""

    data: bytes = field(repr=False)
    encryption: Encryption | None = None


@dataclass(frozen=True, slots=True)
class PartRecord:
    """One part of a finished multipart object or of an upload; numbers ascend, offsets are derived."""

    number: int
    size: int
    etag: str
    blob: BlobRecord
    checksum: Checksum | None = None
    last_modified: datetime | None = None


@dataclass(frozen=True, slots=True)
class ObjectHeaders:
    """The content headers that S3 stores and returns; "" where not set."""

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
    """One version row. Exactly one of `inline`, `blob`, `parts` holds the body; a delete marker has none."""

    bucket_id: int
    key: str
    version_id: str
    size: int
    etag: str
    """Without quotes; multipart ends in `-N`."""
    last_modified: datetime
    is_current: bool = True
    delete_marker: bool = False
    headers: ObjectHeaders = NO_HEADERS
    user_metadata: Mapping[str, str] = field(default_factory=dict)
    tags: Mapping[str, str] = field(default_factory=dict)
    checksum: Checksum | None = None
    storage_class: str = "STANDARD"
    owner: str = ""
    """Name of the tenant that it belongs to."""
    part_count: int = 0
    """0 for an object that was not uploaded in parts."""
    retain_until: datetime | None = None
    lock_mode: str = ""
    legal_hold: bool | None = None
    """None where nobody ever named one."""
    inline: InlineBody | None = None
    blob: BlobRecord | None = None
    parts: tuple[PartRecord, ...] = ()
    row_id: int = 0
    seal: ObjectSeal | None = None
    in_versioned_bucket: bool = False
    """Told of null versions only: whether the bucket has versioning (enabled or suspended)."""
    acl: str = ""  # as `ObjectAttributes.acl`
    replication: str = ""  # a `ReplicationStatus`
    restored_until: datetime | None = None
    """Until when an object of `ARCHIVES` is said to be restored."""
    parts_start: int = 0  # where the first of `parts` begins: a `Portion` comes with those that it touches


@dataclass(frozen=True, slots=True)
class WriteConditions:
    """Conditions of a write, checked in the committing transaction against the current version.

    `if_match`: an ETag without quotes or "*"; where no current version exists, a put, a complete or a delete
    raises `NoSuchKey`. `if_none_match`: the header's "*": nothing may be there.
    `if_none_match_etag`: the current version, if any, must have another ETag.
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
    """If-Match, If-None-Match (lists of ETags without quotes, or ("*",)), and the two dates."""

    if_match: tuple[str, ...] | None = None
    if_none_match: tuple[str, ...] | None = None
    if_modified_since: datetime | None = None
    if_unmodified_since: datetime | None = None


NO_READ_CONDITIONS = ReadConditions()


@dataclass(frozen=True, slots=True)
class ObjectAttributes:
    """Everything a writer may set besides the bytes."""

    headers: ObjectHeaders = NO_HEADERS
    user_metadata: Mapping[str, str] = field(default_factory=dict)
    tags: Mapping[str, str] = field(default_factory=dict)
    storage_class: str = "STANDARD"
    owner: str = ""
    retain_until: datetime | None = None
    lock_mode: str = ""
    legal_hold: bool | None = None
    """None where nobody ever named one."""
    acl: str = ""
    """Who else may read it, as `dataplane.access.acl` writes it; "" leaves it to the owner."""
    seal: ObjectSeal | None = None


class WriteKind(enum.Enum):
    """By what a version came about, for those who are notified of it."""

    PUT = enum.auto()
    COPY = enum.auto()
    FORM = enum.auto()


@dataclass(frozen=True, slots=True)
class NewVersion:
    """A version ready to be committed: the body is durable (or inline), everything is computed."""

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
    """A copy: `blob` or the blobs of `parts` exist already and gain a reference instead of a row."""
    owed_shards: tuple[int, ...] = ()
    """Indexes of shards of `blob` that are not durable yet: a repair task is queued in the same transaction."""
    kind: WriteKind = WriteKind.PUT


@dataclass(frozen=True, slots=True)
class Committed:
    """What a commit decided: `version_id` is None in a bucket that never had versioning."""

    version_id: str | None
    last_modified: datetime


@dataclass(frozen=True, slots=True)
class Rename:
    """An object that is to have another key of its bucket."""

    source: ObjectVersion
    """As it was looked up. Where another one took its place since, nothing is renamed."""
    key: str
    conditions: ReadConditions = NO_READ_CONDITIONS
    """On what has that key now."""
    seal: ObjectSeal | None = None
    """The source's, made for the new key: it opens at one key only."""
    token: str = ""
    """Of the client, who may send the same again: it happens once."""
    request: bytes = b""
    """Digest of all that the client asks for with the token."""


@dataclass(frozen=True, slots=True)
class Deleted:
    """Outcome of one delete. `version_id` is the marker's id, or the removed version's."""

    version_id: str | None = None
    delete_marker: bool = False
    existed: bool = True


@dataclass(frozen=True, slots=True)
class DeleteItem:
    """One key of a delete. `version_id` None means: the current version (a marker where versioned)."""

    key: str
    version_id: str | None = None
    conditions: WriteConditions = NO_CONDITIONS
    bypass_governance: bool = False
    """The caller asked for it and has the right to it."""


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
    """One line of a CompleteMultipartUpload request; ETag without quotes."""

    number: int
    etag: str
    checksum: Checksum | None = None


@dataclass(frozen=True, slots=True)
class StoreRecord:
    """One data path of a node. `number` is what blob rows record; `path` is known to its node only."""

    number: int
    id: str
    node_id: str
    path: str = ""
    weight: float = 1.0
    read_only: bool = False
    cell: str = ""
    """Of its node: nodes of one cell (a rack, a zone) are expected to fail together; "" where none was named."""


@dataclass(frozen=True, slots=True)
class Peer:
    """Another node of the region, as membership knows it now. One that is dead or has left is none."""

    node_id: str
    addresses: tuple[tuple[str, int], ...]
    """Host and TCP port of its cluster listener, best first."""
    suspect: bool = False
    """It has not answered for a moment: others are asked first."""


@dataclass(frozen=True, slots=True)
class StoreCondition:
    """A store as the control plane has it; what its drive says of itself is another matter."""

    record: StoreRecord
    state: StoreState = StoreState.ACTIVE
    away: bool = False
    """Nobody has seen it work for longer than the grace: its shards are rebuilt elsewhere."""
    free_bytes: int = -1
    """Room for shards when its node last told; -1 where it never has."""

    @property
    def takes_shards(self) -> bool:
        return self.state is StoreState.ACTIVE and not self.record.read_only
