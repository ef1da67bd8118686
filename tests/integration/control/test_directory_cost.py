"""Counts the statements that the directory needs for many buckets and keys."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pytest
from django.db import connections
from django.db.backends.utils import CursorWrapper
from django.db.utils import load_backend

from anvil_durability.databases.database_urls import django_database
from control.deployment import RegionalServices
from control.directory.bucket_records import MAX_LOADED_DOCUMENT_BYTES, load_buckets
from control.directory.lookups import DjangoDirectory
from control.models import App, Bucket, BucketDocument, Credential, IamInlinePolicy, Region, Tenant
from control.services.accounts.credentials import secret_context
from dataplane.contracts.buckets import DocumentKind
from dataplane.crypto.keys import DecryptionError, KeyRing
from s3gateway.authorization import policies
from tests.integration.control.test_directory import in_thread
from tests.support.bucket_policies import statement
from tests.support.identities import document
from tests.support.postgres import Databases
from tests.support.programs.pgbouncer import pgbouncer

NAMES = [f"name-{number:03}" for number in range(640)]
"""Each name is that of a bucket, an app and its key. A tenant has ten of them."""


@pytest.fixture
def directory(region: Region, key_ring: KeyRing, regional: RegionalServices) -> Iterator[DjangoDirectory]:
    tenants = Tenant.objects.bulk_create(Tenant(name=name) for name in NAMES[::10])
    owners = [{"name": name, "tenant": tenants[number // 10]} for number, name in enumerate(NAMES)]
    buckets = Bucket.objects.bulk_create(Bucket(region=region, state="ready", **each) for each in owners)
    BucketDocument.objects.bulk_create(
        BucketDocument(bucket=row, kind=kind, text=text)
        for row in buckets
        for kind, text in (
            ("policy", json.dumps({"Statement": statement(row.name, "s3:GetObject", "/*")})),
            ("acl", "READ @AllUsers"),
        )
    )
    apps = App.objects.bulk_create(App(**each) for each in owners)
    allow = document({"Effect": "Allow", "Action": "s3:*", "Resource": "*"})
    IamInlinePolicy.objects.bulk_create(IamInlinePolicy(app=app, name="all", text=allow) for app in apps)
    secrets = (key_ring.seal(b"secret", secret_context(name)) for name in NAMES)
    Credential.objects.bulk_create(
        Credential(app=app, access_key=app.name, key_id=key_id, sealed_secret=sealed)
        for app, (key_id, sealed) in zip(apps, secrets, strict=True)
    )
    with closing(DjangoDirectory(key_ring=key_ring, regional=regional, capacity_bytes=8 << 20)) as opened:
        opened.on_listener_current(float("inf"))
        yield opened


async def statements_for(directory: DjangoDirectory, names: list[str]) -> int:
    """Look up concurrently what a request for each name needs, and return the number of statements."""

    async def request(name: str) -> None:
        key, bucket = await directory.credential(name), await directory.bucket(name)
        assert key and key.principal.app_name == name and key.principal.policies
        assert bucket and bucket.name == name
        rules = await policies.load_bucket_rules(directory, bucket)
        assert rules.acl and rules.policy and rules.policy.is_public

    with patch.object(CursorWrapper, "execute", autospec=True, side_effect=CursorWrapper.execute) as execute:
        await asyncio.gather(*map(request, names))
    return len(execute.call_args_list)


async def test_misses_take_one_statement_each_and_share_them_after_a_failover(directory: DjangoDirectory) -> None:
    assert await statements_for(directory, NAMES[:1]) == 2
    assert await statements_for(directory, NAMES) <= 24
    with patch.object(policies, "parse_policy", side_effect=AssertionError("A policy was parsed again.")):
        assert await statements_for(directory, NAMES) == 0
        directory.on_listener_disconnected()
        directory.on_listener_current(float("inf"))
        assert 0 < await statements_for(directory, NAMES) <= 24
    directory.forget("tenant", str(directory.cached_bucket(NAMES[0]).tenant_id))
    assert await statements_for(directory, NAMES[10:]) == 0
    assert await statements_for(directory, NAMES[:10]) == 2


async def test_concurrent_reads_of_settings_share_statements_and_are_current(directory: DjangoDirectory) -> None:
    bucket, kind = await directory.bucket(NAMES[0]), DocumentKind.METRICS
    names = ["", "a", "a/b", "/", "two\nlines", "'\",{%s}\\"]
    rows = [BucketDocument(bucket_id=bucket.id, kind=kind, name=name, text=f"text {name}") for name in names]
    await in_thread(lambda: BucketDocument.objects.bulk_create(rows))  # No notice announces them.
    with patch.object(CursorWrapper, "execute", autospec=True, side_effect=CursorWrapper.execute) as execute:
        found = await asyncio.gather(*(directory.read_document(bucket, kind, name) for name in [*names, "b", "a\0"]))
    assert found == [*(row.text for row in rows), None, None]
    assert execute.call_count == 1


async def test_a_bad_key_does_not_fail_the_others_in_its_batch(directory: DjangoDirectory) -> None:
    await in_thread(lambda: Credential.objects.filter(access_key=NAMES[0]).update(sealed_secret=bytes(40)))
    keys = [*NAMES[:2], "a\0b", "\udc80", "'\",{%s}\\", "NULL", ""]
    damaged, good, *unknown = await asyncio.gather(*map(directory.credential, keys), return_exceptions=True)
    assert isinstance(damaged, DecryptionError)
    assert (good.secret_key, set(unknown)) == ("secret", {None})


async def test_a_notice_refreshes_large_documents_and_the_buckets_of_a_tenant(directory: DjangoDirectory) -> None:
    rows = BucketDocument.objects.filter(bucket__name=NAMES[0])
    for letter in "ab":  # The generation stays the same, as it can after a restore.
        text = letter * (MAX_LOADED_DOCUMENT_BYTES + 1)
        await in_thread(lambda text=text: rows.update(text=text))
        directory.forget("bucket", NAMES[0])
        bucket = await directory.bucket(NAMES[0])
        assert await directory.document(bucket, DocumentKind.POLICY) == text
    assert len(await directory.bucket_ids(bucket.tenant_id)) == 10
    await in_thread(lambda: Bucket.objects.create(name="new", tenant_id=bucket.tenant_id, region=Region.objects.get()))
    assert len(await directory.bucket_ids(bucket.tenant_id)) == 10
    directory.forget("bucket", "new")
    assert len(await directory.bucket_ids(bucket.tenant_id)) == 11


@pytest.mark.parametrize("has_pooler", [False, True])
async def test_statements_are_prepared_except_behind_a_pooler(
    control_databases: Databases, tmp_path: Path, has_pooler: bool
) -> None:
    def reused_plans() -> list[Any]:
        with ExitStack() as stack:
            url = control_databases.global_url
            if has_pooler:
                url = stack.enter_context(pgbouncer(tmp_path, url))(url)
            settings = connections.settings["default"] | django_database(url, pool_size=1)
            pooled = connections["default"] = load_backend(settings["ENGINE"]).DatabaseWrapper(settings, "pooled")
            stack.callback(connections.__delitem__, "default")
            stack.callback(pooled.close_pool)
            stack.callback(pooled.close)
            for _ in range(10):
                assert load_buckets(["unknown"], prepare=True) == {}
            return pooled.connection.execute("SELECT generic_plans > 0 FROM pg_prepared_statements").fetchall()

    assert await in_thread(reused_plans) == ([] if has_pooler else [(True,)])
