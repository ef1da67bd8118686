"""The text of a document, by its kind: plain text, Markdown, CSV, JSON, HTML and XML. Pure; only the standard library.

Must not know: where documents are, what becomes of their texts.
"""

from __future__ import annotations

import codecs
import enum
import json
import mimetypes
import re
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime
from functools import lru_cache
from html import unescape
from itertools import chain
from typing import Any, Final

MAX_TEXT_BYTES: Final = 16 << 20
"""The most text that is indexed for one document, measured in UTF-8."""

_JSON: Final = re.compile(r"application/(.*\+)?json")
_MARKUP: Final = re.compile(r"text/html|(application|text)/(.*\+)?xml")
_TEXT: Final = re.compile(r"text/.*|application/(x-)?(yaml|toml|sql|javascript|ndjson|jsonl|x-sh)")
UNTOLD_TYPES: Final = frozenset(("", "binary/octet-stream", "application/octet-stream"))
_CHARSET: Final = re.compile(r"charset=\"?([\w.:-]+)")
_MARKS: Final = ((codecs.BOM_UTF8, "utf-8-sig"), (codecs.BOM_UTF16_LE, "utf-16"), (codecs.BOM_UTF16_BE, "utf-16"))
_SILENT: Final = re.compile(r"<(script|style|template)\b", re.IGNORECASE)
_CLOSING: Final = {name: re.compile(f"</{name}\\s*>", re.IGNORECASE) for name in ("script", "style", "template")}
_CHARACTER_SETS: Final = re.compile(
    r"utf-?(8|16)(-sig)?|us-ascii|(iso-8859|windows|koi8|euc|shift|gb|big)[\w-]*|latin-?1|cp\d+", re.IGNORECASE
)
_MORE_TYPES: Final = {".md": "text/markdown", ".log": "text/plain", ".yml": "text/yaml", ".yaml": "text/yaml"}


class Reason(enum.StrEnum):
    """Why an object has no searchable text, or not all of it. The values are stored and shown to users."""

    BINARY = "binary"
    PICTURE = "picture"
    EMPTY = "empty"
    INCOMPLETE = "incomplete"
    """Part of the text is indexed."""
    ENCRYPTED = "encrypted"
    DAMAGED = "damaged"
    SCANNED = "scanned"
    TOO_LARGE = "too-large"
    UNSUPPORTED = "unsupported"
    NOT_CONFIGURED = "not-configured"
    UNREADABLE = "unreadable"
    """The store failed to read the object. Another attempt may succeed."""

    @property
    def is_failure(self) -> bool:
        """Return whether the object probably has text that a search misses."""
        return self not in EXPECTED_REASONS


EXPECTED_REASONS: Final = frozenset((Reason.BINARY, Reason.PICTURE, Reason.EMPTY))


@dataclass(frozen=True, slots=True)
class ObjectText:
    """The text of an object. `reason` and the sentence in `detail` are set if some or all of it is missing."""

    key: str
    written: datetime
    bucket_id: int
    text: str = ""
    reason: Reason | None = None
    detail: str = ""


class NoText(Exception):
    """The document cannot be searched; the message says why, to people."""


def ending_of(key: str) -> str:
    """Of its last name, as `.pdf`; "" where it has none."""
    name = key.rpartition("/")[2]
    return f".{name.rpartition('.')[2].lower()}" if "." in name else ""


def kind_of(content_type: str, key: str) -> str:
    """The media type; by the key's ending where the object does not tell. "": it is no text."""
    return kind_of_type(content_type, ending_of(key))


@lru_cache(maxsize=256)
def kind_of_type(content_type: str, ending: str) -> str:
    """As `kind_of`."""
    kind = content_type.partition(";")[0].strip().lower()
    if kind in UNTOLD_TYPES:
        kind = _MORE_TYPES.get(ending) or mimetypes.types_map.get(ending, "")
    return kind if any(each.fullmatch(kind) for each in (_JSON, _MARKUP, _TEXT)) else ""


def text_of(data: bytes, kind: str, content_type: str, *, whole: bool) -> str:
    """`data`: the document or, where it is not `whole`, its beginning. Raises `NoText`."""
    # JSON can name halves of characters, which no database takes.
    return _read(_decoded(data, content_type, whole=whole), kind).replace("\0", " ").encode(errors="replace").decode()


def _read(text: str, kind: str) -> str:
    if _JSON.fullmatch(kind):
        try:
            return "\n".join(_strings([json.loads(text)], []))
        except (ValueError, RecursionError):
            return text  # one that is cut or broken has words all the same
    if _MARKUP.fullmatch(kind):
        return " ".join(each for part in _shown(text) if (each := part.strip()))
    return text


def _decoded(data: bytes, content_type: str, *, whole: bool) -> str:
    named = _CHARSET.search(content_type)
    if named is None and data.isascii():
        return data.decode()
    name = next((name for mark, name in _MARKS if data.startswith(mark)), named[1] if named else "utf-8")
    try:
        if not _CHARACTER_SETS.fullmatch(name):
            raise LookupError
        text = codecs.getincrementaldecoder(name)().decode(data, whole)
    except LookupError:
        raise NoText(f"its character set {name!r} is unknown") from None
    except (UnicodeError, ValueError):
        raise NoText(f"it is not {name.upper()}; say its character set in the content type") from None
    return text


def _strings(document: Any, found: list[str]) -> list[str]:
    """Adds names and values to `found`."""
    values = chain.from_iterable(document.items()) if isinstance(document, dict) else document
    for each in values:
        if isinstance(each, str):
            found.append(each)
        elif isinstance(each, dict | list):
            _strings(each, found)
        elif each is not None and not isinstance(each, bool):
            found.append(str(each))
    return found


def _shown(markup: str) -> Iterator[str]:
    """The text between the tags, without scripts and styles. Each character is looked at once: whatever is not closed
    ends the document."""
    place = 0
    while (start := markup.find("<", place)) >= 0:
        yield unescape(markup[place:start])
        if markup.startswith("<!--", start):
            end, length = markup.find("-->", start), 3
        else:
            end, length = markup.find(">", start), 1
            silent = _SILENT.match(markup, start)
            if silent is not None and end >= 0:
                closing = _CLOSING[silent[1].lower()].search(markup, end)
                end, length = closing.span() if closing else (-1, 0)
                length -= end
        if end < 0:
            return
        place = end + length
    yield unescape(markup[place:])
