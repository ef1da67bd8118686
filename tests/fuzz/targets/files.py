"""Files of which a text index wants to know the format: a known one or a reason, however broken they are."""

from __future__ import annotations

from dataplane.extraction.formats import PRESENTATION, format_of, member
from dataplane.indexes.file_kinds import FileKind, kind_of_file, kind_of_text
from dataplane.indexes.texts import MAX_TEXT_BYTES, NoText, text_of
from tests.fuzz.target import Target
from tests.support import documents


def run(data: bytes) -> None:
    kind = kind_of_file(data, "", "")
    try:
        if kind is None:
            if text_kind := kind_of_text(data):
                text_of(data, text_kind, "", whole=True).encode()
        elif kind is not FileKind.PICTURE:
            found = format_of(data, kind)
            assert "/" in found, found
            if found == PRESENTATION:
                text_of(member(data, "content.xml", MAX_TEXT_BYTES), "text/xml", "", whole=False).encode()
    except NoText as reason:
        assert str(reason)


def _seeds() -> list[bytes]:
    text = "Größe 天気"
    return [
        documents.docx(text),
        documents.xlsx(text),
        documents.opendocument("presentation", text),
        documents.epub(text),
        documents.pdf("text"),
        documents.doc(text),
        documents.xls(text),
        documents.compound({"EncryptedPackage": b""}),
        b"{\\rtf1 text}",
        b"<table><td>text</table>",
        "Tabelle\t1".encode("utf-16"),
    ]


_WORDS = (
    b"PK\x03\x04", b"PK\x01\x02", b"PK\x05\x06", b"PK\x06\x06", b"PK\x06\x07", b"mimetype", b"word/",
    b"xl/workbook.bin", b"META-INF/manifest.xml", b"%PDF-", b"\xec\xa5", b"W\0o\0r\0d\0D\0", b"\xff\xff\xff\xff",
)  # fmt: skip

TARGETS: tuple[Target, ...] = (Target("files", run, _seeds, _WORDS),)
