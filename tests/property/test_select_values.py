"""S3 Select calculates with numbers as Python's exact fractions do, and with timestamps as its datetimes do."""

from __future__ import annotations

import json
import math
import operator
import random
from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta, timezone
from fractions import Fraction
from typing import Any

import pytest

from tests.support.select_queries import CSV, LINES, Source, select

Record = dict[str, Fraction | None]
ARITHMETIC = {"+": operator.add, "-": operator.sub}
COMPARISONS = {"<": operator.lt, "<=": operator.le, ">": operator.gt, ">=": operator.ge}
EQUALITIES = {"=": operator.eq, "<>": operator.ne}


@dataclass
class Expression:
    sql: str
    evaluate: Callable[[Record], Any]


def strict(sql: str, function: Callable[..., Any], *operands: Expression) -> Expression:
    """Return an expression that is NULL if an operand is."""

    def evaluate(record: Record) -> Any:
        values = [operand.evaluate(record) for operand in operands]
        return None if None in values else function(*values)

    return Expression(sql.format(*(operand.sql for operand in operands)), evaluate)


def plain_number(rng: random.Random) -> str:
    """Return a number from a small set, so that equal and nearly equal ones meet."""
    whole = rng.choice([0, 0, 1, 9, 10, 99, 120, 2**53, 2**53 + 1, 10**18 - 1, 10**18])
    fraction = rng.choice(["", "", "", ".0", ".1", ".10", ".5", ".05", ".999999999999", ".000000000001"])
    return f"{rng.choice(['', '', '-'])}{whole}{fraction}"


def constant(rng: random.Random) -> Expression:
    text = plain_number(rng)
    return Expression(f"({text})", lambda _record: Fraction(text))


def column(rng: random.Random, names: str = "abc") -> Expression:
    name = rng.choice(names)
    return Expression(f"s.{name}", lambda record: record[name])


def number(rng: random.Random, depth: int) -> Expression:
    """Return a numeric expression that is not merely a column."""
    a, b = (number(rng, depth - 1) if depth and rng.random() < 0.6 else column(rng) for _ in range(2))
    sign, k = rng.choice(list(ARITHMETIC)), constant(rng)
    test = condition(rng, depth - 1) if depth else Expression("TRUE", lambda _record: True)
    seven = Expression("7.5", lambda _record: Fraction("7.5"))
    return rng.choice(
        [
            k,
            strict(f"({{}} {sign} {{}})", ARITHMETIC[sign], a, rng.choice([b, k])),
            strict("({} * {})", operator.mul, column(rng), seven),
            strict("({} % {})", lambda x, y: x - y * math.trunc(x / y), a, seven),
            strict("(-{})", operator.neg, a),
            strict("CAST({} + 0 AS DECIMAL)", operator.pos, a),
            strict("CAST({} + 0 AS INT)", math.trunc, column(rng)),
            Expression(
                f"COALESCE({a.sql} + 0, {k.sql})", lambda r: k.evaluate(r) if a.evaluate(r) is None else a.evaluate(r)
            ),
            Expression(f"NULLIF({a.sql}, {k.sql})", lambda r: None if a.evaluate(r) == k.evaluate(r) else a.evaluate(r))
            if not a.sql.startswith("s.")
            else k,
            Expression(
                f"CASE WHEN {test.sql} THEN {a.sql} + 0 ELSE {k.sql} END",
                lambda r: (a if test.evaluate(r) else k).evaluate(r),
            ),
        ]
    )


def condition(rng: random.Random, depth: int) -> Expression:
    # Only `c` has gaps. Two empty CSV fields would be equal strings.
    a, b = (number(rng, depth) if rng.random() < 0.3 else column(rng, names) for names in ("abc", "ab"))
    order, equality = rng.choice(list(COMPARISONS)), rng.choice(list(EQUALITIES))
    low, high = constant(rng), constant(rng)
    return rng.choice(
        [
            strict(f"({{}} {order} {{}})", COMPARISONS[order], a, rng.choice([b, low])),
            strict(f"({{}} {equality} {{}})", EQUALITIES[equality], a, low),
            strict("({} BETWEEN {} AND {})", lambda x, y, z: y <= x <= z, a, low, high),
            strict("({} NOT IN ({}, {}))", lambda x, y, z: x not in (y, z), a, low, high),
        ]
    )


def written(rng: random.Random, records: list[dict[str, str | None]], source: Source) -> str:
    if source is LINES:
        return "".join(
            "{" + ",".join(f'"{name}": {text or "null"}' for name, text in record.items()) + "}\n" for record in records
        )

    def spelled(text: str) -> str:
        return rng.choice([text, text, f" {text} ", f"{text}E+0", f"+0{text}".replace("+0-", "-0")])

    return "a,b,c\n" + "".join(",".join(spelled(text) if text else "" for text in r.values()) + "\n" for r in records)


def results(columns: list[str], rest: str, data: str, source: Source) -> list[list[Any]]:
    found = select(f"SELECT {', '.join(columns)} FROM S3Object s {rest}", data, source, as_json=True)
    rows = [json.loads(line, parse_float=Fraction) for line in found.splitlines()]
    return [[row.get(f"_{position}") for position in range(1, len(columns) + 1)] for row in rows]


@pytest.mark.parametrize("source", [CSV, LINES], ids=["csv", "json"])
def test_expressions_and_aggregates_are_exact(seed: int, source: Source) -> None:
    rng = random.Random(seed)
    texts = [
        {name: plain_number(rng) if name != "c" or rng.random() < 0.7 else None for name in "abc"} for _ in range(200)
    ]
    records = [{name: None if text is None else Fraction(text) for name, text in each.items()} for each in texts]
    data = written(rng, texts, source)
    for _ in range(10):
        for expression in (number(rng, 2), condition(rng, 1)):
            expected = [[expression.evaluate(record)] for record in records]
            assert results([expression.sql], "", data, source) == expected, expression.sql
        value, where = rng.choice([column(rng), number(rng, 0)]), condition(rng, 0)
        values = [found for r in records if where.evaluate(r) and (found := value.evaluate(r)) is not None]
        aggregates = [f"{name}({value.sql})" for name in ("MIN", "MAX", "SUM")]
        totals = [function(values) if values else None for function in (min, max, sum)]
        assert results(aggregates, f"WHERE {where.sql}", data, source) == [totals], (value.sql, where.sql)


def timestamp(rng: random.Random) -> tuple[str, datetime]:
    """Return a timestamp in one of the accepted formats, and the time in UTC that it means."""
    time = datetime(rng.choice([1500, 1969, 2024, 9998]), 1, 1, tzinfo=UTC) + timedelta(seconds=rng.uniform(0, 3e7))
    suffix, minutes = rng.choice([("", 0), ("Z", 0), ("+00:00", 0), ("+02:00", 120), ("-0330", -210), ("+01", 60)])
    form = rng.choice(
        ["%Y-%m-%dT%H:%M:%S.%f", "%Y-%m-%d %H:%M:%S", "%Y-%m-%dT%H:%M", "%Y%m%dT%H%M%S", "%Y-%m-%d", "%YT"]
    )
    if "%H" not in form:
        suffix, minutes = "", 0
    text = time.strftime(form)
    meant = datetime.strptime(text, form).replace(tzinfo=timezone(timedelta(minutes=minutes)))
    return text + suffix, meant.astimezone(UTC)


def test_timestamps_in_mixed_formats(seed: int) -> None:
    rng = random.Random(seed)
    pairs = [(timestamp(rng), timestamp(rng)) for _ in range(300)]
    data = "a,b\n" + "".join(f"{a},{b}\n" for (a, _), (b, _) in pairs)
    columns = ["DATE_ADD(day, 3, a)", "TO_TIMESTAMP(a) < b", "DATE_DIFF(hour, a, b)", "EXTRACT(HOUR FROM b)"]
    expected = [
        [(a + timedelta(days=3)).isoformat().replace("+00:00", "Z"), a < b, int((b - a) / timedelta(hours=1)), b.hour]
        for (_, a), (_, b) in pairs
    ]
    assert results(columns, "", data, CSV) == expected
