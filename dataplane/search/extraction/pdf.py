"""Reads PDF files page by page with PDFium, including comments, form values and attachments."""

from __future__ import annotations

import ctypes
from collections.abc import Iterator
from contextlib import closing
from typing import Final

import pypdfium2
from pypdfium2 import raw

from dataplane.search.extraction.file_kinds import FileLabel
from dataplane.search.extraction.hyphenation import Dehyphenator
from dataplane.search.extraction.mail import ReadAttachment
from dataplane.search.extraction.results import ExtractionGap, TextPieces, damaged_error, encrypted_error
from dataplane.search.model.texts import MissingTextReason

_BOOK_PAGES: Final = 20
"""The page count from which a first page without text is treated as a cover picture instead of a scan."""
_OCR_ADVICE: Final = "run text recognition (OCR) on it and upload it again"


def read_pdf(data: bytes, read_attachment: ReadAttachment) -> TextPieces:
    try:
        document = pypdfium2.PdfDocument(data)
    except pypdfium2.PdfiumError as error:
        is_locked = error.err_code in (raw.FPDF_ERR_PASSWORD, raw.FPDF_ERR_SECURITY)
        raise (encrypted_error() if is_locked else damaged_error()) from error
    with closing(document):
        yield from _read_pages(document)
        for index in range(document.count_attachments()):
            attachment = document.get_attachment(index)
            yield f"\n{attachment.get_name()}\n"
            yield from read_attachment(bytes(attachment.get_data()), FileLabel(attachment.get_name()))


def _read_pages(document: pypdfium2.PdfDocument) -> TextPieces:
    dehyphenator = Dehyphenator()
    scanned = 0
    has_text = has_drawings = False
    for index in range(len(document)):
        try:
            with closing(document[index]) as page:
                text = page.get_textpage().get_text_range().replace("\r\n", "\n")
                if text.strip():
                    has_text = True
                else:
                    types = {each.type for each in page.get_objects()}
                    is_cover = index == 0 and len(document) >= _BOOK_PAGES
                    scanned += raw.FPDF_PAGEOBJ_IMAGE in types and not is_cover
                    has_drawings |= raw.FPDF_PAGEOBJ_PATH in types
                yield "\n".join((dehyphenator.restore(text), *_annotations(page), ""))
        except pypdfium2.PdfiumError:
            yield ExtractionGap(MissingTextReason.DAMAGED, f"page {index + 1:,} is damaged")
    yield "\n".join(dict.fromkeys(dehyphenator.alternatives))
    if not has_text and (scanned or has_drawings):
        yield ExtractionGap(MissingTextReason.SCANNED, f"it seems to be a scan; {_OCR_ADVICE}")
    elif scanned:
        yield ExtractionGap(
            MissingTextReason.SCANNED,
            f"it has only pictures on {scanned:,} of its {len(document):,} pages; {_OCR_ADVICE}",
        )


def _annotations(page: pypdfium2.PdfPage) -> Iterator[str]:
    """Yield the comments and the values of form fields."""
    for index in range(raw.FPDFPage_GetAnnotCount(page)):
        annotation = raw.FPDFPage_GetAnnot(page, index)
        for key in (b"Contents", b"V"):
            size = raw.FPDFAnnot_GetStringValue(annotation, key, None, 0)
            if size > 2:  # The size includes a terminator.
                buffer = (ctypes.c_ushort * (size // 2))()
                raw.FPDFAnnot_GetStringValue(annotation, key, buffer, size)
                yield bytes(buffer)[:-2].decode("utf-16-le", "replace")
        raw.FPDFPage_CloseAnnot(annotation)
