"""Identifies the media type of a ZIP container by its contents.

The functions raise `ExtractionError` for a container that is encrypted, damaged, too large when unpacked, or not a
document.
"""

from __future__ import annotations

import io
from collections.abc import Mapping
from typing import Final
from zipfile import ZipFile

from dataplane.search.extraction.file_kinds import archive_error
from dataplane.search.extraction.results import SPLIT_ADVICE, ExtractionError, damaged_error, encrypted_error
from dataplane.search.model.texts import MissingTextReason

MAX_UNPACKED_BYTES: Final = 512 << 20
MAX_MEMBERS: Final = 50_000
_OPEN_XML: Final = "application/vnd.openxmlformats-officedocument."
_FOLDERS: Final[Mapping[str, str]] = {
    "word/": f"{_OPEN_XML}wordprocessingml.document",
    "xl/": f"{_OPEN_XML}spreadsheetml.sheet",
    "ppt/": f"{_OPEN_XML}presentationml.presentation",
}
_BINARY_SHEET: Final = "application/vnd.ms-excel.sheet.binary.macroEnabled.12"
EPUB: Final = "application/epub+zip"
_OPEN_DOCUMENT: Final = "application/vnd.oasis.opendocument."
PARAGRAPH_FORMATS: Final = (_FOLDERS["word/"], _FOLDERS["ppt/"], _OPEN_DOCUMENT)
"""The prefixes of the media types that keep all their text in XML paragraphs."""
_MANIFEST: Final = "META-INF/manifest.xml"
_MANIFEST_BYTES: Final = 1 << 20


def open_package(data: bytes) -> ZipFile:
    try:
        return ZipFile(io.BytesIO(data))
    except Exception as error:  # zipfile raises many types for broken archives.
        raise damaged_error() from error


def package_format(package: ZipFile) -> str:
    members = package.infolist()
    unpacked = sum(each.file_size for each in members)
    if unpacked > MAX_UNPACKED_BYTES or len(members) > MAX_MEMBERS:
        size = f"it unpacks to {unpacked >> 20:,} MiB in {len(members):,} parts"
        limit = f"the limit is {MAX_UNPACKED_BYTES >> 20} MiB in {MAX_MEMBERS:,} parts"
        raise ExtractionError(MissingTextReason.TOO_LARGE, f"{size}, and {limit}; {SPLIT_ADVICE}")
    names = {each.filename for each in members}
    if any(each.flag_bits & 1 for each in members):
        raise encrypted_error()
    if "mimetype" in names:
        declared = read_member(package, "mimetype", 128).decode("ascii", "replace").strip()
        if declared.startswith(_OPEN_DOCUMENT) and b"encryption-data" in read_member(
            package, _MANIFEST, _MANIFEST_BYTES
        ):
            raise encrypted_error()
        if declared.startswith((_OPEN_DOCUMENT, EPUB)):
            return declared
    if "xl/workbook.bin" in names:
        return _BINARY_SHEET
    for folder, media_type in _FOLDERS.items():
        if any(name.startswith(folder) for name in names):
            return media_type
    raise archive_error()


def read_member(package: ZipFile, name: str, size: int) -> bytes:
    """Return up to `size` bytes from the start of a member."""
    try:
        with package.open(name) as file:
            return file.read(size)
    except Exception as error:  # Each decompressor has its own exception types.
        raise damaged_error() from error
