"""Translates the timestamp functions of S3 Select to DuckDB SQL. All timestamps are in UTC.

See https://docs.aws.amazon.com/AmazonS3/latest/userguide/s3-select-sql-reference-date.html.
"""

from __future__ import annotations

from itertools import groupby, zip_longest
from typing import Final

from s3gateway.select.errors import SelectError

NOW: Final = "CAST(now() AS TIMESTAMP)"
_PARTS: Final = ("year", "month", "day", "hour", "minute", "second")
_ZONE_PARTS: Final = ("timezone_hour", "timezone_minute")

_TIMES: Final = ("%H:%M", "%H:%M:%S", "%H:%M:%S.%f", "%H:%M:%S.%n")
_ZONES: Final = ("Z", "%z", "")
"""The accepted time zone suffixes. A time without an offset is treated as UTC, as is usual in data files."""
_INPUT_FORMATS: Final = (
    *(f"%Y-%m-%d{between}{time}{zone}" for between in "T " for time in _TIMES for zone in _ZONES),
    *(f"%Y%m%dT%H%M%S{zone}" for zone in _ZONES),
    *("%YT", "%Y-%mT", "%Y-%m-%dT", "%Y-%m-%d", "%Y-%m"),
)
_INPUT_FORMATS_SQL: Final = "[" + ", ".join(f"'{form}'" for form in _INPUT_FORMATS) + "]"

_STRFTIME_SYMBOLS: Final = {
    "yy": "%y", "yyyy": "%Y", "M": "%-m", "MM": "%m", "MMM": "%b", "MMMM": "%B", "d": "%-d", "dd": "%d",
    "a": "%p", "h": "%-I", "hh": "%I", "H": "%-H", "HH": "%H", "m": "%-M", "mm": "%M", "s": "%-S", "ss": "%S",
    **{"X" * count: "Z" for count in range(1, 6)},
    "x": "+00", "xx": "+0000", "xxx": "+00:00", "xxxx": "+0000", "xxxxx": "+00:00",
}  # fmt: skip
_COMPUTED_SYMBOLS: Final = {
    "y": "extract(year FROM t)",
    "MMMMM": "left(strftime(t, '%b'), 1)",
    "n": "extract(microsecond FROM t) % 1000000 * 1000",
    **{"S" * digits: f"left(strftime(t, '%n'), {digits})" for digits in range(1, 10)},
}
"""The SQL expressions, over a timestamp `t`, for format symbols that DuckDB's `strftime` lacks."""


def parse_sql(text: str) -> str:
    """Return SQL that parses the ISO 8601 formats that S3 accepts, including the one without separators."""
    return f"CAST(strptime(CAST({text} AS VARCHAR), {_INPUT_FORMATS_SQL}) AS TIMESTAMP)"


def _part(name: str, allowed: tuple[str, ...] = _PARTS) -> str:
    if name.lower() not in allowed:
        raise SelectError("ParseExpectedDatePart", f"{name} is none of {', '.join(allowed)}.")
    return name.lower()


def extract_sql(part: str, time: str) -> str:
    return f"extract({_part(part, _PARTS + _ZONE_PARTS)} FROM {time})"


def date_add_sql(part: str, count: str, time: str) -> str:
    return f"({time} + to_{_part(part)}s(CAST({count} AS INTEGER)))"


def date_diff_sql(part: str, start: str, end: str) -> str:
    """Return SQL for the number of whole units between two times. A day is 24 hours, regardless of midnight."""
    return f"date_sub('{_part(part)}', {start}, {end})"


def format_sql(time: str, pattern: str) -> str:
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
    if len(terms) == 1 and terms[0]:
        return f"strftime({time}, '{terms[0]}')"
    plain = [f"strftime(t, '{term}')" if term else "''" for term in terms[::2]]
    joined = " || ".join(term for pair in zip_longest(plain, terms[1::2]) for term in pair if term)
    # Include the time expression only once, or nested calls would grow exponentially.
    return f"list_transform([{time}], lambda t: {joined})[1]"
