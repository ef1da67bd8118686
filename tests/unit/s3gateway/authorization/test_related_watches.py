"""Who has only relationships in a bucket watches the keys that they share with it, by S3 and by gRPC."""

from __future__ import annotations

import asyncio
import re
from pathlib import Path

import grpc
import pytest

from dataplane.contracts.buckets import DocumentKind
from dataplane.native.v1.objects_pb2 import PutObjectHeader, PutObjectRequest
from dataplane.native.v1.watch_pb2 import WatchRequest
from dataplane.watch import feed
from dataplane.watch import watches as watches_module
from dataplane.watch.watches import WatchManager
from tests.support.doubles.memory_directory import MemoryDirectory
from tests.support.doubles.memory_journal import MemoryJournal
from tests.support.doubles.memory_metadata import MemoryMetadata
from tests.support.doubles.memory_permissions import MemoryPermissions
from tests.support.engine import memory_engine
from tests.support.gateway import gateway_over
from tests.support.native_api import native_api, refused
from tests.support.requests.asgi_client import Exchange
from tests.support.requests.signing import ACCESS_KEY, SECRET_KEY, signed
from tests.support.waiting import until

FOLDER, MEMBER = "folder:photos/2026#reader@group:family#member", "group:family#member@user:ann"


async def test_who_may_see_less_than_before_watches_anew(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(feed, "IDLE_SECONDS", 0.001)
    monkeypatch.setattr(watches_module, "REAUTHORIZE_SECONDS", 0)
    directory, journal, permissions = MemoryDirectory(), MemoryJournal(), MemoryPermissions(FOLDER, MEMBER)
    directory.add_app(ACCESS_KEY, SECRET_KEY, app_name="ann")
    bucket = directory.add_bucket("photos")
    await directory.put_document(bucket, DocumentKind.RELATIONS, "on", actor="test")
    gateway = gateway_over(
        directory,
        memory_engine(MemoryMetadata(directory.buckets)),
        permissions=permissions,
        watches=WatchManager(journal, "secret", limit=10),
    )
    exchange = Exchange(signed("GET", "/photos?events=s3%3A%2A"), stalls=True)
    request = asyncio.create_task(gateway(exchange.scope, exchange.receive, exchange.send))
    await until(lambda: exchange.reply.body, "a sign of life")
    directory.add_app(ACCESS_KEY, SECRET_KEY, app_name="ann", grants=())
    journal.commit(bucket.id, "2025/a")
    await asyncio.wait_for(request, 30)
    assert b"2025/a" not in exchange.reply.body


async def test_a_watch_tells_what_is_shared_for_as_long_as_it_is(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(feed, "IDLE_SECONDS", 0.001)
    directory, journal, permissions = MemoryDirectory(), MemoryJournal(), MemoryPermissions(FOLDER, MEMBER)
    directory.add_app(ACCESS_KEY, SECRET_KEY, app_name="ann", grants=())
    bucket = directory.add_bucket("photos")
    watches = WatchManager(journal, "secret", limit=10)
    gateway = gateway_over(
        directory, memory_engine(MemoryMetadata(directory.buckets)), permissions=permissions, watches=watches
    )
    refused = Exchange(signed("GET", "/photos?events=s3%3A%2A"))
    await gateway(refused.scope, refused.receive, refused.send)
    assert refused.reply.status == 403

    await directory.put_document(bucket, DocumentKind.RELATIONS, "on", actor="test")
    exchange = Exchange(signed("GET", "/photos?events=s3%3A%2A"), stalls=True)
    request = asyncio.create_task(gateway(exchange.scope, exchange.receive, exchange.send))
    await until(lambda: exchange.reply.body, "a sign of life")

    def told() -> list[str]:
        return re.findall(r'"key":"([^"]*)"', exchange.reply.body.decode())

    for key in ("2025/a", "2026/a", "notes", "2026/b"):
        journal.commit(bucket.id, key)
    await until(lambda: len(told()) == 2, "two changes")
    permissions.remove(MEMBER)
    journal.commit(bucket.id, "2026/after-it-left")
    permissions.add("object:photos/notes#reader@user:ann")
    journal.commit(bucket.id, "notes")
    await until(lambda: len(told()) > 2, "one more change")
    assert told() == ["2026/a", "2026/b", "notes"]
    exchange.gone.set()
    await asyncio.wait_for(request, 30)


async def test_by_grpc_too(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setattr(feed, "IDLE_SECONDS", 0.001)
    monkeypatch.setattr(watches_module, "REAUTHORIZE_SECONDS", 0)
    permissions = MemoryPermissions(FOLDER, MEMBER)
    async with native_api(tmp_path, permissions=permissions) as api:
        api.add_app("ANN", grants=())
        bucket, request = api.directory.buckets["photos"], WatchRequest(bucket="photos", initial=True)
        client = api.client("ANN")
        assert (await refused(client.Watch(request)))[0] is grpc.StatusCode.PERMISSION_DENIED
        await api.directory.put_document(bucket, DocumentKind.RELATIONS, "on", actor="test")
        for key in ("2025/a", "2026/a"):
            put = PutObjectRequest(header=PutObjectHeader(bucket="photos", key=key), data=b"x", last=True)
            await api.client().PutObject(iter([put]))

        call = client.Watch(request)
        replies = aiter(call)
        assert [each.key for each in (await anext(replies)).existing] == ["2026/a"]
        assert (await anext(replies)).token

        async def told() -> list[str]:
            return [change.key for change in (await anext(replies)).changes]

        for key in ("2025/b", "2026/b"):
            api.journal.commit(bucket.id, key)
        assert await told() == ["2026/b"]
        permissions.add("object:photos/notes#reader@user:ann")
        permissions.remove(MEMBER)
        for key in ("2026/after-it-left", "notes"):
            api.journal.commit(bucket.id, key)
        assert await told() == ["notes"]
        permissions.remove("object:photos/notes#reader@user:ann")
        api.journal.commit(bucket.id, "notes")
        assert (await refused(call))[0] is grpc.StatusCode.PERMISSION_DENIED
