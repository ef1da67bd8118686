"""Implements `anvil.v1.LeaseService`, which provides leases for coordinating client applications."""

from __future__ import annotations

import re
from typing import Any, Final, Protocol

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.guards import Fence
from dataplane.errors import InvalidArgument
from dataplane.metadata.tasks.user_lease_rows import UserLease
from dataplane.native.authentication import CallAuthenticator
from dataplane.native.authorizer import AccessRequest, Authorizer
from dataplane.native.object_messages import decode_page_token, encode_page_token, page_size_of, require_key
from dataplane.native.v1 import leases_pb2 as messages
from dataplane.native.v1 import leases_pb2_grpc

MIN_TTL_SECONDS: Final = 1.0
MAX_TTL_SECONDS: Final = 3600.0
MAX_OWNER_CHARACTERS: Final = 256
_TOKEN: Final = re.compile(r"[!-~]{0,64}")


class UserLeaseStore(Protocol):
    """The lease store, implemented by `dataplane.metadata.tasks.user_lease_rows.UserLeases`."""

    async def acquire(
        self, bucket: BucketRecord, name: str, owner: str, ttl_seconds: float, attempt: str = ""
    ) -> UserLease: ...

    async def renew(self, bucket: BucketRecord, fence: Fence, ttl_seconds: float) -> UserLease: ...

    async def release(self, bucket: BucketRecord, fence: Fence) -> None: ...

    async def held(self, bucket: BucketRecord, *, prefix: str, after: str, limit: int) -> list[UserLease]: ...


class LeaseServicer(leases_pb2_grpc.LeaseServiceServicer):
    """Serves the calls that acquire, renew, release and list the leases of client applications.

    Like watch calls, they are authorized but do not count toward the limit on concurrent requests. They write no
    objects, so they do not appear in the journal.
    """

    def __init__(self, callers: CallAuthenticator, authorizer: Authorizer, leases: UserLeaseStore) -> None:
        self._callers = callers
        self._authorizer = authorizer
        self._leases = leases

    async def AcquireLease(self, request: messages.AcquireLeaseRequest, context: Any) -> messages.Lease:
        owner, ttl_seconds = request.owner, _ttl_of(request.ttl_seconds)
        if len(owner) > MAX_OWNER_CHARACTERS or "\0" in owner:
            reason = f"it has up to {MAX_OWNER_CHARACTERS} characters, none of them NUL"
            raise InvalidArgument("owner", owner[:100], reason)
        if _TOKEN.fullmatch(request.idempotency_key) is None:
            reason = "it has 1 to 64 printable ASCII characters"
            raise InvalidArgument("idempotency_key", request.idempotency_key[:100], reason)
        bucket = await self._bucket(request, context, "REST.PUT.LEASE")
        lease = await self._leases.acquire(bucket, request.name, owner, ttl_seconds, request.idempotency_key)
        return _message(bucket, lease)

    async def RenewLease(self, request: messages.RenewLeaseRequest, context: Any) -> messages.Lease:
        ttl_seconds = _ttl_of(request.ttl_seconds)
        bucket = await self._bucket(request, context, "REST.PUT.LEASE")
        return _message(bucket, await self._leases.renew(bucket, Fence(request.name, request.token), ttl_seconds))

    async def ReleaseLease(self, request: messages.ReleaseLeaseRequest, context: Any) -> messages.ReleaseLeaseResponse:
        bucket = await self._bucket(request, context, "REST.DELETE.LEASE")
        await self._leases.release(bucket, Fence(request.name, request.token))
        return messages.ReleaseLeaseResponse()

    async def ListLeases(self, request: messages.ListLeasesRequest, context: Any) -> messages.ListLeasesResponse:
        size, after = page_size_of(request.page_size), decode_page_token(request.page_token)
        if "\0" in request.prefix:
            raise InvalidArgument("prefix", request.prefix[:100], "no name has a NUL character")
        caller = await self._callers.caller(context)
        # This needs the right to list keys. ListObjectsV2 is not used, because it also admits callers who may see only
        # some keys.
        access = AccessRequest(
            caller, "ListenNotification", request.bucket, query={"prefix": request.prefix}, logged_as="REST.GET.LEASES"
        )
        bucket = await self._authorizer.check(access)
        found = await self._leases.held(bucket, prefix=request.prefix, after=after, limit=size + 1)
        response = messages.ListLeasesResponse(leases=[_message(bucket, lease) for lease in found[:size]])
        if len(found) > size:
            response.next_page_token = encode_page_token(found[size - 1].name)
        return response

    async def _bucket(self, request: Any, context: Any, logged_as: str) -> BucketRecord:
        """Check that the caller may write an object with the lease's name, and return the bucket."""
        require_key(request.name)
        caller = await self._callers.caller(context)
        return await self._authorizer.check(
            AccessRequest(caller, "PutObject", request.bucket, request.name, logged_as=logged_as)
        )


def _ttl_of(seconds: float) -> float:
    if not MIN_TTL_SECONDS <= seconds <= MAX_TTL_SECONDS:  # This also rejects NaN.
        reason = f"a lease is for {MIN_TTL_SECONDS:g} to {MAX_TTL_SECONDS:g} seconds, and can be renewed"
        raise InvalidArgument("ttl_seconds", seconds, reason)
    return seconds


def _message(bucket: BucketRecord, lease: UserLease) -> messages.Lease:
    message = messages.Lease(bucket=bucket.name, name=lease.name, owner=lease.owner, token=lease.token)
    message.acquired_at.FromDatetime(lease.acquired)
    message.expires_at.FromDatetime(lease.expires)
    return message
