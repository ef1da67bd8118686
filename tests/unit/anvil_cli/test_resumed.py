"""A second `cp` sends and fetches only what is missing."""

from __future__ import annotations

import http.client
import os
from collections.abc import Callable, Iterator, Mapping
from email.message import Message
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import pytest

from anvil.s3.client import ObjectPath, S3Client, StoredObject, UploadHandle
from anvil.s3.connection import BufferedResponse
from anvil.s3.errors import CommandFailed
from anvil.s3.part_plan import SMALL_BYTES
from anvil.s3.protocol import StoredPart
from anvil_cli.transfers.download import Downloader
from anvil_cli.transfers.upload import Uploader
from anvil_cli.transfers.workers import TransferPool

PLACE = ObjectPath("bucket", "key")
CONTENT = os.urandom(1 << 20) * 49  # four parts, the last one short


class MemoryStore:
    """Fails once at part 3, as a line that is cut."""

    connection = SimpleNamespace(endpoint=SimpleNamespace(url="https://store"))

    def __init__(self) -> None:
        self.kept: dict[int, tuple[StoredPart, bytes]] = {}
        self.moved: list[int] = []
        self.fails = True
        self.completed = b""

    def start_upload(self, place: ObjectPath, headers: Mapping[str, str]) -> UploadHandle:
        return UploadHandle(place, "one")

    def parts(self, upload: UploadHandle) -> Iterator[StoredPart]:
        return (part for part, _ in self.kept.values())

    def put_part(self, upload: UploadHandle, number: int, body: Any, size: int, headers: Mapping[str, str]) -> str:
        self._move(number)
        self.kept[number] = (StoredPart(number, size, "etag", headers["x-amz-checksum-crc32"]), b"".join(body()))
        return "etag"

    def complete_upload(self, upload: UploadHandle, parts: list[StoredPart]) -> str:
        self.completed = b"".join(self.kept[part.number][1] for part in parts)
        return ""

    def head(self, place: ObjectPath) -> tuple[StoredObject, BufferedResponse]:
        return StoredObject("key", len(CONTENT), 1.0, "e"), BufferedResponse(
            200, cast(http.client.HTTPMessage, Message()), b""
        )

    def get(self, place: ObjectPath, receive: Callable[[Any], None], headers: Mapping[str, str]) -> None:
        first, last = map(int, headers["range"].removeprefix("bytes=").split("-"))
        self._move(first // SMALL_BYTES + 1)
        rest = memoryview(CONTENT)[first : last + 1]

        def readinto(buffer: memoryview) -> int:
            nonlocal rest
            count = min(len(buffer), len(rest))
            buffer[:count], rest = rest[:count], rest[count:]
            return count

        receive(SimpleNamespace(status=206, headers={}, readinto=readinto))

    def _move(self, number: int) -> None:
        if self.fails and number == 3:
            raise CommandFailed("cut")
        self.moved.append(number)


def test_an_upload_goes_on(tmp_path: Path) -> None:
    store = MemoryStore()
    (tmp_path / "file").write_bytes(CONTENT)
    uploader = Uploader(cast(S3Client, store), TransferPool(1), tmp_path / "state")
    with pytest.raises(CommandFailed, match="cut"):
        uploader.file(str(tmp_path / "file"), PLACE, {}, lambda count: None)
    store.fails = False
    progress: list[int] = []
    uploader.file(str(tmp_path / "file"), PLACE, {}, progress.append)
    assert sorted(store.moved) == [1, 2, 3, 4]
    assert store.completed == CONTENT
    assert sum(progress) == len(CONTENT)
    assert not list((tmp_path / "state").iterdir())


def test_a_file_that_has_changed_sends_what_differs(tmp_path: Path) -> None:
    store = MemoryStore()
    (tmp_path / "file").write_bytes(CONTENT)
    uploader = Uploader(cast(S3Client, store), TransferPool(1), tmp_path / "state")
    with pytest.raises(CommandFailed, match="cut"):
        uploader.file(str(tmp_path / "file"), PLACE, {}, lambda count: None)
    store.fails = False
    changed = b"changed" + CONTENT[7:]
    (tmp_path / "file").write_bytes(changed)
    uploader.file(str(tmp_path / "file"), PLACE, {}, lambda count: None)
    assert sorted(store.moved) == [1, 1, 2, 3, 4]
    assert store.completed == changed


def test_a_download_goes_on_and_has_its_name_only_when_whole(tmp_path: Path) -> None:
    store = MemoryStore()
    downloader = Downloader(cast(S3Client, store), TransferPool(1))
    found = StoredObject("key", len(CONTENT), 1.0, "e")
    (tmp_path / "file").write_text("old")
    with pytest.raises(CommandFailed, match="cut"):
        downloader.file(PLACE, found, tmp_path / "file", lambda count: None)
    assert (tmp_path / "file").read_text() == "old"
    store.fails = False
    downloader.file(PLACE, found, tmp_path / "file", lambda count: None)
    assert sorted(store.moved) == [1, 2, 3, 4]
    assert [path.name for path in tmp_path.iterdir()] == ["file"]
    assert (tmp_path / "file").read_bytes() == CONTENT


def test_what_arrived_of_an_older_version_goes(tmp_path: Path) -> None:
    store = MemoryStore()
    downloader = Downloader(cast(S3Client, store), TransferPool(1))
    for etag in ("old", "new"):
        with pytest.raises(CommandFailed, match="cut"):
            downloader.file(PLACE, StoredObject("key", len(CONTENT), 1.0, etag), tmp_path / "file", lambda count: None)
    assert len(list(tmp_path.iterdir())) == 2
    store.fails = False
    downloader.file(PLACE, StoredObject("key", len(CONTENT), 1.0, "new"), tmp_path / "file", lambda count: None)
    assert [path.name for path in tmp_path.iterdir()] == ["file"]
