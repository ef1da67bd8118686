"""Creates, describes, lists and deletes buckets, and requests access tokens."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence

from anvil.client import protocol as pb
from anvil.client.connection.methods import CREATE_BUCKET, DELETE_BUCKET, GET_BUCKET, LIST_BUCKETS
from anvil.client.errors import AlreadyExists
from anvil.client.operations.conversions import bucket_info
from anvil.client.operations.session import ClientSession
from anvil.client.values import AccessToken, BucketInfo


async def create(session: ClientSession, name: str, versioning: bool, exist_ok: bool, region: str) -> None:
    request = pb.CreateBucketRequest(name=name, versioning=versioning, region=region)
    try:
        await session.call(CREATE_BUCKET, request, repeatable=exist_ok)
    except AlreadyExists as error:
        if not exist_ok or error.reason != "BucketAlreadyOwnedByYou":
            raise


async def info(session: ClientSession, name: str) -> BucketInfo:
    return bucket_info(await session.call(GET_BUCKET, pb.GetBucketRequest(name=name)))


async def list_all(session: ClientSession, prefix: str) -> AsyncIterator[BucketInfo]:
    request = pb.ListBucketsRequest(prefix=prefix)
    while True:
        page = await session.call(LIST_BUCKETS, request)
        for bucket in page.buckets:
            yield bucket_info(bucket)
        if not page.next_page_token:
            return
        request.page_token = page.next_page_token


async def delete(session: ClientSession, name: str) -> None:
    await session.call(DELETE_BUCKET, pb.DeleteBucketRequest(name=name), repeatable=False)


async def access_token(session: ClientSession, scopes: Sequence[str]) -> AccessToken:
    reply = await session.waits.network(session.transport.access_token(scopes))
    return AccessToken(reply.access_token, reply.expires_in)
