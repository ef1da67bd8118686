"""Reads the paragraphs in the XML parts of Office and OpenDocument files.

kreuzberg omits headers, footers and comments, splits PowerPoint's words where their formatting changes, and drops
OpenDocument's encoded spaces. These formats are therefore read with expat, which loads no external entities.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import IO, Final
from xml.parsers import expat
from zipfile import ZipFile

from dataplane.search.extraction.results import TextPieces, damaged_error, errors_as_gaps

_CHUNK_BYTES: Final = 64 << 10
_PARTS: Final = re.compile(
    r"(?:(?P<body>word/document|ppt/slides/slide|content)"
    r"|word/(?:header|footer|footnotes|endnotes|comments)"
    r"|ppt/(?:notesSlides|comments)/\w+"
    r"|xl/(?:comments|comments/comment|threadedComments/threadedComment|drawings/drawing)"
    r"|\w+/(?:charts/chart|diagrams/data)"
    r"|styles|Object \d+/content)\d*\.xml"
)
_PARAGRAPHS: Final = frozenset(("p", "h", "text", "v"))
_CHARACTERS: Final = {
    "s": " ",
    "tab": " ",
    "ptab": " ",
    "br": "\n",
    "cr": "\n",
    "line-break": "\n",
    "noBreakHyphen": "-",
}
_IGNORED: Final = frozenset(("Fallback", "moveFrom", "tracked-changes", "binary-data", "note-citation"))
"""The elements that are skipped, because they hold duplicates, deleted text, pictures or footnote numbers."""
_ASIDES: Final = frozenset(("annotation", "frame", "creator", "date", "title", "desc", "rt", "ruby-text"))
"""The elements that are anchored within a paragraph but are not part of its sentences."""
_OFFICE_TEXT: Final = frozenset(("t", "text", "v"))
"""The elements that hold text in Office files. The others contain field codes, deleted text or layout."""


def read_xml_parts(package: ZipFile) -> TextPieces:
    """Yield the body, then headers, footers, notes, comments and diagrams. Excel's cells are not included."""
    parts = [found for name in set(package.namelist()) if (found := _PARTS.fullmatch(name))]
    for part in sorted(parts, key=lambda found: (not found["body"], len(found[0]), found[0])):
        with package.open(part[0]) as file:
            yield from errors_as_gaps(read_paragraphs(file, is_office=part[0].startswith(("word/", "ppt/", "xl/"))))


def read_paragraphs(file: IO[bytes], *, is_office: bool) -> Iterator[str]:
    paragraphs = _Paragraphs(is_office=is_office)
    parser = expat.ParserCreate()
    parser.buffer_text = True
    parser.StartElementHandler = paragraphs.start
    parser.EndElementHandler = paragraphs.end
    parser.CharacterDataHandler = paragraphs.characters
    try:
        while chunk := file.read(_CHUNK_BYTES):
            parser.Parse(chunk)
            yield paragraphs.take()
        parser.Parse(b"", True)
    except (expat.ExpatError, LookupError, ValueError) as error:  # The last two come from unknown encodings.
        yield paragraphs.take()
        raise damaged_error() from error
    yield paragraphs.take()


class _Paragraphs:
    """Collects paragraphs. A nested one, such as a comment or a text box, does not interrupt the one around it."""

    def __init__(self, *, is_office: bool) -> None:
        self._is_office = is_office
        self._open: list[list[str]] = []
        self._finished: list[str] = []
        self._ignored_depth = 0
        self._element = ""

    def start(self, name: str, attributes: dict[str, str]) -> None:
        self._element = element = name.rpartition(":")[2]
        if self._ignored_depth or element in _IGNORED or name.startswith("number:"):
            self._ignored_depth += 1
        elif element in _PARAGRAPHS or element in _ASIDES:
            self._open.append([])
        elif element in _CHARACTERS and self._open:
            self._open[-1].append(_CHARACTERS[element])
        elif alternative_text := attributes.get("descr"):
            self._finished += (alternative_text, "\n")

    def end(self, name: str) -> None:
        self._element, element = "", name.rpartition(":")[2]
        if self._ignored_depth:
            self._ignored_depth -= 1
        elif (element in _PARAGRAPHS or element in _ASIDES) and (text := "".join(self._open.pop()).strip()):
            self._finished += (text, "\n")

    def characters(self, text: str) -> None:
        if self._open and not self._ignored_depth and (not self._is_office or self._element in _OFFICE_TEXT):
            self._open[-1].append(text)

    def take(self) -> str:
        finished, self._finished = self._finished, []
        return "".join(finished)
