"""Uploaded files: however broken one is, its reader returns text or a reason."""

from __future__ import annotations

import io
from contextlib import suppress

from dataplane.search.extraction.file_kinds import FileKind, FileLabel, detect_kind
from dataplane.search.extraction.hyphenation import LINE_END_HYPHEN, Dehyphenator
from dataplane.search.extraction.mail import read_mail
from dataplane.search.extraction.office_xml import read_paragraphs
from dataplane.search.extraction.packages import open_package, package_format
from dataplane.search.extraction.results import ExtractionError, collect
from dataplane.search.extraction.text_files import read_text
from tests.fuzz.target import Target
from tests.support import documents


def run(data: bytes) -> None:
    with suppress(ExtractionError):
        if detect_kind(data, FileLabel()) is FileKind.PACKAGE:
            assert "/" in package_format(open_package(data))


def run_text(data: bytes) -> None:
    content_type = data[:40].decode("latin-1")
    with suppress(ExtractionError):
        detect_kind(data, FileLabel("", content_type))
    readers = [read_text(data, FileLabel(name, content_type)) for name in ("", "a.html", "a.xml", "a.json")]
    for reader in (*readers, read_mail(data, read_text)):
        found = collect([*reader])  # `collect` would hide an exception of the reader.
        assert b"\0" not in (found.text + found.detail).encode()
        assert found.text or (found.reason and found.detail)
    for is_office in (False, True):
        with suppress(ExtractionError):
            "".join(read_paragraphs(io.BytesIO(data), is_office=is_office))
    assert LINE_END_HYPHEN not in Dehyphenator().restore(data.decode(errors="replace"))


def _text_seeds() -> list[bytes]:
    return [
        '<meta charset="shift_jis"><p title="a">天<b>気</b>&eacute;<script>1</script><!-- -->'.encode("cp932"),
        b'<?xml version="1.0" encoding="latin1"?><w:p><w:t><![CDATA[<p>caf\xe9</p>]]></w:t><w:tab/></w:p>',
        b'{"a": ["caf\\u00e9\\n", 1]}',
        b"charset=iso-2022-jp \x1b$BE75$\x1b(B",
        "Größe 天気".encode("utf-16"),
        "in\ufffevoice well-\nknown".encode(),
        b"From a 1:00\nSubject: =?utf-8?q?a?=\nContent-Type: multipart/mixed; boundary=b\n\n--b\n\ntext\n--b--\n",
    ]


def _seeds() -> list[bytes]:
    text = "Größe 天気"
    return [
        documents.docx(text),
        documents.xlsx(text),
        documents.opendocument("presentation", text),
        documents.epub(text),
        documents.pdf("text"),
        documents.doc(text),
        b"{\\rtf1 text}",
        b"<table><td>text</table>",
        "Tabelle\t1".encode("utf-16"),
    ]


_WORDS = (
    b"PK\x03\x04", b"PK\x01\x02", b"PK\x05\x06", b"PK\x06\x06", b"PK\x06\x07", b"mimetype", b"word/",
    b"xl/workbook.bin", b"META-INF/manifest.xml", b"%PDF-", b"\xff\xff\xff\xff",
)  # fmt: skip

_TEXT_WORDS = (
    b"<![CDATA[", b"]]>", b"<!--", b"-->", b"<style>", b"<rt>", b"&#x", b"&#", b"\\ud800", b"charset=utf-7 ",
    b"charset=utf-16le ", b"\xef\xbb\xbf", b"\xff\xfe\0\0", b"\x1b$B", b"Content-Type: message/rfc822\n",
)  # fmt: skip

TARGETS = (Target("files", run, _seeds, _WORDS), Target("text_files", run_text, _text_seeds, _TEXT_WORDS))
