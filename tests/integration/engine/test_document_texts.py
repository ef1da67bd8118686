"""Objects read by real extraction processes: the text of each, or the reason that its owner is given."""

from __future__ import annotations

import asyncio
import gzip
import random
from collections.abc import AsyncGenerator, Iterator
from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest

from dataplane.contracts.objects import ObjectHeaders, ObjectVersion
from dataplane.search.extraction.extractor import MAX_FILE_BYTES, ExtractionLimits, TextExtractor
from dataplane.search.indexer.document_texts import BATCH_CHARACTERS, CONCURRENCY, DocumentTextReader
from dataplane.search.model.texts import MAX_TEXT_BYTES, MissingTextReason, ObjectText
from tests.support import documents as files

TEXT = "Größe der Rechnung 天気予報"
LATIN = "Größe der Rechnung"


class Objects:
    """A store in which every object has the same body."""

    def __init__(self, data: bytes) -> None:
        self._data = data
        self.bytes_read = 0

    async def read(self, _version: ObjectVersion, start: int, stop: int) -> AsyncGenerator[bytes]:
        self.bytes_read += stop - start
        for place in range(start, stop, 1 << 20):
            yield self._data[place : min(stop, place + (1 << 20))]

    async def batches(self, reader: TextExtractor, *keys: str) -> list[list[ObjectText]]:
        headers, now = ObjectHeaders(content_type="binary/octet-stream"), datetime.now(UTC)
        versions = [ObjectVersion(1, key, "null", len(self._data), "", now, headers=headers) for key in keys]
        objects: Any = self
        return [batch async for batch in DocumentTextReader(objects, reader).batches(versions)]


@pytest.fixture(scope="module")
def reader() -> Iterator[TextExtractor]:
    reader = TextExtractor()
    yield reader
    with closing(asyncio.new_event_loop()) as loop:
        loop.run_until_complete(reader.close())


async def indexed(reader: TextExtractor, key: str, data: bytes) -> ObjectText:
    [[text]] = await Objects(data).batches(reader, key)
    return text


async def test_files_of_all_kinds(reader: TextExtractor) -> None:
    for name, data in {
        "Größe/天気.pdf": files.pdf(LATIN),
        "a.docx": files.docx(TEXT),
        "with macros.docm": files.docx(TEXT, {"word/vbaProject.bin": b"\0" * 100}),
        "a.xlsx": files.xlsx(TEXT),
        "a.pptx": files.pptx(TEXT),
        "a.odt": files.opendocument("text", TEXT),
        "a.ods": files.opendocument("spreadsheet", TEXT),
        "a.odp": files.opendocument("presentation", TEXT),
        "a.epub": files.epub(TEXT),
        "a.eml": files.email(TEXT),
        "of 1997.doc": files.doc(TEXT),
        "of 1997.xls": files.xls(TEXT),
        "a.rtf": b"{\\rtf1\\ansi Gr\\'f6\\'dfe der Rechnung}",
        "really a PDF.docx": files.pdf(LATIN),
        "really Word.pdf": files.docx(TEXT),
        "no ending": files.pdf(LATIN),
        "really a table in HTML.xls": f"<table><td>{TEXT}</table>".encode(),
        "really text.doc": TEXT.encode(),
        "a photo.jpg": files.photo(TEXT),
    }.items():
        found = await indexed(reader, name, data)
        assert found.reason is (MissingTextReason.PICTURE if name.endswith(".jpg") else None), found
        assert LATIN in " ".join(found.text.split()), found


async def test_a_file_without_text_has_a_reason(reader: TextExtractor) -> None:
    pdf, docx, noise = files.pdf(LATIN), files.docx(TEXT * 100), random.Random(1).randbytes(5_000)
    for name, data, reason in [
        ("scan.pdf", files.pdf(""), MissingTextReason.SCANNED),
        ("locked.pdf", files.locked_pdf(LATIN), MissingTextReason.ENCRYPTED),
        (
            "locked.docx",
            files.compound({"EncryptedPackage": b"x", "EncryptionInfo": b"x"}),
            MissingTextReason.ENCRYPTED,
        ),
        ("half.pdf", pdf[: len(pdf) // 3], MissingTextReason.DAMAGED),
        ("half.docx", docx[: len(docx) // 2], MissingTextReason.DAMAGED),
        ("half.doc", files.doc(TEXT)[:700], MissingTextReason.DAMAGED),
        ("noise.pdf", noise, MissingTextReason.DAMAGED),
        ("nested.docx", files.packed({"word/document.xml": "<w:sdt>" * 200_000}), MissingTextReason.DAMAGED),
        ("archive.docx", files.packed({"a": "b"}), MissingTextReason.UNSUPPORTED),
        ("log.gz", gzip.compress(b"text"), MissingTextReason.UNSUPPORTED),
        ("long.pdf", pdf + bytes(MAX_FILE_BYTES), MissingTextReason.TOO_LARGE),
        ("bomb.docx", files.packed({"word/document.xml": files.Zeros(513 << 20)}), MissingTextReason.TOO_LARGE),
        ("noise", noise, MissingTextReason.BINARY),
        ("Thumbs.db", files.compound({"Catalog": b"x"}), MissingTextReason.BINARY),
        ("photo.heic", noise, MissingTextReason.PICTURE),
        ("folder/", b"", MissingTextReason.EMPTY),
        ("blank.docx", files.docx(" "), MissingTextReason.EMPTY),
    ]:
        found = await indexed(reader, name, data)
        assert (found.text, found.reason) == ("", reason) and found.detail, found


async def test_long_documents_are_read_to_their_end(reader: TextExtractor) -> None:
    text = f"{TEXT * 50}\n" * 1_500 + "wombat"
    for data in (text.encode(), text.encode("utf-16"), files.docx(text)):
        found = await indexed(reader, "long", data)
        assert (found.reason, len(found.text), found.text[-6:]) == (None, len(text), "wombat")


async def test_a_limit_that_cuts_a_document_is_reported(reader: TextExtractor) -> None:
    assert (await indexed(reader, "fits.txt", b"a" * MAX_TEXT_BYTES)).reason is None
    found = await indexed(reader, "a.txt", "天".encode() * (MAX_TEXT_BYTES // 3 + 1))
    assert (found.reason, len(found.text)) == (MissingTextReason.INCOMPLETE, MAX_TEXT_BYTES // 3)
    assert "first 16 MiB" in found.detail
    found = await indexed(reader, "a.html", b"<p>start<p>" + b" " * MAX_FILE_BYTES + b"end")
    assert (found.reason, found.text) == (MissingTextReason.INCOMPLETE, "start")
    assert "first 64 MiB" in found.detail


async def test_batches_are_bounded(reader: TextExtractor) -> None:
    keys, size = [f"{number:02}" for number in range(50)], 200_000
    batches = await Objects(b"a" * size).batches(reader, *keys)
    assert sorted(text.key for batch in batches for text in batch) == keys
    assert max(map(len, batches)) * size <= BATCH_CHARACTERS + CONCURRENCY * size


async def test_only_the_beginning_of_a_binary_file_is_read(reader: TextExtractor) -> None:
    objects = Objects(bytes(1 << 20))
    await objects.batches(reader, "film.mp4")
    assert objects.bytes_read <= 8 << 10


async def test_without_the_libraries(reader: TextExtractor, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("dataplane.search.extraction.extractor.HAS_LIBRARIES", False)
    found = await indexed(reader, "a.pdf", files.pdf(LATIN))
    assert found.reason is MissingTextReason.NOT_CONFIGURED and "anvil-store[extract]" in found.detail
    assert (await indexed(reader, "a.jpg", files.photo(TEXT))).reason is MissingTextReason.PICTURE
    assert (await indexed(reader, "a.xls", b"<p>a page")).text == "a page"


async def test_a_document_cannot_include_a_file_of_the_node(reader: TextExtractor, tmp_path: Path) -> None:
    (secret := tmp_path / "secret").write_text("secret")
    source = f'<!DOCTYPE a [<!ENTITY e SYSTEM "{secret.as_uri()}">]><w:p><w:t>before &e; after</w:t></w:p>'
    found = await indexed(reader, "a.docx", files.packed({"word/document.xml": source}))
    assert found.text.split() == ["before", "after"]


async def test_the_memory_limit_affects_only_one_file() -> None:
    large = files.packed({"word/document.xml": f"<w:p><w:t>{'word ' * (14 << 20)}</w:t></w:p>"})
    reader = TextExtractor(ExtractionLimits(memory_bytes=128 << 20))
    try:
        found = await indexed(reader, "large.docx", large)
        assert found.reason is MissingTextReason.TOO_LARGE and "memory" in found.detail
        assert (await indexed(reader, "good.docx", files.docx(LATIN))).text == LATIN
    finally:
        await reader.close()
