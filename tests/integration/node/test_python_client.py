"""`anvil.client` against a running node: the manual's examples as they stand, and what only a real store shows."""

from __future__ import annotations

import asyncio
import hashlib
import os
import subprocess
import sys
from collections.abc import Iterator
from datetime import date
from pathlib import Path

import pytest

from anvil.client import (
    AsyncClient,
    Client,
    Folder,
    InvalidArgument,
    NotFound,
    PermissionDenied,
    PreconditionFailed,
    Unauthenticated,
)
from anvil.client.operations import multipart, searches
from tests.integration.node.conftest import Node
from tests.support.manual.blocks import code_blocks
from tests.support.node_process import ROOT
from tests.support.waiting import wait_until

LARGE = os.urandom(5_000_000)


@pytest.fixture
def client(module_node: Node) -> Iterator[Client]:
    given = module_node.credentials
    with Client(
        module_node.description["api_url"], given["AWS_ACCESS_KEY_ID"], given["AWS_SECRET_ACCESS_KEY"]
    ) as connected:
        yield connected


def test_the_examples_of_the_manual(module_node: Node, tmp_path: Path) -> None:
    examples = code_blocks("extensions/native-api.md", "python")
    whole = [example for example in examples if "import" in example]
    assert len(whole) == 3
    environment = {**os.environ, **module_node.credentials, "PYTHONPATH": str(ROOT / "client")}
    printed = ""
    for example in whole:
        done = subprocess.run(
            [sys.executable, "-c", example], cwd=tmp_path, env=environment, capture_output=True, text=True, check=False
        )
        assert (done.returncode, done.stderr) == (0, "")
        printed += done.stdout
    for expected in ("b'hello'", "5 of 5", "there is one already", "does not exist", "4950", "b'xxxxxxx'", "buy milk"):
        assert expected in printed


def test_objects_are_those_of_s3(client: Client, module_node: Node) -> None:
    photos = client.create_bucket("shared")
    s3 = module_node.s3()
    photos.put("a", LARGE, content_type="image/png", metadata={"by": "ann"}, tags={"kind": "cat"}, if_absent=True)
    there = s3.get_object(Bucket="shared", Key="a")
    assert there["Body"].read() == LARGE
    assert (there["ContentType"], there["Metadata"], there["TagCount"]) == ("image/png", {"by": "ann"}, 1)
    s3.put_object(Bucket="shared", Key="folder/b", Body=b"of S3")
    assert photos.get("folder/b").read() == b"of S3"
    assert photos.get("a", offset=-100_000).read() == LARGE[-100_000:]
    assert photos.get("a", offset=2_000_000, length=1_500_000).read() == LARGE[2_000_000:3_500_000]
    names = [found.prefix if isinstance(found, Folder) else found.key for found in photos.list_folder()]
    assert names == ["a", "folder/"]
    copied = photos.copy("a", "b")
    assert photos.head("b").etag == copied.etag == photos.head("a").etag
    assert [one.data or one.error for one in photos.get_many(["folder/b"])] == [b"of S3"]
    with pytest.raises(PreconditionFailed, match="BucketNotEmpty"):
        client.delete_bucket("shared")
    assert photos.delete_many(found.key for found in photos.list()) == {}
    client.delete_bucket("shared")
    with pytest.raises(NotFound):
        photos.info()


def test_a_large_body_is_one_object(client: Client, module_node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(multipart, "PART_BYTES", 5 << 20)
    monkeypatch.setattr(multipart, "MULTIPART_THRESHOLD_BYTES", 10 << 20)
    photos, body = client.create_bucket("photos", exist_ok=True), LARGE * 3
    photos.put("large", body, metadata={"by": "ann"}, if_absent=True, sha256=hashlib.sha256(body).digest())
    with pytest.raises(PreconditionFailed):
        photos.put("large", body, if_absent=True)
    there = module_node.s3().get_object(Bucket="photos", Key="large")
    assert (there["Body"].read(), there["Metadata"]) == (body, {"by": "ann"})
    assert there["ETag"].endswith('-3"')
    assert "Uploads" not in module_node.s3().list_multipart_uploads(Bucket="photos")


def test_a_put_is_repeated_once_it_was_done(client: Client) -> None:
    photos = client.create_bucket("once", exist_ok=True)
    photos.put("a", b"1", if_absent=True)
    with pytest.raises(PreconditionFailed):
        photos.put("a", b"2", if_absent=True)
    photos.put("a", b"2", if_etag=photos.head("a").etag)
    assert photos.get("a").read() == b"2"


def test_less_than_everything(client: Client, module_node: Node) -> None:
    photos = client.create_bucket("scoped", exist_ok=True)
    photos.put("open/a", b"1")
    token = client.access_token(["object:read|scoped/open/*"]).value
    with Client(module_node.description["api_url"], token=token) as reader:
        assert reader.bucket("scoped").get("open/a").read() == b"1"
        with pytest.raises(PermissionDenied):
            reader.bucket("scoped").put("open/a", b"2")
    with Client(module_node.description["api_url"], "app", "wrong") as stranger, pytest.raises(Unauthenticated):
        stranger.bucket("scoped").head("open/a")


def test_a_watch_sees_what_s3_clients_do(client: Client, module_node: Node) -> None:
    photos = client.create_bucket("watched", exist_ok=True)
    photos.put("2026/a", b"1")
    with photos.watch("2026/", initial=True) as watch:
        assert (next(watch).event, watch.token) == ("existing", "")
        module_node.s3().put_object(Bucket="watched", Key="2026/b", Body=b"22")
        while (change := next(watch)).key != "2026/b":
            pass
        assert (change.event, change.size) == ("s3:ObjectCreated:Put", 2)
        photos.delete("2026/b")
        assert next(watch).removed
    with photos.watch(after=change.token) as later:
        assert next(later).removed


def test_documents_are_found(client: Client, module_node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(searches, "MAX_HITS", 2)
    docs = client.create_bucket("docs", exist_ok=True)
    for number in range(5):
        docs.put(f"open/{number}.txt", b"a late invoice", tags={"team": "blue"}, metadata={"pages": str(number)})
    docs.put("closed/6.txt", b"late, too", content_encoding="gzip")
    blue = [f"open/{number}.txt" for number in range(5)]
    assert [hit.key for hit in client.search("docs", where={"team": "blue"})] == blue
    assert [hit.key for hit in client.search("docs", where={"team": "blue"}, limit=3)] == blue[:3]
    where = {"modified": {"$gte": date(2026, 1, 1)}, "x-amz-meta-pages": {"$in": ("1", "4")}}
    [first, second] = client.search("docs", where=where, suffix=".txt")
    assert (first.object.metadata, second.object.size, second.tags) == ({"pages": "1"}, 14, {})
    named = client.search("docs", "closed OR late")
    assert [hit.key for hit in named] == ["closed/6.txt"]
    assert (named.names_only, [*named.notices], named.more, named.incomplete) == (True, ["no-index"], False, False)
    assert client.count("docs", ["team"], where={"size": {"$gt": 1}}) == {"team": {"blue": 5}}
    assert client.indexes.create("docs", suffix=".txt", fields={"pages": "number"}).building
    wait_until(lambda: client.indexes.get("docs").ready, "the text index")
    hits = list(client.search("docs", "late INV*", fresh=True))
    assert ({hit.key for hit in hits}, hits[0].snippet) == (set(blue), "a late invoice")
    assert [hit.key for hit in client.search("docs", order_by="pages", descending=True)] == blue[::-1]
    assert client.indexes.get("docs").failed == {"closed/6.txt": "its content encoding is gzip"}
    assert [(index.bucket, index.suffix, index.ready) for index in client.indexes.list()] == [("docs", ".txt", True)]
    change = wait_until(lambda: docs.put("new.txt", b"overdue").change, "each worker learns of a new index in a second")
    assert [hit.key for hit in client.search("docs", "overdue", after=change)] == ["new.txt"]
    change = wait_until(lambda: docs.delete("new.txt").change, "each worker learns of a new index in a second")
    assert [*client.search("docs", "overdue", after=change)] == []
    token = client.access_token(["bucket:list|docs", "object:read|docs/open/1*"]).value
    with Client(module_node.description["api_url"], token=token) as reader:
        assert [hit.key for hit in reader.search("docs", "late")] == ["open/1.txt"]
        with pytest.raises(PermissionDenied):
            reader.indexes.delete("docs")
    assert client.indexes.create("docs", fields={"pages": "number"}, fields_only=True).fields_only
    assert client.indexes.create("docs", language="German").language == "german"
    client.indexes.delete("docs")
    with pytest.raises(NotFound):
        client.indexes.get("docs")


async def test_documents_are_found_by_tasks(client: Client, module_node: Node) -> None:
    client.create_bucket("notes", exist_ok=True).put("a.txt", "今日の天気".encode())
    given = module_node.credentials
    async with AsyncClient(
        module_node.description["api_url"], given["AWS_ACCESS_KEY_ID"], given["AWS_SECRET_ACCESS_KEY"]
    ) as anvil:
        await anvil.indexes.create("notes")
        await asyncio.to_thread(wait_until, lambda: client.indexes.get("notes").ready, "the text index")
        assert [hit.key async for hit in anvil.search("notes", "天気", fresh=True)] == ["a.txt"]
        assert "notes" in [index.bucket async for index in anvil.indexes.list()]
        with pytest.raises(InvalidArgument, match="operators"):
            await anext(anvil.search("notes", where={"size": {"$near": 5}}))
