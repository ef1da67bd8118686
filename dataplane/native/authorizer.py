"""The port through which the native API asks whether a caller may do something.

`s3gateway/native/` implements it with the rules of S3, so that policies, ACLs and rate limits count alike on both.
What a call wants is said in S3's terms: the operation by its name, and what an S3 request would say in headers and
query, since policies have conditions on them.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from contextlib import AbstractAsyncContextManager
from types import MappingProxyType
from typing import NamedTuple, Protocol

from dataplane.access.policy.patterns import Values
from dataplane.contracts import (
    BucketRecord,
    Deleted,
    DeleteItem,
    ObjectAttributes,
    ObjectVersion,
    Principal,
    UploadRecord,
)
from dataplane.errors import DomainError
from dataplane.pages import ObjectPage
from dataplane.personaldb.shared_group import SharedGroup
from dataplane.ports import ObjectLister, Slice
from dataplane.seals import ObjectSeal
from dataplane.search.query import Query
from dataplane.search.searches import Page, Searches


class Caller(NamedTuple):
    """Who calls, and from where. `Callers.caller` makes one of a call."""

    principal: Principal
    address: str = ""
    """Of the other end of the connection; a trusted proxy may say in `headers` for whom it calls."""
    scheme: str = "http"
    headers: Mapping[bytes, bytes] = MappingProxyType({})
    """`user-agent` and what proxies add."""
    request_id: str = ""


class Wanted(NamedTuple):
    """What a call wants to do."""

    caller: Caller
    operation: str
    """S3's: `GetObject`, `ListObjectsV2`, `ListenNotification`."""
    bucket: str = ""
    key: str = ""
    """Empty in an operation on objects: each one is asked for by `Admitted.find_object`."""
    query: Mapping[str, str] = MappingProxyType({})
    """`versionId`, `prefix`, `delimiter`, `max-keys`."""
    headers: Mapping[str, str] = MappingProxyType({})
    """Names in lower case: those of a new object, and `x-amz-copy-source`."""
    logged_as: str = ""
    """For `check` and `watch`: the operation name in the bucket's access log. Without it, nothing is logged."""


class Watchable(NamedTuple):
    """What a caller may watch of a bucket."""

    bucket: BucketRecord
    objects: ObjectLister
    """Those that the caller may see."""
    shown: Callable[[Collection[str]], Awaitable[Collection[str]]] | None = None
    """Of some keys those that the caller may see now; None: it may see all under the prefix."""


class PlannedCopy(NamedTuple):
    """What is copied, and what the copy will have besides the bytes."""

    source_bucket: BucketRecord
    source: ObjectVersion
    attributes: ObjectAttributes


class Admitted(Protocol):
    """A call that may go on. Everything here raises `AccessDenied` where the caller may not have it."""

    @property
    def bucket(self) -> BucketRecord: ...

    async def list_buckets(self, *, prefix: str, after: str, limit: int) -> list[BucketRecord]:
        """Those that the caller may use, by name. Fewer than `limit`: there are no more."""
        ...

    async def create_bucket(self, region: str) -> BucketRecord:
        """The bucket that is wanted; `region` "": this one.

        Raises `WrongRegion`, `BucketAlreadyExists`, `BucketAlreadyOwnedByYou`, `TooManyBuckets`.
        """
        ...

    async def discard_bucket(self, bucket: BucketRecord) -> None:
        """Takes back what `create_bucket` made."""
        ...

    async def delete_bucket(self) -> None:
        """Raises `BucketNotEmpty`."""
        ...

    async def find_object(self, key: str = "", *, content: bool = False, wanted: Slice | None = None) -> ObjectVersion:
        """The object that is wanted, or the named one of many, ready to be read where `content` is.

        `wanted`: the only bytes that will be read.

        Raises `NoSuchKey`, `NoSuchVersion`, `MarkerNotAllowed`, `CustomerKeyNeeded`, `NotRestored`.
        """
        ...

    async def list_objects(self, *, prefix: str, delimiter: str, after: str, limit: int) -> ObjectPage:
        """Of the keys those that the caller may see."""
        ...

    @property
    def searches(self) -> Searches:
        """Raises `Unavailable` where this node has none."""
        ...

    async def search(self, query: Query) -> Page:
        """Of the objects that fit those that the caller may read. Raises `NoTextIndex`, `IndexNotReady`."""
        ...

    async def may_read(self, versions: Sequence[ObjectVersion], with_tags: bool) -> Sequence[bool]:
        """Of each object whether the caller may get it; `with_tags`: its tags too."""
        ...

    async def new_attributes(self, size: int | None = None) -> ObjectAttributes:
        """Of the object that the headers describe: whose it is and how it is encrypted, too.

        Raises `InvalidArgument`, `MetadataTooLarge`.
        """
        ...

    async def open_upload(self, upload_id: str) -> tuple[UploadRecord | None, ObjectSeal | None]:
        """An upload of the object that is wanted, with its opened seal, where it has one. None: no such upload is in
        progress; it may have been completed.

        Raises `CustomerKeyNeeded`.
        """
        ...

    async def plan_copy(self) -> PlannedCopy:
        """Of the object that `x-amz-copy-source` names, as S3's CopyObject would. Raises what `find_object` does, and
        `PreconditionFailed`."""
        ...

    @property
    def shared_group(self) -> SharedGroup:
        """The PersonalDB group that is wanted. Raises `Unavailable` where this node serves none."""
        ...

    async def delete_each(self, items: Sequence[DeleteItem]) -> list[Deleted | DomainError]:
        """Of many keys those that the caller may delete. One outcome an item, in order."""
        ...

    async def hold(self, count: int) -> None:
        """Waits for so much of the worker's memory, until the call is over. Raises `Overloaded`."""
        ...

    async def hold_for_write(self, size: int | None) -> None:
        """The same, to receive a body; None: its size is unknown."""
        ...

    async def hold_for_read(self, version: ObjectVersion, length: int) -> None:
        """The same, to send `length` bytes of an object."""
        ...

    def received(self, count: int) -> Awaitable[None]:
        """Must follow each piece of a body: waits where the tenant sends faster than it may."""
        ...

    def sending(self, count: int) -> Awaitable[None]:
        """Must precede each piece of a reply, likewise."""
        ...


class Authorizer(Protocol):
    """All raise `AccessDenied`, `NoSuchBucket`, `WrongRegion` and what is wrong with names."""

    def admit(self, wanted: Wanted) -> AbstractAsyncContextManager[Admitted]:
        """Around a whole call, which takes a place among the requests of its tenant and the worker.

        Raises `Overloaded` where there is none.
        """
        ...

    async def check(self, wanted: Wanted) -> BucketRecord:
        """The permission alone, as it is now, for an operation on a bucket or one object."""
        ...

    async def watch(self, wanted: Wanted) -> Watchable:
        """The same for a watch, also where the caller may see some of the objects only. Watches ask again and again."""
        ...

    def condition_values(self, caller: Caller) -> Values:
        """Return the values of policy condition keys for a call that concerns no bucket."""
        ...
