"""What the source of a copy may mean, and what no copy takes."""

from __future__ import annotations

import pytest

from dataplane.contracts.principals import Grant
from s3gateway.operations.copy_source import source_candidates
from tests.support.doubles.memory_directory import MemoryDirectory
from tests.support.requests.gateway_client import GatewayClient, Reply


async def copy(client: GatewayClient, source: str, **headers: str) -> Reply:
    lines = {name.replace("_", "-"): value for name, value in headers.items()}
    return await client.put("/data/to", headers={"x-amz-copy-source": source, **lines})


async def copied(client: GatewayClient, source: str) -> bytes:
    reply = await copy(client, source)
    return (await client.get("/data/to")).body if reply.status == 200 else reply.code.encode()


def test_only_the_key_is_respelled() -> None:
    assert source_candidates("b/k?versionId=a+b") == ("b/k?versionId=a+b",)
    assert source_candidates("b/a+b?versionId=a+b") == ("b/a+b?versionId=a+b", "b/a%20b?versionId=a+b")


async def test_a_plus_sign_may_be_a_space(client: GatewayClient) -> None:
    await client.put("/data/june report", b"space")
    for source in ("data/june+report", "/data/june+report", "data%2Fjune+report", "data/june%20report"):
        assert await copied(client, source) == b"space", source
    assert await copied(client, "data/june%2Breport") == b"NoSuchKey"
    await client.put("/data/june+report", b"plus")
    assert await copied(client, "data/june%2Breport") == b"plus"
    assert await copied(client, "data/june+report") == b"InvalidArgument"
    assert await copied(client, "data%2Fjune+report") == b"InvalidArgument"


async def test_an_encoded_plus_sign_shows_that_the_others_are_spaces(client: GatewayClient) -> None:
    await client.put("/data/c++notes", b"plus")
    assert await copied(client, "data/c%2B+notes") == b"NoSuchKey"
    await client.put("/data/c+ notes", b"space")
    assert await copied(client, "data/c%2B+notes") == b"space"


async def test_rights_are_asked_for_the_key_that_is_meant(client: GatewayClient, directory: MemoryDirectory) -> None:
    await client.put("/data/a b", b"space")
    await client.put("/data/a+b", b"plus")
    write = Grant("object:write", "data/*")
    directory.add_app("SPACE", "secret", grants=(write, Grant("object:read", "data/a b")))
    directory.add_app("NONE", "secret", grants=(write,))
    assert (await copy(GatewayClient(client.gateway, "SPACE", "secret"), "data/a+b")).status == 200
    assert (await client.get("/data/to")).body == b"space"
    assert (await copy(GatewayClient(client.gateway, "NONE", "secret"), "data/a+b")).code == "AccessDenied"


@pytest.mark.parametrize("header", ["range", "x_amz_copy_source_range"])
async def test_a_whole_copy_has_no_range(client: GatewayClient, header: str) -> None:
    await client.put("/data/from", b"hello world")
    reply = await copy(client, "data/from", **{header: "bytes=0-4"})
    assert (reply.status, reply.code) == (400, "InvalidArgument")
    assert (await client.get("/data/to")).code == "NoSuchKey"
