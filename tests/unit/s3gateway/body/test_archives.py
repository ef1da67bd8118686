"""Archives as they come: what is packed, and the entries of a tar."""

from __future__ import annotations

import bz2
import gzip
import io
import tarfile

import pytest

from s3gateway.body import decompression
from s3gateway.body.decompression import PIECE_BYTES, DecompressingSource
from s3gateway.body.tar_reader import TarReader
from s3gateway.http.errors import S3Error
from tests.support.requests.archives import tar_of

TEXT = bytes(range(256)) * 3000


class Pieces:
    def __init__(self, data: bytes, size: int = 7000) -> None:
        self._data = io.BytesIO(data)
        self._size = size

    async def read(self) -> bytes:
        return self._data.read(self._size)


async def unpack(data: bytes, *, size: int = 7000, max_bytes: int = 1 << 30) -> bytes:
    source, plain = DecompressingSource(Pieces(data, size), max_bytes), b""
    while piece := await source.read():
        assert len(piece) <= max(PIECE_BYTES, size)
        plain += piece
    return plain


async def entries(data: bytes) -> dict[str, bytes]:
    reader, found = TarReader(Pieces(data)), {}
    while entry := await reader.next_entry():
        found[entry.name] = b""
        while piece := await reader.read():
            found[entry.name] += piece
    return found


@pytest.mark.parametrize("size", [1000, 1 << 20])
@pytest.mark.parametrize(
    "pack",
    [
        bytes,
        gzip.compress,
        bz2.compress,
        lambda text: gzip.compress(text[:99]) + gzip.compress(text[99:]) + bytes(512),
        lambda text: bz2.compress(text[:99]) + bz2.compress(text[99:]),
    ],
    ids=["plain", "gzip", "bzip2", "gzip twice and padded", "bzip2 twice"],
)
async def test_what_is_packed_comes_back(pack: object, size: int) -> None:
    assert await unpack(pack(TEXT), size=size) == TEXT  # type: ignore[operator]


async def test_nothing_is_nothing() -> None:
    assert await unpack(b"") == b""


@pytest.mark.parametrize("pack", [gzip.compress, bz2.compress])
async def test_a_bomb_is_bounded(pack: object) -> None:
    bomb = pack(bytes(64 << 20))  # type: ignore[operator]
    with pytest.raises(S3Error, match="unpacks to more than 1000000 bytes") as caught:
        await unpack(bomb, max_bytes=1_000_000)
    assert caught.value.code == "EntityTooLarge"


async def test_streams_of_nothing_are_bounded(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(decompression, "MAX_STREAMS", 10)
    with pytest.raises(S3Error, match="more than 10 compressed streams"):
        await unpack(gzip.compress(b"") * 11)


@pytest.mark.parametrize(
    ("data", "code", "said"),
    [
        (gzip.compress(TEXT)[:-9], "IncompleteBody", "ends in the middle"),
        (gzip.compress(TEXT)[:-8] + b"x" * 8, "InvalidRequest", "damaged"),
        (bz2.compress(TEXT)[:50] + b"x" * 1000, "InvalidRequest", "damaged"),
        (b"\x28\xb5\x2f\xfd....", "InvalidRequest", "zstd"),
        (b"\xff\x06\x00\x00sNaPpY", "InvalidRequest", "S2 or Snappy"),
    ],
)
async def test_what_cannot_be_unpacked(data: bytes, code: str, said: str) -> None:
    with pytest.raises(S3Error, match=said) as caught:
        await unpack(data)
    assert caught.value.code == code


@pytest.mark.parametrize("kind", [tarfile.USTAR_FORMAT, tarfile.GNU_FORMAT, tarfile.PAX_FORMAT])
async def test_entries_of_every_format(kind: int) -> None:
    files = {"a": b"", "d/" + "n" * 90: b"x" * 512, "ü": b"y" * 70_001, "folder/": b""}
    if kind != tarfile.USTAR_FORMAT:
        files["long/" * 60] = b""
        files["ü" * 200] = b"z"
    found = await entries(tar_of(files, format=kind))
    assert {name.rstrip("/"): content for name, content in found.items()} == {
        name.rstrip("/"): content for name, content in files.items()
    }


async def test_headers_of_rare_forms() -> None:
    """Numbers with blanks before them, as old archivers write them, and bytes above 127 that count as negative."""
    archive = bytearray(tar_of({"\u00fc": b"x" * 600}, format=tarfile.GNU_FORMAT))
    archive[100:108], archive[148:156] = b"   644 \0", b" " * 8
    archive[148:156] = b"%06o\0 " % sum(byte - 256 * (byte > 127) for byte in archive[:512])
    assert await entries(bytes(archive)) == {"\u00fc": b"x" * 600}


async def test_what_nobody_reads_is_skipped() -> None:
    reader = TarReader(Pieces(tar_of({"a": b"x" * 1000, "b": b"y"})))
    assert [entry.name for entry in (await reader.next_entry(), await reader.next_entry()) if entry] == ["a", "b"]
    assert await reader.read() == b"y"
    assert await reader.next_entry() is None


async def test_records_of_an_entry() -> None:
    reader = TarReader(Pieces(tar_of({"a": b"1"}, records={"minio.metadata.X-Amz-Meta-A": "ä=\n1"})))
    entry = await reader.next_entry()
    assert entry is not None
    assert entry.records["minio.metadata.X-Amz-Meta-A"] == "ä=\n1"


@pytest.mark.parametrize(
    ("data", "said"),
    [
        (b"no archive" * 100, "malformed"),
        (b"no archive", "in the middle"),
        (tar_of({"a": b"x" * 1000})[:700], "in the middle"),
        (tar_of({"a": b"x"}, records={"b": "x" * 70_000}), "more than 65536 bytes"),
        (tar_of({"a": b"x"}, records={"GNU.sparse.map": "0,1"}), "sparse"),
        (tar_of({"a": b"x"}, records={"size": "-5"}), "the size '-5'"),
        (tar_of({"a": b"x"}, records={"b": "12345"}).replace(b"b=12345", b"b 12345"), "extended header is malformed"),
    ],
)
async def test_what_is_no_archive(data: bytes, said: str) -> None:
    with pytest.raises(S3Error, match=said):
        await entries(data)
