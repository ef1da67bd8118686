"""Recognises the kind of a file by its first bytes. Its name and content type only settle what those leave open."""

from __future__ import annotations

import enum
import re
from collections.abc import Mapping
from typing import Final, NamedTuple

from dataplane.search.extraction.charsets import is_text
from dataplane.search.extraction.results import ExtractionError
from dataplane.search.model.texts import MissingTextReason

HEAD_BYTES: Final = 8 << 10
"""The number of leading bytes from which the kind of a file is determined."""


class FileKind(enum.Enum):
    TEXT = enum.auto()
    EMAIL = enum.auto()
    PDF = enum.auto()
    PACKAGE = enum.auto()
    """A ZIP container: Office since 2007, OpenDocument or EPUB."""
    COMPOUND = enum.auto()
    """An OLE container: Office before 2007, Outlook, or an encrypted document of any Office version."""
    RTF = enum.auto()
    PICTURE = enum.auto()


_SIGNATURES: Final[Mapping[FileKind, re.Pattern[bytes]]] = {
    FileKind.PDF: re.compile(rb"%PDF-\d\.\d *[\r\n%]"),
    FileKind.COMPOUND: re.compile(rb"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1"),
    FileKind.RTF: re.compile(rb"\{\\rtf"),
    FileKind.PICTURE: re.compile(
        rb"\xff\xd8\xff|\x89PNG\r\n|GIF8[79]a.{0,800}\0|II\*\0|MM\0\*|RIFF....WEBP", re.DOTALL
    ),
}
_PDF_OFFSET_BYTES: Final = 1024
"""The amount of other data that PDF viewers accept before the signature."""
_PACKAGE_PART: Final = re.compile(rb"\[Content_Types\]\.xml|mimetypeapplication/|_rels/|docProps/")
_ARCHIVE: Final = re.compile(
    rb"PK\x03\x04|\x1f\x8b\x08|BZh\d1AY|\xfd7zXZ|7z\xbc\xaf|Rar!\x1a|\x28\xb5\x2f\xfd|.{257}ustar *\0", re.DOTALL
)
_MAIL_HEADERS: Final = re.compile(rb"(?:From .*\n)?(?:[\w-]++:.*\n(?:[ \t].*\n)*+)++")
_TRANSPORT_HEADER: Final = re.compile(rb"^(?:MIME-Version: *1|Message-ID:\s*<|Received: (?:from|by) )", re.I | re.M)
_DOCUMENT_TYPES: Final = re.compile(
    r"application/(pdf|rtf|msword|epub\+zip|vnd\.(ms-(excel|powerpoint|word|outlook)|oasis\.opendocument"
    r"|openxmlformats-officedocument)[\w.+-]*)"
)
_DOCUMENT_EXTENSIONS: Final = re.compile(r"pdf|rtf|do[ct][xm]?|xl[st][xmb]?|pp[ts][xm]?|potx|o[dt][tspg]|epub|msg")
_TEXT_EXTENSIONS: Final = re.compile(r"txt|md|rst|log|[ct]sv|jsonl?|xml|html?|eml")
_PICTURE_EXTENSIONS: Final = re.compile(r"jpe?g|png|gif|tiff?|webp|bmp|heic|avif")


class FileLabel(NamedTuple):
    """The name and content type with which a file was uploaded."""

    name: str = ""
    content_type: str = ""

    @property
    def extension(self) -> str:
        _, dot, extension = self.name.rpartition("/")[2].rpartition(".")
        return extension.lower() if dot else ""

    @property
    def media_type(self) -> str:
        return self.content_type.partition(";")[0].strip().lower()

    @property
    def suggests_document(self) -> bool:
        return bool(_DOCUMENT_EXTENSIONS.fullmatch(self.extension) or _DOCUMENT_TYPES.fullmatch(self.media_type))

    @property
    def suggests_text(self) -> bool:
        return self.media_type.startswith("text/") or bool(_TEXT_EXTENSIONS.fullmatch(self.extension))

    @property
    def suggests_picture(self) -> bool:
        is_raster = self.media_type.startswith("image/") and not self.media_type.endswith("+xml")
        return is_raster or bool(_PICTURE_EXTENSIONS.fullmatch(self.extension))


def detect_kind(data: bytes, label: FileLabel) -> FileKind:
    """Return the kind of the file that begins with `data`. Raise `ExtractionError` if no reader exists for it."""
    head = data[:HEAD_BYTES]
    for kind, signature in _SIGNATURES.items():
        if signature.match(head):
            return kind
    if _ARCHIVE.match(head):
        if head.startswith(b"PK") and (label.suggests_document or not label.extension or _PACKAGE_PART.search(head)):
            return FileKind.PACKAGE
        raise archive_error()
    textual = is_text(head, label.content_type, expected=label.suggests_text)
    if (label.suggests_document or not textual) and b"%PDF-" in head[:_PDF_OFFSET_BYTES]:
        return FileKind.PDF
    if textual:
        return FileKind.EMAIL if _is_email(head, label) else FileKind.TEXT
    if label.suggests_document or label.suggests_text:
        raise ExtractionError(
            MissingTextReason.DAMAGED, "its content is not what its name or content type says; check that it opens"
        )
    raise picture_error() if label.suggests_picture else binary_error()


def _is_email(head: bytes, label: FileLabel) -> bool:
    if (headers := _MAIL_HEADERS.match(head.removeprefix(b"\xef\xbb\xbf"))) is None:
        return False
    is_labeled = label.extension in ("eml", "mbox") or label.media_type in ("message/rfc822", "application/mbox")
    return is_labeled or bool(_TRANSPORT_HEADER.search(headers[0]))


def archive_error() -> ExtractionError:
    return ExtractionError(
        MissingTextReason.UNSUPPORTED, "it is an archive or a compressed file; upload it unpacked to search it"
    )


def binary_error() -> ExtractionError:
    return ExtractionError(MissingTextReason.BINARY, "it is not a text file or a document")


def picture_error() -> ExtractionError:
    return ExtractionError(MissingTextReason.PICTURE, "it is a picture, and text in pictures is not recognised")
