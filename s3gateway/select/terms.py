"""Translated expressions, each with the kind of its value, and the helpers that build their SQL.

DuckDB's implicit conversions round, accept unusual spellings and compare numbers as text. The translation therefore
tracks the kind of every value and spells out each conversion.
"""

from __future__ import annotations

import enum
import itertools
import re
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Final

FAILURE_PREFIX: Final = "S3 Select error "
"""The start of the messages that `failure` raises. The error code, a colon and the details follow."""
DECIMAL_DIGITS: Final = 38


class ValueKind(enum.Enum):
    NULL = enum.auto()
    BOOLEAN = enum.auto()
    INTEGER = enum.auto()
    DECIMAL = enum.auto()
    """A DuckDB DECIMAL with the term's `scale`."""
    NUMERAL = enum.auto()
    """An exact number of any size and scale, held as text. See `numerals`."""
    FLOAT = enum.auto()
    SINGLE = enum.auto()
    """A 32-bit floating-point number from a Parquet file."""
    TEXT = enum.auto()
    """Text that the query itself wrote or asked for, which is always compared as text."""
    STRING = enum.auto()
    """A value that the object stores as a string."""
    FIELD = enum.auto()
    """A CSV field, which may be text or a number."""
    JSON = enum.auto()
    """JSON text, whose type can differ from record to record. SQL's NULL means that the value is missing."""
    TIME = enum.auto()
    NANOSECONDS = enum.auto()
    """A timestamp as a HUGEINT of nanoseconds since 1970. No DuckDB timestamp has both that precision and all years."""
    OTHER = enum.auto()


FIXED_POINT: Final = frozenset({ValueKind.INTEGER, ValueKind.DECIMAL})
FLOATING_POINT: Final = frozenset({ValueKind.FLOAT, ValueKind.SINGLE})
NUMBERS: Final = FIXED_POINT | FLOATING_POINT | {ValueKind.NUMERAL}
TEXTS: Final = frozenset({ValueKind.TEXT, ValueKind.STRING, ValueKind.FIELD})
TIMES: Final = frozenset({ValueKind.TIME, ValueKind.NANOSECONDS})


@dataclass(frozen=True, slots=True)
class SqlTerm:
    sql: str
    kind: ValueKind
    scale: int = 0
    literal: str | None = None
    """The text of a string or fixed-point constant."""
    integer_test: Callable[[], bool] | None = None
    """Tells whether a JSON or NUMERAL term is an integer in every record. A call may read the whole object."""

    def is_integer(self) -> bool:
        return self.kind is ValueKind.INTEGER or (self.integer_test is not None and self.integer_test())


NULL: Final = SqlTerm("NULL", ValueKind.NULL)
_ATOM: Final = re.compile(r"""\w+|"\w+"|'[\w.-]{0,40}'""")
_variables: Final = itertools.count()


def text_literal(value: str) -> str:
    return "'" + value.replace("'", "''") + "'"


def identifier(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'


def text_constant(value: str) -> SqlTerm:
    return SqlTerm(text_literal(value), ValueKind.TEXT, literal=value)


def fixed_point_constant(text: str) -> SqlTerm | None:
    """Return the constant that `text` spells, or None unless it is plain decimal notation that fits a DECIMAL."""
    found = re.fullmatch(r"(-?)0*([0-9]+)(?:\.([0-9]*))?", text)
    if found is None:
        return None
    sign, whole, fraction = found.groups("")
    if len(whole + fraction) > DECIMAL_DIGITS:
        return None
    if not fraction:
        return SqlTerm(f"({sign}{whole})", ValueKind.INTEGER, literal=sign + whole)
    literal = f"{sign}{whole}.{fraction}"
    return SqlTerm(f"CAST('{literal}' AS {decimal_type(len(fraction))})", ValueKind.DECIMAL, len(fraction), literal)


def decimal_type(scale: int) -> str:
    return f"DECIMAL({DECIMAL_DIGITS}, {scale})"


def bind(body: Callable[..., str], *values: str) -> str:
    """Return the SQL of `body` applied to `values`, each of which is written and evaluated only once.

    Without this, nested expressions that use an operand several times would grow exponentially.
    """
    names = [value if _ATOM.fullmatch(value) else f"v{next(_variables)}" for value in values]
    bound = {name: value for name, value in zip(names, values, strict=True) if name != value}
    if not bound:
        return f"({body(*names)})"
    return f"invoke(lambda {', '.join(bound)}: {body(*names)}, {', '.join(bound.values())})"


def bind_term(body: Callable[[SqlTerm], str], term: SqlTerm) -> str:
    return bind(lambda value: body(replace(term, sql=value)), term.sql)


def failure(code: str, message: str, *values: str) -> str:
    """Return SQL that ends the query with a `SelectError`. Each `{}` in `message` shows one of the SQL `values`."""
    shown = "".join(f", left(CAST({value} AS VARCHAR), 60)" for value in values)
    text = text_literal(f"{FAILURE_PREFIX}{code}: {message}")
    return f"error(format({text}{shown}))" if values else f"error({text})"


def can_fail(sql: str) -> bool:
    """Return whether `sql` may contain a `failure` or a division."""
    return any(mark in sql for mark in (FAILURE_PREFIX, " / ", " % "))
