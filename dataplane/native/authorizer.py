"""The interface through which the native API authorizes its calls.

`s3gateway/native/` implements it with the S3 rules, so that policies, ACLs and rate limits apply equally to both APIs.
A call is described in S3 terms: the operation name, and the headers and query parameters that the equivalent S3 request
would have, because policy conditions refer to them.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from contextlib import AbstractAsyncContextManager
from types import MappingProxyType
from typing import NamedTuple, Protocol

from dataplane.access.policy.patterns import ConditionLookup
from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.connection import FlowControl
from dataplane.contracts.objects import (
    DeleteItem,
    DeleteResult,
    ObjectAttributes,
    ObjectVersion,
    UploadRecord,
    WriteConditions,
)
from dataplane.contracts.pages import ObjectPage
from dataplane.contracts.principals import Principal
from dataplane.contracts.seals import ObjectSeal
from dataplane.errors import DomainError
from dataplane.objects.download import Download
from dataplane.objects.results import PutResult
from dataplane.personaldb.shared_group import SharedGroup
from dataplane.ports import ObjectLister, Slice
from dataplane.runtime.transfer_memory import TransferMemory
from dataplane.search.query import SearchQuery
from dataplane.search.service import SearchPage, SearchService


class NativeCaller(NamedTuple):
    """The identity and network origin of a call, as built by `CallAuthenticator.caller`."""

    principal: Principal
    address: str = ""
    """The peer address of the connection. A trusted proxy may give the original client's address in `headers`."""
    scheme: str = "http"
    headers: Mapping[bytes, bytes] = MappingProxyType({})
    """The `user-agent` header and the forwarding headers that proxies add."""
    request_id: str = ""
    tls_version: str = ""
    credentials: tuple[str, ...] = ()
    """The bearer and the session token, with which another region authenticates the reader of a copy's source."""
    needs_tls: bool = False
    """Whether another region had to forward the call with TLS, so that a copy's source must travel with it too."""


class AccessRequest(NamedTuple):
    """An access request, which describes a native call as the equivalent S3 request."""

    caller: NativeCaller
    operation: str
    """The S3 operation name, such as `GetObject`, `ListObjectsV2` or `ListenNotification`."""
    bucket: str = ""
    key: str = ""
    """The object key. It is empty in batch operations, which authorize each key with `AuthorizedCall.find_object`."""
    query: Mapping[str, str] = MappingProxyType({})
    """The S3 query parameters, such as `versionId`, `prefix`, `delimiter` and `max-keys`."""
    headers: Mapping[str, str] = MappingProxyType({})
    """The S3 headers with lowercase names, such as those that describe a new object and `x-amz-copy-source`."""
    logged_as: str = ""
    """The operation name that `check` and `watch` write to the bucket's access log. If empty, nothing is logged."""
    region: str = ""
    """The region of a new bucket. `admit` raises `WrongRegion` for another one, which must authorize the call."""


class WatchScope(NamedTuple):
    """The part of a bucket that a caller is allowed to watch."""

    bucket: BucketRecord
    objects: ObjectLister
    """A lister that returns only the objects that the caller may see."""
    shown: Callable[[Collection[str]], Awaitable[Collection[str]]] | None = None
    """A function that filters keys to those the caller may currently see, or None if the whole prefix is visible."""


PlannedCopy = Callable[[WriteConditions], Awaitable[PutResult]]
"""Stores a copy whose source has been opened and authorized."""


class AuthorizedCall(Protocol):
    """The operations available to an admitted call. Each raises `AccessDenied` if the caller lacks permission."""

    @property
    def bucket(self) -> BucketRecord: ...

    async def list_buckets(self, *, prefix: str, after: str, limit: int) -> list[BucketRecord]:
        """Return the buckets that the caller may use, by name. Fewer than `limit` means that there are no more."""
        ...

    async def create_bucket(self, region: str) -> BucketRecord:
        """Create the requested bucket. An empty `region` means the local region.

        Raises `InvalidArgument`, `BucketAlreadyExists`, `BucketAlreadyOwnedByYou` or `TooManyBuckets`.
        """
        ...

    async def discard_bucket(self, bucket: BucketRecord) -> None:
        """Roll back a successful `create_bucket`."""
        ...

    async def delete_bucket(self) -> None:
        """Delete the requested bucket. Raises `BucketNotEmpty`."""
        ...

    async def find_object(self, key: str = "", *, content: bool = False, wanted: Slice | None = None) -> ObjectVersion:
        """Return the requested object, or the object at `key` in a batch operation.

        With `content`, the result is ready to be read. `wanted` is the only byte range that will be read. Raises
        `NoSuchKey`, `NoSuchVersion`, `MarkerNotAllowed`, `CustomerKeyNeeded` or `NotRestored`.
        """
        ...

    async def list_objects(self, *, prefix: str, delimiter: str, after: str, limit: int) -> ObjectPage:
        """Return a page of the objects that the caller may see."""
        ...

    @property
    def searches(self) -> SearchService:
        """The node's search service. Raises `Unavailable` if it has none."""
        ...

    async def search(self, query: SearchQuery) -> SearchPage:
        """Return the matching objects that the caller may read. Raises `NoTextIndex` or `IndexNotReady`."""
        ...

    async def may_read(self, versions: Sequence[ObjectVersion], with_tags: bool) -> Sequence[bool]:
        """Return for each version whether the caller may read it and, if `with_tags` is set, its tags."""
        ...

    async def new_attributes(self, size: int | None = None) -> ObjectAttributes:
        """Return the attributes of the new object that the headers describe, including its owner and encryption.

        Raises `InvalidArgument` or `MetadataTooLarge`.
        """
        ...

    async def open_upload(self, upload_id: str) -> tuple[UploadRecord | None, ObjectSeal | None]:
        """Return a multipart upload of the requested key, and its unwrapped SSE key (`ObjectSeal`), if any.

        The upload is None if it is not in progress, for example because it was completed. Raises `CustomerKeyNeeded`.
        """
        ...

    async def plan_copy(self) -> PlannedCopy:
        """Resolve `x-amz-copy-source` and the attributes of the copy, as S3's CopyObject does.

        Raises `PreconditionFailed` or the errors of `find_object`.
        """
        ...

    @property
    def shared_group(self) -> SharedGroup:
        """The requested PersonalDB group. Raises `Unavailable` if this node does not serve PersonalDB."""
        ...

    async def delete_each(self, items: Sequence[DeleteItem]) -> list[DeleteResult | DomainError]:
        """Delete the items that the caller may delete, and return one outcome per item, in order."""
        ...

    async def hold(self, count: int) -> None:
        """Wait for `count` bytes of the worker's memory and reserve them until the call ends. Raises `Overloaded`."""
        ...

    async def reserve_for_write(self, size: int | None, flow: FlowControl | None = None) -> TransferMemory | None:
        """Reserve memory for receiving a body of `size` bytes, or of unknown size if it is None."""
        ...

    async def download(self, version: ObjectVersion, start: int, stop: int, flow: FlowControl | None) -> Download:
        """Reserve memory and begin to read a non-empty range for the client. The result must be closed."""
        ...

    def received(self, count: int) -> Awaitable[None]:
        """Apply the tenant's bandwidth limit. Await this after receiving each piece of a body."""
        ...

    def sending(self, count: int) -> Awaitable[None]:
        """Apply the tenant's bandwidth limit. Await this before sending each piece of a response."""
        ...


class Authorizer(Protocol):
    """Authorizes native calls.

    Its methods raise `AccessDenied`, `NoSuchBucket`, `WrongRegion` and the errors for invalid names.
    """

    def admit(self, wanted: AccessRequest) -> AbstractAsyncContextManager[AuthorizedCall]:
        """Return a context manager that authorizes a call and holds its tenant and worker request slots.

        Raises `Overloaded` if no slot is free.
        """
        ...

    async def check(self, wanted: AccessRequest) -> BucketRecord:
        """Check the current permission for an operation on a bucket or object without taking a slot.

        Return the bucket.
        """
        ...

    async def watch(self, wanted: AccessRequest) -> WatchScope:
        """Authorize a watch, even if the caller may see only some objects. Open watches call this periodically."""
        ...

    def client_address(self, peer: str, headers: Mapping[bytes, bytes]) -> str:
        """Return the address for the audit trail. Forwarding headers count only if the peer is a trusted proxy."""
        ...

    def condition_values(self, caller: NativeCaller) -> ConditionLookup:
        """Return the values of policy condition keys for a call that concerns no bucket."""
        ...
