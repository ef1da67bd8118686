"""The protocols through which the engine uses the layers around it.

`control/directory/lookups.py` implements `Directory` with Django, and `tests/support/doubles/memory_directory.py` in
memory. `s3gateway/body/request_body.py` implements `Body`. `anvil_site/node/` connects them.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Protocol

from dataplane.contracts.buckets import EMPTY_DOCUMENTS, BucketRecord, DocumentKind, ListedBucket, NewBucketState
from dataplane.contracts.checksums import Checksum
from dataplane.contracts.identity import ExternalCaller
from dataplane.contracts.minio_admin import MinioAdminRequest, MinioAdminResponse
from dataplane.contracts.pages import ObjectPage
from dataplane.contracts.principals import Credential, Principal
from dataplane.contracts.seals import NamedKey

Slice = tuple[int, int | None]
"""A byte range of an object of unknown size, with Python's slice semantics: (-5, None) is the last five bytes."""
MAX_OFFSET = 1 << 62
"""An offset beyond the end of any object that still fits in a `bigint`."""
Portion = Slice | int
"""The requested portion of an object: a byte range, or the 1-based position of one of its parts."""


class Digest(Protocol):
    """An incremental hash. `parallel` ones, such as MD5 and SHA, are slow enough to need a thread."""

    parallel: bool

    def update(self, data: bytes, /) -> None: ...


class BodyDigests(Protocol):
    """The MD5 and checksum of a body, available once all of it has been verified."""

    @property
    def md5_hex(self) -> str: ...

    @property
    def checksum(self) -> Checksum | None: ...


class Body(Protocol):
    """A request body without its transfer framing, which can be read once, in order.

    `pieces()` raises a `DomainError` if the framing, the length or a chunk signature is wrong, and nothing may then be
    committed. The consumer feeds every byte, in order, to each of `digests` (in threads if `parallel`) and then calls
    `finish()`. That checks all values that the client declared, and raises `BadDigest`, `ChecksumMismatch` or
    `IncompleteBody`.

    A body that comes from a client may also have `memory`, a `TransferMemory` to release while the client is slow.
    """

    @property
    def length(self) -> int | None:
        """The decoded length in bytes, or None if the client did not declare it."""
        ...

    @property
    def digests(self) -> Sequence[Digest]: ...

    def pieces(self) -> AsyncIterator[bytes]: ...

    def finish(self) -> BodyDigests: ...


@dataclass(frozen=True, slots=True)
class AccountCall:
    """An IAM or STS request whose signature, if any, has been verified."""

    service: str
    """The service name, `iam` or `sts`."""
    parameters: Mapping[str, str]
    """The parameters in the form of the AWS Query protocol, including `Action`."""
    principal: Principal | None
    """The principal that signed the request, or None if it is unsigned."""
    values: Callable[[str], Any]
    """A function that returns the request's value for a policy condition key."""
    now_seconds: float
    request_id: str
    external_caller: ExternalCaller = field(default_factory=ExternalCaller)


class Accounts(Protocol):
    """The IAM and STS actions. `control/iam/` implements them, and `s3gateway/iam/` handles their wire protocol."""

    async def handle(self, call: AccountCall) -> Mapping[str, Any] | None:
        """Perform an action and return the elements of its result by name, or None if it has no result.

        Values are strings, numbers, booleans, datetimes, and lists and mappings of those. Raises `UnknownAction` or the
        action's own errors.
        """
        ...

    def has_admin_route(self, method: str, route: str) -> bool: ...

    async def administer(self, request: MinioAdminRequest) -> MinioAdminResponse:
        """Perform a call of MinIO's admin API. Raises `MinioAdminError` or a `DomainError`."""
        ...


class ObjectLister(Protocol):
    """A source of object listings, such as `ObjectStore`."""

    async def list_objects(
        self, bucket: BucketRecord, *, prefix: str = "", delimiter: str = "", after: str = "", limit: int = 1000
    ) -> ObjectPage: ...


class Directory(Protocol):
    """The data plane's access to the global database, through a bounded cache that is at most a second stale.

    The `cached_*` methods never block, and return None if there is no fresh entry. The hot path tries them first and
    awaits the others only on a miss.
    """

    def cached_credential(self, access_key: str) -> Credential | None: ...

    async def credential(self, access_key: str) -> Credential | None: ...

    async def session(self, access_key: str, token: str) -> Credential | None:
        """Return the temporary credential for a session token, even if it has expired.

        Return None if its underlying identity no longer exists. Raises `InvalidToken`.
        """
        ...

    def cached_bucket(self, name: str) -> BucketRecord | None: ...

    async def bucket(self, name: str) -> BucketRecord | None: ...

    async def list_buckets(
        self, tenant_id: int, *, prefix: str = "", after: str = "", limit: int = 1000
    ) -> list[BucketRecord]:
        """Return a page of the tenant's buckets after `after`, in byte order of their names."""
        ...

    async def list_bucket_names(self, tenant_id: int, *, prefix: str, after: str, limit: int) -> list[ListedBucket]:
        """Return the same page as `list_buckets` without the buckets' settings, which is much faster."""
        ...

    async def create_bucket(
        self,
        *,
        name: str,
        tenant_id: int,
        region: str,
        object_lock: bool,
        documents: Mapping[DocumentKind, str] = EMPTY_DOCUMENTS,
        actor: str,
    ) -> BucketRecord:
        """Claim the bucket's global name and create its regional state. This can be retried after a crash.

        The bucket has its configuration `documents` from the start. Raises `BucketAlreadyExists`,
        `BucketAlreadyOwnedByYou` or `TooManyBuckets`.
        """
        ...

    async def delete_bucket(self, bucket: BucketRecord, *, actor: str) -> None:
        """Delete an empty bucket. Raises `BucketNotEmpty` or `NoSuchBucket`."""
        ...

    async def find_tenants(self, names: Collection[str]) -> Mapping[str, str]:
        """Map each given tenant name or email address to the tenant's name. Unknown ones are omitted."""
        ...

    async def update_vector_policies(self, caller: Principal) -> None:
        """Remove the names that other regions have deleted from the vector bucket policies of the caller's tenant."""
        ...

    async def set_public_read(self, bucket: BucketRecord, *, allowed: bool, actor: str) -> BucketRecord: ...

    async def require_changeable(self) -> None:
        """Raise `Unavailable` if the global database cannot take a change now."""
        ...

    async def enable_object_lock(self, bucket: BucketRecord, *, actor: str) -> BucketRecord:
        """Record in the global database that the bucket's region has enabled Object Lock."""
        ...

    async def audit(
        self, bucket: BucketRecord, key: str, action: str, after: Mapping[str, object], *, actor: str
    ) -> None:
        """Write an audit record for a change that has been committed in the regional database."""
        ...

    async def document(self, bucket: BucketRecord, kind: DocumentKind) -> str | None:
        """Return a configuration document in its stored form, or None.

        No query is made for a kind that is not in `bucket.documents`.
        """
        ...

    async def read_document(self, bucket: BucketRecord, kind: DocumentKind, name: str = "") -> str | None:
        """Return a document, bypassing all caches, so that a client can read back what it just wrote.

        `name` selects one document of a kind that has several.
        """
        ...

    async def list_documents(
        self, bucket: BucketRecord, kind: DocumentKind, *, after: str = "", limit: int = 100
    ) -> list[tuple[str, str]]:
        """Return (name, text) for the documents of a kind that has several, ordered by name."""
        ...

    async def put_document(
        self, bucket: BucketRecord, kind: DocumentKind, text: str | None, *, name: str = "", actor: str
    ) -> None:
        """Store a configuration document, or delete it if `text` is None. The caller must validate it.

        Raises `NoSuchBucket` or `TooManyDocuments`.
        """
        ...

    async def change_document(
        self, bucket: BucketRecord, kind: DocumentKind, new_text: Callable[[str | None], str | None], *, actor: str
    ) -> None:
        """Atomically replace a document with `new_text(current)`, so that no concurrent change is lost.

        `new_text` runs in another thread. Raises its errors and those of `put_document`.
        """
        ...

    async def encryption_key(self, tenant_id: int, reference: str) -> NamedKey | None:
        """Return a tenant's encryption key by id or name, even if it is disabled, or None.

        Raises `VaultUnavailable` for an enabled key that Vault cannot unwrap.
        """
        ...

    async def ensure_encryption_key(self, tenant_id: int, name: str, *, actor: str) -> NamedKey | None:
        """Return the tenant's encryption key of this name, creating it if needed, or None if the tenant is gone."""
        ...


class WebhookRegistry(Protocol):
    """The webhook and remote operations needed to configure a bucket's notifications and replication."""

    async def ids(self, bucket: BucketRecord) -> Mapping[str, int]:
        """Return the ids of the enabled webhooks of the bucket's tenant, by name."""
        ...

    async def remotes(self, bucket: BucketRecord) -> Mapping[str, int]:
        """Return the ids of the remotes of the bucket's tenant, by name."""
        ...

    async def replicate_existing(self, bucket: BucketRecord, *, verify: bool) -> None:
        """Start a scan for versions that await replication. `verify` also checks the replicas of completed ones."""
        ...

    async def now(self) -> datetime:
        """Return the time on the clock that dates events."""
        ...

    async def settle(self, *, minio_format: bool = False) -> None:
        """Wait until all past events have been turned into messages of one format under the current configurations.

        This usually takes less than a second, and gives up after a few seconds.
        """
        ...

    async def send(self, webhook_ids: Collection[int], name: str, message: Mapping[str, object]) -> None:
        """Durably queue a message for the given webhooks. `name` must be unique to the message."""
        ...


class RegionalBuckets(Protocol):
    """The regional steps of creating and deleting a bucket, implemented by `dataplane.metadata` for the directory."""

    def ensure(self, state: NewBucketState) -> None:
        """Create the bucket's state row unless it exists. This is idempotent and uses its own transaction."""
        ...

    def retire(self, bucket_id: int) -> bool:
        """Mark an empty bucket deleted, excluding concurrent writers. Return False if it is not empty."""
        ...
