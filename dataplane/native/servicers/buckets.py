"""Implements `anvil.v1.BucketService`, which manages the buckets of the caller's tenant."""

from __future__ import annotations

from typing import Any

from dataplane.contracts.buckets import BucketRecord, Versioning
from dataplane.native.authentication import CallAuthenticator
from dataplane.native.authorizer import AccessRequest, Authorizer
from dataplane.native.object_messages import decode_page_token, encode_page_token, page_size_of
from dataplane.native.v1 import buckets_pb2 as messages
from dataplane.native.v1 import buckets_pb2_grpc
from dataplane.objects.store import ObjectStore
from dataplane.runtime.fairness.loop_turns import takes_turns


class BucketServicer(buckets_pb2_grpc.BucketServiceServicer):
    def __init__(self, callers: CallAuthenticator, authorizer: Authorizer, objects: ObjectStore) -> None:
        self._callers = callers
        self._authorizer = authorizer
        self._objects = objects

    async def CreateBucket(self, request: messages.CreateBucketRequest, context: Any) -> messages.Bucket:
        caller = await self._callers.caller(context)
        access = AccessRequest(caller, "CreateBucket", request.name, region=request.region)
        async with self._authorizer.admit(access) as admitted:
            bucket = await admitted.create_bucket(request.region)
            if request.versioning:
                try:
                    await self._authorizer.check(AccessRequest(caller, "PutBucketVersioning", request.name))
                    await self._objects.set_versioning(bucket, Versioning.ENABLED)
                except BaseException:
                    await admitted.discard_bucket(bucket)  # Roll back, so that the call is all or nothing.
                    raise
            return _message(bucket, versioning=request.versioning)

    async def GetBucket(self, request: messages.GetBucketRequest, context: Any) -> messages.Bucket:
        caller = await self._callers.caller(context)
        async with self._authorizer.admit(AccessRequest(caller, "HeadBucket", request.name)) as admitted:
            state = await self._objects.bucket_state(admitted.bucket)
            return _message(admitted.bucket, versioning=state.versioning is Versioning.ENABLED)

    @takes_turns
    async def ListBuckets(self, request: messages.ListBucketsRequest, context: Any) -> messages.ListBucketsResponse:
        caller = await self._callers.caller(context)
        size, after = page_size_of(request.page_size), decode_page_token(request.page_token)
        async with self._authorizer.admit(AccessRequest(caller, "ListBuckets")) as admitted:
            found = await admitted.list_buckets(prefix=request.prefix, after=after, limit=size + 1)
        response = messages.ListBucketsResponse(buckets=[_message(bucket) for bucket in found[:size]])
        if len(found) > size:
            response.next_page_token = encode_page_token(found[size - 1].name)
        return response

    async def DeleteBucket(self, request: messages.DeleteBucketRequest, context: Any) -> messages.DeleteBucketResponse:
        caller = await self._callers.caller(context)
        async with self._authorizer.admit(AccessRequest(caller, "DeleteBucket", request.name)) as admitted:
            await admitted.delete_bucket()
        return messages.DeleteBucketResponse()


def _message(bucket: BucketRecord, *, versioning: bool | None = None) -> messages.Bucket:
    message = messages.Bucket(name=bucket.name, region=bucket.region, versioning=versioning)
    message.created_at.FromDatetime(bucket.created_at)
    return message
