"""Comment rows are blanked out in a CSV stream, however the stream is cut into pieces."""

from __future__ import annotations

import csv
import io

import pytest
from hypothesis import given
from hypothesis import strategies as st

from s3gateway.select.comments import without_comments
from s3gateway.select.errors import SelectError
from s3gateway.select.selection import CsvInput

texts = st.text('a#"\\,§ \n', max_size=5)
comments = texts.map(lambda text: "#" + text.replace("\n", "") + "\n")
records = st.lists(texts, min_size=1, max_size=3)


def written(fields: list[str], source: CsvInput) -> str:
    out = io.StringIO()
    doubled = source.escape == source.quote
    csv.writer(
        out,
        delimiter=source.field_delimiter,
        lineterminator="\n",
        quoting=csv.QUOTE_MINIMAL if doubled and not fields[0].startswith("#") else csv.QUOTE_ALL,
        doublequote=doubled,
        escapechar=None if doubled else source.escape,
    ).writerow(fields)
    return out.getvalue()


@given(st.lists(comments | records, max_size=6), st.sampled_from(",§"), st.sampled_from('"\\'), st.integers(1, 40))
def test_only_comment_rows_are_blanked_out(rows: list[str | list[str]], delimiter: str, escape: str, size: int) -> None:
    source = CsvInput(field_delimiter=delimiter, escape=escape, comment="#")
    data = "".join(row if isinstance(row, str) else written(row, source) for row in rows).encode()
    pieces = (data[start : start + size] for start in range(0, len(data), size))
    expected = "".join("\n" * len(row.encode()) if isinstance(row, str) else written(row, source) for row in rows)
    assert b"".join(without_comments(pieces, source, 1000)).decode() == expected


def test_a_quote_that_never_closes_is_not_buffered_without_limit() -> None:
    with pytest.raises(SelectError, match="A quoted field is not closed"):
        list(without_comments([b'"', *[b"a\n"] * 100], CsvInput(comment="#"), 50))
