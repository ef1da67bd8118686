"""Translates the timestamp functions of S3 Select to DuckDB SQL. All timestamps are in UTC.

See https://docs.aws.amazon.com/AmazonS3/latest/userguide/s3-select-sql-reference-date.html.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from functools import partial
from itertools import groupby, zip_longest
from typing import Final

from s3gateway.select.errors import SelectError
from s3gateway.select.numerals import is_blank
from s3gateway.select.terms import SqlTerm, ValueKind, bind, failure

NOW: Final = SqlTerm("CAST(now() AS TIMESTAMP)", ValueKind.TIME)
_PARTS: Final = ("year", "month", "day", "hour", "minute", "second")
_ZONE_PARTS: Final = ("timezone_hour", "timezone_minute")

_TIMES: Final = ("%H:%M", "%H:%M:%S", "%H:%M:%S.%f")
_TIME_FORMATS: Final = (*(f"%Y-%m-%d{between}{time}" for between in "T " for time in _TIMES), "%Y%m%dT%H%M%S")
_OFFSET_FORMATS: Final = [f"{form}%z" for form in _TIME_FORMATS]
_UTC_FORMATS: Final = [
    *(f"{form}{zone}" for form in _TIME_FORMATS for zone in ("Z", "")),
    *("%YT", "%Y-%mT", "%Y-%m-%dT", "%Y-%m-%d", "%Y-%m"),
]
"""The formats without an offset. A time without a zone is treated as UTC, as is usual in data files."""
_HAS_OFFSET: Final = "[0-9][T ][0-9:. ]+[+-]"
_PLAUSIBLE: Final = r"\s*[0-9]{4}(-|T|[0-9]{4}T)"
"""The start of a timestamp. DuckDB alone would also accept `epoch`, and read `01-02-03` as a day in the year 1."""

_STRFTIME_SYMBOLS: Final = {
    "yy": "%y", "yyyy": "%Y", "M": "%-m", "MM": "%m", "MMM": "%b", "MMMM": "%B", "d": "%-d", "dd": "%d",
    "a": "%p", "h": "%-I", "hh": "%I", "H": "%-H", "HH": "%H", "m": "%-M", "mm": "%M", "s": "%-S", "ss": "%S",
    **{"X" * count: "Z" for count in range(1, 6)},
    "x": "+00", "xx": "+0000", "xxx": "+00:00", "xxxx": "+0000", "xxxxx": "+00:00",
}  # fmt: skip
_COMPUTED_SYMBOLS: Final = {
    "y": "extract(year FROM {time})",
    "MMMMM": "left(strftime({time}, '%b'), 1)",
    "n": "CAST({fraction} AS INTEGER)",
    **{"S" * digits: f"left({{fraction}}, {digits})" for digits in range(1, 10)},
}
"""The SQL for format symbols that DuckDB's `strftime` lacks. `fraction` is the nine digits after the second."""


def parse(text: str, literal: str | None, *, blank_is_null: bool) -> SqlTerm:
    """Parse the ISO 8601 formats that S3 accepts, including the one without separators."""
    if literal is not None and re.match(_PLAUSIBLE, literal) and not re.search(r"\.[0-9]{7}", literal):
        formats = _OFFSET_FORMATS if re.search(_HAS_OFFSET, literal) else _UTC_FORMATS
        return SqlTerm(f"CAST(strptime({text}, {formats}) AS TIMESTAMP)", ValueKind.TIME)

    def nanoseconds(value: str) -> str:
        # Given formats of both kinds, DuckDB applies the offset of an earlier record to a time that has none.
        offset, utc = (_epoch_nanoseconds(f"strptime({value}, {each})") for each in (_OFFSET_FORMATS, _UTC_FORMATS))
        return f"(CASE WHEN regexp_matches({value}, '{_HAS_OFFSET}') THEN {offset} ELSE {utc} END)"

    def body(value: str) -> str:
        absent = f"{value} IS NULL OR {is_blank(value)}" if blank_is_null else f"{value} IS NULL"
        refusal = failure("CastFailed", "'{}' is not a timestamp such as 2026-12-31T23:59:00Z.", value)
        coarse = rf"regexp_replace({value}, '(\.[0-9]{{6}})[0-9]{{1,3}}', '\1')"
        rest = rf"CAST(rpad(regexp_extract({value}, '\.[0-9]{{6}}([0-9]{{1,3}})', 1), 3, '0') AS INTEGER)"
        return (
            f"CASE WHEN regexp_matches({value}, '^{_PLAUSIBLE}') THEN CASE WHEN contains({value}, '.') "
            f"THEN {nanoseconds(coarse)} + {rest} ELSE {nanoseconds(value)} END "
            f"WHEN {absent} THEN NULL ELSE {refusal} END"
        )

    return SqlTerm(bind(body, text), ValueKind.NANOSECONDS)


def _epoch_nanoseconds(timestamp: str) -> str:
    return f"(CAST(epoch_us({timestamp}) AS HUGEINT) * 1000)"


def nanoseconds_sql(time: SqlTerm) -> str:
    return time.sql if time.kind is ValueKind.NANOSECONDS else _epoch_nanoseconds(time.sql)


def _with_parts(time: SqlTerm, body: Callable[[str, str], str]) -> str:
    """Apply `body` to a DuckDB timestamp and to the 0 to 999 nanoseconds that it cannot hold."""
    if time.kind is ValueKind.TIME:
        return bind(body, f"CAST({time.sql} AS TIMESTAMP)", "0")
    return bind(
        lambda total: bind(
            lambda rest: bind(body, f"make_timestamp(CAST(({total} - {rest}) / 1000 AS BIGINT))", rest),
            f"CAST(({total} % 1000 + 1000) % 1000 AS INTEGER)",
        ),
        time.sql,
    )


def _fraction(timestamp: str, rest: str) -> str:
    return f"(strftime({timestamp}, '%f') || lpad(CAST({rest} AS VARCHAR), 3, '0'))"


def compare_sql(operator: str, left: SqlTerm, right: SqlTerm) -> str:
    if left.kind is right.kind:
        return f"({left.sql} {operator} {right.sql})"
    return f"({nanoseconds_sql(left)} {operator} {nanoseconds_sql(right)})"


def text_sql(time: SqlTerm) -> str:
    """Return SQL that casts a timestamp to a string."""
    return _with_parts(
        time,
        lambda t, rest: (
            f"CASE WHEN {rest} = 0 THEN CAST({t} AS VARCHAR) "
            f"ELSE strftime({t}, '%Y-%m-%d %H:%M:%S.') || {_fraction(t, rest)} END"
        ),
    )


def output_sql(time: SqlTerm) -> str:
    """Return SQL that writes a timestamp in ISO 8601, with no, six or nine digits after the second."""
    return _with_parts(
        time,
        lambda t, rest: (
            f"strftime({t}, '%Y-%m-%dT%H:%M:%S') || CASE WHEN {rest} > 0 THEN '.' || {_fraction(t, rest)} "
            f"WHEN epoch_us({t}) % 1000000 <> 0 THEN strftime({t}, '.%f') ELSE '' END || 'Z'"
        ),
    )


def _part(name: str, allowed: tuple[str, ...] = _PARTS) -> str:
    if name.lower() not in allowed:
        raise SelectError("ParseExpectedDatePart", f"{name} is none of {', '.join(allowed)}.")
    return name.lower()


def extract_sql(part: str, time: SqlTerm) -> str:
    return _with_parts(time, lambda t, _rest: f"extract({_part(part, _PARTS + _ZONE_PARTS)} FROM {t})")


def date_add(part: str, count: str, time: SqlTerm) -> SqlTerm:
    interval = f"to_{_part(part)}s(CAST({count} AS INTEGER))"
    if time.kind is ValueKind.TIME:
        return SqlTerm(f"({time.sql} + {interval})", ValueKind.TIME)
    sql = bind(
        lambda span: _with_parts(time, lambda t, rest: f"{_epoch_nanoseconds(f'{t} + {span}')} + {rest}"), interval
    )
    return SqlTerm(sql, ValueKind.NANOSECONDS)


def date_diff_sql(part: str, start: SqlTerm, end: SqlTerm) -> str:
    """Return SQL for the number of whole units between two times. A day is 24 hours, regardless of midnight."""

    def between(first: str, first_rest: str, last: str, last_rest: str) -> str:
        # The last microsecond counts only if it is complete.
        incomplete = (
            f"CASE WHEN {first} < {last} AND {first_rest} > {last_rest} THEN -1 "
            f"WHEN {first} > {last} AND {first_rest} < {last_rest} THEN 1 ELSE 0 END"
        )
        return f"date_sub('{_part(part)}', {first}, {last} + to_microseconds({incomplete}))"

    return bind(
        lambda a, b: _with_parts(
            SqlTerm(a, start.kind),
            lambda first, rest: _with_parts(SqlTerm(b, end.kind), partial(between, first, rest)),
        ),
        start.sql,
        end.sql,
    )


def format_sql(time: SqlTerm, pattern: str) -> str:
    """Return SQL that formats a timestamp.

    Each run of a letter in `pattern` is a symbol, and quoted text is literal.
    """
    terms = [""]
    for position, piece in enumerate(pattern.split("'")):
        for letter, run in groupby(piece or "'" * (position % 2)):
            text = "".join(run)
            if position % 2 or not letter.isalpha():
                terms[-1] += text.replace("%", "%%").replace("'", "''")
            elif text in _STRFTIME_SYMBOLS:
                terms[-1] += _STRFTIME_SYMBOLS[text]
            elif text in _COMPUTED_SYMBOLS:
                terms += [_COMPUTED_SYMBOLS[text], ""]
            else:
                raise SelectError("EvaluatorInvalidTimestampFormatPattern", f"Not supported: {text}.")

    def body(timestamp: str, rest: str) -> str:
        plain = [f"strftime({timestamp}, '{term}')" if term else "''" for term in terms[::2]]
        computed = [term.format(time=timestamp, fraction=_fraction(timestamp, rest)) for term in terms[1::2]]
        return " || ".join(term for pair in zip_longest(plain, computed) for term in pair if term)

    return _with_parts(time, body)
