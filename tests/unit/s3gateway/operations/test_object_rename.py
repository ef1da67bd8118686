"""RenameObject through the whole gateway, over an engine in memory: what is asked of whom."""

from __future__ import annotations

import pytest

from dataplane.contracts.principals import Grant
from tests.support.doubles.memory_directory import MemoryDirectory
from tests.support.requests.gateway_client import GatewayClient, Reply

RIGHTS = (Grant("object:write", "data/new"), Grant("object:read", "data/old"), Grant("object:delete", "data/old"))


async def rename(client: GatewayClient, source: str = "old", **headers: str) -> Reply:
    lines = {"x-amz-rename-source": source, **{name.replace("_", "-"): value for name, value in headers.items()}}
    return await client.request("PUT", "/data/new", "renameObject", headers=lines)


@pytest.mark.parametrize("missing", RIGHTS, ids=lambda grant: grant.action)
async def test_it_takes_the_rights_to_read_delete_and_write(
    client: GatewayClient, directory: MemoryDirectory, missing: Grant
) -> None:
    await client.put("/data/old", b"x")
    directory.add_app("SOME", "secret", grants=tuple(grant for grant in RIGHTS if grant != missing))
    assert (await rename(GatewayClient(client.gateway, "SOME", "secret"))).code == "AccessDenied"
    directory.add_app("ALL", "secret", grants=RIGHTS)
    assert (await rename(GatewayClient(client.gateway, "ALL", "secret"))).status == 200
    assert (await client.get("/data/new")).body == b"x"
    assert (await client.get("/data/old")).code == "NoSuchKey"


@pytest.mark.parametrize("token", ["", "a b", "ü", "t" * 65])
async def test_tokens_have_a_form(client: GatewayClient, token: str) -> None:
    await client.put("/data/old", b"x")
    assert (await rename(client, x_amz_client_token=token)).code == "InvalidArgument"


@pytest.mark.parametrize(
    ("source", "code"), [("", "InvalidArgument"), ("%zz", "InvalidURI"), ("k" * 1025, "KeyTooLongError")]
)
async def test_what_names_no_key(client: GatewayClient, source: str, code: str) -> None:
    assert (await rename(client, source)).code == code


@pytest.mark.parametrize(("source", "meant", "other"), [("a+b", "a+b", "a b"), ("d%2Fa+b", "d/a b", "d/a+b")])
async def test_a_plus_sign_never_moves_another_object(
    client: GatewayClient, source: str, meant: str, other: str
) -> None:
    await client.put(f"/data/{meant}", b"meant")
    assert (await rename(client, source, x_amz_client_token="t")).status == 200
    assert (await rename(client, source)).code == "NoSuchKey"
    await client.put(f"/data/{other}", b"other")
    assert (await rename(client, source, x_amz_client_token="t")).status == 200, "the token remembers what it has done"
    assert (await rename(client, source)).code == "InvalidArgument"
    await client.put(f"/data/{meant}", b"again")
    assert (await rename(client, source)).code == "InvalidArgument"
    assert (await client.get("/data/new")).body == b"meant"
