"""What the engine needs from above and around it, as protocols. Pure: names and shapes only.

`control/directory.py` implements `Directory` over Django; `tests/support/doubles/memory_directory.py` in memory.
`s3gateway/body/reader.py` implements `Body`; `anvil_site/node/` joins them.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Collection, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Protocol

from dataplane.contracts import (
    NOTHING_SAID,
    BucketRecord,
    Checksum,
    Credential,
    DocumentKind,
    Principal,
    Versioning,
)
from dataplane.pages import ObjectPage
from dataplane.seals import NamedKey

Slice = tuple[int, int | None]
"""Bytes of an object whose size is not known, as Python slices them: (-5, None) are the last five."""
FAR = 1 << 62
"""Beyond the end of every object, and within a `bigint`."""
Portion = Slice | int
"""What is wanted of an object: some bytes, or one part by its place among those that the object has, from 1."""


class Digest(Protocol):
    """A running hash. `parallel` says: worth a worker thread (MD5, SHA); else it is fed on the loop (CRCs)."""

    parallel: bool

    def update(self, data: bytes, /) -> None: ...


class BodyDigests(Protocol):
    """What is known of a body after its last byte was verified."""

    @property
    def md5_hex(self) -> str: ...

    @property
    def checksum(self) -> Checksum | None: ...


class Body(Protocol):
    """A request body after de-framing: plain bytes, in order, once.

    `pieces()` raises a `DomainError` where framing, length or a chunk signature is wrong: nothing may be
    committed then. The consumer feeds every byte, in order, to every digest of `digests` (in threads where
    `parallel`), then calls `finish()`, which compares with all that the client announced and raises
    `BadDigest`, `ChecksumMismatch` or `IncompleteBody`.
    """

    @property
    def length(self) -> int | None:
        """Plain length in bytes if announced."""
        ...

    @property
    def digests(self) -> Sequence[Digest]: ...

    def pieces(self) -> AsyncIterator[bytes]: ...

    def finish(self) -> BodyDigests: ...


@dataclass(frozen=True, slots=True)
class AccountCall:
    """A request of IAM's or STS's, whose signature was verified."""

    service: str
    """`iam` or `sts`."""
    parameters: Mapping[str, str]
    """As the query protocol has them, `Action` among them."""
    principal: Principal | None
    """None: nobody signed it."""
    values: Callable[[str], Any]
    """What the request has for the condition keys of policies."""
    now_seconds: float
    request_id: str


class Accounts(Protocol):
    """IAM and STS: `control/iam/` implements them, `s3gateway/iam/` speaks their protocol."""

    async def answer(self, call: AccountCall) -> Mapping[str, Any] | None:
        """The result's elements by name: texts, numbers, flags, moments, lists and mappings of them. None: it has no
        result.

        Raises `UnknownAction` and whatever the action refuses with.
        """
        ...


class ObjectLister(Protocol):
    """`ObjectStore` is one."""

    async def list_objects(
        self, bucket: BucketRecord, *, prefix: str = "", delimiter: str = "", after: str = "", limit: int = 1000
    ) -> ObjectPage: ...


class Directory(Protocol):
    """The global rows the data plane asks for, cached and bounded; stale for a second at most.

    The `cached_*` methods never block and return None where nothing fresh is cached: the hot path tries
    them first and awaits the others only on a miss.
    """

    def cached_credential(self, access_key: str) -> Credential | None: ...

    async def credential(self, access_key: str) -> Credential | None: ...

    async def session(self, access_key: str, token: str) -> Credential | None:
        """A temporary credential by its session token, also one that has expired. None: what it stands for is gone.

        Raises `InvalidToken`.
        """
        ...

    def cached_bucket(self, name: str) -> BucketRecord | None: ...

    async def bucket(self, name: str) -> BucketRecord | None: ...

    async def list_buckets(
        self, tenant_id: int, *, prefix: str = "", after: str = "", limit: int = 1000
    ) -> list[BucketRecord]:
        """Buckets of a tenant in byte order of their names, those after `after`."""
        ...

    async def create_bucket(
        self,
        *,
        name: str,
        tenant_id: int,
        region: str,
        object_lock: bool,
        documents: Mapping[DocumentKind, str] = NOTHING_SAID,
        actor: str,
    ) -> BucketRecord:
        """Claims the global name and makes the regional state; idempotent after a crash. It has its configuration
        documents from the first moment.

        Raises `BucketAlreadyExists`, `BucketAlreadyOwnedByYou`, `TooManyBuckets`.
        """
        ...

    async def delete_bucket(self, bucket: BucketRecord, *, actor: str) -> None:
        """Raises `BucketNotEmpty`, `NoSuchBucket`."""
        ...

    async def find_tenants(self, names: Collection[str]) -> Mapping[str, str]:
        """By what they were asked for, a name or an email address: the names of those tenants that there are."""
        ...

    async def set_public_read(self, bucket: BucketRecord, *, allowed: bool, actor: str) -> BucketRecord: ...

    async def enable_object_lock(self, bucket: BucketRecord, *, actor: str) -> BucketRecord:
        """Says of a bucket what its region has enabled already."""
        ...

    async def audit(
        self, bucket: BucketRecord, key: str, action: str, after: Mapping[str, object], *, actor: str
    ) -> None:
        """For a change in the region's database, after it was made."""
        ...

    async def document(self, bucket: BucketRecord, kind: DocumentKind) -> str | None:
        """A configuration document in its stored form, None where there is none. Nothing is asked for one that
        `bucket.documents` does not name."""
        ...

    async def read_document(self, bucket: BucketRecord, kind: DocumentKind, name: str = "") -> str | None:
        """As it is now, past every cache: for who asks to see what was just put. `name`: of one among several."""
        ...

    async def list_documents(
        self, bucket: BucketRecord, kind: DocumentKind, *, after: str = "", limit: int = 100
    ) -> list[tuple[str, str]]:
        """(name, text) of the documents of a kind that has several, in the order of their names."""
        ...

    async def put_document(
        self, bucket: BucketRecord, kind: DocumentKind, text: str | None, *, name: str = "", actor: str
    ) -> None:
        """None takes it away. The document is kept as it is given: check it before.

        Raises `NoSuchBucket`, `TooManyDocuments`.
        """
        ...

    async def change_document(
        self, bucket: BucketRecord, kind: DocumentKind, new_text: Callable[[str | None], str | None], *, actor: str
    ) -> None:
        """As `put_document`, of what `new_text` makes of the present one, in another thread: no change is lost between
        reading and writing. Raises what `new_text` does."""
        ...

    async def encryption_key(self, tenant_id: int, reference: str) -> NamedKey | None:
        """A tenant's key by its id or its name, also a disabled one."""
        ...

    async def ensure_encryption_key(self, tenant_id: int, name: str, *, actor: str) -> NamedKey | None:
        """The tenant's key of this name, made now if there is none. None where the tenant is gone."""
        ...


class WebhookDesk(Protocol):
    """Where who configures event notifications asks for webhooks, and leaves a first message."""

    async def ids(self, bucket: BucketRecord) -> Mapping[str, int]:
        """Of the webhooks of the bucket's tenant, by name; without those that are switched off."""
        ...

    async def remotes(self, bucket: BucketRecord) -> Mapping[str, int]:
        """Return the ids of the remotes of the bucket's tenant, by name."""
        ...

    async def replicate_existing(self, bucket: BucketRecord, *, verify: bool) -> None:
        """Start the scan for versions that wait. `verify` also checks the replicas of completed versions."""
        ...

    async def now(self) -> datetime:
        """The clock by which events are dated."""
        ...

    async def settle(self) -> None:
        """Returns when all that has happened was made into messages by the configurations of now, mostly within a
        second; or after some seconds in any case."""
        ...

    async def send(self, webhook_ids: Collection[int], name: str, message: Mapping[str, object]) -> None:
        """Returns when it is sure that the message will be sent. `name` is new for each message."""
        ...


class RegionalBuckets(Protocol):
    """The regional half of a bucket's life, as the directory needs it; implemented by `dataplane.metadata`."""

    def ensure(self, bucket_id: int, *, versioning: Versioning, object_lock: bool) -> None:
        """Makes the state row if it is not there. Synchronous, own transaction, idempotent."""
        ...

    def retire(self, bucket_id: int) -> bool:
        """Marks the bucket deleted if it is empty (and no writer can slip in); False where it is not empty."""
        ...
