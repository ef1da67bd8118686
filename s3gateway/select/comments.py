"""Blanks out the comment rows of a CSV stream, and checks the quotes of the other rows.

S3 Select recognises the comment character only at the start of a row, whereas DuckDB's option also truncates values at
it. DuckDB needs the exact size in advance, so each byte of a comment is replaced by a line feed, which it skips.

DuckDB's strict mode refuses rows with extra fields. Without it, DuckDB drops text after a closing quote, and takes the
rest of the object for one field if a quote is never closed.
"""

from __future__ import annotations

import codecs
import re
from collections.abc import Iterable, Iterator

from s3gateway.select.errors import SelectError
from s3gateway.select.selection import CsvInput


def without_comments(pieces: Iterable[bytes], source: CsvInput, max_record_bytes: int) -> Iterator[bytes]:
    """Yield `pieces` with comments blanked out. The input must start at a row boundary and end rows with line feeds."""
    comment, quote = source.comment.encode(), source.quote.encode()
    data_rows = _data_rows(source)
    pending = b""
    for number, piece in enumerate(pieces):
        data = pending + piece
        if not number and data.startswith(codecs.BOM_UTF8):
            data = data.replace(codecs.BOM_UTF8, _blank(len(codecs.BOM_UTF8)), 1)
        if (comment and comment in data) or (quote and quote in data):
            complete, pending = _split(data, data_rows, comment)
        else:
            end = data.rfind(b"\n") + 1
            complete, pending = data[:end], data[end:]
        if complete:
            yield complete
        if len(pending) > max_record_bytes:
            raise _misquoted(pending) if b"\n" in pending else SelectError("OverMaxRecordSize")
    if comment and pending.startswith(comment):
        yield _blank(len(pending))
    elif pending:
        if not data_rows.fullmatch(pending + b"\n"):
            raise _misquoted(pending)
        yield pending


def _misquoted(rows: bytes) -> SelectError:
    start = rows[:80].partition(b"\n")[0].decode(errors="replace")
    return SelectError(
        "CSVParsingError",
        f"A quoted field is not closed, or has text after its closing quote, in the record that starts with {start!r}. "
        "If quotes are ordinary data, set QuoteCharacter to a character that the object does not contain.",
    )


def _blank(size: int) -> bytes:
    return b"\n" * size


def _split(data: bytes, data_rows: re.Pattern[bytes], comment: bytes) -> tuple[bytes, bytes]:
    """Return the complete rows without comments, and the incomplete row that follows them."""
    kept, position = [], 0
    while True:
        if rows := data_rows.match(data, position):
            kept.append(rows[0])
            position = rows.end()
        end = data.find(b"\n", position) if comment and data.startswith(comment, position) else -1
        if end < 0:
            return b"".join(kept), data[position:]
        kept.append(_blank(end + 1 - position))
        position = end + 1


def _data_rows(source: CsvInput) -> re.Pattern[bytes]:
    """Return a pattern for consecutive complete rows that are not comments. Quoted fields may span lines."""
    comment, quote, escape, delimiter = (
        re.escape(text) for text in (source.comment, source.quote, source.escape, source.field_delimiter)
    )
    plain = rf"[^{delimiter}\n]*+" if source.field_delimiter.isascii() else rf"(?>(?:(?!{delimiter})[^\n])*)"
    field = plain
    if quote:
        content = f"[^{quote}]*+" if escape in ("", quote) else f"(?>(?:[^{quote}{escape}]++|{escape}.)*)"
        spaces = "" if source.field_delimiter == " " else " *+"  # DuckDB ignores spaces before an opening quote
        field = f"(?>{spaces}(?>(?:{quote}{content}{quote})+){spaces}\r?|(?!{spaces}{quote}){plain})"
    not_a_comment = f"(?!{comment})" if comment else ""
    return re.compile(rf"(?:{not_a_comment}(?>{field}(?:{delimiter}{field})*)\n)+".encode(), re.DOTALL)
