"""Reads office documents and e-books. kreuzberg reads Excel's cells, EPUB, RTF and the formats from before 2007."""

from __future__ import annotations

import re
from typing import Final

import kreuzberg

from dataplane.search.extraction.compound_files import (
    OUTLOOK,
    WORD,
    compound_format,
    read_outlook_attachments,
    with_all_stories,
)
from dataplane.search.extraction.conversion_input import with_whole_words, without_cdata
from dataplane.search.extraction.file_kinds import FileKind, FileLabel
from dataplane.search.extraction.mail import ReadAttachment
from dataplane.search.extraction.office_xml import read_xml_parts
from dataplane.search.extraction.packages import EPUB, PARAGRAPH_FORMATS, open_package, package_format
from dataplane.search.extraction.results import (
    SPLIT_ADVICE,
    ExtractionError,
    ExtractionGap,
    TextPieces,
    damaged_error,
    encrypted_error,
)
from dataplane.search.model.texts import MissingTextReason

_CONFIGURATION: Final = kreuzberg.ExtractionConfig(use_cache=False, enable_quality_processing=False)
# kreuzberg must not open attachments: for a PDF, it would load a library from the shared temporary directory.
_CONFIGURATION.max_archive_depth = 0
_EMBEDDED: Final = re.compile(r"(?:word|ppt|xl)/(?:embeddings/[^/]+|[^/]+\.(?:mht|x?html?|rtf|docx))")


def read_office(data: bytes, kind: FileKind, label: FileLabel, read_attachment: ReadAttachment) -> TextPieces:
    if kind is FileKind.PACKAGE:
        yield from _read_package(data, read_attachment)
        return
    if kind is FileKind.RTF:
        yield from _convert(with_whole_words(data), "application/rtf")
        return
    media_type = compound_format(data, label)
    yield from _convert(with_all_stories(data) if media_type == WORD else data, media_type)
    if media_type == OUTLOOK:
        yield from read_outlook_attachments(data, read_attachment)


def _read_package(data: bytes, read_attachment: ReadAttachment) -> TextPieces:
    with open_package(data) as package:
        media_type = package_format(package)
        if media_type.startswith(EPUB):
            yield from _convert(without_cdata(package) or data, media_type)
        elif not media_type.startswith(PARAGRAPH_FORMATS):
            yield from _convert(data, media_type)
        yield from read_xml_parts(package)
        for name in filter(_EMBEDDED.fullmatch, package.namelist()):
            yield "\n"
            yield from read_attachment(package.read(name), FileLabel(name))


def _convert(data: bytes, media_type: str) -> TextPieces:
    try:
        result = kreuzberg.extract_bytes_sync(data, media_type, _CONFIGURATION)
    except MemoryError:
        raise
    except BaseException as error:  # A Rust panic is not an `Exception`.
        message = str(error).lower()
        if "password" in message or "encrypted" in message:
            raise encrypted_error() from error
        if "limit exceeded" in message:
            raise ExtractionError(
                MissingTextReason.TOO_LARGE, f"it is too large when unpacked; {SPLIT_ADVICE}"
            ) from error
        raise damaged_error() from error
    yield result.content
    yield "\n"
    for warning in result.processing_warnings:
        yield ExtractionGap(MissingTextReason.DAMAGED, f"a part of it could not be read ({warning.message})")
