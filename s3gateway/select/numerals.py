"""Builds SQL that calculates exactly with numbers whose size and scale are known only for each record.

A DOUBLE would round long IDs and amounts, and a DECIMAL needs one scale for all records. Such a number is therefore
held as a *numeral*: text such as `-12.50`, without an exponent or leading zeros, which is also a valid JSON number.
All arguments and results here are SQL expressions.
"""

from __future__ import annotations

from typing import Final

from s3gateway.select.terms import DECIMAL_DIGITS, bind, failure

_NUMERAL: Final = r"-?(0|[1-9][0-9]*)(\.[0-9]+)?"
_NUMBER: Final = r"\s*[+-]?([0-9]+\.?[0-9]*|\.[0-9]+)([eE][+-]?[0-9]{1,3})?\s*"
_FORMATTED_NUMBER: Final = r"[\s\pZ(+\x{2212}\p{Sc}-]*[.,]?\pN[\pN\s\pZ.,''\x{2019}_]*[\pL\p{Sc}%°/)-]{0,4}\s*"
"""A number as people write it, with separators, a currency or a short unit."""
_EXACT_DOUBLE: Final = 2**53
_SUM_SCALE: Final = 60
_USE_FLOAT: Final = "Use CAST(... AS FLOAT) for an approximate result."


def is_number(text: str) -> str:
    return f"regexp_full_match({text}, '{_NUMBER}')"


def resembles_number(text: str) -> str:
    return f"regexp_full_match({text}, '{_NUMBER}|{_FORMATTED_NUMBER}')"


def is_blank(text: str) -> str:
    return rf"regexp_full_match({text}, '\s*')"


def not_a_number(text: str) -> str:
    advice = "Exclude such records in WHERE, or use CAST(... AS STRING) to compare text."
    return failure("CastFailed", f"'{{}}' is not a number such as -1234.5. {advice}", text)


def parse(text: str, *, blank_is_null: bool = True, words_are_unequal: bool = False) -> str:
    """Convert text to a numeral, or fail.

    With `words_are_unequal`, text without any digit becomes a value that only `reduced` accepts and no number equals.
    """

    def body(value: str) -> str:
        absent = f"{value} IS NULL OR {is_blank(value)}" if blank_is_null else f"{value} IS NULL"
        words = rf"WHEN NOT regexp_matches({value}, '\pN') THEN 'word'" if words_are_unequal else ""
        compact = rf"regexp_replace(lower({value}), '[\s+]', '', 'g')"
        return (
            f"CASE WHEN regexp_full_match({value}, '{_NUMERAL}') THEN {value} WHEN {absent} THEN NULL "
            f"WHEN {is_number(value)} THEN {bind(_expand, compact)} {words} ELSE {not_a_number(value)} END"
        )

    return bind(body, text)


def _expand(number: str) -> str:
    exponent = f"coalesce(TRY_CAST(split_part({number}, 'e', 2) AS INTEGER), 0)"
    return bind(
        lambda mantissa: _compose(
            rf"regexp_replace({_digits(mantissa)}, '^(-?)0*([0-9])', '\1\2')", f"{scale(mantissa)} - {exponent}"
        ),
        f"split_part({number}, 'e', 1)",
    )


def scale(numeral: str) -> str:
    """Return the number of digits after the point."""
    return f"coalesce(strlen({numeral}) - nullif(strpos({numeral}, '.'), 0), 0)"


def _digits(numeral: str) -> str:
    return f"replace({numeral}, '.', '')"


def _scaled(numeral: str, places: str) -> str:
    """Return the digits of the numeral times 10 to the power of `places`, which is at least its scale."""
    return f"({_digits(numeral)} || repeat('0', {places} - {scale(numeral)}))"


def _compose(integer: str, places: str) -> str:
    """Return the numeral for an integer divided by 10 to the power of `places`."""

    def body(text: str, count: str) -> str:
        sign = f"CASE WHEN starts_with({text}, '-') THEN '-' ELSE '' END"
        small = f"{sign} || '0.' || lpad(replace({text}, '-', ''), CAST({count} AS INTEGER), '0')"
        return (
            f"CASE WHEN {count} <= 0 THEN "
            f"CASE WHEN {text} IN ('0', '-0') THEN '0' ELSE {text} || repeat('0', -{count}) END "
            f"WHEN strlen({text}) - CAST(starts_with({text}, '-') AS INTEGER) > {count} "
            f"THEN left({text}, -{count}) || '.' || right({text}, {count}) ELSE {small} END"
        )

    return bind(body, f"CAST({integer} AS VARCHAR)", f"({places})")


def reduced(numeral: str) -> str:
    """Return the shortest spelling of a numeral, which is the same for equal numbers."""
    return bind(
        lambda value: (
            rf"CASE WHEN NOT ends_with({value}, '0') THEN {value} "
            rf"ELSE regexp_replace({value}, '^-(0)(?:\.0+)?$|\.0+$|(\.[0-9]*[1-9])0+$', '\1\2') END"
        ),
        numeral,
    )


def reduced_constant(numeral: str) -> str:
    """Return what `reduced` gives for a number that is known in advance, as an SQL literal."""
    shortest = numeral.rstrip("0").rstrip(".") if "." in numeral else numeral
    return "'0'" if shortest == "-0" else f"'{shortest}'"


def sort_key(numeral: str) -> str:
    """Return text that sorts as the number does: its signed length before the point, and then its digits."""

    def body(value: str) -> str:
        length = f"strpos({value} || '.', '.')"
        negative = f"CAST(500000000 - {length} AS VARCHAR) || translate({value}, '0123456789', '9876543210') || '~'"
        positive = f"CAST(500000000 + {length} AS VARCHAR) || {value}"
        return f"CASE WHEN starts_with({value}, '-') THEN {negative} ELSE {positive} END"

    return bind(body, reduced(numeral))


def compare(operator: str, left: str, right: str) -> str:
    if operator == "=":
        return f"({reduced(left)} = {reduced(right)})"

    def body(a: str, b: str) -> str:
        # Rounding keeps the order, so the digits matter only if both numbers round to the same DOUBLE.
        exact = f"{sort_key(a)} {operator} {sort_key(b)}"
        return bind(
            lambda x, y: f"CASE WHEN {x} <> {y} THEN {x} {operator} {y} ELSE {exact} END",
            f"TRY_CAST({a} AS DOUBLE)",
            f"TRY_CAST({b} AS DOUBLE)",
        )

    return bind(body, left, right)


def calculate(operator: str, left: str, right: str) -> str:
    """Apply `+`, `-`, `*` or `%`, or `/` as the division of integers."""

    def body(a: str, b: str) -> str:
        small = f"strlen({a}) <= 18 AND strlen({b}) <= 18 AND NOT contains({a}, '.') AND NOT contains({b}, '.')"
        general = _multiply(a, b) if operator == "*" else _at_common_scale(operator, a, b)
        return (
            f"CASE WHEN {a} IS NULL OR {b} IS NULL THEN NULL "
            f"WHEN {small} THEN CAST(CAST({a} AS HUGEINT) {operator} CAST({b} AS HUGEINT) AS VARCHAR) "
            f"ELSE {general} END"
        )

    return bind(body, left, right)


def _at_common_scale(operator: str, a: str, b: str) -> str:
    def apply(x: str, y: str) -> str:
        def using(kind: str) -> str:
            return f"CAST(CAST({x} AS {kind}) {operator} CAST({y} AS {kind}) AS VARCHAR)"

        # BIGNUM is slower, and can only add and subtract.
        large = using("BIGNUM" if operator in "+-" else "HUGEINT")
        return (
            f"CASE WHEN greatest(strlen({x}), strlen({y})) < {DECIMAL_DIGITS} THEN {using('HUGEINT')} ELSE {large} END"
        )

    return bind(
        lambda places: _compose(bind(apply, _scaled(a, places), _scaled(b, places)), places),
        f"greatest({scale(a)}, {scale(b)})",
    )


def _multiply(a: str, b: str) -> str:
    """Multiply exactly. A product of fractions with too many digits is rounded, as measurements soon have them."""
    exact = f"TRY(CAST({_digits(a)} AS HUGEINT) * CAST({_digits(b)} AS HUGEINT))"
    overflow = failure("IntegerOverflow", f"{{}} * {{}} has too many digits. {_USE_FLOAT}", a, b)
    rounded = bind(_expand, f"replace(CAST(CAST({a} AS DOUBLE) * CAST({b} AS DOUBLE) AS VARCHAR), '+', '')")
    fits = f"abs(CAST({a} AS DOUBLE) * CAST({b} AS DOUBLE)) < {_EXACT_DOUBLE}"
    product = _compose(exact, f"{scale(a)} + {scale(b)}")
    return f"coalesce({product}, CASE WHEN {fits} THEN {rounded} ELSE {overflow} END)"


def divide(left: str, right: str) -> str:
    """Return the quotient as a DOUBLE, or fail if that would lose digits before the point."""

    def body(a: str, b: str) -> str:
        # A DOUBLE holds the scaled integers exactly, so that 0.3 / 0.1 is 3.
        scaled = bind(
            lambda places: f"CAST({_scaled(a, places)} AS DOUBLE) / CAST({_scaled(b, places)} AS DOUBLE)",
            f"greatest({scale(a)}, {scale(b)})",
        )
        quotient = (
            f"CASE WHEN strlen({a}) + strlen({b}) < 100 THEN {scaled} "
            f"ELSE CAST({a} AS DOUBLE) / CAST({b} AS DOUBLE) END"
        )
        inexact = failure("IntegerOverflow", f"{{}} / {{}} has too many digits. {_USE_FLOAT}", a, b)
        return bind(lambda q: f"CASE WHEN abs({q}) >= {_EXACT_DOUBLE} THEN {inexact} ELSE {q} END", quotient)

    return bind(body, left, right)


def total(column: str) -> str:
    """Return the aggregate that adds up a column of numerals. Short ones take the faster way through a DECIMAL."""
    short = f"strlen({column}) <= 11 AND {scale(column)} <= 7"
    too_fine = failure("IntegerOverflow", f"{{}} has more than {_SUM_SCALE} decimal places. {_USE_FLOAT}", column)
    long = (
        f"CASE WHEN {short} THEN NULL WHEN {scale(column)} > {_SUM_SCALE} THEN {too_fine} "
        f"ELSE CAST({_scaled(column, str(_SUM_SCALE))} AS BIGNUM) END"
    )

    def body(short_sum: str, long_sum: str, places: str) -> str:
        both = calculate("+", f"coalesce({short_sum}, '0')", f"coalesce({_compose(long_sum, str(_SUM_SCALE))}, '0')")
        return bind(
            lambda text: f"left({text}, strpos({text}, '.') + CASE {places} WHEN 0 THEN -1 ELSE {places} END)", both
        )

    return bind(
        body,
        f"CAST(sum(CASE WHEN {short} THEN CAST({column} AS DECIMAL(18, 7)) END) AS VARCHAR)",
        f"sum({long})",
        f"max(CASE WHEN {column} IS NOT NULL THEN {scale(column)} END)",
    )
