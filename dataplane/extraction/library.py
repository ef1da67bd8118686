"""What takes texts out of files: kreuzberg, and Pillow for pictures. Another library would take over here.

Runs in a process of its own, so a crash, a memory leak or an endless loop of a library is of no consequence.
"""

from __future__ import annotations

import io
import os
import tempfile
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

import kreuzberg
from PIL import ExifTags, Image

from dataplane.extraction.formats import PRESENTATION, damaged, encrypted, format_of, member
from dataplane.indexes.file_kinds import FileKind
from dataplane.indexes.texts import NoText, text_of

_CONTENT_BYTES: Final = 16 << 20
_TAG_CHARACTERS: Final = 1_000
_CONFIGURATION: Final = kreuzberg.ExtractionConfig(use_cache=False, enable_quality_processing=False)


Image.MAX_IMAGE_PIXELS = None  # none is unpacked


def load_for(kind: FileKind) -> None:
    """While the process may still write files. For its first PDF kreuzberg unpacks PDFium into the temporary folder, or
    loads whatever another user has put there: so it gets a folder of its own, for a moment."""
    if kind is FileKind.PDF:
        with suppress(OSError, NoText), tempfile.TemporaryDirectory(prefix="anvil-pdfium-") as folder:
            os.environ["TMPDIR"] = folder
            _text_of_document(b"%PDF-1.4\n", "application/pdf")


def text_of_file(data: bytes, kind: FileKind) -> str:
    """After `load_for`. Raises `NoText`."""
    if kind is FileKind.PDF and b"/anvil-pdfium-" not in Path("/proc/self/maps").read_bytes():
        raise NoText("not configured: to read PDF the node needs a /tmp that has room and is not mounted noexec")
    if kind is FileKind.PICTURE:
        return "\n".join(_lines_of_picture(data))
    media_type = format_of(data, kind)
    if media_type == PRESENTATION:  # kreuzberg reads all of OpenDocument but this
        text = text_of(member(data, "content.xml", _CONTENT_BYTES), "text/xml", "", whole=False)
    else:
        text = _text_of_document(data, media_type)
    if not text.strip():
        reason = "there is no text in it"
        raise NoText(f"{reason}: it seems to be a scan" if kind is FileKind.PDF else reason)
    return text


def _text_of_document(data: bytes, media_type: str) -> str:
    try:
        return kreuzberg.extract_bytes_sync(data, media_type, _CONFIGURATION).content
    except MemoryError:
        raise
    except BaseException as error:  # a panic of Rust is no `Exception`
        message = str(error).lower()
        if "password" in message or "encrypted" in message:
            raise encrypted() from error
        if "limit exceeded" in message:
            raise NoText("unpacked it is too large") from error
        raise damaged() from error


def _lines_of_picture(data: bytes) -> Iterator[str]:
    """Format and size, then what the camera or a program has written beside the picture."""
    try:
        with Image.open(io.BytesIO(data)) as picture:
            yield f"{picture.format} {picture.width} x {picture.height}"
            written = Image.Image.getexif(picture)  # that of PNG would unpack the picture to look behind it
            tags: dict[int, Any] = {**written, **written.get_ifd(ExifTags.IFD.Exif)}
    except Exception as error:
        raise damaged() from error
    for number, value in tags.items():
        if isinstance(value, str) and (text := _as_meant(value.strip(" \0\n"))) and text.isprintable():
            yield f"{ExifTags.TAGS.get(number, number)}: {text[:_TAG_CHARACTERS]}"


def _as_meant(text: str) -> str:
    """Pillow reads Latin-1, programs write UTF-8."""
    try:
        return text.encode("latin-1").decode()
    except UnicodeError:
        return text
