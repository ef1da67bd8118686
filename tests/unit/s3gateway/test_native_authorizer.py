"""Calls of the native API are allowed by the rules of S3: grants, policies, ACLs, scopes of tokens."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

import pytest

from dataplane.access.token_scopes import restrict_to_scopes
from dataplane.contracts.buckets import DocumentKind
from dataplane.contracts.objects import ObjectAttributes
from dataplane.contracts.principals import Grant
from dataplane.errors import (
    AccessDenied,
    InvalidBucketName,
    InvalidKey,
    NoSuchBucket,
    NoSuchKey,
    Overloaded,
    WrongRegion,
)
from dataplane.native.authorizer import AccessRequest, NativeCaller
from dataplane.objects.bytes_body import BytesBody
from s3gateway.app import S3Gateway
from s3gateway.settings import GatewaySettings
from tests.support.doubles.memory_directory import MemoryDirectory
from tests.support.doubles.memory_metadata import MemoryMetadata
from tests.support.engine import memory_engine
from tests.support.gateway import gateway_over

OWNER = "OWNER"
READER = "READER"
STRANGER = "STRANGER"
CLIENT = "203.0.113.9"


class Store:
    """A bucket `photos` with one object, its owner, an app that may only read below `open/`, and another tenant."""

    def __init__(self, **settings: Any) -> None:
        self.directory = MemoryDirectory()
        self.directory.add_app(OWNER, "secret")
        self.directory.add_app(READER, "secret", grants=(Grant("object:read", "photos/open/*"),))
        self.directory.add_app(STRANGER, "secret", tenant_id=2, tenant_name="other")
        self.directory.add_bucket("photos")
        self.directory.add_bucket("abroad", region="eu-central-1")
        self.objects = memory_engine(MemoryMetadata(self.directory.buckets))
        self.gateway: S3Gateway = gateway_over(self.directory, self.objects, GatewaySettings(**settings))

    def wanted(self, app: str, operation: str, key: str = "", **rest: Any) -> AccessRequest:
        caller = NativeCaller(self.directory.credentials[app].principal, address=CLIENT)
        return AccessRequest(caller, operation, rest.pop("bucket", "photos"), key, **rest)

    async def put(self, key: str, **attributes: Any) -> None:
        bucket = self.directory.buckets["photos"]
        await self.objects.put(bucket, key, BytesBody(b"data"), ObjectAttributes(owner="acme", **attributes))

    async def read(self, wanted: AccessRequest) -> int:
        async with self.gateway.authorizer.admit(wanted) as admitted:
            return (await admitted.find_object(content=True)).size

    async def policy(self, effect: str, action: str, principal: str, **rest: Any) -> None:
        statement = {"Effect": effect, "Action": action, "Principal": {"AWS": principal}, **rest}
        statement.setdefault("Resource", "arn:aws:s3:::photos/*")
        text = json.dumps({"Version": "2012-10-17", "Statement": [statement]})
        await self.directory.put_document(self.directory.buckets["photos"], DocumentKind.POLICY, text, actor="test")


@pytest.fixture
async def store() -> Store:
    store = Store()
    await store.put("open/a")
    await store.put("closed/b")
    return store


async def test_grants_decide(store: Store) -> None:
    assert await store.read(store.wanted(OWNER, "GetObject", "closed/b")) == 4
    assert await store.read(store.wanted(READER, "GetObject", "open/a")) == 4
    for app, key in ((READER, "closed/b"), (STRANGER, "open/a")):
        with pytest.raises(AccessDenied):
            await store.read(store.wanted(app, "GetObject", key))


async def test_a_bucket_policy_denies_its_owner_and_opens_to_others(store: Store) -> None:
    await store.policy("Deny", "s3:GetObject", "*")
    with pytest.raises(AccessDenied):
        await store.read(store.wanted(OWNER, "GetObject", "open/a"))
    await store.policy("Allow", "s3:GetObject", "arn:aws:iam::other:root")
    assert await store.read(store.wanted(STRANGER, "GetObject", "open/a")) == 4


@pytest.mark.parametrize(
    ("condition", "allowed"),
    [
        ({"IpAddress": {"aws:SourceIp": "203.0.113.0/24"}}, False),
        ({"IpAddress": {"aws:SourceIp": "198.51.100.0/24"}}, True),
    ],
)
async def test_policies_see_where_a_call_comes_from(store: Store, condition: Mapping[str, Any], allowed: bool) -> None:
    await store.policy("Deny", "s3:GetObject", "*", Condition=condition)
    if allowed:
        assert await store.read(store.wanted(OWNER, "GetObject", "open/a")) == 4
    else:
        with pytest.raises(AccessDenied):
            await store.read(store.wanted(OWNER, "GetObject", "open/a"))


async def test_only_who_may_list_learns_what_is_not_there(store: Store) -> None:
    with pytest.raises(NoSuchKey):
        await store.read(store.wanted(OWNER, "GetObject", "open/none"))
    with pytest.raises(AccessDenied):
        await store.read(store.wanted(READER, "GetObject", "open/none"))


async def test_a_token_does_nothing_beyond_its_scopes_whoever_allows_it(store: Store) -> None:
    await store.policy("Allow", "s3:GetObject", "arn:aws:iam::acme:user/app")
    wanted = store.wanted(OWNER, "GetObject", "closed/b")
    scopes = (Grant("object:read", "photos/open/*"),)
    narrow = wanted._replace(
        caller=wanted.caller._replace(principal=restrict_to_scopes(wanted.caller.principal, scopes))
    )
    with pytest.raises(AccessDenied):
        await store.read(narrow)
    assert await store.read(narrow._replace(key="open/a")) == 4


async def test_watches_ask_for_a_prefix_again_and_again(store: Store) -> None:
    store.directory.add_app("LISTER", "secret", grants=(Grant("object:list", "photos/open/*"),))
    listing = store.wanted("LISTER", "ListenNotification", query={"prefix": "open/"})
    assert (await store.gateway.authorizer.check(listing)).name == "photos"
    for prefix in ("closed/", ""):
        with pytest.raises(AccessDenied):
            await store.gateway.authorizer.check(listing._replace(query={"prefix": prefix}))
    await store.policy("Deny", "s3:ListBucket", "*", Resource="arn:aws:s3:::photos")
    with pytest.raises(AccessDenied):
        await store.gateway.authorizer.check(listing)
    assert store.gateway.requests_in_flight == 0


@pytest.mark.parametrize(
    ("bucket", "key", "error"),
    [
        ("none", "a", NoSuchBucket),
        ("abroad", "a", WrongRegion),
        ("No", "a", InvalidBucketName),
        ("photos", "_anvil/a", InvalidKey),
        ("photos", "a\0", InvalidKey),
    ],
)
async def test_names(store: Store, bucket: str, key: str, error: type[Exception]) -> None:
    with pytest.raises(error) as caught:
        await store.read(store.wanted(OWNER, "GetObject", key, bucket=bucket))
    if error is WrongRegion:
        assert "eu-central-1" in str(caught.value)


async def test_calls_count_among_the_requests_of_the_worker() -> None:
    store = Store(max_parallel_requests=1)
    await store.put("a")
    async with store.gateway.authorizer.admit(store.wanted(OWNER, "GetObject", "a")):
        assert store.gateway.requests_in_flight == 1
        with pytest.raises(Overloaded):
            await store.read(store.wanted(OWNER, "GetObject", "a"))
    assert await store.read(store.wanted(OWNER, "GetObject", "a")) == 4
