"""What the client sends and returns, over a real gRPC connection to a store in memory."""

from __future__ import annotations

import io
import json
import os
import tracemalloc
from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from typing import Any

import pytest

from anvil.client import (
    AlreadyExists,
    AsyncClient,
    Bucket,
    Client,
    Folder,
    NotFound,
    PermissionDenied,
    PreconditionFailed,
)
from tests.support.doubles.fake_store import SECRET, FakeStore, etag_of

LARGE = os.urandom(2_500_000)


def chunks(data: bytes) -> Iterator[bytes]:
    for start in range(0, len(data), 70_000):
        yield data[start : start + 70_000]


def test_bytes_and_their_description(photos: Bucket) -> None:
    written = photos.put("a.txt", b"hello", content_type="text/plain", metadata={"by": "ann"}, if_absent=True)
    assert (written.size, written.etag) == (5, etag_of(b"hello"))
    opened = photos.get("a.txt")
    assert opened.read() == b"hello"
    assert opened.info == photos.head("a.txt")
    assert (opened.info.content_type, opened.info.metadata) == ("text/plain", {"by": "ann"})


@pytest.mark.parametrize("data", [b"", b"x", LARGE[: 1 << 20], LARGE], ids=["empty", "small", "a-piece", "large"])
def test_every_kind_of_body(photos: Bucket, tmp_path: Path, data: bytes) -> None:
    path = tmp_path / "body"
    path.write_bytes(data)
    with path.open("rb") as file:
        bodies: list[Any] = [
            data,
            bytearray(data),
            memoryview(data),
            path,
            file,
            io.BytesIO(data),
            chunks(data),
            [data],
        ]
        for place, body in enumerate(bodies):
            photos.put(f"{place}", body)
            assert photos.get(f"{place}").read() == data, type(body)


def test_a_file_is_sent_from_where_it_stands(photos: Bucket) -> None:
    file = io.BytesIO(b"header and body")
    file.seek(11)
    photos.put("a", file)
    assert photos.get("a").read() == b"body"


@pytest.mark.parametrize(("body", "advice"), [("text", "encode"), (["text"], "'rb'"), (io.StringIO("text"), "'rb'")])
def test_text_is_refused(photos: Bucket, store: FakeStore, body: object, advice: str) -> None:
    with pytest.raises(TypeError, match=advice):
        photos.put("a", body)  # type: ignore[arg-type]
    assert store.data == {}


def test_an_error_in_a_body_ends_the_upload(photos: Bucket, store: FakeStore) -> None:
    def broken() -> Iterator[bytes]:
        yield LARGE
        raise ZeroDivisionError

    with pytest.raises(ZeroDivisionError):
        photos.put("a", broken())
    assert store.data == {}


def test_parts_of_an_object(photos: Bucket, tmp_path: Path) -> None:
    photos.put("a", LARGE)
    assert photos.get("a", offset=10, length=20).read() == LARGE[10:30]
    assert photos.get("a", offset=-5000).read() == LARGE[-5000:]
    with photos.get("a") as opened:
        assert opened.read(3) + opened.read(0) + opened.read(5000) == LARGE[:5003]
        assert b"".join(opened) == LARGE[5003:]
        assert opened.read() == b""
    with pytest.raises(ValueError, match="at least one byte"):
        photos.get("a", length=0)
    photos.put("a.json", b'{"a": 1}')
    assert json.load(photos.get("a.json")) == {"a": 1}


@pytest.mark.parametrize("step", [999, 70_001, 1_200_000, len(LARGE), 10**15])
def test_reading_in_steps(photos: Bucket, step: int) -> None:
    photos.put("a", LARGE)
    opened = photos.get("a")
    read = list(iter(lambda: opened.read(step), b""))
    assert read == [LARGE[start : start + step] for start in range(0, len(LARGE), step)]
    assert {type(each) for each in read} == {bytes}


def test_a_whole_object_is_in_memory_once(photos: Bucket) -> None:
    photos.put("a", LARGE * 8)
    opened = photos.get("a")
    tracemalloc.start()
    try:
        data = opened.read()
        peak = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
    assert data == LARGE * 8
    assert peak < 1.25 * len(data)


@pytest.mark.parametrize("data", [b"small", LARGE], ids=["small", "large"])
def test_what_was_closed_early_does_not_seem_to_be_at_its_end(photos: Bucket, data: bytes) -> None:
    photos.put("a", data)
    with photos.get("a") as opened:
        assert opened.read(2) == data[:2]
    for read in (opened.read, opened.__next__):
        with pytest.raises(ValueError, match="get it again"):
            read()


def test_an_interrupted_read_leaves_no_gap(photos: Bucket) -> None:
    def interrupt(done: int, _total: int | None) -> None:
        if done > 1_000_000:
            raise KeyboardInterrupt

    photos.put("a", LARGE)
    with photos.get("a", progress=interrupt) as opened:
        with pytest.raises(KeyboardInterrupt):
            opened.read()
        with pytest.raises(ValueError, match="interrupted"):
            opened.read(1)


def test_saving_a_file(photos: Bucket, store: FakeStore, tmp_path: Path) -> None:
    photos.put("a", LARGE)
    target = tmp_path / "a"
    target.write_bytes(b"old")
    (tmp_path / "link").symlink_to(target)
    photos.get("a").save(tmp_path / "link")
    assert target.read_bytes() == LARGE
    store.cuts.extend([5000, 0])
    opened = photos.get("a")
    photos.delete("a")
    with pytest.raises(NotFound):
        opened.save(target)
    assert target.read_bytes() == LARGE
    assert sorted(path.name for path in tmp_path.iterdir()) == ["a", "link"]


def test_progress(photos: Bucket) -> None:
    seen: list[tuple[int, int | None]] = []
    photos.put("a", LARGE, progress=lambda done, total: seen.append((done, total)))
    assert seen == [(1 << 20, len(LARGE)), (2 << 20, len(LARGE)), (len(LARGE), len(LARGE))]
    seen.clear()
    photos.put("b", chunks(LARGE), progress=lambda done, total: seen.append((done, total)))
    assert seen[-1] == (len(LARGE), len(LARGE))
    seen.clear()
    photos.get("a", offset=100, progress=lambda done, total: seen.append((done, total))).read()
    assert seen == sorted(seen)
    assert seen[-1] == (len(LARGE) - 100, len(LARGE) - 100)


def test_lists(photos: Bucket) -> None:
    for key in ("2025/a", "2026/01/a", "2026/01/b", "2026/02/a", "2026/b", "2026/0"):
        photos.put(key, b"")
    assert [found.key for found in photos.list("2026/")] == [
        "2026/0", "2026/01/a", "2026/01/b", "2026/02/a", "2026/b"
    ]  # fmt: skip
    names = [found.prefix if isinstance(found, Folder) else found.key for found in photos.list_folder("2026/")]
    assert names == ["2026/0", "2026/01/", "2026/02/", "2026/b"]


def test_many_at_once(photos: Bucket, store: FakeStore) -> None:
    keys = [f"{number:04}" for number in range(1001)]
    for key in keys[:3]:
        photos.put(key, key.encode())
    fetched = list(photos.get_many(keys))
    assert [one.key for one in fetched] == keys
    assert [one.data for one in fetched[:3]] == [b"0000", b"0001", b"0002"]
    assert isinstance(fetched[3].error, NotFound)
    failed = photos.delete_many(["locked", *keys])
    assert list(failed) == ["locked"]
    assert isinstance(failed["locked"], PermissionDenied)
    assert store.data == {}
    assert [len(request.keys) for request in store.requests("GetObjects")] == [1000, 1]
    with pytest.raises(TypeError, match="list of keys"):
        photos.delete_many("0001")


def test_buckets(client: Client, store: FakeStore) -> None:
    client.create_bucket("b", versioning=True)
    assert client.create_bucket("b", exist_ok=True).name == "b"
    with pytest.raises(AlreadyExists):
        client.create_bucket("b")
    client.create_bucket("a")
    assert [found.name for found in client.buckets()] == ["a", "b"]
    assert store.requests("CreateBucket")[0].versioning


def test_errors_say_what_and_under_which_id(photos: Bucket) -> None:
    with pytest.raises(NotFound) as caught:
        photos.get("nothing")
    assert str(caught.value) == "The key 'nothing' does not exist. [NoSuchKey, request OF-THE-NODE]"
    assert (caught.value.reason, caught.value.request_id) == ("NoSuchKey", "OF-THE-NODE")
    photos.put("a", b"1")
    with pytest.raises(PreconditionFailed):
        photos.put("a", b"2", if_absent=True)
    with pytest.raises(PreconditionFailed):
        photos.get("a", if_etag="another")


async def test_the_async_client(store: FakeStore, tmp_path: Path) -> None:
    async def later() -> AsyncIterator[bytes]:
        for chunk in chunks(LARGE):
            yield chunk

    path = tmp_path / "a"
    async with AsyncClient(store.url, "app", SECRET) as client:
        photos = await client.create_bucket("photos")
        await photos.put("a", later())
        opened = await photos.get("a")
        assert b"".join([chunk async for chunk in opened]) == LARGE
        await (await photos.get("a")).save(path)
        await photos.put("b", path)
        assert await (await photos.get("b")).read() == LARGE
        assert [found.key async for found in photos.list()] == ["a", "b"]
        assert [bucket.name async for bucket in client.buckets()] == ["photos"]
