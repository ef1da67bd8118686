"""Real clients wait for a slow copy, get its headers, and never take its late failure for a success."""

from __future__ import annotations

import asyncio
import os
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import closing
from dataclasses import replace
from functools import partial
from itertools import product
from pathlib import Path
from typing import Any

import boto3
import pytest
from botocore.exceptions import ClientError
from starlette.types import Message, Receive, Scope, Send

from dataplane.contracts.buckets import Versioning
from dataplane.errors import ObjectDamaged
from dataplane.metadata.store import MetadataStore
from dataplane.objects.put import PutService
from dataplane.objects.reread import StoredDataReader
from s3gateway.settings import GatewaySettings
from tests.support.doubles.memory_directory import MemoryDirectory
from tests.support.engine import memory_engine
from tests.support.gateway import gateway_over
from tests.support.listener import listening
from tests.support.metadata import make_bucket, rows
from tests.support.node_process import ROOT
from tests.support.postgres import Databases
from tests.support.programs.other_stores import OtherStore, program
from tests.support.s3_node import App

DATA = bytes(100_000)
KEY, SECRET = "AKIDCOPY", "secret-for-copies"


class SlowGateway:
    """A gateway whose reads of a source last until it has sent whitespace. They then run `meanwhile`."""

    url: str
    s3: Any

    def __init__(self, directory: MemoryDirectory, store: MetadataStore) -> None:
        self.meanwhile: Callable[[], object] = lambda: None
        self.reads = 0
        self._gateway = gateway_over(directory, memory_engine(store), GatewaySettings(copy_keepalive_seconds=0.3))
        self._kept_alive = asyncio.Event()

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        async def observe(message: Message) -> None:
            await send(message)
            if message.get("body") == b" ":
                self._kept_alive.set()

        await self._gateway(scope, receive, observe)

    async def read(self, *_: object) -> None:
        self.reads += 1
        self._kept_alive.clear()
        await self._kept_alive.wait()
        await asyncio.to_thread(self.meanwhile)

    def content(self, bucket: str, key: str, **more: str) -> bytes:
        return bytes(self.s3.get_object(Bucket=bucket, Key=key, **more)["Body"].read())


@pytest.fixture
def slow(databases: Databases, monkeypatch: pytest.MonkeyPatch) -> Iterator[SlowGateway]:
    directory, store = MemoryDirectory(), MetadataStore(databases.regional_url)
    directory.add_app(KEY, SECRET)
    for name, versioning in (("plain", Versioning.UNVERSIONED), ("versioned", Versioning.ENABLED)):
        bucket_id = make_bucket(databases.regional_url, versioning).id
        directory.buckets[name] = replace(directory.add_bucket(name), id=bucket_id)
    gateway = SlowGateway(directory, store)
    monkeypatch.setattr(StoredDataReader, "verify", gateway.read)
    with listening(gateway) as server:
        asyncio.run_coroutine_threadsafe(store.open(), server.loop).result()
        gateway.url, gateway.s3 = server.url, App(server.url, "us-east-1", KEY, SECRET).s3()
        gateway.s3.put_object(Bucket="plain", Key="source", Body=DATA)
        gateway.s3.put_object(Bucket="plain", Key="good", Body=b"good")
        yield gateway
        asyncio.run_coroutine_threadsafe(store.close(), server.loop).result()
        gateway.s3.close()
        server.stop(60)


def fail_read() -> None:
    raise ObjectDamaged("blob", 0, 1)


def test_slow_operations_return_their_results(slow: SlowGateway) -> None:
    s3, place = slow.s3, {"Bucket": "versioned", "Key": "copy"}
    copied = s3.copy_object(**place, CopySource="plain/source")
    assert copied["ServerSideEncryption"] == "AES256"
    assert slow.content("versioned", "copy", VersionId=copied["VersionId"]) == DATA
    upload_id = s3.create_multipart_upload(**place, ChecksumAlgorithm="CRC32")["UploadId"]
    part = s3.upload_part_copy(**place, UploadId=upload_id, PartNumber=1, CopySource="versioned/copy")
    assert part["CopySourceVersionId"] == copied["VersionId"]
    assert part["CopyPartResult"]["ETag"] == copied["CopyObjectResult"]["ETag"]
    s3.rename_object(Bucket="plain", Key="good", RenameSource="source")
    assert (slow.content("plain", "good"), slow.reads) == (DATA, 3)


def test_an_announced_version_goes_neither_above_nor_below_a_newer_one(slow: SlowGateway) -> None:
    """Below it, the copy would precede a write that has found the key absent."""
    slow.meanwhile = lambda: slow.s3.put_object(Bucket="versioned", Key="copy", Body=b"newer", IfNoneMatch="*")
    with pytest.raises(ClientError, match="ServiceUnavailable"):
        slow.s3.copy_object(Bucket="versioned", Key="copy", CopySource="plain/source")
    assert [each["Size"] for each in slow.s3.list_object_versions(Bucket="versioned")["Versions"]] == [len(b"newer")]


def test_a_slow_copy_follows_a_version_from_a_clock_that_was_ahead(slow: SlowGateway, databases: Databases) -> None:
    slow.s3.put_object(Bucket="versioned", Key="copy", Body=b"earlier")
    ahead = "UPDATE object_version SET created = created + interval '1 year' WHERE key = 'copy' RETURNING 1"
    rows(databases.regional_url, ahead)
    copied = slow.s3.copy_object(Bucket="versioned", Key="copy", CopySource="plain/source")
    new, old = slow.s3.list_object_versions(Bucket="versioned")["Versions"]
    assert (new["VersionId"], new["IsLatest"]) == (copied["VersionId"], True)
    assert (old["LastModified"] - new["LastModified"]).days > 360


def test_a_client_that_retries_does_not_notice_a_write_during_its_copy(slow: SlowGateway) -> None:
    def write_once() -> None:
        if slow.reads == 1:
            slow.s3.put_object(Bucket="versioned", Key="copy", Body=b"newer")

    slow.meanwhile = write_once
    credentials = {"aws_access_key_id": KEY, "aws_secret_access_key": SECRET}
    with closing(boto3.client("s3", "us-east-1", endpoint_url=slow.url, **credentials)) as s3:
        copied = s3.copy_object(Bucket="versioned", Key="copy", CopySource="plain/source")
        assert s3.head_object(Bucket="versioned", Key="copy")["VersionId"] == copied["VersionId"]
    assert slow.content("versioned", "copy") == DATA


def test_a_copy_onto_itself_never_undoes_a_concurrent_change(
    slow: SlowGateway, monkeypatch: pytest.MonkeyPatch
) -> None:
    changes: list[Callable[[], object]] = []
    copy = PutService.copy

    async def change_and_copy(*arguments: Any, **options: Any) -> Any:
        if changes:
            await asyncio.to_thread(changes.pop())
        return await copy(*arguments, **options)

    monkeypatch.setattr(PutService, "copy", change_and_copy)
    for bucket, old in product(("plain", "versioned"), (DATA, b"inline")):
        s3, place = slow.s3, {"Bucket": bucket, "Key": "edited"}
        edit = partial(s3.copy_object, **place, CopySource=place, MetadataDirective="REPLACE", Metadata={"a": "b"})
        overwrite = partial(s3.put_object, **place, Body=b"newer")
        s3.put_object(**place, Body=old)
        changes.append(overwrite)
        edit()
        assert (slow.content(bucket, "edited"), s3.head_object(**place)["Metadata"]) == (b"newer", {"a": "b"})
        for change, error in ((overwrite, "PreconditionFailed"), (partial(s3.delete_object, **place), "NoSuchKey")):
            etag = s3.put_object(**place, Body=old)["ETag"]
            changes.append(change)
            with pytest.raises(ClientError, match=error):
                edit(CopySourceIfMatch=etag)


def test_a_rename_moves_the_object_that_replaced_its_source(slow: SlowGateway) -> None:
    def replace_once() -> None:
        if slow.reads == 1:
            slow.s3.put_object(Bucket="plain", Key="source", Body=b"newer")

    slow.meanwhile = replace_once
    slow.s3.rename_object(Bucket="plain", Key="good", RenameSource="source")
    assert slow.content("plain", "good") == b"newer"


def test_failed_conditions_need_no_read(slow: SlowGateway) -> None:
    with pytest.raises(ClientError, match="PreconditionFailed"):
        slow.s3.copy_object(Bucket="plain", Key="good", CopySource="plain/source", IfNoneMatch="*")
    with pytest.raises(ClientError, match="PreconditionFailed"):
        slow.s3.rename_object(Bucket="plain", Key="good", RenameSource="source", DestinationIfNoneMatch="*")
    assert slow.reads == 0


def test_clients_that_check_get_the_late_error(slow: SlowGateway) -> None:
    slow.meanwhile = fail_read
    with pytest.raises(ClientError, match="Too few shards"):
        slow.s3.rename_object(Bucket="plain", Key="good", RenameSource="source")
    environment = OtherStore(slow.url, KEY, SECRET).environment() | {"AWS_MAX_ATTEMPTS": "1"}
    command = [sys.executable, str(ROOT / "manage.py"), "mv", "s3://plain/source", "s3://plain/good"]
    moved = subprocess.run(command, env=os.environ | environment, capture_output=True, text=True, check=False)
    assert (moved.returncode, "Too few shards" in moved.stderr) == (1, True), moved.stderr
    assert (slow.content("plain", "source"), slow.content("plain", "good")) == (DATA, b"good")


def test_mc_deletes_the_source_only_after_a_successful_copy(slow: SlowGateway, tmp_path: Path) -> None:
    environment = {"HOME": str(tmp_path), "MC_HOST_a": slow.url.replace("://", f"://{KEY}:{SECRET}@")}
    command = [program("mc"), "mv", "a/plain/source", "a/plain/good"]
    slow.meanwhile = fail_read
    moved = subprocess.run(command, env=environment, capture_output=True, check=False)
    assert (slow.content("plain", "source"), slow.content("plain", "good")) == (DATA, b"good")
    assert (moved.returncode, slow.reads) == (1, 1)
    slow.meanwhile = lambda: None
    subprocess.run(command, env=environment, capture_output=True, check=True)
    assert slow.content("plain", "good") == DATA
