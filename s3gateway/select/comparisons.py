"""Translates comparisons. Where text could be meant as a number and the two readings disagree, the query fails."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from decimal import Decimal
from typing import Final

from s3gateway.select import numerals, timestamps
from s3gateway.select.conversions import as_boolean, as_fixed_point, as_float, as_numeral, as_text, as_time
from s3gateway.select.errors import SelectError
from s3gateway.select.json_text import json_elements
from s3gateway.select.terms import (
    FIXED_POINT,
    FLOATING_POINT,
    NUMBERS,
    TIMES,
    SqlTerm,
    ValueKind,
    bind,
    bind_term,
    failure,
    fixed_point_constant,
)

CHOOSE_A_TYPE: Final = "Use CAST(... AS DECIMAL) to compare numbers, or CAST(... AS STRING) to compare text."
_SINGLE_DIGITS: Final = 7


def compare(operator: str, left: SqlTerm, right: SqlTerm) -> str:
    """Return the SQL for `=`, `<>`, `<`, `<=`, `>` or `>=`."""
    if operator == "<>":
        return f"(NOT {compare('=', left, right)})"
    kinds = {left.kind, right.kind}
    if ValueKind.NULL in kinds:
        return "CAST(NULL AS BOOLEAN)"
    if kinds & TIMES:
        return timestamps.compare_sql(operator, as_time(left), as_time(right))
    if ValueKind.BOOLEAN in kinds:
        return f"({as_boolean(left)} {operator} {as_boolean(right)})"
    if kinds & NUMBERS:
        return _compare_numbers(operator, _number_if_constant(left), _number_if_constant(right))
    if ValueKind.JSON in kinds:
        return _compare_json(operator, left, right)
    return _compare_texts(operator, left, right)


def is_among(term: SqlTerm, choices: Sequence[SqlTerm]) -> str:
    """Return the SQL for IN. A list of constants is looked up at once, because it can be long."""
    if not choices:
        raise SelectError("UnsupportedSyntax", "IN takes at least one value.")
    kinds = {choice.kind for choice in choices}
    literals = [choice.literal for choice in choices if choice.literal is not None]
    if len(literals) == len(choices):
        texts = kinds == {ValueKind.TEXT}
        listed = ", ".join(choice.sql for choice in choices)
        if texts and term.kind in (ValueKind.TEXT, ValueKind.STRING, ValueKind.FIELD):
            return f"({term.sql} IN ({listed}))"
        if kinds == {term.kind} == {ValueKind.INTEGER}:
            return f"({term.sql} IN ({listed}))"
        numbers = [number for literal in literals if (number := fixed_point_constant(literal))]
        if texts and term.kind is ValueKind.JSON:
            return bind_term(lambda value: _json_among(value, listed, numbers), term)
        if kinds <= FIXED_POINT and term.kind not in FLOATING_POINT | TIMES | {ValueKind.BOOLEAN}:
            return _number_among(term, choices)
    return bind_term(lambda value: " OR ".join(compare("=", value, choice) for choice in choices), term)


def is_element(term: SqlTerm, listed: SqlTerm) -> str:
    """Return the SQL for IN with a JSON array from the record. It is NULL if the record has no such value."""
    if listed.kind is not ValueKind.JSON:
        raise SelectError("UnsupportedSyntax", "IN takes values in parentheses, or an array of a JSON record.")

    def body(value: str, array: str) -> str:
        is_equal = compare("=", replace(term, sql=value), SqlTerm("element", ValueKind.JSON))
        found = f"len(list_filter({json_elements(array)}, lambda element: {is_equal})) > 0"
        return f"CASE WHEN {array} <> 'null' AND {value} IS NOT NULL THEN {found} END"

    return bind(body, term.sql, listed.sql)


def is_json_number(json: str) -> str:
    return f"({json} >= '-' AND {json} < ':')"


def _json_among(term: SqlTerm, texts: str, numbers: Sequence[SqlTerm]) -> str:
    among_texts = f"{as_text(term)} IN ({texts})"
    if not numbers:
        return among_texts
    return f"CASE WHEN {is_json_number(term.sql)} THEN {_number_among(term, numbers)} ELSE {among_texts} END"


def _number_among(term: SqlTerm, constants: Sequence[SqlTerm]) -> str:
    numeral = numerals.reduced(as_numeral(term, words_are_unequal=True))
    return f"({numeral} IN ({', '.join(numerals.reduced_constant(each.literal or '') for each in constants)}))"


def _number_if_constant(term: SqlTerm) -> SqlTerm:
    return fixed_point_constant(term.literal or "") or term


def _compare_numbers(operator: str, left: SqlTerm, right: SqlTerm) -> str:
    kinds = {left.kind, right.kind}
    if kinds == {ValueKind.INTEGER}:
        return f"({left.sql} {operator} {right.sql})"
    if kinds <= FIXED_POINT:
        scale = max(left.scale, right.scale)
        return f"({as_fixed_point(left, scale)} {operator} {as_fixed_point(right, scale)})"
    if kinds & FLOATING_POINT and not any(map(_is_long_integer, (left, right))):
        # The constant 0.1 means the nearest number that a 32-bit column can hold.
        single = ValueKind.SINGLE in kinds and any(_is_short_constant(term) for term in (left, right))
        first, second = (f"CAST({as_float(term)} AS {'FLOAT' if single else 'DOUBLE'})" for term in (left, right))
        return f"({first} {operator} {second})"
    first, second = (as_numeral(term, words_are_unequal=operator == "=") for term in (left, right))
    return numerals.compare(operator, first, second)


def _is_long_integer(term: SqlTerm) -> bool:
    return term.kind is ValueKind.INTEGER and term.literal is not None and float(term.literal) != int(term.literal)


def _is_short_constant(term: SqlTerm) -> bool:
    if term.kind not in FIXED_POINT or term.literal is None:
        return False
    return len(Decimal(term.literal).normalize().as_tuple().digits) <= _SINGLE_DIGITS


def _compare_json(operator: str, left: SqlTerm, right: SqlTerm) -> str:
    """Compare as numbers if a JSON operand is a number in this record, and otherwise as strings."""
    for term, constant in ((left, right), (right, left)):
        if operator == "=" and constant.literal is not None:
            return is_among(term, [constant])

    def body(*values: str) -> str:
        terms = [replace(term, sql=value) for term, value in zip((left, right), values, strict=True)]
        numeric = " OR ".join(is_json_number(term.sql) for term in terms if term.kind is ValueKind.JSON)
        strings = (SqlTerm(as_text(term), ValueKind.STRING) if term.kind is ValueKind.JSON else term for term in terms)
        return (
            f"CASE WHEN {numeric} THEN {_compare_numbers(operator, *map(_number_if_constant, terms))} "
            f"ELSE {_compare_texts(operator, *strings)} END"
        )

    return bind(body, left.sql, right.sql)


def _compare_texts(operator: str, left: SqlTerm, right: SqlTerm) -> str:
    kinds = {left.kind, right.kind}
    fields = kinds == {ValueKind.FIELD}
    if not kinds <= {ValueKind.FIELD, ValueKind.STRING} or (operator == "=" and not fields):
        return f"({left.sql} {operator} {right.sql})"

    def body(a: str, b: str) -> str:
        as_texts = f"({a} {operator} {b})"
        as_numbers = numerals.compare(operator, numerals.parse(a), numerals.parse(b))
        if fields and operator != "=":
            numeric = f"{numerals.resembles_number(a)} OR {numerals.resembles_number(b)}"
            return f"CASE WHEN {numeric} THEN {as_numbers} ELSE {as_texts} END"
        message = f"'{{}}' {operator} '{{}}' has different results for numbers and for text. {CHOOSE_A_TYPE}"
        checked = f"CASE WHEN {as_numbers} = {as_texts} THEN {as_texts} ELSE {failure('CastFailed', message, a, b)} END"
        # Most pairs are settled without the exact comparison.
        agree = f"(TRY_CAST({a} AS DOUBLE) <> TRY_CAST({b} AS DOUBLE)) IS NOT FALSE" if fields else "FALSE"
        return (
            f"CASE WHEN {a} = {b} OR {agree} THEN {as_texts} "
            f"WHEN {numerals.is_number(a)} AND {numerals.is_number(b)} THEN {checked} ELSE {as_texts} END"
        )

    return bind(body, left.sql, right.sql)
