from __future__ import annotations

import pytest

from s3gateway.select.errors import SelectError
from s3gateway.select.statement import WILDCARD, parse_statement


@pytest.mark.parametrize(
    ("source", "path", "alias"),
    [
        ("S3Object", (), ""),
        ("s3object s", (), "s"),
        ("S3Object[*] AS s", (WILDCARD,), "s"),
        ('S3Object[*].a."b c"[2][*].from s', (WILDCARD, "a", "b c", 2, WILDCARD, "from"), "s"),
    ],
)
def test_the_path_to_the_records(source: str, path: tuple[object, ...], alias: str) -> None:
    statement = parse_statement(f"SELECT EXTRACT(YEAR FROM x) FROM {source} WHERE y LIMIT 3;")
    assert (statement.path, statement.alias, statement.limit) == (path, alias, 3)


@pytest.mark.parametrize(
    "source", ["S3Object[", "S3Object[a]", "S3Object[*", "S3Object[1 2]", "S3Object.", "S3Object s.a"]
)
def test_broken_paths(source: str) -> None:
    with pytest.raises(SelectError, match="Unsupported"):
        parse_statement(f"SELECT * FROM {source}")
