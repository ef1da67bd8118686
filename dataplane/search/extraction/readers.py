"""Chooses the reader for a file and for each file attached to it. Only extraction processes import this module."""

from __future__ import annotations

from functools import partial

from dataplane.search.extraction.extractor import HAS_LIBRARIES, MAX_FILE_BYTES, MAX_NESTING, require_reader
from dataplane.search.extraction.file_kinds import FileKind, FileLabel, detect_kind
from dataplane.search.extraction.mail import read_mail
from dataplane.search.extraction.results import SPLIT_ADVICE, ExtractionGap, TextPieces, errors_as_gaps
from dataplane.search.extraction.text_files import read_text
from dataplane.search.model.texts import MissingTextReason

if HAS_LIBRARIES:
    from dataplane.search.extraction.office import read_office
    from dataplane.search.extraction.pdf import read_pdf
    from dataplane.search.extraction.pictures import read_picture


def read_file(data: bytes, label: FileLabel, *, whole: bool = True, depth: int = 0) -> TextPieces:
    kind = detect_kind(data, label)
    require_reader(kind)
    read_attachment = partial(_read_attachment, depth=depth + 1)
    if kind is FileKind.TEXT:
        yield from read_text(data, label, whole=whole)
    elif kind is FileKind.EMAIL:
        yield from read_mail(data, read_attachment)
    elif kind is FileKind.PDF:
        yield from read_pdf(data, read_attachment)
    elif kind is FileKind.PICTURE:
        yield from read_picture(data)
    else:
        yield from read_office(data, kind, label, read_attachment)
    if not whole and kind is not FileKind.PICTURE:
        yield ExtractionGap(
            MissingTextReason.TOO_LARGE, f"only its first {MAX_FILE_BYTES >> 20} MiB were read; {SPLIT_ADVICE}"
        )


def _read_attachment(data: bytes, label: FileLabel, *, depth: int) -> TextPieces:
    """Yield the text of an attachment. A file that normally has no text, such as a logo, yields no `ExtractionGap`."""
    name = f"attachment {(label.name or label.media_type)[:100]!r}"
    if depth > MAX_NESTING:
        yield ExtractionGap(
            MissingTextReason.TOO_LARGE, f"{name} is nested more than {MAX_NESTING} levels deep; upload it separately"
        )
        return
    for piece in errors_as_gaps(read_file(data, label, depth=depth)):
        if isinstance(piece, str):
            yield piece
        elif piece.reason.is_failure:
            yield ExtractionGap(piece.reason, f"{name}: {piece.detail}")
