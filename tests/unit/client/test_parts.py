"""Large bodies come in parts: side by side, each repeated by itself, joined at the end or given up."""

from __future__ import annotations

import hashlib
import io
import os
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import grpc
import pytest

from anvil.client import AsyncClient, Bucket, InvalidArgument, PermissionDenied, Unavailable
from anvil.client.operations import multipart as in_parts
from tests.support.doubles.fake_store import SECRET, Failure, FakeStore

MIB = 1 << 20
BODY = os.urandom(13 * MIB + 5)


@pytest.fixture(autouse=True)
def small_parts(monkeypatch: pytest.MonkeyPatch) -> None:
    """The same with a tenth of the bytes."""
    monkeypatch.setattr(in_parts, "PART_BYTES", 2 * MIB)
    monkeypatch.setattr(in_parts, "MULTIPART_THRESHOLD_BYTES", 8 * MIB)
    monkeypatch.setattr("anvil.client.operations.bodies.BUFFERED_CHUNKS", 2)


def chunks(data: bytes) -> Iterator[bytes]:
    for start in range(0, len(data), 700_000):
        yield data[start : start + 700_000]


def test_every_kind_of_large_body(photos: Bucket, store: FakeStore, tmp_path: Path) -> None:
    path = tmp_path / "body"
    path.write_bytes(BODY)
    for key, body in {"bytes": BODY, "path": path, "file": io.BytesIO(BODY), "stream": chunks(BODY)}.items():
        seen: list[tuple[int, int | None]] = []
        done = photos.put(key, body, content_type="a/b", progress=lambda *now, seen=seen: seen.append(now))
        assert (done.size, store.data[key]) == (len(BODY), BODY)
        assert store.headers[key].headers.content_type == "a/b"
        assert [total for total, _ in seen] == sorted({total for total, _ in seen})
        assert seen[-1] == (len(BODY), None if key == "stream" else len(BODY))
    assert len(store.requests("UploadPart")) == 4 * 7
    assert not store.requests("PutObject")


async def test_the_async_client(store: FakeStore) -> None:
    async def stream() -> AsyncIterator[bytes]:
        for chunk in chunks(BODY):
            yield chunk

    async with AsyncClient(store.url, "app", SECRET) as client:
        await client.bucket("photos").put("a", stream())
    assert store.data["a"] == BODY


def test_a_part_is_repeated_by_itself(photos: Bucket, store: FakeStore) -> None:
    """Also of a stream, which nobody can have again."""
    store.fail("UploadPart", Failure(), Failure(unheard=True))
    store.fail("CompleteUpload", Failure(unheard=True))
    photos.put("a", chunks(BODY), if_absent=True)
    assert store.data["a"] == BODY
    assert len(store.requests("UploadPart")) == 7 + 2
    assert [request.if_absent for request in store.requests("CompleteUpload")] == [True, True]


def test_what_fails_is_given_up(photos: Bucket, store: FakeStore) -> None:
    def broken() -> Iterator[bytes]:
        yield BODY
        raise OSError("the tape is torn")

    with pytest.raises(OSError, match="torn"):
        photos.put("a", broken())
    store.fail("UploadPart", Failure(grpc.StatusCode.PERMISSION_DENIED, "AccessDenied"))
    with pytest.raises(PermissionDenied):
        photos.put("a", BODY)
    with pytest.raises(InvalidArgument, match="SHA-256"):
        photos.put("a", BODY, sha256=hashlib.sha256(b"something else").digest())
    photos.put("a", BODY, sha256=hashlib.sha256(BODY).digest())
    assert len(store.requests("AbortUpload")) == 3
    assert not store.uploads.parts


def test_another_attempt_goes_on_behind_a_checkpoint(photos: Bucket, store: FakeStore, tmp_path: Path) -> None:
    checkpoint = tmp_path / "a.upload"
    store.fail("CompleteUpload", Failure(grpc.StatusCode.PERMISSION_DENIED, "AccessDenied"))
    with pytest.raises(PermissionDenied):
        photos.put("a", BODY, checkpoint=checkpoint)
    assert not store.requests("AbortUpload")
    with checkpoint.open("a") as file:
        file.write('{"number": 8, "si')  # the process was killed here
    changed = BODY[:-1] + bytes([BODY[-1] ^ 1])
    photos.put("a", changed, checkpoint=checkpoint)
    assert store.data["a"] == changed
    assert [request.number for request in store.requests("UploadPart")][7:] == [7]
    assert len(store.requests("CreateUpload")) == 1
    assert not checkpoint.exists()


def test_a_checkpoint_of_an_upload_that_has_expired(photos: Bucket, store: FakeStore, tmp_path: Path) -> None:
    checkpoint = tmp_path / "a.upload"
    store.fail("CompleteUpload", Failure(grpc.StatusCode.PERMISSION_DENIED, "AccessDenied"))
    with pytest.raises(PermissionDenied):
        photos.put("a", BODY, checkpoint=checkpoint)
    store.uploads.parts.clear()
    photos.put("a", BODY, checkpoint=checkpoint)
    assert store.data["a"] == BODY


def test_a_file_that_is_no_checkpoint_is_left_alone(photos: Bucket, tmp_path: Path) -> None:
    precious = tmp_path / "thesis"
    precious.write_text("Chapter 1\n")
    with pytest.raises(ValueError, match="no checkpoint"):
        photos.put("a", BODY, checkpoint=precious)
    assert precious.read_text() == "Chapter 1\n"


def test_conditions_that_parts_cannot_have(photos: Bucket, store: FakeStore) -> None:
    photos.put("a", BODY, idempotency_key="mine")
    assert store.data["a"] == BODY
    store.fail("PutObject", Failure(unheard=True))
    with pytest.raises(Unavailable):
        photos.put("b", chunks(BODY), idempotency_key="other")
    assert not store.requests("CreateUpload")


@pytest.mark.parametrize("size", [1, 100 * 1000 * MIB, 200_000 * MIB + 1, 5 << 40])
def test_there_are_never_too_many_parts(size: int) -> None:
    part = in_parts.part_size(1, size)
    assert part % MIB == 0
    assert -(-size // part) <= 10_000
