"""`anvil.v1.BucketService` over a real gRPC server."""

from __future__ import annotations

from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import grpc
import pytest

from dataplane.contracts.principals import Grant
from dataplane.native.v1 import auth_pb2
from dataplane.native.v1 import buckets_pb2 as messages
from tests.support.grpc_servers import ServeGrpc
from tests.support.native_api import Client, NativeApi, native_api, refused

Code = grpc.StatusCode


@pytest.fixture
async def api(tmp_path: Path, serve_grpc: ServeGrpc) -> AsyncIterator[NativeApi]:
    async with native_api(tmp_path, serve_grpc) as api:
        yield api


async def test_a_bucket_from_its_creation_to_its_end(api: NativeApi) -> None:
    client = api.client()
    made = await client.CreateBucket(messages.CreateBucketRequest(name="films", versioning=True))
    assert (made.name, made.region, made.versioning) == ("films", "us-east-1", True)
    assert await client.GetBucket(messages.GetBucketRequest(name="films")) == made
    await client.DeleteBucket(messages.DeleteBucketRequest(name="films"))
    assert await refused(client.GetBucket(messages.GetBucketRequest(name="films"))) == (Code.NOT_FOUND, "NoSuchBucket")


@pytest.mark.parametrize(
    ("app", "request_fields", "code", "reason"),
    [
        ("OWNER", {"name": "photos"}, Code.ALREADY_EXISTS, "BucketAlreadyOwnedByYou"),
        ("STRANGER", {"name": "photos"}, Code.ALREADY_EXISTS, "BucketAlreadyExists"),
        ("READER", {"name": "films"}, Code.PERMISSION_DENIED, "AccessDenied"),
        ("OWNER", {"name": "No"}, Code.INVALID_ARGUMENT, "InvalidBucketName"),
        ("OWNER", {"name": "films", "region": "mars"}, Code.INVALID_ARGUMENT, "InvalidArgument"),
    ],
)
async def test_no_bucket_is_made(
    api: NativeApi, app: str, request_fields: dict[str, Any], code: grpc.StatusCode, reason: str
) -> None:
    call = api.client(app).CreateBucket(messages.CreateBucketRequest(**request_fields))
    assert await refused(call) == (code, reason)


async def test_a_bucket_is_made_with_versioning_or_not_at_all(api: NativeApi) -> None:
    api.add_app("MAKER", grants=(Grant("bucket:create", "*"),))
    call = api.client("MAKER").CreateBucket(messages.CreateBucketRequest(name="films", versioning=True))
    assert await refused(call) == (Code.PERMISSION_DENIED, "AccessDenied")
    assert "films" not in api.directory.buckets


async def test_pages_of_buckets(api: NativeApi) -> None:
    for number in range(3):
        api.directory.add_bucket(f"many-{number}")
    request, names = messages.ListBucketsRequest(prefix="many-", page_size=2), []
    while True:
        page = await api.client().ListBuckets(request)
        names.append([bucket.name for bucket in page.buckets])
        if not page.next_page_token:
            break
        request.page_token = page.next_page_token
    assert names == [["many-0", "many-1"], ["many-2"]]


async def test_apps_see_the_buckets_that_they_may_use(api: NativeApi) -> None:
    request = messages.ListBucketsRequest()
    assert [bucket.name for bucket in (await api.client("READER").ListBuckets(request)).buckets] == ["photos"]
    assert [bucket.name for bucket in (await api.client("STRANGER").ListBuckets(request)).buckets] == []


async def test_a_token_shows_the_buckets_of_its_scopes(api: NativeApi) -> None:
    api.directory.add_bucket("films")
    asked = auth_pb2.GetAccessTokenRequest(client_id="OWNER", client_secret="secret", scopes=["object:read|photos/a/*"])
    client = Client(api.channel, (await api.client().auth.GetAccessToken(asked)).access_token)
    assert [bucket.name for bucket in (await client.ListBuckets(messages.ListBucketsRequest())).buckets] == ["photos"]
    call = client.DeleteBucket(messages.DeleteBucketRequest(name="photos"))
    assert await refused(call) == (Code.PERMISSION_DENIED, "AccessDenied")


async def test_another_region_is_named(api: NativeApi) -> None:
    call = api.client().GetBucket(messages.GetBucketRequest(name="abroad"))
    with pytest.raises(grpc.aio.AioRpcError, match="eu-central-1") as caught:
        await call
    assert caught.value.code() is Code.FAILED_PRECONDITION


@pytest.mark.parametrize("fields", [{"page_size": 1001}, {"page_size": -1}, {"page_token": "?"}])
async def test_bad_pages(api: NativeApi, fields: dict[str, Any]) -> None:
    code, _ = await refused(api.client().ListBuckets(messages.ListBucketsRequest(**fields)))
    assert code is Code.INVALID_ARGUMENT
