"""Converts terms from one kind to another. A value that does not fit ends the query with an error."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from s3gateway.select import numerals, timestamps
from s3gateway.select.errors import SelectError
from s3gateway.select.terms import (
    DECIMAL_DIGITS,
    FIXED_POINT,
    FLOATING_POINT,
    NULL,
    NUMBERS,
    TEXTS,
    TIMES,
    SqlTerm,
    ValueKind,
    bind,
    decimal_type,
    failure,
    text_literal,
)

_CAST_KINDS: Final = {
    "BOOLEAN": ValueKind.BOOLEAN,
    "INT": ValueKind.INTEGER,
    "BIGINT": ValueKind.INTEGER,
    "FLOAT": ValueKind.FLOAT,
    "DOUBLE": ValueKind.FLOAT,
    "DECIMAL": ValueKind.DECIMAL,
    "TEXT": ValueKind.TEXT,
    "VARCHAR": ValueKind.TEXT,
    "CHAR": ValueKind.TEXT,
    "TIMESTAMP": ValueKind.TIME,
}


def as_text(term: SqlTerm) -> str:
    if term.kind in TEXTS or term.kind is ValueKind.NUMERAL:
        return term.sql
    if term.literal is not None:
        return text_literal(term.literal)
    if term.kind is ValueKind.JSON:
        return bind(
            lambda value: (
                f"""CASE WHEN starts_with({value}, '"') THEN json_extract_string({value}, '$') """
                f"ELSE nullif({value}, 'null') END"
            ),
            term.sql,
        )
    if term.kind is ValueKind.NANOSECONDS:
        return timestamps.text_sql(term)
    # DuckDB omits the zero before the point if a DECIMAL has no room for it.
    return f"CAST({as_fixed_point(term, term.scale) if term.kind is ValueKind.DECIMAL else term.sql} AS VARCHAR)"


def as_fixed_point(term: SqlTerm, scale: int) -> str:
    return f"CAST({term.sql} AS {decimal_type(scale)})"


def as_numeral(term: SqlTerm, *, blank_is_null: bool = True, words_are_unequal: bool = False) -> str:
    if term.kind in FIXED_POINT or term.kind in (ValueKind.NUMERAL, ValueKind.NULL):
        return as_text(term)
    return numerals.parse(as_text(term), blank_is_null=blank_is_null, words_are_unequal=words_are_unequal)


def as_float(term: SqlTerm, *, blank_is_null: bool = True) -> str:
    if term.kind in FLOATING_POINT or term.kind in (ValueKind.INTEGER, ValueKind.NULL):
        return f"CAST({term.sql} AS DOUBLE)"
    if term.kind in NUMBERS:  # DuckDB rounds text to the nearest DOUBLE, but not always a DECIMAL.
        return f"CAST({as_text(term)} AS DOUBLE)"

    def body(text: str) -> str:
        absent = f"{text} IS NULL OR {numerals.is_blank(text)}" if blank_is_null else f"{text} IS NULL"
        return (
            f"CASE WHEN {numerals.is_number(text)} THEN CAST({text} AS DOUBLE) WHEN {absent} THEN NULL "
            f"ELSE {numerals.not_a_number(text)} END"
        )

    return finite(bind(body, as_text(term)))


def finite(double: str) -> str:
    overflow = failure("IntegerOverflow", "A FLOAT is out of range or undefined.")
    return bind(lambda value: f"CASE WHEN NOT isfinite({value}) THEN {overflow} ELSE {value} END", double)


def as_count(term: SqlTerm) -> str:
    """Convert a position, a length or a number of time units, none of which can have a fraction."""
    if term.kind is ValueKind.INTEGER:
        return f"CAST({term.sql} AS BIGINT)"
    return bind(
        lambda value: (
            f"CASE WHEN contains({value}, '.') THEN {failure('CastFailed', '{} is not a whole number.', value)} "
            f"ELSE CAST({value} AS BIGINT) END"
        ),
        numerals.reduced(as_numeral(term)),
    )


def as_boolean(term: SqlTerm, *, blank_is_null: bool = True) -> str:
    if term.kind is ValueKind.BOOLEAN:
        return term.sql
    if term.kind in NUMBERS:
        return f"({as_float(term)} <> 0)"

    def body(text: str) -> str:
        absent = f"{text} IS NULL OR {numerals.is_blank(text)}" if blank_is_null else f"{text} IS NULL"
        refusal = failure("CastFailed", "'{}' is neither true nor false.", text)
        return f"coalesce(TRY_CAST(trim({text}) AS BOOLEAN), CASE WHEN {absent} THEN NULL ELSE {refusal} END)"

    return bind(body, as_text(term))


def as_time(term: SqlTerm, *, blank_is_null: bool = True) -> SqlTerm:
    if term.kind in TIMES:
        return term
    return timestamps.parse(as_text(term), term.literal, blank_is_null=blank_is_null)


def as_json(term: SqlTerm) -> str:
    """Return JSON text, or SQL's NULL for a value that is null or missing."""
    if term.kind is ValueKind.JSON:
        return f"nullif({term.sql}, 'null')"
    if term.kind in NUMBERS or term.kind in (ValueKind.BOOLEAN, ValueKind.NULL):
        return as_text(term)
    return f"CAST(to_json({timestamps.output_sql(term) if term.kind in TIMES else term.sql}) AS VARCHAR)"


def as_nullable(term: SqlTerm) -> str:
    """Return SQL that is NULL if the value is null or missing."""
    return as_json(term) if term.kind is ValueKind.JSON else term.sql


def as_output(term: SqlTerm) -> str:
    """Return the SQL of a result column. The row encoders copy values of DuckDB's type JSON."""
    if term.kind in (ValueKind.JSON, ValueKind.NUMERAL):
        return f"CAST({term.sql} AS JSON)"
    return timestamps.output_sql(term) if term.kind is ValueKind.NANOSECONDS else term.sql


def cast(term: SqlTerm, type_name: str, sizes: Sequence[str] = ()) -> SqlTerm:
    """Translate CAST, which unlike an automatic conversion refuses blank text."""
    kind = _CAST_KINDS.get(type_name)
    if kind is None:
        raise SelectError("InvalidDataType", f"Not supported: {type_name}.")
    if kind is ValueKind.TEXT:
        return SqlTerm(as_text(term), kind)
    if kind is ValueKind.TIME:
        return as_time(term, blank_is_null=False)
    if kind is ValueKind.BOOLEAN:
        return SqlTerm(as_boolean(term, blank_is_null=False), kind)
    if term.kind is ValueKind.BOOLEAN:
        term = SqlTerm(f"CAST({term.sql} AS INTEGER)", ValueKind.INTEGER)
    if kind is ValueKind.FLOAT:
        return SqlTerm(as_float(term, blank_is_null=False), kind)
    return SqlTerm(_truncated(term), kind) if kind is ValueKind.INTEGER else _decimal(term, sizes)


def _truncated(term: SqlTerm) -> str:
    if term.kind is ValueKind.INTEGER:
        return f"CAST({term.sql} AS BIGINT)"
    if term.kind is ValueKind.DECIMAL or term.kind in FLOATING_POINT:
        return f"CAST(trunc({term.sql}) AS BIGINT)"

    def body(text: str) -> str:
        whole = f"CAST(split_part({numerals.parse(text, blank_is_null=False)}, '.', 1) AS BIGINT)"
        return bind(
            lambda number: f"CASE WHEN CAST({number} AS VARCHAR) = {text} THEN {number} ELSE {whole} END",
            f"TRY_CAST({text} AS BIGINT)",
        )

    return bind(body, as_text(term))


def _decimal(term: SqlTerm, sizes: Sequence[str]) -> SqlTerm:
    numeral = as_numeral(term, blank_is_null=False)
    if not sizes:
        return SqlTerm(numeral, ValueKind.NUMERAL)
    if len(sizes) > 2 or not all(size.isdecimal() and len(size) < 3 and int(size) <= DECIMAL_DIGITS for size in sizes):
        raise SelectError("InvalidDataType", f"DECIMAL takes a precision and a scale of up to {DECIMAL_DIGITS}.")
    precision, scale = int(sizes[0]), int(sizes[1]) if len(sizes) == 2 else 0
    return SqlTerm(f"CAST({numeral} AS DECIMAL({precision}, {scale}))", ValueKind.DECIMAL, scale)


def unify(terms: Sequence[SqlTerm]) -> list[SqlTerm]:
    """Convert the alternatives of CASE or COALESCE to one kind, in which each keeps its value."""
    present = [term for term in terms if term.kind is not ValueKind.NULL]
    kinds = {term.kind for term in present}
    scale = max(term.scale for term in terms)
    if not kinds:
        return [NULL for _ in terms]
    if kinds <= FIXED_POINT and ValueKind.DECIMAL in kinds:
        return [SqlTerm(as_fixed_point(term, scale), ValueKind.DECIMAL, scale) for term in terms]
    if kinds <= TEXTS or (len(kinds) == 1 and ValueKind.JSON not in kinds):
        kind = next((each for each in (ValueKind.FIELD, ValueKind.STRING) if each in kinds), present[0].kind)
        values = [term.sql for term in terms]
    elif kinds & TIMES and kinds <= TIMES | TEXTS:
        kind, values = ValueKind.NANOSECONDS, [timestamps.nanoseconds_sql(as_time(term)) for term in terms]
    elif kinds <= NUMBERS and all(term.kind in FLOATING_POINT or 0 < len(term.literal or "") <= 15 for term in present):
        kind, values = ValueKind.FLOAT, [as_float(term) for term in terms]
    else:
        kind, values = ValueKind.JSON, [as_json(term) for term in terms]
    return [SqlTerm(value, kind, integer_test=lambda: all(map(SqlTerm.is_integer, present))) for value in values]
