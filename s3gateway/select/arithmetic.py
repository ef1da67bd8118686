"""Translates arithmetic and aggregates. Results are exact unless an operand is a FLOAT or a division has a fraction."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from s3gateway.select import numerals
from s3gateway.select.comparisons import CHOOSE_A_TYPE, is_json_number
from s3gateway.select.conversions import as_fixed_point, as_float, as_json, as_nullable, as_numeral, as_text, finite
from s3gateway.select.terms import (
    FIXED_POINT,
    FLOATING_POINT,
    NULL,
    SqlTerm,
    ValueKind,
    failure,
    fixed_point_constant,
)

AGGREGATES: Final = frozenset({"avg", "count", "max", "min", "sum"})
_MAX_FIXED_SCALE: Final = 18
"""The largest scale of a result that is calculated as a DECIMAL, which leaves 20 digits before the point."""


def calculate(operator: str, left: SqlTerm, right: SqlTerm) -> SqlTerm:
    kinds = {left.kind, right.kind}
    if ValueKind.NULL in kinds:
        return NULL
    if kinds & FLOATING_POINT:
        return SqlTerm(finite(f"({as_float(left)} {operator} {as_float(right)})"), ValueKind.FLOAT)
    if kinds == {ValueKind.INTEGER}:
        # Adding a BIGINT widens small constants and Parquet types, and leaves larger types as they are.
        return SqlTerm(f"(({left.sql} + CAST(0 AS BIGINT)) {operator} {right.sql})", ValueKind.INTEGER)
    if operator == "/" and not (left.is_integer() and right.is_integer()):
        return SqlTerm(numerals.divide(as_numeral(left), as_numeral(right)), ValueKind.FLOAT)
    scale = left.scale + right.scale if operator == "*" else max(left.scale, right.scale)
    if kinds <= FIXED_POINT and scale <= _MAX_FIXED_SCALE:
        first, second = (as_fixed_point(term, term.scale if operator == "*" else scale) for term in (left, right))
        return SqlTerm(f"({first} {operator} {second})", ValueKind.DECIMAL, scale)
    return SqlTerm(
        numerals.calculate(operator, as_numeral(left), as_numeral(right)),
        ValueKind.NUMERAL,
        integer_test=lambda: left.is_integer() and right.is_integer(),
    )


def negate(term: SqlTerm) -> SqlTerm:
    if term.kind in FIXED_POINT and (constant := fixed_point_constant(f"-{term.literal}")):
        return constant
    return calculate("-", SqlTerm("0", ValueKind.INTEGER, literal="0"), term)


class Aggregator:
    """Translates the aggregates of one statement, which read columns that subqueries calculate once for each record."""

    def __init__(self) -> None:
        self._layers: list[list[str]] = [[], [], []]
        """The columns of the nested subqueries, innermost first. Each layer can refer to the ones before it."""

    @property
    def is_used(self) -> bool:
        return bool(self._layers[0])

    def source(self, rows: str) -> str:
        """Return the FROM clause for the aggregates, given the FROM and WHERE clauses for the records."""
        for depth, columns in enumerate(self._layers):
            if columns:
                rows = f"(SELECT {'*, ' if depth else ''}{', '.join(columns)} FROM {rows})"
        return rows

    def count_records(self) -> SqlTerm:
        return SqlTerm(f"count({self._input('TRUE')})", ValueKind.INTEGER)

    def aggregate(self, name: str, term: SqlTerm) -> SqlTerm:
        if name == "count":
            return SqlTerm(f"count({self._input(as_nullable(term))})", ValueKind.INTEGER)
        if name in ("max", "min"):
            return self._extreme(name, term)
        if term.kind in FLOATING_POINT:
            return SqlTerm(finite(f"f{name}({self._input(as_float(term))})"), ValueKind.FLOAT)
        if term.kind in FIXED_POINT:
            column = self._input(term.sql)
            total = SqlTerm(f"sum({column})", term.kind, term.scale)
        else:
            column = self._input(as_numeral(term))
            total = SqlTerm(numerals.total(column), ValueKind.NUMERAL, integer_test=term.is_integer)
        if name == "sum":
            return total
        return SqlTerm(numerals.divide(as_numeral(total), f"CAST(count({column}) AS VARCHAR)"), ValueKind.FLOAT)

    def _input(self, sql: str, layer: int = 0) -> str:
        name = f"input{layer}_{len(self._layers[layer])}"
        self._layers[layer].append(f"{sql} AS {name}")
        return name

    def _extreme(self, name: str, term: SqlTerm) -> SqlTerm:
        term = replace(term, sql=self._input(term.sql), literal=None)
        if term.kind is ValueKind.NUMERAL:
            return replace(term, sql=f"arg_{name}({term.sql}, {numerals.sort_key(term.sql)})")
        if term.kind in (ValueKind.FIELD, ValueKind.STRING, ValueKind.JSON):
            return self._extreme_of_stored(name, term)
        return replace(term, sql=f"{name}({term.sql})")

    def _extreme_of_stored(self, name: str, term: SqlTerm) -> SqlTerm:
        """Find the extreme number if the values are numbers, and the extreme text if they are not."""
        text = self._input(as_text(term), 1)
        numeric = numerals.resembles_number(text) if term.kind is ValueKind.FIELD else numerals.is_number(text)
        number = self._input(f"CASE WHEN {numeric} THEN {numerals.parse(text)} END", 2)
        best_number = f"arg_{name}({number}, {numerals.sort_key(number)})"
        word = f"min(CASE WHEN {number} IS NULL AND NOT {numerals.is_blank(text)} THEN {text} END)"
        best_text = f"{name}({text})"
        # Strings are compared as text, but not if all are numbers and that picks another one.
        message = f"{name.upper()} is {{}} for numbers, but '{{}}' for text. {CHOOSE_A_TYPE}"
        agree = numerals.compare("=", best_number, f"arg_{name}({number}, {text})")
        disputed = f"WHEN {word} IS NULL AND NOT {agree} THEN {failure('CastFailed', message, best_number, best_text)}"
        if term.kind is ValueKind.STRING:
            return SqlTerm(f"(CASE {disputed} ELSE {best_text} END)", ValueKind.STRING)
        # Leading zeros belong to a code such as 00501, but no JSON number can have them.
        stored = SqlTerm(f"arg_{name}({text}, {numerals.sort_key(number)})", ValueKind.TEXT)
        best = f"CASE WHEN regexp_full_match({stored.sql}, '0[0-9]+') THEN {as_json(stored)} ELSE {best_number} END"
        of_numbers = f"CASE WHEN {word} IS NULL THEN {best} ELSE {numerals.not_a_number(word)} END"
        if term.kind is ValueKind.FIELD:
            of_texts = as_json(SqlTerm(best_text, ValueKind.TEXT))
            return SqlTerm(f"(CASE WHEN count({number}) > 0 THEN {of_numbers} ELSE {of_texts} END)", ValueKind.JSON)
        return replace(
            term,
            sql=f"(CASE WHEN bool_or({is_json_number(term.sql)}) THEN {of_numbers} {disputed} "
            f"ELSE arg_{name}({term.sql}, {text}) END)",
        )
