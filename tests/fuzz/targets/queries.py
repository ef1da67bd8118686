"""Expressions of SelectObjectContent: whoever may read an object writes them."""

from __future__ import annotations

from sqlglot import exp

from s3gateway.select.errors import SelectError
from s3gateway.select.expressions import SqlTranslator
from s3gateway.select.statement import PathStep, parse_statement
from s3gateway.select.terms import SqlTerm, ValueKind
from tests.fuzz.target import Target


class _Columns:
    def column(self, path: tuple[PathStep, ...], *, is_alias: bool) -> SqlTerm | None:
        return SqlTerm('"_1"', ValueKind.FIELD) if path[-1] == "_1" else None

    def absent(self, name: str, *, quoted: bool) -> SqlTerm:
        raise SelectError("MissingHeaders")


def run_select(data: bytes) -> None:
    try:
        statement = parse_statement(data.decode("latin-1"))
        translator = SqlTranslator(_Columns())
        for node in statement.projections:
            if isinstance(node, exp.Alias):
                translator.define(node.alias, node.this)
            else:
                translator.term(node)
        translator.source(lambda: "records", statement.where)
    except SelectError:
        return


def _seeds() -> list[bytes]:
    return [
        b"SELECT COUNT(*), s._1 x FROM S3Object[*].a[0] s WHERE _1 LIKE 'a%' ESCAPE '$' OR 2 BETWEEN 1 AND 3 LIMIT 5",
        b"SELECT CASE _1 WHEN 1 THEN 'a' END, TRIM(BOTH 'x' FROM _1) FROM S3Object WHERE NOT _1 IN (1, 2) OR 1 IS NULL",
        b"SELECT EXTRACT(YEAR FROM `2020T`), DATE_ADD(day, 1, UTCNOW()), CAST(_1 AS DECIMAL(3, 2)) FROM S3Object",
    ]


TARGETS = (
    Target(
        "select",
        run_select,
        _seeds,
        (b"SUBSTRING(_1 FROM 2 FOR 3)", b"TO_STRING(UTCNOW(), 'yyyy')", b"(SELECT 1)", b" OVER ()", b"::int",
         b"INTERVAL '1' DAY", b"[*]", b'"', b"/*", b"--", b"1e9", b" JOIN ", b" UNION SELECT ", b"{'a': 1}", b"x.*"),
    ),
)  # fmt: skip
