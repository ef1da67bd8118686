"""The interface through which background jobs read and write objects on behalf of a principal.

Jobs cannot write through the storage engine directly. They present a mandate, the stored identity of whoever requested
the work, and `s3gateway/delegation/` takes each operation through the steps of the matching S3 request: key checks,
authorization, public access block, default encryption, object lock, quota and the bucket's access log. Every method
raises the `DomainError` that the request would get.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, Awaitable, Callable, Mapping
from typing import Protocol

from dataplane.access.mandates import Mandate
from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.objects import NO_CONDITIONS, ObjectVersion, WriteConditions
from dataplane.objects.reread import ForeignContent

IsReplicated = Callable[[str, str | None], Awaitable[bool]]
"""A callback that returns whether a source object, by key and version id, is replicated to the same destination."""


class Delegate(Protocol):
    """Reads and writes objects as one principal, with the permissions that it had when the delegate was created."""

    async def require_read(self, bucket: BucketRecord, key: str) -> None:
        """Raise `AccessDenied` unless the principal may get `key`, whether or not an object has that key."""
        ...

    async def require_write(self, bucket: BucketRecord, key: str) -> None:
        """Check that `key` is valid and that the principal may write it, raising the same errors as `put`."""
        ...

    async def open(self, bucket: BucketRecord, key: str) -> ObjectVersion:
        """Return the current version, ready for `read`, as GetObject finds it. A link is not followed."""
        ...

    async def open_original(self, bucket: BucketRecord, key: str, version_id: str) -> ObjectVersion:
        """Open the source version of a replication for `read`. This requires `s3:GetObjectVersionForReplication`.

        The result has the effective owner and ACL, without grants that its bucket ignores, and the class STANDARD in
        place of a tier. The key of an SSE-KMS object is unwrapped. An SSE-C object raises `CustomerKeyNeeded`.
        """
        ...

    async def require_original(self, bucket: BucketRecord, key: str) -> None:
        """Raise `AccessDenied` unless the principal may read `key` for replication.

        Use this to authorize the replication of a delete marker, which cannot be opened.
        """
        ...

    def read(self, version: ObjectVersion, start: int, stop: int) -> AsyncGenerator[bytes | memoryview]:
        """Yield the bytes [start, stop) of a version that this delegate opened."""
        ...

    async def find_replaced(self, bucket: BucketRecord, key: str, *, with_content: bool = False) -> ObjectVersion:
        """Return the version that a `put` would replace, or raise `NoSuchKey`. `with_content` opens it for `read`.

        This needs only the right to write, so the result must serve only to decide whether to replace it.
        """
        ...

    async def put(
        self,
        bucket: BucketRecord,
        key: str,
        data: bytes,
        *,
        content_type: str,
        metadata: Mapping[str, str] | None = None,
        conditions: WriteConditions = NO_CONDITIONS,
    ) -> None:
        """Store `data` as PutObject does."""
        ...

    async def delete(self, bucket: BucketRecord, key: str) -> None:
        """Delete `key` as DeleteObject does without a version ID."""
        ...

    async def put_replica(
        self,
        source_bucket: BucketRecord,
        source: ObjectVersion,
        bucket: BucketRecord,
        *,
        version_id: str,
        is_replicated: IsReplicated,
        storage_class: str = "",
        content: ForeignContent | None = None,
    ) -> list[str]:
        """Copy `source`, from `open_original`, to its key in `bucket`, where it gets the id `version_id`.

        Return a sentence for each attribute that the destination's rules left out, such as a public ACL. An object
        with a retention or a legal hold raises `ObjectLockDisabled` if the destination has no object lock.
        A source in another region comes with its `content`.
        """
        ...

    async def put_replica_marker(self, bucket: BucketRecord, key: str, version_id: str) -> None:
        """Write a delete marker with the id `version_id`. It needs `s3:ReplicateDelete` or `object:delete`."""
        ...

    async def update_replica(self, source: ObjectVersion, bucket: BucketRecord, version_id: str) -> list[str]:
        """Give the replica `version_id` the tags, ACL, retention and legal hold that `source` has now.

        Adding protection needs only the right to replicate. Removing protection also needs the matching right:
        `object:legal-hold` or `object:acl`. A retention is never shortened. Every allowed change is made before a
        refused one raises. The result is that of `put_replica`. Raises `NotFound` if the replica is gone.
        """
        ...


class DelegateFactory(Protocol):
    async def acting_for(self, mandate: Mandate) -> Delegate:
        """Return a delegate that acts as the identity in `mandate`.

        Raises `AccessDenied` if the identity or its tenant was deleted or disabled.
        """
        ...

    async def bucket(self, bucket_id: int) -> BucketRecord | None:
        """Look up a bucket of this region by id, bypassing all caches. Return None if it was deleted."""
        ...
