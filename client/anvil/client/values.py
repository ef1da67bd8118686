"""The value types that the client returns. They can be compared, printed and pickled."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime

from anvil.client.errors import AnvilError

EXISTING = "existing"


@dataclass(frozen=True, slots=True)
class BucketInfo:
    name: str
    region: str
    created_at: datetime
    versioning: bool | None
    """Whether overwritten and deleted objects are retained as versions. It is None in listings."""


@dataclass(frozen=True, slots=True)
class ObjectInfo:
    bucket: str
    key: str
    size: int
    etag: str
    """The ETag without quotes. It changes whenever the data does."""
    last_modified: datetime
    version_id: str = ""
    """The version ID. It is empty in listings and in buckets that have never had versioning."""
    content_type: str = ""
    content_encoding: str = ""
    content_disposition: str = ""
    content_language: str = ""
    cache_control: str = ""
    storage_class: str = ""
    metadata: Mapping[str, str] = field(default_factory=dict)
    """The S3 user metadata. Listings omit it."""


@dataclass(frozen=True, slots=True)
class Folder:
    """A prefix that keys have in common, up to a delimiter."""

    prefix: str


@dataclass(frozen=True, slots=True)
class Written:
    """The object as it was stored by `put` or `copy`."""

    size: int
    etag: str
    last_modified: datetime
    version_id: str = ""
    change: str = ""
    """A change token for buckets with a text index.

    `search(after=written.change)` waits until this write is indexed.
    """


@dataclass(frozen=True, slots=True)
class Deleted:
    version_id: str
    """The version ID of the new delete marker or of the deleted version. It is empty without versioning."""
    delete_marker: bool
    change: str = ""
    """A change token that makes `search(after=...)` wait until the text index reflects this deletion."""


@dataclass(frozen=True, slots=True)
class Lease:
    """An exclusive lease held by `owner`. Pass it to `put` and other writes to make them conditional on it."""

    name: str
    owner: str
    token: int
    """The fencing token, which is greater than that of every earlier holder."""
    acquired_at: datetime
    expires_at: datetime
    """The expiry time according to the store's clock."""


@dataclass(frozen=True, slots=True)
class Record:
    """A record in an append stream."""

    offset: int
    """The offset of the record's first byte in the stream, and in the object after sealing."""
    data: bytes
    written_at: datetime


@dataclass(frozen=True, slots=True)
class Fetched:
    """The result of `get_many` for one key: either `info` and `data`, or `error`."""

    key: str
    info: ObjectInfo | None = None
    data: bytes = b""
    error: AnvilError | None = None


@dataclass(frozen=True, slots=True)
class Change:
    event: str
    """The S3 event name, such as `s3:ObjectCreated:Put`, or `existing` for an object that predates the watch."""
    key: str
    size: int
    etag: str
    time: datetime
    version_id: str = ""
    sequencer: str = ""
    """A string that orders the changes of one key: later ones compare greater. It is unchanged on redelivery."""
    token: str = ""
    """The token for resuming after this change, or an empty string for `existing` events.

    `watch(after=token)` misses no later change, but may repeat some.
    """

    @property
    def removed(self) -> bool:
        """Whether the object was removed or, in a versioned bucket, the version `version_id`."""
        return self.event.startswith(("s3:ObjectRemoved:", "s3:LifecycleExpiration:"))


@dataclass(frozen=True, slots=True)
class Hit:
    """A search result."""

    object: ObjectInfo
    snippet: str = ""
    """Plain text from the place that matches best."""
    tags: Mapping[str, str] = field(default_factory=dict)
    """Where `where` asks for tags."""
    partial: str = ""
    """If only part of the object's text is indexed: what is missing."""

    @property
    def key(self) -> str:
        return self.object.key


@dataclass(frozen=True, slots=True)
class IndexInfo:
    """The text index of a bucket."""

    bucket: str
    prefix: str
    suffix: str
    """The key suffix that, together with `prefix`, selects the objects to index."""
    created_at: datetime
    ready: bool
    """Whether the index can serve searches."""
    building: bool
    """Whether the index is being built or rebuilt."""
    fields: Mapping[str, str] = field(default_factory=dict)
    """The fields by which results can be sorted, with their types."""
    failed: Mapping[str, str] = field(default_factory=dict)
    """A sample of the keys whose text could not be indexed, each with the reason. Listings omit it."""
    fields_only: bool = False
    """Whether the index contains only fields and no full text."""
    language: str = ""
    """By which words are stemmed."""
    more_failed: bool = False
    """Whether `failed` may lack some documents. `anvil index show --all` lists all of them."""


@dataclass(frozen=True, slots=True)
class AccessToken:
    """A token that delegates some of an app's permissions. Use it as `Client(endpoint, token=token.value)`."""

    value: str = field(repr=False)
    expires_in_seconds: int
