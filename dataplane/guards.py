"""What a caller of the native API may want to be true of the object that it overwrites or deletes. Pure values."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime

from dataplane.contracts import WriteConditions
from dataplane.errors import Conflict


@dataclass(frozen=True, slots=True)
class PutToken:
    """Chosen by a client, who may send the same put again: it happens once."""

    token: str
    request: bytes
    """Digest of all that was asked for with it."""


@dataclass(frozen=True, slots=True)
class Fence:
    """Lets a write happen only while its writer holds a lease of the bucket."""

    lease: str
    token: int


@dataclass(frozen=True, slots=True)
class FormerPut:
    """What the put with a token came to."""

    version_id: str | None
    etag: str
    size: int
    last_modified: datetime
    key: str | None = None
    """Of the object; not known of puts by nodes of older versions."""


class PutBefore(Conflict):
    """Instead of a second put with the same token. No client sees it: the answer is known."""

    def __init__(self, former: FormerPut) -> None:
        super().__init__("this put is done already")
        self.former = former


@dataclass(frozen=True, slots=True)
class Observed:
    """A version as a listing showed it. The id would not identify it, because all null versions have the same one."""

    modified: datetime
    """In whole seconds."""
    etag: str
    """Empty for a delete marker."""


@dataclass(frozen=True, slots=True)
class ImportedVersion:
    """A version from another store that keeps its id and time, and is replicated like one that was written here.

    It never replaces or hides a version that the importer has not seen.
    """

    version_id: str
    """As it is stored."""
    created: datetime
    current: Observed | None = None
    """The current version that it may hide. It also takes its place below any newer version."""
    replaces: Observed | None = None
    """The null version that it must replace. Without this, no version with its id may exist."""
    skips_default_retention: bool = False
    is_noncurrent: bool = False
    """Whether it must go below a newer version. Otherwise a deleted object could reappear."""


@dataclass(frozen=True, slots=True)
class Guards(WriteConditions):
    """Conditions beyond those of S3, checked in the same transaction.

    All but the token and the fence need an object to be there.
    """

    exists: bool = False
    version_id: str | None = None
    """As it is stored."""
    user_metadata: Mapping[str, str] = field(default_factory=dict)
    """It has at least these."""
    token: PutToken | None = None
    fence: Fence | None = None
    replica_of: str | None = None
    """No condition: what is written is a replica of the version with this id, which it keeps, and its age."""
    is_moved: bool = False
    """With `replica_of`: an import by an earlier release of the command, which is replicated like a new version."""
    imported: ImportedVersion | None = None

    def __bool__(self) -> bool:
        besides = self.token or self.fence or self.replica_of or self.imported
        return self.needs_object or besides is not None or WriteConditions.__bool__(self)

    @property
    def needs_object(self) -> bool:
        return self.exists or self.version_id is not None or bool(self.user_metadata)


def original_of(conditions: WriteConditions) -> str | None:
    """Return the id that a replica or an imported version keeps, or None for an ordinary write."""
    if not isinstance(conditions, Guards):
        return None
    return conditions.replica_of if conditions.imported is None else conditions.imported.version_id


def import_of(conditions: WriteConditions) -> ImportedVersion | None:
    return conditions.imported if isinstance(conditions, Guards) else None
