"""Rewrites the parts of RTF and EPUB files that kreuzberg would misread, without changing their meaning."""

from __future__ import annotations

import html
import io
import re
from typing import Final
from zipfile import ZipFile

from dataplane.search.extraction.packages import MAX_UNPACKED_BYTES, read_member

_RTF_TOKEN: Final = re.compile(rb"\\bin(?P<length>\d{1,10}) ?|\\[\\{}]|(?P<end>\})(?=[\r\n]*+[^{}\0])")
_CDATA: Final = re.compile(rb"<!\[CDATA\[(.*?)(?:\]\]>|\Z)", re.DOTALL)
_MEDIA: Final = re.compile(r".*\.(?:jpe?g|png|gif|webp|mp[34]|m4a|ogg|[ot]tf|woff2?)", re.IGNORECASE)


def with_whole_words(rtf: bytes) -> bytes:
    """Add an empty group wherever text follows the end of a group. kreuzberg would otherwise insert a space there."""
    output, copied, position = bytearray(), 0, 0
    while found := _RTF_TOKEN.search(rtf, position):
        position = found.end() + int(found["length"] or 0)
        if found["end"]:
            output += rtf[copied:position] + b"{}"
            copied = position
    return bytes(output + rtf[copied:])


def without_cdata(epub: ZipFile) -> bytes | None:
    """Return the book with its CDATA sections, which kreuzberg skips, as ordinary text, or None if it has none."""
    names = [name for name in dict.fromkeys(epub.namelist()) if not _MEDIA.fullmatch(name)]
    if not any(_CDATA.search(read_member(epub, name, MAX_UNPACKED_BYTES)) for name in names):
        return None
    with ZipFile(output := io.BytesIO(), "w") as rewritten:
        for name in names:
            rewritten.writestr(name, _CDATA.sub(_escaped, read_member(epub, name, MAX_UNPACKED_BYTES)))
    return output.getvalue()


def _escaped(section: re.Match[bytes]) -> bytes:
    return html.escape(section[1].decode("latin-1"), quote=False).encode("latin-1")
