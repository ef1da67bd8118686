"""The preconditions beyond S3's that the native API can place on a write or delete."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass, field
from datetime import datetime

from dataplane.contracts.objects import WriteConditions
from dataplane.errors import Conflict


@dataclass(frozen=True, slots=True)
class PutToken:
    """A client-chosen idempotency token, which makes a repeated put take effect only once."""

    token: str
    request: bytes
    """A digest of the request parameters sent with the token."""


@dataclass(frozen=True, slots=True)
class Fence:
    """A fencing token, which allows a write only while the writer holds the named lease in the bucket."""

    lease: str
    token: int


@dataclass(frozen=True, slots=True)
class RecordedPut:
    """The recorded result of an earlier put with the same idempotency token."""

    version_id: str | None
    etag: str
    size: int
    last_modified: datetime
    key: str | None = None
    """The object's key, or None if an older release recorded the put."""


class PutBefore(Conflict):
    """A put with the same idempotency token has already succeeded.

    The client receives the recorded result instead of this error.
    """

    def __init__(self, former: RecordedPut) -> None:
        super().__init__("this put is done already")
        self.former = former


@dataclass(frozen=True, slots=True)
class ObservedVersion:
    """A version as it appeared in a listing. The ID cannot identify it, because all null versions share one ID."""

    modified: datetime
    """The modification time, in whole seconds."""
    etag: str
    """The ETag, which is empty for a delete marker."""


@dataclass(frozen=True, slots=True)
class ImportedVersion:
    """A version imported from another object store, which keeps its version ID and creation time.

    It is replicated like any other write. It never replaces or hides a version that the importer has not seen.
    """

    version_id: str
    """The version ID in its stored form."""
    created: datetime
    current: ObservedVersion | None = None
    """The current version that the import may hide. The import is still placed below any newer version."""
    replaces: ObservedVersion | None = None
    """The null version that the import must replace. If None, no version with the imported ID may exist."""
    skips_default_retention: bool = False
    is_noncurrent: bool = False
    """Whether it must go below a newer version. Otherwise a deleted object could reappear."""
    etag: str = ""
    """The ETag to keep. It applies only to SSE-KMS and SSE-C objects, whose ETag is no digest."""


@dataclass(slots=True)
class VersionReservation:
    """Lets a slow write and its response agree on the version ID, whichever of them needs it first."""

    lock: AbstractAsyncContextManager[None]
    """The lock for setting `version_id`. A commit holds it while the database may be choosing the ID."""
    version_id: str | None = None
    """The ID that was committed, or that the client has been told. A later commit must use it or fail."""


@dataclass(frozen=True, slots=True)
class WriteGuards(WriteConditions):
    """Write conditions beyond those of S3, checked in the committing transaction.

    `exists`, `version_id` and `user_metadata` require the object to exist.
    """

    exists: bool = False
    version_id: str | None = None
    """The required version ID, in its stored form."""
    user_metadata: Mapping[str, str] = field(default_factory=dict)
    """The metadata entries that the object must have. It may have others."""
    last_in_prefix: str | None = None
    """A key prefix under which no object may sort after the one that is written."""
    token: PutToken | None = None
    fence: Fence | None = None
    replica_of: str | None = None
    """The source version's ID if the write creates a replica, which keeps that ID and age. It is not a condition."""
    imported: ImportedVersion | None = None
    reservation: VersionReservation | None = None

    def __bool__(self) -> bool:
        extra = self.last_in_prefix or self.token or self.fence or self.replica_of or self.imported or self.reservation
        return self.needs_object or extra is not None or self.has_preconditions

    @property
    def needs_object(self) -> bool:
        return self.exists or self.version_id is not None or bool(self.user_metadata)


def original_version_id(conditions: WriteConditions) -> str | None:
    """Return the id that a replica or an imported version keeps, or None for an ordinary write."""
    if not isinstance(conditions, WriteGuards):
        return None
    return conditions.replica_of if conditions.imported is None else conditions.imported.version_id


def import_of(conditions: WriteConditions) -> ImportedVersion | None:
    return conditions.imported if isinstance(conditions, WriteGuards) else None
