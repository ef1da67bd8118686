"""Reads the format, dimensions and EXIF text of a picture with Pillow, without decoding its pixels."""

from __future__ import annotations

import io
from typing import Any

from PIL import ExifTags, Image

from dataplane.search.extraction.file_kinds import picture_error
from dataplane.search.extraction.results import TextPieces

Image.MAX_IMAGE_PIXELS = None


def read_picture(data: bytes) -> TextPieces:
    try:
        with Image.open(io.BytesIO(data)) as image:
            yield f"{image.format} {image.width} x {image.height}\n"
            exif = Image.Image.getexif(image)  # The PNG class overrides this method and decodes the pixels.
            tags: dict[int, Any] = {**exif, **exif.get_ifd(ExifTags.IFD.Exif)}
    except Exception as error:  # Camera raw files have the signature of TIFF, so this need not be damage.
        raise picture_error() from error
    for number, value in tags.items():
        if isinstance(value, str) and (text := " ".join(_recode(value).strip("\0").split())) and text.isprintable():
            yield f"{ExifTags.TAGS.get(number, number)}: {text}\n"
    yield picture_error().gap


def _recode(text: str) -> str:
    """Reinterpret an EXIF string as UTF-8 if possible. Pillow decodes it as Latin-1, but most programs write UTF-8."""
    try:
        return text.encode("latin-1").decode()
    except UnicodeError:
        return text
