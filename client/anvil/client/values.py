"""What calls return. Plain values: they compare, print and pickle."""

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
    """Whether overwritten and deleted objects are kept as versions. Listings leave it out."""


@dataclass(frozen=True, slots=True)
class ObjectInfo:
    bucket: str
    key: str
    size: int
    etag: str
    """Changes whenever the data does. Without quotes."""
    last_modified: datetime
    version_id: str = ""
    """Empty in a bucket that never kept versions, and in listings."""
    content_type: str = ""
    content_encoding: str = ""
    content_disposition: str = ""
    content_language: str = ""
    cache_control: str = ""
    storage_class: str = ""
    metadata: Mapping[str, str] = field(default_factory=dict)
    """S3's user metadata. Listings leave it out."""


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
    """In a bucket with a text index: `search(after=written.change)` waits until the index has it."""


@dataclass(frozen=True, slots=True)
class Deleted:
    version_id: str
    """Of the delete marker, or the version that is gone. Empty where no versions are kept."""
    delete_marker: bool
    change: str = ""
    """As in `Written`."""


@dataclass(frozen=True, slots=True)
class Lease:
    """Held by `owner`, for `put` and others to require."""

    name: str
    owner: str
    token: int
    """Greater than that of each earlier holder."""
    acquired_at: datetime
    expires_at: datetime
    """By the store's clock."""


@dataclass(frozen=True, slots=True)
class Record:
    """Of an append stream."""

    offset: int
    """Of its first byte in the stream, and in the object that this becomes."""
    data: bytes
    written_at: datetime


@dataclass(frozen=True, slots=True)
class Fetched:
    """One of the objects that `get_many` asked for: with `info` and `data`, or with `error`."""

    key: str
    info: ObjectInfo | None = None
    data: bytes = b""
    error: AnvilError | None = None


@dataclass(frozen=True, slots=True)
class Change:
    event: str
    """S3's name, `s3:ObjectCreated:Put`; `existing` for an object that was there when the watch began."""
    key: str
    size: int
    etag: str
    time: datetime
    version_id: str = ""
    sequencer: str = ""
    """Of two changes of a key the one with the greater text came later. One that is sent again has the same."""
    token: str = ""
    """`watch(after=token)` misses nothing after this change, and may repeat some. Empty with `existing`."""

    @property
    def removed(self) -> bool:
        """Whether the object is gone, or in a bucket with versions the version `version_id`."""
        return self.event.startswith(("s3:ObjectRemoved:", "s3:LifecycleExpiration:"))


@dataclass(frozen=True, slots=True)
class Hit:
    """What a search found."""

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
    """It has the objects whose keys begin and end so."""
    created_at: datetime
    ready: bool
    """Whether it answers searches."""
    building: bool
    """For the first time or again."""
    fields: Mapping[str, str] = field(default_factory=dict)
    """By which results can be ordered, with their types."""
    failed: Mapping[str, str] = field(default_factory=dict)
    """Keys of some documents without words, and why. Listings leave it out."""
    fields_only: bool = False
    """Whether it has no words."""
    language: str = ""
    """By which words are stemmed."""
    more_failed: bool = False
    """Whether `failed` may lack some documents. `anvil index show --all` lists all of them."""


@dataclass(frozen=True, slots=True)
class AccessToken:
    """Lets others do a part of what the app may: `Client(endpoint, token=token.value)`."""

    value: str = field(repr=False)
    expires_in_seconds: int
