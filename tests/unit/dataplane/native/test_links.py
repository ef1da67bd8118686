"""`anvil.v1.LinkService`, and links as the other calls of the native API see them."""

from __future__ import annotations

from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import grpc
import pytest

from dataplane.contracts.buckets import Versioning
from dataplane.native.v1 import links_pb2 as messages
from dataplane.native.v1 import objects_pb2
from tests.support.grpc_servers import ServeGrpc
from tests.support.native_api import Client, NativeApi, native_api, refused

Code = grpc.StatusCode


@pytest.fixture
async def api(tmp_path: Path, serve_grpc: ServeGrpc) -> AsyncIterator[NativeApi]:
    async with native_api(tmp_path, serve_grpc) as api:
        for key in ("2026/a b?", "closed/a", "open/a"):
            await put(api.client(), key, key.encode())
        yield api


async def put(client: Client, key: str, data: bytes) -> objects_pb2.PutObjectResponse:
    header = objects_pb2.PutObjectHeader(bucket="photos", key=key)
    made: objects_pb2.PutObjectResponse = await client.PutObject(
        iter([objects_pb2.PutObjectRequest(header=header, data=data, last=True)])
    )
    return made


async def get(client: Client, key: str, **fields: Any) -> tuple[bytes, objects_pb2.Object]:
    request = objects_pb2.GetObjectRequest(bucket="photos", key=key, **fields)
    replies = [reply async for reply in client.GetObject(request)]
    return b"".join(reply.data for reply in replies), replies[0].object


def linking(key: str, target_key: str, **fields: Any) -> messages.CreateLinkRequest:
    return messages.CreateLinkRequest(bucket="photos", key=key, target_key=target_key, **fields)


async def test_a_link_is_read_through(api: NativeApi) -> None:
    client = api.client()
    await client.CreateLink(linking("latest", "2026/a b?"))
    data, found = await get(client, "latest")
    assert (data, found.size, dict(found.metadata)) == (b"2026/a b?", 9, {"anvil-link": "2026/a%20b%3F"})
    assert await client.HeadObject(objects_pb2.HeadObjectRequest(bucket="photos", key="latest")) == found
    [fetched] = [
        each async for each in client.GetObjects(objects_pb2.GetObjectsRequest(bucket="photos", keys=["latest"]))
    ]
    assert fetched.data == data
    await put(client, "2026/a b?", b"new")
    assert (await get(client, "latest"))[0] == b"new"


async def test_a_link_to_a_version(api: NativeApi) -> None:
    client = api.client()
    await api.objects.set_versioning(api.directory.buckets["photos"], Versioning.ENABLED)
    first = await put(client, "a", b"1")
    made = await client.CreateLink(linking("first", "a", target_version_id=first.version_id))
    await put(client, "a", b"2")
    data, found = await get(client, "first")
    assert (data, found.version_id) == (b"1", made.version_id)
    assert (await get(client, "first", version_id=found.version_id, if_etag=found.etag))[0] == b"1"


async def test_links_that_are_not_made(api: NativeApi) -> None:
    client, reader = api.client(), api.client("READER")
    await client.CreateLink(linking("link", "closed/a"))
    invalid = (Code.INVALID_ARGUMENT, "InvalidArgument")
    assert await refused(client.CreateLink(linking("a", "none"))) == (Code.NOT_FOUND, "NoSuchKey")
    assert await refused(client.CreateLink(linking("a", "link"))) == invalid
    assert await refused(client.CreateLink(linking("open/a", "open/a"))) == invalid
    assert await refused(client.CreateLink(linking("link", "open/a", if_absent=True))) == (
        Code.FAILED_PRECONDITION,
        "PreconditionFailed",
    )
    for key, target in (("open/b", "closed/a"), ("open/b", "open/a")):
        assert await refused(reader.CreateLink(linking(key, target))) == (Code.PERMISSION_DENIED, "AccessDenied")


async def test_what_a_link_leads_to_is_asked_for_too(api: NativeApi) -> None:
    client, reader = api.client(), api.client("READER")
    await client.CreateLink(linking("open/closed", "closed/a"))
    await client.CreateLink(linking("open/open", "open/a"))
    assert (await get(reader, "open/open"))[0] == b"open/a"
    request = objects_pb2.GetObjectRequest(bucket="photos", key="open/closed")
    assert await refused(reader.GetObject(request)) == (Code.PERMISSION_DENIED, "AccessDenied")
    await client.DeleteObject(objects_pb2.DeleteObjectRequest(bucket="photos", key="closed/a"))
    assert await refused(client.GetObject(request)) == (Code.NOT_FOUND, "BrokenLink")
