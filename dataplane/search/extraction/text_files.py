"""Reads text files: plain text as it is, and JSON, HTML and XML without their syntax."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from itertools import islice
from typing import Final

from dataplane.search.extraction.charsets import decode
from dataplane.search.extraction.file_kinds import FileLabel
from dataplane.search.extraction.markup import read_markup
from dataplane.search.extraction.results import ExtractionGap, TextPieces
from dataplane.search.model.texts import MissingTextReason

_HEAD_CHARACTERS: Final = 1024
_JOIN_BATCH_SIZE: Final = 1_000
_PAGE_TYPES: Final = ("text/html", "application/xhtml+xml", "image/svg+xml")
_PAGE_START: Final = re.compile(r"\s*+(?:<[?!][^>]*+>\s*+)*<(?:!doctype html|html|svg)\b", re.IGNORECASE)
_FRAGMENT_START: Final = re.compile(r"\s*+<(?:table|div|p|h1|head|body|meta|style)[\s>]", re.IGNORECASE)
_XML_START: Final = re.compile(r"\s*+<(?:\?xml\s|rss\s|[^<>]*\sxmlns[:=])")
_JSON_START: Final = re.compile(r'[\s\[]*+\{\s*+"[^"]*+"\s*+:')
_JSON_TOKEN: Final = re.compile(r'"((?:[^"\\\n]++|\\.)*+)"?|[^\s"{}\[\],:]++')
_JSON_ESCAPES: Final = re.compile(r'(?:\\u[0-9a-fA-F]{4}|\\["\\/bfnrt])+')
_TERMINAL_ESCAPE: Final = re.compile(r"\x1b\[[0-9;:?]*+[A-Za-z]")
"""Matches terminal colour codes. They end in a letter, which would otherwise become part of the next word."""
_BASE64_PICTURE: Final = re.compile(r"(?:iVBORw0KGgo|/9j/4)[\w+/=\\]*+")
"""Matches PNG and JPEG pictures in base64, which notebooks store in JSON strings."""


def read_text(data: bytes, label: FileLabel, *, whole: bool = True) -> TextPieces:
    source, undecodable = decode(data, label.content_type, whole=whole)
    if undecodable:
        advice = "save it as UTF-8, or set the charset in its content type"
        yield ExtractionGap(
            MissingTextReason.DAMAGED, f"{undecodable:,} of its characters could not be decoded; {advice}"
        )
    parts = _without_syntax(source, label)
    while batch := [*islice(parts, _JOIN_BATCH_SIZE)]:
        yield _TERMINAL_ESCAPE.sub("", "".join(batch))


def _without_syntax(source: str, label: FileLabel) -> Iterator[str]:
    head, extension, media_type = source[:_HEAD_CHARACTERS], label.extension, label.media_type
    if extension in ("html", "htm", "xhtml", "svg") or media_type in _PAGE_TYPES or _PAGE_START.match(head):
        return read_markup(source, is_page=True)
    if extension == "xml" or media_type.endswith(("/xml", "+xml")) or _XML_START.match(head):
        return read_markup(source, is_page=False)
    if _FRAGMENT_START.match(head) and (label.suggests_document or not (extension or label.suggests_text)):
        return read_markup(source, is_page=True)  # Many exported ".xls" files are HTML tables.
    if extension in ("json", "jsonl", "ndjson") or media_type.endswith("json") or _JSON_START.match(head):
        return _read_json(source)
    return iter((source,))


def _read_json(source: str) -> Iterator[str]:
    """Yield names and values. Scanning for them also works for JSON Lines, comments and truncated files."""
    for token in _JSON_TOKEN.finditer(source):
        if (string := token[1]) is None:
            yield f"{token[0]}\n"
        elif not _BASE64_PICTURE.fullmatch(string):
            yield f"{_JSON_ESCAPES.sub(_unescape, string)}\n" if "\\" in string else f"{string}\n"


def _unescape(escapes: re.Match[str]) -> str:
    return str(json.loads(f'"{escapes[0]}"'))
