"""Opens OLE compound files, and reaches the parts of Word and Outlook files that kreuzberg leaves out."""

from __future__ import annotations

import io
import struct
from collections.abc import Mapping
from typing import Final

from olefile import OleFileIO

from dataplane.search.extraction.charsets import decode
from dataplane.search.extraction.file_kinds import FileLabel, binary_error
from dataplane.search.extraction.mail import ReadAttachment
from dataplane.search.extraction.results import ExtractionError, TextPieces, damaged_error, encrypted_error
from dataplane.search.model.texts import MissingTextReason

WORD: Final = "application/msword"
OUTLOOK: Final = "application/vnd.ms-outlook"
_WORD_STREAM: Final = "WordDocument"
_STREAMS: Final[Mapping[str, str]] = {
    _WORD_STREAM: WORD,
    "Workbook": "application/vnd.ms-excel",
    "Book": "application/vnd.ms-excel",
    "PowerPoint Document": "application/vnd.ms-powerpoint",
    "__properties_version1.0": OUTLOOK,
}
_WORD_FLAGS_OFFSET: Final = 0x0A
_WORD_ENCRYPTED: Final = 0x0100
_WORD_95: Final = b"\xdc\xa5"
_WORD_97: Final = b"\xec\xa5"
_STORY_LENGTHS_OFFSET: Final = 0x4C
_STORY_LENGTHS: Final = struct.Struct("<8I")
_PROPERTY: Final = "__substg1.0_"
_ATTACHMENT_DATA: Final = f"{_PROPERTY}37010102"
_FILE_NAMES: Final = ("3707", "3704", "3001")
_MESSAGE_TEXTS: Final = ("0037", "0C1A", "0E04", "1000")
"""The MAPI properties for the subject, the sender, the recipients and the body."""
_HTML_BODY: Final = f"{_PROPERTY}10130102"


def compound_format(data: bytes, label: FileLabel) -> str:
    """Return the media type. Raise `ExtractionError` if the file is encrypted, damaged or not a document."""
    with _open(io.BytesIO(data)) as file:
        if file.exists("EncryptedPackage") or file.exists("EncryptedSummary"):
            raise encrypted_error()
        for stream, media_type in _STREAMS.items():
            if file.exists(stream):
                return media_type
    raise damaged_error() if label.suggests_document else binary_error()


def with_all_stories(data: bytes) -> bytes:
    """Return a Word file whose body includes its footnotes, headers, comments and text boxes.

    Word stores these "stories" directly after the body, so it is enough to add their lengths to the body's.
    """
    buffer = io.BytesIO(data)
    with _open(buffer) as file:
        stream = bytearray(file.openstream(_WORD_STREAM).read())
        if struct.unpack_from("<H", stream, _WORD_FLAGS_OFFSET)[0] & _WORD_ENCRYPTED:
            raise encrypted_error()
        if stream.startswith(_WORD_95):
            raise ExtractionError(
                MissingTextReason.UNSUPPORTED, "it is in the format of Word 6 or 95; save it as .docx to search it"
            )
        body, *others = _STORY_LENGTHS.unpack_from(stream, _STORY_LENGTHS_OFFSET)
        if not stream.startswith(_WORD_97) or not 0 < sum(others) < len(stream):
            return data
        _STORY_LENGTHS.pack_into(stream, _STORY_LENGTHS_OFFSET, body + sum(others), *[0] * len(others))
        file.write_stream(_WORD_STREAM, bytes(stream))
        return buffer.getvalue()


def read_outlook_attachments(data: bytes, read_attachment: ReadAttachment) -> TextPieces:
    """Yield the names and texts of attached files, and the texts of attached messages."""
    with _open(io.BytesIO(data)) as file:
        for storage in map("/".join, file.listdir(streams=False, storages=True)):
            if not storage.startswith("__attach") or "__nameid" in storage:
                continue
            if file.exists(path := f"{storage}/{_ATTACHMENT_DATA}"):
                name = next(filter(None, (_string(file, storage, each) for each in _FILE_NAMES)), "")
                yield f"\n{name}\n"
                yield from read_attachment(file.openstream(path).read(), FileLabel(name))
                continue
            yield from (f"\n{text}\n" for each in _MESSAGE_TEXTS if (text := _string(file, storage, each)))
            if file.exists(path := f"{storage}/{_HTML_BODY}"):
                yield from read_attachment(file.openstream(path).read(), FileLabel("", "text/html"))


def _string(file: OleFileIO, storage: str, identifier: str) -> str:
    for suffix, content_type in (("001F", "charset=utf-16le"), ("001E", "")):
        if file.exists(path := f"{storage}/{_PROPERTY}{identifier}{suffix}"):
            return decode(file.openstream(path).read(), content_type, whole=True)[0].rstrip("\0")
    return ""


def _open(buffer: io.BytesIO) -> OleFileIO:
    try:
        return OleFileIO(buffer)
    except Exception as error:  # olefile raises many types for broken files.
        raise damaged_error() from error
